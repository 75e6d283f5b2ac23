//! The invariants of the protocol, checked after every event. A violation panics with the name of
//! the invariant in brackets.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Debug;

use raft::{
    Body, Configuration, ElectionStage, Entry, Envelope, Index, NodeId, Payload, Raft,
    SnapshotMeta, Term, Write,
};

use super::disk::{Disk, Log};
use super::state_machine::{Command, Request, StateMachine, digest_entry};

/// More events than a cluster ever schedules, unless each reply causes several new messages.
const EVENTS_MAX: usize = 3_000;

#[derive(Debug)]
struct Committed {
    term: Term,
    digest: u64,
    /// The term in which the first node committed the entry.
    in_term: Term,
}

/// Everything observed so far on all nodes.
#[derive(Debug, Default)]
pub(crate) struct Invariants {
    leaders: BTreeMap<Term, NodeId>,
    votes: HashMap<(NodeId, Term), NodeId>,
    /// All entries ever written: the term of the previous entry, if known, and a digest.
    entries: HashMap<(Index, Term), (Option<Term>, u64)>,
    committed: Vec<Committed>,
    /// A digest of the state machine after each index.
    states: Vec<u64>,
    /// All values of each register, with the index at which they were written.
    values: HashMap<u8, Vec<(Index, u64)>>,
    /// The index at which each request of a session was executed.
    requests: HashMap<Request, Index>,
    /// Attempts that were refused.
    refused: HashSet<u64>,
    /// The highest term in which each node has voted or acknowledged entries.
    promised_terms: HashMap<NodeId, Term>,
    /// Check this invariant only, to see it violated.
    only: Option<&'static str>,
    /// The highest index at which a finished operation took effect.
    pub(crate) last_finished: Index,
}

macro_rules! check {
    ($invariants:expr, $name:literal, $holds:expr, $($message:tt)+) => {
        assert!(
            $holds || $invariants.only.is_some_and(|only| only != $name),
            "[{}] {}", $name, format!($($message)+)
        )
    };
}

impl Invariants {
    pub(crate) fn new(only: Option<&'static str>) -> Invariants {
        Invariants {
            only,
            ..Invariants::default()
        }
    }

    /// The number of committed entries.
    pub(crate) fn committed_len(&self) -> Index {
        self.committed.len() as Index
    }

    pub(crate) fn event_scheduled(&self, scheduled: usize) {
        check!(
            self,
            "messages do not multiply",
            scheduled < EVENTS_MAX,
            "{scheduled} events are scheduled"
        );
    }

    // --- elections --------------------------------------------------------------------------

    pub(crate) fn elected(&mut self, id: NodeId, term: Term, log: &Log) {
        let first = *self.leaders.entry(term).or_insert(id);
        check!(
            self,
            "election safety",
            first == id,
            "both {first} and {id} lead term {term}"
        );
        let last = self.committed.partition_point(|entry| entry.in_term < term) as Index;
        let complete = last <= log.start()
            || log
                .get(last)
                .is_some_and(|entry| entry.term == self.committed[last as usize - 1].term);
        check!(
            self,
            "leader completeness",
            complete,
            "leader {id} of term {term} lacks entry {last}"
        );
    }

    pub(crate) fn message_sent(&mut self, id: NodeId, envelope: &Envelope) {
        let term = envelope.message.term;
        let is_promise = matches!(
            envelope.message.body,
            Body::Accepted { .. }
                | Body::VoteReply {
                    stage: ElectionStage::Vote,
                    ..
                }
        );
        if is_promise {
            let promised = self.promised_terms.entry(id).or_insert(term);
            let before = *promised;
            *promised = before.max(term);
            check!(
                self,
                "terms increase",
                term >= before,
                "{id} went from term {before} to {term}"
            );
        }
        let vote = match envelope.message.body {
            Body::VoteReply {
                stage: ElectionStage::Vote,
                granted: true,
            } => envelope.to,
            Body::VoteRequest {
                stage: ElectionStage::Vote,
                ..
            } => id,
            _ => return,
        };
        let first = *self.votes.entry((id, term)).or_insert(vote);
        check!(
            self,
            "one vote per term",
            first == vote,
            "{id} voted for {first} and {vote} in term {term}"
        );
    }

    /// A node lost its disk. Its term may decrease, but it must not vote twice.
    pub(crate) fn disk_lost(&mut self, id: NodeId) {
        self.promised_terms.remove(&id);
    }

