//! Finds out by experiment which faults cause a violation.

mod inference;

use std::time::Duration;

use anyhow::{Context as _, bail};
use ordeal_launch::launcher::{FinishedRun, Place, changed};
use ordeal_launch::trials::{Labs, Outcome, Pool};
use ordeal_playbook::Playbook;
use ordeal_runner::{Plan, Progress};
use ordeal_store::RunFolder;
use ordeal_store::record::Setup;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{FaultRecord, Results};
use ordeal_yaml::units::Span;

use crate::repetitions::{Enough, repeat};
pub use inference::{Experiment, Explanation, TIMES_MAX};
use inference::{Suspect, Trials};

/// Each repetition goes on for this long after the recorded violation and its faults.
const MARGIN: Duration = Duration::from_secs(2);

const TRIGGERS_LOST: &str = "The faults were repeated at their recorded times, without their triggers \
    (`after:`). A violation that needs the exact moment is unlikely to recur that way.";

/// Repeats a recorded run with some of its faults, `times` times for each choice.
pub fn explain(
    place: &Place,
    recorded: &RunFolder,
    failure: &Failure,
    times: u32,
    labs: Labs,
    progress: Progress,
) -> anyhow::Result<Explanation> {
    let name = recorded.name();
    let setup = Setup::read(recorded.path());
    let (mut plan, results) = Plan::replay_with_results(recorded)?;
    place.check(&plan)?;
    let proof = failure.proven_after(&results);
    let (suspects, turns) = cut_after(proof.unwrap_or(Duration::MAX), &mut plan, &results);
    progress.log(&format!("looking for the cause of {failure}"));
    let variants = 2 + 2 * suspects.len().min(inference::SUSPECTS_MAX) as u32;
    progress.log(&super::estimate(recorded, variants * times)?);
    let try_with = |pool: &Pool, numbers: &[usize]| {
        let is_kept = suspects.iter().map(|it| numbers.contains(&it.number));
        let variant = changed(&plan, |playbook| {
            keep(playbook, turns.iter().copied().zip(is_kept));
        });
        let mut variant =
            variant.with_context(|| format!("cannot plan faults {}", list(numbers)))?;
        (variant.stop_on_violation, variant.awaits) = (true, Some(failure.clone()));
        variant.purpose = Some(format!("explain {name}: faults {}", list(numbers)));
        let judge = |run: &FinishedRun| Ok(Outcome::of(run.report.results(), failure));
        let counts = repeat(pool, times, Enough::Never, || Ok(variant.clone()), judge)?;
        let trials = Trials {
            failed: counts.failed,
            passed: counts.passed,
            inconclusive: counts.undecided + counts.interrupted,
        };
        if pool.is_closed() {
            bail!("interrupted before the cause was found");
        }
        pool.progress.log(&format!(
            "faults {}: {} of {times} runs failed",
            list(numbers),
            trials.failed
        ));
        Ok(trials)
    };
    let search = |pool: &Pool| inference::explain(&suspects, |numbers| try_with(pool, numbers));
    let mut explanation = Pool::scope(place, [&plan], labs, progress, search)?.cleanly()?;
    let mut entries = setup.iter().flat_map(|setup| &setup.faults);
    if !explanation.is_explained
        && entries.any(|entry| !entry["after"].is_null() && entry["from"].is_null())
    {
        explanation.conclusions.push(TRIGGERS_LOST.to_owned());
    }
    Ok(explanation)
}

/// Keeps some turns. The clients go on for the time that the other turns with `from` took, so that a fault
/// does not seem necessary only because it makes the run longer.
fn keep<'a>(playbook: &mut Playbook, turns: impl Iterator<Item = (&'a FaultRecord, bool)>) {
    let mut kept = Vec::new();
    for (turn, is_kept) in turns {
        if is_kept {
            kept.extend(turn.entry);
        } else if turn
            .entry
            .is_some_and(|it| playbook.faults[it].when.from.is_some())
        {
            let took_ns = turn
                .end_ns
                .unwrap_or_default()
                .saturating_sub(turn.start_ns);
            playbook.time.after.0 += Duration::from_millis(took_ns / 1_000_000);
        }
    }
    playbook.faults.keep(|at| kept.contains(&at));
}

/// Shortens a replayed plan to the faults that began before the violation was proven, and returns
/// them.
fn cut_after<'a>(
    proof: Duration,
    plan: &mut Plan,
    results: &'a Results,
) -> (Vec<Suspect>, Vec<&'a FaultRecord>) {
    let playbook = &mut plan.loaded.playbook;
    let records = FaultRecord::as_numbered(&results.faults);
    let (mut suspects, mut turns, mut end) = (Vec::new(), Vec::new(), proof);
    for (record, number) in records.into_iter().zip(1..) {
        let start = Duration::from_nanos(record.start_ns);
        if record.entry.is_some() && record.may_have_acted() && start <= proof {
            suspects.push(Suspect {
                number,
                kind: record.kind.clone(),
                start_seconds: start.as_secs_f64(),
            });
            turns.push(record);
            end = end.max(record.end_ns.map_or(Duration::MAX, Duration::from_nanos));
        }
    }
    let during = end
        .saturating_add(MARGIN)
        .saturating_sub(playbook.time.before.0);
    playbook.time.during = Span(during.max(MARGIN).min(playbook.time.during.0));
    (suspects, turns)
}

/// The numbers of some faults, for a reader.
pub fn list(numbers: &[usize]) -> String {
    if numbers.is_empty() {
        return "none".into();
    }
    let numbers: Vec<String> = numbers.iter().map(ToString::to_string).collect();
    numbers.join(" ")
}
