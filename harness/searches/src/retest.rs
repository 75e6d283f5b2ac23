//! Tries a finding on another version or build, until it shows again or chance cannot explain its absence.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use ordeal_review::findings::{self, Finding};
use ordeal_runner::{Plan, Progress};
use ordeal_store::RunFolder;
use ordeal_store::exit::UsageError;
use ordeal_store::record::{RunRecord, Setup};
use ordeal_store::verdict::Results;
use serde::Serialize;
use serde_json::Value;

use super::failure_rate::{CONFIDENCE, FailureRate};
use super::launcher::{FinishedRun, Place};
use super::trials::{Labs, Outcome, Pool, Source, doubt};

#[derive(Debug, Default, Serialize)]
pub struct Retest {
    pub is_fixed: bool,
    pub build: String,
    /// The runs without a violation in which all faults struck.
    pub passed: u32,
    /// Why each of the other runs proves nothing.
    pub inconclusive: Vec<String>,
    /// The run that has the finding.
    pub failed_in: Option<String>,
    /// One minus the probability that a build with the bug passes as often.
    pub confidence: f64,
    /// The repetitions on the build with the bug.
    pub before: FailureRate,
}

/// `with` has new values for the system's parameters.
pub fn retest(
    place: &Place,
    finding: &Finding,
    with: BTreeMap<String, Value>,
    runs_max: u32,
    labs: Labs,
    progress: Progress,
) -> Result<Retest> {
    let recorded = RunFolder::open(&place.store, &finding.example.run)?;
    let record: RunRecord = recorded.read_json("run.json")?;
    let (mut plan, results) = Plan::replay_with_results(&recorded)?;
    // A turn without an effect would never strike in a repetition either.
    plan.loaded.playbook.faults.keep(|at| {
        results
            .faults
            .iter()
            .any(|it| it.entry == Some(at) && it.may_have_acted())
    });
    let failure = &finding.example.failure;
    let has_it = |results: &Results| failure.is_in(results);
    let before = rate(place, &Plan::replay(&recorded)?, (finding, &record), has_it)?;
    if before.failed == 0 {
        let (replay, build) = (
            place.command_to_repeat("replay", &finding.id),
            &finding.example.build,
        );
        bail!(UsageError(format!(
            "cannot retest {}: no repetition has shown it yet, so one that passes would prove nothing; run \
             `{replay} --times 3` on build {build} first",
            finding.id
        )));
    }
    plan.loaded.playbook.system.with.extend(with);
    let planned = plan
        .loaded
        .clone()
        .written_again()
        .and_then(|it| Plan::of(it, plan.seed));
    let plan = Plan {
        purpose: Some(format!("retest {}", finding.id)),
        repeats: plan.repeats,
        awaits: Some(failure.clone()),
        ..planned.map_err(UsageError::wrap)?
    };
    place.check(&plan)?;

    let needed = (1..runs_max)
        .find(|it| before.confidence(*it, 1) >= CONFIDENCE)
        .unwrap_or(runs_max);
    progress.log(&format!(
        "{} of {} repetitions have failed so far; {}",
        before.failed,
        before.runs,
        super::estimate(&recorded, needed)?
    ));
    let work = |pool: &Pool| {
        let (mut retest, mut left) = (
            Retest {
                before,
                ..Retest::default()
            },
            runs_max,
        );
        while retest.passed < needed && left > 0 && !pool.is_closed() {
            let count = left.min(needed - retest.passed);
            left -= count;
            let is_enough = |ran: &FinishedRun| {
                has_it(ran.report.results()) || !ran.report.results().harness.ok
            };
            for ran in pool
                .run_until(
                    Source::Repeat,
                    &vec![plan.clone(); count as usize],
                    is_enough,
                )?
                .values()
            {
                let (name, results) = (ran.folder.name(), ran.report.results());
                retest.build = findings::build(&ran.folder, &ran.folder.read_json("run.json")?);
                match Outcome::of(results, failure) {
                    Outcome::Failed => {
                        return Ok(Retest {
                            failed_in: Some(name),
                            ..retest
                        });
                    }
                    _ if !results.harness.ok => bail!(
                        "cannot test this build: {}",
                        results.harness.errors.join("; ")
                    ),
                    Outcome::Passed => retest.passed += 1,
                    Outcome::Interrupted => {
                        retest.inconclusive.push(format!("{name}: it ended early"));
                    }
                    Outcome::Undecided(why) => retest.inconclusive.push(format!("{name}: {why}")),
                }
            }
            pool.progress
                .log(&format!("{} of {needed} runs have passed", retest.passed));
        }
        retest.confidence = before.confidence(retest.passed, 1);
        retest.is_fixed = retest.confidence >= CONFIDENCE;
        Ok(retest)
    };
    Pool::scope(place, [&plan], labs, progress, work)?.cleanly()
}

/// How often the other runs of the same plan on the same build have the finding.
fn rate(
    place: &Place,
    plan: &Plan,
    (finding, first): (&Finding, &RunRecord),
    has_it: impl Fn(&Results) -> bool,
) -> Result<FailureRate> {
    let playbook = &plan.loaded.playbook;
    let is_of_plan = |setup: &Setup| {
        let mut pairs = setup.faults.iter().zip(playbook.faults.iter());
        setup.faults.len() == playbook.faults.len()
            && pairs.all(|(keys, entry)| keys.get(entry.fault.kind()).is_some())
    };
    let workloads = |folder: &RunFolder| Setup::read(folder.path()).map(|it| it.workloads);
    let own = workloads(&RunFolder::open(&place.store, &finding.example.run)?);
    let mut rate = FailureRate::default();
    for folder in ordeal_store::list(&place.store)? {
        if let Ok(record) = folder.read_json::<RunRecord>("run.json")
            && (&record.name, record.seed, &record.system["parameters"])
                == (&first.name, first.seed, &first.system["parameters"])
            && record.started != first.started
            && findings::build(&folder, &record) == finding.example.build
            && workloads(&folder) == own
            && Setup::read(folder.path()).is_some_and(|it| is_of_plan(&it))
            && let Ok(results) = folder.read_json::<Results>("results.json")
            && (has_it(&results) || doubt(&results).is_none())
        {
            rate.runs += 1;
            rate.failed += u32::from(has_it(&results));
        }
    }
    Ok(rate)
}
