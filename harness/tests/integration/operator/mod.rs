//! The commands that operate a cluster.

mod accidents;
mod data;
mod hosts;
mod random;
mod trouble;
mod verbs;
mod watch;
