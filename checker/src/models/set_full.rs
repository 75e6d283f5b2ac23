//! Grow-only sets: is every acknowledged element still there?
//!
//! An element is *known* once its `add` is acknowledged, or once a read that saw it has ended.
//! Every read that begins after that must see it. If the reads that begin last do not, the element
//! is **lost**. If some do not, but later ones do, those were **stale**: some systems allow that,
//! so it is reported and does not fail the check. The model [`set`](super::set) checks
//! linearizability.

use hashbrown::HashMap;
use serde_json::json;

use super::{Finding, Model, Operation};
use crate::history::entry::Entry;
use crate::history::{Call, ValueId};
use crate::model::operation::{ANY, LIST_OR_NULL, list};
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
        .plural("acknowledged elements lost"),
        Finding::violation(
            "unexpected",
            "element {element} was read before anyone began to add it",
        )
        .plural("unexpected elements"),
        Finding::violation("duplicated", "one read has element {element} twice")
            .plural("duplicated elements"),
        Finding::remark(
            "stale",
            "element {element} was missing from a read {after_ms} ms after it was added, but appeared later",
        ),
    ],
    check: |history, options| check_keys(history, options, check_elements),
    ..Model::DEFAULT
};

struct Element<'a> {
    /// The row at which the first `add` of it began.
    began: u32,
    /// The `add` that was acknowledged first, or any if none was.
    add: Entry<'a>,
    /// The first row at which it was certainly in the set, or [`Call::OPEN`].
    known: u32,
    /// The numbers of the reads that saw it.
    seen: Vec<u32>,
}

/// The elements that may have been added, with the reads that saw them.
fn elements<'a>(tally: &mut Tally, entries: &[Entry<'a>], reads: &[Entry]) -> Vec<Element<'a>> {
    let mut elements: Vec<Element> = Vec::new();
    let mut places: HashMap<ValueId, usize> = HashMap::new();
    let is_add = |entry: &&Entry| entry.f == "add" && entry.may_have_happened();
    for &add in entries.iter().filter(is_add) {
        let place = *places.entry(add.argument).or_insert(elements.len());
        match elements.get_mut(place) {
            Some(element) if add.ended < element.known => {
                (element.add, element.known) = (add, add.ended);
            }
            Some(_) => {}
            None => elements.push(Element {
                began: add.invoked,
                add,
                known: add.ended,
                seen: Vec::new(),
            }),
        }
    }
    for (number, &read) in (0..).zip(reads) {
        for value in list(&tally.value(read.answer)) {
            let id = tally.history.values().find(value);
            let place = id.and_then(|id| places.get(&id));
            let element = place.map(|&place| &mut elements[place]);
            let details = || json!({"element": value});
            match element.filter(|it| it.began < read.ended) {
                None => tally.found("unexpected", &[read], details),
                Some(element) if element.seen.last() == Some(&number) => {
                    tally.found("duplicated", &[read], details);
                }
                Some(element) => {
                    element.seen.push(number);
                    element.known = element.known.min(read.ended);
                }
            }
        }
    }
    elements
}

fn check_elements(tally: &mut Tally, entries: &[Entry]) {
    let is_read = |entry: &&Entry| entry.f == "read" && entry.is_ok();
    let reads: Vec<Entry> = entries.iter().filter(is_read).copied().collect();
    let elements = elements(tally, entries, &reads);
    tally.count("elements", elements.len() as u64);
    tally.count("reads", reads.len() as u64);
    let mut never_read = 0_u64;
    for element in elements.iter().filter(|it| it.known != Call::OPEN) {
        // The reads from this one on must see it.
        let first = reads.partition_point(|read| read.invoked < element.known);
        never_read += u64::from(first == reads.len() && element.seen.is_empty());
        let seen = &element.seen[element.seen.partition_point(|&it| (it as usize) < first)..];
        if seen.len() == reads.len() - first {
            continue;
        }
        let last = reads.len() - 1;
        if seen.last() == Some(&(last as u32)) {
            let in_a_row = (first as u32..)
                .zip(seen)
                .take_while(|(read, it)| read == *it);
            report_missing(tally, "stale", element, &reads, first + in_a_row.count());
        } else {
            report_missing(tally, "lost", element, &reads, last);
        }
    }
    if never_read > 0 {
        tally.count("never_read", never_read);
        tally.undecided(format!(
            "{never_read} acknowledged elements were not checked: no read began after them"
        ));
    }
}

/// Reports an element that is missing from read number `miss`.
fn report_missing(tally: &mut Tally, name: &str, element: &Element, reads: &[Entry], miss: usize) {
    let known_ns = tally.time_ns(element.known);
    let missed_ns = tally.time_ns(reads[miss].invoked);
    let value = tally.value(element.add.argument);
    let mut proof = vec![element.add, reads[miss]];
    if element.add.ended > reads[miss].invoked {
        // Only an earlier read shows that the element was present.
        let mut readers = element.seen.iter().map(|&read| reads[read as usize]);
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
