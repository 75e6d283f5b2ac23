//! Raft's invariants, stated for samples that different nodes gave at different times.
//!
//! No rule assumes that two samples are simultaneous. Each one compares either facts that hold
//! forever, such as the leader of a term, or a sample with one that was requested after it had arrived.
//! State in memory is compared only within one process, and state on disk only on one disk. A rule is
//! skipped if the system does not report its values.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use ordeal_store::verdict::Violation;
use ordeal_system::{RaftState, quorum};
use serde_json::Value;

/// Number of facts of each kind that a group remembers. Forgetting one can only hide a violation.
const FACTS_MAX: usize = 64;

/// The state that a node had at some instant between two times.
pub(super) struct Sample {
    pub(super) node: String,
    /// Samples of a node with the same number are from the same process.
    pub(super) connection: u64,
    pub(super) asked_ns: u64,
    pub(super) answered_ns: u64,
    pub(super) state: RaftState,
}

impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {:.1} s", self.node, self.answered_ns as f64 / 1e9)
    }
}

#[derive(Default)]
pub(super) struct Invariants {
    /// By history and number.
    groups: HashMap<(Option<Value>, usize), Group>,
    trusted_disks: HashMap<String, Value>,
    /// The first violation of each rule.
    pub(super) violations: Vec<Violation>,
}

impl Invariants {
    /// Declares that the disks seen so far are the nodes' first ones, and do not lose synced data.
    pub(super) fn trust_disks(&mut self) {
        for sample in self.groups.values().flat_map(|group| group.latest.values()) {
            if let Some(disk) = &sample.state.disk {
                self.trusted_disks.insert(sample.node.clone(), disk.clone());
            }
        }
    }

    /// Samples of one node must be given in order.
    pub(super) fn check(&mut self, number: usize, sample: Sample) {
        let now = Arc::new(sample);
        let disk = now.state.disk.as_ref();
        let is_trusted = disk.is_some() && disk == self.trusted_disks.get(&now.node);
        let group = self
            .groups
            .entry((now.state.history.clone(), number))
            .or_default();
        for (name, description) in group.check(&now, is_trusted) {
            let Some(mut description) = description else {
                continue;
            };
            if number > 0 {
                description = format!("group {number}: {description}");
            }
            if self.violations.iter().all(|known| known.name != name) {
                self.violations.push(Violation {
                    name,
                    description,
                    nodes: vec![now.node.clone()],
                    time_ns: now.answered_ns,
                });
            }
        }
    }
}

#[derive(Default)]
struct Group {
    /// By node.
    latest: HashMap<String, Arc<Sample>>,
    /// The leaders of terms.
    leaders: Facts<Value>,
    /// The terms of committed entries.
    entries: Facts<u64>,
    /// The voters in force at committed entries.
    voters: Facts<BTreeSet<String>>,
    /// For each term, the sample with the highest commit index.
    commits: BTreeMap<u64, Arc<Sample>>,
    /// Recent commits of leaders, each with the voters that did not have the entry afterwards.
    quorums: VecDeque<(Arc<Sample>, BTreeSet<String>)>,
}

impl Group {
    /// Returns the name of each rule that applies, and a description if it is broken.
    fn check(
        &mut self,
        now: &Arc<Sample>,
        trusts_disk: bool,
    ) -> Vec<(&'static str, Option<String>)> {
        let mut results = vec![
            ("two-leaders", self.two_leaders(now)),
            ("incomplete-leader", self.incomplete_leader(now)),
            ("committed-entries-differ", self.entries_differ(now)),
            ("configurations-differ", self.configurations_differ(now)),
            ("change-before-commit", change_before_commit(now)),
        ];
        if trusts_disk {
            results.push(("commit-without-quorum", self.commit_without_quorum(now)));
        }
        self.remember_commit(now);
        let Some(before) = self.latest.insert(now.node.clone(), Arc::clone(now)) else {
            return results;
        };
        if trusts_disk && before.state.disk == now.state.disk {
            let (old, new) = (&before.state, &now.state);
            let same_term = old.synced_term.is_some() && old.synced_term == new.synced_term;
            let lost = decreased("synced term", |it| it.synced_term, &before, now);
            results.push(("term-lost", lost));
            if same_term {
                let lost = vote_changed(|it| &it.synced_vote, &before, now);
                results.push(("vote-lost", lost));
            }
        }
        // While it shuts down, etcd's Raft library reports an empty state.
        if before.connection != now.connection || now.state.term == 0 {
            return results;
        }
        let term = decreased("term", |it| Some(it.term), &before, now);
        let commit = decreased("commit index", |it| it.commit, &before, now);
        results.extend([("term-decreased", term), ("commit-decreased", commit)]);
        if before.state.term == now.state.term {
            results.push(("vote-changed", vote_changed(|it| &it.vote, &before, now)));
            if before.state.is_leader() && now.state.is_leader() {
                results.push(("old-term-committed", old_term_committed(&before, now)));
                results.push(("changes-overlap", changes_overlap(&before, now)));
            }
        }
        results
    }

