//! The state that a node has in every role: term and vote, log, membership, commit index, and the
//! work collected for the next [`Ready`].

mod applying;
mod log;
mod writes;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::bugs::Bug;
use crate::config::{Config, ConfigError, Priority};
use crate::entry::{
    Configuration, Entry, HardState, Index, NUMBER_MAX, NodeId, Payload, Position, Term,
};
use crate::error::Refused;
use crate::membership::Membership;
use crate::message::{Body, Envelope, Message};
use crate::quorum::VoteResult;
use crate::read::{ReadId, ReadReady};
use crate::ready::{Ready, Write, WriteTag};
use crate::recovery::Restored;
use crate::snapshot::SnapshotMeta;
use applying::Applying;
use log::Log;
use writes::Writes;

/// The last message from a leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderContact {
    pub(crate) leader: NodeId,
    pub(crate) term: Term,
    pub(crate) tick: u64,
}

/// The part of a node that does not depend on its role.
#[derive(Debug)]
pub(crate) struct Core {
    pub(crate) config: Config,
    rng: ChaCha8Rng,
    hard_state: HardState,
    pub(crate) log: Log,
    pub(crate) membership: Membership,
    pub(crate) commit: Index,
    pub(crate) applying: Applying,
    pub(crate) snapshot: SnapshotMeta,
    /// The snapshot being installed. Until that is done, the node applies nothing and does not
    /// campaign.
    installing: Option<SnapshotMeta>,
    /// The node lost its disk and must not vote until it is readmitted.
    pub(crate) wiped: bool,
    /// See [`Raft::set_floor`](crate::Raft::set_floor).
    pub(crate) floor: Position,
    /// Ticks since the start, without those that passed while the group was asleep.
    pub(crate) now: u64,
    pub(crate) asleep: bool,
    /// Length of a lease; derived from the initial configuration, not from later changes.
    pub(crate) lease_ticks: Option<u64>,
    initial_election_ticks_min: u32,
    /// Until this tick the node votes for nobody else, because it heard from a leader.
    pub(crate) sticky_until: u64,
    pub(crate) leader_contact: Option<LeaderContact>,
    /// The node has campaigned since it last led or heard from a leader.
    pub(crate) campaigned: bool,
    /// With [`Priority::Never`]: the tick at which the node first refused a candidate for its
    /// shorter log, since it last heard from a leader.
    pub(crate) refusing_since: Option<u64>,
    /// On the leader: size of the uncommitted entries.
    pub(crate) uncommitted_bytes: usize,
    /// The id of the last [`Body::ReadRequest`].
    pub(crate) read_request_id: u64,

    /// Work collected for the next [`Ready`].
    pub(crate) pending: Ready,
    writes: Writes,
}

impl Core {
    pub(crate) fn new(config: Config, restored: Restored) -> Result<Core, ConfigError> {
        config.check()?;
        let fresh = restored.is_fresh();
        let snapshot = restored.snapshot.unwrap_or_default();
        let entries: Vec<Entry> = restored
            .entries
            .into_iter()
            .filter(|entry| entry.index > snapshot.index)
            .collect();
        let mut membership = Membership::new(snapshot.index, snapshot.configuration.clone());
        for (index, entry) in (snapshot.index + 1..).zip(&entries) {
            if entry.index != index {
                return Err(ConfigError::MissingEntry { index });
            }
            membership.append(entry);
        }
        let last = entries.last().map_or(snapshot.position(), Entry::position);
        let term = restored.hard_state.term.max(last.term);
        if term.max(last.index) > NUMBER_MAX {
            return Err(ConfigError::ImpossibleTerm { term });
        }
        let mut rng = ChaCha8Rng::seed_from_u64(config.seed);
        let mut core = Core {
            // Random, so that a late reply to a request from before a restart is not mistaken for
            // an answer to a new one.
            read_request_id: rng.random::<u64>() >> 1,
            rng,
            hard_state: restored.hard_state,
            writes: Writes::new(restored.hard_state),
            log: Log::restored(snapshot.position(), entries),
            membership,
            commit: snapshot.index,
            applying: Applying::new(snapshot.index),
            snapshot,
            installing: None,
            wiped: restored.wiped,
            floor: Position::default(),
            now: 0,
            asleep: false,
            lease_ticks: config.lease_ticks(),
            initial_election_ticks_min: config.election_ticks_min,
            // Before the restart, this node may have confirmed a lease that is still valid.
            sticky_until: match config.lease_drift_percent {
                Some(_) => u64::from(config.election_ticks_min),
                None => 0,
            },
            leader_contact: None,
            campaigned: false,
            refusing_since: None,
            uncommitted_bytes: 0,
            pending: Ready::default(),
            config,
        };
        if fresh && !core.config.configuration.voters.is_empty() {
            core.bootstrap();
        }
        Ok(core)
    }

