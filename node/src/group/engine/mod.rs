//! The loop that drives all Raft groups of the node.

mod maintenance;
mod naming;
mod requests;
mod space;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use raft::{Body, Message, NodeId, Payload, Raft, Ready};
use tokio::sync::{mpsc, watch};
use tokio::time::MissedTickBehavior;

use self::naming::Naming;
use self::space::Space;
use super::apply::{self, Work};
use super::completions::Completions;
use super::event::Event;
use super::inbox::Inbound;
use super::replica::Replica;
use super::snapshots::Snapshotter;
use super::timeouts::{Ticks, measure_round_trips};
use super::{AddressBook, ClientRequest, GroupId, Groups};
use crate::bugs::failpoint::Failpoint;
use crate::bugs::progress::ProgressBugs;
use crate::bugs::{Bug, Bugs};
use crate::config::{Config, TimeoutMode};
use crate::diagnostics::trace;
use crate::diagnostics::warnings::Warnings;
use crate::encoding::entry_len;
use crate::lineage::Lineage;
use crate::storage::{Append, Floors, Identity, Snapshots, Wal};
use crate::transport::{self, Transport};

/// Maximum number of items taken from one queue per iteration.
const BATCH_LEN_MAX: usize = 4_096;
/// Under load, the loop yields this many times before each iteration so that more input can arrive.
/// Fewer, larger iterations cost less processor time and make fewer, larger writes.
const YIELDS_UNDER_LOAD: usize = 2;
const MAINTENANCE_TICKS: u64 = 100;
const MEASURE_DISK_TICKS: u64 = 500;

/// Everything that an [`Engine`] is built from.
#[derive(Debug)]
pub(crate) struct EngineParts {
    pub(crate) config: Config,
    pub(crate) bugs: Bugs,
    pub(crate) identity: Identity,
    pub(crate) groups: Groups,
    pub(crate) wal: Wal,
    pub(crate) snapshots: Snapshots,
    pub(crate) transport: Arc<Transport>,
    pub(crate) inbound: mpsc::Receiver<Inbound>,
    pub(crate) requests: mpsc::Receiver<ClientRequest>,
    pub(crate) addresses: Arc<AddressBook>,
}

/// Drives all Raft groups of the node.
#[derive(Debug)]
pub(crate) struct Engine {
    config: Config,
    bugs: Bugs,
    progress_bugs: ProgressBugs,
    identity: Identity,
    floors: Floors,
    naming: Naming,
    replicas: Vec<Replica>,
    /// Groups whose Raft state machine may have output.
    dirty: Vec<GroupId>,
    wal: Wal,
    transport: Arc<Transport>,
    inbound: mpsc::Receiver<Inbound>,
    requests: mpsc::Receiver<ClientRequest>,
    completions: Arc<Completions>,
    /// Groups in which something waits for a write to complete.
    waiting_for_disk: BTreeSet<GroupId>,
    events: mpsc::UnboundedReceiver<(GroupId, Event)>,
    work: mpsc::UnboundedSender<(GroupId, Work)>,
    snapshots: Snapshotter,
    addresses: Arc<AddressBook>,
    /// Known nodes that are members of no group, and for how many consecutive checks.
    non_members: BTreeMap<NodeId, u32>,
    /// The slowest round trip and the timeouts derived from it, with `--timeouts auto`.
    round_trips: Option<(watch::Receiver<Duration>, Ticks)>,
    warnings: Warnings,
    disk_stalled: bool,
    space: Space,
    /// Size of the data directory, measured in the background.
    disk_bytes: Arc<AtomicU64>,
    started: Instant,
    last_tick: Instant,
    ticks: u64,
}

