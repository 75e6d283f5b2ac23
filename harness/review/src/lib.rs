//! What a reviewer reads: reports, findings and the site. All of it comes from stored runs.
//!
//! This crate is internal to `ordeal`: any release may change its API.

#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the output is closed"
)]

pub mod campaign;
pub mod findings;
pub mod report;
pub mod site;
pub mod upstream;
