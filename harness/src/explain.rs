//! Finds out by experiment which faults cause a violation.

use std::collections::BTreeMap;

use anyhow::Result;
use serde::Serialize;

/// More faults than this are examined by kind, not one by one.
const SUSPECTS_MAX: usize = 6;
/// A difference counts if chance alone would produce it at most this often.
const SIGNIFICANCE: f64 = 0.05;

/// A fault of the recorded run.
#[derive(Debug)]
pub(crate) struct Suspect {
    /// As in the report.
    pub(crate) number: usize,
    pub(crate) kind: String,
    pub(crate) start_seconds: f64,
}

/// The results of repeating a run.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct Trials {
    /// Runs with the same violation.
    pub(crate) failed: u32,
    pub(crate) passed: u32,
    /// Runs with another violation, or without a verdict. They count for neither side.
    pub(crate) inconclusive: u32,
}

#[derive(Debug, Serialize)]
pub(crate) struct Experiment {
    /// The numbers that identify the injected faults.
    pub(crate) faults: Vec<usize>,
    #[serde(flatten)]
    pub(crate) trials: Trials,
}

#[derive(Debug, Serialize)]
pub(crate) struct Explanation {
    pub(crate) experiments: Vec<Experiment>,
    /// False if the experiments show no cause.
    pub(crate) is_explained: bool,
    pub(crate) conclusions: Vec<String>,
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
}

/// Explains a violation. `suspects` are in order of time; `repeat` runs the plan with some of them.
pub(crate) fn explain(
    suspects: &[Suspect],
    repeat: impl FnMut(&[usize]) -> Result<Trials>,
) -> Result<Explanation> {
    let mut search = Search {
        suspects,
        all: suspects.iter().map(|fault| fault.number).collect(),
        repeat,
        experiments: Vec::new(),
    };
    let (is_explained, conclusions) = search.conclude()?;
    Ok(Explanation {
        experiments: search.experiments,
        is_explained,
        conclusions,
    })
}

struct Search<'a, F> {
    suspects: &'a [Suspect],
    all: Vec<usize>,
    repeat: F,
    experiments: Vec<Experiment>,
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

    fn conclude(&mut self) -> Result<(bool, Vec<String>)> {
        let unexplained = |why: &str| (false, vec![format!("{why}; use --times for more runs.")]);
        let all = self.with(self.all.clone())?;
        if all.failed == 0 {
            return Ok(unexplained("The violation did not recur"));
        }
        let none = self.with(Vec::new())?;
        if none.failed > 0 {
            let share = none.share();
            let conclusion = format!("No fault is needed: {share} runs fail without any.");
            return Ok((true, vec![conclusion]));
        }
        let mut conclusions = Vec::new();
        for (name, faults) in self.groups() {
            let others = self.all.iter().filter(|fault| !faults.contains(fault));
            let without = self.with(others.copied().collect())?;
            let alone = self.with(faults)?;
            let finding = match (all.fails_unlike(without), alone.fails_unlike(none)) {
                (true, true) => "is the cause",
                (true, false) => "is necessary",
                (false, true) => "is sufficient",
                (false, false) => continue,
            };
            let [without, all, alone] = [without, all, alone].map(Trials::share);
            conclusions.push(format!("{name} {finding}: {without} runs fail without it, {all} with it, {alone} with it alone."));
        }
        if conclusions.is_empty() {
            return Ok(unexplained(
                "No single fault makes a difference beyond chance",
            ));
        }
        if all.always_fails() {
            conclusions.push(self.point_of_no_return()?);
        }
        Ok((true, conclusions))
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
    fn point_of_no_return(&mut self) -> Result<String> {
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
            "Inevitable from {start_seconds:.1} s on: {share} runs fail if fault {number} is the last one."
        ))
    }
}

#[cfg(test)]
mod tests {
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
             with it alone.\nInevitable from 2.0 s on: 5 of 5 runs fail if fault 2 is the last one."
        );
        let pair = conclusions(|faults| 4 * u32::from(faults.starts_with(&[1, 2])));
        assert_eq!(pair.matches("is necessary").count(), 2, "{pair}");
        assert!(!pair.contains("Inevitable"), "{pair}");
    }

    #[test]
    fn no_fault_is_blamed_without_evidence() {
        assert!(conclusions(|faults| u32::from(faults.contains(&2))).contains("beyond chance"));
        assert!(conclusions(|_| 1).contains("No fault is needed"));
        assert!(conclusions(|_| 0).contains("did not recur"));
    }
}
