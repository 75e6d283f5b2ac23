//! Cluster membership and how it changes (section 6 of the Raft paper, chapter 4 of the thesis).
//!
//! A configuration is in force from the moment its entry is in the log, committed or not, and is
//! undone if the entry is truncated. Only one change can be in progress at a time.
//!
//! Adding or removing a single voter takes one entry, because every old majority shares a voter
//! with every new one. Changing several voters at once goes through a *joint* configuration, in
//! which elections, commits and reads need a majority of the old voters and a majority of the new
//! voters. The leader leaves it automatically unless told to wait.
//!
//! A node joins either as a voter at once ([`Change::AddVoter`]) or first as a learner, which
//! receives the log without voting. A learner is promoted by the operator
//! ([`Change::AddLearner`], then [`Change::Promote`]) or by the leader as soon as it has caught up
//! ([`Change::Join`]).

use std::collections::VecDeque;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::entry::{Configuration, Entry, Index, NodeId, Payload};
use crate::error::Refused;

impl Configuration {
    /// The configuration that is in force once these changes are complete.
    ///
    /// # Errors
    ///
    /// Returns an error if a change does not fit the members, or if nothing changes.
    pub fn after(&self, changes: &[Change]) -> Result<Configuration, Refused> {
        let next = self
            .leave_joint()
            .with_changes(changes, Transition::Automatic)?;
        Ok(next.leave_joint())
    }

    /// The configuration that these changes lead to; joint if `transition` requires it. This
    /// configuration must not be joint.
    pub(crate) fn with_changes(
        &self,
        changes: &[Change],
        transition: Transition,
    ) -> Result<Configuration, Refused> {
        let mut target = self.clone();
        for change in changes {
            change.apply(&mut target)?;
        }
        if target.voters.is_empty() {
            return Err(Refused::LastVoter);
        }
        if target == *self {
            return Err(Refused::NothingToChange);
        }
        let differ = target.voters.symmetric_difference(&self.voters).count();
        if differ > 1 || (transition != Transition::Automatic && differ > 0) {
            target.outgoing.clone_from(&self.voters);
            target.auto_leave = transition != Transition::JointManual;
            // A demoted voter keeps its vote in the old half until the joint configuration is left.
            target.learners_next = target
                .learners
                .intersection(&target.outgoing)
                .copied()
                .collect();
            target.learners.retain(|id| !target.outgoing.contains(id));
            for (id, context) in &self.context {
                target.context.entry(*id).or_insert_with(|| context.clone());
            }
        }
        Ok(target)
    }
}

/// A change of one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds a voter, or promotes a learner, without waiting for it to catch up.
    AddVoter {
        /// The node.
        id: NodeId,
        /// See [`Configuration::context`].
        context: Bytes,
    },
    /// Adds a learner.
    AddLearner {
        /// The node.
        id: NodeId,
        /// See [`Configuration::context`].
        context: Bytes,
    },
    /// Adds a learner that the leader promotes as soon as it has caught up.
    Join {
        /// The node.
        id: NodeId,
        /// See [`Configuration::context`].
        context: Bytes,
    },
    /// Turns a learner into a voter. Refused if it lacks more than
    /// [`Config::promote_lag_max`](crate::Config::promote_lag_max) entries.
    Promote {
        /// The node.
        id: NodeId,
    },
    /// Turns a voter into a learner.
    Demote {
        /// The node.
        id: NodeId,
    },
    /// Removes a voter or learner.
    Remove {
        /// The node.
        id: NodeId,
    },
}

impl Change {
    fn apply(&self, to: &mut Configuration) -> Result<(), Refused> {
        match self {
            Change::AddVoter { id, context } => {
                if !to.voters.insert(*id) {
                    return Err(Refused::AlreadyMember { id: *id });
                }
                to.learners.remove(id);
                to.joining.remove(id);
                to.context.insert(*id, context.clone());
            }
            Change::AddLearner { id, context } | Change::Join { id, context } => {
                if to.is_member(*id) {
                    return Err(Refused::AlreadyMember { id: *id });
                }
                to.learners.insert(*id);
                to.context.insert(*id, context.clone());
                if matches!(self, Change::Join { .. }) {
                    to.joining.insert(*id);
                }
            }
            Change::Promote { id } => {
                if !to.learners.remove(id) {
                    return Err(Refused::NotMember { id: *id });
                }
                to.joining.remove(id);
                to.voters.insert(*id);
            }
            Change::Demote { id } => {
                if !to.voters.remove(id) {
                    return Err(Refused::NotMember { id: *id });
                }
                to.learners.insert(*id);
            }
            Change::Remove { id } => {
                if !to.voters.remove(id) && !to.learners.remove(id) {
                    return Err(Refused::NotMember { id: *id });
                }
                to.joining.remove(id);
                to.context.remove(id);
            }
        }
        Ok(())
    }
}

/// When a membership change goes through a joint configuration, and how that is left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Transition {
    /// Joint only if more than one voter changes; left automatically.
    #[default]
    Automatic,
    /// Joint if any voter changes; left automatically.
    Joint,
    /// Joint if any voter changes; left by [`MembershipChange::LeaveJoint`].
    JointManual,
}

