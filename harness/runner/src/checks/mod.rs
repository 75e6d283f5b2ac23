//! The checks behind a verdict: of the history, of the nodes' state, and of the coverage.

pub(super) mod coverage;
pub(super) mod crashes;
pub(super) mod invariants;
pub mod judge;
pub(super) mod live_check;
pub mod program;
pub(super) mod recovery;
pub(super) mod replicas;
pub(crate) mod resumption;
pub mod scenes;
pub mod stalls;
#[cfg(test)]
mod table;
