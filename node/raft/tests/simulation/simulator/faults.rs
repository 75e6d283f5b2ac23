//! Faults, and the actions of operators.

use bytes::Bytes;
use raft::{Change, MembershipChange, NodeId, Transition};
use rand::RngExt;
use rand::seq::SliceRandom;

use super::cluster::Cluster;
use super::event::Event;
use super::host::Host;
use super::network::pick;

/// The relative frequency of each fault, and the longest time between two of them.
#[derive(Clone, Debug)]
pub(crate) struct FaultWeights {
    pub(crate) interval_max_us: u64,
    pub(crate) crash: u32,
    pub(crate) partition: u32,
    pub(crate) heal: u32,
    pub(crate) network_quality: u32,
    pub(crate) pause: u32,
    pub(crate) wipe: u32,
    pub(crate) full_disk: u32,
    pub(crate) transfer: u32,
    pub(crate) campaign: u32,
    pub(crate) readmit: u32,
    pub(crate) membership: u32,
}

impl Default for FaultWeights {
    fn default() -> FaultWeights {
        FaultWeights {
            interval_max_us: 400_000,
            crash: 14,
            partition: 12,
            heal: 10,
            network_quality: 8,
            pause: 8,
            wipe: 4,
            full_disk: 5,
            transfer: 6,
            campaign: 2,
            readmit: 6,
            membership: 30,
        }
    }
}

type Fault = fn(&mut Cluster);

impl Cluster {
    /// Injects a random fault and schedules the next one.
    pub(crate) fn inject_fault(&mut self) {
        let weights = self.setup.faults.clone();
        let next = self.rng.random_range(20_000..weights.interval_max_us);
        self.schedule(next, Event::Fault);
        let faults: [(u32, Fault); 11] = [
            (weights.crash, Cluster::crash_random),
            (weights.partition, Cluster::partition),
            (weights.heal, |it| it.network.heal()),
            (weights.network_quality, |it| {
                it.network.change_quality(&mut it.rng);
            }),
            (weights.pause, Cluster::pause_random),
            (weights.wipe, Cluster::wipe_random),
            (weights.full_disk, Cluster::fill_random_disk),
            (weights.transfer, Cluster::transfer_leadership),
            (weights.campaign, Cluster::campaign_random),
            (weights.readmit, Cluster::replace_wiped),
            (weights.membership, Cluster::change_members),
        ];
        let total: u32 = faults.iter().map(|(weight, _)| weight).sum();
        let mut drawn = self.rng.random_range(0..total);
        for (weight, inject) in faults {
            if drawn < weight {
                return inject(self);
            }
            drawn -= weight;
        }
    }

    pub(super) fn random_node(&mut self) -> NodeId {
        let nodes = self.nodes();
        *pick(&mut self.rng, &nodes)
    }

    /// A random node that believes it leads.
    pub(crate) fn random_leader(&mut self) -> Option<NodeId> {
        let leads = |host: &&Host| host.paused_until_us <= self.now_us && host.is_leader();
        let leaders: Vec<&Host> = self.hosts.values().filter(leads).collect();
        (!leaders.is_empty()).then(|| pick(&mut self.rng, &leaders).id)
    }

    /// A leader, half of the time.
    fn leader_or_none(&mut self) -> Option<NodeId> {
        self.random_leader()
            .filter(|_| self.rng.random_range(0..2) == 0)
    }

    /// A random node, with a bias towards leaders.
    fn random_victim(&mut self) -> NodeId {
        self.leader_or_none().unwrap_or_else(|| self.random_node())
    }

    // --- faults -----------------------------------------------------------------------------

    fn crash_random(&mut self) {
        let everyone = self.rng.random_range(0..6) == 0;
        let leader = self.leader_or_none();
        let nodes = match leader {
            _ if everyone => self.nodes(),
            Some(leader) => vec![leader],
            None => vec![self.random_node()],
        };
        for node in nodes {
            self.crash(node);
            let downtime = self.rng.random_range(1_000..1_000_000);
            self.schedule(downtime, Event::Restart(node));
        }
    }

    /// Cuts the links between two random groups of nodes, in one direction or both.
    fn partition(&mut self) {
        let mut nodes = self.nodes();
        nodes.shuffle(&mut self.rng);
        if let Some(leader) = self.leader_or_none() {
            nodes.sort_by_key(|id| *id != leader);
        }
        let size = self.rng.random_range(1..=nodes.len() / 2);
        let (some, others) = nodes.split_at(size);
        self.break_connections(some, others);
        let both_ways = self.rng.random_range(0..3) != 0;
        if self.rng.random_range(0..2) == 0 {
            self.network.cut(some, others, both_ways);
        } else {
            self.network.cut(others, some, both_ways);
        }
    }

    /// Suspends a process, which does not notice.
    fn pause_random(&mut self) {
        let node = self.random_victim();
        let duration = self.rng.random_range(10_000..1_500_000);
        self.host_mut(node).paused_until_us = self.now_us + duration;
    }

