//! The public interface of a node, and the rules that apply in every role.

mod late_heartbeats;
mod sleep;
pub(crate) mod status;
mod transitions;
mod voting;

use bytes::Bytes;

use crate::bugs::Bug;
use crate::config::{self, Config, ConfigError};
use crate::core::Core;
use crate::entry::{Configuration, Index, NodeId, Payload, Position, Term};
use crate::error::{InvalidMessage, Refused};
use crate::membership::{Change, MembershipChange};
use crate::message::{Body, ElectionStage, Message};
use crate::read::{ReadId, ReadMode};
use crate::ready::{Ready, RoleChange, RoleName, WriteTag};
use crate::recovery::Restored;
use crate::role::candidate::Candidate;
use crate::role::follower::Follower;
use crate::role::leader::Leader;
use crate::role::{Campaign, Next};
use crate::snapshot::SnapshotMeta;

/// The current role and its state.
#[derive(Debug)]
enum Role {
    Follower(Follower),
    Candidate(Candidate),
    Leader(Box<Leader>),
}

/// A member of a Raft cluster.
///
/// See the [crate documentation](crate) for how to drive it.
#[derive(Debug)]
pub struct Raft {
    core: Core,
    role: Role,
    /// The role as last reported by [`Ready::role_change`].
    reported_role: RoleChange,
}

impl Raft {
    /// Starts a node with the state restored from its disk.
    ///
    /// A new node with an initial configuration writes that as its first log entry. From then on,
    /// only the log determines the configuration.
    ///
    /// # Errors
    ///
    /// Returns an error if the configuration is invalid or the restored log has a gap.
    ///
    /// # Examples
    ///
    /// The first start of node 1 in a cluster of three:
    ///
    /// ```
    /// use raft::{Config, Configuration, Raft, Restored};
    ///
    /// let config = Config::new(1, Configuration::of_voters([1, 2, 3]));
    /// let raft = Raft::new(config, Restored::default())?;
    /// assert_eq!(raft.leader(), None);
    /// # Ok::<(), raft::ConfigError>(())
    /// ```
    pub fn new(config: Config, restored: Restored) -> Result<Raft, ConfigError> {
        let mut core = Core::new(config, restored)?;
        let role = Role::Follower(Follower::new(&mut core, None));
        let reported_role = RoleChange {
            role: RoleName::Follower,
            term: 0,
            leader: None,
        };
        Ok(Raft {
            core,
            role,
            reported_role,
        })
    }

    // --- input ------------------------------------------------------------------------------

    /// Advances the node's clock by one tick.
    pub fn tick(&mut self) {
        if self.core.asleep {
            return;
        }
        self.core.now += 1;
        let next = match &mut self.role {
            Role::Follower(follower) => follower.tick(&mut self.core),
            Role::Candidate(candidate) => candidate.tick(&self.core),
            Role::Leader(leader) => leader.tick(&mut self.core),
        };
        self.change_role(next);
    }

    /// Ends the current lease, because time may have passed without ticks: the process was stopped,
    /// say, or the machine suspended. A later heartbeat round starts a new lease.
    pub fn invalidate_lease(&mut self) {
        if let Role::Leader(leader) = &mut self.role
            && !self.core.bug(Bug::LeaseForever)
        {
            leader.reads.invalidate_lease();
        }
    }

    /// Handles a message from another node.
    ///
    /// # Errors
    ///
    /// Returns an error, and ignores the message, if no correct node could have sent it.
    pub fn step(&mut self, from: NodeId, message: Message) -> Result<(), InvalidMessage> {
        message.check()?;
        self.receive(from, message);
        Ok(())
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        let Message { term, body } = message;
        if term < self.core.floor.term && self.core.term() < self.core.floor.term {
            return;
        }
        if !matches!(
            body,
            Body::Heartbeat { sleep: true, .. } | Body::HeartbeatReply { .. }
        ) {
            self.wake();
        }
        if let Body::VoteRequest {
            stage,
            last,
            forced,
        } = body
        {
            return self.vote_requested(from, term, stage, last, forced);
        }
        if term < self.core.term() {
            return self.answer_old_term(from, &body);
        }
        let pre_vote_granted = matches!(
            body,
            Body::VoteReply {
                stage: ElectionStage::PreVote,
                granted: true
            }
        );
        if pre_vote_granted {
            // The reply carries the term in which the election would be held.
            if term != self.core.term() + 1 {
                return;
            }
        } else if term > self.core.term() && !self.follow_to(term) {
            return;
        }
        if body.is_from_leader() {
            match &mut self.role {
                Role::Follower(follower) if follower.leader == Some(from) => {}
                Role::Follower(follower) if follower.leader.is_none() => {
                    follower.leader = Some(from);
                }
                Role::Leader(_) => return,
                _ => self.follow(term, Some(from)),
            }
        }
        let next = match &mut self.role {
            Role::Follower(follower) => follower.step(&mut self.core, from, body),
            Role::Candidate(candidate) => candidate.step(&self.core, from, &body),
            Role::Leader(leader) => leader.step(&mut self.core, from, &body),
        };
        self.change_role(next);
    }

