//! A linearizable mutex per key. Any client may release it.

use super::{Model, Operation};
use crate::linearizability;
use crate::model::operation::Refusal;
use crate::objects::lock::Lock;

/// `acquire`, `release`.
pub const MODEL: Model = Model {
    name: "mutex",
    summary: "each key is a linearizable lock that any client may release",
    operations: &[
        Operation::new(&["acquire", "lock"]).refusable(Refusal::Checked),
        Operation::new(&["release", "unlock"]).refusable(Refusal::Checked),
    ],
    check: |history, options| {
        linearizability::check_objects(&Lock { is_owned: false }, history, options)
    },
    ..Model::DEFAULT
};
