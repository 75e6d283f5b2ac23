//! Chooses the sets of faults to try, and draws conclusions from their results.

use std::collections::BTreeMap;

use anyhow::Result;
use serde::Serialize;

/// More faults than this are examined by kind, not one by one.
pub(super) const SUSPECTS_MAX: usize = 6;
/// A difference counts if chance alone would produce it at most this often.
const SIGNIFICANCE: f64 = 0.05;
/// The runs that are called enough show a real difference with this probability.
const POWER: f64 = 0.8;
/// The most runs of one variant.
pub const TIMES_MAX: u32 = 1_000;

/// A fault of the recorded run.
#[derive(Debug)]
pub(super) struct Suspect {
    /// As in the report.
    pub number: usize,
    pub kind: String,
    pub(crate) start_seconds: f64,
}

/// The results of repeating a run.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Trials {
    /// Runs with the same violation.
    pub failed: u32,
    pub passed: u32,
    /// Runs with another violation, or without a verdict. They count for neither side.
    pub inconclusive: u32,
}

#[derive(Debug, Serialize)]
pub struct Experiment {
    /// The numbers that identify the injected faults.
    pub faults: Vec<usize>,
    #[serde(flatten)]
    pub trials: Trials,
}

#[derive(Debug, Serialize)]
pub struct Explanation {
    pub experiments: Vec<Experiment>,
    /// False if the experiments show no cause.
    pub is_explained: bool,
    pub conclusions: Vec<String>,
    /// The value of `--times` that would probably decide what these runs left open. None if nothing
    /// is open, or if no allowed value is enough.
    pub(crate) times_needed: Option<u32>,
}

impl Trials {
    fn share(self) -> String {
        format!("{} of {}", self.failed, self.failed + self.passed)
    }

    fn always_fails(self) -> bool {
        self.failed > 0 && self.passed == 0
    }

    /// True if `other` never failed, and that is unlikely to be chance (Fisher's exact test).
    fn fails_unlike(self, other: Trials) -> bool {
        let runs = self.failed + self.passed;
        let falls_here =
            |earlier| f64::from(runs - earlier) / f64::from(runs + other.passed - earlier);
        let by_chance: f64 = (0..self.failed).map(falls_here).product();
        other.failed == 0 && by_chance <= SIGNIFICANCE + f64::EPSILON
    }

    /// How often to run each variant, so that one that fails as often as this one is probably told
    /// apart from one that never fails. None if that takes more than [`TIMES_MAX`] runs.
    fn times_needed(self) -> Option<u32> {
        let conclusive = self.failed + self.passed;
        let all = conclusive + self.inconclusive;
        // Without any failure, the recorded run is the only estimate of the rate.
        let rate = match self.failed {
            0 => 1.0 / f64::from(conclusive + 1),
            failed => f64::from(failed) / f64::from(conclusive),
        };
        (all + 1..=TIMES_MAX).find(|times| power(rate, times * conclusive / all.max(1)) >= POWER)
    }
}

/// The probability that a variant with this rate of failures is told apart from one that never fails.
fn power(rate: f64, runs: u32) -> f64 {
    let trials = |failed| Trials {
        failed,
        passed: runs - failed,
        inconclusive: 0,
    };
    let too_few = (0..=runs).take_while(|failed| !trials(*failed).fails_unlike(trials(0)));
    let binomial = |failed: u32| {
        let ways = (0..failed).map(|at| f64::from(runs - at) / f64::from(at + 1));
        let passes = (1.0 - rate).powf(f64::from(runs - failed));
        ways.product::<f64>() * rate.powf(f64::from(failed)) * passes
    };
    1.0 - too_few.map(binomial).sum::<f64>()
}

/// Explains a violation. `suspects` are in order of time; `repeat` runs the plan with some of them.
pub(super) fn explain(
    suspects: &[Suspect],
    repeat: impl FnMut(&[usize]) -> Result<Trials>,
) -> Result<Explanation> {
    let mut search = Search {
        suspects,
        all: suspects.iter().map(|fault| fault.number).collect(),
        repeat,
        experiments: Vec::new(),
        times_needed: None,
    };
    let (is_explained, conclusions) = search.conclude()?;
    Ok(Explanation {
        experiments: search.experiments,
        is_explained,
        conclusions,
        times_needed: search.times_needed,
    })
}

