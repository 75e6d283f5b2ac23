//! The format of a system file.

mod argument;
pub(crate) mod backup;
mod client;
pub(crate) mod extends;
mod faults;
pub(crate) mod find;
pub(crate) mod groups;
mod messages;
pub(crate) mod origin;
pub(crate) mod parameters;
pub(crate) mod promises;
pub(crate) mod roles;
mod run_as;
pub(crate) mod tls;

use std::collections::BTreeMap;
use std::time::Duration;

use ordeal_yaml::units::Span;
use schemars::JsonSchema;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{MapAccess, SeqAccess};
use serde::{Deserialize, Serialize};

pub use self::argument::Argument;
pub(crate) use self::client::{ClientDefinition, ExecDefinition, Operation, Rule};
pub(crate) use self::messages::Messages;

/// The system under test.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Definition {
    /// The system that this file changes: a name, or a path that ends in `.yaml`. Maps are merged, and
    /// `null` removes a key. A list replaces the inherited one, for which the item `...` stands.
    pub extends: Option<String>,
    pub name: String,
    /// A short description.
    #[serde(default)]
    pub about: String,
    /// Parameters and their defaults. A playbook overrides them with `system: {with: …}`.
    #[serde(default)]
    pub parameters: BTreeMap<String, serde_json::Value>,
    /// Names of parameters whose values are masked wherever they are shown or stored.
    #[serde(default)]
    pub secrets: Vec<String>,
    #[serde(default)]
    pub install: Install,
    /// Files written on each node before the start, as path → template of the content.
    #[serde(default)]
    pub files: BTreeMap<String, String>,
    /// The file for a random secret that all nodes of the cluster share, readable by root only. Nodes
    /// that join later get the same one.
    pub secret: Option<String>,
    /// Data folders, created and emptied before the run. Templates can use the parameters.
    #[serde(default)]
    pub data: Vec<String>,
    /// Commands run on each node, in order, before the daemon starts.
    #[serde(default)]
    pub prepare: Vec<Vec<Argument>>,
    /// The program that each node runs. Without any, the nodes are the services of the Compose file that
    /// `--on` names.
    pub daemon: Option<DaemonDefinition>,
    /// The user that runs the daemons, the probes, `init`, `settle`, the chores and the changes of members. The default is root, which
    /// always runs `prepare`, `faults` and `backup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_as: Option<run_as::RunAs>,
    /// For a cluster whose first node starts alone, and is joined by the others: each node gets its first start when the
    /// one before it is ready.
    #[serde(default)]
    pub start_in_turn: bool,
    /// Instead of `daemon`: several programs, on the same nodes or on different ones. They start in this
    /// order.
    #[serde(default)]
    pub roles: roles::Roles,
    /// The names, addresses and subnets that the services of a Compose file may reach outside their copy, each with or
    /// without `:PORT`. Without this key, they reach nothing. They never reach this machine or its other containers.
    pub outside: Option<Vec<String>>,
    /// The certificates for `https` addresses.
    pub tls: Option<tls::TlsDefinition>,
    /// Checks if a node is ready for clients.
    pub ready: Probe,
    /// Asks a node for the version of its server. Reports name it.
    pub version: Option<Probe>,
    /// Commands run on each node once it is ready.
    #[serde(default)]
    pub settle: Vec<Vec<Argument>>,
    /// Commands that run once for the cluster, on its first node.
    #[serde(default)]
    pub once: Once,
    /// Asks a node for the leader, or for a list with the leader of each group.
    pub leader: Option<Probe>,
    /// For a sharded system: which groups exist, their nodes and leaders, and which one has a key.
    pub groups: Option<groups::GroupsDefinition>,
    /// Asks a node for its position in the log, and for a hash of its data at that position, as a list of
    /// two. After a run, nodes at the same position must have the same hash.
    pub state: Option<Probe>,
    /// The evidence on which the operator's commands judge a cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<HealthDefinition>,
    /// How `ordeal cluster backup` and `restore` copy the data.
    pub backup: Option<backup::BackupDefinition>,
    /// Asks a node for its Raft state. The protocol's invariants are then checked during every run.
    pub raft: Option<RaftDefinition>,
    /// Metrics that are read from each node once a second. `until: caught-up n2` uses `applied`,
    /// the node's position in the log.
    pub gauges: Option<Gauges>,
    /// How to read and change the cluster's membership, if the system supports it.
    pub members: Option<MembersDefinition>,
    /// How the nodes talk to each other, for faults and conditions on messages.
    pub messages: Option<Messages>,
    /// Faults of this system, by name. A playbook uses them with `command: NAME`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub faults: BTreeMap<String, faults::FaultDefinition>,
    /// Maintenance that must not change what clients see, by name: compacting, taking a snapshot. Each is a
    /// list of requests or commands. Their templates can use `json` and `text` of the response before.
    #[serde(default)]
    pub chores: BTreeMap<String, Vec<Query>>,
    /// What the system claims, for `ordeal hunt --system` and `ordeal sweep --system`.
    #[serde(default)]
    pub promises: promises::Promises,
    pub client: ClientDefinition,
    /// The request and the outcome rules of each operation. `workload.operation` overrides
    /// `operation` for one workload.
    pub operations: BTreeMap<String, Operation>,
}

