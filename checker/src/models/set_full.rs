//! Grow-only sets: is every acknowledged element still there?
//!
//! An element is *known* once its `add` is acknowledged, or once a read that saw it has ended.
//! Every read that begins after that must see it. If the reads that begin last do not, the element
//! is **lost**. If some do not, but later ones do, those were **stale**: some systems allow that,
//! so it is reported and does not fail the check. The model [`set`](super::set) asks for
//! linearizability.

use hashbrown::HashMap;
use serde_json::{Value, json};

use super::{Finding, Model, Operation};
use crate::history::entry::Entry;
use crate::history::{Call, ValueId};
use crate::model::operation::{ANY, LIST_OR_NULL};
use crate::one_pass::{Tally, check_keys};

/// `add` one element, `read` all of them.
pub const MODEL: Model = Model {
    name: "set-full",
    summary: "every element that is added to a set stays there",
    operations: &[
        Operation::new(&["add"]).takes(ANY).confirmed(),
        Operation::new(&["read"])
            .answers(LIST_OR_NULL)
            .null_means("the set was empty"),
    ],
    findings: &[
        Finding::at_the_end(
            "lost",
            "element {element} was added but is missing from the last read",
        )
        .counted("acknowledged elements lost"),
        Finding::violation(
            "unexpected",
            "element {element} was read before anyone began to add it",
        )
        .counted("unexpected elements"),
        Finding::violation("duplicated", "one read has element {element} twice")
            .counted("duplicated elements"),
        Finding::remark(
            "stale",
            "element {element} was missing from a read {after_ms} ms after it was added, but appeared later",
        ),
    ],
    check: |history, options| {
        check_keys(history, options, |tally, entries| {
            Elements::of(tally, entries).check(tally);
        })
    },
    ..Model::DEFAULT
};

struct Element<'a> {
    value: ValueId,
    /// The row at which the first `add` of it began.
    began: u32,
    /// The `add` that was acknowledged first, or any if none was.
    add: Entry<'a>,
    /// The first row at which it was certainly in the set, or [`Call::OPEN`].
    known: u32,
    /// The numbers of the reads that saw it.
    seen: Vec<u32>,
}

struct Elements<'a> {
    elements: Vec<Element<'a>>,
    reads: Vec<Entry<'a>>,
}

impl<'a> Elements<'a> {
    fn of(tally: &mut Tally, entries: &[Entry<'a>]) -> Self {
        let mut all = Self {
            elements: Vec::new(),
            reads: Vec::new(),
        };
        let mut places: HashMap<ValueId, usize> = HashMap::new();
        let is_add = |entry: &&Entry| entry.f == "add" && entry.may_have_happened();
        for entry in entries.iter().filter(is_add) {
            let place = *places.entry(entry.argument).or_insert(all.elements.len());
            match all.elements.get_mut(place) {
                Some(element) => {
                    element.known = element.known.min(entry.ended);
                    if entry.ended < element.add.ended {
                        element.add = *entry;
                    }
                }
                None => all.elements.push(Element {
                    value: entry.argument,
                    began: entry.invoked,
                    add: *entry,
                    known: entry.ended,
                    seen: Vec::new(),
                }),
            }
        }
        let is_read = |entry: &&Entry| entry.f == "read" && entry.is_ok();
        for read in entries.iter().filter(is_read) {
            all.see(tally, *read, &places);
        }
        all
    }

    /// Marks the elements that a read saw.
    fn see(&mut self, tally: &mut Tally, read: Entry<'a>, places: &HashMap<ValueId, usize>) {
        let number = self.reads.len() as u32;
        self.reads.push(read);
        let Value::Array(list) = tally.value(read.answer) else {
            return;
        };
        for value in list {
            let id = tally.history.values().find(&value);
            let place = id.and_then(|id| places.get(&id));
            let begun = place.filter(|&&place| self.elements[place].began < read.ended);
            let Some(&place) = begun else {
                tally.found("unexpected", &[read], || json!({"element": value}));
                continue;
            };
            let element = &mut self.elements[place];
            if element.seen.last() == Some(&number) {
                tally.found("duplicated", &[read], || json!({"element": value}));
                continue;
            }
            element.seen.push(number);
            element.known = element.known.min(read.ended);
        }
    }

    fn check(&self, tally: &mut Tally) {
        tally.count("elements", self.elements.len() as u64);
        tally.count("reads", self.reads.len() as u64);
        let mut never_read = 0_u64;
        let is_known = |element: &&Element| element.known != Call::OPEN;
        for element in self.elements.iter().filter(is_known) {
            // The reads from this one on must see it.
            let first = self
                .reads
                .partition_point(|read| read.invoked < element.known);
            let seen_before = element
                .seen
                .partition_point(|&read| (read as usize) < first);
            if first == self.reads.len() && element.seen.is_empty() {
                never_read += 1;
            }
            if element.seen.len() - seen_before < self.reads.len() - first {
                self.report_missing(tally, element, first);
            }
        }
        if never_read > 0 {
            tally.count("never_read", never_read);
            tally.undecided(format!(
                "{never_read} acknowledged elements were never looked for: no read began after them"
            ));
        }
    }

    /// Reports an element that is missing from read number `first` or a later one.
    fn report_missing(&self, tally: &mut Tally, element: &Element, first: usize) {
        let mut seen = element.seen.iter().rev().copied().peekable();
        let mut reads = (0..self.reads.len() as u32).rev();
        let last_miss = reads.find(|read| seen.next_if_eq(read).is_none());
        let last_miss = last_miss.expect("a read misses the element") as usize;
        let last_seen = element.seen.last().map(|&read| read as usize);
        let (name, miss) = if last_seen > Some(last_miss) {
            ("stale", first_miss(element, first))
        } else {
            ("lost", last_miss)
        };
        let known_ns = tally.time_ns(element.known);
        let missed_ns = tally.time_ns(self.reads[miss].invoked);
        let value = tally.value(element.value);
        let mut proof = vec![element.add, self.reads[miss]];
        if element.add.ended > self.reads[miss].invoked {
            // Only an earlier read shows that the element was present.
            let mut readers = element.seen.iter().map(|&read| self.reads[read as usize]);
            proof.extend(readers.find(|read| read.ended == element.known));
        }
        tally.found(name, &proof, || {
            json!({
                "element": value,
                "known_ns": known_ns,
                "missed_ns": missed_ns,
                "after_ms": missed_ns.saturating_sub(known_ns) / 1_000_000,
                "acknowledged": element.add.is_ok(),
            })
        });
    }
}

/// The first read, from a given one on, that misses an element.
fn first_miss(element: &Element, first: usize) -> usize {
    let mut seen = element.seen.iter().copied().peekable();
    while seen.next_if(|&read| (read as usize) < first).is_some() {}
    let mut reads = first as u32..;
    let miss = reads.find(|read| seen.next_if_eq(read).is_none());
    miss.expect("a read misses the element") as usize
}