    /// A wiped node may vote again, even in a term in which it voted before it lost its disk. Its
    /// old votes can no longer elect anyone: a majority of the others has the entry that removed
    /// it, and the candidates it voted for lack that entry.
    pub(crate) fn readmitted(&mut self, id: NodeId) {
        self.votes.retain(|(voter, _), _| *voter != id);
    }

    // --- logs -------------------------------------------------------------------------------

    /// A node writes to its log. `log` is the state before.
    pub(crate) fn written(&mut self, raft: &Raft, write: &Write, log: &Log) {
        let Some(first) = write.entries.first() else {
            return;
        };
        let mut previous = match log.get(first.index - 1) {
            Some(entry) => Some(entry.term),
            None if first.index == 1 => Some(0),
            None => None, // Compacted.
        };
        for entry in &write.entries {
            let digest = digest_entry(entry);
            let known = self
                .entries
                .entry((entry.index, entry.term))
                .or_insert((previous, digest));
            known.0 = known.0.or(previous);
            let same = known.1 == digest && (previous.is_none() || known.0 == previous);
            check!(
                self,
                "log matching",
                same,
                "another node has a different entry of the index and term of {entry:?}"
            );
            previous = Some(entry.term);
        }
        if raft.is_leader() {
            self.check_membership_changes(raft, write, log);
        }
    }

    /// Checks the configurations that a leader writes.
    fn check_membership_changes(&self, raft: &Raft, write: &Write, log: &Log) {
        let truncate_from = write.truncate_from.unwrap_or(Index::MAX);
        let first_written = write.entries[0].index;
        let kept = log.entries().iter();
        let kept = kept.filter(|entry| entry.index < truncate_from);
        let mut last: Option<(Index, &Configuration)> = None;
        for entry in kept.chain(&write.entries) {
            let Payload::Configuration(new) = &entry.payload else {
                continue;
            };
            if let Some((last_index, old)) = last
                && entry.term == raft.term()
                && entry.index >= first_written
            {
                let has_committed = log
                    .get(raft.commit())
                    .is_some_and(|entry| entry.term == raft.term());
                check!(
                    self,
                    "leaders commit before they change members",
                    has_committed,
                    "at {}",
                    entry.index
                );
                check!(
                    self,
                    "one membership change at a time",
                    last_index <= raft.commit(),
                    "{} follows {last_index}",
                    entry.index
                );
                check!(
                    self,
                    "majorities overlap",
                    majorities_overlap(old, new),
                    "{old:?} is followed by {new:?}"
                );
            }
            last = Some((entry.index, new));
        }
    }

    /// A node has truncated its log, and maybe appended entries. `log` is the state after.
    pub(crate) fn log_truncated(&self, raft: &Raft, log: &Log) {
        let mut entries = log.entries().iter().rev();
        let last = entries.find_map(|entry| match &entry.payload {
            Payload::Configuration(configuration) => Some(&**configuration),
            _ => None,
        });
        check!(
            self,
            "configuration of the log",
            last.is_none_or(|last| raft.configuration() == last),
            "{:?}",
            raft.configuration()
        );
    }

    pub(crate) fn snapshot_installed(&self, raft: &Raft, snapshot: &SnapshotMeta) {
        check!(
            self,
            "configuration of the snapshot",
            *raft.configuration() == snapshot.configuration,
            "{:?}",
            raft.configuration()
        );
    }

    /// A node has raised its commit index from `from`.
    pub(crate) fn committed(
        &mut self,
        raft: &Raft,
        from: Index,
        log: &Log,
        disks: &BTreeMap<NodeId, &Disk>,
    ) {
        for index in from + 1..=raft.commit() {
            let Some(entry) = log.get(index) else {
                continue;
            };
            let digest = digest_entry(entry);
            if let Some(known) = self.committed.get(index as usize - 1) {
                let same = (known.term, known.digest) == (entry.term, digest);
                check!(
                    self,
                    "state machine safety",
                    same,
                    "two different entries are committed at {index}"
                );
                continue;
            }
            if index != self.committed_len() + 1 {
                check!(
                    self,
                    "committed in order",
                    false,
                    "{index} was committed before {}",
                    self.committed_len() + 1
                );
                continue;
            }
            let (term, in_term) = (entry.term, raft.term());
            let configuration = raft.configuration();
            check!(
                self,
                "durable on a quorum",
                is_durable(index, term, configuration, disks),
                "entry {index} of {configuration:?}"
            );
            if raft.is_leader() {
                let own_term = log
                    .get(raft.commit())
                    .is_some_and(|last| last.term == in_term);
                check!(
                    self,
                    "leaders commit entries of their own term",
                    own_term,
                    "entry of term {term} in term {in_term}"
                );
            }
            self.committed.push(Committed {
                term,
                digest,
                in_term,
            });
        }
    }