    /// Reports that the write with this tag, and all earlier ones, are on stable storage.
    pub fn persisted(&mut self, tag: WriteTag) {
        self.core.persisted(tag);
        let next = match &mut self.role {
            Role::Follower(_) => Next::Stay,
            Role::Candidate(candidate) => candidate.count_votes(&self.core),
            Role::Leader(leader) => leader.advance_commit(&mut self.core),
        };
        self.change_role(next);
    }

    /// Reports that the state machine has applied all entries up to `index`.
    ///
    /// # Panics
    ///
    /// Panics if [`Ready::apply`] has not contained the entry at `index` yet.
    pub fn applied(&mut self, index: Index) {
        self.core.applied(index);
    }

    /// Reports that a snapshot of the state machine is on stable storage, and removes the entries
    /// before `keep_from` that it covers from memory. A node without them can only be brought up to
    /// date by a snapshot, so keep some for slow followers; see [`tail_start`](Self::tail_start).
    ///
    /// # Panics
    ///
    /// Panics if the snapshot covers entries that were not [`applied`](Self::applied).
    pub fn compact(&mut self, snapshot: SnapshotMeta, keep_from: Index) {
        self.core.compact(snapshot, keep_from);
    }

    /// Reports that the snapshot of [`Ready::install_snapshot`] is on stable storage and loaded
    /// into the state machine.
    ///
    /// # Panics
    ///
    /// Panics if there is no such snapshot.
    pub fn snapshot_installed(&mut self) {
        let matched = self.core.snapshot_installed();
        if let Some(leader) = self.leader() {
            self.core.send(leader, Body::Accepted { matched });
        }
    }

    /// Reports the outcome of a [`Ready::send_snapshots`] request: the snapshot that the peer has
    /// received, or `None` if sending it failed.
    pub fn snapshot_sent(&mut self, to: NodeId, sent: Option<&SnapshotMeta>) {
        if let Role::Leader(leader) = &mut self.role {
            leader.snapshot_sent(to, sent.map(|meta| meta.index));
        }
    }

    /// Reports that the connection to a peer is broken and messages may be lost.
    pub fn peer_unreachable(&mut self, peer: NodeId) {
        if self.is_leader() || self.leader() == Some(peer) {
            self.wake();
        }
        if let Role::Leader(leader) = &mut self.role {
            leader.peer_unreachable(peer);
        }
    }

    /// Reports that a peer has restarted, perhaps without some or all of the entries that it
    /// acknowledged: its disk was replaced, or damaged by a power failure.
    ///
    /// Call this once per restart, before the first message that the peer has sent since then.
    /// Afterwards, drop all messages that it sent earlier.
    pub fn peer_lost_disk(&mut self, peer: NodeId) {
        self.wake();
        if let Role::Leader(leader) = &mut self.role {
            leader.peer_lost_disk(&self.core, peer);
        }
    }

    // --- requests ---------------------------------------------------------------------------

    /// Proposes a command. Returns the term and index of its log entry.
    ///
    /// The command has taken effect when [`Ready::apply`] contains an entry of that index and term.
    /// If the entry at that index has another term, the command was lost and never will take
    /// effect.
    ///
    /// # Errors
    ///
    /// Returns an error if this node does not lead, is transferring leadership, or has too many
    /// uncommitted entries.
    ///
    /// # Examples
    ///
    /// A refused command is not in the log, so it is safe to retry:
    ///
    /// ```
    /// # use raft::{Raft, Refused};
    /// # fn handle(raft: &mut Raft) {
    /// match raft.propose("x = 1".into()) {
    ///     Ok((term, index)) => println!("wait until entry {index} of term {term} is applied"),
    ///     Err(Refused::NotLeader { leader: Some(id) }) => println!("retry on node {id}"),
    ///     Err(refused) => println!("retry later: {refused}"),
    /// }
    /// # }
    /// ```
    pub fn propose(&mut self, command: Bytes) -> Result<(Term, Index), Refused> {
        if self.core.bug(Bug::RefusedYetProposed) && self.is_leader() {
            self.core.append_new(Payload::Command(command.clone()));
        }
        self.wake();
        let (leader, core) = self.as_leader()?;
        if core.uncommitted_bytes >= core.config.uncommitted_max_bytes {
            return Err(Refused::Overloaded);
        }
        let index = core.append_new(Payload::Command(command));
        if !core.config.batching {
            leader.flush(core);
        }
        Ok((core.term(), index))
    }

