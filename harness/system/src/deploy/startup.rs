//! Turns started daemons into a cluster: the steps `init` and `settle`, and the waits between them.
//!
//! Every error here shows the last answer of the node, and the end of its log.

use std::fmt::{Display, Write as _};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use futures::future::{select_all, try_join_all};
use minijinja::value::{Serde, Value};
use ordeal_agent::requests::files::Extent;
use ordeal_control::daemon::Exit;

use super::Deployment;
use super::settings::Settings;
use crate::Node;
use crate::definition::Argument;
use crate::probe::{NODES_SHOWN_MAX, Probes};

/// How long to wait on a host for a daemon to exit, before asking again.
const WATCH_SECONDS: u16 = 20;

/// The pause before an `init` command is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The commands of `init` have kept failing.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InitFailed(String);

/// A daemon has exited while its cluster was being formed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct DaemonExited(String);

impl Deployment {
    pub(super) async fn start_in_turn(&self, probes: &Probes) -> Result<()> {
        for node in &self.system.nodes {
            self.start_all(&[node]).await?;
            if !node.joins {
                self.while_running(node, probes.wait_ready(node)).await?;
            }
        }
        Ok(())
    }

    /// Starts the daemons of one role after the other, each role when the one before is ready.
    pub(super) async fn start_roles(&self, probes: &Probes) -> Result<()> {
        let waits = |node: &Node| node.joins && self.system.starts_when_added();
        let nodes: Vec<&Node> = self.system.nodes.iter().filter(|it| !waits(it)).collect();
        let register = |node: &&Node| self.daemons[&node.name].register(self.session(&node.name));
        try_join_all(nodes.iter().map(register).collect::<Vec<_>>()).await?;
        for (name, role) in self.system.definition.roles.iter() {
            let mut nodes = nodes.clone();
            nodes.retain(|node| node.has_role(name));
            try_join_all(nodes.iter().map(async |node| {
                let part = self.daemons[&node.name]
                    .part(name)
                    .expect("it has the role");
                let started = part.start(self.session(&node.name)).await;
                started.with_context(|| format!("cannot start {} on {}", part.name, node.name))
            }))
            .await?;
            nodes.retain(|node| !node.joins);
            let ready = role.ready.as_ref().unwrap_or(&self.system.definition.ready);
            if let Some(first) = nodes.first() {
                self.initialise(first, &["roles", name, "init"], &role.init, ready.within.0)
                    .await?;
            }
            let waiting = nodes
                .iter()
                .map(|node| self.while_running(node, probes.wait_role(node, name)));
            try_join_all(waiting.collect::<Vec<_>>()).await?;
        }
        Ok(())
    }

    /// Starts the daemons, and waits until they are ready and have a leader, all without `once.init`.
    pub async fn start_without_init(&self, probes: &Probes) -> Result<()> {
        let nodes: Vec<&Node> = self.system.nodes.iter().filter(|it| !it.joins).collect();
        self.start_all(&nodes).await?;
        let waiting = nodes.iter().map(|node| probes.wait_ready(node));
        try_join_all(waiting).await.map_err(anyhow::Error::msg)?;
        if self.system.definition.has_leader() {
            probes.wait_leader().await.map_err(anyhow::Error::msg)?;
        }
        Ok(())
    }

    /// Runs `once.init`, and waits until the founders are ready and settled.
    pub(super) async fn form_cluster(&self, probes: &Probes) -> Result<()> {
        let (nodes, definition) = (&self.system.nodes, &self.system.definition);
        self.initialise(
            self.system.first_server(),
            &["once", "init"],
            &definition.once.init,
            definition.ready.within.0,
        )
        .await?;
        let founders = nodes.iter().filter(|node| !node.joins);
        let settling = founders.map(async |node| {
            self.while_running(node, probes.wait_ready(node)).await?;
            if !self.system.serves_clients(node) {
                return Ok(());
            }
            let settings = Settings::new(&self.system, node);
            match self
                .commands(node, &["settle"], &definition.settle, &settings)
                .await
            {
                Ok(()) => Ok(()),
                Err(error) => Err(self.with_logs(format!("{error:#}"), [node]).await),
            }
        });
        try_join_all(settling).await.map(drop)
    }

