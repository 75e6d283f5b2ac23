//! A leader replicates its log to all peers and commits the entries that a quorum has on disk.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::Next;
use super::progress::{CatchUp, Progress, ReplicationState};
use crate::bugs::Bug;
use crate::core::Core;
use crate::entry::{Configuration, Index, NodeId, Payload};
use crate::error::Refused;
use crate::membership::{Change, Transition};
use crate::message::Body;
use crate::quorum::VoteResult;
use crate::read::{LeaderReads, PendingRead, ReadId, ReadMode};
use crate::snapshot::SnapshotRequest;

/// A leadership transfer in progress.
#[derive(Debug)]
pub(crate) struct Transfer {
    pub(crate) to: NodeId,
    started_at: u64,
    /// The target was asked to start an election.
    requested: bool,
}

#[derive(Debug)]
pub(crate) struct Leader {
    pub(crate) progress: BTreeMap<NodeId, Progress>,
    /// Index of the no-op that started this leader's term. Until it commits, the leader does not
    /// know which entries are committed.
    noop: Index,
    heartbeat_at: u64,
    /// The tick of the last request or message that was not a heartbeat reply.
    pub(crate) busy_at: u64,
    pub(crate) reads: LeaderReads,
    pub(crate) transfer: Option<Transfer>,
}

impl Leader {
    pub(crate) fn new(core: &mut Core) -> Leader {
        core.uncommitted_bytes = core.log.range_bytes(core.commit, core.log.last_index());
        core.campaigned = false;
        let mut leader = Leader {
            progress: BTreeMap::new(),
            noop: if core.bug(Bug::NoNoop) {
                core.log.last_index()
            } else {
                core.append_new(Payload::Empty)
            },
            heartbeat_at: core.now,
            busy_at: core.now,
            reads: LeaderReads::default(),
            transfer: None,
        };
        leader.configuration_changed(core);
        leader
    }

    /// Adds and removes peers to match the configuration in force.
    fn configuration_changed(&mut self, core: &Core) {
        let configuration = core.configuration();
        self.progress.retain(|id, _| configuration.is_member(*id));
        for id in configuration.members().filter(|&id| id != core.id()) {
            let next = core.log.last_index();
            self.progress
                .entry(id)
                .or_insert_with(|| Progress::new(next, core.now));
        }
        self.transfer
            .take_if(|transfer| !configuration.voters.contains(&transfer.to));
    }

    /// True once an entry of this leader's term is committed.
    pub(crate) fn has_committed(&self, core: &Core) -> bool {
        core.commit >= self.noop
    }

    // --- time -------------------------------------------------------------------------------

    pub(crate) fn tick(&mut self, core: &mut Core) -> Next {
        let timeout = u64::from(core.config.election_ticks_max);
        self.transfer
            .take_if(|transfer| core.now >= transfer.started_at + timeout);
        if core.now < self.heartbeat_at + u64::from(core.config.heartbeat_ticks) {
            return Next::Stay;
        }
        // With a stalled disk the leader can apply nothing, but its heartbeats would keep the
        // others from electing a new one.
        let check_quorum = core.config.check_quorum && !core.bug(Bug::StaleReads);
        if core.disk_is_stalled() || check_quorum && !self.quorum_is_active(core) {
            return Next::Follow;
        }
        if self.can_sleep(core) {
            self.send_heartbeats(core, true);
            core.asleep = true;
            return Next::Stay;
        }
        self.heartbeat_at = core.now;
        for progress in self.progress.values_mut() {
            progress.quiet = true;
        }
        self.start_round(core);
        self.promote_caught_up(core);
        Next::Stay
    }

    /// Promotes a joining learner once it has caught up; see [`CatchUp`].
    fn promote_caught_up(&mut self, core: &mut Core) {
        let configuration = core.configuration();
        let changing = core.membership.index() > core.commit || !self.has_committed(core);
        if changing || configuration.is_joint() {
            return;
        }
        let timeout = u64::from(core.config.election_ticks_min);
        let next_round = CatchUp {
            target: core.log.last_index(),
            started_at: core.now,
        };
        let caught_up = configuration.joining.iter().copied().find(|id| {
            let Some(peer) = self.progress.get_mut(id) else {
                return false;
            };
            let round = *peer.catch_up.get_or_insert(next_round);
            // A node that lost its disk does not become a voter before it may vote again.
            if peer.counted < round.target {
                return false;
            }
            peer.catch_up = Some(next_round);
            core.now < round.started_at + timeout
        });
        if let Some(id) = caught_up
            && let Ok(next) =
                configuration.with_changes(&[Change::Promote { id }], Transition::Automatic)
        {
            self.append_configuration(core, next);
        }
    }