    /// Proposes a membership change. Returns the term and index of its log entry; see
    /// [`propose`](Self::propose).
    ///
    /// # Errors
    ///
    /// Returns an error if this node does not lead, another change is in progress, or the change is
    /// invalid. [`Refused`] lists all reasons.
    pub fn change_membership(
        &mut self,
        change: &MembershipChange,
    ) -> Result<(Term, Index), Refused> {
        self.wake();
        let (leader, core) = self.as_leader()?;
        let last_change = core.membership.index();
        if last_change > core.commit && !core.bug(Bug::ChangesOverlap) {
            return Err(Refused::ChangeInProgress { index: last_change });
        }
        if !leader.has_committed(core) && !core.bug(Bug::ChangeBeforeCommit) {
            return Err(Refused::TooEarly);
        }
        let configuration = core.configuration();
        let next = match change {
            MembershipChange::LeaveJoint if configuration.is_joint() => configuration.leave_joint(),
            MembershipChange::LeaveJoint => return Err(Refused::NothingToChange),
            MembershipChange::Apply { .. } if configuration.is_joint() => {
                return Err(Refused::ChangeInProgress { index: last_change });
            }
            MembershipChange::Apply {
                changes,
                transition,
            } => {
                for change in changes {
                    if let Change::Promote { id } = *change {
                        leader.check_lag(core, id)?;
                    }
                }
                let next = configuration.with_changes(changes, *transition)?;
                if core.bug(Bug::JointSkipped) {
                    next.leave_joint()
                } else {
                    next
                }
            }
        };
        let index = leader.append_configuration(core, next);
        Ok((core.term(), index))
    }

    /// Requests a linearizable read, on the leader or a follower.
    ///
    /// A later [`Ready`] returns the `id` in [`reads`](Ready::reads), once the local state machine
    /// is recent enough to serve the read, or in [`failed_reads`](Ready::failed_reads).
    ///
    /// # Errors
    ///
    /// Returns an error if no leader is known or too many reads are pending.
    pub fn read(&mut self, id: ReadId, mode: ReadMode) -> Result<(), Refused> {
        self.wake();
        match &mut self.role {
            Role::Leader(leader) => leader.read(&mut self.core, id, mode),
            Role::Follower(follower) if follower.leader.is_some() => {
                if follower.reads.len() >= self.core.config.reads_max {
                    return Err(Refused::Overloaded);
                }
                follower.reads.add(id);
                Ok(())
            }
            Role::Follower(_) | Role::Candidate(_) => Err(Refused::NotLeader { leader: None }),
        }
    }

    /// Starts to transfer leadership to another voter.
    ///
    /// Proposals are refused until the transfer succeeds, or is abandoned after an election
    /// timeout. A transfer to this node itself cancels the one in progress.
    ///
    /// # Errors
    ///
    /// Returns an error if this node does not lead or the target cannot be elected.
    pub fn transfer_leadership(&mut self, to: NodeId) -> Result<(), Refused> {
        self.wake();
        match &mut self.role {
            Role::Leader(leader) => leader.transfer(&mut self.core, to),
            _ => Err(Refused::NotLeader {
                leader: self.leader(),
            }),
        }
    }

    /// Starts an election, if this node can be elected and does not lead already.
    ///
    /// With leases, this does nothing until the minimum election timeout has passed since the node
    /// last heard from a leader.
    pub fn campaign(&mut self) {
        self.wake();
        let leased = self.core.lease_ticks.is_some() && self.core.now < self.core.sticky_until;
        if self.core.can_campaign() && !self.is_leader() && !leased {
            // A node that is asked to lead is no stand-in.
            self.core.refusing_since = None;
            self.change_role(Next::Campaign(Campaign::Normal));
        }
    }

    /// Lets a node that lost its disk vote again. Call this once it has applied an entry that was
    /// proposed after the loss, such as the one that adds it to the cluster again.
    pub fn readmit(&mut self) {
        self.core.wiped = false;
    }

    /// Names an entry that was committed before this node got its empty disk. The node then helps to elect nobody whose log
    /// lacks that entry, not even itself, and follows no leader of an earlier term. No rightful leader is affected.
    ///
    /// This makes it safe to reuse the ID of a removed member, if the entry is not older than the removal. Otherwise the node could
    /// count as that member in an old configuration. Call it after each start, before the first tick or message.
    pub fn set_floor(&mut self, committed: Position) {
        self.core.floor = committed;
    }

