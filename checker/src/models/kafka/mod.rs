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

mod dependencies;

use std::collections::BTreeMap;
use std::rc::Rc;

use hashbrown::HashMap;
use serde_json::{Value, json};

use super::log::{ABORTED_READ, DUPLICATE, GARBAGE_READ, INCONSISTENT_OFFSET, LOST, Log, RECORDS};
use super::{Finding, Model, Operation};
use crate::history::entry::Entry;
use crate::history::{History, Outcome, name};
use crate::model::operation::{Format, IGNORED, is_list_of, list};
use crate::one_pass::{Tally, check_keys};

/// `send`, `poll` and `txn` are lists of steps.
pub const MODEL: Model = Model {
    name: "kafka",
    summary: "logs keep what transactions send to them, in one order",
    operations: &[
        Operation::new(&["send", "poll", "txn"])
            .takes(STEPS)
            .answers(RESULTS).reads_if(|steps, _| !accesses_in(steps, true).iter().all(|it| it.is_send)),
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
    |value| is_list_of(value, |step| is_step(step) && step.get(1).is_some()),
);

fn is_step(step: &Value) -> bool {
    match step.as_array().map(Vec::as_slice) {
        Some([f, _, _]) => f == "send",
        Some([f] | [f, Value::Null]) => f == "poll",
        Some([f, Value::Object(logs)]) => {
            f == "poll" && logs.values().all(|it| RECORDS.accepts(it))
        }
        _ => false,
    }
}

/// The name of a log. All records of a poll share it.
type Key = Rc<str>;

/// A record that was sent or polled.
struct Access {
    is_send: bool,
    key: Key,
    offset: Option<i64>,
    value: Value,
}

/// An operation with its records. If it has an answer, `ended` is its completion.
struct Transaction<'a> {
    entry: Entry<'a>,
    accesses: Vec<Access>,
}

impl<'a> Transaction<'a> {
    fn new(tally: &Tally, mut entry: Entry<'a>) -> Self {
        if entry.is_ok() {
            let accesses = accesses_in(&tally.value(entry.answer), true);
            return Transaction { entry, accesses };
        }
        let argument = tally.value(entry.argument);
        let mut accesses = accesses_in(&argument, false);
        accesses.retain(|it| it.is_send);
        // The completion may have the results of the steps that were done.
        if let Some(row) = entry.completed
            && let answer = tally.value(tally.history.row(row).value)
            && answer != argument
            && STEPS.accepts(&answer)
        {
            let mut sends = accesses.into_iter();
            accesses = Vec::new();
            for result in accesses_in(&answer, true) {
                if !result.is_send {
                    accesses.push(result);
                } else if let Some(send) = sends.next() {
                    let is_same = (&send.key, &send.value) == (&result.key, &result.value);
                    let offset = result.offset.filter(|_| is_same);
                    accesses.push(Access { offset, ..send });
                }
            }
            accesses.extend(sends);
            entry.ended = row as u32;
        }
        Transaction { entry, accesses }
    }

    fn sends(&self) -> impl Iterator<Item = &Access> {
        self.accesses.iter().filter(|it| it.is_send)
    }

    fn polls(&self) -> impl Iterator<Item = &Access> {
        self.accesses.iter().filter(|it| !it.is_send)
    }

    /// True if it commits a record together with a poll or another record. Every cycle needs such an operation.
    fn may_close_a_cycle(&self) -> bool {
        let sends = self.sends().count();
        let has_polls = self.accesses.len() > sends;
        (sends > 0 && has_polls) || (sends > 1 && self.entry.f == "txn")
    }
}

