//! Backups, which only `raft-node` supports.
//!
//! A backup is a copy of one node's data folder, taken while its daemon is paused: the state that a
//! crash at that moment would leave behind. The node has applied everything that was committed when
//! the backup began. Restoring works like recovering from a lost majority: the node becomes the only
//! voter, and new members join it.

mod restore;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use ordeal_control::cluster::Host;
use ordeal_control::daemon::State;
use ordeal_control::lock::ClusterLock;
use ordeal_control::{Call, Session};
use ordeal_injector::agent::files::{Extent, FileChange, ReadFile};

pub use self::restore::{read, verify};
use ordeal_store::exit::UsageError;

use super::Operator;
use super::backup_file::{Manifest, NewBackup};
use super::job::{Effects, Event, Job, Taken, quoted};
use super::plan::command_line;
use super::raft_node::{Installation, RaftNode, statuses};

/// Timeout for packing, transferring and unpacking.
const TIMEOUT: Duration = Duration::from_secs(1800);
/// How long a node may take to apply all committed entries.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// The size of one transfer.
const CHUNK_BYTES: u64 = 6 << 20;

/// Packs the folder `$2` into the file `$3` while the process `$1` is paused, and prints the size.
/// The process is resumed however the script ends.
const PACK: &str = "\
set -e
umask 077
trap 'kill -CONT \"$1\"' EXIT
trap 'exit 1' HUP INT TERM
kill -STOP \"$1\"
tar -C \"$2\" -czf \"$3\" .
kill -CONT \"$1\"
stat -c %s \"$3\"";

impl Job<'_> {
    /// Opens the file of a backup, which only appears when it is finished.
    pub(super) fn new_backup(&self, file: &Path) -> anyhow::Result<NewBackup> {
        ensure!(
            self.force || !file.exists(),
            UsageError(format!(
                "{} already exists; use --force to overwrite it",
                file.display()
            ))
        );
        Ok(NewBackup::create(file).map_err(|error| UsageError(cannot_write(file, &error)))?)
    }

    /// Copies a node's data into a file. `turn` is released as soon as the node runs again.
    pub(super) async fn back_up(
        &self,
        file: &Path,
        node: &str,
        turn: Option<ClusterLock>,
        effects: &mut Effects,
    ) -> anyhow::Result<()> {
        let (operator, host, new) = (
            self.operator,
            self.operator.host(node),
            self.new_backup(file)?,
        );
        let (session, daemon) = (operator.session(host)?, operator.daemon(host).await?);
        let committed = committed(operator).await?;
        let node = RaftNode::new(&operator.system, operator.node(host))?;
        let version = wait_applied(&node, host, &committed).await?;
        let data = Installation::of(&operator.system, &daemon)?.data;
        let pid = match daemon.status(session).await? {
            State::Running(pid) => pid.to_string(),
            other => bail!("the daemon on {} is not running ({other:?})", host.name),
        };
        let (name, remote) = (
            &host.name,
            format!("{}.ordeal-packed", data.trim_end_matches('/')),
        );
        let again = command_line(&format!("backup {}", quoted(file)), &[], self.force);
        let left = format!(
            "no backup was written; {name} is paused until its data is packed, and keeps {remote}: \
             {again} starts again and removes it"
        );
        self.steps.begin(format!("the copy of {name}"), left);
        let start = Instant::now();
        let pack = Call::script(PACK, [&pid, &data, &remote]).limit(TIMEOUT);
        let packed = session.run_with(pack).await;
        let paused_s = start.elapsed().as_secs_f64();
        drop(turn);
        let fetched = async { fetch(session, &remote, packed?.stdout.trim().parse()?, self).await };
        let fetched = fetched.await;
        session.change_file(&remote, FileChange::Remove).await?;
        if fetched.is_err() {
            self.steps
                .rest(format!("no backup was written: {again} starts again"))?;
        }
        let manifest = Manifest {
            cluster: operator.cluster.name.clone(),
            lineage: operator.site.record.borrow().lineage.clone(),
            node: host.id,
            committed,
            version,
            taken: humantime::format_rfc3339_micros(std::time::SystemTime::now()).to_string(),
            bytes: 0,
            sha256: String::new(),
        };
        let written = new.finish(manifest, &fetched?, self.force);
        let manifest = written.map_err(|error| anyhow::Error::msg(cannot_write(file, &error)))?;
        effects.backup = Some(Taken {
            manifest,
            node: name.clone(),
            paused_s,
        });
        Ok(())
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

async fn fetch(
    session: &Session,
    remote: &str,
    bytes: u64,
    job: &Job<'_>,
) -> anyhow::Result<Vec<u8>> {
    let mut content = Vec::with_capacity(bytes as usize);
    for chunk in 0..bytes.div_ceil(CHUNK_BYTES) {
        ensure!(chunk == 0 || !job.steps.is_interrupted(), "interrupted");
        let extent = Extent::Range {
            offset: chunk * CHUNK_BYTES,
            bytes: CHUNK_BYTES,
        };
        content.extend(
            session
                .fetch(ReadFile {
                    path: remote.into(),
                    extent,
                })
                .await?
                .1,
        );
        let (what, done, all) = ("fetch bytes", content.len() as u64, bytes);
        job.user.tell(Event::Progress { what, done, all });
    }
    job.user.tell(Event::ProgressEnded);
    ensure!(
        content.len() as u64 == bytes,
        "received {} of {bytes} bytes from {}",
        content.len(),
        session.name()
    );
    Ok(content)
}
