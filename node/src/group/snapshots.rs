//! Snapshots: written in the background, streamed to followers that need one, and installed.
//!
//! A snapshot is written from a frozen clone of the state. The log is truncated only once the
//! snapshot is synced, and older snapshots are deleted only once the log has recorded the new one.
//! A transfer first asks the follower for its offset, so that an interrupted one is resumed. It can
//! outlast many newer snapshots: its file stays open, and the log is kept from its index on.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use raft::{Index, SnapshotMeta, SnapshotRequest};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tracing::Instrument;

use super::event::{Event, EventSender};
use super::peer_request::Waiter;
use super::replica::Replica;
use super::snapshot_transfer::{Received, transfer, write_piece};
use super::{Failure, GroupId, group_span};
use crate::bugs::failpoint::Failpoint;
use crate::bugs::{Bug, Bugs};
use crate::config::Config;
use crate::state_machine::State;
use crate::storage::{Append, IncomingSnapshot, Snapshots, Wal};
use crate::transport::{self, Response, SnapshotPiece, Transport};

/// Maximum number of snapshots written concurrently.
const WRITERS_MAX: usize = 2;
/// Maximum number of snapshots sent concurrently.
const TRANSFERS_MAX: usize = 4;

#[derive(Debug, Default)]
struct GroupSnapshots {
    /// Index of the latest snapshot, written or installed.
    index: Index,
    /// Approximate length of that snapshot.
    bytes: u64,
    /// Approximate length of the snapshot being written.
    next_bytes: u64,
    /// Size of the entries that the log keeps only for followers that are catching up.
    retained_bytes: usize,
    writing: bool,
    /// Clients that requested the snapshot being written.
    waiters: Vec<Waiter<u64>>,
    /// No snapshot is due up to this index: while the log is replayed, or after a failure.
    postponed_to: Index,
    /// Followers that need the snapshot being written.
    requests: Vec<SnapshotRequest>,
}

/// Writes, sends, receives and installs the snapshots of all groups.
#[derive(Debug)]
pub(super) struct Snapshotter {
    files: Snapshots,
    transport: Arc<Transport>,
    wal: Wal,
    events: EventSender,
    /// Applied entries between two snapshots.
    interval: u64,
    /// Entries kept in the log after a snapshot.
    keep: u64,
    /// Size of a group's log that triggers a snapshot.
    log_bytes_max: usize,
    groups: Vec<GroupSnapshots>,
    writers: Arc<Semaphore>,
    transfers: Arc<Semaphore>,
    incoming: Arc<Mutex<HashMap<GroupId, IncomingSnapshot>>>,
    /// For the bug `sent-snapshot-deleted`.
    abandons_followers: bool,
}

impl Snapshotter {
    pub(super) fn new(
        files: Snapshots,
        transport: Arc<Transport>,
        wal: Wal,
        events: EventSender,
        config: &Config,
        bugs: &Bugs,
        replicas: &[Replica],
    ) -> Snapshotter {
        let group = |replica: &Replica| GroupSnapshots {
            index: replica.raft.status().snapshot,
            bytes: replica.shared.state.read().snapshot_bytes(),
            postponed_to: replica.raft.status().last,
            ..GroupSnapshots::default()
        };
        Snapshotter {
            files,
            transport,
            wal,
            events,
            interval: config.limits.snapshot_entries,
            keep: config.limits.keep_entries,
            log_bytes_max: config.limits.log_bytes_max / config.groups as usize,
            groups: replicas.iter().map(group).collect(),
            writers: Arc::new(Semaphore::new(WRITERS_MAX)),
            transfers: Arc::new(Semaphore::new(TRANSFERS_MAX)),
            incoming: Arc::default(),
            abandons_followers: bugs.has(Bug::SentSnapshotDeleted),
        }
    }

    // --- writing ----------------------------------------------------------------------------