/// The records in a list of steps. In results, a send may have an offset.
fn accesses_in(steps: &Value, are_results: bool) -> Vec<Access> {
    let mut accesses = Vec::new();
    let mut push = |is_send, key, record: &Value| {
        let (offset, value) = match record.as_array().map(Vec::as_slice) {
            Some([offset, value]) if are_results => (offset.as_i64(), value.clone()),
            _ => (None, record.clone()),
        };
        accesses.push(Access {
            is_send,
            key,
            offset,
            value,
        });
    };
    for step in list(steps) {
        if step[0] == "send" {
            push(true, name(step[1].clone()).into(), &step[2]);
        } else if let Some(logs) = step[1].as_object().filter(|_| step[0] == "poll") {
            for (key, records) in logs {
                let key = Key::from(key.as_str());
                for record in list(records) {
                    push(false, Rc::clone(&key), record);
                }
            }
        }
    }
    accesses
}

type Logs<'a> = BTreeMap<Key, Log<'a>>;

/// Sets the log that findings are about. It rarely changes from one record to the next.
fn set_key(tally: &mut Tally, key: &str) {
    if tally.key != key {
        tally.key = key.into();
    }
}

/// The log of a record, which findings are then about.
fn log_of<'a, 'b>(tally: &mut Tally, logs: &'b mut Logs<'a>, access: &Access) -> &'b mut Log<'a> {
    set_key(tally, &access.key);
    logs.entry(access.key.clone()).or_default()
}

/// False if an operation succeeded without a step of this name, given as JSON. This saves parsing its answer.
fn may_have_step(history: &History, entry: &Entry, name: &str) -> bool {
    !entry.is_ok() || history.values().json(entry.answer).contains(name)
}

