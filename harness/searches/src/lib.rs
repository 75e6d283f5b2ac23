//! Many runs with a purpose. Each experiment is a source of [`trials`](ordeal_launch::trials), and returns a
//! value for the command line to print.
//!
//! This crate is internal to `ordeal`: any release may change its API.

#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the output is closed"
)]

pub mod bisect;
mod call_coverage;
pub mod explain;
mod failure_rate;
pub mod gallery;
pub mod hunt;
pub mod lab_times;
mod page;
mod promises;
pub mod rediscovery;
mod repetitions;
pub mod retest;
pub mod shrink;
pub mod sweep;
#[cfg(test)]
mod tests;
mod timeline;
pub mod tryout;

use ordeal_store::RunFolder;
use ordeal_store::record::RunRecord;

/// Says how long some repetitions of a run take.
pub fn estimate(recorded: &RunFolder, runs: u32) -> anyhow::Result<String> {
    const DEPLOYMENT_SECONDS: f64 = 5.0;
    let each = recorded
        .read_json::<RunRecord>("run.json")?
        .phases
        .working_seconds()
        + DEPLOYMENT_SECONDS;
    let minutes = (each * f64::from(runs) / 60.0).ceil();
    Ok(format!(
        "this takes up to {}: about {minutes} min in one lab",
        ordeal_review::report::many(runs as usize, "run")
    ))
}
