//! Restores the groups from the data directory.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, bail};
use parking_lot::RwLock;
use raft::{Configuration, Payload, Raft, Restored};
use tokio::sync::mpsc;

use crate::bugs::{Bug, Bugs};
use crate::config::Config;
use crate::group::{GroupId, Groups, SharedGroup, load_snapshot};
use crate::state_machine::{Command, State};
use crate::storage::{
    Append, Disk, IgnoreSyncErrors, RealDisk, SkipSync, Snapshots, Storage, Wal, WalOptions,
    claim_groups, is_backup, is_recovering,
};

pub(super) fn open(
    config: &Config,
    bugs: &Bugs,
    on_failure: impl FnOnce() + Send + 'static,
) -> anyhow::Result<Storage> {
    let disk: Arc<dyn Disk> = if bugs.has(Bug::SyncSkipped) {
        Arc::new(SkipSync)
    } else if bugs.has(Bug::SyncErrorIgnored) {
        Arc::new(IgnoreSyncErrors(RealDisk))
    } else {
        Arc::new(RealDisk)
    };
    if bugs.has(Bug::PartialSnapshotFatal) && Storage::has_partial_snapshot(&config.data) {
        bail!("cannot read a snapshot: the file is incomplete");
    }
    if is_recovering(&config.data)? {
        bail!(
            "cannot start: the recovery of {} was interrupted; run `ordeal-node recover` again",
            config.data.display()
        );
    }
    if is_backup(&config.data)? {
        bail!(
            "cannot start: {} is a backup, which lacks the node's votes; `ordeal-node recover` \
             makes a new cluster of it",
            config.data.display()
        );
    }
    let options = WalOptions {
        disk,
        on_failure: Box::new(move |_| on_failure()),
        segment_len: config.limits.segment_bytes,
    };
    let mut storage = Storage::open(&config.data, &config.cluster, config.id, options)?;
    if storage.restored.values().all(Restored::is_fresh) {
        // A node that has lost only its log must not found a cluster under its old identity.
        storage.identity.lineage = None;
    }
    let report = &storage.report;
    tracing::info!(
        segments = report.segments,
        records = report.records,
        bytes = report.bytes,
        closed = report.closed,
        "log recovered"
    );
    if let Some(torn) = &report.torn {
        tracing::warn!(
            path = %torn.path.display(), offset = torn.offset,
            "removed an incomplete write at the end of the log; if it was acknowledged, the other \
             nodes still have it"
        );
    }
    Ok(storage)
}

/// Loads each group's latest snapshot. The entries after it are applied once the engine runs.
pub(super) fn restore(
    config: &Config,
    bugs: &Bugs,
    snapshots: &Snapshots,
    mut restored: BTreeMap<GroupId, Restored>,
) -> anyhow::Result<(Vec<Restored>, Groups)> {
    let in_log = restored.keys().next_back().map_or(0, |last| last + 1);
    let is_new = restored.values().all(Restored::is_fresh);
    let assumed = if is_new { config.groups } else { in_log };
    let existing = claim_groups(&config.data, assumed, is_new)?;
    if existing != config.groups {
        bail!(
            "the data directory has {existing} groups; start the node with --groups {existing}, \
             not {}",
            config.groups
        );
    }
    let (mut restored_groups, mut groups) = (Vec::new(), Groups::new());
    for group in 0..config.groups {
        let mut restored = restored.remove(&group).unwrap_or_default();
        if bugs.has(Bug::LostOnRestart) {
            let kept = restored.entries.len().saturating_sub(8).max(2);
            restored.entries.truncate(kept);
        }
        let mut state = match &restored.snapshot {
            Some(meta) => load_snapshot(snapshots, group, meta)?,
            None => State::default(),
        };
        if bugs.has(Bug::NoDedup) {
            state.disable_deduplication();
        }
        if bugs.has(Bug::LocalClock) {
            state.skew_clock(config.id);
        }
        if bugs.has(Bug::AppliedTwice)
            && let Some(Payload::Command(command)) =
                restored.entries.last().map(|last| &last.payload)
        {
            state.apply_unrecorded(command);
        }
        let registrations = restored.entries.iter().filter_map(|entry| {
            let Payload::Command(command) = &entry.payload else {
                return None;
            };
            let (node, incarnation) = Command::registration(command)?;
            Some((entry.index, node, incarnation))
        });
        let registrations = registrations.collect();
        let commit = restored
            .snapshot
            .as_ref()
            .map(|meta| (meta.term, meta.index));
        restored_groups.push(restored);
        groups.push(Arc::new(SharedGroup {
            state: RwLock::new(state),
            registrations,
            commit: RwLock::new(commit.unwrap_or_default()),
            ..SharedGroup::default()
        }));
    }
    Ok((restored_groups, groups))
}

/// Creates the groups' Raft state machines.
pub(super) fn start_groups(
    config: &Config,
    configuration: &Configuration,
    groups: Vec<Restored>,
) -> anyhow::Result<Vec<Raft>> {
    let bugs = config.bugs()?;
    let start = |(id, restored): (usize, Restored)| {
        let config = raft_config(config, &bugs, configuration.clone());
        Raft::new(config, restored).with_context(|| format!("cannot start group {id}"))
    };
    groups.into_iter().enumerate().map(start).collect()
}

/// Records that the node has lost its disk, and creates state machines that do not vote.
pub(super) async fn start_wiped(config: &Config, wal: &Wal) -> anyhow::Result<Vec<Raft>> {
    tracing::warn!(
        "the cluster knows this node by another data directory, so it must have lost its disk; \
         it replicates but does not vote until an operator readmits it"
    );
    let (synced, mut completions) = mpsc::unbounded_channel();
    for group in 0..config.groups {
        let append = Append {
            wiped: Some(true),
            ..Append::default()
        };
        let synced = synced.clone();
        wal.append(group, append, move || {
            let _ = synced.send(());
        });
    }
    drop(synced);
    let mut groups = Vec::new();
    for _ in 0..config.groups {
        completions
            .recv()
            .await
            .context("cannot write to the log")?;
        groups.push(Restored {
            wiped: true,
            ..Restored::default()
        });
    }
    start_groups(config, &Configuration::default(), groups)
}

fn raft_config(config: &Config, bugs: &Bugs, configuration: Configuration) -> raft::Config {
    let check_quorum = !bugs.has(Bug::NoCheckQuorum);
    raft::Config {
        check_quorum,
        seed: rand::random(),
        election_ticks_min: config.times.election_ticks,
        election_ticks_max: 2 * config.times.election_ticks,
        heartbeat_ticks: config.times.heartbeat_ticks,
        // A single group costs little when idle, and would first have to wake up for a request.
        sleep_after_ticks: (config.groups > 1).then_some(4 * config.times.election_ticks),
        lease_drift_percent: check_quorum.then_some(config.times.lease_drift_percent),
        batching: !config.switches.no_batching,
        priority: config.priority,
        pre_vote: !config.switches.no_pre_vote,
        pipelining: !config.switches.no_pipelining,
        parallel_append: !config.switches.no_parallel_append,
        asynchronous_apply: !config.switches.no_async_apply,
        #[cfg(feature = "bugs")]
        bugs: bugs.core,
        ..raft::Config::new(config.id, configuration)
    }
}
