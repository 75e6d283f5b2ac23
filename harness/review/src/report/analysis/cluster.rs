//! The state of each node at any moment of a run: its role, and the faults that affect it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ordeal_checker::history::{Op, Type};
use ordeal_store::record::{Membership, Message, NodeStatus};
use ordeal_store::verdict::Outage;
use serde::Serialize;

use super::faults::FaultView;
use super::roles::{LEADER, Seen, Sighting};
use crate::report::folder::json_lines;
use crate::report::text::{clip, serialize_seconds};

/// The longest time that a poll can take.
const POLL_NS_MAX: u64 = 3_000_000_000;
/// The role of a node that does not answer.
const SILENT: &str = "silent";

#[derive(Debug, Default)]
pub(crate) struct Cluster {
    /// Each node's changes of role or term, in order.
    pub roles: BTreeMap<String, Vec<Role>>,
    /// Each node's polls, in order. Empty if the system has no leader.
    sightings: BTreeMap<String, Vec<Sighting>>,
    pub(crate) is_traced: bool,
    /// True if the system has several groups, each with a leader of its own.
    pub(super) has_groups: bool,
    pub(crate) memberships: Vec<Membership>,
    /// In the order they began.
    pub faults: Vec<FaultView>,
}

/// A node's role in its own view, from some time on.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Role {
    #[serde(rename = "start", serialize_with = "serialize_seconds")]
    pub(super) start_ns: u64,
    pub(super) name: String,
    term: Option<u64>,
}

fn role_at(roles: &[Role], at_ns: u64) -> Option<&Role> {
    roles[..roles.partition_point(|role| role.start_ns <= at_ns)].last()
}

pub(crate) struct NodeState {
    /// Such as `cut off, still leading`. Empty if nothing is known.
    pub words: String,
    /// True if the node is under a fault, or has no settled role.
    pub is_troubled: bool,
}

impl Cluster {
    /// Reads the polls of the nodes. If they traced their role changes, those are more exact.
    pub(crate) fn read(folder: &Path) -> Self {
        let mut cluster = Self {
            memberships: json_lines(&folder.join("members.jsonl")).collect(),
            ..Self::default()
        };
        let polls = || json_lines::<NodeStatus>(&folder.join("gauges.jsonl"));
        let has_leaders = polls().any(|status| status.leader.is_some());
        for status in polls() {
            let role = Role {
                start_ns: status.time,
                name: cluster.polled_role(&status, has_leaders).to_owned(),
                term: status.gauges.get("term").map(|term| *term as u64),
            };
            cluster.has_groups |= status.groups.is_some_and(|groups| groups.all > 1);
            if has_leaders {
                cluster.add_sighting(&status);
            }
            cluster.roles.entry(status.node).or_default().push(role);
        }
        for (node, traced) in traced_roles(folder) {
            cluster.is_traced = true;
            let roles = cluster.roles.entry(node).or_default();
            for polled in roles.iter_mut().filter(|role| role.name != SILENT) {
                // A poll with a later term shows that the trace has ended.
                if let Some(exact) =
                    role_at(&traced, polled.start_ns).filter(|it| it.term >= polled.term)
                {
                    (polled.name, polled.term) = (exact.name.clone(), exact.term);
                }
            }
            roles.extend(traced);
            roles.sort_by_key(|role| role.start_ns);
        }
        for roles in cluster.roles.values_mut() {
            roles.dedup_by(|next, last| (&next.name, next.term) == (&last.name, last.term));
        }
        cluster
    }

    fn add_sighting(&mut self, status: &NodeStatus) {
        let role = match (self.polled_role(status, true), status.groups) {
            (SILENT, _) => None,
            (_, Some(groups)) if (1..groups.all).contains(&groups.led) => {
                Some("leader of some groups")
            }
            // It may be a candidate.
            ("follower", _) if status.leader.is_none() => Some("non-leader"),
            (role, _) => Some(role),
        };
        let polls = self.sightings.entry(status.node.clone()).or_default();
        if let Some(last) = polls.last_mut() {
            // A node is asked only after it has answered.
            last.answered_ns = last.answered_ns.min(status.time);
        }
        let took_ns = status.took_ns.unwrap_or(POLL_NS_MAX);
        polls.push(Sighting {
            asked_ns: status.time,
            answered_ns: status.time.saturating_add(took_ns),
            role,
        });
    }

    pub(crate) fn add_faults(&mut self, faults: Vec<FaultView>) {
        for mut fault in faults {
            fault.cut_off = self.cut_off_by(&fault);
            self.faults.push(fault);
        }
    }

    /// True if the node of an op could not reach a majority.
    pub(crate) fn is_cut_off(&self, op: &Op) -> bool {
        let node = op.node.as_deref().unwrap_or_default();
        let mut active = self.faults.iter().filter(|it| it.is_active(op.time));
        active.any(|fault| fault.cut_off.contains(node))
    }

