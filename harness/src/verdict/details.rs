//! What the harness notes in the `details` of a report or of an anomaly.
//!
//! The checker's types keep these as JSON, which is also how they are stored. Only this module knows the keys.

use ordeal_checker::{Anomaly, Report};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const PROGRAM_FAILED: &str = "program_failed";
const EXIT_NS: &str = "exit_ns";
const INCIDENTS: &str = "incidents";

/// One of the crashes or failed recoveries that make a property invalid.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Incident {
    /// What the node does: `crashes` or `does not start`.
    pub(crate) behaviour: String,
    /// The title of the server's own error, or else its signal.
    pub(crate) error: Option<String>,
    /// A time by which it had happened.
    pub(crate) time_ns: Option<u64>,
    /// Its part of the property's explanation.
    pub(crate) explanation: Vec<String>,
}

impl Incident {
    pub(crate) fn all(report: &Report) -> Vec<Incident> {
        Vec::deserialize(&report.details[INCIDENTS]).unwrap_or_default()
    }

    /// Notes the first incident of each kind, in order of time.
    pub(crate) fn note_in(mut all: Vec<Incident>, report: &mut Report) {
        let mut seen = std::collections::BTreeSet::new();
        all.sort_by_key(|it| it.time_ns.unwrap_or(u64::MAX));
        all.retain(|it| seen.insert((it.behaviour.clone(), it.error.clone())));
        if !all.is_empty() {
            report.details[INCIDENTS] = json!(all);
        }
    }
}

/// When a violation that is not in the history was seen, and by whom.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sighting {
    pub(crate) time_ns: u64,
    /// The node or the command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) source: Option<String>,
    /// When the command began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) since_ns: Option<u64>,
}

impl Sighting {
    pub(crate) fn of(anomaly: &Anomaly) -> Option<Sighting> {
        Sighting::deserialize(&anomaly.details).ok()
    }
}

impl From<Sighting> for Value {
    fn from(sighting: Sighting) -> Value {
        json!(sighting)
    }
}

/// Why a report has its verdict, where its reason is not enough for the harness.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ground {
    /// The user's program that was to decide has failed.
    ProgramFailed,
    /// A crash, with the time of the daemon's exit if there was one.
    Crash { exit_ns: Option<u64> },
}

impl Ground {
    pub(crate) fn of(report: &Report) -> Option<Ground> {
        if report.details[PROGRAM_FAILED] == true {
            return Some(Ground::ProgramFailed);
        }
        let exit_ns = report.details.get(EXIT_NS)?.as_u64();
        Some(Ground::Crash { exit_ns })
    }

    pub(crate) fn note_in(self, report: &mut Report) {
        match self {
            Ground::ProgramFailed => report.details[PROGRAM_FAILED] = true.into(),
            Ground::Crash { exit_ns } => report.details[EXIT_NS] = exit_ns.into(),
        }
    }
}
