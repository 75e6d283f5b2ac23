//! Tries a finding on another version or build, until it shows again or chance cannot explain its absence.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};
use ordeal_checker::Verdict;
use ordeal_launch::launcher::{FinishedRun, Place};
use ordeal_launch::trials::{Build, Labs, Outcome, Pool, doubt};
use ordeal_review::findings::known::Known;
use ordeal_review::findings::{self, Finding, Occurrence, State};
use ordeal_runner::{Plan, Progress};
use ordeal_store::RunFolder;
use ordeal_store::exit::UsageError;
use ordeal_store::verdict::Results;
use ordeal_store::verdict::failure::Failure;
use ordeal_system::Services;
use serde::Serialize;
use serde_json::Value;

use super::failure_rate::{CONFIDENCE, FailureRate};
use super::repetitions::{Enough, repeat};
use super::shrink::plan_to_repeat;

/// The runs on each build, if it is not known how often the finding recurs.
const FIRST_RUNS: u32 = 3;

#[derive(Debug, Default, Serialize)]
pub struct Retest {
    pub is_fixed: bool,
    pub build: String,
    /// The runs without a violation in which all faults struck.
    pub passed: u32,
    /// Why each of the other runs proves nothing.
    pub inconclusive: Vec<String>,
    /// The run that has the finding, or another violation in its place.
    pub failed_in: Option<String>,
    /// The title of that other violation.
    pub fails_as: Option<String>,
    /// One minus the probability that a build with the bug passes as often.
    pub confidence: f64,
    /// The repetitions on the build with the bug.
    pub before: FailureRate,
    /// Why that build could not be run, if that was necessary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_measured: Option<String>,
}

struct Retester<'a> {
    pool: &'a Pool,
    plan: &'a Plan,
    failure: &'a Failure,
    /// Those of the run with the finding.
    original: &'a Results,
    known: &'a Known,
    runs_max: u32,
}

/// `with` has new values for the system's parameters.
pub fn retest(
    place: &Place,
    (finding, known): (&Finding, &Known),
    with: BTreeMap<String, Value>,
    runs_max: u32,
    labs: Labs,
    progress: Progress,
) -> Result<Retest> {
    let (recorded, failure) = (
        RunFolder::open(&place.store, &finding.example.run)?,
        &finding.example.failure,
    );
    let (unchanged, original) = plan_to_repeat(&recorded)?;
    let mut loaded = unchanged.loaded.clone();
    let has_other_parameters = !with.is_empty();
    loaded.playbook.system.with.extend(with);
    let planned = loaded
        .written_again()
        .and_then(|it| Plan::of(it, unchanged.seed));
    let trial = |plan| Plan {
        purpose: Some(format!("retest {}", finding.id)),
        origin: Some(recorded.name()),
        repeats: unchanged.repeats.clone(),
        awaits: Some(failure.clone()),
        ..plan
    };
    let plan = trial(planned.map_err(UsageError::wrap)?);
    place.check(&plan)?;
    let mut retest = Retest {
        before: rate(&recorded, failure),
        ..Retest::default()
    };
    let mut old = None;
    if retest.before.failed == 0 {
        match old_build(place, &recorded, &unchanged, has_other_parameters) {
            Ok(plan) => old = Some(trial(plan)),
            Err(why) => {
                progress.log(&format!(
                    "warning: cannot measure how often build {} fails: {why:#}; this retest can show that the bug is \
                     still there, but not that it is fixed",
                    finding.example.build
                ));
                retest.not_measured = Some(format!("{why:#}"));
            }
        }
    }
    let work = |pool: &Pool| {
        let retester = Retester {
            pool,
            plan: &plan,
            failure,
            original: &original,
            known,
            runs_max,
        };
        // One failure is an answer, whatever the rate.
        if retest.before.failed == 0 {
            retester.pass(FIRST_RUNS.min(runs_max), &mut retest)?;
        }
        if let Some(old) = old.as_ref().filter(|_| retest.failed_in.is_none()) {
            pool.progress.log(&format!(
                "repeating it on build {}, to learn how often it fails",
                finding.example.build
            ));
            for _ in 0..runs_max.div_ceil(FIRST_RUNS) {
                let judge = |run: &FinishedRun| {
                    let results = run.report.results();
                    let errors = results.harness.errors.join("; ");
                    ensure!(results.harness.ok, "cannot test the old build: {errors}");
                    Ok(Outcome::of(results, failure))
                };
                repeat(pool, FIRST_RUNS, Enough::Never, || Ok(old.clone()), judge)?;
                retest.before = rate(&recorded, failure);
                if retest.before.failed > 0 || pool.is_closed() {
                    break;
                }
            }
        }
        let before @ FailureRate { failed: 1.., .. } = retest.before else {
            return Ok(retest);
        };
        let needed = (1..runs_max)
            .find(|it| before.confidence(*it, 1) >= CONFIDENCE)
            .unwrap_or(runs_max);
        let estimate = super::estimate(&recorded, needed)?;
        pool.progress.log(&format!(
            "on build {}, {} of {} repetitions have failed; {estimate}",
            finding.example.build, before.failed, before.runs
        ));
        retester.pass(needed, &mut retest)?;
        if retest.failed_in.is_none() {
            retest.confidence = before.confidence(retest.passed, 1);
            retest.is_fixed = retest.confidence >= CONFIDENCE;
        }
        Ok(retest)
    };
    let plans = [&plan].into_iter().chain(&old);
    Pool::scope(place, plans, labs, progress, work)?.cleanly()
}

