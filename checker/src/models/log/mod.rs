//! Logs with offsets, like Kafka's partitions: each key is a separate log. Values are unique.
//!
//! - **inconsistent-offset**: two values at one offset;
//! - **duplicate**: one value at two offsets;
//! - **aborted-read**, **garbage-read**: a value whose `send` failed, or that nobody sent;
//! - **lost**: a `send` was acknowledged, and polls returned higher offsets but never this one;
//! - **order**: a send got a lower offset than one that ended before it began;
//! - **offset-rewind**: the same, where only a poll shows one of the two offsets;
//! - **poll-order**: the offsets of one poll do not grow;
//! - **poll-hole**: one poll leaves out a record between two that it returns;
//! - **purged**, **not-replicated**: an acknowledged record is missing from the final read through
//!   every node, or through some.
//!
//! A *full read* is a poll with the argument `{"from": "beginning"}`, and the later polls of its
//! process. It has reached the end once a poll returns nothing new. The *final read* of a node is
//! the last full read through it, so a replica may lag until then.
//!
//! A consumer that goes back or skips records between two polls may have been reassigned, so that
//! is only a remark, except in [`STRICT`]. Offsets may have gaps. A `send` of unknown outcome may
//! be in the log or not. Clients may also `delete`, `trim` and `purge` records.

mod contents;
mod removals;

use std::collections::BTreeMap;

use hashbrown::{HashMap, HashSet};
use serde_json::json;

use super::{Finding, Model, Operation};
use crate::history::entry::Entry;
use crate::history::{Json, Process, Type, ValueId};
use crate::model::operation::{ANY, Format, INTEGER, PURGE, is_list_of};
use crate::one_pass::{Greatest, Tally, after_greatest, check_keys};
pub(super) use contents::Log;
use contents::Record;

/// `send` a value, `poll` some of them with their offsets, or remove some.
pub const MODEL: Model = Model {
    name: "log",
    summary: "a log with offsets keeps what is sent, in one order",
    operations: &[
        Operation::new(&["send"]).takes(ANY).answers(OFFSET),
        Operation::new(&["poll"])
            .answers(RECORDS)
            .null_means("there was nothing to deliver"),
        Operation::new(&["delete"]).takes(INTEGER).confirmed(),
        Operation::new(&["trim"]).takes(INTEGER).confirmed(),
        PURGE,
    ],
    findings: &findings(
        Finding::remark("poll-back", WENT_BACK),
        Finding::remark("poll-skip", SKIPPED),
    ),
    check: |history, options| check_keys(history, options, check_log),
    needs_clients: true,
    ..Model::DEFAULT
};

/// Like [`MODEL`], for consumers that promise to continue where they were.
pub const STRICT: Model = Model {
    name: "log-strict",
    summary: "as `log`, and no consumer skips records or goes back",
    findings: &findings(
        Finding::violation("poll-back", WENT_BACK),
        Finding::violation("poll-skip", SKIPPED),
    ),
    ..MODEL
};

const WENT_BACK: &str =
    "process {process} polled up to offset {before}, and then from {after} again";
const SKIPPED: &str = "process {process} polled up to offset {before}, and then from {after} on, \
                       without the records between them";

const POLLED_AFTER_REMOVAL: &str = "offset {offset} was polled after a {+removal} had removed it";

const fn findings(back: Finding, skip: Finding) -> [Finding; 15] {
    [
        INCONSISTENT_OFFSET,
        DUPLICATE,
        ABORTED_READ,
        GARBAGE_READ,
        LOST,
        Finding::violation(
            "order",
            "a send got offset {earlier}, and one that began after it got {later}",
        )
        .plural("sends out of order"),
        Finding::violation(
            "offset-rewind",
            "a client saw offset {earlier}, and a send that began after that got {later}",
        )
        .plural("offsets that went back"),
        Finding::violation(
            "poll-order",
            "one poll delivered offset {before} and then {after}",
        )
        .plural("records polled out of order"),
        Finding::violation(
            "poll-hole",
            "one poll delivered offset {before} and then {after}, but not the records between them",
        )
        .plural("holes in polls"),
        Finding::at_the_end(
            "purged",
            "value {value} was acknowledged at offset {offset}, but is missing when the log is read \
             from the beginning",
        )
        .plural("acknowledged records missing from all final reads"),
        Finding::at_the_end(
            "not-replicated",
            "value {value} was acknowledged at offset {offset}, but is missing from the final read \
             through node {node}",
        )
        .plural("acknowledged records missing on some nodes"),
        Finding::at_the_end("resurrected", POLLED_AFTER_REMOVAL).plural("removed records came back"),
        Finding::remark("stale-removal", POLLED_AFTER_REMOVAL).plural("removed records in stale polls"),
        back.plural("polls that went back"),
        skip.plural("polls that skipped records"),
    ]
}

