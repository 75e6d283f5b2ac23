//! A property of a run: its kind, its verdict, and what the harness saw on the nodes.

use ordeal_checker::{Anomaly, Report, Verdict};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::details::{Ground, NodeEvidence, Sighting};
use super::gaps::Gap;
use super::{
    ASSERTIONS, AVAILABILITY, COMMAND, CRASHES, DaemonExit, INVARIANTS, RECOVERY, REPLICAS,
};

/// A property that was checked.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Self")]
#[schemars(rename = "Property")]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Property {
    #[serde(default)]
    pub kind: PropertyKind,
    pub name: String,
    /// The kind of the workload whose history it is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<String>,
    /// The consistency level that was checked, if its model has levels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub level: Option<String>,
    /// `valid`, `invalid` or `unknown`.
    #[schemars(with = "String")]
    pub verdict: Verdict,
    /// Why the property does not hold or could not be decided. Empty if it holds.
    pub reason: String,
    /// True if it is unknown because the daemons or the harness had to wait for their machine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_due_to_load: bool,
    /// True if it is valid because the playbook allows what was found.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_waived: bool,
    /// True if another property has the cause of its violation, so that it is no finding of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_symptom: bool,
    /// True if a release up to 0.3 has checked its history. Its proof need not be the earliest.
    #[serde(skip)]
    pub is_of_earlier_release: bool,
    /// What the harness saw on the nodes, the most important first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evidence: Vec<NodeEvidence>,
    /// What its check has lacked. [`Results`](super::Results) take these over.
    #[serde(skip)]
    pub gaps: Vec<Gap>,
    /// The checker's report, as `ordeal check --json` prints it.
    #[schemars(with = "Value")]
    pub report: Report,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PropertyKind {
    /// The history of a workload fits its model.
    #[default]
    Workload,
    /// No daemon crashes.
    Crashes,
    /// Every member serves again after the faults.
    Recovery,
    /// Nodes at the same position of the log have the same data.
    Replicas,
    /// The nodes maintain Raft's invariants.
    Invariants,
    /// Writes succeed as the playbook or the system file promises.
    Availability,
    /// The cluster has stalled, and no promise covers that.
    Progress,
    /// No assertion of a daemon, a client or a command fails.
    Assertions,
    /// A command of the playbook passes.
    Command,
}

impl PropertyKind {
    /// The names of the harness's own properties are reserved: no workload has one.
    pub fn of(name: &str, report: &Report) -> PropertyKind {
        match name {
            CRASHES => PropertyKind::Crashes,
            RECOVERY => PropertyKind::Recovery,
            REPLICAS => PropertyKind::Replicas,
            INVARIANTS => PropertyKind::Invariants,
            AVAILABILITY => PropertyKind::Availability,
            ASSERTIONS => PropertyKind::Assertions,
            _ if report.model == COMMAND => PropertyKind::Command,
            _ => PropertyKind::Workload,
        }
    }

    /// True if each of its anomalies is a violation of its own. In a history, the later ones are usually symptoms of
    /// the first.
    pub fn has_independent_anomalies(self) -> bool {
        matches!(self, PropertyKind::Invariants | PropertyKind::Assertions)
    }
}

/// A violation that the harness observed on the nodes, rather than in the history.
#[derive(Debug, Default)]
pub struct Violation {
    pub name: &'static str,
    pub description: String,
    /// The nodes whose state shows it.
    pub nodes: Vec<String>,
    /// When it was proven, in nanoseconds since the start of the run.
    pub time_ns: u64,
}

impl Property {
    pub fn new(name: &str, verdict: Verdict, reason: Option<String>) -> Property {
        let mut report = Report::new(name, verdict);
        report.reason = reason;
        Property::from_report(name, report)
    }

    pub fn from_report(name: &str, report: Report) -> Property {
        Property {
            kind: PropertyKind::of(name, &report),
            name: name.into(),
            workload: None,
            level: None,
            is_due_to_load: false,
            is_waived: false,
            is_symptom: false,
            is_of_earlier_release: false,
            evidence: Vec::new(),
            gaps: Vec::new(),
            verdict: report.verdict,
            reason: report.reason.clone().unwrap_or_default(),
            report,
        }
    }

    /// A property that holds if there are no violations.
    pub fn observed(name: &str, violations: &[Violation]) -> Property {
        if violations.is_empty() {
            return Property::new(name, Verdict::Valid, None);
        }
        let anomalies = violations.iter().map(|violation| Anomaly {
            name: violation.name.into(),
            count: 1,
            is_minimum: true,
            explanation: vec![violation.description.clone()],
            ops: Vec::new(),
            details: Sighting {
                time_ns: violation.time_ns,
                ..Sighting::default()
            }
            .into(),
        });
        let mut descriptions: Vec<&str> = violations.iter().map(|it| &*it.description).collect();
        // One observation can break several rules.
        descriptions.dedup();
        let mut property = Property::new(name, Verdict::Invalid, Some(descriptions.join("; ")));
        property.report.anomalies = anomalies.collect();
        let on_nodes = violations.iter().filter(|it| !it.nodes.is_empty());
        property.evidence = on_nodes.map(|it| NodeEvidence::on(&it.nodes)).collect();
        property
    }

    /// Sets the evidence, and explains the verdict with it.
    pub fn explain_with(&mut self, evidence: Vec<NodeEvidence>) {
        self.report.explanation = evidence.iter().flat_map(NodeEvidence::steps).collect();
        self.evidence = evidence;
    }

    /// Records that it was only checked in part.
    pub fn add_gap(&mut self, cause: String, next_step: &str) {
        self.gaps.push(Gap::of_check(&self.name, cause, next_step));
    }

    /// Notes that the playbook allows what was found, with this key of `expect`.
    pub fn note_waiver(&mut self, key: &str) {
        self.is_waived = true;
        let note = format!("waived by the playbook, with `expect: {{{key}: allowed}}`");
        self.report.notes.push(note);
    }

    /// The exit that decided the property [`CRASHES`]. Old runs do not record it; for them, this is
    /// the only exit of the node, if it had just one.
    pub fn cited_exit<'a>(&self, exits: &'a [DaemonExit]) -> Option<&'a DaemonExit> {
        let is_cited = |exit: &&DaemonExit| self.nodes().any(|node| *node == exit.node);
        let mut exits = exits.iter().filter(is_cited);
        match Ground::of(&self.report) {
            Some(Ground::Crash { exit_ns }) => exits.find(|exit| exit_ns == Some(exit.time_ns)),
            _ => exits.next().filter(|_| exits.next().is_none()),
        }
    }

    /// The nodes of its most important evidence.
    pub fn nodes(&self) -> impl Iterator<Item = &String> {
        self.evidence.iter().take(1).flat_map(|it| &it.nodes)
    }

    /// The log lines of its most important evidence.
    pub fn log(&self) -> &[String] {
        self.evidence.first().map_or(&[], |it| &it.log)
    }

    /// True if the harness observed it on the nodes, so that it does not depend on the history.
    pub fn is_observed(&self) -> bool {
        self.kind != PropertyKind::Workload
    }

    /// True if it can be violated whether or not the clients work.
    pub fn needs_no_clients(&self) -> bool {
        use PropertyKind::{Assertions, Crashes, Invariants, Replicas};
        matches!(self.kind, Crashes | Invariants | Replicas | Assertions)
    }

    /// True if the user's own programs decided it: by their assertions, or by an exit code.
    pub fn is_reported(&self) -> bool {
        matches!(self.kind, PropertyKind::Assertions | PropertyKind::Command)
    }
}