/// A plan for the build of a recorded run: on the files that it has kept, or else on the current ones if the fix is in
/// the parameters.
fn old_build(
    place: &Place,
    recorded: &RunFolder,
    current: &Plan,
    has_other_parameters: bool,
) -> Result<Plan> {
    let verified = |plan: Plan| {
        plan.systems()
            .try_for_each(|it| it.check_files(place.kind()))?;
        match Build::of(&plan, place, &mut BTreeMap::new())?.change_since(recorded.path()) {
            Some(change) => bail!("{change} has changed, and the run has kept no copy"),
            None => Ok(plan),
        }
    };
    let kept = || {
        ensure!(
            current.system.services == Services::None,
            "a run keeps no images of containers"
        );
        verified(current.on_kept_files(recorded)?)
    };
    match kept() {
        Err(_) if has_other_parameters => verified(current.clone()),
        kept => kept,
    }
}

impl Retester<'_> {
    /// Makes runs until so many have passed, or one has failed.
    fn pass(&self, needed: u32, retest: &mut Retest) -> Result<()> {
        if retest.failed_in.is_some() {
            return Ok(());
        }
        let runs_left = self.runs_max - retest.passed - retest.inconclusive.len() as u32;
        let enough = Enough::Passes(needed.saturating_sub(retest.passed));
        let judge = |run: &FinishedRun| {
            let outcome = self.count(run, retest)?;
            if outcome == Outcome::Passed {
                let passed = retest.passed;
                self.pool
                    .progress
                    .log(&format!("{passed} of {needed} runs have passed"));
            }
            Ok(outcome)
        };
        repeat(
            self.pool,
            runs_left,
            enough,
            || Ok(self.plan.clone()),
            judge,
        )
        .map(drop)
    }

    /// Adds a run to the result. A known finding is no reason against a fix, and any other violation is.
    fn count(&self, ran: &FinishedRun, retest: &mut Retest) -> Result<Outcome> {
        let (name, results, record) = (
            ran.folder.name(),
            ran.report.results(),
            ran.folder.read_json("run.json")?,
        );
        retest.build = findings::build(&ran.folder, &record);
        if self.failure.is_in(results) {
            (retest.failed_in, retest.fails_as) = (Some(name), None);
            return Ok(Outcome::Failed);
        } else if retest.failed_in.is_some() {
            return Ok(Outcome::Undecided("another run has failed".into()));
        }
        ensure!(
            results.harness.ok,
            "cannot test this build: {}",
            results.harness.errors.join("; ")
        );
        let mut others = findings::group(
            &Occurrence::all(&name, &ran.folder, &record, results),
            self.known,
        )
        .into_iter();
        if let Some(other) =
            others.find(|it| it.state != State::Known && it.verdict == Verdict::Invalid)
        {
            (retest.failed_in, retest.fails_as) = (Some(name), Some(other.title));
            Ok(Outcome::Failed)
        } else if let Some(why) = doubt(results).or_else(|| missing_fault(self.original, results)) {
            retest.inconclusive.push(format!("{name}: {why}"));
            Ok(Outcome::Undecided(why))
        } else {
            retest.passed += 1;
            Ok(Outcome::Passed)
        }
    }
}

/// Each fault that may have caused the finding must have had an effect for certain.
fn missing_fault(original: &Results, repetition: &Results) -> Option<String> {
    let has_struck = |entry| {
        repetition
            .faults
            .iter()
            .any(|it| it.entry == entry && it.is_effective())
    };
    let mut causes = original
        .faults
        .iter()
        .filter(|it| it.entry.is_some() && it.may_have_acted());
    let missing = causes.find(|it| !has_struck(it.entry))?;
    Some(format!("the fault `{}` may not have struck", missing.kind))
}

/// The run that was chosen for its failure says nothing about the rate.
fn rate(recorded: &RunFolder, failure: &Failure) -> FailureRate {
    let runs = findings::recurrence(recorded.path(), failure);
    let failed = runs.iter().filter(|it| **it).count() as u32;
    FailureRate {
        failed: failed.saturating_sub(1),
        runs: runs.len() as u32 - failed.min(1),
    }
}

#[cfg(test)]
mod tests {
    use ordeal_store::verdict::FaultRecord;
    use ordeal_store::verdict::TurnOutcome::{Effective, Skipped, Uncertain};

    use super::*;

    #[test]
    fn a_fault_that_may_not_have_struck_does_not_count() {
        let run = |outcome| {
            let mut results = Results::unfinished(false);
            results.faults = vec![FaultRecord::example("kill: one", &["n1"], 1..2, outcome)];
            results.faults[0].entry = Some(0);
            results
        };
        for (original, repetition, counts) in [
            (Effective, Effective, true),
            (Effective, Uncertain, false),
            (Uncertain, Skipped, false),
            (Skipped, Skipped, true),
        ] {
            assert_eq!(
                missing_fault(&run(original), &run(repetition)).is_none(),
                counts
            );
        }
    }
}
