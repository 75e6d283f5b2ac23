//! One command of an operator: its cluster, its steps and its user.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use ordeal_control::cluster::{Cluster, Host};
use serde::Serialize;

use super::Operator;
use super::backup_file::{Backup, Manifest};
use super::steps::Steps;
use super::target::{Target, hosts};
use crate::exit::Refused;

/// Shows risks to the user, and fails unless the user accepts them. It may block.
pub(crate) type Confirm = fn(&Cluster, &[String]) -> anyhow::Result<()>;

/// Whoever follows a command, and answers its questions.
pub(crate) trait User {
    fn tell(&self, event: Event<'_>);
    fn confirmation(&self) -> Confirm;
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Event<'a> {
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
pub(crate) struct DaemonReport {
    pub(crate) node: String,
    pub(crate) daemon: String,
    pub(crate) state: String,
}

/// Data that was moved out of a node's data folder.
#[derive(Debug, Serialize)]
pub(crate) struct SetAside {
    pub(crate) node: String,
    pub(crate) path: String,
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
pub(crate) struct Job<'a> {
    pub(crate) target: &'a Target,
    pub(crate) operator: &'a Operator<'a>,
    pub(crate) steps: &'a Steps,
    pub(crate) user: &'a dyn User,
    pub(crate) force: bool,
    pub(crate) dry_run: bool,
    /// How long a learner may take to catch up.
    pub(crate) within: Option<Duration>,
    /// How long an upgrade watches its first node.
    pub(crate) watch: Duration,
    /// The backup to restore.
    pub(crate) backup: Option<&'a Backup>,
}

/// What the steps of a command have done.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    pub(crate) steps: Vec<String>,
    pub(crate) elapsed: Duration,
    pub(crate) daemons: Vec<DaemonReport>,
    /// The nodes that were deployed or wiped.
    pub(crate) nodes: Vec<String>,
    /// The digests of the programs that were installed.
    pub(crate) digests: BTreeMap<String, String>,
    pub(crate) set_aside: Vec<SetAside>,
    pub(crate) backup: Option<Taken>,
    pub(crate) founded: Founded,
    /// The commands that give the deployed nodes a vote.
    pub(crate) next_commands: Vec<String>,
}

/// A backup that was written.
#[derive(Debug)]
pub(crate) struct Taken {
    pub(crate) manifest: Manifest,
    /// The node that was copied.
    pub(crate) node: String,
    pub(crate) paused_s: f64,
}

/// A cluster with a single voter, after a recovery or a restore.
#[derive(Debug, Default)]
pub(crate) struct Founded {
    pub(crate) voter: String,
    /// The hosts that can join it now.
    pub(crate) joining: Vec<String>,
    /// The hosts that can only join it once SSH reaches them.
    pub(crate) unreachable: Vec<String>,
    /// The output of `ordeal-node recover`.
    pub(crate) said: String,
    /// The nodes whose data may have been more recent.
    pub(crate) not_compared: Vec<String>,
}

impl Job<'_> {
    /// The names of the nodes that the user gave by name or number.
    pub(crate) fn names(&self, nodes: &[String]) -> anyhow::Result<Vec<String>> {
        let hosts = hosts(self.operator.cluster, nodes)?;
        Ok(hosts.iter().map(|host| host.name.clone()).collect())
    }

    pub(crate) fn name(&self, node: &str) -> anyhow::Result<String> {
        Ok(self.names(&[node.to_owned()])?.remove(0))
    }

    pub(crate) fn log(&self, label: &'static str, text: &str) {
        self.user.tell(Event::Log(label, text));
    }

    /// Refuses a command with risks, unless it is forced and the user confirms.
    pub(super) async fn authorize(&self, risks: &[String]) -> anyhow::Result<()> {
        if risks.is_empty() {
            return Ok(());
        }
        if !self.force {
            let why = risks.join("; ");
            return Err(Refused(format!("refused: {why}; use --force to override")).into());
        }
        self.confirm(risks).await
    }

    pub(super) async fn confirm(&self, risks: &[String]) -> anyhow::Result<()> {
        // On a thread of its own, so that Ctrl-C can end the command while it waits for the answer.
        let (cluster, risks) = (self.operator.cluster.clone(), risks.to_vec());
        let (confirm, (sender, answer)) =
            (self.user.confirmation(), tokio::sync::oneshot::channel());
        std::thread::spawn(move || sender.send(confirm(&cluster, &risks)));
        answer.await?
    }
}

/// A path as one word of a command line.
pub(crate) fn quoted(path: &Path) -> String {
    let path = path.to_string_lossy();
    shlex::try_quote(&path).map_or_else(|_| path.to_string(), Into::into)
}