    fn polled_role(&self, status: &NodeStatus, has_leaders: bool) -> &'static str {
        let node = &status.node;
        match (&status.leader, self.membership(status.time)) {
            _ if !status.answered => SILENT,
            (Some(leader), _) if leader == node => LEADER,
            (_, Some(members)) if members.learners.contains(node) => "learner",
            (_, Some(members)) if !members.voters.contains(node) => "not a member",
            _ if has_leaders => "follower",
            _ => "up",
        }
    }

    fn membership(&self, at_ns: u64) -> Option<&Membership> {
        let current = self.memberships.iter().rfind(|it| it.time <= at_ns);
        current.or(self.memberships.first())
    }

    /// The times at which a node became the leader.
    pub(crate) fn elections_ns(&self) -> impl Iterator<Item = u64> {
        let roles = self.roles.values().flatten();
        roles
            .filter(|role| role.name == LEADER)
            .map(|role| role.start_ns)
    }

    fn seen(&self, node: &str, since_ns: u64, until_ns: u64) -> Option<Seen> {
        Seen::during(self.sightings.get(node)?, since_ns, until_ns)
    }

    pub(crate) fn may_lead(&self, node: &str, at_ns: u64) -> bool {
        self.seen(node, at_ns, at_ns).is_some_and(Seen::may_lead)
    }

    /// The state of the node that gave an answer. `ops` should include the invocation.
    pub(crate) fn state_at_answer(&self, answer: &Op, ops: &[Op]) -> NodeState {
        let invocation = ops.iter().rfind(|op| {
            op.type_ == Type::Invoke && op.process == answer.process && op.index <= answer.index
        });
        let since_ns = invocation.map_or(answer.time, |op| op.time);
        let node = answer.node.as_deref().unwrap_or_default();
        self.state(node, since_ns, answer.time)
    }

    /// A node's role during a period, and its faults at the end of it.
    pub(crate) fn state(&self, node: &str, since_ns: u64, at_ns: u64) -> NodeState {
        let active = self.faults.iter().filter(|fault| fault.is_active(at_ns));
        let partition = active.clone().find(|fault| fault.cut_off.contains(node));
        let link = partition.map(|fault| {
            if fault.verified_ns <= at_ns {
                "cut off"
            } else {
                "being cut off"
            }
        });
        let seen = self.seen(node, since_ns, at_ns);
        let role = match (link, seen) {
            (Some(_), Some(Seen::Steady(LEADER))) => Some("still leading".to_owned()),
            (Some(_), Some(role)) if !role.may_lead() => None,
            (_, role) => role.map(|role| role.to_string()),
        };
        let mut state: Vec<String> = link.map(str::to_owned).into_iter().chain(role).collect();
        let others = active.filter(|fault| fault.grudge.is_empty() && fault.affects(node));
        let is_unsettled = seen.is_some_and(|it| !it.is_settled());
        let is_troubled = link.is_some() || others.clone().next().is_some() || is_unsettled;
        state.extend(others.map(|fault| match fault.outage {
            // The node has answered, so it is back, although the healing is not over.
            Some(Outage::Down) if fault.verified_ns < at_ns => "just restarted".into(),
            _ => format!("{} fault", fault.kind),
        }));
        NodeState {
            words: state.join(", "),
            is_troubled,
        }
    }

    /// The nodes that a partition leaves without a majority of the voters.
    fn cut_off_by(&self, partition: &FaultView) -> BTreeSet<String> {
        let grudge = &partition.grudge;
        let drops = |a: &str, b: &str| grudge.get(a).is_some_and(|from| from.contains(b));
        let involved = grudge.keys().chain(grudge.values().flatten());
        let voters: BTreeSet<&String> = match self.membership(partition.start_ns) {
            Some(members) => members.voters.iter().collect(),
            None => involved.clone().chain(self.roles.keys()).collect(),
        };
        let is_cut_off = |node: &&String| {
            let lost = voters
                .iter()
                .filter(|voter| drops(node, voter) || drops(voter, node));
            2 * lost.count() >= voters.len()
        };
        involved.filter(is_cut_off).cloned().collect()
    }
}

fn traced_roles(folder: &Path) -> BTreeMap<String, Vec<Role>> {
    let mut roles: BTreeMap<String, Vec<Role>> = BTreeMap::new();
    let events = json_lines::<Message>(&folder.join("messages.jsonl"));
    for change in events.filter(|it| it.to.is_none() && it.term.is_some()) {
        roles.entry(change.node).or_default().push(Role {
            start_ns: change.time,
            name: clip(&change.kind, 20),
            term: change.term,
        });
    }
    roles
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(ToString::to_string).collect()
    }

    fn cut_off(voters: &[&str], side: &[&str], other_side: &[&str]) -> BTreeSet<String> {
        let mut cluster = Cluster::default();
        cluster.memberships.push(Membership {
            voters: names(voters),
            ..Membership::default()
        });
        let grudge = names(side)
            .into_iter()
            .map(|node| (node, names(other_side)));
        cluster.cut_off_by(&FaultView {
            grudge: grudge.collect(),
            ..FaultView::default()
        })
    }

    #[test]
    fn only_nodes_without_a_majority_of_the_voters_are_cut_off() {
        let all = ["n1", "n2", "n3", "n4", "n5"];
        let (two, three) = all.split_at(2);
        assert_eq!(cut_off(&all, two, three), names(two));
        assert_eq!(
            cut_off(&all[..3], two, three),
            names(three),
            "n4 and n5 do not vote"
        );
        assert_eq!(cut_off(&all, &["n1"], &["n2"]), names(&[]), "one link");
    }
}