    /// Writes the initial configuration as the first entry, which is the same on all initial
    /// members.
    fn bootstrap(&mut self) {
        self.hard_state.term = 1;
        let configuration = Box::new(self.config.configuration.clone());
        self.append_entry(Entry {
            index: 1,
            term: 1,
            payload: Payload::Configuration(configuration),
        });
    }

    pub(crate) fn id(&self) -> NodeId {
        self.config.id
    }

    pub(crate) fn term(&self) -> Term {
        self.hard_state.term
    }

    pub(crate) fn vote(&self) -> Option<NodeId> {
        self.hard_state.vote
    }

    pub(crate) fn configuration(&self) -> &Configuration {
        self.membership.current()
    }

    /// True if the bug is switched on.
    #[cfg(feature = "bugs")]
    pub(crate) fn bug(&self, bug: Bug) -> bool {
        self.config.bugs.contains(bug)
    }

    /// Always false without the feature `bugs`.
    #[cfg(not(feature = "bugs"))]
    #[allow(clippy::unused_self, reason = "same signature as with the feature")]
    pub(crate) const fn bug(&self, _: Bug) -> bool {
        false
    }

    /// Starts a new term, without a vote.
    pub(crate) fn start_term(&mut self, term: Term) {
        assert!(term > self.hard_state.term, "terms never decrease");
        self.hard_state = HardState { term, vote: None };
    }

    pub(crate) fn set_vote(&mut self, vote: Option<NodeId>) {
        self.hard_state.vote = vote;
    }

    /// True if the current term, and with it a candidate's vote for itself, is on disk.
    pub(crate) fn term_is_durable(&self) -> bool {
        self.durable().term == self.hard_state.term
    }

    /// The term and vote on disk.
    pub(crate) fn durable(&self) -> HardState {
        self.writes.durable()
    }

    /// The tick at which a new, random election timeout expires.
    ///
    /// A low-priority node waits longer than the others, but only before its first campaign: it may
    /// be the only node that can win, and would otherwise always come after candidates that cannot.
    pub(crate) fn election_deadline(&mut self) -> u64 {
        let (min, max) = (
            self.config.election_ticks_min,
            self.config.election_ticks_max,
        );
        let ticks = self.rng.random_range(min..max);
        let extra = if self.config.priority == Priority::Low && !self.campaigned {
            max - min
        } else {
            0
        };
        self.now + u64::from(ticks + extra)
    }

    /// True if the node can be elected.
    ///
    /// A voter that is being removed or demoted can campaign until the change is committed. The
    /// remaining voters may lack the new entry, and then cannot win without the votes of nodes that
    /// have it (section 4.2.2 of the thesis).
    pub(crate) fn can_campaign(&self) -> bool {
        let mut in_force = self.membership.since(self.commit);
        in_force.any(|configuration| configuration.is_voter(self.id()))
            && self.installing.is_none()
            && self.term() < NUMBER_MAX
            && self.log.last() >= self.floor
            && (!self.wiped || self.bug(Bug::WipedVotes))
    }

    pub(crate) fn set_ticks(
        &mut self,
        heartbeat: u32,
        min: u32,
        max: u32,
    ) -> Result<(), ConfigError> {
        let initial = self.initial_election_ticks_min;
        if min < initial {
            return Err(ConfigError::BelowInitialTimeout { min, initial });
        }
        self.config.heartbeat_ticks = heartbeat;
        self.config.election_ticks_min = min;
        self.config.election_ticks_max = max;
        Ok(())
    }

    /// Records that a message from the leader arrived.
    pub(crate) fn heard_from_leader(&mut self) {
        self.campaigned = false;
        self.refusing_since = None;
        self.sticky_until = self.now + u64::from(self.config.election_ticks_min);
    }

    // --- quorums ----------------------------------------------------------------------------

    /// The greatest value that a quorum has reached.
    pub(crate) fn reached_by_quorum(&self, value_of: impl Fn(NodeId) -> u64) -> u64 {
        let configuration = self.configuration();
        if self.bug(Bug::QuorumMiscounted) {
            let mut values: Vec<u64> = configuration
                .voters
                .iter()
                .map(|&id| value_of(id))
                .collect();
            values.sort_unstable();
            return values[values.len() - (values.len() / 2).max(1)];
        }
        if self.bug(Bug::LearnerCounts) {
            return Configuration::of_voters(configuration.members()).reached_by_quorum(value_of);
        }
        configuration.reached_by_quorum(value_of)
    }

