//! Observes a cluster: once for each command who its nodes are, and before each step their state.

mod choice;
mod commands;
mod discovery;
mod evidence;
mod facts;
mod proof;
mod state;
mod survey;

pub(crate) use self::discovery::discover;
pub use self::facts::Facts;
