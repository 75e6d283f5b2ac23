//! Turns a failing run into a *recipe*: a short playbook that fails in the same way, nearly every time.
//!
//! Each round has some [`candidates`], the smallest first. They run side by side, and the first that fails is kept.

mod candidates;
mod removal;

use std::ops::Range;
use std::time::Instant;

use anyhow::Result;
use ordeal_launch::launcher::FinishedRun;
use ordeal_launch::trials::{Outcome, Pool, Source};
use ordeal_playbook::short_form;
use ordeal_review::findings::{self, RECIPE};
use ordeal_review::report::{Report, many};
use ordeal_runner::Plan;
use ordeal_store::RunFolder;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{FaultRecord, Results};
use serde::{Deserialize, Serialize};

use crate::repetitions::{Enough, repeat};
use candidates::{Candidate, Failing};
use removal::{Shrinkable, remove_faults};

/// The limits of a search.
#[derive(Debug, Clone, Copy)]
pub struct SearchLimits {
    /// The number of attempts before a smaller plan counts as passing.
    pub tries: u32,
    /// The maximum number of runs during the search.
    pub runs: u32,
    /// The number of runs of the smallest plan, to measure how often it fails.
    pub confirm: u32,
    /// No smaller plan is tried after this time.
    pub deadline: Option<Instant>,
    /// All runs end at this time, also those that confirm the smallest plan.
    pub cut_off: Option<Instant>,
}

/// The smallest run that failed, and how often its plan failed when it was repeated.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Shrunk {
    pub run: String,
    pub size: String,
    pub failed: u32,
    pub repeated: u32,
    /// What the faults of that run did, in their order.
    #[serde(default)]
    pub faults: Vec<String>,
    /// Those of them that the run's story tells. None if the run did not store that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) story: Option<Vec<String>>,
    /// The kind of each of `faults`.
    #[serde(default)]
    pub(crate) kinds: Vec<String>,
    /// True if smaller plans were left untried.
    #[serde(default)]
    pub(crate) is_unfinished: bool,
    /// True if the folder of that run has its plan as [`RECIPE`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_recipe: bool,
}

/// What is known of a [`RECIPE`], in a file beside it. Earlier releases did not write one.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RecipeRecord {
    pub(crate) failure: Failure,
    /// True if no smaller plan was kept. The recipe is then the replay of its run, not that run's playbook.
    pub(crate) is_replay: bool,
    pub(crate) shrunk: Shrunk,
}

impl RecipeRecord {
    pub(crate) const FILE: &str = "recipe.json";

    pub(crate) fn read(run: &RunFolder) -> Result<Option<Self>> {
        let exists = run.file(Self::FILE).exists();
        exists.then(|| run.read_json(Self::FILE)).transpose()
    }
}

/// The plan whose failures `shrink` has counted, and the run's results. For a run without a recipe, its replay.
pub(crate) fn plan_to_repeat(run: &RunFolder) -> Result<(Plan, Results)> {
    let is_replay = RecipeRecord::read(run)?.map_or(!run.file(RECIPE).is_file(), |it| it.is_replay);
    Plan::stored(run, is_replay)
}

/// The purpose of the runs that shrink a recorded one.
pub(crate) fn purpose(recorded: &RunFolder) -> String {
    format!("shrink {}", recorded.name())
}

/// Searches for the smallest plan with a failure of a recorded run.
pub fn shrink(
    pool: &Pool,
    recorded: &RunFolder,
    failure: Failure,
    limits: SearchLimits,
) -> Result<Shrunk> {
    let (plan, results) = Plan::replay_with_results(recorded)?;
    let evidence = failure.evidence(&results);
    let symptom = evidence.map_or(failure.to_string(), |it| findings::symptom(&failure, &it));
    pool.progress
        .log(&format!("looking for smaller runs with: {symptom}"));
    let mut search = Search {
        pool,
        limits,
        is_unfinished: false,
        purpose: purpose(recorded),
        smallest: Failing {
            folder: recorded.clone(),
            plan,
            results,
            failure,
        },
    };
    search.narrow(Vec::from_iter(search.smallest.on_failed_nodes()))?;
    search.shorten()?;
    let shortened = search.smallest.clone();
    remove_faults(&mut search)?;
    search.narrow(search.smallest.lighter())?;
    let unhalved = search.smallest.clone();
    search.narrow(Vec::from_iter(search.smallest.without_triggers()))?;
    search.halve()?;
    let (failed, repeated) = search.make_reliable([unhalved, shortened])?;
    let Failing {
        folder,
        plan,
        results,
        failure,
    } = &search.smallest;
    let mut struck: Vec<_> = results
        .faults
        .iter()
        .filter(|it| it.may_have_acted())
        .collect();
    struck.sort_by_key(|it| it.start_ns);
    let numbered = FaultRecord::as_numbered(&results.faults);
    let told = Report::read(folder.path())?.faults_of_story(failure);
    let in_words = |it: &FaultRecord| format!("{}: {}", it.kind, it.description());
    let shrunk = Shrunk {
        run: folder.name(),
        size: size(plan, results),
        failed,
        repeated,
        faults: struck.iter().copied().map(in_words).collect(),
        story: Some(told.iter().map(|it| in_words(numbered[it - 1])).collect()),
        kinds: struck.iter().map(|it| it.kind.clone()).collect(),
        is_unfinished: search.is_unfinished,
        has_recipe: true,
    };
    let record = RecipeRecord {
        failure: failure.clone(),
        is_replay: folder.name() == recorded.name(),
        shrunk,
    };
    folder.write_json(RecipeRecord::FILE, &record)?;
    folder.write_yaml(RECIPE.as_ref(), &recipe(&search.smallest)?)?;
    folder.hand_over();
    Ok(record.shrunk)
}