impl Definition {
    /// True if the file says how to find the leader, or that of each group.
    pub fn has_leader(&self) -> bool {
        self.leader.is_some() || self.groups.is_some()
    }

    /// True if each group has nodes of its own, so that a majority of the cluster means nothing.
    pub fn is_sharded(&self) -> bool {
        self.groups.as_ref().is_some_and(|it| it.nodes.is_some())
    }

    /// The timeout of each `prepare` and `settle` command.
    pub(crate) fn setup_timeout(&self) -> Duration {
        self.ready.within.0.max(half_a_minute().0)
    }
}

/// Commands that run only on the first node that serves clients.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Once {
    /// Commands run after all nodes are prepared, before any daemon starts.
    pub prepare: Vec<Vec<Argument>>,
    /// Commands run when all daemons are started, before they are ready and before there is a leader.
    /// Each is repeated until it succeeds, for as long as a node may take to become ready.
    pub init: Vec<Vec<Argument>>,
    /// Commands run when all nodes are ready and settled. If the system file has `leader`, templates
    /// can use `leader`, a node.
    pub settle: Vec<Vec<Argument>>,
    /// How often to deploy again from the start if `settle` fails. For clusters that do not always form.
    pub redeploy: u8,
}

/// The software to install on each node.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Install {
    /// The servers to fetch, each with the places that it can come from. In templates, `sources.NAME` is
    /// its folder on the nodes, or none if nothing is fetched.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub sources: BTreeMap<String, Vec<origin::Origin>>,
    /// How to build the files to copy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build: Option<Build>,
    /// Files and folders to copy.
    pub upload: Vec<Upload>,
    /// Required Debian packages, as package → a program that it provides, or the path of a file.
    pub packages: BTreeMap<String, String>,
}

/// Builds files on the harness' machine, before each run.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Build {
    /// Debian packages that the commands need, as in `install`.
    pub packages: BTreeMap<String, String>,
    /// The commands. They run in the folder of the system file.
    pub commands: Vec<Vec<Argument>>,
    /// An expression. Nothing is built if it is false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when: Option<String>,
}

/// A file or a folder to copy to each node.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Upload {
    /// A path, or a program name to look up next to `ordeal` and in the PATH.
    pub from: String,
    /// The path on the node. A folder replaces the one that is there.
    pub to: String,
    /// A package of any Debian release, such as `etcd-server/trixie`. It is unpacked, not installed,
    /// and `from` is a path in it.
    pub package: Option<String>,
    /// An expression. The file is left out if it is false.
    pub when: Option<String>,
    /// Permissions in octal. The files in a folder keep their own.
    #[serde(default = "executable")]
    pub mode: String,
}

