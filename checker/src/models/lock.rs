//! A linearizable lock per key. Only its owner may release it.

use super::{Model, Operation};
use crate::linearizability;
use crate::model::operation::{Format, Refusal};
use crate::objects::lock::Lock;

/// `acquire`, `release`.
pub const MODEL: Model = Model {
    name: "lock",
    summary: "each key is a linearizable lock that only its owner may release",
    operations: &[
        Operation::new(&["acquire", "lock"])
            .takes(OWNER)
            .answers(CONFIRMED)
            .acknowledged()
            .refusable(Refusal::Checked),
        Operation::new(&["release", "unlock"])
            .takes(OWNER)
            .answers(CONFIRMED)
            .acknowledged()
            .refusable(Refusal::Checked),
    ],
    check: |history, options| {
        linearizability::check_objects(&Lock { is_owned: true }, history, options)
    },
    ..Model::DEFAULT
};

const OWNER: Format = Format::any("the owner, or null for the process", r#""client-3""#);

const CONFIRMED: Format = Format::any("false if it was refused, or an acknowledgement", "null");
