//! This node's replica of one group: the Raft state machine, and the clients that wait for it.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::BytesMut;
use raft::{
    Entry, Index, NodeId, Payload, Position, Raft, ReadId, Refused, RoleChange, RoleName, Term,
};
use tracing::Span;

use super::clock::Clock;
use super::peer_request::Waiter;
use super::{Failure, GroupId, Reply, SharedGroup, group_span};
use crate::state_machine::{Answer, set_time};

/// A proposal whose entry is in the log but not yet applied.
#[derive(Debug)]
struct Proposal {
    index: Index,
    term: Term,
    waiter: Waiter<Answer>,
}

/// Progress in applying everything that was committed when this node learned of its leader.
#[derive(Debug, PartialEq, Eq)]
enum CatchUp {
    NoLeader,
    Reading(ReadId),
    Done,
}

#[derive(Debug)]
pub(super) struct Replica {
    pub(super) id: GroupId,
    pub(super) raft: Raft,
    pub(super) shared: Arc<SharedGroup>,
    /// The last entry that the log's thread has synced. It acknowledges entries before `raft`
    /// knows.
    pub(super) synced_index: Arc<AtomicU64>,
    clock: Clock,
    /// Replicated time of the last entry applied.
    applied_ms: u64,
    pub(super) leads: bool,
    pub(super) leader: Option<NodeId>,
    proposals: VecDeque<Proposal>,
    /// Reads that arrived during this iteration of the engine: by quorum, by lease.
    queued_reads: [Vec<Reply<()>>; 2],
    started_reads: HashMap<ReadId, Vec<Reply<()>>>,
    last_read: ReadId,
    catch_up: CatchUp,
    /// The last index that was reported as applied since the start.
    pub(super) applied_index: Index,
    /// Membership changes by the position of their first entry.
    pub(super) changes: Vec<(Position, Waiter<u64>)>,
    pub(super) transfer: Option<(NodeId, Waiter<u64>)>,
    /// The node lost its disk and must not vote in this group.
    pub(super) wiped: bool,
    /// Listed in the engine's `dirty` groups.
    pub(super) dirty: bool,
}

impl Replica {
    pub(super) fn new(id: GroupId, raft: Raft, shared: Arc<SharedGroup>) -> Replica {
        let applied_ms = shared.state.read().clock_ms();
        let wiped = raft.status().wiped;
        Replica {
            id,
            raft,
            shared,
            synced_index: Arc::default(),
            clock: Clock::new(applied_ms),
            applied_ms,
            leads: false,
            leader: None,
            proposals: VecDeque::new(),
            queued_reads: Default::default(),
            started_reads: HashMap::new(),
            last_read: 0,
            catch_up: CatchUp::NoLeader,
            applied_index: 0,
            changes: Vec::new(),
            transfer: None,
            wiped,
            dirty: true,
        }
    }

    /// The tracing span for log messages about the group.
    pub(super) fn span(&self) -> Span {
        group_span(self.id, self.raft.term())
    }

    /// Stamps a command with the replicated time and proposes it.
    pub(super) fn propose(&mut self, mut command: BytesMut, waiter: Waiter<Answer>) {
        // Raft can lead before `role_changed` resets the clock, which may have run ahead of the log.
        let now_ms = if self.leads {
            self.clock.now_ms()
        } else {
            self.applied_ms
        };
        if !set_time(&mut command, now_ms) {
            return waiter.answer(Err(Failure::Refused("the command is too short".into())));
        }
        match self.raft.propose(command.freeze()) {
            Ok((term, index)) => self.proposals.push_back(Proposal {
                index,
                term,
                waiter,
            }),
            Err(refused) => waiter.answer(Err(refused.into())),
        }
    }

    /// Queues a read, so that all reads of an iteration share one round of heartbeats.
    pub(super) fn queue_read(&mut self, by_lease: bool, reply: Reply<()>) {
        self.queued_reads[usize::from(by_lease)].push(reply);
    }

    /// Starts the queued reads: one read of the Raft state machine for each mode.
    pub(super) fn start_reads(&mut self) {
        for (at, mode) in [(0, raft::ReadMode::Index), (1, raft::ReadMode::Lease)] {
            if self.queued_reads[at].is_empty() {
                continue;
            }
            let replies = std::mem::take(&mut self.queued_reads[at]);
            self.last_read += 1;
            match self.raft.read(self.last_read, mode) {
                Ok(()) => {
                    self.started_reads.insert(self.last_read, replies);
                }
                Err(refused) => fail_reads(replies, refused),
            }
        }
    }

