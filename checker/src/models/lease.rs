//! A lease per key that may expire at any time, with fencing tokens.
//!
//! Each `acquire` returns a token greater than all before. A token can be used until the next
//! `acquire`.

use super::{Model, Operation};
use crate::linearizability;
use crate::model::operation::{Format, Refusal};
use crate::objects::lock::Lease;

/// `acquire` returns a token, `renew` and `release` take it.
pub const MODEL: Model = Model {
    name: "lease",
    summary: "each key is a linearizable lease with fencing tokens that grow",
    operations: &[
        Operation::new(&["acquire"])
            .answers(TOKEN)
            .refusable(Refusal::Fails("held")),
        Operation::new(&["renew"])
            .takes(TOKEN)
            .refusable(Refusal::Fails("refused")),
        Operation::new(&["release"])
            .takes(TOKEN)
            .refusable(Refusal::Fails("refused")),
    ],
    check: |history, options| linearizability::check_with_fast_path(&Lease, history, options),
    ..Model::DEFAULT
};

const TOKEN: Format = Format::new(
    "a token: an integer from 0, or an object that has one as token",
    "17",
    |value| {
        value
            .as_u64()
            .or_else(|| value.get("token").as_u64())
            .is_some()
    },
);
