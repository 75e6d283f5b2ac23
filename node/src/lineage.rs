//! The history that a node's data belongs to.
//!
//! Restoring a backup, or recovering from a lost majority, starts another history of the same
//! cluster: from there on, the same log index can contain another entry. So it gets a new, random
//! lineage. Nodes of different lineages refuse each other, because a member of the old cluster
//! would otherwise elect leaders and acknowledge writes together with the new one.
//!
//! A node without data has no lineage. It adopts that of the first leader that it follows.

use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lineage(pub(crate) u64);

impl Lineage {
    /// The lineage of every new cluster.
    pub(crate) const FIRST: Lineage = Lineage(0);

    /// The lineage of a cluster that is restored or recovered.
    pub(crate) fn random() -> Lineage {
        Lineage(rand::random())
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
