//! A linearizable register per key.
//!
//! A failed `cas` did not happen. When its error is `mismatch` the system compared and found
//! another value: that is an observation, and is checked too.

mod fallback_consistency;
mod regular;
mod versions;

use std::time::Instant;

use serde_json::Value;

use super::{Model, Operation, Setting, etcd};
use crate::history::ambiguity::Outcomes;
use crate::history::{Extent, History, Type};
use crate::linearizability;
use crate::model::InitialHint;
use crate::model::answers::{Answers, Reading};
use crate::model::initial::Initial;
use crate::model::operation::{ANY, DELETE, Format, Refusal};
use crate::model::options::Options;
use crate::objects::cell::Cell;
use crate::report::{Report, Verdict};
use crate::transactions;

/// `read`, `write` a value, `cas` from an old value to a new one, `swap` a value for the old one.
/// `delete` writes null.
pub const MODEL: Model = Model {
    name: "register",
    summary: "each key is a linearizable register",
    operations: &[
        Operation::new(&["read", "r"])
            .answers(ANY)
            .null_means("the register was never written"),
        Operation::new(&["write", "w"])
            .takes(ANY)
            .confirmed()
            .may_answer(SWAP),
        COMPARE_AND_SET,
        Operation::new(&["swap"])
            .takes(ANY)
            .answers(ANY)
            .reads_if(|old, initial| old != initial)
            .null_means("the register was never written"),
        DELETE,
    ],
    settings: &[Setting::Initial(ANY), Setting::FailedCasDiffers],
    defers_to: Some(&etcd::MODEL),
    initial_hint: InitialHint::Eager,
    check: |history, options| {
        let check = |history| check_linearizable(history, options);
        if let Some(plain) = versions::split(history) {
            let mut report = check(&plain)?;
            versions::check_order(&plain, &mut report);
            let note = "values were taken as [version, value]";
            report.notes.push(note.into());
            return Ok(report);
        }
        let started = Instant::now();
        let mut report = check(history)?;
        let has_one_initial = !Initial::of_keys(&options.initial, history).is_by_key;
        // A violation is then explained on another reading, in which that outcome is unknown.
        let is_provisional = history.open_rows().any(|it| {
            it.outcomes.intersects(Outcomes::UNKNOWN) && history.row(it.row).type_ != Type::Info
        });
        if options.explain
            && !is_provisional
            && history.extent == Extent::Whole
            && has_one_initial
            && !has_answered_deletes(history)
        {
            fallback_consistency::add(history, &options.remaining_since(started), &mut report);
        }
        Ok(report)
    },
    ..Model::DEFAULT
};

/// [`MODEL`] at a level below linearizability. Each operation is a transaction, and all keys are
/// checked together.
pub(crate) const AT_A_LEVEL: Model = Model {
    settings: &[
        Setting::Initial(ANY),
        Setting::FailedCasDiffers,
        Setting::Transactions,
    ],
    spans_keys: true,
    defers_to: None,
    check: |history, options| {
        let plain = versions::split(history);
        let history = plain.as_ref().unwrap_or(history);
        Ok(transactions::check_objects(history, options, &|| {
            is_linearizable(history, options)
        }))
    },
    ..MODEL
};

/// [`MODEL`] at the level `regular`.
pub(crate) const REGULAR: Model = Model {
    findings: regular::FINDINGS,
    defers_to: None,
    check: |history, options| {
        regular::check(
            versions::split(history).as_ref().unwrap_or(history),
            options,
        )
    },
    ..MODEL
};

fn check_linearizable(history: &History, options: &Options) -> Result<Report, String> {
    let (initial, failed_cas_differs) = (&options.initial, options.failed_cas_differs);
    if !has_answered_deletes(history) {
        return linearizability::check_registers(history, initial, failed_cas_differs, options);
    }
    if Initial::of_keys(initial, history).is_by_key {
        return Err(
            "the answers to deletes can only be checked with one initial value for all keys; \
                    use --answers ignored"
                .into(),
        );
    }
    let cell = Cell {
        initial: initial.clone(),
        is_text: false,
        failed_cas_differs,
    };
    linearizability::check_objects(&cell, history, options)
}

pub(super) fn has_answered_deletes(history: &History) -> bool {
    [true, false]
        .into_iter()
        .any(|it| !history.rows_answering("delete", it).is_empty())
}

/// True if a part of the budget suffices to show linearizability, which implies every level.
fn is_linearizable(history: &History, options: &Options) -> bool {
    let mut options = Options {
        by_key: true,
        explain: false,
        ..options.clone()
    };
    options.budget.time /= 4;
    check_linearizable(history, &options).is_ok_and(|it| it.verdict == Verdict::Valid)
}

pub(super) const COMPARE_AND_SET: Operation = Operation::new(&["cas"])
    .takes(PAIR)
    .confirmed()
    .may_answer(CAS)
    .refusable(Refusal::Fails("mismatch"))
    .reads_if(|_, _| true)
    .fails_with(&[("mismatch", "the register did not hold the expected value")]);

/// A write that returns the old value is a swap.
pub(super) const SWAP: &[Reading] = &[Reading::new(Answers::OldValue, "swap", |_, old| Some(old))];

/// A `cas` that succeeded knows both values from its argument.
pub(super) const CAS: &[Reading] = &[
    Reading::new(Answers::OldValue, "cas", |pair, old| {
        confirms(pair, 0, &old)
    }),
    Reading::new(Answers::NewValue, "cas", |pair, new| {
        confirms(pair, 1, &new)
    }),
];

/// The argument of a `cas`, if its answer is one part of it, or an acknowledgement.
fn confirms(pair: &Value, part: usize, answer: &Value) -> Option<Value> {
    (pair[part] == *answer || pair == answer || *answer == true).then(|| pair.clone())
}

const PAIR: Format = Format::new("[old, new]", "[1, 2]", |value| {
    value.as_tuple::<2>().is_some()
})
.of_elements();