    /// True if a quorum, including this node, was heard from within an election timeout.
    fn quorum_is_active(&self, core: &Core) -> bool {
        let result = core.vote_result(|id| Some(id == core.id() || self.is_active(core, id)));
        result == VoteResult::Won
    }

    /// True if the peer was heard from within an election timeout.
    pub(crate) fn is_active(&self, core: &Core, id: NodeId) -> bool {
        let timeout = u64::from(core.config.election_ticks_max);
        self.progress
            .get(&id)
            .is_some_and(|peer| core.now <= peer.heard_at + timeout)
    }

    // --- replication ------------------------------------------------------------------------

    /// Handles a message of the current term.
    pub(crate) fn step(&mut self, core: &mut Core, from: NodeId, body: &Body) -> Next {
        if let Body::ReadRequest { request_id } = *body {
            if self.reads.len() < core.config.reads_max {
                self.reads.add(PendingRead::Forwarded { from, request_id });
            }
            return Next::Stay;
        }
        let Some(peer) = self.progress.get_mut(&from) else {
            return Next::Stay;
        };
        peer.heard_at = core.now;
        match *body {
            Body::Accepted { matched } | Body::AcceptedUncounted { matched } => {
                if matched > core.log.last_index() {
                    return Next::Stay;
                }
                if core.bug(Bug::StaleAckEndsProbe) {
                    peer.forget_probe_end();
                }
                let counts = matches!(body, Body::Accepted { .. });
                if peer.accepted(matched, core.log.start().index, counts) {
                    let next = self.advance_commit(core);
                    self.request_transfer(core, from);
                    return next;
                }
            }
            Body::Rejected { at, hint } => {
                if core.bug(Bug::MatchOverReported) {
                    peer.accepted(hint.index, 0, true);
                }
                let possible_match = core.log.last_possible_match(hint.index, hint.term);
                peer.rejected(at, possible_match);
            }
            Body::HeartbeatReply { round } => {
                peer.confirmed_round = peer.confirmed_round.max(round);
                let behind = peer.counted < core.log.last_index() && !core.bug(Bug::NeverRevived);
                if peer.quiet && behind {
                    peer.quiet = false;
                    self.check_messages_in_flight(core, from);
                }
                self.confirm_rounds(core);
            }
            _ => {}
        }
        Next::Stay
    }

    /// Sends new entries to all peers, and starts a heartbeat round if reads wait for one.
    pub(crate) fn flush(&mut self, core: &mut Core) {
        let peers: SmallVec<[NodeId; 8]> = self.progress.keys().copied().collect();
        for id in peers {
            self.replicate_to(core, id, false);
        }
        if self.reads.needs_round() && self.knows_commit(core) {
            self.start_round(core);
        }
    }

    /// Sends the entries that the peer lacks, as far as its window has room. With `probe`, sends at
    /// least one message, even without entries, to learn the state of the peer's log.
    fn replicate_to(&mut self, core: &mut Core, to: NodeId, mut probe: bool) {
        let active = self.is_active(core, to);
        let end = if core.config.parallel_append {
            core.log.last_index()
        } else {
            core.log.stable()
        };
        let max_bytes = if core.config.batching {
            core.config.max_batch_bytes
        } else {
            1
        };
        let peer = self.progress.get_mut(&to).expect("a peer of this leader");
        while peer.may_send(window(core), core.config.inflight_max_bytes) {
            if peer.next > end && !probe {
                return;
            }
            let Some(previous) = core.log.position(peer.next - 1) else {
                if active {
                    peer.wait_for_snapshot();
                    core.pending.send_snapshots.push(SnapshotRequest {
                        to,
                        term: core.term(),
                        min_index: core.log.start().index,
                    });
                }
                return;
            };
            let (entries, bytes) = core.log.slice(peer.next, end, max_bytes);
            peer.sent(previous.index + entries.len() as u64, bytes);
            let commit = core.commit;
            let append = Body::Append {
                previous,
                entries,
                commit,
            };
            core.send(to, append);
            probe = false;
        }
    }