fn check_logs(tally: &mut Tally, entries: &[Entry]) {
    let history = tally.history;
    let mut logs = Logs::new();
    let mut timed_out = Vec::new();
    let mut may_have_cycles = false;
    for &entry in entries
        .iter()
        .filter(|entry| may_have_step(history, entry, r#""send""#))
    {
        let txn = Transaction::new(tally, entry);
        for send in txn.sends() {
            let offset = send.offset.filter(|_| entry.is_ok());
            log_of(tally, &mut logs, send).send(tally, offset, send.value.clone(), txn.entry);
        }
        may_have_cycles |= txn.may_close_a_cycle();
        if entry.outcome == Outcome::Info && txn.sends().next().is_some() {
            timed_out.push(txn);
        }
    }
    for &entry in entries
        .iter()
        .filter(|entry| may_have_step(history, entry, r#""poll""#))
    {
        let txn = Transaction::new(tally, entry);
        for poll in txn.polls() {
            let log = log_of(tally, &mut logs, poll);
            if let Some(offset) = poll.offset {
                log.poll(tally, offset, &poll.value, txn.entry);
            }
        }
    }
    for txn in &timed_out {
        check_timed_out(tally, &mut logs, txn);
    }
    for (key, log) in &logs {
        set_key(tally, key);
        log.check_lost(tally);
    }
    let mut clients: HashMap<u32, Client> = HashMap::new();
    for &entry in entries {
        let client = clients.entry(entry.process).or_default();
        let txn = Transaction::new(tally, entry);
        client.advance(tally, &logs, txn);
    }
    if may_have_cycles {
        dependencies::check(tally, &logs, entries);
    }
    tally.report.figures.keys = logs.len() as u64;
}

/// Adds the records of an operation of unknown outcome to their logs, if it has committed.
fn check_timed_out<'a>(tally: &mut Tally, logs: &mut Logs<'a>, txn: &Transaction<'a>) {
    // A send of unknown outcome is only in a log if it was polled.
    let poll_of = |logs: &Logs<'a>, send: &Access| Some(logs[&send.key].offset_of(&send.value)?.1);
    let polls = txn.sends().filter_map(|send| poll_of(logs, send));
    let Some(witness) = polls.min_by_key(|poll| poll.ended) else {
        return;
    };
    for send in txn.sends() {
        let is_polled = poll_of(logs, send).is_some();
        let log = log_of(tally, logs, send);
        let value = &send.value;
        // Only a transaction is atomic.
        if !is_polled && txn.entry.f != "txn" {
            continue;
        }
        if let Some(offset) = send.offset {
            log.place(tally, offset, value, txn.entry);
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

/// The last offset that a client has sent to each log, and polled from it.
#[derive(Default)]
struct Client<'a> {
    sent: HashMap<Key, (i64, Entry<'a>)>,
    polled: HashMap<Key, (i64, Entry<'a>)>,
    is_subscribed: bool,
    /// The row of the last `assign`, which may seek to the beginning.
    assigned: u32,
}

impl<'a> Client<'a> {
    fn advance(&mut self, tally: &mut Tally, logs: &Logs, txn: Transaction<'a>) {
        let entry = txn.entry;
        if self.is_subscribed {
            self.polled.clear();
        }
        match entry.f {
            "subscribe" => self.is_subscribed |= entry.may_have_happened(),
            "assign" if entry.is_ok() => {
                let keys = tally.value(entry.argument);
                let keys: Vec<Key> = list(&keys)
                    .iter()
                    .map(|key| name(key.clone()).into())
                    .collect();
                self.polled.retain(|key, _| keys.contains(key));
                (self.is_subscribed, self.assigned) = (false, entry.invoked);
            }
            "send" | "poll" | "txn" if entry.is_ok() => {
                for access in txn.accesses {
                    self.access(tally, &logs[&access.key], access, entry);
                }
            }
            "send" => self.advance_unsure(tally, logs, txn),
            "poll" | "txn" => {
                self.advance_unsure(tally, logs, txn);
                self.polled.clear();
            }
            "debug-topic-partitions" => {}
            _ => self.polled.clear(),
        }
    }

    /// Checks an operation that did not succeed. It may have polled from anywhere, and its records
    /// may arrive after those of later operations.
    fn advance_unsure(&self, tally: &mut Tally, logs: &Logs, txn: Transaction<'a>) {
        let mut client = Client::default();
        for mut access in txn.accesses {
            let log = &logs[&access.key];
            if access.is_send {
                let is_own = log
                    .sender(&access.value)
                    .is_some_and(|it| it.invoked == txn.entry.invoked);
                let found = log
                    .offset_of(&access.value)
                    .filter(|_| is_own && txn.entry.may_have_happened());
                access.offset = found.map(|(offset, _)| offset);
                if let Some(earlier) = self.sent.get(&access.key) {
                    client.sent.entry(access.key.clone()).or_insert(*earlier);
                }
            }
            client.access(tally, log, access, txn.entry);
        }
    }

    fn access(&mut self, tally: &mut Tally, log: &Log, access: Access, entry: Entry<'a>) {
        set_key(tally, &access.key);
        let is_own = |send: Entry| send.invoked == entry.invoked;
        if !access.is_send && log.sender(&access.value).is_some_and(is_own) {
            let details = || json!({"value": access.value});
            tally.found("precommitted-read", &[entry], details);
        }
        let last = if access.is_send {
            &mut self.sent
        } else {
            &mut self.polled
        };
        let Some(after) = access.offset else { return };
        let Some((before, earlier)) = last.insert(access.key, (after, entry)) else {
            return;
        };
        let history = tally.history;
        let was_rebalanced = || history.has_ignored_field("rebalance-log", entry.ended);
        let has_sought = || {
            earlier.invoked < self.assigned
                && history.has_ignored_field("seek-to-beginning?", self.assigned)
        };
        let skipped = log.record_between(before, after, entry.ended);
        let name = match (access.is_send, after <= before) {
            (true, true) => "nonmonotonic-send",
            (false, true) if !was_rebalanced() && !has_sought() => "nonmonotonic-poll",
            (false, false) if skipped.is_some() && !was_rebalanced() => "poll-skip",
            _ => return,
        };
        let scope = if earlier.invoked == entry.invoked {
            "int-"
        } else {
            ""
        };
        let details = || json!({"process": entry.process, "before": before, "after": after});
        let mut proof = vec![earlier, entry];
        proof.extend(skipped);
        if access.is_send && !entry.is_ok() {
            proof.extend(log.offset_of(&access.value).map(|(_, poll)| poll));
        }
        tally.found(&format!("{scope}{name}"), &proof, details);
    }
}