/// It names the user's system file and not the run's copy, so that it tests the next build.
fn recipe(
    Failing {
        plan,
        failure,
        folder,
        ..
    }: &Failing,
) -> Result<String> {
    let (mut playbook, file) = (plan.loaded.playbook.clone(), &plan.system.source.file);
    playbook.system.name = if ordeal_system::shipped::contains(file) {
        plan.system.definition.name.clone()
    } else {
        ordeal_system::portable_name(&std::path::absolute(file)?, &folder.path().canonicalize()?)
    };
    (playbook.name, playbook.seed) = ("recipe".into(), Some(plan.seed));
    // A `${` would be taken for a parameter.
    playbook.about = failure.to_string().replace('$', "");
    let timed = playbook.faults.iter().filter(|it| it.when.from.is_none());
    playbook.faults_at_once = playbook.faults_at_once.min(timed.count()).max(1);
    Ok(short_form::write(&playbook))
}

struct Search<'a> {
    pool: &'a Pool,
    /// The remaining search budget.
    limits: SearchLimits,
    smallest: Failing,
    purpose: String,
    is_unfinished: bool,
}

impl Shrinkable for Search<'_> {
    fn faults(&self) -> usize {
        self.smallest.plan.loaded.playbook.faults.len()
    }

    fn remove_any(&mut self, gaps: &[Range<usize>]) -> Result<Option<usize>> {
        // Some gaps leave no valid playbook.
        let possible = gaps.iter().enumerate().filter_map(|(index, gap)| {
            let candidate = self.smallest.without(gap.clone())?;
            Some((index, candidate))
        });
        let (indexes, candidates): (Vec<usize>, Vec<Candidate>) = possible.unzip();
        Ok(self.narrow(candidates)?.map(|kept| indexes[kept]))
    }
}

