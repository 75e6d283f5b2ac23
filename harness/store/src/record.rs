//! `run.json`: the metadata of a run, enough to understand it and to run it again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ordeal_checker::history::Process;
use ordeal_checker::transactions::NamedLevel;
use ordeal_checker::{Model, Verdict};
pub use ordeal_control::cluster::compose::Inputs;
use ordeal_control::names;
pub use ordeal_control::secrets::mask;
use ordeal_system::Node;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The contents of `run.json`. Fields that were added later have defaults, so that old runs can be
/// opened.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RunRecord {
    /// See [`FORMAT`](super::version::FORMAT).
    #[serde(default = "super::version::unnumbered")]
    pub format: u32,
    pub name: String,
    /// Path of the playbook.
    pub playbook: String,
    pub parameters: BTreeMap<String, String>,
    pub seed: u64,
    pub started: String,
    /// The wall-clock time that corresponds to time 0 of the history.
    #[serde(default)]
    pub history_began: Option<String>,
    /// The planned duration of the workloads.
    #[serde(default)]
    pub planned_seconds: f64,
    /// Name, file and parameters of the system.
    pub system: Value,
    /// Kinds of the workloads.
    pub workload: Vec<String>,
    /// How to check the history, workload by workload.
    pub parts: Vec<Part>,
    /// Selector, name and hosts of the cluster.
    pub cluster: Value,
    pub versions: BTreeMap<String, String>,
    /// How far each host's clock was ahead of this machine's at the start.
    #[serde(default)]
    pub clock_offsets_ms: BTreeMap<String, f64>,
    /// SHA-256 of each uploaded file.
    pub digests: BTreeMap<String, String>,
    pub phases: Phases,
    /// The violation that ended the run early.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_early: Option<String>,
    /// Set if another command started the run, such as `explain RUN: none`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<String>,
    /// The run whose violation it shrinks or retests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// Set if the run is part of a campaign.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mark: Option<Mark>,
}

impl RunRecord {
    /// The start in whole seconds: `2026-11-21 22:58:09`.
    pub fn started_utc(&self) -> String {
        let second = self.started.split(['.', 'Z']).next().unwrap_or_default();
        second.replace('T', " ")
    }

    /// How far the timestamps of a node are ahead. None if that was not measured.
    pub fn clock_offset_ms(&self, node: &str) -> Option<f64> {
        let measured = *self.clock_offsets_ms.get(Self::node_of_log(node))?;
        // The nodes of a lab share one clock, which is more exact than any measurement.
        let selector = self.cluster["selector"].as_str().unwrap_or_default();
        let is_lab = selector == "lab" || selector.starts_with("lab:");
        Some(if is_lab { 0.0 } else { measured })
    }

    /// The node in the name of a file in `logs/`.
    pub fn node_of_log(name: &str) -> &str {
        ordeal_control::daemon::Daemon::node_of_log(name)
    }
}

/// Names the nodes only if their versions differ.
fn versions_in_words(by_node: &BTreeMap<String, String>) -> Option<String> {
    let versions: BTreeSet<&String> = by_node.values().collect();
    if versions.len() < 2 {
        return versions.first().map(|version| (*version).clone());
    }
    let words = versions.iter().map(|version| {
        let nodes = by_node.keys().filter(|node| by_node[*node] == **version);
        format!("{version} ({})", names::join(nodes, " "))
    });
    Some(words.collect::<Vec<_>>().join(", "))
}

/// The contents of `setup.json`: the settings of a run, with their defaults filled in.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Setup {
    pub nodes: usize,
    /// As in a playbook.
    pub workloads: Vec<Value>,
    /// Each of the playbook's commands, in words.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub commands: Vec<String>,
    /// As in a playbook, with groups expanded. A fault's `entry` is a position in this list.
    pub faults: Vec<Value>,
    /// The program that has decided when these faults strike.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nemesis: Option<String>,
    /// True if `install.build` has made files of the system. The run keeps these files, but not their sources.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_built: bool,
    /// None if the system file has no `version`.
    pub servers: Option<ServerVersions>,
    /// The playbook's `about`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub about: String,
    /// The system file's `about`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub about_system: String,
    /// None for a run that did not record it.
    pub system: Option<StoredSystem>,
    /// Set if the nodes are services. The run then has their resolved file, too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compose: Option<Inputs>,
    /// What the copy of the services has reached outside, and how it has differed from the user's stack.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub compose_remarks: Vec<String>,
    /// The name of the run that this one repeats unchanged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeats: Option<String>,
    /// True if the system can trace its own messages.
    #[serde(default)]
    pub has_trace: bool,
    /// The files of the run that contain a secret, because a mask would break them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unmasked: BTreeSet<PathBuf>,
}

/// With the parameters in [`RunRecord::system`], all that the system was compiled from.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StoredSystem {
    /// The copy of its file, relative to the run's folder.
    pub file: PathBuf,
    pub nodes: Vec<Node>,
}

impl Setup {
    pub const FILE: &str = "setup.json";
    pub const COMPOSE_FILE: &str = "compose.yaml";

    /// True if the run's copy of the system file lacks a secret, so that it cannot be run.
    pub fn is_system_masked(&self, run: &Path) -> bool {
        self.system
            .as_ref()
            .is_some_and(|it| super::is_masked(&run.join(&it.file)))
    }

    /// None for a run that did not record it.
    pub fn read(run: &Path) -> Option<Setup> {
        super::read_json(&run.join(Self::FILE)).ok()
    }