    /// Starts a linearizable read, if a leader is known, to learn when the state has caught up. The
    /// local commit index cannot tell: it is too low after a restart, and keeps moving under load.
    fn start_catch_up(&mut self) {
        self.last_read += 1;
        self.catch_up = match self.raft.read(self.last_read, raft::ReadMode::Index) {
            Ok(()) => CatchUp::Reading(self.last_read),
            Err(_) => CatchUp::NoLeader,
        };
    }

    pub(super) fn has_caught_up(&self) -> bool {
        self.catch_up == CatchUp::Done && self.raft.leader().is_some()
    }

    /// The applied state is now recent enough for these reads.
    pub(super) fn complete_read(&mut self, id: ReadId) {
        if self.catch_up == CatchUp::Reading(id) {
            self.catch_up = CatchUp::Done;
        }
        for reply in self.started_reads.remove(&id).into_iter().flatten() {
            let _ = reply.send(Ok(()));
        }
    }

    pub(super) fn fail_read(&mut self, id: ReadId, refused: Refused) {
        // Losing and finding the leader within one iteration is not reported as a role change.
        if self.catch_up == CatchUp::Reading(id) {
            self.start_catch_up();
        }
        fail_reads(self.started_reads.remove(&id).unwrap_or_default(), refused);
    }

    /// Returns the waiter for each committed entry. Fails superseded proposals: an entry of a later
    /// term was committed at or before their index, so they never will be.
    pub(super) fn match_waiters(&mut self, entries: &[Entry]) -> Vec<Option<Waiter<Answer>>> {
        let mut matched = Vec::with_capacity(entries.len());
        for entry in entries {
            let mut waiter = None;
            while let Some(front) =
                self.pop_if(|front| front.index <= entry.index || front.term < entry.term)
            {
                if (front.index, front.term) == (entry.index, entry.term) {
                    waiter = Some(front.waiter);
                } else {
                    front.waiter.answer(Err(Failure::Superseded));
                }
            }
            matched.push(waiter);
        }
        matched
    }

    /// Answers the requests up to `index`, which a snapshot replaces: their results are unknown.
    pub(super) fn abandon_up_to(&mut self, index: Index) {
        // The queue is not sorted by index if this node has led several terms.
        let (covered, later): (VecDeque<_>, _) = self
            .proposals
            .drain(..)
            .partition(|proposal| proposal.index <= index);
        self.proposals = later;
        for proposal in covered {
            proposal.waiter.answer(Err(Failure::Lost));
        }
        self.answer_changes_up_to(index, &Err(Failure::Lost));
    }

    /// Answers the membership changes that a committed entry replaces or completes.
    pub(super) fn answer_changes(&mut self, entry: &Entry) {
        let replaced = self.changes.extract_if(.., |(first, _)| {
            first.index == entry.index && first.term != entry.term
        });
        for (_, waiter) in replaced {
            waiter.answer(Err(Failure::Superseded));
        }
        if let Payload::Configuration(configuration) = &entry.payload
            && !configuration.is_joint()
        {
            self.answer_changes_up_to(entry.index, &Ok(entry.index));
        }
    }

    /// Answers the membership changes whose first entry is at or before `index`.
    fn answer_changes_up_to(&mut self, index: Index, result: &Result<u64, Failure>) {
        let changes = &mut self.changes;
        for (_, waiter) in changes.extract_if(.., |(first, _)| first.index <= index) {
            waiter.answer(result.clone());
        }
    }

    fn pop_if(&mut self, condition: impl FnOnce(&Proposal) -> bool) -> Option<Proposal> {
        if condition(self.proposals.front()?) {
            self.proposals.pop_front()
        } else {
            None
        }
    }

    /// The state machine has applied all entries up to `index`.
    pub(super) fn applied(&mut self, index: Index, clock_ms: u64) {
        self.applied_index = index;
        self.applied_ms = clock_ms;
        self.clock.observe(clock_ms);
        self.raft.applied(index);
    }

    /// Records a change of role, term or leader, which may complete a leadership transfer.
    pub(super) fn role_changed(&mut self, change: RoleChange) {
        let leads = change.role == RoleName::Leader;
        if leads && !self.leads {
            self.clock = Clock::new(self.applied_ms);
        }
        self.leads = leads;
        self.leader = change.leader;
        self.shared.leader.send_replace(change.leader);
        self.start_catch_up();
        let complete = |transfer: &mut (NodeId, _)| change.leader == Some(transfer.0);
        if let Some((_, waiter)) = self.transfer.take_if(complete) {
            waiter.answer(Ok(0));
        }
    }

    /// Number of proposals that are not yet applied.
    pub(super) fn proposals(&self) -> usize {
        self.proposals.len()
    }