    /// Asks a peer that has answered a heartbeat but no append whether it has the entries in flight.
    /// They are not sent again yet: on a slow link they are merely late, and copies would clog it.
    fn check_messages_in_flight(&mut self, core: &mut Core, to: NodeId) {
        let peer = self.progress.get_mut(&to).expect("a peer of this leader");
        if peer.state == ReplicationState::Snapshot {
            return;
        }
        if peer.may_send(window(core), core.config.inflight_max_bytes) {
            return self.replicate_to(core, to, true);
        }
        let Some(previous) = core.log.position(peer.next - 1) else {
            // The entries were compacted meanwhile, so the peer gets a snapshot.
            peer.probe(peer.next);
            return self.replicate_to(core, to, true);
        };
        peer.sent(previous.index, 0);
        let question = Body::Append {
            previous,
            entries: Vec::new(),
            commit: core.commit,
        };
        core.send(to, question);
    }

    /// See [`Raft::first_needed`](crate::Raft::first_needed).
    pub(crate) fn first_needed(
        &self,
        core: &Core,
        is_connected: impl Fn(NodeId) -> bool,
    ) -> Option<Index> {
        let active = self
            .progress
            .iter()
            .filter(|(id, _)| self.is_active(core, **id) && is_connected(**id));
        let needed = active.map(|(_, peer)| match peer.state {
            ReplicationState::Replicate => peer.matched + 1,
            ReplicationState::Probe => peer.next,
            // The snapshot on its way can be as old as the start of the log.
            ReplicationState::Snapshot => core.log.first_index(),
        });
        needed.min()
    }

    pub(crate) fn snapshot_sent(&mut self, to: NodeId, sent: Option<Index>) {
        if let Some(peer) = self.progress.get_mut(&to) {
            peer.snapshot_sent(sent);
        }
    }

    pub(crate) fn peer_unreachable(&mut self, id: NodeId) {
        if let Some(peer) = self.progress.get_mut(&id)
            && peer.state == ReplicationState::Replicate
        {
            peer.probe(peer.matched + 1);
        }
    }

    /// Forgets everything that the peer has acknowledged.
    pub(crate) fn peer_lost_disk(&mut self, core: &Core, id: NodeId) {
        if let Some(peer) = self.progress.get_mut(&id)
            && !core.bug(Bug::LostDiskBelieved)
        {
            *peer = Progress::new(core.log.last_index() + 1, core.now);
        }
    }

    // --- commit -----------------------------------------------------------------------------

    /// Commits the entries that a quorum has on disk, if the last of them is from this leader's
    /// term (section 5.4.2 of the Raft paper).
    pub(crate) fn advance_commit(&mut self, core: &mut Core) -> Next {
        let own = if core.bug(Bug::OwnAppendCounts) {
            core.log.last_index()
        } else {
            core.log.stable()
        };
        let replicated = core.reached_by_quorum(|id| match self.progress.get(&id) {
            Some(peer) => peer.counted,
            None if id == core.id() => own,
            None => 0,
        });
        let own_term = replicated >= self.noop || core.bug(Bug::CommitOldTerm);
        if replicated <= core.commit || !own_term {
            return Next::Stay;
        }
        core.uncommitted_bytes = core
            .uncommitted_bytes
            .saturating_sub(core.log.range_bytes(core.commit, replicated));
        core.commit_to(replicated);
        self.configuration_committed(core)
    }

    /// If the configuration in force is committed: leaves it if it is joint, or steps down if this
    /// node is no longer a voter.
    fn configuration_committed(&mut self, core: &mut Core) -> Next {
        if core.membership.index() > core.commit || !self.has_committed(core) {
            return Next::Stay;
        }
        let configuration = core.configuration();
        if configuration.is_joint() && configuration.auto_leave {
            let next = configuration.leave_joint();
            self.append_configuration(core, next);
        } else if !configuration.is_voter(core.id()) {
            self.hand_over_when_removed(core);
            return Next::Follow;
        }
        Next::Stay
    }

    /// Appends a configuration, which takes effect at once.
    pub(crate) fn append_configuration(
        &mut self,
        core: &mut Core,
        configuration: Configuration,
    ) -> Index {
        let index = core.append_new(Payload::Configuration(Box::new(configuration)));
        self.configuration_changed(core);
        index
    }

    /// Tells all peers the commit index, and asks the most up-to-date voter to start an election.
    fn hand_over_when_removed(&mut self, core: &mut Core) {
        self.send_heartbeats(core, false);
        let voters = self
            .progress
            .iter()
            .filter(|(id, _)| core.configuration().is_voter(**id));
        if let Some((&successor, _)) = voters.max_by_key(|(_, peer)| peer.counted) {
            core.send(successor, Body::TimeoutNow);
        }
    }

    // --- heartbeats and reads ---------------------------------------------------------------

    /// Starts a heartbeat round, which confirms the waiting reads.
    fn start_round(&mut self, core: &mut Core) {
        let knows_commit = self.knows_commit(core);
        self.reads.start_round(core.now, core.commit, knows_commit);
        self.send_heartbeats(core, false);
        self.confirm_rounds(core);
    }

