//! Starts a new history from the data of one node, after a lost majority or from a backup.
//!
//! Clients of the old cluster still hold its session numbers, fencing tokens and revisions, and the
//! data does not show which those are. None of them exceeds the log index at which it was issued. So
//! the new history begins with a snapshot at an index that no earlier history has reached: the time
//! in microseconds since 1970. No group commits a million entries per second for long, so an index
//! stays behind the clock, also in a cluster that was restored from the same backup before.
//!
//! The snapshot has the usual format, so nodes of earlier releases can join. Its index is below 2^53
//! until the year 2255, so JSON numbers hold it exactly.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::mpsc;

use anyhow::{Context as _, ensure};
use raft::{Entry, Index, NodeId, Payload, Restored, SnapshotMeta};

use crate::config::{Member, SEGMENT_BYTES_MIN};
use crate::encoding::GroupId;
use crate::group::{apply_entry, load_snapshot};
use crate::lineage::Lineage;
use crate::state_machine::State;
use crate::storage::{self, Append, Identity, Snapshots, Storage, WalOptions};

/// The start of 2025. A clock that is earlier was never set.
const CLOCK_MIN_US: u64 = 1_735_689_600_000_000;
/// The indexes that are skipped if the clock gives no bound: 79 days at 10,000 writes per second.
const GAP: u64 = 1 << 36;

/// The index at which a new history begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    Clock(Index),
    /// The clock is behind an index that was already used.
    AfterGap(Index),
}

impl Start {
    /// `used` is the highest index that is known of any earlier history.
    pub(crate) fn choose(now_us: u64, used: Index) -> anyhow::Result<Start> {
        ensure!(
            now_us >= CLOCK_MIN_US,
            "cannot choose new session numbers, fencing tokens and revisions: the clock shows a \
             year before 2025; set it first"
        );
        if now_us > used {
            return Ok(Start::Clock(now_us));
        }
        ensure!(used < 1 << 60, "no cluster reaches the index {used}");
        Ok(Start::AfterGap(used + GAP))
    }

    pub(crate) fn index(self) -> Index {
        let (Start::Clock(index) | Start::AfterGap(index)) = self;
        index
    }
}

/// Makes a stopped node the only voter of a history that begins at `start`. If this is interrupted,
/// the node refuses to start until it is repeated.
pub(crate) fn recover(
    dir: &Path,
    identity: &Identity,
    member: Option<&Member>,
    start: Index,
) -> anyhow::Result<()> {
    let node = identity.node;
    // A log keeps the length of its largest segment, so more would override the node's setting.
    let options = WalOptions {
        segment_len: SEGMENT_BYTES_MIN,
        ..WalOptions::default()
    };
    let storage = Storage::open(dir, &identity.cluster, node, options)?;
    let mut appends = BTreeMap::new();
    for (group, restored) in &storage.restored {
        appends.insert(*group, only_voter(node, member, restored, start)?);
    }
    storage::begin_recovery(dir)?;
    let identity = Identity {
        lineage: Some(Lineage::random()),
        ..storage.identity.clone()
    };
    identity.write(dir)?;
    let (synced, completions) = mpsc::channel();
    for (group, append) in appends {
        let meta = append.snapshot.as_ref().expect("it installs a snapshot");
        write_snapshot(&storage.snapshots, group, &storage.restored[&group], meta)
            .with_context(|| format!("cannot write the snapshot of group {group}"))?;
        let synced = synced.clone();
        storage.wal.append(group, append, move || {
            let _ = synced.send(());
        });
    }
    drop(synced);
    let count = storage.restored.len();
    let written = completions.iter().take(count).count();
    storage.wal.close();
    ensure!(
        written == count,
        "cannot write to the log: only {written} of {count} groups were changed"
    );
    for group in storage.restored.keys() {
        storage.snapshots.prune(*group, start)?;
    }
    Ok(storage::finish_recovery(dir)?)
}

/// The write that replaces a group's log by a snapshot in which the node is the only voter.
fn only_voter(
    node: NodeId,
    member: Option<&Member>,
    restored: &Restored,
    start: Index,
) -> anyhow::Result<Append> {
    let (hard_state, entry) = raft::sole_voter(node, restored);
    ensure!(
        entry.index <= start,
        "the log has grown since it was read; stop the node first"
    );
    let Payload::Configuration(mut configuration) = entry.payload else {
        unreachable!("the entry is a configuration")
    };
    if let Some(member) = member {
        let context = member.addresses.to_context();
        configuration.context.insert(node, context);
    }
    ensure!(
        !configuration.context.is_empty(),
        "the log does not contain the node's addresses; add --member"
    );
    Ok(Append {
        hard_state: Some(hard_state),
        wiped: Some(false),
        ..Append::installed(SnapshotMeta {
            index: start,
            term: entry.term,
            configuration: *configuration,
        })
    })
}

fn write_snapshot(
    files: &Snapshots,
    group: GroupId,
    restored: &Restored,
    meta: &SnapshotMeta,
) -> anyhow::Result<()> {
    let state = match &restored.snapshot {
        Some(old) => load_snapshot(files, group, old)?,
        None => State::default(),
    };
    let mut out = files.create(group, meta)?;
    first_state(state, &restored.entries, group, meta).write_to(&mut out)?;
    out.finish()?;
    Ok(())
}

/// The state with which the new history begins. It includes the entries that were never committed,
/// because a log does not show which those are.
fn first_state(mut state: State, log: &[Entry], group: GroupId, meta: &SnapshotMeta) -> State {
    let applied = state.applied();
    for entry in log.iter().filter(|entry| entry.index > applied) {
        // The result is the answer to a client, and none is waiting.
        let _ = apply_entry(&mut state, entry, group);
    }
    state.start_history(meta.index, |node| meta.configuration.is_member(node));
    state
}