impl Engine {
    /// Creates the engine and spawns the task that applies committed entries.
    pub(crate) fn new(parts: EngineParts, rafts: Vec<Raft>) -> Engine {
        let (event_sender, events) = mpsc::unbounded_channel();
        let (work, work_receiver) = mpsc::unbounded_channel();
        tokio::spawn(apply::run(
            work_receiver,
            parts.groups.clone(),
            event_sender.clone(),
        ));
        let replicas: Vec<Replica> = (0..)
            .zip(rafts)
            .map(|(id, raft)| Replica::new(id, raft, Arc::clone(&parts.groups[id as usize])))
            .collect();
        let snapshots = Snapshotter::new(
            parts.snapshots,
            parts.transport.clone(),
            parts.wal.clone(),
            event_sender,
            &parts.config,
            &parts.bugs,
            &replicas,
        );
        let round_trips = (parts.config.times.timeouts == TimeoutMode::Auto).then(|| {
            let (transport, addresses) = (parts.transport.clone(), parts.addresses.clone());
            let (own, times) = (parts.config.id, &parts.config.times);
            let (sender, slowest) = watch::channel(Duration::ZERO);
            tokio::spawn(measure_round_trips(own, transport, addresses, sender));
            (slowest, Ticks::for_round_trip(Duration::ZERO, times))
        });
        // Sends the messages that the callbacks of writes have queued.
        let transport = Arc::clone(&parts.transport);
        parts.wal.after_each_batch(move || transport.flush());
        let now = Instant::now();
        let mut engine = Engine {
            naming: Naming::open(&parts.config.data),
            config: parts.config,
            progress_bugs: ProgressBugs::new(
                &parts.bugs,
                replicas.iter().any(|it| it.raft.term() > 1),
            ),
            bugs: parts.bugs,
            identity: parts.identity,
            floors: Floors::default(),
            dirty: (0..replicas.len() as GroupId).collect(),
            replicas,
            wal: parts.wal,
            transport: parts.transport,
            inbound: parts.inbound,
            requests: parts.requests,
            completions: Arc::default(),
            waiting_for_disk: BTreeSet::new(),
            events,
            work,
            snapshots,
            addresses: parts.addresses,
            non_members: BTreeMap::new(),
            round_trips,
            warnings: Warnings::default(),
            disk_stalled: false,
            space: Space::default(),
            disk_bytes: Arc::default(),
            started: now,
            last_tick: now,
            ticks: 0,
        };
        for at in 0..engine.replicas.len() {
            engine.update_addresses(at);
        }
        engine
    }

    /// Answers clients until `decision` is complete, and leaves the messages of peers in their queue.
    /// For a node without data, which does not know yet whether it may vote.
    pub(crate) async fn stand_by<T>(&mut self, decision: impl Future<Output = T>) -> T {
        let mut decision = std::pin::pin!(decision);
        loop {
            tokio::select! {
                decided = &mut decision => return decided,
                Some(request) = self.requests.recv() => self.request(request),
            }
            self.flush();
        }
    }

    /// Replaces the state machines of an engine that has only [stood by](Self::stand_by).
    pub(crate) fn replace_groups(&mut self, rafts: Vec<Raft>) {
        for (replica, raft) in self.replicas.iter_mut().zip(rafts) {
            *replica = Replica::new(replica.id, raft, Arc::clone(&replica.shared));
        }
        self.dirty = (0..self.replicas.len() as GroupId).collect();
    }

    /// Call this before [`run`](Self::run).
    pub(crate) fn set_floors(&mut self, floors: Floors) {
        self.floors = floors;
        self.use_floors_of(self.identity.lineage);
    }

    fn use_floors_of(&mut self, lineage: Option<Lineage>) {
        for replica in &mut self.replicas {
            replica.raft.set_floor(self.floors.of(lineage, replica.id));
        }
    }