fn executable() -> String {
    "755".into()
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DaemonDefinition {
    /// The command and its arguments, without shell expansion.
    pub argv: Vec<Argument>,
    /// Environment variables.
    #[serde(default)]
    pub env: BTreeMap<String, String>,
    /// The file for its output.
    pub log: String,
    /// The logs that it writes by itself. They are kept and searched for crashes like `log`. A `*` in the name of a file
    /// matches any text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_logs: Vec<String>,
    /// Strings in the log that indicate a crash, in addition to panics, assertions and
    /// sanitizer errors.
    #[serde(default)]
    pub crash_log: Vec<String>,
    /// Strings with which the daemon logs that it was told to stop. In an operated cluster, it then stays down whatever its
    /// exit code.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stop_log: Vec<String>,
    /// True if it exits by design, and relies on a supervisor such as systemd to start it again. Ordeal then does that after each exit
    /// that is no crash, and does not hold the exit against it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub supervised: bool,
    /// The environment variable that tells the daemon where to write its message trace. It is set
    /// for runs with the flight recorder.
    pub trace: Option<String>,
    /// For an operated cluster on SSH hosts: an account that is created, and gets the data and the secret.
    /// The daemon starts as root, finds the name in `ORDEAL_DAEMON_USER`, and must switch to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
}

/// A check that sends an HTTP request to a node, or runs a command on it.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Probe {
    pub http: Option<Request>,
    /// A command run over SSH. Its output is available as `text`, and as `json` if it is JSON.
    pub command: Option<Vec<Argument>>,
    /// An expression for the result: a boolean for `ready`, a text for `version`, a node's name or id
    /// for `leader`, or a list of them in the same order on every node.
    pub answer: String,
    /// For `ready`: how long a node may take to start, and to recover after the faults. Each `prepare`
    /// and `settle` command gets the same time, and at least 30 s.
    #[serde(default = "half_a_minute")]
    pub within: Span,
}

/// A request to a node, and the metrics to read from the response.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Gauges {
    pub http: Option<Request>,
    /// A command on the node, instead of `http`.
    pub command: Option<Vec<Argument>>,
    /// The name of each metric, and the expression for its value.
    pub answers: BTreeMap<String, String>,
}

/// Probes that are harmless on a cluster in service.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HealthDefinition {
    /// Asks a node why it cannot write, as a list of texts. A node with an alarm does not count towards the quorum.
    pub alarms: Option<Probe>,
    /// Sends a request through the log that changes no data. The answer is true if it was committed. Without it,
    /// the data of a removed member is set aside instead of deleted.
    pub commit: Option<Probe>,
    /// Asks a node for the index of the last log entry that it has stored. Only the members that store the entry of `commit` count.
    pub stored: Option<Probe>,
    /// Like the system's `state`, for `ordeal cluster health`.
    pub state: Option<Probe>,
}

/// A request for a node's Raft state. The node's own process must answer it, with values that were
/// all read at one instant.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RaftDefinition {
    /// An expression over the parameters and `nodes`. The section is ignored if it is false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when: Option<Condition>,
    pub http: Option<Request>,
    /// A command on the node, instead of `http`. It cannot show that two answers came from one process, so the rules
    /// about a running node are not checked.
    pub command: Option<Vec<Argument>>,
    /// An expression for a list with one item for each Raft group, in the same order on every node.
    pub groups: String,
    /// Expressions for `term` and for the other known values. `item` is the group.
    pub answers: BTreeMap<String, String>,
}

fn half_a_minute() -> Span {
    Span::seconds(30)
}

/// Requests to read and change the membership. Changes are sent to the leader, or to another voter if the
/// system has no leader.
///
/// Besides `node` and `nodes`, templates can use `target`, the node to change, `other`, the node
/// that `replace` removes, and `json`, the leader's response to `view`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct MembersDefinition {
    /// Reads the membership from a node.
    pub view: ViewDefinition,
    /// When to start the nodes that are not initial members.
    #[serde(default)]
    pub starts: Starts,
    /// Adds the target as a voter, even if it does not have the log yet.
    pub add: Option<Query>,
    /// Adds the target as a learner, which receives the log but does not vote.
    pub add_learner: Option<Query>,
    /// Turns the target from a learner into a voter.
    pub promote: Option<Query>,
    /// Turns the target from a voter into a learner.
    pub demote: Option<Query>,
    /// Removes the target.
    pub remove: Option<Query>,
    /// Promotes the target, a learner, and removes `other` in a single step.
    pub replace: Option<Query>,
    /// Transfers leadership to the target.
    pub transfer: Option<Query>,
    /// Lets the target vote again after it has lost its data.
    pub readmit: Option<Query>,
    /// Gives the target a new address. `other` is the same node with its old one.
    pub readdress: Option<Query>,
    /// True if the system refuses new members while a voter is down.
    #[serde(default)]
    pub adds_only_when_healthy: bool,
    /// The greatest number of learners that the system accepts.
    pub learners_max: Option<usize>,
    /// An expression over the response that is true if a rejected change may be retried. Statuses
    /// 409, 421, 429 and 5xx are always retried.
    pub again: Option<String>,
    /// The timeout until all nodes report the change.
    #[serde(default = "half_a_minute")]
    pub within: Span,
}

