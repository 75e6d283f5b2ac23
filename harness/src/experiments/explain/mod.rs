//! Finds out by experiment which faults cause a violation.

mod inference;

use std::time::Duration;

use anyhow::{Context as _, bail};
use ordeal_checker::Verdict;
use ordeal_yaml::units::Span;

use super::launcher::{Launcher, Place, changed};
use crate::playbook::{FaultEntry, Faults};
use crate::runner::{Plan, Progress};
use crate::store::RunFolder;
use crate::store::record::Setup;
use crate::verdict::failure::Failure;
use crate::verdict::{FaultRecord, Results};
pub(crate) use inference::{Experiment, Explanation, TIMES_MAX};
use inference::{Suspect, Trials};

/// Each repetition goes on for this long after the recorded violation and its faults.
const MARGIN: Duration = Duration::from_secs(2);

const TRIGGERS_LOST: &str = "The faults were repeated at their recorded times, without their triggers \
    (`after:`). A violation that needs the exact moment is unlikely to recur that way.";

/// Repeats a recorded run with some of its faults, `times` times for each choice.
pub(crate) fn explain(
    place: &Place,
    recorded: &RunFolder,
    failure: &Failure,
    times: u32,
    progress: Progress,
) -> anyhow::Result<Explanation> {
    let name = recorded.name();
    let results: Results = recorded.read_json("results.json")?;
    let setup = Setup::read(recorded.path());
    let mut plan = Plan::replay(recorded)?;
    place.check(&plan)?;
    let proof = failure.proven_after(&results);
    let (suspects, entries) = cut_after(proof.unwrap_or(Duration::MAX), &mut plan, &results);
    progress.log(&format!("looking for the cause of {failure}"));
    let try_with = |launcher: &Launcher, numbers: &[usize]| {
        let kept = suspects
            .iter()
            .zip(&entries)
            .filter(|(fault, _)| numbers.contains(&fault.number));
        let faults = Faults(kept.map(|(_, entry)| entry.clone()).collect());
        let variant = changed(&plan, |playbook| playbook.faults = faults);
        let mut variant =
            variant.with_context(|| format!("cannot plan faults {}", list(numbers)))?;
        variant.stop_on_violation = true;
        variant.purpose = Some(format!("explain {name}: faults {}", list(numbers)));
        let mut trials = Trials::default();
        for _ in 0..times {
            let ran = launcher.run(variant.clone())?;
            if launcher.is_interrupted() {
                bail!("interrupted before the cause was found");
            }
            count(&mut trials, ran.report.results(), failure);
        }
        launcher.progress.log(&format!(
            "faults {}: {} of {times} runs failed",
            list(numbers),
            trials.failed
        ));
        Ok(trials)
    };
    let search =
        |launcher: &Launcher| inference::explain(&suspects, |numbers| try_with(launcher, numbers));
    let mut explanation = Launcher::scope(place, [&plan], false, progress, search)?.cleanly()?;
    let mut entries = setup.iter().flat_map(|setup| &setup.faults);
    if !explanation.is_explained && entries.any(|entry| !entry["after"].is_null()) {
        explanation.conclusions.push(TRIGGERS_LOST.to_owned());
    }
    Ok(explanation)
}

/// Shortens a replayed plan to the faults that began before the violation was proven, and returns
/// them.
fn cut_after(
    proof: Duration,
    plan: &mut Plan,
    results: &Results,
) -> (Vec<Suspect>, Vec<FaultEntry>) {
    let playbook = &mut plan.loaded.playbook;
    let records = FaultRecord::as_numbered(&results.faults);
    let (mut suspects, mut entries, mut end) = (Vec::new(), Vec::new(), proof);
    for (record, number) in records.into_iter().zip(1..) {
        let start = Duration::from_nanos(record.start_ns);
        if let Some(entry) = Plan::replayed_fault(record).filter(|_| start <= proof) {
            suspects.push(Suspect {
                number,
                kind: record.kind.clone(),
                start_seconds: start.as_secs_f64(),
            });
            entries.push(entry);
            end = end.max(record.end_ns.map_or(Duration::MAX, Duration::from_nanos));
        }
    }
    let during = end
        .saturating_add(MARGIN)
        .saturating_sub(playbook.time.before.0);
    playbook.time.during = Span(during.max(MARGIN).min(playbook.time.during.0));
    (suspects, entries)
}

fn count(trials: &mut Trials, results: &Results, failure: &Failure) {
    if failure.is_in(results) {
        trials.failed += 1;
    } else if results.verdict == Verdict::Valid
        && results.faults.iter().all(FaultRecord::is_effective)
    {
        trials.passed += 1;
    } else {
        trials.inconclusive += 1;
    }
}

/// The numbers of some faults, for a reader.
pub(crate) fn list(numbers: &[usize]) -> String {
    if numbers.is_empty() {
        return "none".into();
    }
    let numbers: Vec<String> = numbers.iter().map(ToString::to_string).collect();
    numbers.join(" ")
}
