//! Output for debugging a node.

pub(crate) mod trace;
pub(crate) mod warnings;
