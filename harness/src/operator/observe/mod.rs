//! Observes a cluster: once for each command who its nodes are, and before each step their state.

mod commands;
mod discovery;
mod facts;
mod state;
mod survey;

pub(crate) use self::discovery::discover;
pub(crate) use self::facts::Facts;
