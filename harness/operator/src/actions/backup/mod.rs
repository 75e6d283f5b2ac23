//! Backups, and restores from them.
//!
//! A backup is a copy of one node's data, with everything that was committed when it began. [`copy`] has the ways
//! to get it. Restoring works like recovering from a lost majority: the node becomes the only voter, and new members
//! join it.

mod copy;
mod descent;
mod restore;
mod staging;
mod verification;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use ordeal_control::cluster::Host;
use ordeal_control::lock::ClusterLock;
use ordeal_store::exit::UsageError;
use ordeal_system::System;

pub use self::verification::{read, verify};
use crate::Operator;
use crate::backup_file::{Manifest, NewBackup};
use crate::job::{Effects, Job, Taken, quoted};
use crate::plan::command_line;
use crate::raft_node::{Installation, RaftNode, statuses};

/// Timeout for packing, transferring and unpacking.
const TIMEOUT: Duration = Duration::from_secs(1800);
/// How long a node may take to apply all committed entries.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// Fails for a system that has no backups.
pub fn require_support(system: &Arc<System>) -> anyhow::Result<()> {
    ensure!(
        system.definition.backup.is_some() || Installation::planned(system).is_ok(),
        UsageError(format!(
            "the system file of `{}` does not say how to copy its data; add `backup:` to it",
            system.definition.name
        ))
    );
    Ok(())
}

impl Job<'_> {
    /// Fails unless a backup of this node can be written to this file. Changes nothing.
    pub(crate) async fn check_backup(&self, file: &Path, node: &str) -> anyhow::Result<()> {
        let operator = self.operator;
        self.new_backup(file)?;
        descent::require_replaceable(file, &operator.site.record.borrow())?;

        if operator.system.definition.backup.is_some() {
            let node = operator.node(operator.host(node));
            let version = operator.probes.version(node).await.transpose();
            let version = version.map_err(anyhow::Error::msg)?.unwrap_or_default();
            // What a restore would lose is a question for that day.
            self.check_tools(&operator.system, node, &version).await?;
        }
        self.require_current_programs(&[node.to_owned()]).await
    }

    /// Opens the file of a backup, which only appears when it is finished.
    fn new_backup(&self, file: &Path) -> anyhow::Result<NewBackup> {
        ensure!(
            self.force || !file.exists(),
            UsageError(format!(
                "{} already exists; use --force to overwrite it",
                file.display()
            ))
        );
        Ok(NewBackup::create(file).map_err(|error| UsageError(cannot_write(file, &error)))?)
    }

    /// Copies a node's data into a file, while it serves.
    pub(crate) async fn back_up(
        &self,
        file: &Path,
        node: &str,
        turn: Option<ClusterLock>,
        effects: &mut Effects,
    ) -> anyhow::Result<()> {
        let host = self.operator.host(node);
        let new = self.new_backup(file)?;
        let manifest = self.describe(host).await?;
        // The transfer can take long, and is no reason to keep other operators waiting.
        drop(turn);

        let archive = new.begin(&manifest)?;
        let again = command_line(&format!("backup {}", quoted(file)), &[], self.force);
        let copied = match &self.operator.system.definition.backup {
            Some(commands) => self.copy_by_commands(host, commands, archive).await,
            None => self.copy_streamed(host, archive).await,
        };
        if copied.is_err() {
            self.steps
                .rest(format!("no backup was written: {again} starts again"))?;
        }
        let not_written = || format!("no backup was written to {}", file.display());
        copied.with_context(not_written)?;
        let overwrite = self.force;
        // The heartbeats of the locks go on meanwhile.
        let publishing =
            tokio::task::spawn_blocking(move || verification::publish(new, &manifest, overwrite));
        effects.backup = Some(Taken {
            manifest: publishing.await?.with_context(not_written)?,
            node: node.to_owned(),
        });
        Ok(())
    }

    /// The manifest of a backup that begins now. Waits until `ordeal-node` has the entries that it names.
    async fn describe(&self, host: &Host) -> anyhow::Result<Manifest> {
        let operator = self.operator;
        let definition = &operator.system.definition;
        let taken = humantime::format_rfc3339_micros(std::time::SystemTime::now()).to_string();
        let (committed, version) = if definition.backup.is_some() {
            let version = operator
                .probes
                .version(operator.node(host))
                .await
                .transpose();
            (
                Vec::new(),
                version.map_err(anyhow::Error::msg)?.unwrap_or_default(),
            )
        } else {
            let committed = committed(operator).await?;
            let node = RaftNode::new(&operator.system, operator.node(host))?;
            let version = wait_applied(&node, host, &committed).await?;
            (committed, version)
        };
        let record = operator.site.record.borrow();
        Ok(Manifest {
            cluster: operator.cluster.name.clone(),
            // Other systems have no lineage on their disks. The record's name stands in.
            lineage: match definition.backup {
                Some(_) => operator.site.is_operated().then(|| record.cluster.clone()),
                None => record.lineage.clone(),
            },
            system: definition.backup.is_some().then(|| definition.name.clone()),
            node: host.id,
            committed,
            version,
            taken,
            bytes: 0,
            sha256: String::new(),
            record: (operator.site.is_operated() && !record.system.is_assumed)
                .then(|| record.clone().into()),
        })
    }
}

fn cannot_write(file: &Path, error: &std::io::Error) -> String {
    format!("cannot write {}: {error}", file.display())
}

/// Each group's commit index, according to its leader.
async fn committed(operator: &Operator<'_>) -> anyhow::Result<Vec<(u64, u64)>> {
    // Nodes that are down are covered by the check for leaders. Those that were removed may still
    // believe that they lead.
    let now = operator.observe().await.configuration.unwrap_or_default();
    let mut members = statuses(&operator.system, &operator.system.nodes).await;
    members.retain(|(host, _)| now.contains(&host.name));
    let groups = members.iter().map(|(_, status)| status.groups.len() as u64);
    let committed = (0..groups.max().unwrap_or(0)).map(|group| {
        let leaders = members.iter().filter_map(|(_, status)| {
            status
                .group(group)
                .filter(|it| it.leader == Some(status.id))
        });
        // A former leader that does not know of its successor has committed less.
        Some((group, leaders.map(|leader| leader.commit).max()?))
    });
    let committed: Option<Vec<_>> = committed.collect();
    let committed = committed.filter(|committed| !committed.is_empty());
    committed.context("some groups have no leader; run `ordeal cluster status`")
}

/// Waits until a node has applied these entries; returns its version.
async fn wait_applied(
    node: &RaftNode,
    host: &Host,
    committed: &[(u64, u64)],
) -> anyhow::Result<String> {
    let deadline = Instant::now() + APPLY_TIMEOUT;
    loop {
        if let Ok(status) = node.status().await {
            let applied = |(group, commit): &(u64, u64)| {
                status.group(*group).is_some_and(|it| it.applied >= *commit)
            };
            if committed.iter().all(applied) {
                return Ok(status.version);
            }
        }
        ensure!(
            Instant::now() < deadline,
            "{} timed out after {APPLY_TIMEOUT:?} applying committed entries; choose another node \
             with --node",
            host.name
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
