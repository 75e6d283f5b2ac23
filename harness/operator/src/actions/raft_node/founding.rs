//! Founds a cluster of `raft-node` once. Ordeal formats the founders' disks, and the nodes only ever run with
//! `--join`. So a node with an empty disk waits for its peers, whoever starts it.

use anyhow::{bail, ensure};
use futures::future::try_join_all;
use ordeal_agent::requests::files::Extent;
use ordeal_control::daemon::Daemon;
use ordeal_control::{Call, Session};
use ordeal_system::System;

use crate::Operator;
use crate::job::Job;
use crate::raft_node::{Installation, RaftNode, UNNAMED, joining_only, lineage_in, runs_node};

/// Writes the first entry of a cluster into a node's empty data folder. Returns false for another system.
pub(crate) async fn format(
    session: &Session,
    system: &System,
    daemon: &Daemon,
    lineage: &str,
) -> anyhow::Result<bool> {
    if !runs_node(system, daemon) {
        return Ok(false);
    }
    let program = Installation::of(system, daemon)?.program;
    let words = daemon.argv.iter().skip_while(|word| **word != program);
    let words = words.map(String::as_str).filter(|word| *word != "--join");
    // Formatting opens no port, but checks the flags for one.
    let environment = ["env", "ORDEAL_NODE_INSECURE_CLIENTS=true"].into_iter();
    let call = Call::new(
        environment
            .chain(words)
            .chain(["--format", "--lineage", lineage]),
    );
    let output = session.attempt(call).await?;
    match output.code {
        Some(0) => Ok(true),
        _ => bail!(
            "cannot found the cluster on {}: {}",
            session.name(),
            output.stderr.trim()
        ),
    }
}

/// The lineage on a node's disk, if its cluster has one.
pub(crate) async fn read_lineage(session: &Session, data: &str) -> Option<String> {
    let identity = session
        .read_file(&format!("{data}/identity.json"), Extent::Whole)
        .await;
    lineage_in(&identity.ok()??).filter(|lineage| lineage != UNNAMED)
}

/// A command with other `--member` flags.
fn with_members(daemon: &Daemon, members: &[String]) -> Daemon {
    let mut daemon = daemon.clone();
    let mut is_value = false;
    daemon.argv.retain(|word| {
        let follows_flag = std::mem::replace(&mut is_value, word == "--member");
        !follows_flag && !is_value && !word.starts_with("--member=")
    });
    daemon
        .argv
        .extend(members.iter().map(|member| format!("--member={member}")));
    daemon
}

impl Operator<'_> {
    /// True if the nodes never found a cluster by themselves.
    pub(crate) fn founds_once(&self) -> bool {
        let daemon = self.system.daemon_of(&self.system.nodes[0]);
        !self.site.is_test && daemon.is_ok_and(|daemon| runs_node(&self.system, &daemon))
    }

    /// The command with which a node of this cluster starts.
    pub(crate) fn as_member(&self, daemon: &Daemon) -> Daemon {
        if self.site.is_test {
            return daemon.clone();
        }
        joining_only(
            &self.system,
            daemon,
            self.site.record.borrow().lineage.as_deref(),
        )
    }
}

impl Job<'_> {
    /// Founds a new cluster on stopped members, none of which has data.
    pub(crate) async fn found_again(&self, nodes: &[String]) -> anyhow::Result<()> {
        let (operator, site) = (self.operator, self.operator.site);
        let hosts = operator.hosts(nodes);
        let member = |host| Ok(RaftNode::new(&operator.system, operator.node(host))?.member());
        let members: Vec<String> = hosts
            .iter()
            .copied()
            .map(member)
            .collect::<anyhow::Result<_>>()?;
        site.edit_cluster(|record| {
            record.start_anew(Vec::new());
            record.lineage = Some(record.cluster.clone());
        });
        let lineage = site.record.borrow().cluster.clone();
        let formatting = hosts.iter().map(async |host| {
            let daemon = with_members(&operator.daemon(host).await?, &members);
            ensure!(
                format(operator.session(host)?, &operator.system, &daemon, &lineage).await?,
                "the program on {} is too old to found a cluster safely; run `ordeal cluster deploy {}`",
                host.name,
                nodes.join(" ")
            );
            Ok(())
        });
        try_join_all(formatting).await?;
        site.save().await
    }

    /// Records the lineage on which the nodes agree once the last of them is upgraded. If they have not yet, the
    /// next change records it.
    pub(crate) async fn record_lineage(&self, node: &str) {
        let (operator, site) = (self.operator, self.operator.site);
        if site.record.borrow().lineage.is_some() {
            return;
        }
        if let Ok(Installation { data, .. }) = Installation::planned(&operator.system)
            && let Some(lineage) = read_lineage(operator.control.host(node), &data).await
        {
            site.edit_cluster(|record| record.lineage = Some(lineage));
            if let Err(error) = site.save().await {
                tracing::warn!("{error:#}");
            }
        }
    }
}
