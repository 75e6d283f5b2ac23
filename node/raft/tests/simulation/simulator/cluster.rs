//! A cluster simulated in a single thread. Everything that happens is an event in one queue, and
//! all random decisions come from one seed.

use std::collections::{BTreeMap, VecDeque};

use raft::{Body, Config, Configuration, Message, NodeId, Raft};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::bandwidth::Queues;
use super::clients::Clients;
use super::disk::Disk;
use super::event::{Event, Input};
use super::host::{Clock, Host, Hosts, Process};
use super::invariants::Invariants;
use super::network::Network;
use super::setup::Setup;
use super::state_machine::{StateMachine, digest};

const TICK_US: u64 = 10_000;
const CLIENTS: usize = 4;
/// Hosts that are not members at first.
const SPARE_HOSTS: u64 = 2;

/// How long it takes a node to notice a broken connection: longer than any message is delayed.
const CONNECTION_TIMEOUT_US: u64 = 1_000_000;

pub(crate) struct Cluster {
    pub(crate) now_us: u64,
    /// Future events by time. Simultaneous events happen in the order in which they were scheduled.
    events: BTreeMap<(u64, u64), Event>,
    events_scheduled: u64,
    pub(crate) events_done: u64,
    pub(crate) rng: ChaCha8Rng,
    pub(crate) hosts: Hosts,
    pub(crate) network: Network,
    pub(crate) queues: Queues,
    pub(crate) invariants: Invariants,
    pub(crate) clients: Clients,
    pub(crate) setup: Setup,
    /// Faults are injected and clients send requests.
    pub(crate) active: bool,
    /// A digest of everything that has happened, to compare two runs.
    pub(crate) digest: u64,
}

impl Cluster {
    pub(crate) fn new(seed: u64, adjust: &dyn Fn(&mut Setup)) -> Cluster {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut setup = Setup::random(&mut rng);
        adjust(&mut setup);
        let mut cluster = Cluster {
            now_us: 0,
            events: BTreeMap::new(),
            events_scheduled: 0,
            events_done: 0,
            hosts: BTreeMap::new(),
            network: Network::default(),
            queues: Queues::default(),
            invariants: Invariants::new(setup.only),
            clients: Clients::new(CLIENTS),
            active: true,
            digest: 0,
            rng,
            setup,
        };
        let members = cluster.setup.voters + cluster.setup.learners;
        for id in 1..=members + SPARE_HOSTS {
            cluster.add_host(id);
        }
        cluster.activate();
        cluster
    }

    /// Starts the clients and the faults.
    pub(super) fn activate(&mut self) {
        self.active = true;
        for client in 0..CLIENTS {
            self.schedule(0, Event::ClientStarts(client));
        }
        self.schedule(0, Event::Fault);
    }

    fn add_host(&mut self, id: NodeId) {
        let drift = self
            .rng
            .random_range(0..=TICK_US * self.setup.drift_percent / 100);
        let clock = Clock {
            tick_us: TICK_US + drift,
            next_tick_us: 0,
        };
        let host = Host {
            id,
            disk: Disk::default(),
            epoch: 0,
            process: None,
            clock,
            paused_until_us: 0,
        };
        self.hosts.insert(id, host);
        self.start(id);
    }

    pub(crate) fn schedule(&mut self, after_us: u64, event: Event) {
        self.events_scheduled += 1;
        let key = (self.now_us + after_us, self.events_scheduled);
        self.events.insert(key, event);
        self.invariants.event_scheduled(self.events.len());
    }

    pub(crate) fn schedule_input(&mut self, after_us: u64, node: NodeId, input: Input) {
        let epoch = self.hosts[&node].epoch;
        self.schedule(after_us, Event::Input(node, epoch, input));
    }

    /// Runs until the given simulated time.
    pub(crate) fn run(&mut self, until_us: u64) {
        while let Some(next) = self.events.first_entry()
            && next.key().0 <= until_us
        {
            let ((at_us, _), event) = next.remove_entry();
            self.now_us = at_us;
            match event {
                Event::Input(node, epoch, input) => self.deliver(node, epoch, input),
                Event::Restart(node) => self.start(node),
                Event::ClientStarts(client) if self.active => self.start_operation(client),
                Event::OperationTimesOut(id) => self.operation_timed_out(id),
                Event::Fault if self.active => self.inject_fault(),
                Event::ClientStarts(_) | Event::Fault => {}
            }
        }
        self.now_us = until_us;
    }

    /// Passes an input to a node. Drops it if the node is down, and delays it during a pause.
    fn deliver(&mut self, node: NodeId, epoch: u64, input: Input) {
        let host = &self.hosts[&node];
        if host.process.is_none() || input.is_local() && epoch != host.epoch {
            if let Input::Request(attempt) = input {
                self.attempt_failed(attempt);
            }
            return;
        }
        if host.paused_until_us > self.now_us {
            let wait = host.paused_until_us - self.now_us;
            return self.schedule_input(wait, node, input);
        }
        self.deliver_ticks(node);
        self.handle(node, input);
        self.process_ready(node);
        self.events_done += 1;
        let raft = &self.process(node).raft;
        self.digest = digest(&(self.digest, self.now_us, node, raft.term(), raft.commit()));
    }

