//! The identity of a cluster.
//!
//! Founding a cluster, restoring a backup, and recovering from a lost majority each start a history
//! in which the same log index can contain another entry. So each gets a new, random *lineage*.
//! Nodes of different lineages refuse each other, because a member of the old cluster would
//! otherwise elect leaders and acknowledge writes together with the new one.
//!
//! A node without data has no lineage. It adopts that of the first leader that it follows. Several
//! founders without `--lineage` begin with [`Lineage::FIRST`], and then agree on a random one: see
//! `group/engine/naming.rs`.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lineage(pub(crate) u64);

impl Lineage {
    /// The lineage of a cluster that has not chosen one yet. Up to version 0.2, it never did.
    pub(crate) const FIRST: Lineage = Lineage(0);

    pub(crate) fn random() -> Lineage {
        Lineage(rand::random_range(1..=u64::MAX))
    }

    /// True if the two nodes may talk to each other.
    pub(crate) fn are_compatible(one: Option<Lineage>, other: Option<Lineage>) -> bool {
        one.is_none() || other.is_none() || one == other
    }
}

impl fmt::Display for Lineage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:016x}", self.0)
    }
}

impl FromStr for Lineage {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Lineage, Self::Err> {
        let is_hexadecimal = text.len() == 16 && text.bytes().all(|it| it.is_ascii_hexdigit());
        match u64::from_str_radix(text, 16) {
            Ok(number @ 1..) if is_hexadecimal => Ok(Lineage(number)),
            _ => Err("expected 16 hexadecimal digits that are not all 0"),
        }
    }
}
