//! The invariants of the protocol, checked after every event. A violation panics with the name of
//! the invariant in brackets.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Debug;

use raft::{
    Body, Configuration, ElectionStage, Entry, Envelope, Index, NodeId, Payload, Raft,
    SnapshotMeta, Term, Write,
};

use super::disk::{Disk, Log};
use super::host::{Hosts, Process};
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

impl Invariants {
    pub(crate) fn new(only: Option<&'static str>) -> Invariants {
        Invariants {
            only,
            ..Invariants::default()
        }
    }

    #[track_caller]
    fn check(&self, name: &str, holds: bool, details: impl FnOnce() -> String) {
        let is_skipped = self.only.is_some_and(|only| only != name);
        assert!(holds || is_skipped, "[{name}] {}", details());
    }

    /// The number of committed entries.
    pub(crate) fn committed_len(&self) -> Index {
        self.committed.len() as Index
    }

    pub(crate) fn event_scheduled(&self, scheduled: usize) {
        self.check("messages do not multiply", scheduled < EVENTS_MAX, || {
            format!("{scheduled} events are scheduled")
        });
    }

    /// A recovery begins a new history. It must keep every committed entry that the survivor has.
    pub(crate) fn recovered_from(&mut self, survivor: &Disk) {
        let committed = (1..).zip(&self.committed);
        let kept = committed
            .take_while(|(index, it)| survivor.contains(*index, it.term))
            .count();
        self.committed.truncate(kept);
        self.states.truncate(kept);
        let last = kept as Index;
        for values in self.values.values_mut() {
            values.retain(|(index, _)| *index <= last);
        }
        self.requests.retain(|_, index| *index <= last);
        self.last_finished = self.last_finished.min(last);
        // Terms and indexes are used again, and entries that another leader had replaced can take effect.
        for entry in &mut self.committed {
            entry.in_term = 0;
        }
        self.leaders.clear();
        self.votes.clear();
        self.entries.clear();
        self.promised_terms.clear();
        self.refused.clear();
    }

    // --- elections --------------------------------------------------------------------------

    pub(crate) fn elected(&mut self, id: NodeId, term: Term, log: &Log) {
        let first = *self.leaders.entry(term).or_insert(id);
        self.check("election safety", first == id, || {
            format!("both {first} and {id} lead term {term}")
        });
        let last = self.committed.partition_point(|entry| entry.in_term < term) as Index;
        let complete = last <= log.start()
            || log
                .get(last)
                .is_some_and(|entry| entry.term == self.committed[last as usize - 1].term);
        self.check("leader completeness", complete, || {
            format!("leader {id} of term {term} lacks entry {last}")
        });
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
            self.check("terms increase", term >= before, || {
                format!("{id} went from term {before} to {term}")
            });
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
        self.check("one vote per term", first == vote, || {
            format!("{id} voted for {first} and {vote} in term {term}")
        });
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
            self.check("log matching", same, || {
                format!("another node has a different entry of the index and term of {entry:?}")
            });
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
                self.check(
                    "leaders commit before they change members",
                    has_committed,
                    || format!("at {}", entry.index),
                );
                let finished = last_index <= raft.commit();
                self.check("one membership change at a time", finished, || {
                    format!("{} follows {last_index}", entry.index)
                });
                self.check("majorities overlap", majorities_overlap(old, new), || {
                    format!("{old:?} is followed by {new:?}")
                });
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
        let same = last.is_none_or(|last| raft.configuration() == last);
        self.check("configuration of the log", same, || {
            format!("{:?}", raft.configuration())
        });
    }

    pub(crate) fn snapshot_installed(&self, raft: &Raft, snapshot: &SnapshotMeta) {
        let same = *raft.configuration() == snapshot.configuration;
        self.check("configuration of the snapshot", same, || {
            format!("{:?}", raft.configuration())
        });
    }

    /// Checks the entries that a node has committed since the last event.
    pub(crate) fn committed(&mut self, process: &Process, hosts: &Hosts) {
        let Process { raft, log, .. } = process;
        for index in process.last_commit + 1..=raft.commit() {
            let Some(entry) = log.get(index) else {
                continue;
            };
            let digest = digest_entry(entry);
            if let Some(known) = self.committed.get(index as usize - 1) {
                let same = (known.term, known.digest) == (entry.term, digest);
                self.check("state machine safety", same, || {
                    format!("two different entries are committed at {index}")
                });
                continue;
            }
            let next = self.committed_len() + 1;
            if index != next {
                self.check("committed in order", false, || {
                    format!("{index} was committed before {next}")
                });
                continue;
            }
            let (term, in_term) = (entry.term, raft.term());
            let configuration = raft.configuration();
            let durable = is_durable(index, term, configuration, hosts);
            self.check("durable on a quorum", durable, || {
                format!("entry {index} of {configuration:?}")
            });
            if raft.is_leader() {
                let own_term = log
                    .get(raft.commit())
                    .is_some_and(|last| last.term == in_term);
                self.check("leaders commit entries of their own term", own_term, || {
                    format!("entry of term {term} in term {in_term}")
                });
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
        let committed = entry.index <= raft.commit();
        self.check("only committed entries are applied", committed, || {
            format!("{entry:?}")
        });
        let command = Command::decode(entry);
        let at = entry.index as usize - 1;
        if at == self.states.len() {
            self.states.push(state_machine.digest);
            if let Some(Command { key, .. }) = command
                && let Some(&value) = state_machine.registers.get(&key)
            {
                let values = self.values.entry(key).or_default();
                values.push((entry.index, value));
            }
        }
        let same = self.states.get(at) == Some(&state_machine.digest);
        self.check("equal state machines", same, || {
            format!("states differ after {}", entry.index)
        });
        let refused = command.is_some_and(|it| self.refused.contains(&it.attempt));
        self.check("refused proposals have no effect", !refused, || {
            format!("{entry:?}")
        });
    }

    /// A node has applied an entry and returned the response of its execution at `executed_at`.
    pub(crate) fn executed(&mut self, entry: &Entry, executed_at: Index) {
        if executed_at == entry.index
            && let Some(request) = Command::decode(entry).and_then(|it| it.request)
        {
            let first = *self.requests.entry(request).or_insert(executed_at);
            self.check("requests are executed once", first == executed_at, || {
                format!("{request:?} was executed at {first} and {executed_at}")
            });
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
        let in_order = index > started_after || is_read && index == started_after;
        self.check("linearizable", in_order, || {
            format!("{operation:?} took effect at {index}, but started after {started_after}")
        });
        self.last_finished = self.last_finished.max(index);
    }

    /// A node that has applied all entries up to `applied` has served a stale read.
    pub(crate) fn stale_read(&self, id: NodeId, applied: Index, key: u8, value: Option<u64>) {
        let values = self.values.get(&key).map_or(&[][..], Vec::as_slice);
        let count = values.partition_point(|(index, _)| *index <= applied);
        let expected = values[..count].last().map(|(_, value)| *value);
        let existed = applied <= self.committed_len() && value == expected;
        self.check("stale reads return past values", existed, || {
            format!("{id} returned {value:?} for {key} at index {applied} instead of {expected:?}")
        });
    }
}

/// True if a quorum has the entry on disk. Wiped disks count, because they may have had it.
fn is_durable(index: Index, term: Term, configuration: &Configuration, hosts: &Hosts) -> bool {
    let has_entry = |id: &&NodeId| {
        let disk = hosts.get(id).map(|host| &host.disk);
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