    /// Election Safety: a term has at most one leader.
    fn two_leaders(&mut self, now: &Arc<Sample>) -> Option<String> {
        let (term, leader) = (now.state.term, now.state.leader.as_ref()?);
        let (_, other) = self.leaders.add(term..=term, leader, now)?;
        Some(format!(
            "term {term} has two leaders: {} according to {}, and {leader} according to {now}",
            other.value, other.witness
        ))
    }

    /// Leader Completeness: a leader has every entry that was committed in an earlier term.
    fn incomplete_leader(&self, now: &Sample) -> Option<String> {
        let state = &now.state;
        let last = state.last.filter(|_| state.is_leader())?;
        self.commits.range(..state.term).find_map(|(_, witness)| {
            let index = witness.state.commit?;
            let terms = witness.state.term_at(index).zip(state.term_at(index));
            let lacks = last < index || terms.is_some_and(|(committed, own)| committed != own);
            lacks.then(|| format!("{now} led term {} without entry {index}, which was committed according to {witness}", state.term))
        })
    }

    /// State Machine Safety: only one entry is ever committed at an index.
    fn entries_differ(&mut self, now: &Arc<Sample>) -> Option<String> {
        let mut last = now.state.commit?.min(now.state.last?);
        for (first, term) in now.state.terms.iter().rev() {
            if let Some((index, other)) = self.entries.add(*first..=last, term, now) {
                return Some(format!(
                    "committed entry {index} is of term {} on {}, but of term {term} on {now}",
                    other.value, other.witness
                ));
            }
            last = last.min(first.checked_sub(1)?);
        }
        None
    }

    /// The committed log determines the voters.
    fn configurations_differ(&mut self, now: &Arc<Sample>) -> Option<String> {
        let state = &now.state;
        let first = state.voters_index.filter(|_| !state.voters.is_empty())?;
        let voters = state.voters.iter().map(Value::to_string).collect();
        let (index, other) = self.voters.add(first..=state.commit?, &voters, now)?;
        Some(format!(
            "the voters at committed entry {index} are {} on {}, but {} on {now}",
            list(&other.value),
            other.witness,
            list(&voters)
        ))
    }

    /// A majority had synced a committed entry, and never removes it. So a voter that lacks the entry
    /// at any later time was not part of that majority.
    fn commit_without_quorum(&mut self, now: &Sample) -> Option<String> {
        let (id, synced) = (now.state.id.as_ref()?, now.state.synced_index?);
        for (leader, lacking) in &mut self.quorums {
            let (index, voters) = (leader.state.commit?, &leader.state.voters);
            if leader.answered_ns < now.asked_ns && synced < index && voters.contains(id) {
                lacking.insert(now.node.clone());
                if lacking.len() + quorum(voters.len()) > voters.len() {
                    return Some(format!(
                        "{leader} had committed entry {index} with {} voters, but afterwards {} did not have it on disk",
                        voters.len(),
                        list(lacking)
                    ));
                }
            }
        }
        None
    }