    /// The result of a vote. `vote_of` returns `None` for nodes that have not answered.
    pub(crate) fn vote_result(&self, vote_of: impl Fn(NodeId) -> Option<bool>) -> VoteResult {
        if self.bug(Bug::QuorumMiscounted) {
            let voters = &self.configuration().voters;
            let yes = voters
                .iter()
                .filter(|id| vote_of(**id) == Some(true))
                .count();
            return if 2 * yes >= voters.len() {
                VoteResult::Won
            } else {
                VoteResult::Pending
            };
        }
        self.configuration().vote_result(vote_of)
    }

    // --- messages ---------------------------------------------------------------------------

    pub(crate) fn send(&mut self, to: NodeId, body: Body) {
        self.send_in_term(self.hard_state.term, to, body);
    }

    pub(crate) fn send_in_term(&mut self, term: Term, to: NodeId, body: Body) {
        let body = if self.wiped && !self.bug(Bug::WipedVotes) {
            uncounted(body)
        } else {
            body
        };
        let early = self.bug(Bug::AckBeforeFsync) && matches!(body, Body::Accepted { .. });
        let queue = if body.waits_for_disk() && self.disk_is_behind() && !early {
            &mut self.writes.waiting
        } else {
            &mut self.pending.messages
        };
        if let (Body::Accepted { .. }, Some(last)) = (&body, queue.last_mut())
            && matches!(last.message.body, Body::Accepted { .. })
            && (last.to, last.message.term) == (to, term)
        {
            // The later acknowledgement includes the earlier one.
            last.message.body = body;
            return;
        }
        queue.push(Envelope {
            to,
            message: Message { term, body },
        });
    }

    /// True if anything in memory is not on disk yet.
    fn disk_is_behind(&self) -> bool {
        self.writes.has_changed(self.hard_state)
            || self.log.has_unwritten()
            || self.is_writing()
            || self.installing.is_some()
    }

    /// True if a write is in flight.
    pub(crate) fn is_writing(&self) -> bool {
        self.writes.is_any_in_flight()
    }

    /// True if a write has been in flight for an election timeout longer than its size explains.
    pub(crate) fn disk_is_stalled(&self) -> bool {
        let timeout = u64::from(self.config.election_ticks_max);
        self.writes.is_overdue(self.now, timeout)
    }

    // --- log --------------------------------------------------------------------------------

    /// Appends a new entry as the leader.
    pub(crate) fn append_new(&mut self, payload: Payload) -> Index {
        let entry = Entry {
            index: self.log.last_index() + 1,
            term: self.hard_state.term,
            payload,
        };
        let index = entry.index;
        self.uncommitted_bytes += entry.size_bytes();
        self.append_entry(entry);
        index
    }

    fn append_entry(&mut self, entry: Entry) {
        self.membership.append(&entry);
        self.log.append(entry);
    }

    /// Appends entries received from the leader and answers it. Truncates the log only where it
    /// conflicts with them.
    pub(crate) fn append_from_leader(
        &mut self,
        leader: NodeId,
        previous: Position,
        mut entries: Vec<Entry>,
        commit: Index,
    ) {
        let end = previous.index + entries.len() as u64;
        if end <= self.commit {
            // An old message. Committed entries match the log of every later leader.
            let matched = self.commit;
            return self.send(leader, Body::Accepted { matched });
        }
        let committed = self.commit.saturating_sub(previous.index) as usize;
        if committed > 0 {
            entries.drain(..committed);
        } else if !self.log.contains(previous) {
            let at = previous.index;
            let hint = self.log.last_possible_match(at, previous.term);
            return self.send(leader, Body::Rejected { at, hint });
        }
        for entry in entries {
            match self.log.term(entry.index) {
                Some(term) if term == entry.term || self.bug(Bug::NoTruncate) => continue,
                Some(_) => self.truncate(entry.index),
                None => {}
            }
            self.append_entry(entry);
        }
        self.commit_to(commit.min(end));
        self.send(leader, Body::Accepted { matched: end });
    }

    fn truncate(&mut self, from: Index) {
        assert!(from > self.commit, "a committed entry is never truncated");
        self.log.truncate(from);
        if !self.bug(Bug::ConfigurationKept) {
            self.membership.truncate(from);
        }
    }

    /// Raises the commit index, to the end of the log at most.
    pub(crate) fn commit_to(&mut self, index: Index) {
        let index = index.min(self.log.last_index());
        self.commit = if self.bug(Bug::CommitGoesBack) {
            index
        } else {
            self.commit.max(index)
        };
    }

