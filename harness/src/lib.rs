//! The `ordeal` command: runs playbooks against a cluster and judges the recorded histories.
//!
//! The runner deploys the system and starts the clients, the nemesis injects faults, the recorder
//! writes the history, the checker judges it, and the report explains the result.
//!
//! This library is internal to the command: any release may change its API.

#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the output is closed"
)]

pub mod cli;
mod scaffold;
