//! The steps that bring the members of one group to a target. These are pure functions.

use std::collections::BTreeMap;

use raft::{Change, Configuration, NodeId};

use crate::group::PendingChange;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Voter,
    Joining,
    Learner,
}

fn role(configuration: &Configuration, id: NodeId) -> Option<Role> {
    if configuration.voters.contains(&id) {
        Some(Role::Voter)
    } else if configuration.joining.contains(&id) {
        Some(Role::Joining)
    } else {
        configuration
            .learners
            .contains(&id)
            .then_some(Role::Learner)
    }
}

/// Adds a member of `target` in the given role.
fn add(target: &Configuration, id: NodeId, role: Role) -> Change {
    let context = target.context.get(&id).cloned().unwrap_or_default();
    match role {
        Role::Voter => Change::AddVoter { id, context },
        Role::Joining => Change::Join { id, context },
        Role::Learner => Change::AddLearner { id, context },
    }
}

/// The first step: adds the members that the group lacks, without a vote.
///
/// No group takes the second step before all have taken this one. So the members of the target can
/// see every group by the time that others are removed, even if no old member remains.
pub(super) fn admit(current: &Configuration, target: &Configuration) -> Vec<Change> {
    let missing = target.members().filter(|id| !current.is_member(*id));
    let additions = missing.map(|id| match role(target, id) {
        Some(Role::Joining) => add(target, id, Role::Joining),
        _ => add(target, id, Role::Learner),
    });
    additions.collect()
}

/// The second step: gives every member its final role and addresses, and removes the others.
pub(super) fn complete(current: &Configuration, change: &PendingChange) -> Vec<Change> {
    let target = &change.target;
    let mut changes = Vec::new();
    for id in current.members() {
        let Some(wanted) = role(target, id) else {
            changes.push(Change::Remove { id });
            continue;
        };
        let has_moved = current.context.get(&id) != target.context.get(&id);
        match (role(current, id), wanted) {
            _ if has_moved => changes.extend([Change::Remove { id }, add(target, id, wanted)]),
            (present, _) if present == Some(wanted) => {}
            (Some(Role::Voter), Role::Joining) => {}
            (Some(Role::Voter), Role::Learner) => changes.push(Change::Demote { id }),
            (_, Role::Voter) if change.voting_at_once.contains(&id) => {
                changes.push(add(target, id, wanted));
            }
            (_, Role::Voter) => changes.push(Change::Promote { id }),
            _ => changes.extend([Change::Remove { id }, add(target, id, wanted)]),
        }
    }
    changes
}

/// True if the configuration already has the result of these changes.
pub(super) fn are_made(changes: &[Change], configuration: &Configuration) -> bool {
    // Only the last change of a member counts.
    let mut made = BTreeMap::new();
    for change in changes {
        let (Change::AddVoter { id, .. }
        | Change::AddLearner { id, .. }
        | Change::Join { id, .. }
        | Change::Promote { id }
        | Change::Demote { id }
        | Change::Remove { id }) = *change;
        let role = role(configuration, id);
        let is_at = |context| configuration.context.get(&id) == Some(context);
        let is_made = match change {
            Change::AddVoter { context, .. } => role == Some(Role::Voter) && is_at(context),
            Change::AddLearner { context, .. } => role == Some(Role::Learner) && is_at(context),
            Change::Join { context, .. } => role != Some(Role::Learner) && is_at(context),
            Change::Promote { .. } => role == Some(Role::Voter),
            Change::Demote { .. } => role == Some(Role::Learner),
            Change::Remove { .. } => role.is_none(),
        };
        made.insert(id, is_made);
    }
    made.into_values().all(|is_made| is_made)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::group::GroupMembers;

    /// Up to five members in any roles, each at one of two addresses.
    fn configuration() -> impl Strategy<Value = Configuration> {
        let role = prop::sample::select(vec![Role::Voter, Role::Joining, Role::Learner]);
        let members = prop::collection::btree_map(1..=5_u64, (role, 0..2_u8), 1..=5);
        let configuration = members.prop_map(|members| {
            let mut configuration = Configuration::default();
            for (id, (role, address)) in members {
                configuration.context.insert(id, vec![address].into());
                if role == Role::Voter {
                    configuration.voters.insert(id);
                } else {
                    configuration.learners.insert(id);
                }
                if role == Role::Joining {
                    configuration.joining.insert(id);
                }
            }
            configuration
        });
        configuration.prop_filter("a voter", |members| !members.voters.is_empty())
    }

    fn after(current: Configuration, changes: &[Change]) -> Configuration {
        if changes.is_empty() {
            return current;
        }
        let next = current.after(changes).unwrap();
        assert!(are_made(changes, &next));
        next
    }

    proptest! {
        #[test]
        fn two_steps_lead_from_any_members_to_any_others(
            previous in configuration(),
            target in configuration(),
            voting_at_once in prop::collection::btree_set(1..=5_u64, 0..3),
        ) {
            let change = PendingChange { target, previous, voting_at_once, is_joint: false };
            let admitted = after(change.previous.clone(), &admit(&change.previous, &change.target));
            prop_assert_eq!(&admitted.voters, &change.previous.voters);

            let changes = complete(&admitted, &change);
            let configuration = after(admitted, &changes);
            prop_assert_eq!(complete(&configuration, &change), []);
            let group = GroupMembers { configuration, index: 1, is_committed: true, leader: None };
            prop_assert!(group.has_reached(&change.target));
        }
    }
}
