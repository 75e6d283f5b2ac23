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

mod campaign;
pub mod cli;
mod clock;
mod consent;
pub mod doctor;
mod exit;
mod experiments;
mod findings;
pub mod operator;
pub mod playbook;
pub mod report;
pub mod runner;
mod runtime;
mod scaffold;
mod signals;
pub mod site;
pub mod stderr;
pub mod store;
mod upstream;
pub mod verdict;
