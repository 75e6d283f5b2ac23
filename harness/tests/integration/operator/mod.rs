//! The commands that operate a cluster.

mod accidents;
mod data;
mod groups;
mod hosts;
mod protection;
mod random;
mod service;
mod trouble;
mod verbs;
mod watch;