/// A request to change the members.
///
/// # Examples
///
/// Replace voter 3 by node 4 in one step:
///
/// ```
/// use raft::{Change, MembershipChange, Transition};
///
/// let replace = MembershipChange::Apply {
///     changes: vec![
///         Change::AddVoter { id: 4, context: "10.0.0.4:7000".into() },
///         Change::Remove { id: 3 },
///     ],
///     transition: Transition::Automatic,
/// };
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MembershipChange {
    /// Applies all changes at once.
    Apply {
        /// The changes, applied in this order.
        changes: Vec<Change>,
        /// Whether to go through a joint configuration.
        transition: Transition,
    },
    /// Leaves the joint configuration.
    LeaveJoint,
}

impl MembershipChange {
    /// A single change with the default transition.
    pub fn one(change: Change) -> MembershipChange {
        MembershipChange::Apply {
            changes: vec![change],
            transition: Transition::Automatic,
        }
    }
}

/// The configurations in the log: the one in force before the first entry, and one for each later
/// configuration entry.
#[derive(Debug)]
pub(crate) struct Membership {
    base: (Index, Configuration),
    changes: VecDeque<(Index, Configuration)>,
}

impl Membership {
    pub(crate) fn new(index: Index, configuration: Configuration) -> Membership {
        Membership {
            base: (index, configuration),
            changes: VecDeque::new(),
        }
    }

    /// The configuration in force.
    pub(crate) fn current(&self) -> &Configuration {
        &self.changes.back().unwrap_or(&self.base).1
    }

    /// The index of the entry that put the current configuration in force.
    pub(crate) fn index(&self) -> Index {
        self.changes.back().unwrap_or(&self.base).0
    }

    /// The configuration as of `index`.
    pub(crate) fn at(&self, index: Index) -> &Configuration {
        let newest = self.changes.iter().rev().find(|(at, _)| *at <= index);
        &newest.unwrap_or(&self.base).1
    }

    /// The configuration as of `index`, and all later ones.
    pub(crate) fn since(&self, index: Index) -> impl Iterator<Item = &Configuration> {
        let later = self.changes.iter().filter(move |(at, _)| *at > index);
        std::iter::once(self.at(index)).chain(later.map(|(_, configuration)| configuration))
    }

    /// Records an appended entry if it is a configuration.
    pub(crate) fn append(&mut self, entry: &Entry) {
        if let Payload::Configuration(configuration) = &entry.payload {
            self.changes
                .push_back((entry.index, (**configuration).clone()));
        }
    }

    /// Forgets the configurations from `index` on, whose entries were truncated.
    pub(crate) fn truncate(&mut self, index: Index) {
        while self.changes.back().is_some_and(|(at, _)| *at >= index) {
            self.changes.pop_back();
        }
    }

    /// Forgets the configurations before the one in force at `index`.
    pub(crate) fn compact(&mut self, index: Index) {
        while self.changes.front().is_some_and(|(at, _)| *at <= index) {
            self.base = self.changes.pop_front().expect("the queue is not empty");
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::quorum::VoteResult;

    const NODES: u64 = 6;

    fn change() -> impl Strategy<Value = Change> {
        (0_u8..6, 1..=NODES).prop_map(|(kind, id)| {
            let context = Bytes::new();
            match kind {
                0 => Change::AddVoter { id, context },
                1 => Change::AddLearner { id, context },
                2 => Change::Join { id, context },
                3 => Change::Promote { id },
                4 => Change::Demote { id },
                _ => Change::Remove { id },
            }
        })
    }

    fn transition() -> impl Strategy<Value = Transition> {
        prop_oneof![
            Just(Transition::Automatic),
            Just(Transition::Joint),
            Just(Transition::JointManual)
        ]
    }

    fn configuration() -> impl Strategy<Value = Configuration> {
        let nodes = || prop::collection::btree_set(1..=NODES, 1..=5);
        (nodes(), nodes()).prop_map(|(voters, others)| {
            let learners = others.difference(&voters).copied().collect();
            Configuration {
                learners,
                ..Configuration::of_voters(voters)
            }
        })
    }

    /// `nodes` is a bit set.
    fn is_quorum(configuration: &Configuration, nodes: u64) -> bool {
        configuration.vote_result(|id| Some(nodes & (1 << id) != 0)) == VoteResult::Won
    }

    /// True if every quorum of one configuration overlaps every quorum of the other. Tries all
    /// sets.
    fn quorums_overlap(one: &Configuration, other: &Configuration) -> bool {
        let all = 1_u64 << (NODES + 1);
        (0..all)
            .filter(|&nodes| is_quorum(one, nodes))
            .all(|nodes| !is_quorum(other, !nodes & (all - 1)))
    }

    proptest! {
        #[test]
        fn successive_configurations_have_overlapping_quorums(
            first in configuration(),
            changes in prop::collection::vec(change(), 1..5),
            transition in transition(),
        ) {
            let Ok(next) = first.with_changes(&changes, transition) else { return Ok(()) };
            prop_assert!(quorums_overlap(&first, &next), "{next:?}");
            let last = if next.is_joint() { next.leave_joint() } else { next.clone() };
            prop_assert!(quorums_overlap(&next, &last), "{last:?}");
            for configuration in [&next, &last] {
                prop_assert!(!configuration.voters.is_empty());
                prop_assert!(configuration.learners.is_disjoint(&configuration.voters));
                let learners = &configuration.learners | &configuration.learners_next;
                prop_assert!(configuration.joining.is_subset(&learners));
            }
            prop_assert!(!last.is_joint() && last.learners_next.is_empty());
        }
    }
}
