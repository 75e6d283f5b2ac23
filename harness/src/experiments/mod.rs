//! Many runs with a purpose. Each experiment is a source of [`trials`], and returns a
//! value for the command line to print.

pub(crate) mod bisect;
pub(crate) mod campaign;
pub(crate) mod explain;
mod failure_rate;
pub(crate) mod gallery;
pub(crate) mod hunt;
pub(crate) mod lab_times;
pub(crate) mod launcher;
mod page;
mod promises;
pub(crate) mod rediscovery;
pub(crate) mod retest;
pub(crate) mod shrink;
pub(crate) mod sweep;
mod timeline;
pub(crate) mod trials;
pub(crate) mod tryout;

pub(crate) use launcher::{Launcher, Place};

use crate::store::RunFolder;
use crate::store::record::RunRecord;

/// Says how long some repetitions of a run take.
pub(crate) fn estimate(recorded: &RunFolder, runs: u32) -> anyhow::Result<String> {
    const DEPLOYMENT_SECONDS: f64 = 5.0;
    let each = recorded
        .read_json::<RunRecord>("run.json")?
        .phases
        .working_seconds()
        + DEPLOYMENT_SECONDS;
    let minutes = (each * f64::from(runs) / 60.0).ceil();
    Ok(format!(
        "this takes up to {}: about {minutes} min in one lab",
        crate::report::many(runs as usize, "run")
    ))
}