    /// Writes a snapshot if one is due now that the group has applied `index`.
    pub(super) fn applied(&mut self, replica: &Replica, index: Index) {
        let group = &self.groups[replica.id as usize];
        if group.writing || index <= group.index.max(group.postponed_to) {
            return;
        }
        let log_bytes = replica
            .raft
            .log_bytes()
            .saturating_sub(group.retained_bytes);
        let state_bytes = replica.shared.state.read().size_bytes() as usize;
        let has_many_entries = index >= group.index.saturating_add(self.interval);
        let is_too_long = log_bytes > self.log_bytes_max.max(state_bytes);
        // Writing a large, growing state at fixed intervals would take quadratic time.
        let is_worthwhile = state_bytes <= self.log_bytes_max || log_bytes >= state_bytes / 2;
        if is_too_long || (has_many_entries && is_worthwhile) {
            self.write(replica);
        }
    }

    /// Writes a snapshot at a client's request, unless the latest one is up to date.
    pub(super) fn request(&mut self, replica: &Replica, waiter: Waiter<u64>) {
        let group = &mut self.groups[replica.id as usize];
        if replica.shared.state.read().applied() <= group.index && !group.writing {
            return waiter.answer(Ok(group.index));
        }
        group.waiters.push(waiter);
        self.write(replica);
    }

    /// Starts to write a snapshot, unless one is being written.
    fn write(&mut self, replica: &Replica) {
        let group = replica.id;
        if self.groups[group as usize].writing {
            return;
        }
        let state = replica.shared.state.read().clone();
        let Some(meta) = replica.raft.snapshot_meta(state.applied()) else {
            return;
        };
        self.groups[group as usize].writing = true;
        self.groups[group as usize].next_bytes = state.snapshot_bytes();
        let (files, events) = (self.files.clone(), self.events.clone());
        let writers = Arc::clone(&self.writers);
        let writing = async move {
            let _permit = writers.acquire_owned().await;
            let written = spawn_blocking(move || {
                let mut out = files.create(group, &meta)?;
                Failpoint::SnapshotWrite.pass_blocking();
                state.write_to(&mut out)?;
                out.finish()?;
                anyhow::Ok(meta)
            })
            .await;
            let meta = match written {
                Ok(Ok(meta)) => Some(meta),
                Ok(Err(error)) => {
                    tracing::error!("cannot write a snapshot: {error:#}");
                    None
                }
                Err(_) => None,
            };
            let _ = events.send((group, Event::SnapshotWritten(meta)));
        };
        tokio::spawn(writing.instrument(replica.span()));
    }

    pub(super) fn written(&mut self, replica: &mut Replica, meta: Option<SnapshotMeta>) {
        let id = replica.id;
        let group = &mut self.groups[id as usize];
        group.writing = false;
        let waiters = std::mem::take(&mut group.waiters);
        let requests = std::mem::take(&mut group.requests);
        let result = match &meta {
            Some(meta) => Ok(meta.index),
            None => Err(Failure::Refused("the snapshot could not be written".into())),
        };
        for waiter in waiters {
            waiter.answer(result.clone());
        }
        let Some(meta) = meta else {
            // Do not retry at once: the disk may be full.
            group.postponed_to = replica.raft.status().applied + self.interval / 4;
            for request in requests {
                replica.raft.snapshot_sent(request.to, None);
            }
            return;
        };
        // A snapshot from the leader may have been installed in the meantime.
        if meta.index > group.index {
            group.index = meta.index;
            group.bytes = group.next_bytes;
            // With several threads, the event that reports these entries may arrive later.
            replica.raft.applied(meta.index);
            self.compact(replica, meta.clone());
            tracing::info!(parent: &replica.span(), index = meta.index, "snapshot written");
            self.record(id, meta.index, Append::compacted(meta));
        }
        for request in requests {
            self.start_transfer(id, request);
        }
    }