    // --- state machines ---------------------------------------------------------------------

    /// A node has applied an entry. `state_machine` is the state after.
    pub(crate) fn applied(&mut self, raft: &Raft, entry: &Entry, state_machine: &StateMachine) {
        check!(
            self,
            "only committed entries are applied",
            entry.index <= raft.commit(),
            "{entry:?}"
        );
        let at = entry.index as usize - 1;
        if at == self.states.len() {
            self.states.push(state_machine.digest);
            self.record_value(entry, state_machine);
        }
        check!(
            self,
            "equal state machines",
            self.states.get(at) == Some(&state_machine.digest),
            "states differ after {}",
            entry.index
        );
        if let Payload::Command(bytes) = &entry.payload {
            let attempt = Command::decode(bytes).attempt;
            check!(
                self,
                "refused proposals have no effect",
                !self.refused.contains(&attempt),
                "{entry:?}"
            );
        }
    }

    fn record_value(&mut self, entry: &Entry, state_machine: &StateMachine) {
        if let Payload::Command(bytes) = &entry.payload
            && let key = Command::decode(bytes).key
            && let Some(&value) = state_machine.registers.get(&key)
        {
            let values = self.values.entry(key).or_default();
            values.push((entry.index, value));
        }
    }

    /// A node has applied an entry and returned the response of its execution at `executed_at`.
    pub(crate) fn executed(&mut self, entry: &Entry, executed_at: Index) {
        if executed_at == entry.index
            && let Payload::Command(bytes) = &entry.payload
            && let Some(request) = Command::decode(bytes).request
        {
            let first = *self.requests.entry(request).or_insert(executed_at);
            check!(
                self,
                "requests are executed once",
                first == executed_at,
                "{request:?} was executed at {first} and {executed_at}"
            );
        }
    }

    // --- clients ----------------------------------------------------------------------------

    pub(crate) fn attempt_refused(&mut self, attempt: u64) {
        self.refused.insert(attempt);
    }

    /// An operation has finished. It took effect, or read the state, at `index`.
    pub(crate) fn operation_finished(
        &mut self,
        operation: &impl Debug,
        started_after: Index,
        index: Index,
        is_read: bool,
    ) {
        check!(
            self,
            "linearizable",
            index > started_after || is_read && index == started_after,
            "{operation:?} took effect at {index}, but started after {started_after}"
        );
        self.last_finished = self.last_finished.max(index);
    }

    /// A node that has applied all entries up to `applied` has served a stale read.
    pub(crate) fn stale_read(&self, id: NodeId, applied: Index, key: u8, value: Option<u64>) {
        let values = self.values.get(&key).map_or(&[][..], Vec::as_slice);
        let count = values.partition_point(|(index, _)| *index <= applied);
        let expected = values[..count].last().map(|(_, value)| *value);
        check!(
            self,
            "stale reads return past values",
            applied <= self.committed_len() && value == expected,
            "{id} returned {value:?} for {key} at index {applied}, but the value was {expected:?}"
        );
    }
}

/// True if a quorum has the entry on disk. Wiped disks count, because they may have had it.
fn is_durable(
    index: Index,
    term: Term,
    configuration: &Configuration,
    disks: &BTreeMap<NodeId, &Disk>,
) -> bool {
    let has_entry = |id: &&NodeId| {
        let disk = disks.get(id);
        disk.is_some_and(|disk| disk.wiped || disk.contains(index, term))
    };
    [&configuration.voters, &configuration.outgoing]
        .iter()
        .all(|half| half.is_empty() || 2 * half.iter().filter(has_entry).count() > half.len())
}

/// True if every quorum of one configuration overlaps every quorum of the next.
fn majorities_overlap(old: &Configuration, new: &Configuration) -> bool {
    match (old.is_joint(), new.is_joint()) {
        (false, false) => old.voters.symmetric_difference(&new.voters).count() <= 1,
        (false, true) => new.outgoing == old.voters,
        (true, false) => new.voters == old.voters,
        (true, true) => false,
    }
}