    /// Drops the waiters of clients that have given up. Proposals only from the back of the queue,
    /// where they pile up while nothing is committed.
    pub(super) fn drop_closed(&mut self) {
        while self
            .proposals
            .back()
            .is_some_and(|last| last.waiter.is_closed())
        {
            self.proposals.pop_back();
        }
        self.changes.retain(|(_, waiter)| !waiter.is_closed());
        self.transfer.take_if(|(_, waiter)| waiter.is_closed());
    }
}

fn fail_reads(replies: Vec<Reply<()>>, refused: Refused) {
    let failure = match refused {
        Refused::NotLeader { leader: None } => Failure::NoLeader,
        Refused::NotLeader { leader: Some(_) } => Failure::Deposed,
        other => other.into(),
    };
    for reply in replies {
        let _ = reply.send(Err(failure.clone()));
    }
}

#[cfg(test)]
mod tests {
    use raft::{Body, Config, Configuration, Message, Restored};
    use tokio::sync::oneshot;

    use super::*;

    fn replica(restored: Restored) -> Replica {
        let config = Config::new(1, Configuration::default());
        Replica::new(0, Raft::new(config, restored).unwrap(), Arc::default())
    }

    /// Processes the output like the engine. Returns the ID of a read request to the leader.
    fn flush(replica: &mut Replica) -> Option<u64> {
        let mut request = None;
        loop {
            let ready = replica.raft.ready();
            if ready.is_empty() {
                return request;
            }
            if let Some(change) = ready.role_change {
                replica.role_changed(change);
            }
            if let Some(write) = ready.write {
                replica.raft.persisted(write.tag);
            }
            for read in ready.reads {
                replica.complete_read(read.id);
            }
            for envelope in ready.messages {
                if let Body::ReadRequest { request_id } = envelope.message.body {
                    request = Some(request_id);
                }
            }
        }
    }

    #[test]
    fn a_restarted_follower_has_caught_up_once_it_has_applied_the_leaders_read_index() {
        let entries = (1..=3).map(|index| Entry {
            index,
            term: 1,
            payload: Payload::Empty,
        });
        let restored = Restored {
            entries: entries.collect(),
            ..Restored::default()
        };
        let mut replica = replica(restored);
        let body = Body::Heartbeat {
            commit: 0,
            round: 1,
            sleep: false,
        };
        replica.raft.step(2, Message { term: 2, body }).unwrap();
        let request_id = flush(&mut replica).unwrap();
        assert!(
            !replica.has_caught_up(),
            "nothing is known to be committed yet"
        );

        let body = Body::ReadReply {
            request_id,
            index: 2,
            commit: 3,
        };
        replica.raft.step(2, Message { term: 2, body }).unwrap();
        flush(&mut replica);
        assert!(!replica.has_caught_up(), "the log is not applied yet");

        replica.applied(2, 0);
        flush(&mut replica);
        assert!(replica.has_caught_up(), "later commits do not count");
    }

    #[test]
    fn the_first_proposal_of_a_new_leader_does_not_shorten_leases() {
        let config = Config::new(1, Configuration::of_voters([1]));
        let raft = Raft::new(config, Restored::default()).unwrap();
        let mut replica = Replica::new(0, raft, Arc::default());
        replica.clock = Clock::new(9_000);
        replica.applied(0, 5_000);
        replica.raft.campaign();
        while let Some(write) = replica.raft.ready().write {
            replica.raft.persisted(write.tag);
        }
        replica.propose(BytesMut::zeroed(8), Waiter::Local(oneshot::channel().0));
        let entries = replica.raft.ready().write.unwrap().entries;
        let stamped = Payload::Command(5_000_u64.to_le_bytes().to_vec().into());
        assert_eq!(entries.last().unwrap().payload, stamped);
    }

    #[test]
    fn a_membership_change_succeeds_only_if_its_own_entry_is_committed() {
        for (term, expected) in [(2, Ok(5)), (3, Err(Failure::Superseded))] {
            let mut replica = replica(Restored::default());
            let (reply, mut answer) = oneshot::channel();
            let first = Position { index: 5, term: 2 };
            replica.changes.push((first, Waiter::Local(reply)));
            replica.answer_changes(&Entry {
                index: 5,
                term,
                payload: Payload::Configuration(Box::new(Configuration::of_voters([1]))),
            });
            assert_eq!(answer.try_recv().unwrap(), expected);
        }
    }

    #[test]
    fn a_snapshot_covers_proposals_queued_behind_those_of_an_older_term() {
        let mut replica = replica(Restored::default());
        for (index, term) in [(20, 2), (12, 4)] {
            let waiter = Waiter::Local(oneshot::channel().0);
            replica.proposals.push_back(Proposal {
                index,
                term,
                waiter,
            });
        }
        replica.abandon_up_to(15);
        assert_eq!(replica.proposals(), 1);
        assert_eq!(replica.proposals[0].index, 20);
    }
}
