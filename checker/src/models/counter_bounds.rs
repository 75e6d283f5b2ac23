//! Counter bounds: every read lies between what must and what may have been added.
//!
//! A read must count every addition that was acknowledged before it began. It may count any that
//! began before the read ended, and did not fail. These bounds are necessary, not sufficient: the
//! model [`counter`] decides exactly, and takes longer.

use serde_json::json;

use super::{Finding, Model, Operation, Setting, counter};
use crate::history::Call;
use crate::history::entry::Entry;
use crate::integer;
use crate::model::operation::{Format, INTEGER};
use crate::objects::counter::added;
use crate::one_pass::{Tally, check_keys};
use crate::sort::Sort;

/// The operations of the model [`counter`]. The answer of `add-and-get` is ignored.
pub const MODEL: Model = Model {
    name: "counter-bounds",
    summary: "every read of a counter is within the bounds of what was added",
    operations: &[
        counter::ADD,
        counter::SUBTRACT,
        Operation::new(&["add-and-get"])
            .takes(counter::AMOUNT)
            .answers(IGNORED_SUM),
        Operation::new(&["read"]).answers(SUM),
    ],
    settings: &[Setting::Initial(INTEGER)],
    findings: &[Finding::violation(
        "out-of-bounds",
        "a read returned {value}, but the adds so far allow only values from {least} to {most}",
    )
    .counted("reads out of bounds")],
    check: |history, options| check_keys(history, options, check_bounds),
    ..Model::DEFAULT
};

const IGNORED_SUM: Format = Format::any("the sum (not checked)", "3");

const SUM: Format = Format::new("an integer", "3", |value| {
    integer::from_json(value).is_some()
});

/// Sums of positive and of negative additions.
#[derive(Clone, Copy, Default)]
struct Sums {
    /// Acknowledged additions.
    certain: [i128; 2],
    /// Additions that were invoked and did not fail.
    possible: [i128; 2],
}

enum Event<'a> {
    AddBegins(i64),
    AddEnded(i64),
    ReadBegins(usize),
    ReadEnded(usize, Entry<'a>),
}

fn check_bounds(tally: &mut Tally, entries: &[Entry]) {
    let initial = i128::from(tally.options.initial.as_i64().unwrap_or(0));
    let mut events: Vec<(u32, Event)> = Vec::new();
    let mut reads = 0;
    for entry in entries.iter().filter(|entry| entry.may_have_happened()) {
        if entry.f == "read" {
            if entry.is_ok() {
                events.push((entry.invoked, Event::ReadBegins(reads)));
                events.push((entry.ended, Event::ReadEnded(reads, *entry)));
                reads += 1;
            }
            continue;
        }
        let Some(Ok(amount)) = added(entry.f, &tally.value(entry.argument)) else {
            continue;
        };
        events.push((entry.invoked, Event::AddBegins(amount)));
        if entry.ended != Call::OPEN {
            events.push((entry.ended, Event::AddEnded(amount)));
        }
    }
    events.order_by_number(|(row, _)| *row);
    tally.count("reads", reads as u64);
    let mut sums = Sums::default();
    let mut at_begin = vec![Sums::default(); reads];
    for (_, event) in events {
        match event {
            Event::AddBegins(amount) => {
                sums.possible[usize::from(amount < 0)] += i128::from(amount);
            }
            Event::AddEnded(amount) => sums.certain[usize::from(amount < 0)] += i128::from(amount),
            Event::ReadBegins(read) => at_begin[read] = sums,
            Event::ReadEnded(read, entry) => {
                let certain = at_begin[read].certain;
                let least = initial + certain[0] + sums.possible[1];
                let most = initial + sums.possible[0] + certain[1];
                check_read(tally, entry, least, most);
            }
        }
    }
}

fn check_read(tally: &mut Tally, read: Entry, least: i128, most: i128) {
    let value = tally.value(read.answer);
    let is_within = |sum| (least..=most).contains(&sum);
    if !integer::from_json(&value).is_some_and(is_within) {
        let [least, most] = [least, most].map(integer::to_json);
        let details = || json!({"value": value, "least": least, "most": most});
        tally.found("out-of-bounds", &[read], details);
    }
}
