//! Counter bounds: every read lies between what must and what may have been added.
//!
//! A read must count every addition that was acknowledged before it began. It may count any that
//! began before the read ended, and did not fail. These bounds are necessary, not sufficient: the
//! model [`counter`] decides exactly, and takes longer.

use serde_json::json;

use super::{Finding, Model, Operation, Setting, counter};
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
    .plural("reads out of bounds")],
    check: |history, options| check_keys(history, options, check_bounds),
    ..Model::DEFAULT
};

const IGNORED_SUM: Format = Format::any("the sum (not checked)", "3");

const SUM: Format = Format::new("an integer", "3", |value| {
    integer::from_json(value).is_some()
});

fn check_bounds(tally: &mut Tally, entries: &[Entry]) {
    let (mut invoked, mut acknowledged, mut reads) = (Vec::new(), Vec::new(), Vec::new());
    for entry in entries.iter().filter(|entry| entry.may_have_happened()) {
        if entry.f == "read" && entry.is_ok() {
            reads.push(entry);
        } else if let Some(Ok(amount)) = added(entry.f, &tally.value(entry.argument)) {
            invoked.push((entry.invoked, amount));
            acknowledged.extend(entry.is_ok().then_some((entry.ended, amount)));
        }
    }
    let (possible, certain) = (sums_before(invoked), sums_before(acknowledged));
    let initial = i128::from(tally.options.initial.as_i64().unwrap_or(0));
    tally.count("reads", reads.len() as u64);
    reads.order_by_number(|read| read.ended);
    for read in reads {
        let [certain_gain, certain_loss] = certain(read.invoked);
        let [possible_gain, possible_loss] = possible(read.ended);
        let least = initial + certain_gain + possible_loss;
        let most = initial + possible_gain + certain_loss;
        let value = tally.value(read.answer);
        if !integer::from_json(&value).is_some_and(|sum| (least..=most).contains(&sum)) {
            let [least, most] = [least, most].map(integer::to_json);
            let details = || json!({"value": value, "least": least, "most": most});
            tally.found("out-of-bounds", &[*read], details);
        }
    }
}

/// Takes rows with their amounts. Returns a function from a row to the sums of the positive and of
/// the negative amounts before it.
fn sums_before(mut amounts: Vec<(u32, i64)>) -> impl Fn(u32) -> [i128; 2] {
    amounts.order_by_number(|&(row, _)| row);
    let mut sum = [0; 2];
    let mut sums = vec![sum];
    for &(_, amount) in &amounts {
        sum[usize::from(amount < 0)] += i128::from(amount);
        sums.push(sum);
    }
    move |row| sums[amounts.partition_point(|&(at, _)| at < row)]
}