pub(super) const INCONSISTENT_OFFSET: Finding = Finding::violation(
    "inconsistent-offset",
    "offset {offset} has two values, {value} and {other}",
)
.plural("offset conflicts");
pub(super) const DUPLICATE: Finding = Finding::violation(
    "duplicate",
    "value {value} is at offset {offset} and at {other}",
)
.plural("records with several offsets");
pub(super) const ABORTED_READ: Finding = Finding::violation(
    "aborted-read",
    "value {value} was polled at offset {offset}, but its send failed",
)
.plural("polls of failed sends");
pub(super) const GARBAGE_READ: Finding = Finding::violation(
    "garbage-read",
    "value {value} was polled at offset {offset}, but nobody sent it",
)
.plural("polls of records that nobody sent");
pub(super) const LOST: Finding = Finding::at_the_end(
    "lost",
    "value {value} is at offset {offset}; polls reached {highest} without delivering it",
)
.plural("acknowledged records lost");

const OFFSET: Format = Format::new("an offset, or [offset, value]", "4", |value| {
    value.is_i64() || value.at(0).is_i64()
});

pub(super) const RECORDS: Format = Format::new(
    "a list of [offset, value]",
    r#"[[3, "a"], [4, "b"]]"#,
    |value| value.is_null() || is_list_of(value, |record| record.at(0).is_i64()),
);

fn check_log(tally: &mut Tally, entries: &[Entry]) {
    let mut log = Log::default();
    let mut acknowledged: Vec<(i64, Entry)> = Vec::new();
    for send in entries.iter().filter(|entry| entry.f == "send") {
        let offset = offset(tally, send);
        acknowledged.extend(offset.map(|offset| (offset, *send)));
        log.send(tally, offset, tally.view(send.argument), send);
    }
    let is_poll = |entry: &&Entry| entry.f == "poll";
    let mut polls = Vec::new();
    for entry in entries.iter().filter(is_poll) {
        let mut offsets = Vec::new();
        for record in tally.view(entry.answer).items() {
            let mut parts = record.items();
            let offset = parts.next().and_then(Json::as_i64).unwrap_or_default();
            log.poll(tally, offset, parts.next().unwrap_or(Json::NULL), entry);
            offsets.push(offset);
        }
        polls.push(Poll {
            entry: *entry,
            offsets,
            node: tally.history.node(entry.invoked as usize),
            is_from_beginning: tally.view(entry.argument).get("from") == "beginning",
        });
    }
    let sends = acknowledged
        .iter()
        .map(|&(offset, send)| (send.ended, offset, send));
    let polled = polls
        .iter()
        .filter_map(|it| Some((it.entry.ended, *it.offsets.iter().max()?, it.entry)));
    let seen = Greatest::new(sends.chain(polled).collect());
    let records = log.records();
    let removals = removals::of(tally, entries);
    log.removable = removals::possible(&removals, &records);
    let reads = final_reads(tally, &polls);
    check_consumers(tally, &log, &polls);
    log.check_lost(tally);
    check_send_order(tally, &acknowledged, &records, &seen);
    acknowledged.retain(|(offset, _)| !log.removable.contains_key(offset));
    check_final_reads(tally, &acknowledged, &polls, &reads);
    removals::check(
        tally,
        &removals::certain(&removals, &records, &seen),
        &polls,
        &reads,
    );
}

struct Poll<'a> {
    entry: Entry<'a>,
    offsets: Vec<i64>,
    node: Option<ValueId>,
    is_from_beginning: bool,
}

