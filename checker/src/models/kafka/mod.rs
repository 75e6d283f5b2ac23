//! Jepsen's and Maelstrom's workload for Kafka: transactions of sends and polls on several logs.
//!
//! The contents of each log are checked as by the model [`log`](super::log). Each client must also
//! send and poll in the order of the offsets, and poll without skipping a record. Offsets
//! themselves may have gaps. Between transactions, a consumer may move if it subscribed, because
//! its group can be rebalanced, and after a poll that did not succeed. Anomalies have Jepsen's
//! names.
//!
//! An operation that did not succeed proves something too. The records that it polled were in the
//! log. If it timed out and one of its records was polled, it has committed, with all its records.
//!
//! Transactions must not have polled each other's records (G1c). See [`dependencies`] for other cycles.

mod client;
mod dependencies;
mod transaction;

use hashbrown::HashMap;
use serde_json::{Value, json};

use super::log::{ABORTED_READ, DUPLICATE, GARBAGE_READ, INCONSISTENT_OFFSET, LOST, Log, RECORDS};
use super::{Finding, Model, Operation};
use crate::history::entry::Entry;
use crate::history::{Json, Outcome};
use crate::model::operation::{Format, IGNORED, is_list_of, list};
use crate::one_pass::{Tally, check_keys};
use client::Client;
use transaction::{Access, LogNumber, Names, Transaction};

/// `send`, `poll` and `txn` are lists of steps.
pub const MODEL: Model = Model {
    name: "kafka",
    summary: "logs keep what transactions send to them, in one order",
    operations: &[
        Operation::new(&["send", "poll", "txn"])
            .takes(STEPS)
            .answers(RESULTS)
            .reads_if(has_polled),
        Operation::new(&["assign", "subscribe", "crash", "debug-topic-partitions"]).answers(IGNORED),
    ],
    findings: &[
        INCONSISTENT_OFFSET.renamed("inconsistent-offsets"),
        ABORTED_READ.renamed("G1a"),
        LOST.renamed("lost-write"),
        DUPLICATE,
        GARBAGE_READ,
        Finding::violation("poll-skip", SKIPPED),
        Finding::violation("int-poll-skip", SKIPPED),
        Finding::violation("nonmonotonic-poll", POLLED),
        Finding::violation("int-nonmonotonic-poll", POLLED),
        Finding::violation("nonmonotonic-send", SENT),
        Finding::violation("int-nonmonotonic-send", SENT),
        Finding::violation(
            "precommitted-read",
            "a transaction polled its own value {value} before it committed",
        ),
        Finding::violation("G1c", "each of {transactions} transactions polled a record of the one before it, in a cycle")
            .plural("cycles of reads"),
        Finding::violation(
            "G1c-realtime",
            "each of {transactions} operations polled a record of the one before it, or began after that \
             one had ended, in a cycle",
        )
        .plural("cycles of reads and real time"),
        Finding::at_the_end(
            "partial-commit",
            "value {value} was never polled, although another record of its transaction was, and so \
             was a record that was sent after that",
        )
        .plural("records lost from committed transactions"),
    ],
    spans_keys: true,
    check: |history, options| check_keys(history, options, check_logs),
    needs_clients: true,
    ..Model::DEFAULT
};

const SKIPPED: &str =
    "process {process} polled offset {before} and then {after}, but not the records between them";
const POLLED: &str = "process {process} polled offset {before} and then {after}";
const SENT: &str = "process {process} sent to offset {before} and then to {after}";

const STEPS: Format = Format::new(
    r#"a list of ["send", key, value] and ["poll"]"#,
    r#"[["send", "x", 101], ["poll"]]"#,
    |value| is_list_of(value, is_step),
);

