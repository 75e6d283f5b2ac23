//! Playbooks: the YAML files that describe a run.
//!
//! The types here define the format, and the JSON Schema for editors is generated from them.
//! [`load()`] reads a file, replaces its parameters and checks the result.
//!
//! This crate is internal to `ordeal`: any release may change its API.

#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the output is closed"
)]

pub mod bundle;
mod call_event;
mod cast;
mod commands;
mod condition;
mod entry;
mod expect;
mod faults;
pub mod lint;
mod load;
pub mod matrix;
pub mod named;
mod nemesis_program;
pub mod operations;
mod parameters;
pub mod programs;
mod rows;
pub mod scenes;
pub mod schema;
pub mod short_form;
mod system_ref;

use std::collections::BTreeMap;
use std::time::Duration;

use ordeal_system::workload::Load;
use ordeal_yaml::units::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use call_event::CallEvent;
pub use cast::Cast;
pub use commands::{TestCommand, Timing};
pub use condition::Until;
pub use entry::{Cue, FaultEntry, When};
pub use expect::{Availability, Expect, ExpectedAssertions, MinimumOk, Required, Tolerance, While};
pub use faults::Faults;
pub use lint::FAULTS_MAX;
pub use lint::{check_entries, check_faults};
pub use load::{Loaded, load, parse, peek};
pub use nemesis_program::NemesisProgram;
pub use parameters::Scalar;
pub use system_ref::{SystemRef, system_parameters};

/// A run: the system under test, its workloads, the faults, and the coverage that is expected.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Playbook {
    /// A short name, used in the name of the run's folder.
    pub name: String,
    /// The purpose of this playbook, and what to look at while it runs.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub about: String,
    /// Other playbooks that supply the keys missing here. The first with a key wins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub include: Vec<String>,
    /// Parameters with their defaults. `${name}` is replaced by the value anywhere in the playbook,
    /// and `--set name=value` overrides it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, Scalar>,
    /// Names of parameters whose values are masked wherever they are shown or stored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    /// The system under test.
    pub system: SystemRef,
    /// The number of nodes in the cluster.
    #[serde(default = "five")]
    pub nodes: usize,
    /// The number of nodes that form the initial cluster. The others start and wait until a
    /// `membership` fault adds them. Defaults to all nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founders: Option<usize>,
    /// The seed of the operations and the schedule of faults. Defaults to a random one for each
    /// run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
    /// The duration of each part of the run.
    #[serde(default)]
    pub time: Time,
    /// The operations that clients send. A playbook needs these, `commands`, or both.
    #[serde(default)]
    pub workloads: Vec<Load>,
    /// Programs that test the cluster, such as an application's integration tests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub commands: Vec<TestCommand>,
    /// The system makes assertions with Antithesis' SDKs, so a run without any is unknown. Those that fail always count.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub assertions: bool,
    /// Hosts that run the clients, for more load than one machine can generate. By default, the clients
    /// run where `ordeal` does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub client_hosts: Vec<String>,
    /// The faults and their schedules: a list, or a group such as `standard`.
    #[serde(default, skip_serializing_if = "Faults::is_empty")]
    pub faults: Faults,
    /// A program that decides when the faults without a schedule begin and end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nemesis: Option<NemesisProgram>,
    /// Situations to bring about after these faults, such as `snapshot` or `election`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scenes: Vec<String>,
    /// The maximum number of faults at the same time.
    #[serde(default = "one")]
    pub faults_at_once: usize,
    /// Record the messages between nodes, and show them in the report.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub flight_recorder: bool,
    /// The coverage that the run needs for a meaningful verdict.
    #[serde(default)]
    pub expect: Expect,
}

impl Playbook {
    /// A playbook without workloads and faults, and with the defaults of all other keys.
    pub fn new(name: &str, system: SystemRef, nodes: usize) -> Playbook {
        Playbook {
            name: name.to_owned(),
            about: String::new(),
            include: Vec::new(),
            parameters: BTreeMap::new(),
            secrets: Vec::new(),
            system,
            nodes,
            founders: None,
            seed: None,
            time: Time::default(),
            workloads: Vec::new(),
            commands: Vec::new(),
            assertions: false,
            client_hosts: Vec::new(),
            faults: Faults::default(),
            nemesis: None,
            scenes: Vec::new(),
            faults_at_once: one(),
            flight_recorder: false,
            expect: Expect::default(),
        }
    }
}

fn five() -> usize {
    5
}

fn one() -> usize {
    1
}

/// The duration of each part of a run. A part lasts longer while its goals are not met.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Time {
    /// Clients run without faults.
    pub before: Span,
    /// Clients run while faults are installed and healed.
    pub during: Span,
    /// Clients run after all faults are healed. Recovery is measured from the start of this part.
    pub after: Span,
}

impl Default for Time {
    fn default() -> Self {
        Time {
            before: Span::seconds(3),
            during: Span::seconds(20),
            after: Span::seconds(5),
        }
    }
}

impl Time {
    /// How much longer a part may last to meet its goals. A part without any time gets none.
    pub fn overtime(part: Span) -> Duration {
        if part.0.is_zero() {
            return Duration::ZERO;
        }
        part.0
            .clamp(Duration::from_secs(10), Duration::from_secs(60))
    }

    pub fn total(&self) -> Span {
        Span(self.before.0 + self.during.0 + self.after.0)
    }
}