    /// Waits for a leader, and runs `once.settle`. The inner error is that of a command.
    pub(super) async fn settle_once(&self, probes: &Probes) -> Result<Result<()>> {
        let (nodes, definition) = (&self.system.nodes, &self.system.definition);
        let once = &definition.once;
        let first = self.system.first_server();
        let mut settings = Settings::new(&self.system, first);
        if definition.has_leader() && !(once.init.is_empty() && once.settle.is_empty()) {
            let leader = match probes.wait_leader().await {
                Ok(leader) => Value::from(Serde(leader)),
                Err(why) => return Err(self.with_logs(why, nodes).await),
            };
            settings.context = minijinja::context! { leader, ..settings.context };
        }
        match self
            .commands(first, &["once", "settle"], &once.settle, &settings)
            .await
        {
            Ok(()) => Ok(Ok(())),
            Err(error) => Ok(Err(self.with_logs(format!("{error:#}"), [first]).await)),
        }
    }

    /// Repeats each command until it succeeds, because a daemon that has just started may not listen yet.
    async fn initialise(
        &self,
        node: &Node,
        keys: &[&str],
        commands: &[Vec<Argument>],
        within: Duration,
    ) -> Result<()> {
        let settings = Settings::new(&self.system, node);
        for command in commands.chunks(1) {
            let repeating = async {
                let start = Instant::now();
                while let Err(last) = self.commands(node, keys, command, &settings).await {
                    if start.elapsed() >= within {
                        let (name, within) = (&node.name, within.as_secs_f64());
                        return Err(format!(
                            "{name} timed out after {within} s repeating `init`: {last:#}"
                        ));
                    }
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                Ok(())
            };
            if let Err(why) = self.unless_exited(node, repeating).await? {
                let error = self.with_logs(why, [node]).await;
                return Err(InitFailed(error.to_string()).into());
            }
        }
        Ok(())
    }

    /// Waits for something that needs a node's daemon, unless that exits.
    pub async fn while_running(
        &self,
        node: &Node,
        waiting: impl Future<Output = Result<(), String>>,
    ) -> Result<()> {
        match self.unless_exited(node, waiting).await? {
            Ok(()) => Ok(()),
            Err(why) => Err(self.with_logs(why, [node]).await),
        }
    }

    /// Fails if the node's daemon exits first.
    async fn unless_exited<T>(&self, node: &Node, waiting: impl Future<Output = T>) -> Result<T> {
        let name = &node.name;
        let watches = self.daemons[name].parts().into_iter().map(|(_, part)| {
            Box::pin(async move {
                loop {
                    match self.exit(name, part, 0, WATCH_SECONDS).await {
                        Ok(Some(exit)) => return (part, exit),
                        Ok(None) => {}
                        // The wait reports an unreachable host.
                        Err(_) => std::future::pending().await,
                    }
                }
            })
        });
        let ended = select_all(watches.collect::<Vec<_>>());
        tokio::select! {
            waited = waiting => Ok(waited),
            ((daemon, Exit { code, log, .. }), ..) = ended => Err(DaemonExited(format!(
                "{} exited on {name} with code {code}\nlast lines of its log:\n{log}", daemon.name
            )).into()),
        }
    }

    /// An error that ends with the last lines of some nodes' logs.
    pub async fn with_logs<'a>(
        &self,
        why: impl Display,
        nodes: impl IntoIterator<Item = &'a Node>,
    ) -> anyhow::Error {
        let mut logs = Vec::new();
        for node in nodes.into_iter().take(NODES_SHOWN_MAX) {
            let own = self.daemons[&node.name].logs(&node.name);
            logs.extend(own.into_iter().map(|(name, path)| (node, name, path)));
        }
        let mut text = why.to_string();
        for (node, name, path) in &logs {
            let (lines, log) = match logs.len() {
                1 => (20, "its log".to_owned()),
                _ => (8, format!("the log of {name}")),
            };
            let tail = match self
                .session(&node.name)
                .read_file(path, Extent::LastLines(lines))
                .await
            {
                Ok(tail) => tail.unwrap_or_default(),
                Err(error) => format!("(cannot read the log: {error})"),
            };
            let _ = write!(text, "\nlast lines of {log}:\n{}", tail.trim_end());
        }
        anyhow!(text)
    }
}
