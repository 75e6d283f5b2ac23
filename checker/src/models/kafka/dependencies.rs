//! Cycles of dependencies between operations.
//!
//! A transaction commits after those whose records it polled, and after those that ended before it
//! began. A cycle of these dependencies is a violation.
//!
//! The offsets of records order their senders too. But Kafka lets transactions interleave their records, so almost every
//! sound run has cycles in that order. They get a note, for readers whose store promises more.

use serde_json::{Value, json};

use super::Logs;
use super::transaction::Transaction;
use crate::cycles;
use crate::history::entry::Entry;
use crate::one_pass::Tally;

/// From an operation to one that depends on it, both as positions among the entries.
type Edge = (usize, usize);

pub(super) fn check<'a>(
    tally: &mut Tally,
    logs: &Logs<'a>,
    entries: &[Entry],
    transactions: &[Transaction<'a>],
) {
    tally.key = Value::Null;
    let reads = reads(tally, logs, entries, transactions);
    report_cycles(tally, "G1c", entries, &reads);
    if !tally.is_violated() {
        let edges = [reads.as_slice(), &real_time(entries)].concat();
        report_cycles(tally, "G1c-realtime", entries, &edges);
    }
    if tally.is_violated() {
        return;
    }

    let edges = [reads, writes(logs, entries)].concat();
    if let Some(cycle) = cycles::find(entries.len(), &edges).first() {
        let op = tally.history.index(entries[cycle[0]].invoked as usize);
        tally.report.notes.push(format!(
            "the offsets of their records put {} operations in a cycle, such as op {op}: this model allows that, as Kafka \
             does; if your store isolates writes, test it with `list-append`",
            cycle.len()
        ));
    }
}

fn report_cycles(tally: &mut Tally, name: &str, entries: &[Entry], edges: &[Edge]) {
    // The later half of the nodes are the moments of `real_time`.
    for cycle in cycles::find(2 * entries.len(), edges) {
        let operations = cycle.iter().filter_map(|&node| entries.get(node));
        let proof: Vec<Entry> = operations.copied().collect();
        tally.found_some(name, &proof, || json!({"transactions": proof.len()}));
    }
}

fn position(entries: &[Entry], entry: Entry) -> usize {
    entries.partition_point(|other| other.invoked < entry.invoked)
}

/// From the sender of a record to each operation that polled it.
fn reads<'a>(
    tally: &Tally,
    logs: &Logs<'a>,
    entries: &[Entry],
    transactions: &[Transaction<'a>],
) -> Vec<Edge> {
    let mut edges = Vec::new();
    for (reader, txn) in transactions.iter().enumerate() {
        tally.count_records(txn.len());
        let senders = txn
            .polls()
            .filter_map(|poll| logs.of(&poll).sender(poll.value));
        let writers = senders
            .filter(Entry::may_have_happened)
            .map(|sender| position(entries, sender));
        edges.extend(
            writers
                .filter(|&writer| writer != reader)
                .map(|writer| (writer, reader)),
        );
    }
    edges
}

/// From the sender of a record to that of the next one in its log.
fn writes(logs: &Logs, entries: &[Entry]) -> Vec<Edge> {
    let mut edges = Vec::new();
    for log in &logs.all {
        let mut writers: Vec<usize> = log
            .senders()
            .map(|sender| position(entries, sender))
            .collect();
        writers.dedup();
        edges.extend(writers.windows(2).map(|pair| (pair[0], pair[1])));
    }
    edges
}

/// Paths from each operation to all that began after it had succeeded. They lead through one more node
/// for the moment of each invocation, so that their number is linear.
fn real_time(entries: &[Entry]) -> Vec<Edge> {
    let count = entries.len();
    let moment = |position: usize| count + position;
    let mut edges: Vec<Edge> = (1..count)
        .map(|next| (moment(next - 1), moment(next)))
        .collect();
    for (position, entry) in entries.iter().enumerate() {
        edges.push((moment(position), position));
        let next = entries.partition_point(|other| other.invoked < entry.ended);
        if next < count {
            edges.push((position, moment(next)));
        }
    }
    edges
}
