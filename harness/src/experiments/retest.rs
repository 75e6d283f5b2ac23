//! Tries a finding on another version or build, until it shows again or chance cannot explain its absence.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, bail};
use ordeal_checker::Verdict;
use ordeal_yaml::units::Span;
use serde::Serialize;
use serde_json::Value;

use super::doubt::doubt;
use super::failure_rate::{CONFIDENCE, FailureRate};
use super::launcher::{Launcher, Place};
use crate::exit::UsageError;
use crate::findings::{self, Finding};
use crate::report::many;
use crate::runner::{Plan, Progress};
use crate::store::record::{RunRecord, Setup};
use crate::store::{self, RunFolder};
use crate::verdict::Results;
use crate::verdict::failure::Failure;

#[derive(Debug, Default, Serialize)]
pub(crate) struct Retest {
    pub(crate) is_fixed: bool,
    pub(crate) build: String,
    /// The runs without a violation in which all faults struck.
    pub(crate) passed: u32,
    /// Why each of the other runs proves nothing.
    pub(crate) inconclusive: Vec<String>,
    /// The run that has the finding.
    pub(crate) failed_in: Option<String>,
    /// One minus the probability that a build with the bug passes as often.
    pub(crate) confidence: f64,
    /// The repetitions on the build with the bug.
    pub(crate) before: FailureRate,
}

/// `with` has new values for the system's parameters.
pub(crate) fn retest(
    place: &Place,
    finding: &Finding,
    with: BTreeMap<String, Value>,
    runs_max: u32,
    progress: Progress,
) -> Result<Retest> {
    let recorded = RunFolder::open(&place.store, &finding.example.run)?;
    let record: RunRecord = recorded.read_json("run.json")?;
    let (mut plan, results) = Plan::replay_with_results(&recorded)?;
    let signature = finding.example.failure.signature();
    let has_it = |results: &Results| {
        Failure::all(results)
            .iter()
            .any(|it| it.signature() == signature)
    };
    let before = rate(place, &plan, (finding, &record), has_it)?;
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
        ..planned.map_err(UsageError::wrap)?
    };
    place.check(&plan)?;

    let needed = (1..runs_max)
        .find(|it| before.confidence(*it, 1) >= CONFIDENCE)
        .unwrap_or(runs_max);
    let each = Duration::from_secs_f64(record.phases.working_seconds());
    progress.log(&format!(
        "{} of {} repetitions have failed so far; this takes {}, about {} without their deployments",
        before.failed, before.runs, many(needed as usize, "run"), Span::seconds((each * needed).as_secs())
    ));
    let work = |launcher: &Launcher| {
        let mut retest = Retest {
            before,
            ..Retest::default()
        };
        for _ in 0..runs_max {
            let ran = launcher.run(plan.clone())?;
            let again: RunRecord = ran.folder.read_json("run.json")?;
            retest.build = findings::build(&ran.folder, &again);
            if has_it(ran.report.results()) {
                retest.failed_in = Some(ran.folder.name());
                return Ok(retest);
            }
            if let Some(error) = ran.report.results().harness.errors.first() {
                bail!("cannot test this build: {error}");
            }
            match why_inconclusive(&results, ran.report.results()) {
                Some(why) => retest
                    .inconclusive
                    .push(format!("{}: {why}", ran.folder.name())),
                None => retest.passed += 1,
            }
            launcher
                .progress
                .log(&format!("{} of {needed} runs have passed", retest.passed));
            if retest.passed == needed || launcher.is_interrupted() {
                break;
            }
        }
        retest.confidence = before.confidence(retest.passed, 1);
        retest.is_fixed = retest.confidence >= CONFIDENCE;
        Ok(retest)
    };
    Launcher::scope(place, [&plan], false, progress, work)?.cleanly()
}

fn why_inconclusive(original: &Results, again: &Results) -> Option<String> {
    if again.verdict == Verdict::Invalid {
        return Failure::of(again).map(|it| format!("another violation: {it}"));
    }
    let mut needed = original
        .faults
        .iter()
        .filter(|it| it.entry.is_some() && it.may_have_acted());
    let missed = needed.find(|turn| {
        !again
            .faults
            .iter()
            .any(|it| it.entry == turn.entry && it.may_have_acted())
    });
    doubt(again).or(missed.map(|it| format!("the fault `{}` did not strike", it.kind)))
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
    for folder in store::list(&place.store)? {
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