    fn send_heartbeats(&self, core: &mut Core, sleep: bool) {
        let round = self.reads.last_round();
        for (&id, peer) in &self.progress {
            // Later entries of the peer may be another leader's and must not be committed.
            let verified = if core.bug(Bug::CommitUnverified) {
                core.commit
            } else {
                peer.matched
            };
            let heartbeat = Body::Heartbeat {
                commit: core.commit.min(verified),
                round,
                sleep,
            };
            core.send(id, heartbeat);
        }
    }

    /// True if this leader knows which entries are committed.
    fn knows_commit(&self, core: &Core) -> bool {
        self.has_committed(core) || core.bug(Bug::ReadBeforeNoop)
    }

    pub(crate) fn read(
        &mut self,
        core: &mut Core,
        id: ReadId,
        mode: ReadMode,
    ) -> Result<(), Refused> {
        if core.bug(Bug::StaleReads) || (mode == ReadMode::Lease && self.has_lease(core)) {
            core.read_confirmed(id, core.commit);
            return Ok(());
        }
        if self.reads.len() >= core.config.reads_max {
            return Err(Refused::Overloaded);
        }
        self.reads.add(PendingRead::Local(id));
        Ok(())
    }

    fn has_lease(&self, core: &Core) -> bool {
        let now = if core.bug(Bug::LeaseForever) {
            0
        } else {
            core.now
        };
        let transferring = self.transfer.is_some() && !core.bug(Bug::LeaseInTransfer);
        !transferring && self.knows_commit(core) && self.reads.has_lease(now)
    }

    /// Serves the reads of all rounds that a quorum has confirmed.
    fn confirm_rounds(&mut self, core: &mut Core) {
        let last_round = self.reads.last_round();
        let confirmed = core.reached_by_quorum(|id| match self.progress.get(&id) {
            Some(peer) => peer.confirmed_round,
            None if id == core.id() => last_round,
            None => 0,
        });
        for (read, index) in self.reads.confirm(confirmed, core.lease_ticks) {
            match read {
                PendingRead::Local(id) => core.read_confirmed(id, index),
                PendingRead::Forwarded { from, request_id } => {
                    let matched = self.progress.get(&from).map_or(0, |peer| peer.matched);
                    let reply = Body::ReadReply {
                        request_id,
                        index,
                        commit: core.commit.min(matched),
                    };
                    core.send(from, reply);
                }
            }
        }
    }

    // --- leadership transfer ----------------------------------------------------------------

    /// Transfers leadership to a voter as soon as its log is complete.
    pub(crate) fn transfer(&mut self, core: &mut Core, to: NodeId) -> Result<(), Refused> {
        if !core.configuration().voters.contains(&to) {
            return Err(Refused::NotMember { id: to });
        }
        if to == core.id() {
            self.transfer = None;
            return Ok(());
        }
        if self.progress.get(&to).is_some_and(Progress::is_uncounted) {
            return Err(Refused::HasNoVote { id: to });
        }
        self.transfer = Some(Transfer {
            to,
            started_at: core.now,
            requested: false,
        });
        self.request_transfer(core, to);
        Ok(())
    }

    /// Asks the peer to start an election if leadership is being transferred to it and its log is
    /// complete.
    fn request_transfer(&mut self, core: &mut Core, peer: NodeId) {
        let Some(transfer) = &mut self.transfer else {
            return;
        };
        let complete = self
            .progress
            .get(&peer)
            .is_some_and(|progress| progress.counted == core.log.last_index());
        if transfer.to == peer && complete && !transfer.requested {
            transfer.requested = true;
            // The target may campaign at any later time, and voters then ignore their promise to
            // this leader.
            if !core.bug(Bug::LeaseInTransfer) {
                self.reads.disable_lease();
            }
            core.send(peer, Body::TimeoutNow);
        }
    }

    /// Refuses to promote a learner that lacks too many entries.
    pub(crate) fn check_lag(&self, core: &Core, id: NodeId) -> Result<(), Refused> {
        let lag = self
            .progress
            .get(&id)
            .map_or(0, |peer| core.commit.saturating_sub(peer.matched));
        if lag > core.config.promote_lag_max {
            return Err(Refused::TooFarBehind { id, lag });
        }
        Ok(())
    }
}

/// The maximum number of messages in flight to one peer.
fn window(core: &Core) -> usize {
    if core.config.pipelining {
        core.config.inflight_max
    } else {
        1
    }
}
