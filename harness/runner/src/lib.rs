//! Executes a run: deploy, run the workloads under faults, heal, read back, shut down, check.
//!
//! If a phase fails or the run is interrupted, it still heals all faults, stops the system and checks
//! what was recorded. Errors of the harness are collected and never blamed on the system.
//!
//! This crate is internal to `ordeal`: any release may change its API.

#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the output is closed"
)]

mod assertions;
mod awaited;
mod bench;
pub mod calls;
pub mod checks;
mod clients;
mod clock;
mod commands;
mod deployment;
mod ending;
mod faults;
mod first_start;
mod gaps;
mod jobs;
#[cfg(test)]
mod misbehaviours;
mod monitors;
mod observations;
mod phases;
mod plan;
mod progress;
pub mod rebuilt;
mod recorder;
mod recovery;
mod setup;
mod tally;
mod trial;

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context, Result};
use futures::future::LocalBoxFuture;
use ordeal_checker::Verdict;
use ordeal_checker::history::segments;
use ordeal_control::Control;
use ordeal_control::cluster::Cluster;
use ordeal_control::operator_log;
use ordeal_system::{Deployment, Probes};

pub use bench::{BenchFigures, BenchOptions, bench};
pub use clients::serve_as_worker;
pub use ending::{Cause, Ending};
pub use plan::placeholders;
pub use plan::{CallsFor, Deadline, Plan};
pub use progress::Progress;
pub use trial::{TriedOperation, try_operations};

use ordeal_store::RunFolder;
use ordeal_store::logs::RunLogs;
use ordeal_store::record::RunRecord;
use ordeal_store::verdict::{Figures, Property, PropertyKind, Results};

use assertions::Inbox;
use checks::{coverage, judge};
use observations::Observations;
use tally::{Counts, Tally};

/// The plan of a run, and the environment in which it executes.
#[derive(Debug)]
pub struct RunContext<'a> {
    pub plan: &'a Plan,
    pub cluster: &'a Cluster,
    /// The sessions that are open already.
    pub control: &'a ordeal_control::Control,
    pub folder: &'a RunFolder,
    pub progress: &'a Progress,
    pub ending: Ending,
    /// The data folders of other systems, left by earlier runs of the same command.
    pub old_data: BTreeSet<String>,
}

impl RunContext<'_> {
    /// True if an operator has run a command on the cluster during this run.
    fn has_operator_actions(&self) -> bool {
        self.folder.file(operator_log::FILE).exists()
    }

    /// True if another command uses the cluster now, and may have changed the data.
    fn is_taken_over(&self) -> bool {
        let is_taken = |cause: &Cause| matches!(cause, Cause::TakenOver(_));
        self.ending.causes().iter().any(is_taken)
    }
}

/// Handles to the running system.
#[derive(Clone)]
pub struct Deployed {
    control: Arc<Control>,
    deployment: Arc<Deployment>,
    probes: Arc<Probes>,
    tally: Arc<Tally>,
    assertions: Inbox,
    awaited: Arc<awaited::Awaited>,
}