/// Each process must receive the records one after the other.
fn check_consumers(tally: &mut Tally, log: &Log, polls: &[Poll]) {
    // The last offset that each process has polled.
    let mut last: HashMap<u32, (i64, &Poll)> = HashMap::new();
    let mut full_readers: HashSet<u32> = HashSet::new();
    for poll in polls {
        let process = poll.entry.process;
        if poll.is_from_beginning {
            last.remove(&process);
            full_readers.insert(process);
        }
        // A poll that is out of order may have a record elsewhere.
        let is_sorted = poll.offsets.is_sorted();
        for &after in &poll.offsets {
            let Some((before, earlier)) = last.insert(process, (after, poll)) else {
                continue;
            };
            let skipped = log.record_between(before, after, poll.entry.ended);
            let name = match (std::ptr::eq(earlier, poll), after <= before) {
                (true, true) => "poll-order",
                (true, false) if skipped.is_some() && is_sorted => "poll-hole",
                (false, false) if skipped.is_some() && is_sorted => "poll-skip",
                (false, true) if full_readers.contains(&process) => continue,
                (false, true) if !may_have_reconnected(tally, earlier, poll) => "poll-back",
                _ => continue,
            };
            let mut proof = vec![earlier.entry, poll.entry];
            proof.extend(skipped);
            let details = || json!({"process": process, "before": before, "after": after});
            tally.found(name, &proof, details);
        }
    }
}

/// True if a process has changed its node between two polls, or any of its operations has failed or timed out.
/// A client with a new connection need not know its position.
fn may_have_reconnected(tally: &Tally, earlier: &Poll, later: &Poll) -> bool {
    let process = Process::Client(later.entry.process);
    let between = earlier.entry.ended as usize..later.entry.invoked as usize;
    let mut between = between.map(|row| tally.history.row(row));
    earlier.node != later.node
        || between.any(|op| op.process == process && matches!(op.type_, Type::Fail | Type::Info))
}

/// A poll from the beginning, and the later polls of its process.
struct FullRead<'a> {
    first: &'a Poll<'a>,
    /// The poll that returned each offset first.
    polled: BTreeMap<i64, Entry<'a>>,
    /// Its last poll, if that returned nothing new and no later poll through the node failed.
    end: Option<Entry<'a>>,
    /// The offsets of each full read through the same node that began together with it, and so may have been later.
    rivals: Vec<HashSet<i64>>,
}

impl<'a> FullRead<'a> {
    /// The poll that proves that the read lacks an acknowledged record.
    fn miss(&self, offset: i64, send: &Entry) -> Option<Entry<'a>> {
        self.lacks(offset)
            .filter(|_| send.ended < self.first.entry.invoked && !self.is_disputed(offset))
    }

    fn is_disputed(&self, offset: i64) -> bool {
        let has = self.polled.contains_key(&offset);
        self.rivals.iter().any(|it| it.contains(&offset) != has)
    }

    /// The poll that passed an offset, or reached the end, without returning it.
    fn lacks(&self, offset: i64) -> Option<Entry<'a>> {
        match self.polled.range(offset..).next() {
            Some((polled, _)) if *polled == offset => None,
            Some((_, poll)) => Some(*poll),
            None => self.end,
        }
    }
}