    /// Removes the entries that a snapshot covers from memory, except those that followers need.
    fn compact(&mut self, replica: &mut Replica, meta: SnapshotMeta) {
        let raft = &mut replica.raft;
        let usual_start = raft.tail_start(meta.index, self.keep, self.log_bytes_max / 2);

        // During writes, a transfer uses half of the link. So if the link is faster than the writes, they add up to
        // less than twice the state meanwhile. A slower follower could never catch up.
        let state_bytes = replica.shared.state.read().snapshot_bytes() as usize;
        let retained_max = self.log_bytes_max + 2 * state_bytes;
        let needed = raft
            .first_needed(|peer| self.transport.is_connected(peer))
            .filter(|needed| *needed < usual_start && !self.abandons_followers);
        let keep_from = needed.map_or(usual_start, |needed| {
            needed.max(raft.tail_start(meta.index, u64::MAX, retained_max))
        });

        raft.compact(meta, keep_from);
        let retained_bytes = raft.log_bytes() - raft.log_bytes_from(usual_start);
        self.groups[replica.id as usize].retained_bytes = retained_bytes;
    }

    /// Records a snapshot in the log.
    fn record(&self, group: GroupId, index: Index, append: Append) {
        let events = self.events.clone();
        self.wal.append(group, append, move || {
            let _ = events.send((group, Event::SnapshotRecorded(index)));
        });
    }

    // --- disk space -------------------------------------------------------------------------

    fn is_writing(&self) -> bool {
        self.groups.iter().any(|group| group.writing)
    }

    /// The full size of the snapshots that are being written.
    pub(super) fn unfinished_bytes(&self) -> u64 {
        let unfinished = self.groups.iter().filter(|group| group.writing);
        unfinished.map(|group| group.next_bytes).sum()
    }

    /// The free space that it takes to give every group a new snapshot, without the ones being
    /// written. An old snapshot is deleted only after the new one is complete.
    pub(super) fn space_needed(&self, replicas: &[Replica]) -> u64 {
        let mut growth = 0;
        let mut overlaps = Vec::new();
        for (group, replica) in self.groups.iter().zip(replicas) {
            if !group.writing {
                let next_bytes = replica.shared.state.read().snapshot_bytes();
                growth += next_bytes.saturating_sub(group.bytes);
                overlaps.push(next_bytes.min(group.bytes));
            }
        }
        overlaps.sort_unstable();
        growth + overlaps.iter().rev().take(WRITERS_MAX).sum::<u64>()
    }

    /// Writes new snapshots if they fit, and if deleted and overwritten values take enough space to
    /// be worth it. All groups take part, because any of them can keep a segment of the log in use.
    pub(super) fn reclaim_space(&mut self, replicas: &[Replica], available: u64) {
        /// The state is written again for no less than this fraction of its size.
        const GAIN_DIVISOR: u64 = 16;
        let mut live = 0;
        let mut snapshot_bytes = 0;
        let mut entry_bytes = 0;
        let mut outdated = Vec::new();
        for (group, replica) in self.groups.iter().zip(replicas) {
            let state = replica.shared.state.read();
            live += state.snapshot_bytes();
            snapshot_bytes += group.bytes;
            entry_bytes += replica.raft.log_bytes_from(group.index + 1) as u64;
            if state.applied() > group.index {
                outdated.push(replica);
            }
        }

        let stored = snapshot_bytes + entry_bytes.max(self.wal.sealed_bytes());
        let is_worthwhile = stored > live + live / GAIN_DIVISOR;
        if is_worthwhile && !self.is_writing() && self.space_needed(replicas) < available {
            for replica in outdated {
                self.write(replica);
            }
        }
    }

    // --- sending ----------------------------------------------------------------------------

    /// Sends a snapshot to a follower, after writing a newer one if necessary.
    pub(super) fn send(&mut self, request: SnapshotRequest, replica: &Replica) {
        let group = &mut self.groups[replica.id as usize];
        if group.index >= request.min_index {
            return self.start_transfer(replica.id, request);
        }
        group.requests.push(request);
        self.write(replica);
    }

