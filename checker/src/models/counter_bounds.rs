//! Counter bounds: every read lies between what must and what may have been added.
//!
//! A read must count every addition that was acknowledged before it began. It may count any that
//! began before the read ended, and did not fail. These bounds are necessary, not sufficient: the
//! model [`counter`] decides exactly, and takes longer.

use serde_json::json;

use super::{Finding, Model, Setting, counter};
use crate::history::entry::Entry;
use crate::integer;
use crate::model::operation::{Format, INTEGER};
use crate::objects::counter::added;
use crate::one_pass::{Tally, check_keys};
use crate::sort::Sort;

/// The operations of the model [`counter`].
pub const MODEL: Model = Model {
    name: "counter-bounds",
    summary: "every read of a counter is within the bounds of what was added",
    operations: &[
        counter::ADD,
        counter::SUBTRACT,
        counter::ADD_AND_GET.answers(SUM),
        counter::READ.answers(SUM),
    ],
    settings: &[Setting::Initial(INTEGER)],
    findings: &[OUT_OF_BOUNDS],
    check: |history, options| check_keys(history, options, check_bounds),
    ..Model::DEFAULT
};

pub(super) const OUT_OF_BOUNDS: Finding = Finding::violation(
    "out-of-bounds",
    "a read returned {value}, but the adds so far allow only values from {least} to {most}",
)
.plural("reads out of bounds");

const SUM: Format = Format::new("an integer", "3", |value| {
    integer::from_json(value).is_some()
});

fn check_bounds(tally: &mut Tally, entries: &[Entry]) {
    let additions = Additions::of(tally, entries);
    for (read, value) in Additions::reads(tally, entries) {
        additions.check_read(tally, read, value, read.invoked);
    }
}

/// The additions to one counter.
pub(super) struct Additions<'a> {
    pub(super) initial: i128,
    /// Those that may have happened, with their amounts.
    pub(super) all: Vec<(Entry<'a>, i64)>,
    begun: Sums,
    acknowledged: Sums,
}

impl<'a> Additions<'a> {
    pub(super) fn of(tally: &Tally, entries: &[Entry<'a>]) -> Self {
        let entries = entries.iter().filter(|entry| entry.may_have_happened());
        let adds = entries.filter(|entry| entry.f != "read");
        let all: Vec<(Entry, i64)> = adds
            .filter_map(|add| Some((*add, added(add.f, &tally.value(add.argument))?.ok()?)))
            .collect();
        let acknowledged = all.iter().filter(|(add, _)| add.is_ok());
        Additions {
            initial: tally.options.initial.as_i64().unwrap_or(0).into(),
            begun: Sums::new(all.iter().map(|(add, it)| (add.invoked, *it)).collect()),
            acknowledged: Sums::new(acknowledged.map(|(add, it)| (add.ended, *it)).collect()),
            all,
        }
    }

    /// The operations that returned a sum, in the order in which they ended.
    pub(super) fn reads(tally: &mut Tally, entries: &[Entry<'a>]) -> Vec<(Entry<'a>, i128)> {
        let is_read = |it: &&Entry| it.is_ok() && matches!(it.f, "read" | "add-and-get");
        let sum = |read: &Entry<'a>| Some((*read, integer::from_json(tally.view(read.answer))?));
        let mut reads: Vec<_> = entries.iter().filter(is_read).filter_map(sum).collect();
        reads.order_by_number(|(read, _)| read.ended);
        tally.count("reads", reads.len() as u64);
        reads
    }

    /// Checks a read that must count the additions that were acknowledged before a row.
    pub(super) fn check_read(&self, tally: &mut Tally, read: Entry, value: i128, row: u32) {
        let [certain_gain, certain_loss] = self.acknowledged.before(row);
        let [possible_gain, possible_loss] = self.begun.before(read.ended);
        let own = match read.f {
            "read" => None,
            f => added(f, &tally.value(read.argument)).and_then(Result::ok),
        };
        let own = i128::from(own.unwrap_or(0));
        let least = self.initial + certain_gain + possible_loss + own.max(0);
        let most = self.initial + possible_gain + certain_loss + own.min(0);
        if !(least..=most).contains(&value) {
            let [value, least, most] = [value, least, most].map(integer::to_json);
            let details = || json!({"value": value, "least": least, "most": most});
            tally.found("out-of-bounds", &[read], details);
        }
    }
}

/// Running sums of the positive and of the negative amounts.
struct Sums {
    rows: Vec<u32>,
    sums: Vec<[i128; 2]>,
}

impl Sums {
    /// Takes rows with their amounts.
    fn new(mut amounts: Vec<(u32, i64)>) -> Self {
        amounts.order_by_number(|&(row, _)| row);
        let mut sum = [0; 2];
        let mut sums = vec![sum];
        for &(_, amount) in &amounts {
            sum[usize::from(amount < 0)] += i128::from(amount);
            sums.push(sum);
        }
        let rows = amounts.into_iter().map(|(row, _)| row).collect();
        Sums { rows, sums }
    }

    fn before(&self, row: u32) -> [i128; 2] {
        self.sums[self.rows.partition_point(|&at| at < row)]
    }
}