impl Search<'_> {
    fn shorten(&mut self) -> Result<()> {
        let ends = self.smallest.ends();
        if !ends.is_empty() && self.narrow(ends)?.is_none() {
            self.narrow(self.smallest.likelier(&[1, 3]))?;
        }
        Ok(())
    }

    /// Without faults, the load is all that is left to understand.
    fn halve(&mut self) -> Result<()> {
        while self.smallest.plan.loaded.playbook.faults.is_empty()
            && self.narrow(self.smallest.halved())?.is_some()
        {}
        Ok(())
    }

    /// [Confirms](Self::confirm) the smallest plan. If it fails too seldom, tries it with more repetitions, and then
    /// the `larger` plans that it came from: a fault that it does not need can still make the failure likely.
    fn make_reliable(&mut self, larger: [Failing; 2]) -> Result<FailureRate> {
        let mut seen = std::collections::BTreeSet::from([self.smallest.folder.name()]);
        let larger = larger
            .into_iter()
            .filter(|it| seen.insert(it.folder.name()));
        let first = (self.smallest.clone(), self.confirm()?);
        let others = [None].into_iter().chain(larger.map(Some)).map(|other| {
            match other {
                Some(earlier) => self.smallest = earlier,
                None if self
                    .narrow(self.smallest.likelier(&[usize::MAX]))?
                    .is_some() => {}
                None => return Ok(None),
            }
            Ok(Some((self.smallest.clone(), self.confirm()?)))
        });
        let (best, rate) = most_reliable(first, others.filter_map(Result::transpose))?;
        self.smallest = best;
        Ok(rate)
    }

    fn trial(&self, plan: &Plan) -> Plan {
        let failure = &self.smallest.failure;
        Plan {
            purpose: Some(self.purpose.clone()),
            origin: Some(self.smallest.folder.name()),
            cut_off: self.limits.cut_off,
            awaits: Some(failure.clone()),
            stop_on_violation: !failure.is_outage() && plan.loaded.playbook.workloads.len() == 1,
            ..plan.clone()
        }
    }

    /// Keeps the first candidate that fails, and returns its index.
    fn narrow(&mut self, candidates: Vec<Candidate>) -> Result<Option<usize>> {
        let (pool, failure, tries) = (
            self.pool,
            self.smallest.failure.clone(),
            self.limits.tries as usize,
        );
        let (deadline, wanted) = (self.limits.deadline, candidates.len() * tries);
        let is_late = || deadline.is_some_and(|it| it < Instant::now());
        let plans = candidates
            .iter()
            .cycle()
            .take(wanted.min(self.limits.runs as usize))
            .filter(|_| !is_late());
        let plans: Vec<Plan> = plans.map(|it| self.trial(&it.plan)).collect();
        let outcome = |ran: &FinishedRun| Outcome::of(ran.report.results(), &failure);
        let runs = pool.run_until(Source::Shrink, &plans, |it| {
            outcome(it) == Outcome::Failed || is_late()
        })?;
        self.limits.runs -= runs.len() as u32;
        let failed = runs
            .iter()
            .filter(|it| outcome(it.1) == Outcome::Failed)
            .map(|(at, ran)| (at % candidates.len(), ran));
        let Some((at, ran)) = failed.min_by_key(|it| it.0) else {
            let whole = runs
                .values()
                .filter(|it| outcome(it) != Outcome::Interrupted)
                .count();
            self.is_unfinished |= whole < wanted;
            for Candidate { what, .. } in candidates.iter().take(whole) {
                pool.progress
                    .log(&format!("did not fail in the same way {what}"));
            }
            return Ok(None);
        };
        let Candidate { what, plan } = { candidates }.swap_remove(at);
        pool.progress.log(&format!("failed in the same way {what}"));
        let results = ran.report.results().clone();
        self.smallest = Failing {
            folder: ran.folder.clone(),
            failure: failure.as_in(&results).unwrap_or(failure),
            plan,
            results,
        };
        Ok(Some(at))
    }

    /// Repeats the smallest plan.
    fn confirm(&self) -> Result<FailureRate> {
        let (times, Failing { plan, failure, .. }) = (self.limits.confirm, &self.smallest);
        if self.limits.cut_off.is_some_and(|it| it < Instant::now()) {
            return Ok((0, 0));
        }
        if times > 0 {
            self.pool.progress.log(&format!(
                "repeating the smallest plan {}",
                many(times as usize, "time")
            ));
        }
        let judge = |run: &FinishedRun| {
            let results = run.report.results();
            // Of the runs that were cut off, those that have failed must not count alone.
            Ok(match results.interrupted {
                Some(_) => Outcome::Interrupted,
                None => Outcome::of(results, failure),
            })
        };
        let counts = repeat(
            self.pool,
            times,
            Enough::Never,
            || Ok(self.trial(plan)),
            judge,
        )?;
        Ok((counts.failed, counts.whole()))
    }
}

/// The repetitions of a plan that failed, and all that were whole.
type FailureRate = (u32, u32);

/// The first plan that fails in four of five runs, or else the one that has failed most often. Takes no more of `others` than needed.
fn most_reliable<T>(
    mut best: (T, FailureRate),
    mut others: impl Iterator<Item = Result<(T, FailureRate)>>,
) -> Result<(T, FailureRate)> {
    while let (failed, repeated) = best.1
        && 5 * failed < 4 * repeated
        && let Some((plan, rate)) = others.next().transpose()?
    {
        if rate.0 > failed {
            best = (plan, rate);
        }
    }
    Ok(best)
}

/// Describes the size of a plan.
pub fn size(plan: &Plan, results: &Results) -> String {
    let playbook = &plan.loaded.playbook;
    let clients: usize = playbook
        .workloads
        .iter()
        .map(|load| load.clients.on(playbook.nodes))
        .sum();
    let time = (!playbook.faults.are_open_ended()).then(|| format!("{}, ", playbook.time.total()));
    format!(
        "{}{}, {}, {} operations",
        time.unwrap_or_default(),
        many(playbook.faults.len(), "fault"),
        many(clients, "client"),
        results.figures.ops,
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_larger_plan_is_only_tried_and_kept_if_the_smaller_ones_fail_too_seldom() {
        for (failures, kept, untried) in [
            ([4, 5, 5], 0, 2),
            ([3, 4, 5], 1, 1),
            ([1, 2, 2], 1, 0),
            ([2, 0, 1], 0, 0),
        ] {
            let mut plans = failures.into_iter().map(|it| (it, 5)).enumerate();
            let best = super::most_reliable(plans.next().unwrap(), plans.by_ref().map(Ok)).unwrap();
            assert_eq!((best.0, plans.len()), (kept, untried), "{failures:?}");
        }
    }
}