/// The last full read through each node. Without nodes, that of each process.
fn final_reads<'a>(tally: &Tally, polls: &'a [Poll<'a>]) -> Vec<FullRead<'a>> {
    let mut reads: Vec<FullRead> = Vec::new();
    for poll in polls {
        let is_own = |read: &&mut FullRead| {
            let is_same_process = read.first.entry.process == poll.entry.process;
            read.first.node == poll.node && (poll.node.is_some() || is_same_process)
        };
        let new = FullRead {
            first: poll,
            polled: BTreeMap::new(),
            end: None,
            rivals: Vec::new(),
        };
        match reads.iter_mut().find(is_own) {
            Some(read) if !poll.entry.is_ok() => read.end = None,
            Some(read) if poll.is_from_beginning => *read = new,
            None if poll.is_from_beginning && poll.entry.is_ok() => reads.push(new),
            _ => {}
        }
        let continues = |read: &&mut FullRead| {
            let is_same_process = read.first.entry.process == poll.entry.process;
            is_same_process && read.first.node == poll.node && poll.entry.is_ok()
        };
        if let Some(read) = reads.iter_mut().find(continues) {
            let known = read.polled.len();
            for &offset in &poll.offsets {
                read.polled.entry(offset).or_insert(poll.entry);
            }
            read.end = (read.polled.len() == known).then_some(poll.entry);
        }
    }
    for read in reads.iter_mut().filter(|it| it.first.node.is_some()) {
        let first = read.first;
        let served = || (polls.iter()).filter(|it| it.node == first.node && it.entry.is_ok());
        let rivals = served()
            .filter(|it| it.is_from_beginning && tally.began_together(&it.entry, &first.entry));
        read.rivals.extend(rivals.map(|rival| {
            let Entry {
                process, invoked, ..
            } = rival.entry;
            let own =
                served().filter(|it| it.entry.process == process && it.entry.invoked >= invoked);
            own.flat_map(|it| &it.offsets).copied().collect()
        }));
    }
    reads
}

/// Every acknowledged record must be in the final read of every node.
fn check_final_reads(
    tally: &mut Tally,
    acknowledged: &[(i64, Entry)],
    polls: &[Poll],
    reads: &[FullRead],
) {
    if reads.is_empty() {
        return;
    }
    tally.count("final_reads", reads.len() as u64);
    let mut delivered = HashSet::new();
    let mut can_go_back = false;
    for poll in polls {
        for &offset in &poll.offsets {
            can_go_back |= !delivered.insert((poll.node, offset));
        }
    }
    let delivered: HashSet<i64> = delivered.into_iter().map(|(_, offset)| offset).collect();
    let highest = delivered.iter().copied().max();
    for &(offset, send) in acknowledged {
        // That is reported as `lost`.
        if !delivered.contains(&offset) && Some(offset) < highest {
            continue;
        }
        let has = |read: &FullRead| read.polled.contains_key(&offset);
        let mut misses = reads.iter();
        let Some((read, miss)) = misses.find_map(|it| Some((it, it.miss(offset, &send)?))) else {
            let is_due = |read: &FullRead| send.ended < read.first.entry.invoked;
            if reads.iter().any(|it| is_due(it) && it.is_disputed(offset)) {
                tally.last_reads_disagree();
            } else if reads.iter().any(|read| is_due(read) && !has(read)) {
                tally.undecided(format!("a final read stopped before offset {offset}"));
            }
            continue;
        };
        if !can_go_back && delivered.contains(&offset) {
            return tally.undecided(format!(
                "the record at offset {offset} is missing from a poll from the beginning, and no \
                 record was ever delivered twice: either it is gone, or the client cannot go back"
            ));
        }
        let is_kept = reads.iter().any(|it| it.miss(offset, &send).is_none());
        let name = if is_kept { "not-replicated" } else { "purged" };
        let value = tally.value(send.argument);
        let node = read.first.node.map(|node| tally.value(node));
        let details = || json!({"value": value, "offset": offset, "node": node});
        tally.found(name, &[send, read.first.entry, miss], details);
    }
}

/// Offsets must increase in real-time order.
fn check_send_order(
    tally: &mut Tally,
    sends: &[(i64, Entry)],
    records: &[Record],
    seen: &Greatest<i64>,
) {
    let mut reported = HashSet::new();
    for [(earlier, first), (later, second)] in after_greatest(sends) {
        if earlier > later {
            let details = || json!({"earlier": earlier, "later": later});
            tally.found("order", &[first, second], details);
            reported.insert(second.invoked);
        }
    }
    for &Record {
        offset: later,
        send,
        shown,
    } in records
    {
        if let Some((earlier, first)) = seen.before(send.invoked)
            && earlier > later
            && !reported.contains(&send.invoked)
        {
            let details = || json!({"earlier": earlier, "later": later});
            tally.found("offset-rewind", &[first, send, shown], details);
        }
    }
}

/// The offset that a send returned.
fn offset(tally: &Tally, send: &Entry) -> Option<i64> {
    tally
        .integer(send.answer)
        .or_else(|| tally.view(send.answer).at(0).as_i64())
}
