//! The members of all groups together, and a change of them that has not reached every group yet.

use std::collections::{BTreeMap, BTreeSet};

use raft::{Change, Configuration, Index, NodeId};
use serde::Serialize;

use super::Failure;
use super::replica::Replica;
use crate::encoding::{self, Malformed, Reader, put_configuration, put_varint};
use crate::state_machine::{CHANGE_KEY, State, Value};
use crate::transport::Transport;

/// This node's view of the members of one group.
#[derive(Clone, Debug)]
pub(crate) struct GroupMembers {
    pub(crate) configuration: Configuration,
    /// Index of the configuration's entry.
    pub(crate) index: Index,
    pub(crate) is_committed: bool,
    pub(crate) leader: Option<NodeId>,
}

impl GroupMembers {
    pub(super) fn of(replica: &Replica) -> GroupMembers {
        let index = replica.raft.configuration_index();
        GroupMembers {
            configuration: replica.raft.configuration().clone(),
            index,
            is_committed: index <= replica.raft.commit(),
            leader: replica.raft.leader(),
        }
    }

    /// True if the group has committed these members. A joining one may be a voter already.
    pub(crate) fn has_reached(&self, target: &Configuration) -> bool {
        let own = &self.configuration;
        let mut promoted = target.clone();
        for id in &target.joining & &own.voters {
            promoted.joining.remove(&id);
            promoted.learners.remove(&id);
            promoted.voters.insert(id);
        }
        self.is_committed && *own == promoted
    }
}

/// A change that the cluster has accepted. It is the value of [`CHANGE_KEY`] until it is finished.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PendingChange {
    /// The members that all groups get.
    pub(crate) target: Configuration,
    /// The members to return to if the change is taken back.
    pub(crate) previous: Configuration,
    /// New voters that need not catch up first.
    pub(crate) voting_at_once: BTreeSet<NodeId>,
    /// Use a joint configuration even if only one voter changes.
    pub(crate) is_joint: bool,
}

impl PendingChange {
    /// The change in the state of group 0.
    pub(crate) fn stored_in(state: &State) -> Option<PendingChange> {
        let decoded = PendingChange::decode(&state.get(CHANGE_KEY)?.value);
        decoded
            .inspect_err(|error| tracing::error!("cannot read the change of members: {error}"))
            .ok()
    }

    pub(crate) fn encode(&self) -> Value {
        let mut out = Vec::new();
        put_configuration(&mut out, &self.target);
        put_configuration(&mut out, &self.previous);
        put_varint(&mut out, self.voting_at_once.len() as u64);
        for id in &self.voting_at_once {
            put_varint(&mut out, *id);
        }
        out.push(u8::from(self.is_joint));
        Value::Raw(out.into())
    }

    /// Ignores what follows the known fields, so that later versions can add some.
    fn decode(value: &Value) -> Result<PendingChange, Malformed> {
        let mut reader = Reader::new(value.bytes().clone());
        let target = encoding::configuration(&mut reader)?;
        let previous = encoding::configuration(&mut reader)?;
        let ids = (0..reader.count(1)?).map(|_| reader.varint());
        Ok(PendingChange {
            target,
            previous,
            voting_at_once: ids.collect::<Result<_, _>>()?,
            is_joint: reader.flag()?,
        })
    }
}

/// The members of the cluster as a whole, as this node knows them.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct MembersSummary {
    /// The members that vote in every group.
    pub(crate) voters: BTreeSet<NodeId>,
    /// All other members of any group.
    pub(crate) learners: BTreeSet<NodeId>,
    /// Every set of voters of which some group needs a majority.
    pub(crate) voter_sets: Vec<VoterSet>,
    /// True if a change is pending, a configuration is joint, or the groups differ.
    pub(crate) changing: bool,
    /// True if the configuration of every group is known to be committed.
    pub(crate) committed: bool,
    /// The members that the pending change leads to.
    pub(crate) target: Option<Target>,
    /// The groups that have committed the target, or without one the members of group 0.
    pub(crate) groups_done: usize,
    pub(crate) groups: usize,
    /// The sum of the indexes of all configurations, which grows with each change in any group.
    pub(crate) version: u64,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct VoterSet {
    voters: BTreeSet<NodeId>,
    groups: usize,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Target {
    voters: BTreeSet<NodeId>,
    learners: BTreeSet<NodeId>,
}

impl MembersSummary {
    pub(crate) fn of(groups: &[GroupMembers], pending: Option<&PendingChange>) -> MembersSummary {
        let first = groups[0].configuration.leave_joint();
        let mut voters = first.voters.clone();
        let mut members = BTreeSet::new();
        let mut voter_sets: BTreeMap<&BTreeSet<NodeId>, usize> = BTreeMap::new();
        for GroupMembers { configuration, .. } in groups {
            voters.retain(|id| configuration.voters.contains(id));
            members.extend(configuration.members());
            for set in [&configuration.voters, &configuration.outgoing] {
                if !set.is_empty() {
                    *voter_sets.entry(set).or_default() += 1;
                }
            }
        }

        let is_done = |group: &&GroupMembers| match pending {
            Some(change) => group.has_reached(&change.target),
            None => group.is_committed && group.configuration == first,
        };
        let voter_sets = voter_sets.into_iter().map(|(voters, groups)| VoterSet {
            voters: voters.clone(),
            groups,
        });
        let indexes = groups.iter().map(|group| group.index);
        MembersSummary {
            learners: &members - &voters,
            voters,
            voter_sets: voter_sets.collect(),
            changing: pending.is_some() || groups.iter().any(|group| group.configuration != first),
            committed: groups.iter().all(|group| group.is_committed),
            target: pending.map(|change| Target {
                voters: change.target.voters.clone(),
                learners: change.target.learners.clone(),
            }),
            groups_done: groups.iter().filter(is_done).count(),
            groups: groups.len(),
            version: indexes.fold(0, u64::saturating_add),
        }
    }
}

/// Refuses to add a node whose lineage differs from this node's.
pub(crate) fn check_lineages(transport: &Transport, changes: &[Change]) -> Result<(), Failure> {
    let refused = transport.refused();
    for change in changes {
        if let Change::AddVoter { id, .. } | Change::AddLearner { id, .. } | Change::Join { id, .. } =
            change
            && refused.iter().any(|(peer, _)| peer == id)
        {
            return Err(Failure::Refused(format!(
                "node {id} has data of another cluster, or from before this one was recovered or \
                 restored; stop the node, move its data aside, and start it with --join"
            )));
        }
    }
    Ok(())
}
