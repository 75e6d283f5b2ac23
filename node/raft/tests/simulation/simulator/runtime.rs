//! The runtime around each node: does the work that `raft` asks for, and reports when it is done.

use raft::{Configuration, Entry, Envelope, NodeId, Payload, Ready, Term, Write};
use rand::RngExt;

use super::bandwidth::Bandwidth;
use super::cluster::Cluster;
use super::disk::{Job, Snapshot};
use super::event::Input;

impl Cluster {
    /// Does all the work that a node asks for, and checks the invariants.
    pub(crate) fn process_ready(&mut self, node: NodeId) {
        loop {
            let ready = self.process_mut(node).raft.ready();
            if ready.is_empty() {
                break;
            }
            self.do_work(node, ready);
        }
        self.check(node);
    }

    fn do_work(&mut self, node: NodeId, ready: Ready) {
        if let Some(meta) = ready.install_snapshot {
            let process = self.process_mut(node);
            let snapshot = process.received_snapshot.take();
            let snapshot = snapshot.expect("a received snapshot");
            assert_eq!(snapshot.meta, meta, "[installs the received snapshot]");
            process.log.install_snapshot(&meta);
            process.proposals.clear();
            let raft = &self.hosts[&node].running().raft;
            self.invariants.snapshot_installed(raft, &meta);
            self.queue(node, Job::InstallSnapshot(snapshot));
        }
        if let Some(write) = ready.write {
            self.start_write(node, write);
        }
        if ready.role_change.is_some() && self.hosts[&node].is_leader() {
            let process = self.hosts[&node].running();
            self.invariants
                .elected(node, process.raft.term(), &process.log);
        }
        for envelope in ready.messages {
            self.send(node, envelope);
        }
        for request in ready.send_snapshots {
            self.send_snapshot(node, request.to, request.term);
        }
        self.apply_later(node, ready.apply);
        for read in ready.reads {
            self.serve_read(node, read.id, read.index);
        }
        for (id, refused) in ready.failed_reads {
            self.read_failed(id, &refused);
        }
    }

    // --- network ----------------------------------------------------------------------------

    fn send(&mut self, from: NodeId, envelope: Envelope) {
        self.invariants.message_sent(from, &envelope);
        let Envelope { to, message } = envelope;
        if !self.hosts.contains_key(&to) {
            return;
        }
        let generation = self.hosts[&from].disk.generation;
        let queued_us = self.setup.bandwidth.map_or(0, |bandwidth| {
            self.queues
                .add(bandwidth, from, to, &message.body, self.now_us)
        });
        for delay in self.network.send(from, to, &mut self.rng) {
            let input = Input::Message {
                from,
                generation,
                message: message.clone(),
            };
            self.schedule_input(queued_us + delay, to, input);
        }
    }

    fn send_snapshot(&mut self, from: NodeId, to: NodeId, term: Term) {
        let snapshot = self.hosts[&from].disk.snapshot.clone();
        let failed = Input::SnapshotSent(to, None);
        let delays = self.network.send(from, to, &mut self.rng);
        match (snapshot, delays.first()) {
            (Some(snapshot), Some(delay)) if self.hosts.contains_key(&to) => {
                let delay = delay * 5 + self.setup.bandwidth.map_or(0, Bandwidth::snapshot_us);
                self.schedule_input(delay, to, Input::Snapshot(from, term, Box::new(snapshot)));
                // Only relevant if the receiver is down: otherwise it reports success earlier.
                self.schedule_input(delay + 2_000_000, from, failed);
            }
            _ => self.schedule_input(100_000, from, failed),
        }
    }

    // --- disk -------------------------------------------------------------------------------

    fn start_write(&mut self, node: NodeId, write: Write) {
        let process = self.hosts[&node].running();
        self.invariants.written(&process.raft, &write, &process.log);
        let log = &mut self.process_mut(node).log;
        if let Some(from) = write.truncate_from {
            log.truncate(from);
        }
        for entry in &write.entries {
            log.append(entry);
        }
        if write.truncate_from.is_some() {
            let process = self.hosts[&node].running();
            self.invariants.log_truncated(&process.raft, &process.log);
        }
        self.queue(node, Job::Write(write));
    }

    fn queue(&mut self, node: NodeId, job: Job) {
        self.host_mut(node).disk.queue(job);
        self.sync(node);
    }

