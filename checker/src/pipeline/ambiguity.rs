//! A verdict must not rest on a guess. Detectors return what is ambiguous, [`settle`] checks the other readings, and
//! [`withdraw`] takes back a verdict that one of them changes.

use std::time::Instant;

use serde_json::{Value, json};

use crate::history::History;
use crate::history::mapping::Obstacles;
use crate::model::options::Options;
use crate::report::{Report, Verdict};

/// The field of a report's details for the [`Reason::lines`].
pub(super) const MAPPING_LINES: &str = "mapping_lines";

/// The field of a report's details for an initial value that the first reads suggest, and the verdict with it.
pub(super) const SUGGESTED_INITIAL: &str = "suggested_initial";

/// Checks a history within what is left of the budget. A violation is explained if the flag is set.
pub(super) type Check<'a> = &'a dyn Fn(&History, bool) -> Report;

/// Finds what may change the verdict of a report.
pub(crate) type Detector = for<'a> fn(&'a History, &'a Options, &Report) -> Option<Ambiguity<'a>>;

/// Something that can be read in several ways, of which a report has assumed one.
pub(crate) struct Ambiguity<'a> {
    /// Its subject, and the lines of a mapping that would settle it.
    pub(super) reason: Reason,
    /// Gives the reason instead, if that depends on the reading that has changed the verdict.
    pub(super) narrow: Option<Narrow<'a>>,
    /// The number of other readings. 0 if they cannot be checked, so that no verdict stands.
    pub(super) readings: usize,
    /// The history in each of them. None if it is the same.
    pub(super) read: Box<dyn Fn(usize) -> Option<History> + 'a>,
    /// False for a different verdict that is no reason to doubt.
    pub(super) counts: fn(&Report) -> bool,
    pub(super) proof: Proof,
}

type Narrow<'a> = Box<dyn FnOnce(&Objection) -> Reason + 'a>;

/// Why a report has no verdict.
#[derive(Default)]
pub(super) struct Reason {
    pub(super) text: String,
    /// For each reading that a mapping can state: that line, as JSON.
    pub(super) lines: Vec<Value>,
    /// A field for the report's details.
    pub(super) detail: Option<(&'static str, Value)>,
}

/// The proof of a violation that all readings have.
pub(super) enum Proof {
    /// That of the report, perhaps with a note.
    Own(Option<String>),
    /// That of the other reading, which allows the most. With a note, it is only taken if it cites other operations.
    Other(Option<String>),
}

/// A reading that changes a verdict.
pub(super) struct Objection<'a> {
    pub(super) reading: usize,
    pub(super) own: &'a Report,
    pub(super) other: &'a Report,
    /// True if a further reading changes the verdict too.
    pub(super) changes: &'a dyn Fn(&History) -> bool,
}

impl Reason {
    pub(super) fn new(text: impl Into<String>, lines: Vec<Value>) -> Self {
        Reason {
            lines,
            ..Reason::from(text.into())
        }
    }
}

impl From<String> for Reason {
    fn from(text: String) -> Self {
        Reason {
            text,
            ..Reason::default()
        }
    }
}

impl<'a> Ambiguity<'a> {
    /// One whose other readings cannot be checked.
    pub(super) fn unchecked(reason: Reason) -> Self {
        Ambiguity {
            readings: 0,
            ..Ambiguity::new(reason, || None)
        }
    }

    /// One with one other reading.
    pub(super) fn new(reason: Reason, read: impl Fn() -> Option<History> + 'a) -> Self {
        Ambiguity {
            reason,
            narrow: None,
            readings: 1,
            read: Box::new(move |_| read()),
            counts: |_| true,
            proof: Proof::Own(None),
        }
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
        let found = detect(history, options, &report);
        report = settle(history, report, found, &inner);
    }
    report
}

/// The report, unless another reading has another verdict.
pub(super) fn settle<'a>(
    history: &History,
    mut report: Report,
    found: impl IntoIterator<Item = Ambiguity<'a>>,
    check: Check,
) -> Report {
    for ambiguity in found {
        if ambiguity.readings == 0 {
            return withdraw(report, ambiguity.reason);
        }
        let objects = |other: &Report| other.verdict != report.verdict && (ambiguity.counts)(other);
        let explains = matches!(ambiguity.proof, Proof::Other(_));
        let mut last = None;
        for reading in 0..ambiguity.readings {
            let Some(mut read) = (ambiguity.read)(reading) else {
                continue;
            };
            if explains && !report.counterexample.is_empty() {
                read.set_derived_from(history);
            }
            let other = &*last.insert(check(&read, explains));
            if objects(other) {
                let changes = &|history: &History| objects(&check(history, false));
                let objection = Objection {
                    reading,
                    own: &report,
                    other,
                    changes,
                };
                let reason = ambiguity
                    .narrow
                    .map_or(ambiguity.reason, |it| it(&objection));
                return withdraw(report, reason);
            }
        }
        match (ambiguity.proof, last) {
            (Proof::Own(note), _) => report.notes.extend(note),
            (Proof::Other(note), Some(other))
                if note.is_none() || cited(&other) != cited(&report) =>
            {
                report = other;
                report.notes.extend(note);
            }
            (Proof::Other(_), _) => {}
        }
    }
    report
}

fn cited(report: &Report) -> Vec<u64> {
    let mut indexes: Vec<u64> = report.counterexample.iter().map(|op| op.index).collect();
    indexes.sort_unstable();
    indexes
}

/// A report without a verdict. It keeps only what holds in every reading.
pub(super) fn withdraw(report: Report, reason: Reason) -> Report {
    let mut unknown = Report {
        figures: report.figures,
        not_understood: report.not_understood,
        ..Report::unknown(&report.model, reason.text)
    };
    let kept = ["expected", SUGGESTED_INITIAL].map(|name| (name, report.details[name].clone()));
    let lines = (!reason.lines.is_empty()).then(|| (MAPPING_LINES, json!(reason.lines)));
    for (name, value) in kept.into_iter().chain(lines).chain(reason.detail) {
        if !value.is_null() {
            unknown.details[name] = value;
        }
    }
    unknown
}

pub(super) fn is_decided(report: &Report) -> bool {
    report.verdict != Verdict::Unknown
}

/// What keeps these reports from a verdict.
pub(crate) fn obstacles(reports: &[Report]) -> Obstacles {
    let mut obstacles = Obstacles::default();
    for report in reports.iter().filter(|it| !is_decided(it)) {
        let lines = report.details[MAPPING_LINES].as_array();
        obstacles.is_unexplained |= lines.is_none();
        obstacles.lines.extend(lines.into_iter().flatten().cloned());
    }
    obstacles
}