    // --- snapshots --------------------------------------------------------------------------

    /// Starts to install a snapshot received from the leader, unless the log contains its last
    /// entry.
    pub(crate) fn install_snapshot(&mut self, leader: NodeId, meta: SnapshotMeta) {
        if self.installing.is_some() {
            return;
        }
        if meta.index <= self.commit || self.log.contains(meta.position()) {
            self.commit_to(meta.index);
            let matched = self.commit;
            return self.send(leader, Body::Accepted { matched });
        }
        self.log.reset(meta.position());
        let configuration = if self.bug(Bug::SnapshotConfigurationDropped) {
            self.configuration().clone()
        } else {
            meta.configuration.clone()
        };
        self.membership = Membership::new(meta.index, configuration);
        self.commit = meta.index;
        self.applying.skip_to(meta.index);
        self.installing = Some(meta.clone());
        self.pending.install_snapshot = Some(meta);
    }

    /// Records that the snapshot is installed. Returns its index.
    pub(crate) fn snapshot_installed(&mut self) -> Index {
        let meta = self.installing.take();
        self.snapshot = meta.expect("a snapshot is being installed");
        self.applied(self.snapshot.index);
        self.snapshot.index
    }

    pub(crate) fn compact(&mut self, meta: SnapshotMeta, keep_from: Index) {
        if meta.index <= self.snapshot.index || self.installing.is_some() {
            return;
        }
        assert!(
            meta.index <= self.applying.applied,
            "a snapshot contains applied entries only"
        );
        self.log
            .compact(meta.index.min(keep_from.saturating_sub(1)));
        self.membership.compact(self.log.start().index);
        self.snapshot = meta;
    }

    // --- applying and reads -----------------------------------------------------------------

    pub(crate) fn applied(&mut self, index: Index) {
        self.pending.reads.extend(self.applying.applied(index));
    }

    /// The leader has confirmed the read index; the read is served once that entry is applied.
    pub(crate) fn read_confirmed(&mut self, id: ReadId, index: Index) {
        let early = self.bug(Bug::ReadBeforeApply);
        let read = self.applying.read(ReadReady { id, index }, early);
        self.pending.reads.extend(read);
    }

    pub(crate) fn fail_read(&mut self, id: ReadId, leader: Option<NodeId>) {
        let reason = Refused::NotLeader { leader };
        self.pending.failed_reads.push((id, reason));
    }

    /// The next entries to apply. They are committed and on this node's disk.
    fn take_apply(&mut self) -> Vec<Entry> {
        if self.installing.is_some() {
            return Vec::new();
        }
        let commit = if self.bug(Bug::ApplyUncommitted) {
            self.log.last_index()
        } else {
            self.commit
        };
        let end = commit.min(self.log.stable());
        self.applying.take(&self.log, end, &self.config)
    }

    // --- ready ------------------------------------------------------------------------------

    pub(crate) fn take_ready(&mut self) -> Ready {
        let mut ready = std::mem::take(&mut self.pending);
        ready.write = self.take_write();
        ready.apply = self.take_apply();
        ready
    }

    fn take_write(&mut self) -> Option<Write> {
        let changed = self.writes.has_changed(self.hard_state);
        if !changed && !self.log.has_unwritten() && self.writes.waiting.is_empty() {
            return None;
        }
        let unwritten = self.log.take_unwritten();
        let bytes = unwritten.entries.iter().map(Entry::size_bytes).sum();
        let (tag, messages) = self.writes.start(self.hard_state, bytes, self.now);
        let vote = if self.bug(Bug::VoteNotPersisted) {
            None
        } else {
            self.hard_state.vote
        };
        Some(Write {
            tag,
            hard_state: (changed && !self.bug(Bug::TermNotPersisted)).then_some(HardState {
                vote,
                ..self.hard_state
            }),
            truncate_from: unwritten.truncate_from,
            entries: unwritten.entries,
            messages,
        })
    }

    /// Records that all writes up to `tag` are on stable storage.
    pub(crate) fn persisted(&mut self, tag: WriteTag) {
        while self.writes.complete_oldest(tag) {
            self.log.write_completed();
        }
    }
}

/// Rewrites a reply of a node that lost its disk so that it does not count towards a quorum.
fn uncounted(body: Body) -> Body {
    match body {
        Body::Accepted { matched } => Body::AcceptedUncounted { matched },
        Body::HeartbeatReply { .. } => Body::HeartbeatReply { round: 0 },
        other => other,
    }
}
