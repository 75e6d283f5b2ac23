//! Takes the steps of a plan. Each module adds methods to a [`Job`](crate::job::Job), for one kind of step.

pub mod backup;
mod boot;
pub mod credentials;
mod deploy;
mod members;
mod nodes;
pub(crate) mod raft_node;
mod renew;
mod upgrade;
pub(crate) mod watch;