    /// The version that the servers reported: `3.4.23`, or `3.4.23, at the end 3.4.23 (n1), 3.5.16 (n2)`.
    pub fn server_version(&self) -> Option<String> {
        let servers = self.servers.as_ref()?;
        let deployed = versions_in_words(&servers.deployed)?;
        Some(match versions_in_words(&servers.at_end) {
            Some(at_end) if at_end != deployed => format!("{deployed}, at the end {at_end}"),
            _ => deployed,
        })
    }
}

/// The versions that the servers reported, by node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerVersions {
    pub deployed: BTreeMap<String, String>,
    /// Empty unless a fault could change them.
    pub at_end: BTreeMap<String, String>,
    /// Why no server reported one.
    pub error: Option<String>,
}

/// The processes of one workload in a history, and what checks them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Part {
    /// The workload's kind.
    pub kind: String,
    /// The built-in model. None if only programs check the workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<Model>,
    /// The initial value for that model. Null is its default.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub initial: Value,
    /// The programs that check the workload, relative to the run's folder.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub programs: Vec<PathBuf>,
    /// The options of these programs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, Value>,
    /// The isolation level that transactions must satisfy. Defaults to that of the checker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub level: Option<NamedLevel>,
    /// The first of its slots.
    pub first: usize,
    /// The number of its slots.
    pub clients: usize,
    /// The number of slots in the run.
    pub all: usize,
    /// The reason why its history proves nothing about the system, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreliable: Option<String>,
    /// The clock uncertainty in each second of the history; empty until the run has ended. None if
    /// the recorded order alone decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncertainty_ns: Option<Vec<u64>>,
}

impl Part {
    /// True if one of its programs has the same name as this file.
    pub fn has_program(&self, file: &Path) -> bool {
        let mut programs = self.programs.iter();
        programs.any(|it| it.file_name() == file.file_name())
    }

    /// True if a process belongs to this workload. Its slot is its number modulo `all`.
    pub fn has(&self, process: Process) -> bool {
        let Process::Client(number) = process else {
            return false;
        };
        let slot = number as usize % self.all.max(1);
        (self.first..self.first + self.clients).contains(&slot)
    }
}

/// The position of a run in a campaign.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    pub campaign: String,
    /// Number of this run, from 1.
    pub number: usize,
    /// Number of runs in the campaign.
    pub of: usize,
    /// Values of the campaign's axes for this run.
    pub labels: BTreeMap<String, String>,
    /// Digest of the playbook and the system file.
    #[serde(default)]
    pub plan: String,
    #[serde(default = "valid")]
    pub expected: Verdict,
    /// A regular expression that one of the violations must match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub symptom: Option<String>,
}

fn valid() -> Verdict {
    Verdict::Valid
}

/// A line of `gauges.jsonl`: the gauges and the leader that a node reported.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// Nanoseconds since the start of the run.
    pub time: u64,
    /// The time until the node answered. It had this status at some instant in between.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub took_ns: Option<u64>,
    pub node: String,
    #[serde(default = "yes", skip_serializing_if = "Clone::clone")]
    pub answered: bool,
    /// The leader that this node knows. With several groups, that of the first one that it belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Set if the node belongs to several groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Groups>,
    #[serde(default)]
    pub gauges: BTreeMap<String, f64>,
}

/// The number of groups, and of those that a node leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Groups {
    pub all: usize,
    pub led: usize,
}

fn yes() -> bool {
    true
}

/// A line of `members.jsonl`: the cluster's configuration from this time on.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Membership {
    /// Nanoseconds since the start of the run.
    pub time: u64,
    pub voters: BTreeSet<String>,
    pub learners: BTreeSet<String>,
}

/// A line of `messages.jsonl`: a message that a node sent, or an event on that node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Message {
    /// Nanoseconds since the start of the run.
    pub time: u64,
    pub node: String,
    /// The receiver. None for an event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// When the receiver processed it. None if it was lost, and for captured packets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub received: Option<u64>,
    pub kind: String,
    pub text: String,
    /// Set if the node took the role `kind` in this term.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
}

/// A line of `commands.jsonl`: a line of a command's output, or the end of one of its runs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CommandLine {
    /// Nanoseconds since the start of the run.
    pub time: u64,
    pub command: String,
    /// The number of the command's run, from 1.
    pub turn: u64,
    pub text: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<CommandEnd>,
}

impl CommandLine {
    pub const FILE: &str = "commands.jsonl";
}

/// The end of one run of a command.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CommandEnd {
    pub start_ns: u64,
    /// `passed`, `failed`, `tolerated`, `timed out`, `killed` or `stopped`.
    pub outcome: String,
}

/// The phases of a run, in order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Phases(pub Vec<Phase>);

/// A phase of a run. Times are nanoseconds since its start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Phase {
    pub name: String,
    pub start_ns: u64,
    pub end_ns: u64,
}

impl Phases {
    /// Ends the current phase and starts the next.
    pub fn enter(&mut self, name: &str, now_ns: u64) {
        self.end(now_ns);
        self.0.push(Phase {
            name: name.into(),
            start_ns: now_ns,
            end_ns: now_ns,
        });
    }

    /// Ends the current phase.
    pub fn end(&mut self, now_ns: u64) {
        if let Some(last) = self.0.last_mut() {
            last.end_ns = now_ns;
        }
    }

    /// How long the clients worked, without the final reads.
    pub fn working_seconds(&self) -> f64 {
        let end_ns = self.0.last().map_or(0, |phase| phase.end_ns);
        self.final_reads_ns().unwrap_or(end_ns) as f64 / 1e9
    }

    /// When the clients stopped and only the final reads were left.
    pub fn final_reads_ns(&self) -> Option<u64> {
        let last = self.0.iter().find(|phase| phase.name == "final")?;
        Some(last.start_ns)
    }
}
