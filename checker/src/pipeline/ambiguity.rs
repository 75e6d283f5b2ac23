//! A verdict must not rest on a guess. Detectors return what is ambiguous, and [`Ambiguity::settle`] takes back a verdict that
//! another reading changes.

use std::time::Instant;

use serde_json::Value;

use crate::history::History;
use crate::history::mapping::Obstacles;
use crate::model::options::Options;
use crate::report::details::{Details, Question};
use crate::report::{Report, Verdict};

/// Checks a history within what is left of the budget. A violation is explained if the flag is set.
pub(super) type Check<'a> = &'a dyn Fn(&History, bool) -> Report;

/// Finds what may change the verdict on a case.
pub(crate) type Detector = for<'a> fn(&Case<'a, '_>) -> Option<Ambiguity<'a>>;

/// A history, and the report on it so far.
pub(crate) struct Case<'a, 'r> {
    pub(super) history: &'a History,
    pub(super) options: &'a Options,
    pub(super) report: &'r Report,
}

/// Something that can be read in several ways, of which a report has assumed one.
pub(crate) struct Ambiguity<'a> {
    /// The other readings. Each is only made when its turn comes.
    readings: Box<dyn Iterator<Item = Reading<'a>> + 'a>,
    /// False for a different verdict that is no reason to doubt.
    pub(super) counts: fn(&Report) -> bool,
    proof: Proof,
}

pub(super) enum Reading<'a> {
    /// It cannot be checked, so no verdict stands.
    Unchecked(Reason),
    /// The history as it may have been meant, and the reason to give if that changes the verdict.
    Checked(Box<History>, Box<dyn FnOnce(Objection) -> Reason + 'a>),
}

/// Why a report has no verdict.
pub(super) struct Reason {
    pub(super) text: String,
    /// For each reading that a mapping can state: that line, as JSON.
    pub(super) lines: Vec<Value>,
    /// The values whose meanings are open.
    pub(super) questions: Vec<Question>,
    /// The unknown fields that may be parts of the key.
    pub(super) possible_keys: Vec<String>,
}

/// The proof of a violation that all readings have.
pub(super) enum Proof {
    /// That of the report, perhaps with a note.
    Own(Option<String>),
    /// That of the other reading, which allows the most. With a note, it is only taken if it cites other operations.
    Other(Option<String>),
}

/// The reports on two readings that differ in their verdicts.
pub(super) struct Objection<'a> {
    pub(super) own: &'a Report,
    pub(super) other: &'a Report,
    /// True if a further reading changes the verdict too.
    pub(super) changes: &'a dyn Fn(&History) -> bool,
}

impl Reason {
    pub(super) fn new(text: impl Into<String>, lines: Vec<Value>) -> Self {
        Reason {
            text: text.into(),
            lines,
            questions: Vec::new(),
            possible_keys: Vec::new(),
        }
    }

    /// The report without its verdict. It keeps only what holds in every reading.
    pub(super) fn withdraw(self, mut report: Report) -> Report {
        report.details = Details {
            expected: report.details.expected,
            suggested_initial: report.details.suggested_initial,
            mapping_lines: self.lines,
            questions: self.questions,
            possible_keys: self.possible_keys,
            ..Details::default()
        };
        report.notes.clear();
        report.without_verdict(self.text)
    }
}

impl<T: Into<String>> From<T> for Reason {
    fn from(text: T) -> Self {
        Reason::new(text, Vec::new())
    }
}

impl Reading<'_> {
    pub(super) fn new(reason: impl Into<Reason>, history: History) -> Self {
        let reason = reason.into();
        Reading::Checked(history.into(), Box::new(|_| reason))
    }
}

impl<'a> Ambiguity<'a> {
    pub(super) fn of(readings: impl IntoIterator<Item = Reading<'a>> + 'a) -> Self {
        Ambiguity {
            readings: Box::new(readings.into_iter()),
            counts: |_| true,
            proof: Proof::Own(None),
        }
    }

    /// One with one other reading.
    pub(super) fn new(reason: impl Into<Reason>, other: History) -> Self {
        Ambiguity::of([Reading::new(reason, other)])
    }

    /// One whose other readings cannot be checked.
    pub(super) fn unchecked(reason: impl Into<Reason>) -> Self {
        Ambiguity::of([Reading::Unchecked(reason.into())])
    }

    pub(super) fn with_proof(self, proof: Proof) -> Self {
        Ambiguity { proof, ..self }
    }

    /// The report, unless another reading has another verdict.
    pub(super) fn settle(self, history: &History, report: Report, check: Check) -> Report {
        let objects = |other: &Report| other.verdict != report.verdict && (self.counts)(other);
        let explains = matches!(self.proof, Proof::Other(_));
        let mut last = None;
        for reading in self.readings {
            let (mut read, reason) = match reading {
                Reading::Unchecked(reason) => return reason.withdraw(report),
                Reading::Checked(read, reason) => (read, reason),
            };
            if explains && !report.counterexample.is_empty() {
                read.set_derived_from(history);
            }
            let other = &*last.insert(check(&read, explains));
            if objects(other) {
                let objection = Objection {
                    own: &report,
                    other,
                    changes: &|further| objects(&check(further, false)),
                };
                return reason(objection).withdraw(report);
            }
        }
        let (mut proof, note) = match (self.proof, last) {
            (Proof::Own(note), _) => (report, note),
            (Proof::Other(None), Some(other)) => (other, None),
            (Proof::Other(note), Some(other)) if cited(&other) != cited(&report) => (other, note),
            (Proof::Other(_), _) => (report, None),
        };
        proof.notes.extend(note);
        proof
    }
}

/// Checks a history in all its readings, within one budget. Those of each detector are checked with the detectors before it.
pub(crate) fn check(
    history: &History,
    options: &Options,
    detectors: &[Detector],
    plain: &dyn Fn(&History, &Options) -> Report,
) -> Report {
    let started = Instant::now();
    let mut report = plain(history, options);
    for (at, detect) in detectors.iter().enumerate() {
        let inner = |other: &History, explain: bool| {
            let mut options = options.remaining_since(started);
            options.explain &= explain;
            options.certify &= explain;
            check(other, &options, &detectors[..at], plain)
        };
        let case = Case {
            history,
            options,
            report: &report,
        };
        if let Some(ambiguity) = detect(&case) {
            report = ambiguity.settle(history, report, &inner);
        }
    }
    report
}

fn cited(report: &Report) -> Vec<u64> {
    let mut indexes: Vec<u64> = report.counterexample.iter().map(|op| op.index).collect();
    indexes.sort_unstable();
    indexes
}

pub(super) fn is_decided(report: &Report) -> bool {
    report.verdict != Verdict::Unknown
}

/// What keeps these reports from a verdict.
pub(crate) fn obstacles(reports: &[Report]) -> Obstacles {
    let mut obstacles = Obstacles::default();
    for report in reports.iter().filter(|it| !is_decided(it)) {
        let lines = &report.details.mapping_lines;
        obstacles.is_unexplained |= lines.is_empty();
        obstacles.lines.extend_from_slice(lines);
    }
    obstacles
}
