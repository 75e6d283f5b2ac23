//! Removal of records: `delete` one offset, `trim` those below an offset, or `purge` all.
//!
//! A removal that did not fail *may* remove those of its records whose sends began before it ended.
//! One of unknown outcome never ends. An acknowledged one *certainly* removes those that were in the
//! log when it began: a client had seen their offset, or a greater one.
//!
//! A poll that begins later and returns such a record was stale if a final read that begins after
//! it lacks the record. Otherwise, or if it is part of a final read, the record is **resurrected**.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use hashbrown::HashMap;
use serde_json::json;

use super::{FullRead, Poll, Record};
use crate::history::entry::Entry;
use crate::one_pass::{Greatest, Tally};
use crate::sort::Sort;

type Removal<'a> = (Entry<'a>, RangeInclusive<i64>);

/// The removals that may have happened, in the order in which they began.
pub(super) fn of<'a>(tally: &Tally, entries: &[Entry<'a>]) -> Vec<Removal<'a>> {
    let removal = |entry: &Entry<'a>| {
        let offset = || tally.integer(entry.argument);
        let offsets = match entry.f {
            "delete" => offset()?..=offset()?,
            "trim" => i64::MIN..=offset()?.checked_sub(1)?,
            "purge" => i64::MIN..=i64::MAX,
            _ => return None,
        };
        Some((*entry, offsets))
    };
    let entries = entries.iter().filter(|it| it.may_have_happened());
    entries.filter_map(removal).collect()
}

/// For each offset, the removal that began first of those that may have removed it.
pub(super) fn possible<'a>(
    removals: &[Removal<'a>],
    records: &[Record],
) -> HashMap<i64, Entry<'a>> {
    let begun = records
        .iter()
        .map(|it| (it.send.invoked, it.offset, it.send));
    first_removals(removals, records, &Greatest::new(begun.collect()), |it| {
        it.ended
    })
}

/// For each offset, the removal that ended first of those that certainly removed it.
pub(super) fn certain<'a>(
    removals: &[Removal<'a>],
    records: &[Record],
    seen: &Greatest<i64>,
) -> HashMap<i64, Entry<'a>> {
    let mut removals = removals.to_vec();
    removals.retain(|(it, _)| it.is_ok());
    removals.order_by_number(|(it, _)| it.ended);
    first_removals(&removals, records, seen, |it| it.invoked)
}

/// The first removal that applies to each offset. A removal applies to the records whose sends began
/// before its `row`, up to the `highest` offset at that row.
fn first_removals<'a>(
    removals: &[Removal<'a>],
    records: &[Record],
    highest: &Greatest<i64>,
    row: fn(&Entry) -> u32,
) -> HashMap<i64, Entry<'a>> {
    let mut removed = HashMap::new();
    if removals.is_empty() {
        return removed;
    }
    let mut left: BTreeMap<i64, u32> = records
        .iter()
        .map(|it| (it.offset, it.send.invoked))
        .collect();
    for (removal, offsets) in removals {
        let Some((highest, _)) = highest.before(row(removal)) else {
            continue;
        };
        let end = highest.min(*offsets.end());
        let within = left.range(offsets.start()..).take_while(|it| *it.0 <= end);
        let gone: Vec<i64> = within
            .filter(|it| *it.1 < row(removal))
            .map(|it| *it.0)
            .collect();
        for offset in gone {
            left.remove(&offset);
            removed.insert(offset, *removal);
        }
    }
    removed
}

/// Reports the records that were polled after they were certainly removed.
pub(super) fn check(
    tally: &mut Tally,
    removed: &HashMap<i64, Entry>,
    polls: &[Poll],
    reads: &[FullRead],
) {
    let is_late = |offset: &i64, poll: &Entry| {
        removed
            .get(offset)
            .is_some_and(|it| it.ended < poll.invoked)
    };
    let mut last_polls = BTreeMap::new();
    for poll in polls {
        let late = poll.offsets.iter().filter(|it| is_late(it, &poll.entry));
        last_polls.extend(late.map(|&offset| (offset, poll.entry)));
    }
    for (offset, last) in last_polls {
        let certain = reads.iter().filter(|it| !it.is_disputed(offset));
        let mut finals = certain.filter_map(|it| it.polled.get(&offset));
        let is_open = reads
            .iter()
            .any(|it| it.is_disputed(offset) || tally.began_together(&it.first.entry, &last));
        let later = || {
            reads
                .iter()
                .filter(|it| it.first.entry.invoked > last.invoked)
        };
        let (name, poll) = match finals.find(|poll| is_late(&offset, poll)) {
            Some(poll) => ("resurrected", *poll),
            None if is_open => {
                tally.last_reads_disagree();
                ("stale-removal", last)
            }
            None if later().next().is_none() => ("resurrected", last),
            None => {
                if later().all(|it| it.lacks(offset).is_none()) {
                    tally.undecided(format!("a final read stopped before offset {offset}"));
                }
                ("stale-removal", last)
            }
        };
        let removal = removed[&offset];
        let details = || json!({"offset": offset, "removal": removal.f});
        tally.found(name, &[removal, poll], details);
    }
}