    fn start_transfer(&self, group: GroupId, request: SnapshotRequest) {
        let (files, events) = (self.files.clone(), self.events.clone());
        let transport = Arc::clone(&self.transport);
        let wal = self.wal.clone();
        let transfers = Arc::clone(&self.transfers);
        let span = group_span(group, request.term);
        let reopens = self.abandons_followers;
        let sending = async move {
            let _permit = transfers.acquire_owned().await;
            let to = request.to;
            let meta = transfer(&files, &transport, &wal, group, request, reopens)
                .await
                .inspect(|meta| tracing::info!(to, index = meta.index, "snapshot sent"))
                .inspect_err(|error| tracing::warn!(to, "cannot send a snapshot: {error:#}"))
                .ok();
            let _ = events.send((group, Event::SnapshotSent(to, meta)));
        };
        tokio::spawn(sending.instrument(span));
    }

    // --- receiving and installing -----------------------------------------------------------

    /// Receives a piece of a leader's snapshot. The response contains the offset to continue at.
    pub(super) fn receive(
        &self,
        from: raft::NodeId,
        piece: SnapshotPiece,
        reply: transport::Reply,
    ) {
        if piece.group as usize >= self.groups.len() {
            return reply.send(&Response::Refused("no such group".into()));
        }
        let (files, events) = (self.files.clone(), self.events.clone());
        let incoming = Arc::clone(&self.incoming);
        spawn_blocking(move || {
            let (group, term) = (piece.group, piece.leader_term);
            match write_piece(&files, &mut incoming.lock(), &piece) {
                Ok(Received::Partly(offset)) => reply.send(&Response::SnapshotWanted(offset)),
                Ok(Received::Completely(meta)) => {
                    reply.send(&Response::SnapshotComplete);
                    let _ = events.send((group, Event::SnapshotReceived { from, term, meta }));
                }
                Err(error) => {
                    let span = group_span(group, term);
                    tracing::warn!(parent: &span, from, "cannot receive a snapshot: {error:#}");
                    reply.send(&Response::Refused(format!("{error:#}")));
                }
            }
        });
    }

    /// Replaces the group's log by a received snapshot, and loads its state.
    pub(super) fn install(&mut self, group: GroupId, meta: SnapshotMeta) {
        let latest = &mut self.groups[group as usize].index;
        *latest = meta.index.max(*latest);
        self.groups[group as usize].retained_bytes = 0;
        self.record(group, meta.index, Append::installed(meta.clone()));
        let (files, events) = (self.files.clone(), self.events.clone());
        spawn_blocking(move || {
            // The snapshot was just verified, so the disk is unreliable. The group cannot go on.
            let state = load(&files, group, &meta).unwrap_or_else(|error| {
                tracing::error!("stopping: cannot load a snapshot: {error:#}");
                std::process::exit(1)
            });
            let _ = events.send((group, Event::SnapshotLoaded(Box::new(state))));
        });
    }

    /// Records that the group's state is now that of a received snapshot.
    pub(super) fn installed(&mut self, replica: &Replica) {
        self.groups[replica.id as usize].bytes = replica.shared.state.read().snapshot_bytes();
    }

    /// Deletes the snapshots before `index` in the background.
    pub(super) fn prune(&self, group: GroupId, index: Index) {
        let files = self.files.clone();
        spawn_blocking(move || {
            if let Err(error) = files.prune(group, index) {
                tracing::warn!(group, %error, "cannot delete old snapshots");
            }
        });
    }
}

/// Reads the state in a snapshot.
pub(crate) fn load(
    files: &Snapshots,
    group: GroupId,
    meta: &SnapshotMeta,
) -> anyhow::Result<State> {
    let found = files.find(group, meta.index, meta.term)?;
    let snapshot = found
        .ok_or_else(|| anyhow::anyhow!("snapshot {} of group {group} is missing", meta.index))?;
    Ok(State::read_from(&mut snapshot.read()?)?)
}