/// An HTTP request to a node, or a command on it.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum Query {
    Http(Request),
    Command(Vec<Argument>),
}

impl Query {
    pub(crate) fn one_of(
        http: Option<&Request>,
        command: Option<&Vec<Argument>>,
    ) -> Result<Query, String> {
        match (http, command) {
            (Some(request), None) => Ok(Query::Http(request.clone())),
            (None, Some(command)) => Ok(Query::Command(command.clone())),
            _ => Err("needs exactly one of `http` and `command`".into()),
        }
    }
}

/// Not derived: an untagged enum would lose the position of errors inside a request.
impl<'de> Deserialize<'de> for Query {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct QueryVisitor;
        impl<'de> serde::de::Visitor<'de> for QueryVisitor {
            type Value = Query;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(
                    "a request such as `{method: POST, path: /members}`, or a command as a list",
                )
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Query, A::Error> {
                Request::deserialize(MapAccessDeserializer::new(map)).map(Query::Http)
            }

            fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Query, A::Error> {
                Vec::deserialize(SeqAccessDeserializer::new(list)).map(Query::Command)
            }
        }
        deserializer.deserialize_any(QueryVisitor)
    }
}

/// When to start the nodes that are not initial members.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Starts {
    /// Together with the other nodes. They wait to be added, and keep running after removal.
    #[default]
    WithAll,
    /// When they are added, with empty data folders. They are stopped after removal.
    WhenAdded,
    /// The same, but just before the request, for a system that only adds a node that runs.
    BeforeAdding,
}

/// A request for the membership, and expressions over the response.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ViewDefinition {
    pub http: Option<Request>,
    /// A command on the node, instead of `http`.
    pub command: Option<Vec<Argument>>,
    /// The voters, as a list of names, ids, addresses or URLs.
    pub voters: String,
    /// The learners, in the same format.
    pub learners: Option<String>,
    /// True while a change is in progress.
    pub changing: Option<String>,
    /// False while the responding node reports members that are not committed yet. Only for systems that report such members.
    pub committed: Option<String>,
    /// True if the responding node has lost its data, and with it its vote.
    pub wiped: Option<String>,
    /// Identifies the cluster that the node's data belongs to. Nodes that report a different
    /// cluster than most voters are not counted as members.
    pub history: Option<String>,
    /// A number that grows with every change. If nodes disagree, the greatest version wins; without
    /// versions, the leader does.
    pub version: Option<String>,
    /// The number of log entries that `target` is missing, as reported by the leader. Without it, a
    /// learner is promoted as soon as the system allows it.
    pub lag: Option<String>,
}

/// An HTTP request.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Request {
    /// The address, for probes. Operations use the client's address.
    pub address: Option<String>,
    #[serde(default = "get")]
    pub method: String,
    /// Template of the path and query.
    pub path: String,
    /// Templates of headers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// Template of the body.
    pub body: Option<String>,
}

fn get() -> String {
    "GET".into()
}

/// An expression, or `true` for a rule that always matches.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
#[schemars(transform = or_bool)]
pub struct Condition(#[serde(deserialize_with = "text_or_bool")] pub String);

fn or_bool(schema: &mut schemars::Schema) {
    schema.insert("type".into(), serde_json::json!(["string", "boolean"]));
}

fn text_or_bool<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    struct ConditionVisitor;
    impl serde::de::Visitor<'_> for ConditionVisitor {
        type Value = String;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("an expression such as `status == 200`, or `true`")
        }

        fn visit_str<E>(self, text: &str) -> Result<String, E> {
            let text = match text.to_lowercase().as_str() {
                "yes" | "on" => "true",
                "no" | "off" => "false",
                _ => text,
            };
            Ok(text.to_owned())
        }

        fn visit_bool<E>(self, value: bool) -> Result<String, E> {
            Ok(value.to_string())
        }

        fn visit_u64<E>(self, value: u64) -> Result<String, E> {
            Ok(value.to_string())
        }
    }
    deserializer.deserialize_any(ConditionVisitor)
}