    /// Replaces the disk of a node by an empty one, if all others have theirs.
    fn wipe_random(&mut self) {
        let Some(leader) = self.random_leader() else {
            return;
        };
        let node = self.random_node();
        let can_spare_a_disk = |host: &Host| {
            let Some(process) = &host.process else {
                return false;
            };
            let configuration = process.raft.configuration();
            configuration.voters.is_empty()
                || configuration.voters.len() >= 3 && !configuration.is_joint()
        };
        let safe = self
            .hosts
            .values()
            .all(|host| can_spare_a_disk(host) && !host.disk.wiped);
        if !safe || node == leader {
            return;
        }
        self.crash(node);
        self.host_mut(node).disk.wipe();
        self.invariants.disk_lost(node);
        self.schedule(50_000, Event::Restart(node));
    }

    /// Fills a disk for a while: the node refuses proposals, and its writes wait.
    fn fill_random_disk(&mut self) {
        let node = self.random_victim();
        let duration = self.rng.random_range(10_000..2_000_000);
        self.host_mut(node).disk.full_until_us = self.now_us + duration;
    }

    // --- operators --------------------------------------------------------------------------

    fn transfer_leadership(&mut self) {
        let Some(leader) = self.random_leader() else {
            return;
        };
        let to = self.random_node();
        // The request may be refused.
        let _ = self.process_mut(leader).raft.transfer_leadership(to);
        self.process_ready(leader);
        if self.rng.random_range(0..4) == 0 {
            // The old leader does not hear from its successor.
            let others = self.others(leader);
            self.network.cut(&others, &[leader], false);
            self.break_connections(&others, &[leader]);
        }
    }

    fn campaign_random(&mut self) {
        let node = self.random_node();
        let host = &self.hosts[&node];
        if host.process.is_some() && host.paused_until_us <= self.now_us {
            self.process_mut(node).raft.campaign();
            self.process_ready(node);
        }
    }

    /// The context of a member in a configuration: the generation of its disk.
    pub(super) fn context(&self, id: NodeId) -> Bytes {
        vec![self.hosts[&id].disk.generation].into()
    }

    /// Removes a node that lost its disk, or adds it again if it was removed.
    pub(crate) fn replace_wiped(&mut self) {
        let Some(leader) = self.random_leader() else {
            return;
        };
        let Some(wiped) = self.hosts.values().find(|host| host.disk.wiped) else {
            return;
        };
        let id = wiped.id;
        let configuration = self.process(leader).raft.configuration();
        let context = self.context(id);
        let change = if configuration.is_joint() {
            MembershipChange::LeaveJoint
        } else if !configuration.is_member(id) {
            MembershipChange::one(Change::Join { id, context })
        } else if configuration.context.get(&id) != Some(&context) {
            MembershipChange::one(Change::Remove { id })
        } else {
            return;
        };
        self.change_membership(leader, &change);
    }

    pub(crate) fn change_membership(&mut self, leader: NodeId, change: &MembershipChange) {
        // The request may be refused.
        let _ = self.process_mut(leader).raft.change_membership(change);
        self.process_ready(leader);
    }

    /// Changes one or several random members.
    fn change_members(&mut self) {
        let Some(leader) = self.random_leader() else {
            return;
        };
        let configuration = self.process(leader).raft.configuration().clone();
        if configuration.is_joint() {
            return self.change_membership(leader, &MembershipChange::LeaveJoint);
        }
        if self.hosts.values().any(|host| host.disk.wiped) {
            return;
        }
        let count = if self.rng.random_range(0..3) == 0 {
            self.rng.random_range(2..=4)
        } else {
            1
        };
        let mut changes = Vec::new();
        let mut nodes = self.nodes();
        nodes.shuffle(&mut self.rng);
        let mut voters = configuration.voters.len();
        for id in nodes.into_iter().take(count) {
            let context = self.context(id);
            let is_voter = configuration.voters.contains(&id);
            let is_learner = configuration.learners.contains(&id);
            if is_voter && voters <= 2 {
                continue;
            }
            voters -= usize::from(is_voter);
            changes.push(match self.rng.random_range(0..2) {
                0 if is_voter => Change::Demote { id },
                _ if is_voter => Change::Remove { id },
                _ => self.change_non_voter(is_learner, id, context),
            });
        }
        let transitions = [
            Transition::Automatic,
            Transition::Joint,
            Transition::JointManual,
        ];
        let change = MembershipChange::Apply {
            changes,
            transition: *pick(&mut self.rng, &transitions),
        };
        self.change_membership(leader, &change);
    }

    fn change_non_voter(&mut self, is_learner: bool, id: NodeId, context: Bytes) -> Change {
        match self.rng.random_range(0..3) {
            _ if is_learner && self.rng.random_range(0..3) != 0 => Change::Promote { id },
            _ if is_learner => Change::Remove { id },
            0 => Change::AddVoter { id, context },
            1 => Change::AddLearner { id, context },
            _ => Change::Join { id, context },
        }
    }
}