    /// Delivers all ticks that are due, or invalidates the lease if many were missed.
    fn deliver_ticks(&mut self, node: NodeId) {
        let host = self.hosts.get_mut(&node).expect("a known node");
        let process = host.process.as_mut().expect("a running node");
        let due = (self.now_us + host.clock.tick_us).saturating_sub(host.clock.next_tick_us)
            / host.clock.tick_us;
        if due > 3 && !self.setup.catches_up {
            process.raft.invalidate_lease();
            host.clock.next_tick_us = self.now_us + host.clock.tick_us;
        }
        while host.clock.next_tick_us <= self.now_us {
            process.raft.tick();
            host.clock.next_tick_us += host.clock.tick_us;
        }
    }

    fn handle(&mut self, node: NodeId, input: Input) {
        let process = self.process_mut(node);
        match input {
            Input::Tick => {
                let wait = self.hosts[&node].clock.next_tick_us - self.now_us;
                self.schedule_input(wait, node, Input::Tick);
                self.take_snapshot_if_due(node);
            }
            Input::Message {
                from,
                generation,
                message,
            } => process.receive(from, generation, message),
            Input::Synced => self.synced(node),
            Input::Apply => self.apply(node),
            Input::Snapshot(from, term, snapshot) => {
                let meta = snapshot.meta.clone();
                let body = Body::Snapshot {
                    meta: Box::new(meta.clone()),
                };
                process.received_snapshot = Some(*snapshot);
                let valid = process.raft.step(from, Message { term, body });
                valid.expect("nodes send valid snapshots only");
                self.schedule_input(1_000, from, Input::SnapshotSent(node, Some(meta)));
            }
            Input::SnapshotSent(to, meta) => process.raft.snapshot_sent(to, meta.as_ref()),
            Input::PeerUnreachable(peer) => process.raft.peer_unreachable(peer),
            Input::Request(attempt) => self.handle_request(node, attempt),
        }
    }

    // --- processes --------------------------------------------------------------------------

    /// Starts a node, unless it is running.
    pub(crate) fn start(&mut self, node: NodeId) {
        let setup = self.setup.clone();
        let members = setup.voters + setup.learners;
        let mut initial = Configuration::default();
        if node <= members && self.hosts[&node].disk.generation == 0 {
            initial = Configuration::of_voters(1..=setup.voters);
            initial.learners = (setup.voters + 1..=members).collect();
            initial.context = (1..=members).map(|id| (id, vec![0].into())).collect();
        }
        let config = Config {
            id: node,
            seed: self.rng.random(),
            configuration: initial,
            ..setup.config
        };
        let host = self.hosts.get_mut(&node).expect("a known node");
        if host.process.is_some() {
            return;
        }
        host.epoch += 1;
        let raft = Raft::new(config, host.disk.restore()).expect("a valid configuration");
        let (last_term, last_commit) = (raft.term(), raft.commit());
        let snapshot = host.disk.snapshot.as_ref();
        host.process = Some(Process {
            raft,
            state_machine: snapshot
                .map_or_else(StateMachine::default, |it| it.state_machine.clone()),
            log: host.disk.log.clone(),
            applying: VecDeque::new(),
            apply_scheduled: false,
            received_snapshot: None,
            peer_disks: BTreeMap::new(),
            proposals: BTreeMap::new(),
            last_term,
            last_commit,
            snapshot_index: last_commit,
        });
        host.clock.next_tick_us = self.now_us + host.clock.tick_us;
        let wait = host.clock.tick_us;
        self.schedule_input(wait, node, Input::Tick);
        self.process_ready(node);
    }

    pub(crate) fn crash(&mut self, node: NodeId) {
        let host = self.hosts.get_mut(&node).expect("a known node");
        if host.process.take().is_none() {
            return;
        }
        host.epoch += 1;
        host.disk.crash(&mut self.rng);
        host.paused_until_us = 0;
        let others = self.others(node);
        self.break_connections(&others, &[node]);
    }

    pub(crate) fn host_mut(&mut self, node: NodeId) -> &mut Host {
        self.hosts.get_mut(&node).expect("a known node")
    }

    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        self.hosts.keys().copied().collect()
    }

    pub(crate) fn others(&self, node: NodeId) -> Vec<NodeId> {
        let ids = self.hosts.keys().copied();
        ids.filter(|id| *id != node).collect()
    }

    /// Lets two groups of nodes notice, after a while, that the connections between them are
    /// broken.
    pub(crate) fn break_connections(&mut self, some: &[NodeId], others: &[NodeId]) {
        for &a in some {
            for &b in others {
                self.schedule_input(CONNECTION_TIMEOUT_US, a, Input::PeerUnreachable(b));
                self.schedule_input(CONNECTION_TIMEOUT_US, b, Input::PeerUnreachable(a));
            }
        }
    }

    /// The process of a running node.
    pub(crate) fn process(&self, node: NodeId) -> &Process {
        self.hosts[&node].running()
    }

    /// The process of a running node.
    pub(crate) fn process_mut(&mut self, node: NodeId) -> &mut Process {
        let host = self.host_mut(node);
        host.process.as_mut().expect("a running node")
    }

    // --- invariants -------------------------------------------------------------------------

    /// Checks a node's term and commit index after an event.
    pub(super) fn check(&mut self, node: NodeId) {
        let process = self.hosts[&node].running();
        let (term, commit) = (process.raft.term(), process.raft.commit());
        let (last_term, last_commit) = (process.last_term, process.last_commit);
        assert!(
            term >= last_term,
            "[terms increase] {node} went from {last_term} to {term}"
        );
        assert!(
            commit >= last_commit,
            "[commit index increases] {node} went from {last_commit} to {commit}"
        );
        self.invariants.committed(process, &self.hosts);
        let process = self.process_mut(node);
        process.last_term = term;
        process.last_commit = commit;
    }
}