/// Executes a plan, checks the recorded history, and writes both into the run's folder.
///
/// Returns an error only if nothing was started yet. Later errors are part of the results.
///
/// The future is boxed, so that it is compiled here. An `async fn` is compiled in each crate that awaits it, with that crate's
/// level of optimisation.
#[inline(never)]
pub fn run(context: RunContext<'_>) -> LocalBoxFuture<'_, Result<(RunRecord, Results)>> {
    Box::pin(execute(context))
}

async fn execute(context: RunContext<'_>) -> Result<(RunRecord, Results)> {
    let RunContext { plan, folder, .. } = &context;
    setup::record_plan(plan, folder)?;
    let mut record = plan.record(context.cluster);
    folder.write_json("run.json", &record)?;
    let nodes = &plan.system.nodes;
    let spare = (0..nodes.len()).filter(|at| nodes[*at].joins);
    let tally = Arc::new(Tally::new(nodes.len(), spare));
    let mut seen = Observations::default();
    let result = Box::pin(deployment::execute(
        &context,
        &mut record,
        &tally,
        &mut seen,
    ))
    .await;
    seen.collect(result);
    seen.collect(folder.seal());
    let (seconds, counts) = (record.phases.working_seconds(), tally.counts());
    seen.settle(plan, &counts);
    let (mut interrupted, mut is_only_suspected) = (None, true);
    for cause in context.ending.causes() {
        match cause {
            Cause::Signal(name) => {
                let playbook = &plan.loaded.playbook;
                let planned = (!playbook.faults.are_open_ended())
                    .then(|| format!(" of {}", playbook.time.total()));
                interrupted = Some(format!(
                    "{name} after {seconds:.1} s{}",
                    planned.unwrap_or_default()
                ));
            }
            Cause::TakenOver(by) => {
                seen.errors
                    .insert(0, format!("the cluster was taken over by {by}"));
                seen.disturbance = Some("another command took the cluster over".into());
            }
            Cause::Violation(reason) => {
                (record.ended_early, is_only_suspected) = (Some(reason), false);
            }
            Cause::Suspicion(reason) => _ = record.ended_early.get_or_insert(reason),
            // These are reported already.
            Cause::NotRecorded | Cause::ClientFailed => {}
        }
    }
    for part in &mut record.parts {
        part.unreliable = seen.why_unreliable();
        if let Some(bounds) = &mut part.uncertainty_ns {
            bounds.clone_from(&counts.clock_uncertainty_ns);
        }
    }
    seen.collect(folder.write_json("run.json", &record));

    let properties = check(&context, &record, &counts, &mut seen).await;
    let is_invalid = properties.iter().any(|it| it.verdict == Verdict::Invalid);
    if let Some(violation) = record.ended_early.as_ref().filter(|_| !is_invalid) {
        let text = format!(
            "the run ended early because of a violation that the final check does not confirm: \
             {violation}"
        );
        if is_only_suspected || seen.disturbance.is_some() {
            interrupted.get_or_insert(text);
        } else {
            seen.errors.push(text);
        }
    }
    let mut coverage = coverage::measure(plan, &counts, &seen.faults);
    coverage.extend(checks::scenes::goals(plan, folder, &record, &seen.faults));
    let assertions = seen.assertions.map(|it| (it.coverage, it.records));
    let (required, assertions) = assertions.unwrap_or_default();
    coverage.extend(required);
    let figures = Figures {
        daemon_exits: seen.crashes.exits,
        gauges: seen.gauges,
        stalls: seen.stalls,
        ..counts.figures(seconds)
    };
    if interrupted.is_none() && seen.errors.is_empty() {
        seen.errors.extend(never_worked(&figures));
    }
    let mut results = Results::new(
        properties,
        coverage,
        seen.errors,
        figures,
        seen.faults,
        interrupted,
    )
    .with_gaps(seen.gaps);
    (results.assertions, results.commands) = (assertions, seen.commands.records);
    let written = folder.write_json("results.json", &results);
    let results = match written {
        Ok(()) => results,
        Err(error) => results.with_error(format!("{error:#}")),
    };
    Ok((record, results))
}

/// Judges the history, and what was observed on the nodes.
async fn check(
    context: &RunContext<'_>,
    record: &RunRecord,
    counts: &Counts,
    seen: &mut Observations,
) -> Vec<Property> {
    let stored_logs = RunLogs::new(context.folder.path(), record);
    let logs = |node: &str, since_ns| stored_logs.since(node, since_ns);
    let mut observed = seen.properties(&context.plan.loaded.playbook.expect, counts, &logs);
    let (path, parts) = (context.folder.path().to_owned(), record.parts.clone());
    if seen.why_unreliable().is_some() || !segments::exists(&path) {
        // What the nodes did wrong by themselves stands, even without working clients.
        observed.retain(|it| {
            let is_of_first_start = !seen.has_been_ready && it.kind == PropertyKind::Recovery;
            let has_exits = it.kind == PropertyKind::Crashes && it.verdict == Verdict::Unknown;
            seen.disturbance.is_none()
                && (is_of_first_start
                    || has_exits
                    || it.verdict == Verdict::Invalid && it.needs_no_clients())
        });
        return observed;
    }
    context.progress.phase("check");
    let faults = seen.faults.clone();
    let judging = tokio::task::spawn_blocking(move || judge::judge(&path, &parts, &faults));
    let judged = judging.await.context("the check panicked");
    let mut properties = seen.collect(judged.flatten()).unwrap_or_default();
    seen.errors.extend(judge::failures(&properties));
    properties.append(&mut observed);
    properties
}

/// The error of a run in which the daemons ran, but not a single operation succeeded.
fn never_worked(figures: &Figures) -> Option<String> {
    if figures.ok > 0 || !figures.daemon_exits.is_empty() {
        return None;
    }
    let (error, _) = figures.errors.iter().max_by_key(|(_, count)| **count)?;
    Some(format!(
        "no operation succeeded, and most ended with {error:?}: the system file may not fit this \
         version of the system; run `ordeal try` on it to see the requests and the answers"
    ))
}