const RESULTS: Format = Format::new(
    r#"a list of ["send", key, [offset, value]] and ["poll", records by key]"#,
    r#"[["send", "x", [0, 101]], ["poll", {"y": [[0, 7]]}]]"#,
    |value| {
        is_list_of(value, |step| {
            is_step(step) && step != Json::Text(br#"["poll"]"#)
        })
    },
);

fn is_step(step: Json) -> bool {
    let mut parts = step.items();
    match [(); 4].map(|()| parts.next()) {
        [Some(f), Some(_), Some(_), None] => f == "send",
        [Some(f), None | Some(Json::NULL), None, _] => f == "poll",
        [Some(f), Some(logs), None, _] => {
            f == "poll" && logs.is_object() && logs.fields().all(|(_, it)| RECORDS.accepts_view(it))
        }
        _ => false,
    }
}

/// True if the results of some steps have a polled record.
fn has_polled(results: &Value, _initial: &Value) -> bool {
    let polls = list(results).iter().filter(|step| step[0] == "poll");
    let mut logs = polls.filter_map(|step| step[1].as_object());
    logs.any(|logs| logs.values().any(|records| !list(records).is_empty()))
}

/// The contents of all logs.
struct Logs<'a> {
    names: &'a Names<'a>,
    /// By number.
    all: Vec<Log<'a>>,
}

impl<'a> Logs<'a> {
    fn of(&self, access: &Access) -> &Log<'a> {
        &self.all[access.log as usize]
    }

    /// The log of a record, which findings are then about.
    fn enter(&mut self, tally: &mut Tally, log: LogNumber) -> &mut Log<'a> {
        // It rarely changes from one record to the next.
        let name = self.names.name(log);
        if tally.key != name {
            tally.key = name.into();
        }
        &mut self.all[log as usize]
    }
}

fn check_logs(tally: &mut Tally, entries: &[Entry]) {
    let mut names = Names::default();
    let transactions = entries
        .iter()
        .map(|&entry| Transaction::new(tally, &mut names, entry));
    let transactions: Vec<Transaction> = transactions.collect();
    let mut logs = Logs {
        names: &names,
        all: names.numbers().map(|_| Log::default()).collect(),
    };

    for txn in &transactions {
        for send in txn.sends() {
            let offset = send.offset.filter(|_| txn.entry.is_ok());
            logs.enter(tally, send.log)
                .send(tally, offset, send.value, &txn.entry);
        }
        tally.count_records(txn.len());
    }
    for txn in &transactions {
        for poll in txn.polls() {
            if let Some(offset) = poll.offset {
                logs.enter(tally, poll.log)
                    .poll(tally, offset, poll.value, &txn.entry);
            }
        }
        tally.count_records(txn.len());
    }
    for txn in transactions
        .iter()
        .filter(|it| it.entry.outcome == Outcome::Info)
    {
        check_timed_out(tally, &mut logs, txn);
    }
    for log in names.numbers() {
        logs.enter(tally, log).check_lost(tally);
    }

    let mut clients: HashMap<u32, Client> = HashMap::new();
    for txn in &transactions {
        let client = clients.entry(txn.entry.process).or_default();
        client.advance(tally, &mut logs, txn);
        tally.count_records(txn.len());
    }
    if transactions.iter().any(Transaction::may_close_a_cycle) {
        dependencies::check(tally, &logs, entries, &transactions);
    }
    tally.report.figures.keys = logs.all.len() as u64;
}

/// Adds the records of an operation of unknown outcome to their logs, if it has committed.
fn check_timed_out<'a>(tally: &mut Tally, logs: &mut Logs<'a>, txn: &'a Transaction<'a>) {
    // A send of unknown outcome is only in a log if it was polled.
    let poll_of = |logs: &Logs<'a>, send: &Access<'a>| Some(logs.of(send).offset_of(send.value)?.1);
    let polls = txn.sends().filter_map(|send| poll_of(logs, send));
    let Some(witness) = polls.min_by_key(|poll| poll.ended) else {
        return;
    };
    for send in txn.sends() {
        let is_polled = poll_of(logs, send).is_some();
        let log = logs.enter(tally, send.log);
        let value = send.value;
        // Only a transaction is atomic.
        if !is_polled && txn.entry.f != "txn" {
            continue;
        }
        if let Some(offset) = send.offset {
            log.place(tally, offset, value, &txn.entry);
        } else if let Some([later, poll]) =
            log.delivered_after(witness.ended).filter(|_| !is_polled)
        {
            let proof = [txn.entry, witness, later, poll];
            tally.found("partial-commit", &proof, || json!({"value": value}));
        } else if !is_polled {
            tally.undecided(format!(
                "committed records are unseen: no poll returned {value}, but one returned another \
                 record of its transaction"
            ));
        }
    }
}
