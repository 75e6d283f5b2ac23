//! Finds the anomalies that are not cycles in the graph of dependencies.

pub(super) mod candidates;
mod chain_writes;
mod constraints;
pub(super) mod list_append;
pub(super) mod lost_update;
pub(super) mod lost_writes;
pub(super) mod rw_register;
pub(super) mod sessions;
mod vector_clock;
pub(super) mod visibility;