    /// Runs until `stop` turns true, then transfers leadership to other nodes if that succeeds
    /// within two election timeouts.
    pub(crate) async fn run(mut self, mut stop: watch::Receiver<bool>) {
        let mut ticker = tokio::time::interval(self.config.tick());
        ticker.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let (mut events, mut inbound, mut requests) = (Vec::new(), Vec::new(), Vec::new());
        let mut persisted = Vec::new();
        // Decaying maximum of the items per iteration: a single item need not wait for others.
        let mut recent_load = 0;
        let mut deadline = None;
        loop {
            tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop), if deadline.is_none() => {
                    deadline = Some(Instant::now() + 2 * self.election_timeout());
                    self.give_up_leadership();
                }
                _ = ticker.tick() => {}
                () = self.completions.wait() => {}
                _ = self.events.recv_many(&mut events, BATCH_LEN_MAX) => {}
                _ = self.inbound.recv_many(&mut inbound, BATCH_LEN_MAX) => {}
                _ = self.requests.recv_many(&mut requests, BATCH_LEN_MAX) => {}
            }
            if recent_load > 1 {
                for _ in 0..YIELDS_UNDER_LOAD {
                    tokio::task::yield_now().await;
                }
            }
            // Everything that has arrived by now shares one write to the log.
            self.completions.take(&mut persisted);
            drain(&mut inbound, || self.inbound.try_recv().ok());
            drain(&mut events, || self.events.try_recv().ok());
            drain(&mut requests, || self.requests.try_recv().ok());
            let load = persisted.len() + inbound.len() + events.len() + requests.len();
            recent_load = load.max(recent_load / 2);
            persisted
                .drain(..)
                .for_each(|(group, tag)| self.touch(group).raft.persisted(tag));
            self.tick();
            inbound.drain(..).for_each(|message| self.receive(message));
            events
                .drain(..)
                .for_each(|(group, event)| self.handle_event(group, event));
            requests.drain(..).for_each(|request| self.request(request));
            self.flush();
            if let Some(deadline) = deadline
                && (Instant::now() >= deadline || !self.replicas.iter().any(|group| group.leads))
            {
                return;
            }
        }
    }

    /// The minimum election timeout that is currently in force.
    fn election_timeout(&self) -> Duration {
        let adapted = self.round_trips.as_ref().map(|(_, ticks)| ticks);
        let ticks = adapted.map_or(self.config.times.election_ticks, |ticks| ticks.election_min);
        self.config.tick() * ticks
    }

    /// Returns a group's replica and schedules its output to be processed by [`Engine::flush`].
    fn touch(&mut self, group: GroupId) -> &mut Replica {
        let replica = &mut self.replicas[group as usize];
        if !replica.dirty {
            replica.dirty = true;
            self.dirty.push(group);
        }
        replica
    }

    fn for_each_raft(&mut self, mut act: impl FnMut(&mut Raft)) {
        for group in 0..self.replicas.len() as GroupId {
            act(&mut self.touch(group).raft);
        }
    }

    /// Delivers the ticks that have elapsed. After a long pause of the process only a few are
    /// delivered, so that a follower processes queued messages before its election timeout
    /// expires; a leader loses its lease.
    fn tick(&mut self) {
        let elapsed = self.last_tick.elapsed().as_nanos() / self.config.tick().as_nanos();
        if elapsed == 0 {
            return;
        }
        self.last_tick += self.config.tick() * u32::try_from(elapsed).unwrap_or(u32::MAX);
        let max = u128::from(self.config.times.election_ticks / 4).max(1);
        for group in 0..self.replicas.len() as GroupId {
            if self.replicas[group as usize].raft.is_asleep() {
                continue;
            }
            self.touch(group);
            let replica = &mut self.replicas[group as usize];
            if elapsed > max {
                replica.raft.invalidate_lease();
            }
            for _ in 0..elapsed.min(max) {
                self.progress_bugs.tick(&mut replica.raft);
            }
        }
        self.advance_naming();
        if !self.bugs.has(Bug::StalledLeaderStays) {
            self.check_disk_stall();
        }
        if self.ticks.is_multiple_of(MEASURE_DISK_TICKS) {
            self.measure_disk_usage();
        }
        self.watch_space();
        self.ticks += 1;
        if self.ticks.is_multiple_of(MAINTENANCE_TICKS) {
            self.replicas.iter_mut().for_each(Replica::drop_closed);
            self.forget_non_members();
            self.adapt_timeouts();
            if !self.config.no_rebalance {
                self.rebalance();
            }
        }
    }

    // --- input ------------------------------------------------------------------------------

    fn receive(&mut self, inbound: Inbound) {
        match inbound {
            Inbound::Messages {
                from,
                lineage,
                messages,
            } => self.step(from, lineage, messages),
            Inbound::Request {
                from,
                request,
                reply,
            } => match request {
                transport::Request::Forward(body) => self.peer_request(from, &body, reply),
                transport::Request::Snapshot(piece) => self.snapshots.receive(from, piece, reply),
            },
            Inbound::Restarted { peer } => {
                tracing::info!(peer, "a peer has restarted");
                // It may have been upgraded.
                self.naming.start_over();
                self.for_each_raft(|raft| raft.peer_lost_disk(peer));
            }
            Inbound::Receiving { peer } => self.for_each_raft(|raft| raft.receiving_from(peer)),
            Inbound::Unreachable { peer } => self.for_each_raft(|raft| raft.peer_unreachable(peer)),
        }
    }

    fn step(&mut self, from: NodeId, lineage: Option<Lineage>, messages: Vec<(GroupId, Message)>) {
        if self.bugs.has(Bug::NewMemberIgnored)
            && !self.config.initial_members().contains_key(&from)
        {
            return;
        }
        let lineage = self.present_lineage(lineage);
        if self.identity.lineage.is_none() && lineage.is_some() {
            self.use_floors_of(lineage);
        }
        for (group, message) in messages {
            // The transport cannot filter messages queued before this node adopted a lineage.
            if !Lineage::are_compatible(self.identity.lineage, lineage) {
                return;
            }
            let replica = self.replicas.get(group as usize);
            if replica.is_none_or(|it| self.progress_bugs.drops(&it.raft, from, &message)) {
                continue;
            }
            trace::received(group, from, &message);
            if let Err(error) = self.touch(group).raft.step(from, message)
                && let Some(similar) = self.warnings.due("message")
            {
                tracing::warn!(peer = from, group, similar, "{error}");
            }
            if self.identity.lineage.is_none()
                && let Some(lineage) = lineage
                && self.replicas[group as usize].raft.leader() == Some(from)
            {
                self.adopt(lineage);
            }
        }
    }

    /// Adopts the lineage of the first leader, before anything that it sent is written.
    fn adopt(&mut self, lineage: Lineage) {
        tracing::info!(%lineage, "this node now belongs to the cluster's history");
        self.identity.lineage = Some(lineage);
        let written = self.identity.write(&self.config.data);
        written.expect("a node cannot join without its identity on disk");
        self.transport.set_lineage(lineage);
    }

    fn handle_event(&mut self, group: GroupId, event: Event) {
        let at = group as usize;
        let hides_failures = self.bugs.has(Bug::SnapshotFailureUnreported);
        let replica = self.touch(group);
        match event {
            Event::SnapshotSent(_, None) if hides_failures => {}
            Event::Applied { index, clock_ms } => {
                replica.applied(index, clock_ms);
                self.restore_vote(group);
                self.snapshots.applied(&self.replicas[at], index);
            }
            Event::Installed { index, clock_ms } => {
                tracing::info!(parent: &replica.span(), index, "snapshot installed");
                replica.raft.snapshot_installed();
                replica.applied(index, clock_ms);
                self.restore_vote(group);
                self.update_addresses(at);
                self.snapshots.installed(&self.replicas[at]);
            }
            Event::SnapshotWritten(meta) => self.snapshots.written(&mut self.replicas[at], meta),
            Event::SnapshotRecorded(index) => self.snapshots.prune(group, index),
            Event::SnapshotSent(to, meta) => replica.raft.snapshot_sent(to, meta.as_ref()),
            Event::SnapshotReceived { from, term, meta } => {
                let body = Body::Snapshot { meta: meta.into() };
                if let Err(error) = replica.raft.step(from, Message { term, body }) {
                    tracing::warn!(peer = from, group, "cannot install a snapshot: {error}");
                }
            }
            Event::SnapshotLoaded(state) => drop(self.work.send((group, Work::Install(state)))),
        }
    }

    // --- output -----------------------------------------------------------------------------

    /// Processes the output of all dirty groups until there is no more.
    fn flush(&mut self) {
        for group in std::mem::take(&mut self.dirty) {
            let replica = &mut self.replicas[group as usize];
            replica.dirty = false;
            replica.start_reads();
            loop {
                let ready = self.replicas[group as usize].raft.ready();
                if ready.is_empty() {
                    break;
                }
                self.process(group, ready);
            }
            if self.replicas[group as usize].raft.waits_for_disk() {
                self.waiting_for_disk.insert(group);
            } else {
                self.waiting_for_disk.remove(&group);
            }
        }
        self.completions
            .set_wake_up(!self.waiting_for_disk.is_empty());
        self.wal.submit();
        self.transport.flush();
    }

    fn process(&mut self, group: GroupId, ready: Ready) {
        let at = group as usize;
        if let Some(change) = ready.role_change {
            let span = self.replicas[at].span();
            tracing::info!(parent: &span, role = %change.role, leader = change.leader, "role changed");
            trace::role_changed(group, change);
            self.replicas[at].role_changed(change);
        }
        if let Some(meta) = ready.install_snapshot {
            *self.replicas[at].shared.commit.write() = (meta.term, meta.index);
            self.replicas[at].abandon_up_to(meta.index);
            self.snapshots.install(group, meta);
        }
        self.transport.queue(group, &ready.messages);
        if let Some(write) = ready.write {
            let has_configuration = write
                .entries
                .iter()
                .any(|entry| matches!(entry.payload, Payload::Configuration(_)));
            let entry_bytes: usize = write.entries.iter().map(entry_len).sum();
            self.space.claim(entry_bytes as u64);
            let last_index = write.entries.last().map(|entry| entry.index);
            let synced_index = Arc::clone(&self.replicas[at].synced_index);
            let append = Append {
                hard_state: write.hard_state,
                truncate_from: write.truncate_from,
                entries: write.entries,
                ..Append::default()
            };
            let (tag, messages) = (write.tag, write.messages);
            let (completions, transport) =
                (Arc::clone(&self.completions), Arc::clone(&self.transport));
            self.wal.queue(group, append, move || {
                if let Some(index) = last_index {
                    synced_index.store(index, Ordering::Release);
                }
                // Sent from the log's thread, since the engine's next iteration would be later.
                transport.queue(group, &messages);
                completions.add(group, tag);
            });
            if has_configuration {
                self.update_addresses(at);
            }
        }
        if let Some(last) = ready.apply.last() {
            *self.replicas[at].shared.commit.write() = (last.term, last.index);
            trace::committed(group, &ready.apply);
            self.apply(group, ready.apply);
        }
        for read in ready.reads {
            self.replicas[at].complete_read(read.id);
        }
        for (id, refused) in ready.failed_reads {
            self.replicas[at].fail_read(id, refused);
        }
        for request in ready.send_snapshots {
            self.snapshots.send(request, &self.replicas[at]);
        }
    }

    fn apply(&mut self, group: GroupId, entries: Vec<raft::Entry>) {
        let replica = &mut self.replicas[group as usize];
        let waiters = replica.match_waiters(&entries);
        for entry in &entries {
            replica.answer_changes(entry);
        }
        let is_immediate = self.applies_at_once(group, &entries);
        let work = Work::Entries { entries, waiters };
        if is_immediate {
            let event = apply::perform(work, group, &self.replicas[group as usize].shared);
            self.handle_event(group, event);
        } else {
            let _ = self.work.send((group, work));
        }
    }

    /// True if the engine applies these entries itself. On a single thread, the other task would
    /// only add an iteration. It still gets backlogs, which must not delay heartbeats.
    fn applies_at_once(&self, group: GroupId, entries: &[raft::Entry]) -> bool {
        const LEN_MAX: usize = 128 << 10;
        self.config.switches.no_async_apply
            || (self.config.limits.threads <= 1
                && Failpoint::Apply.delay().is_none()
                && entries[0].index == self.replicas[group as usize].applied_index + 1
                && entries.iter().map(entry_len).sum::<usize>() <= LEN_MAX)
    }

    /// Adds the addresses in a group's configuration to the address book and the transport.
    fn update_addresses(&mut self, at: usize) {
        self.addresses
            .update(self.replicas[at].raft.configuration());
        self.transport.set_peers(&self.addresses.peers());
    }
}

/// Moves queued items into `batch` until it is full.
fn drain<T>(batch: &mut Vec<T>, mut next: impl FnMut() -> Option<T>) {
    while batch.len() < BATCH_LEN_MAX {
        let Some(item) = next() else { return };
        batch.push(item);
    }
}
