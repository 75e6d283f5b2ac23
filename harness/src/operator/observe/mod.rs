//! Observes a cluster: once for each command who its nodes are, and before each step their state.

mod commands;
mod discovery;
mod state;
mod survey;

pub(crate) use self::discovery::discover;
