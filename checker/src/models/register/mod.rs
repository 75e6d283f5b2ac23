//! A linearizable register per key.
//!
//! A failed `cas` did not happen. When its error is `mismatch` the system compared and found
//! another value: that is an observation, and is checked too.

mod fallback_consistency;
mod versions;

use std::time::Instant;

use super::{Model, Operation, Setting, etcd};
use crate::history::Extent;
use crate::linearizability;
use crate::model::InitialHint;
use crate::model::operation::{ANY, Format, list};

/// `read`, `write` a value, `cas` from an old value to a new one.
pub const MODEL: Model = Model {
    name: "register",
    summary: "each key is a linearizable register",
    operations: &[
        Operation::new(&["read", "r"])
            .answers(ANY)
            .null_means("the register was never written"),
        Operation::new(&["write", "w"]).takes(ANY).confirmed(),
        Operation::new(&["cas"])
            .takes(PAIR)
            .confirmed()
            .fails_with(&[("mismatch", "the register did not hold the expected value")]),
    ],
    settings: &[Setting::Initial(ANY), Setting::FailedCasDiffers],
    defers_to: Some(&etcd::MODEL),
    initial_hint: InitialHint::Eager,
    check: |history, options| {
        let check = |history| {
            let (initial, failed_cas_differs) = (&options.initial, options.failed_cas_differs);
            linearizability::check_registers(history, initial, failed_cas_differs, options)
        };
        if let Some(plain) = versions::split(history) {
            let mut report = check(&plain)?;
            versions::check_order(&plain, &mut report);
            let note = "values were taken as [version, value]";
            report.notes.push(note.into());
            return Ok(report);
        }
        let started = Instant::now();
        let mut report = check(history)?;
        if options.explain && history.extent == Extent::Whole {
            fallback_consistency::add(history, &options.remaining_since(started), &mut report);
        }
        Ok(report)
    },
    ..Model::DEFAULT
};

const PAIR: Format =
    Format::new("[old, new]", "[1, 2]", |value| list(value).len() == 2).of_elements();
