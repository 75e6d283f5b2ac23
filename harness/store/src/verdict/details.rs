//! What the harness notes in the `details` of a report or of an anomaly.
//!
//! The checker's types keep these as untyped fields, and never read them. Only this module knows the keys.

use std::collections::BTreeSet;

use ordeal_checker::findings::Example;
use ordeal_checker::{Anomaly, Report};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const PROGRAM_FAILED: &str = "program_failed";
const EXIT_NS: &str = "exit_ns";
const INCIDENTS: &str = "incidents";
const UNDECIDED: &str = "undecided_incidents";

/// Something that the harness saw on some nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NodeEvidence {
    /// Empty if it is about the whole cluster.
    pub nodes: Vec<String>,
    /// What was seen, and why it counts or not.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sentences: Vec<String>,
    /// The lines of the node's log that show it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<String>,
}

impl NodeEvidence {
    pub fn on(nodes: &[String]) -> NodeEvidence {
        NodeEvidence {
            nodes: nodes.to_vec(),
            ..NodeEvidence::default()
        }
    }

    /// The steps of an explanation.
    pub fn steps(&self) -> Vec<String> {
        let quoted = self.log.iter().map(|line| format!("log: {line}"));
        self.sentences.iter().cloned().chain(quoted).collect()
    }
}

/// One of the crashes or failed recoveries that make a property invalid or unknown.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Incident {
    /// What the node does, such as `crashes`, `exits` or `does not start`.
    pub behaviour: String,
    /// The title of the server's own error, or else its signal.
    pub error: Option<String>,
    /// True if `error` has the server's own words.
    #[serde(default)]
    pub is_own_error: bool,
    /// The other titles that earlier releases give that error.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub former_errors: BTreeSet<String>,
    /// A time by which it had happened.
    pub time_ns: Option<u64>,
    #[serde(default)]
    pub evidence: NodeEvidence,
    /// The steps of its evidence.
    pub explanation: Vec<String>,
}

impl Incident {
    /// Those that are violations.
    pub fn all(report: &Report) -> Vec<Incident> {
        Incident::noted_under(INCIDENTS, report)
    }

    /// Those that no fault explains for certain, and that prove no bug.
    pub fn undecided(report: &Report) -> Vec<Incident> {
        Incident::noted_under(UNDECIDED, report)
    }

    fn noted_under(key: &str, report: &Report) -> Vec<Incident> {
        let noted = report.details.other.get(key).unwrap_or(&Value::Null);
        Vec::deserialize(noted).unwrap_or_default()
    }

    pub fn note_in(all: Vec<Incident>, report: &mut Report) {
        Incident::note_under(INCIDENTS, all, report);
    }

    /// Leaves out the errors that are already noted as violations.
    pub fn note_undecided_in(mut all: Vec<Incident>, report: &mut Report) {
        let violations = Incident::all(report);
        all.retain(|own| violations.iter().all(|it| it.error != own.error));
        Incident::note_under(UNDECIDED, all, report);
    }

    /// Notes the first incident of each kind, in order of time.
    fn note_under(key: &str, mut all: Vec<Incident>, report: &mut Report) {
        all.sort_by_key(|it| it.time_ns.unwrap_or(u64::MAX));
        let mut distinct: Vec<Incident> = Vec::new();
        for mut next in all {
            next.former_errors
                .retain(|it| Some(it) != next.error.as_ref());
            match distinct
                .iter_mut()
                .find(|it| it.behaviour == next.behaviour && it.error == next.error)
            {
                Some(first) => first.former_errors.extend(next.former_errors),
                None => distinct.push(next),
            }
        }
        if !distinct.is_empty() {
            report.details.other.insert(key.to_owned(), json!(distinct));
        }
    }
}

/// When a violation that is not in the history was seen, and by whom.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Sighting {
    pub time_ns: u64,
    /// The node or the command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// When the command began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since_ns: Option<u64>,
}

impl Sighting {
    pub fn of(anomaly: &Anomaly) -> Option<Sighting> {
        Sighting::deserialize(json!(anomaly.details)).ok()
    }
}

impl From<Sighting> for Example {
    fn from(sighting: Sighting) -> Example {
        serde_json::from_value(json!(sighting)).expect("every object is an example")
    }
}

/// Why a report has its verdict, where its reason is not enough for the harness.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ground {
    /// The user's program that was to decide has failed.
    ProgramFailed,
    /// A crash, with the time of the daemon's exit if there was one.
    Crash { exit_ns: Option<u64> },
}

impl Ground {
    pub fn of(report: &Report) -> Option<Ground> {
        let noted = &report.details.other;
        if noted.get(PROGRAM_FAILED).is_some_and(|it| it == true) {
            return Some(Ground::ProgramFailed);
        }
        let exit_ns = noted.get(EXIT_NS)?.as_u64();
        Some(Ground::Crash { exit_ns })
    }

    pub fn note_in(self, report: &mut Report) {
        let (key, value) = match self {
            Ground::ProgramFailed => (PROGRAM_FAILED, true.into()),
            Ground::Crash { exit_ns } => (EXIT_NS, exit_ns.into()),
        };
        report.details.other.insert(key.to_owned(), value);
    }
}
