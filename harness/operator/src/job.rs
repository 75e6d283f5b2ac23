//! One command of an operator: its cluster, its steps and its user.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use ordeal_control::cluster::Host;
use serde::Serialize;

use super::Operator;
use super::backup_file::{Backup, Manifest};
use super::daemons::DaemonState;
use super::gate;
use super::steps::Steps;
use super::target::{Target, hosts};

/// Whoever follows a command.
pub trait User {
    fn tell(&self, event: Event<'_>);
}

#[derive(Clone, Copy, Debug)]
pub enum Event<'a> {
    /// A line of the command's result, with a short label.
    Log(&'static str, &'a str),
    /// The command has finished with a daemon.
    Daemon(&'a DaemonReport),
    /// A remark or a warning beside the result.
    Note(&'a str),
    Progress {
        what: &'a str,
        done: u64,
        all: u64,
    },
    ProgressEnded,
}

#[derive(Debug, Serialize)]
pub struct DaemonReport {
    pub node: String,
    pub daemon: String,
    #[serde(serialize_with = "as_text")]
    pub state: DaemonState,
}

fn as_text<S: serde::Serializer>(state: &impl std::fmt::Display, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(state)
}

/// Data that was moved out of a node's data folder.
#[derive(Debug, Serialize)]
pub struct SetAside {
    pub node: String,
    pub path: String,
}

impl SetAside {
    pub(super) fn on(host: &Host, paths: Vec<String>) -> Vec<Self> {
        let node = || host.name.clone();
        let paths = paths.into_iter();
        paths.map(|path| Self { node: node(), path }).collect()
    }
}

impl std::fmt::Display for SetAside {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the old data of {} is in {}", self.node, self.path)
    }
}

#[derive(Clone, Copy)]
pub struct Job<'a> {
    pub target: &'a Target,
    pub operator: &'a Operator<'a>,
    pub steps: &'a Steps,
    pub user: &'a dyn User,
    pub force: bool,
    pub dry_run: bool,
    /// How long a learner may take to catch up.
    pub within: Option<Duration>,
    /// How long an upgrade watches its first node.
    pub watch: Duration,
    /// The backup to restore.
    pub backup: Option<&'a Backup>,
}

/// What the steps of a command have done.
#[derive(Debug, Default)]
pub struct Effects {
    pub steps: Vec<String>,
    pub elapsed: Duration,
    pub daemons: Vec<DaemonReport>,
    /// The nodes that were deployed or wiped.
    pub nodes: Vec<String>,
    /// The digests of the programs that were installed.
    pub digests: BTreeMap<String, String>,
    pub set_aside: Vec<SetAside>,
    pub backup: Option<Taken>,
    pub founded: Founded,
    /// True if the new cluster has an authority of its own.
    pub issues_certificates: bool,
    /// The commands that give the deployed nodes a vote.
    pub next_commands: Vec<String>,
}

/// A backup that was written.
#[derive(Debug)]
pub struct Taken {
    pub manifest: Manifest,
    /// The node that was copied.
    pub node: String,
}

/// A cluster with a single voter, after a recovery or a restore.
#[derive(Debug, Default)]
pub struct Founded {
    pub voter: String,
    /// The hosts that can join it now.
    pub joining: Vec<String>,
    /// The hosts that can only join it once SSH reaches them.
    pub unreachable: Vec<String>,
    /// The output of `ordeal-node recover`.
    pub said: String,
    /// The nodes whose data may have been more recent.
    pub not_compared: Vec<String>,
}

impl Job<'_> {
    /// The names of the nodes that the user gave by name or number.
    pub fn names(&self, nodes: &[String]) -> anyhow::Result<Vec<String>> {
        let hosts = hosts(self.operator.cluster, nodes)?;
        Ok(hosts.iter().map(|host| host.name.clone()).collect())
    }

    pub fn name(&self, node: &str) -> anyhow::Result<String> {
        Ok(self.names(&[node.to_owned()])?.remove(0))
    }

    pub fn log(&self, label: &'static str, text: &str) {
        self.user.tell(Event::Log(label, text));
    }

    /// Refuses a command with risks, unless it is forced and the user confirms.
    pub(super) async fn authorize(&self, risks: &[String]) -> anyhow::Result<()> {
        gate::authorize(self.operator.cluster, risks, self.force).await
    }
}

/// A path as one word of a command line.
pub fn quoted(path: &Path) -> String {
    let path = path.to_string_lossy();
    shlex::try_quote(&path).map_or_else(|_| path.to_string(), Into::into)
}