    /// Starts a sync of everything in the queue.
    fn sync(&mut self, node: NodeId) {
        let host = self.hosts.get_mut(&node).expect("a known node");
        if host.disk.start_sync() {
            let stalls = self.active && self.rng.random_range(0..1_000) == 0;
            let max_us = if stalls {
                3_000_000
            } else {
                self.setup.sync_max_us
            };
            // On a full disk, the sync waits for free space.
            let full_us = host.disk.full_until_us.saturating_sub(self.now_us);
            let wait = full_us + self.rng.random_range(50..max_us);
            self.schedule_input(wait, node, Input::Synced);
        }
    }

    pub(super) fn synced(&mut self, node: NodeId) {
        let mut last_tag = None;
        for job in self.host_mut(node).disk.complete_sync() {
            match job {
                Job::Write(write) => {
                    last_tag = Some(write.tag);
                    for envelope in write.messages {
                        self.send(node, envelope);
                    }
                }
                Job::InstallSnapshot(snapshot) => {
                    let process = self.process_mut(node);
                    process.applying.clear();
                    process.state_machine = snapshot.state_machine;
                    process.raft.snapshot_installed();
                    self.readmit_if_listed(node, &snapshot.meta.configuration);
                }
                Job::StoreSnapshot(snapshot, keep_from) => {
                    let keeps_needed = self.setup.keeps_needed_entries;
                    let raft = &mut self.process_mut(node).raft;
                    let needed = raft.first_needed(|_| true).filter(|_| keeps_needed);
                    raft.compact(snapshot.meta, keep_from.min(needed.unwrap_or(keep_from)));
                }
            }
        }
        if let Some(tag) = last_tag {
            self.process_mut(node).raft.persisted(tag);
        }
        self.sync(node);
    }

    pub(super) fn take_snapshot_if_due(&mut self, node: NodeId) {
        let interval = self.setup.snapshot_interval;
        let kept = self.rng.random_range(0..interval);
        let without_sessions = self.setup.snapshots_lack_sessions;
        let process = self.process_mut(node);
        let applied = process.state_machine.applied;
        if applied < process.snapshot_index + interval {
            return;
        }
        let Some(meta) = process.raft.snapshot_meta(applied) else {
            return;
        };
        process.snapshot_index = applied;
        let mut state_machine = process.state_machine.clone();
        if without_sessions {
            state_machine.sessions.clear();
        }
        let snapshot = Snapshot {
            meta,
            state_machine,
        };
        self.queue(
            node,
            Job::StoreSnapshot(snapshot, applied.saturating_sub(kept)),
        );
    }

    // --- state machine ----------------------------------------------------------------------

    fn apply_later(&mut self, node: NodeId, entries: Vec<Entry>) {
        let process = self.process_mut(node);
        process.applying.extend(entries);
        if !process.applying.is_empty() && !process.apply_scheduled {
            process.apply_scheduled = true;
            let wait = self.rng.random_range(1..self.setup.apply_max_us);
            self.schedule_input(wait, node, Input::Apply);
        }
    }

    /// Applies the next few entries.
    pub(super) fn apply(&mut self, node: NodeId) {
        let mut batch = self.rng.random_range(1..=8);
        while batch > 0
            && let Some(entry) = self.process_mut(node).applying.pop_front()
        {
            batch -= 1;
            self.apply_entry(node, &entry);
        }
        let process = self.process_mut(node);
        process.apply_scheduled = false;
        process.raft.applied(process.state_machine.applied);
        self.apply_later(node, Vec::new());
    }

    fn apply_entry(&mut self, node: NodeId, entry: &Entry) {
        let process = self.process_mut(node);
        if entry.index <= process.state_machine.applied {
            return;
        }
        let response = process.state_machine.apply(entry);
        let proposal = process.proposals.remove(&entry.index);
        let process = self.hosts[&node].running();
        self.invariants
            .applied(&process.raft, entry, &process.state_machine);
        self.invariants.executed(entry, response.index);
        if let Payload::Configuration(configuration) = &entry.payload {
            self.readmit_if_listed(node, configuration);
        }
        match proposal {
            Some((term, attempt)) if term == entry.term => {
                self.operation_succeeded(attempt.operation, response);
            }
            Some((_, attempt)) => self.attempt_failed(attempt),
            None => {}
        }
    }

    /// Lets a wiped node vote again if the configuration lists its new disk.
    fn readmit_if_listed(&mut self, node: NodeId, configuration: &Configuration) {
        let host = self.host_mut(node);
        let listed = configuration
            .context
            .get(&node)
            .is_some_and(|context| context[0] == host.disk.generation);
        if host.disk.wiped && listed {
            host.disk.wiped = false;
            self.process_mut(node).raft.readmit();
            self.invariants.readmitted(node);
        }
    }
}
