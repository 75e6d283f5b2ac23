//! The commands of the scripts.

use std::error::Error;

use raft::{
    Body, Change, Config, Configuration, Entry, HardState, MembershipChange, NodeId, Payload,
    ReadId, ReadMode, Restored, Term, Transition,
};

use super::{InFlight, Script, format, output};

/// A command, written as its name in `snake_case` followed by its arguments.
#[derive(goldenscript::Command)]
pub(crate) enum Command {
    /// Starts a new cluster: `cluster nodes=3 learners=1 spare=1 pre_vote=false`.
    ///
    /// Spare nodes wait to be added. For the other options, see [`set_option`].
    Cluster {
        #[arg(key)]
        nodes: u64,
        #[arg(key, optional)]
        learners: u64,
        #[arg(key, optional)]
        spare: u64,
        /// The node with low priority.
        #[arg(key)]
        low: Option<NodeId>,
        /// The only node that campaigns by itself: all others have the priority `never`.
        #[arg(key)]
        only: Option<NodeId>,
        #[arg(optional)]
        options: Vec<(String, String)>,
    },
    /// Fills the disk of a stopped node with one entry per term: `preset 1 term=3 1 2 2`.
    Preset {
        node: NodeId,
        #[arg(key)]
        term: Term,
        entries: Vec<Term>,
    },
    /// Lets ticks pass on all nodes, or on the given ones: `tick 10 2 3`.
    Tick {
        count: u64,
        #[arg(optional)]
        nodes: Vec<NodeId>,
    },