    /// Changes the heartbeat interval and the election timeouts, for example to adapt to the
    /// latency of the network.
    ///
    /// # Errors
    ///
    /// Returns an error if the values are not in ascending order, or if `min` is less than the
    /// minimum election timeout that the node started with, on which leases rely.
    pub fn set_ticks(&mut self, heartbeat: u32, min: u32, max: u32) -> Result<(), ConfigError> {
        config::check_ticks(heartbeat, min, max)?;
        self.core.set_ticks(heartbeat, min, max)
    }

    // --- output -----------------------------------------------------------------------------

    /// Returns the work that has accumulated since the last call. The caller must do all of it.
    pub fn ready(&mut self) -> Ready {
        match &mut self.role {
            Role::Leader(leader) => leader.flush(&mut self.core),
            Role::Follower(follower) => follower.flush(&mut self.core),
            Role::Candidate(_) => {}
        }
        let mut ready = self.core.take_ready();
        let role = RoleChange {
            role: self.role_name(),
            term: self.core.term(),
            leader: self.leader(),
        };
        if role != self.reported_role {
            self.reported_role = role;
            ready.role_change = Some(role);
        }
        ready
    }

    /// The leader of the current term, if known.
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            Role::Leader(_) => Some(self.core.id()),
            Role::Follower(follower) => follower.leader,
            Role::Candidate(_) => None,
        }
    }

    /// True if this node leads.
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The current term.
    pub fn term(&self) -> Term {
        self.core.term()
    }

    /// The commit index: all entries up to it are committed.
    pub fn commit(&self) -> Index {
        self.core.commit
    }

    /// The configuration in force: the last one in the log, committed or not.
    pub fn configuration(&self) -> &Configuration {
        self.core.configuration()
    }

    /// The index of the entry that has put the [configuration](Self::configuration) in force.
    pub fn configuration_index(&self) -> Index {
        self.core.membership.index()
    }

    /// True if this node may stand for election: it is a voter, has kept its disk, and is not
    /// installing a snapshot.
    pub fn can_campaign(&self) -> bool {
        self.core.can_campaign()
    }

    /// True if the node cannot make progress until a write in flight is on stable storage.
    ///
    /// A follower with a leader only waits for entries that are already committed. Its replies to
    /// the leader need no call of [`persisted`](Self::persisted): they are part of the write.
    pub fn waits_for_disk(&self) -> bool {
        let follows = matches!(&self.role, Role::Follower(it) if it.leader.is_some());
        self.core.is_writing() && (!follows || self.core.commit > self.core.log.stable())
    }

    /// True if the group is asleep. Ticks have no effect until another event wakes it.
    pub fn is_asleep(&self) -> bool {
        self.core.asleep
    }

    /// The size of the log in memory, in bytes.
    pub fn log_bytes(&self) -> usize {
        self.core.log.size_bytes()
    }

    /// The first index of the longest tail of the log that ends with `last`, has at most
    /// `entries_max` entries and at most `bytes_max` bytes. Pass it to [`compact`](Self::compact)
    /// to keep that tail.
    pub fn tail_start(&self, last: Index, entries_max: u64, bytes_max: usize) -> Index {
        self.core.log.tail_start(last, entries_max, bytes_max)
    }

    /// The metadata of a snapshot taken at `index`, or `None` if the log does not contain that
    /// entry.
    pub fn snapshot_meta(&self, index: Index) -> Option<SnapshotMeta> {
        let term = self.core.log.term(index)?;
        Some(SnapshotMeta {
            index,
            term,
            configuration: self.core.membership.at(index).clone(),
        })
    }

    /// This node's leader state, if it leads and accepts proposals.
    fn as_leader(&mut self) -> Result<(&mut Leader, &mut Core), Refused> {
        let leader = self.leader();
        match &mut self.role {
            Role::Leader(leader) => match &leader.transfer {
                Some(transfer) => Err(Refused::Transferring { to: transfer.to }),
                None => Ok((leader, &mut self.core)),
            },
            _ => Err(Refused::NotLeader { leader }),
        }
    }

    /// Answers a message from an older term, if its sender might otherwise never learn of the newer
    /// one: a leader without followers.
    fn answer_old_term(&mut self, from: NodeId, body: &Body) {
        match body {
            Body::Append { previous, .. } => {
                let (at, hint) = (previous.index, self.core.log.last());
                self.core.send(from, Body::Rejected { at, hint });
            }
            // Round 0 confirms nothing. The sender may lead the newer term by now, and its rounds
            // in that term have the same numbers.
            Body::Heartbeat { round, .. } => {
                let confused = self.core.bug(Bug::ReadRoundConfused);
                let round = if confused { *round } else { 0 };
                self.core.send(from, Body::HeartbeatReply { round });
            }
            _ => {}
        }
    }
}