struct Search<'a, F> {
    suspects: &'a [Suspect],
    all: Vec<usize>,
    repeat: F,
    experiments: Vec<Experiment>,
    times_needed: Option<u32>,
}

impl<F: FnMut(&[usize]) -> Result<Trials>> Search<'_, F> {
    /// The results with these faults. No experiment is run twice.
    fn with(&mut self, faults: Vec<usize>) -> Result<Trials> {
        if let Some(known) = self.experiments.iter().find(|it| it.faults == faults) {
            return Ok(known.trials);
        }
        let trials = (self.repeat)(&faults)?;
        self.experiments.push(Experiment { faults, trials });
        Ok(trials)
    }

    /// Says how many runs are needed, going by the least frequent of these failures.
    fn advice(&mut self, open: &[Trials]) -> String {
        let needed: Option<Vec<u32>> = open.iter().map(|it| it.times_needed()).collect();
        self.times_needed = needed.and_then(|times| times.into_iter().max());
        match self.times_needed {
            Some(times) => {
                format!("About {times} runs of each variant are needed: use --times {times}.")
            }
            None => format!("More than {TIMES_MAX} runs of each variant would be needed."),
        }
    }

    fn conclude(&mut self) -> Result<(bool, Vec<String>)> {
        let all = self.with(self.all.clone())?;
        if all.failed + all.passed == 0 {
            let why = "No run with all faults was conclusive: each had another violation, no verdict, \
                       or a fault that was not installed.";
            return Ok((false, vec![why.to_owned()]));
        }
        if all.failed == 0 {
            let (runs, advice) = (all.passed, self.advice(&[all]));
            let why = format!(
                "Too few runs to tell: the violation did not recur in {runs} runs with all faults. \
                 Suppose that it occurs once in {} runs. {advice}",
                runs + 1
            );
            return Ok((false, vec![why]));
        }
        let none = self.with(Vec::new())?;
        if none.failed > 0 {
            let share = none.share();
            let conclusion = format!("No fault is needed: {share} runs fail without any.");
            return Ok((true, vec![conclusion]));
        }
        let (mut conclusions, mut open, mut open_trials) = (Vec::new(), Vec::new(), Vec::new());
        for (name, faults) in self.groups() {
            let others = self.all.iter().filter(|fault| !faults.contains(fault));
            let without = self.with(others.copied().collect())?;
            let alone = self.with(faults)?;
            let finding = match (all.fails_unlike(without), alone.fails_unlike(none)) {
                (true, true) => "is the cause",
                (true, false) => "is necessary",
                (false, true) => "is sufficient",
                (false, false) => {
                    // One failure without the fault proves that it is not necessary.
                    let hints = [(without.failed == 0, all), (alone.failed > 0, alone)];
                    let hints = hints.into_iter().filter(|it| it.0).map(|it| it.1);
                    let hints: Vec<Trials> = hints.collect();
                    open.extend((!hints.is_empty()).then(|| name.to_lowercase()));
                    open_trials.extend(hints);
                    continue;
                }
            };
            let [without, all, alone] = [without, all, alone].map(Trials::share);
            conclusions.push(format!("{name} {finding}: {without} runs fail without it, {all} with it, {alone} with it alone."));
        }
        let is_explained = !conclusions.is_empty();
        if is_explained && all.always_fails() {
            conclusions.push(self.last_needed()?);
        }
        if !open.is_empty() {
            let (share, advice) = (all.share(), self.advice(&open_trials));
            conclusions.push(format!(
                "Too few runs to tell about {}: {share} runs fail with all faults. {advice}",
                open.join(", ")
            ));
        } else if !is_explained {
            conclusions.push(
                "No single fault is necessary: the violation recurred without each of them. It did not \
                 recur with any of them alone."
                    .to_owned(),
            );
        }
        Ok((is_explained, conclusions))
    }

    /// The sets of faults to leave out and to inject alone, by name.
    fn groups(&self) -> BTreeMap<String, Vec<usize>> {
        let mut groups: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for fault in self.suspects {
            let (number, kind, start_seconds) = (fault.number, &fault.kind, fault.start_seconds);
            let name = match self.suspects.len() {
                ..=SUSPECTS_MAX => format!("Fault {number} ({kind} at {start_seconds:.1} s)"),
                _ => format!("The fault kind {kind}"),
            };
            groups.entry(name).or_default().push(number);
        }
        groups
    }

    /// Finds the shortest prefix of the faults with which every run fails.
    fn last_needed(&mut self) -> Result<String> {
        let (mut passes, mut fails) = (0, self.all.len());
        while fails - passes > 1 {
            let middle = usize::midpoint(passes, fails);
            if self.with(self.all[..middle].to_vec())?.always_fails() {
                fails = middle;
            } else {
                passes = middle;
            }
        }
        let share = self.with(self.all[..fails].to_vec())?.share();
        let last = &self.suspects[fails - 1];
        let (number, start_seconds) = (last.number, last.start_seconds);
        Ok(format!(
            "No fault after {start_seconds:.1} s is needed: {share} runs fail if fault {number} is the last one."
        ))
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    /// The conclusions about three faults, given how many of five runs fail with some of them.
    fn conclusions(failures: impl Fn(&[usize]) -> u32) -> String {
        let suspects = [1, 2, 3].map(|number| Suspect {
            number,
            kind: "kill".into(),
            start_seconds: number as f64,
        });
        let explanation = explain(&suspects, |faults| {
            let failed = failures(faults);
            Ok(Trials {
                failed,
                passed: 5 - failed,
                inconclusive: 0,
            })
        });
        explanation.unwrap().conclusions.join("\n")
    }

    #[test]
    fn the_cause_is_necessary_and_sufficient() {
        assert_eq!(
            conclusions(|faults| 5 * u32::from(faults.contains(&2))),
            "Fault 2 (kill at 2.0 s) is the cause: 0 of 5 runs fail without it, 5 of 5 with it, 5 of 5 \
             with it alone.\nNo fault after 2.0 s is needed: 5 of 5 runs fail if fault 2 is the last one."
        );
        let pair = conclusions(|faults| 4 * u32::from(faults.starts_with(&[1, 2])));
        assert_eq!(pair.matches("is necessary").count(), 2, "{pair}");
        assert!(!pair.contains("No fault after"), "{pair}");
    }

    #[test]
    fn no_fault_is_blamed_without_evidence() {
        let any_two = conclusions(|faults| 5 * u32::from(faults.len() >= 2));
        assert!(
            any_two.starts_with("No single fault is necessary"),
            "{any_two}"
        );
        assert!(conclusions(|_| 1).contains("No fault is needed"));
        assert!(conclusions(|_| 0).contains("did not recur"));
    }

    #[test]
    fn a_rare_failure_is_said_to_need_more_runs() {
        assert_eq!(
            conclusions(|faults| u32::from(faults.contains(&2))),
            "Too few runs to tell about fault 2 (kill at 2.0 s): 1 of 5 runs fail with all faults. \
             About 33 runs of each variant are needed: use --times 33."
        );
    }

    #[test]
    fn the_advised_number_of_runs_usually_decides() {
        let mut random = ChaCha8Rng::seed_from_u64(7);
        for failed in 1..=3 {
            let trials = |failed, runs| Trials {
                failed,
                passed: runs - failed,
                inconclusive: 0,
            };
            let times = trials(failed, 5).times_needed().unwrap();
            let decided = (0..2_000).filter(|_| {
                let failures = (0..times).filter(|_| random.random_ratio(failed, 5));
                trials(failures.count() as u32, times).fails_unlike(trials(0, times))
            });
            let decided = decided.count();
            assert!((1_550..1_850).contains(&decided), "{times}: {decided}");
        }
    }
}
