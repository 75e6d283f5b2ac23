//! Jepsen's and Maelstrom's workload for Kafka: transactions of sends and polls on several logs.
//!
//! The contents of each log are checked as by the model [`log`](super::log). Each client must also
//! send and poll in the order of the offsets, and poll without skipping a record. Offsets
//! themselves may have gaps. Between transactions, a consumer may move if it subscribed, because
//! its group can be rebalanced, and after a poll that did not succeed. Anomalies have Jepsen's
//! names.
//!
//! Kafka does not isolate the writes of transactions, so dependency cycles are not checked.

use std::collections::BTreeMap;

use hashbrown::HashMap;
use serde_json::{Value, json};

use super::log::{ABORTED_READ, DUPLICATE, GARBAGE_READ, INCONSISTENT_OFFSET, LOST, Log, RECORDS};
use super::{Finding, Model, Operation};
use crate::history::entry::Entry;
use crate::history::name;
use crate::model::operation::{Format, is_list_of, list};
use crate::one_pass::{Tally, check_keys};

/// `send`, `poll` and `txn` are lists of steps.
pub const MODEL: Model = Model {
    name: "kafka",
    summary: "logs keep what transactions send to them, in one order",
    operations: &[
        Operation::new(&["send", "poll", "txn"])
            .takes(STEPS)
            .answers(RESULTS),
        Operation::new(&["assign", "subscribe", "crash", "debug-topic-partitions"]),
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
    ],
    spans_keys: true,
    check: |history, options| check_keys(history, options, check_logs),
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

/// A record that was sent or polled.
struct Access {
    is_send: bool,
    key: String,
    offset: Option<i64>,
    value: Value,
}

fn accesses(tally: &Tally, entry: &Entry) -> Vec<Access> {
    let steps = tally.value(if entry.is_ok() {
        entry.answer
    } else {
        entry.argument
    });
    let mut accesses = Vec::new();
    let mut push = |is_send, key, record: &Value| {
        let (offset, value) = match record.as_array().map(Vec::as_slice) {
            Some([offset, value]) if entry.is_ok() => (offset.as_i64(), value.clone()),
            _ => (None, record.clone()),
        };
        accesses.push(Access {
            is_send,
            key,
            offset,
            value,
        });
    };
    for step in list(&steps) {
        if step[0] == "send" {
            push(true, name(step[1].clone()), &step[2]);
        } else if let Some(logs) = step[1].as_object().filter(|_| step[0] == "poll") {
            for (key, records) in logs {
                for record in list(records) {
                    push(false, key.clone(), record);
                }
            }
        }
    }
    accesses
}

fn check_logs(tally: &mut Tally, entries: &[Entry]) {
    let mut logs: BTreeMap<String, Log> = BTreeMap::new();
    for is_send in [true, false] {
        for entry in entries {
            for access in accesses(tally, entry)
                .into_iter()
                .filter(|it| it.is_send == is_send)
            {
                tally.key = access.key.as_str().into();
                let log = logs.entry(access.key).or_default();
                if is_send {
                    log.send(tally, access.offset, access.value, *entry);
                } else if let Some(offset) = access.offset {
                    log.poll(tally, offset, &access.value, *entry);
                }
            }
        }
    }
    for (key, log) in &logs {
        tally.key = key.as_str().into();
        log.check_lost(tally);
    }
    let mut clients: HashMap<u32, Client> = HashMap::new();
    for entry in entries {
        clients
            .entry(entry.process)
            .or_default()
            .advance(tally, &logs, *entry);
    }
    tally.report.figures.keys = logs.len() as u64;
}

/// The last offset that a client has sent to each log, and polled from it.
#[derive(Default)]
struct Client<'a> {
    sent: HashMap<String, (i64, Entry<'a>)>,
    polled: HashMap<String, (i64, Entry<'a>)>,
    is_subscribed: bool,
    /// The row of the last `assign`, which may seek to the beginning.
    assigned: u32,
}

impl<'a> Client<'a> {
    fn advance(&mut self, tally: &mut Tally, logs: &BTreeMap<String, Log>, entry: Entry<'a>) {
        if self.is_subscribed {
            self.polled.clear();
        }
        match entry.f {
            "subscribe" => self.is_subscribed |= entry.may_have_happened(),
            "assign" if entry.is_ok() => {
                let keys = tally.value(entry.argument);
                let keys: Vec<String> = list(&keys).iter().cloned().map(name).collect();
                self.polled.retain(|key, _| keys.contains(key));
                (self.is_subscribed, self.assigned) = (false, entry.invoked);
            }
            "send" | "poll" | "txn" if entry.is_ok() => {
                for access in accesses(tally, &entry) {
                    self.access(tally, &logs[&access.key], access, entry);
                }
            }
            "send" | "debug-topic-partitions" => {}
            _ => self.polled.clear(),
        }
    }

    fn access(&mut self, tally: &mut Tally, log: &Log, access: Access, entry: Entry<'a>) {
        tally.key = access.key.as_str().into();
        if !access.is_send && log.is_sent_by(&access.value, &entry) {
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
        let skipped = log.record_between(before, after);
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
        tally.found(&format!("{scope}{name}"), &proof, details);
    }
}