    /// Delivers the messages that are now on the network: `deliver from=1 to=2 kind=Append`.
    /// All filters are optional.
    Deliver(#[arg(optional)] Vec<(String, String)>),
    /// Drops messages. Takes the same filters as `deliver`.
    Drop(#[arg(optional)] Vec<(String, String)>),
    /// Duplicates messages. Takes the same filters as `deliver`.
    Duplicate(#[arg(optional)] Vec<(String, String)>),
    /// Holds messages back until `release`. Takes the same filters as `deliver`.
    Hold(#[arg(optional)] Vec<(String, String)>),
    /// Puts all held messages back on the network.
    Release,
    /// Delivers messages until there are none left.
    Settle,
    /// Cuts the link from one node to another, in this direction only.
    Cut { from: NodeId, to: NodeId },
    /// Cuts all links of a node, and drops its messages on the network.
    Isolate(NodeId),
    /// Restores all links.
    Heal,

    /// Starts an election.
    Campaign(NodeId),
    /// Starts an election and delivers all messages.
    Elect(NodeId),
    /// Proposes one or more commands: `propose 1 a b c`.
    Propose { node: NodeId, values: Vec<String> },
    /// Reads with [`ReadMode::Index`].
    Read { node: NodeId, id: ReadId },
    /// Reads with [`ReadMode::Lease`].
    LeaseRead { node: NodeId, id: ReadId },
    /// Changes the membership: `change 1 add=4 remove=2 transition=manual`.
    ///
    /// The changes are `add`, `learner`, `join`, `promote`, `demote` and `remove`; the transition
    /// is `joint` or `manual`.
    Change {
        node: NodeId,
        #[arg(key)]
        transition: Option<String>,
        changes: Vec<(String, NodeId)>,
    },
    /// Leaves a joint configuration.
    LeaveJoint(NodeId),
    /// Transfers leadership.
    Transfer { from: NodeId, to: NodeId },
    /// Reports that time may have passed without ticks.
    InvalidateLease(NodeId),
    /// Reports to a node that it lost the connection to a peer.
    PeerUnreachable { node: NodeId, peer: NodeId },
    /// Reports to a node that a long message from a peer is still arriving.
    ReceivingFrom { node: NodeId, peer: NodeId },
    /// Reports to a node that a peer lost its disk.
    PeerLostDisk { node: NodeId, peer: NodeId },

    /// Stops a node. Writes that are held back are lost.
    Crash(NodeId),
    /// Starts a stopped node with the contents of its disk.
    Restart(NodeId),
    /// Stops a node and deletes its disk.
    Wipe(NodeId),
    /// Lets a wiped node vote again.
    Readmit(NodeId),
    /// Names a committed entry to a new node: `floor 3 index=5 term=2`.
    Floor {
        node: NodeId,
        #[arg(key)]
        index: u64,
        #[arg(key)]
        term: u64,
    },
    /// Holds back the writes of a node.
    HoldDisk(NodeId),
    /// Completes the given number of writes, or all writes and ends the hold: `release_disk 1 2`.
    ReleaseDisk { node: NodeId, count: Option<usize> },
    /// Holds back the entries that a node applies.
    HoldApply(NodeId),
    /// Applies the entries held back, and ends the hold.
    ReleaseApply(NodeId),
    /// Takes a snapshot and compacts the log, except for the last `keep` entries.
    Snapshot {
        node: NodeId,
        #[arg(key, optional)]
        keep: u64,
    },

    /// Shows the status of all nodes, or of the given ones.
    Status(#[arg(optional)] Vec<NodeId>),
    /// Shows the logs on the disks of all nodes, or of the given ones.
    Log(#[arg(optional)] Vec<NodeId>),
    /// Shows the messages on the network.
    Network,
}

impl goldenscript::Runner for Script {
    type Command = Command;

    fn run(
        &mut self,
        command: &Command,
        _: &goldenscript::Context,
    ) -> Result<String, Box<dyn Error>> {
        let result = self.execute(command);
        self.process_ready();
        let output = std::mem::take(&mut self.output);
        result.map(|()| output)
    }
}

impl Script {
    fn execute(&mut self, command: &Command) -> Result<(), Box<dyn Error>> {
        match command {
            Command::Cluster {
                nodes,
                learners,
                spare,
                low,
                only,
                options,
            } => {
                *self = Script::default();
                self.low_priority = *low;
                self.only_candidate = *only;
                self.start_cluster(*nodes, *learners, *spare, options)?;
            }
            Command::Preset {
                node,
                term,
                entries,
            } => self.preset(*node, *term, entries),
            Command::Tick { count, nodes } => self.tick(*count, &self.nodes_or_all(nodes)),

            Command::Deliver(filter) => {
                for message in self.take(filter)? {
                    self.deliver(message);
                }
            }
            Command::Drop(filter) => {
                for message in self.take(filter)? {
                    self.drop_message(&message);
                }
            }
            Command::Duplicate(filter) => {
                for message in self.take(filter)? {
                    self.network.extend([message.clone(), message]);
                }
            }
            Command::Hold(filter) => {
                let messages = self.take(filter)?;
                self.held.extend(messages);
            }
            Command::Release => self.network.append(&mut self.held),
            Command::Settle => self.settle(),
            Command::Cut { from, to } => {
                self.cut_links.insert((*from, *to));
            }
            Command::Isolate(node) => self.isolate(*node),
            Command::Heal => self.cut_links.clear(),

            Command::Campaign(node) => self.raft(*node)?.campaign(),
            Command::Elect(node) => {
                self.raft(*node)?.campaign();
                self.process_ready();
                self.settle();
            }
            Command::Propose { node, values } => {
                for value in values {
                    self.raft(*node)?.propose(value.clone().into())?;
                }
            }
            Command::Read { node, id } => self.raft(*node)?.read(*id, ReadMode::Index)?,
            Command::LeaseRead { node, id } => self.raft(*node)?.read(*id, ReadMode::Lease)?,
            Command::Change {
                node,
                transition,
                changes,
            } => {
                let change = membership_change(transition.as_deref(), changes)?;
                self.raft(*node)?.change_membership(&change)?;
            }
            Command::LeaveJoint(node) => {
                let change = MembershipChange::LeaveJoint;
                self.raft(*node)?.change_membership(&change)?;
            }
            Command::Transfer { from, to } => self.raft(*from)?.transfer_leadership(*to)?,
            Command::InvalidateLease(node) => self.raft(*node)?.invalidate_lease(),
            Command::PeerUnreachable { node, peer } => self.raft(*node)?.peer_unreachable(*peer),
            Command::ReceivingFrom { node, peer } => self.raft(*node)?.receiving_from(*peer),
            Command::PeerLostDisk { node, peer } => self.raft(*node)?.peer_lost_disk(*peer),

            Command::Crash(node) => self.crash(*node),
            Command::Restart(node) => self.start(*node, Configuration::default()),
            Command::Wipe(node) => self.wipe(*node),
            Command::Readmit(node) => self.raft(*node)?.readmit(),
            &Command::Floor { node, index, term } => {
                self.raft(node)?.set_floor(raft::Position { index, term });
            }
            Command::HoldDisk(node) => {
                self.node(*node).held_writes.get_or_insert_default();
            }
            Command::ReleaseDisk { node, count } => self.release_disk(*node, *count)?,
            Command::HoldApply(node) => {
                self.node(*node).held_entries.get_or_insert_default();
            }
            Command::ReleaseApply(node) => {
                let entries = self.node(*node).held_entries.take().unwrap_or_default();
                self.apply(*node, entries);
            }
            Command::Snapshot { node, keep } => self.take_snapshot(*node, *keep)?,

            Command::Status(nodes) => self.show_status(&self.nodes_or_all(nodes)),
            Command::Log(nodes) => self.show_logs(&self.nodes_or_all(nodes)),
            Command::Network => self.show_network(),
        }
        Ok(())
    }

    fn nodes_or_all(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        if nodes.is_empty() {
            self.nodes.keys().copied().collect()
        } else {
            nodes.to_vec()
        }
    }

    fn start_cluster(
        &mut self,
        nodes: u64,
        learners: u64,
        spare: u64,
        options: &[(String, String)],
    ) -> Result<(), Box<dyn Error>> {
        let mut config = Config {
            heartbeat_ticks: 2,
            election_ticks_min: 10,
            election_ticks_max: 20,
            ..Config::new(1, Configuration::default())
        };
        for (key, value) in options {
            set_option(&mut config, key, value)?;
        }
        self.config = Some(config);
        let members = nodes + learners;
        let mut initial = Configuration::of_voters(1..=nodes);
        initial.learners = (nodes + 1..=members).collect();
        for id in 1..=members {
            self.start(id, initial.clone());
        }
        for id in members + 1..=members + spare {
            self.start(id, Configuration::default());
        }
        Ok(())
    }

    fn preset(&mut self, node: NodeId, term: Term, terms: &[Term]) {
        let members = Configuration::of_voters(self.nodes.keys().copied());
        let disk = &mut self.node(node).disk;
        disk.hard_state = HardState { term, vote: None };
        disk.entries = (1..)
            .zip(terms)
            .map(|(index, &term)| Entry {
                index,
                term,
                payload: match index {
                    1 => Payload::Configuration(Box::new(members.clone())),
                    _ => Payload::Empty,
                },
            })
            .collect();
    }

    fn tick(&mut self, count: u64, nodes: &[NodeId]) {
        for _ in 0..count {
            for &id in nodes {
                if let Ok(raft) = self.raft(id) {
                    raft.tick();
                }
            }
            self.process_ready();
        }
    }

    /// Removes the messages that match the filter from the network.
    fn take(&mut self, filter: &[(String, String)]) -> Result<Vec<InFlight>, String> {
        if let Some((key, _)) = filter
            .iter()
            .find(|(key, _)| !["from", "to", "kind"].contains(&key.as_str()))
        {
            return Err(format!("unknown filter {key}"));
        }
        let matches = |it: &InFlight| {
            filter.iter().all(|(key, value)| match key.as_str() {
                "from" => it.from.to_string() == *value,
                "to" => it.to.to_string() == *value,
                _ => format::kind(&it.message.body) == value,
            })
        };
        let (taken, kept) = std::mem::take(&mut self.network)
            .into_iter()
            .partition(matches);
        self.network = kept;
        Ok(taken)
    }

    fn drop_message(&mut self, dropped: &InFlight) {
        output!(self, "dropped: {}", format::in_flight(dropped));
        if matches!(dropped.message.body, Body::Snapshot { .. }) {
            self.snapshot_sent(dropped.from, dropped.to, None);
        }
    }

    fn settle(&mut self) {
        for _ in 0..1_000 {
            if self.network.is_empty() {
                return;
            }
            let message = self.network.remove(0);
            self.deliver(message);
        }
        panic!("the network does not settle: {}", self.output);
    }

    fn isolate(&mut self, id: NodeId) {
        for &other in self.nodes.keys() {
            self.cut_links.extend([(id, other), (other, id)]);
        }
        self.network
            .retain(|message| message.from != id && message.to != id);
    }

    fn wipe(&mut self, id: NodeId) {
        self.crash(id);
        self.node(id).disk = Restored {
            wiped: true,
            ..Restored::default()
        };
    }

    fn release_disk(&mut self, id: NodeId, count: Option<usize>) -> Result<(), &'static str> {
        let Some(count) = count else {
            for write in self.node(id).held_writes.take().unwrap_or_default() {
                self.write(id, write);
            }
            return Ok(());
        };
        for _ in 0..count {
            let held = self.node(id).held_writes.as_mut();
            let write = held.and_then(std::collections::VecDeque::pop_front);
            self.write(id, write.ok_or("no write is held")?);
            self.process_ready();
        }
        Ok(())
    }

    fn show_status(&mut self, nodes: &[NodeId]) {
        for &id in nodes {
            match self.raft(id).map(|raft| raft.status()) {
                Ok(status) => output!(self, "{}", format::status(&status)),
                Err(down) => output!(self, "{down}"),
            }
        }
    }

    fn show_network(&mut self) {
        for message in &self.network {
            output!(self, "{}", format::in_flight(message));
        }
    }

    fn show_logs(&mut self, nodes: &[NodeId]) {
        for &id in nodes {
            let entries = format::entries(&self.nodes[&id].disk.entries);
            output!(self, "n{id}: {entries}");
        }
    }
}

fn set_option(config: &mut Config, key: &str, value: &str) -> Result<(), Box<dyn Error>> {
    match key {
        "pre_vote" => config.pre_vote = value.parse()?,
        "check_quorum" => config.check_quorum = value.parse()?,
        "batching" => config.batching = value.parse()?,
        "pipelining" => config.pipelining = value.parse()?,
        "parallel_append" => config.parallel_append = value.parse()?,
        "asynchronous_apply" => config.asynchronous_apply = value.parse()?,
        "lease_drift_percent" => config.lease_drift_percent = Some(value.parse()?),
        "sleep_after_ticks" => config.sleep_after_ticks = Some(value.parse()?),
        "max_batch_bytes" => config.max_batch_bytes = value.parse()?,
        "inflight_max" => config.inflight_max = value.parse()?,
        "apply_max_bytes" => config.apply_max_bytes = value.parse()?,
        "uncommitted_max_bytes" => config.uncommitted_max_bytes = value.parse()?,
        "promote_lag_max" => config.promote_lag_max = value.parse()?,
        _ => return Err(format!("unknown option {key}").into()),
    }
    Ok(())
}

fn membership_change(
    transition: Option<&str>,
    changes: &[(String, NodeId)],
) -> Result<MembershipChange, String> {
    let transition = match transition {
        None => Transition::Automatic,
        Some("joint") => Transition::Joint,
        Some("manual") => Transition::JointManual,
        Some(other) => return Err(format!("unknown transition {other}")),
    };
    let change = |(kind, id): &(String, NodeId)| {
        let (id, context) = (*id, bytes::Bytes::new());
        Ok(match kind.as_str() {
            "add" => Change::AddVoter { id, context },
            "learner" => Change::AddLearner { id, context },
            "join" => Change::Join { id, context },
            "promote" => Change::Promote { id },
            "demote" => Change::Demote { id },
            "remove" => Change::Remove { id },
            other => return Err(format!("unknown change {other}")),
        })
    };
    Ok(MembershipChange::Apply {
        changes: changes.iter().map(change).collect::<Result<_, _>>()?,
        transition,
    })
}