    fn remember_commit(&mut self, now: &Arc<Sample>) {
        let state = &now.state;
        let Some(commit) = state.commit else { return };
        if self
            .commits
            .get(&state.term)
            .is_none_or(|known| known.state.commit < state.commit)
        {
            self.commits.insert(state.term, Arc::clone(now));
        }
        if self.commits.len() > FACTS_MAX {
            self.commits.pop_first();
        }
        // Only then is it certain that these voters decided on the entry.
        if state.is_leader()
            && state.term_at(commit) == Some(state.term)
            && state.voters_index.is_some_and(|index| index <= commit)
        {
            self.quorums.push_front((Arc::clone(now), BTreeSet::new()));
            self.quorums.truncate(FACTS_MAX);
        }
    }
}

fn decreased(
    what: &str,
    value: fn(&RaftState) -> Option<u64>,
    before: &Sample,
    now: &Sample,
) -> Option<String> {
    let (old, new) = (value(&before.state)?, value(&now.state)?);
    (new < old).then(|| format!("the {what} was {old} on {before}, but {new} on {now}"))
}

/// A vote lasts for its term.
fn vote_changed(
    vote: fn(&RaftState) -> &Option<Value>,
    before: &Sample,
    now: &Sample,
) -> Option<String> {
    let (old, new) = (vote(&before.state).as_ref()?, vote(&now.state).as_ref());
    (new != Some(old)).then(|| {
        let new = new.map_or("nobody".into(), Value::to_string);
        format!("{before} had voted for {old}, but {now} had voted for {new} in the same term")
    })
}

/// A leader commits entries of older terms only with one of its own (figure 8 of the Raft paper).
fn old_term_committed(before: &Sample, now: &Sample) -> Option<String> {
    let (index, own) = (now.state.commit?, now.state.term);
    let term = now.state.term_at(index)?;
    (before.state.commit? < index && term < own).then(|| {
        format!("{now}, the leader of term {own}, had advanced its commit index to entry {index} of term {term}")
    })
}

/// A leader starts a membership change only after the previous one is committed.
fn changes_overlap(before: &Sample, now: &Sample) -> Option<String> {
    let (first, second) = (before.state.voters_index?, now.state.voters_index?);
    (now.state.commit? < first && first < second).then(|| {
        format!("{now} had changed the members at entry {second} before the change at entry {first} was committed")
    })
}

/// A leader starts a membership change only after it has committed an entry of its own term.
fn change_before_commit(now: &Sample) -> Option<String> {
    let state = &now.state;
    let index = state.voters_index.filter(|_| state.is_leader())?;
    // Some systems start each term with an entry that repeats the configuration.
    let is_own_change = state.term_at(index.checked_sub(1)?)? == state.term;
    (is_own_change && state.term_at(state.commit?)? < state.term).then(|| {
        format!("{now} had changed the members at entry {index} before it committed an entry of its term {}", state.term)
    })
}

fn list(names: &BTreeSet<String>) -> String {
    ordeal_control::names::join(names, ", ")
}

/// Values that hold forever for ranges of terms or indexes, newest first.
#[derive(Default)]
struct Facts<T>(VecDeque<Fact<T>>);

struct Fact<T> {
    range: RangeInclusive<u64>,
    value: T,
    witness: Arc<Sample>,
}

impl<T: Clone + PartialEq> Facts<T> {
    /// Adds a fact, or returns one that contradicts it and the first position where it does.
    fn add(
        &mut self,
        range: RangeInclusive<u64>,
        value: &T,
        witness: &Arc<Sample>,
    ) -> Option<(u64, &Fact<T>)> {
        let common = |fact: &Fact<T>| {
            *range.start().max(fact.range.start())..=*range.end().min(fact.range.end())
        };
        let contradicts = |fact: &Fact<T>| !common(fact).is_empty() && fact.value != *value;
        if let Some(at) = self.0.iter().position(contradicts) {
            return Some((*common(&self.0[at]).start(), &self.0[at]));
        }
        if !range.is_empty() && self.0.iter().all(|fact| common(fact) != range) {
            self.0.retain(|fact| common(fact) != fact.range);
            self.0.push_front(Fact {
                range,
                value: value.clone(),
                witness: Arc::clone(witness),
            });
            self.0.truncate(FACTS_MAX);
        }
        None
    }
}
