//! Keeps the outcomes of one command's runs, and judges them.

use std::collections::VecDeque;

use ordeal_checker::{Anomaly, Verdict};
use ordeal_store::verdict::{COMMAND, CommandRecord, Property, Sighting};

use super::process::End;

const SIGKILL: i32 = 9;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Passed,
    Failed,
    /// The playbook says that its exit code proves nothing.
    Tolerated,
    TimedOut,
    /// By somebody else, such as the kernel when memory runs out.
    Killed,
    /// The whole run ended early.
    Stopped,
}

impl Outcome {
    pub(super) fn of(end: End, tolerated: &[u8]) -> Outcome {
        match end {
            End::Code(0) => Outcome::Passed,
            End::Code(code) if tolerated.iter().any(|it| i32::from(*it) == code) => {
                Outcome::Tolerated
            }
            End::Signal(SIGKILL) => Outcome::Killed,
            // A shell reports the signal of its child like this.
            End::Code(code) if code == 128 + SIGKILL => Outcome::Killed,
            End::Code(_) | End::Signal(_) => Outcome::Failed,
            End::TimedOut => Outcome::TimedOut,
            End::Cancelled => Outcome::Stopped,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Outcome::Passed => "passed",
            Outcome::Failed => "failed",
            Outcome::Tolerated => "tolerated",
            Outcome::TimedOut => "timed out",
            Outcome::Killed => "killed",
            Outcome::Stopped => "stopped",
        }
    }
}

/// One run of a command.
#[derive(Debug, Clone)]
pub(super) struct Run {
    /// Counted from 1.
    pub(super) turn: u64,
    pub(super) argv: Vec<String>,
    pub(super) start_ns: u64,
    pub(super) end_ns: u64,
    pub(super) end: End,
    pub(super) outcome: Outcome,
    pub(super) last_lines: VecDeque<String>,
}

impl Run {
    /// `run 7 exited with code 1`.
    pub(super) fn describe(&self) -> String {
        let how = match self.end {
            End::Code(code) => format!("exited with code {code}"),
            End::Signal(signal) => format!("was killed by signal {signal}"),
            End::TimedOut => "timed out".to_owned(),
            End::Cancelled => "was stopped".to_owned(),
        };
        format!("run {} {how}", self.turn)
    }

    fn explanation(&self) -> Vec<String> {
        let words = self.argv.iter().map(String::as_str);
        let line = shlex::try_join(words).unwrap_or_else(|_| self.argv.join(" "));
        let mut steps = vec![format!("{}: {line}", self.describe())];
        steps.extend(self.last_lines.iter().map(|it| format!("output: {it}")));
        steps
    }
}

#[derive(Debug)]
pub(super) struct Ledger {
    pub(super) record: CommandRecord,
    first_failure: Option<Run>,
    last: Option<Run>,
    /// The start of the last run that passed.
    passed_ns: Option<u64>,
}

impl Ledger {
    pub(super) fn new(name: &str) -> Ledger {
        Ledger {
            record: CommandRecord {
                name: name.to_owned(),
                ..CommandRecord::default()
            },
            first_failure: None,
            last: None,
            passed_ns: None,
        }
    }

    pub(super) fn add(&mut self, run: Run) {
        let name = run.outcome.name().to_owned();
        *self.record.runs.entry(name).or_default() += 1;
        match run.outcome {
            Outcome::Passed => self.passed_ns = Some(run.start_ns),
            Outcome::Failed if self.first_failure.is_none() => {
                self.first_failure = Some(run.clone());
            }
            _ => {}
        }
        self.last = Some(run);
    }

    /// True if a run has failed, or if one that began after the final heal has passed.
    pub(super) fn is_decided(&self, healed_ns: u64) -> bool {
        self.first_failure.is_some() || self.passed_ns >= Some(healed_ns)
    }

    pub(super) fn judge(&self, healed_ns: u64) -> Property {
        let name = format!("{COMMAND} {}", self.record.name);
        let mut property = match &self.first_failure {
            Some(run) => self.violation(&name, run),
            None if self.is_decided(healed_ns) => Property::new(&name, Verdict::Valid, None),
            None => {
                let outcomes = self.record.outcomes();
                let reason = format!("it did not pass after the faults were healed ({outcomes})");
                let mut property = Property::new(&name, Verdict::Unknown, Some(reason));
                let steps = self.last.iter().flat_map(Run::explanation);
                property.report.explanation = steps.collect();
                property
            }
        };
        COMMAND.clone_into(&mut property.report.model);
        property.kind = ordeal_store::verdict::PropertyKind::Command;
        property
    }

    fn violation(&self, name: &str, run: &Run) -> Property {
        let seconds = run.end_ns as f64 / 1e9;
        let last_line = run.last_lines.back().map(|line| format!(": {line}"));
        let (what, last_line) = (run.describe(), last_line.unwrap_or_default());
        let reason = format!("{what} at {seconds:.1} s{last_line}");
        let mut property = Property::new(name, Verdict::Invalid, Some(reason));
        property.report.anomalies.push(Anomaly {
            name: format!("{name} failed"),
            count: self.record.runs[Outcome::Failed.name()],
            is_minimum: false,
            explanation: run.explanation(),
            ops: Vec::new(),
            details: Sighting {
                time_ns: run.end_ns,
                source: Some(format!("run {} of the {name}", run.turn)),
                since_ns: Some(run.start_ns),
            }
            .into(),
        });
        if self.passed_ns.is_none() {
            let note = "it never passed, so check that it passes without faults";
            property.report.notes.push(note.to_owned());
        }
        property
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use End::{Cancelled, Code, Signal, TimedOut};
    use Verdict::{Invalid, Unknown, Valid};

    #[test]
    fn a_command_must_never_fail_and_must_pass_after_the_heal() {
        // The faults are healed after the second run.
        for (ends, verdict) in [
            (vec![Code(0), Code(0), Code(0)], Valid),
            (vec![Code(75), TimedOut, Code(0)], Valid),
            (vec![Signal(9), Code(137), Code(75), Code(0)], Valid),
            (vec![Code(0), Code(1), Code(0)], Invalid),
            (vec![Code(0), Signal(6), Cancelled], Invalid),
            (vec![Code(0), Code(0), Code(75)], Unknown),
            (vec![Code(0), Code(0), TimedOut], Unknown),
            (vec![Code(0), Code(0)], Unknown),
            (vec![], Unknown),
        ] {
            let mut ledger = Ledger::new("smoke");
            for (&end, turn) in ends.iter().zip(1..) {
                ledger.add(Run {
                    turn,
                    argv: vec!["test".into()],
                    start_ns: 10 * turn,
                    end_ns: 10 * turn + 9,
                    end,
                    outcome: Outcome::of(end, &[75]),
                    last_lines: VecDeque::new(),
                });
            }
            let property = ledger.judge(25);
            assert_eq!(property.verdict, verdict, "{ends:?}");
            assert!(property.is_observed());
        }
    }
}
