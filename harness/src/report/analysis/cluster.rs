//! The state of each node at any moment of a run: its role, and the faults that affect it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ordeal_checker::history::Op;
use serde::Serialize;

use super::faults::FaultView;
use crate::report::folder::json_lines;
use crate::report::text::{clip, serialize_seconds};
use crate::store::record::{Membership, Message, NodeStatus};
use crate::verdict::Outage;

const POLL_LAG_NS: u64 = 500_000_000;
const LEADER: &str = "leader";
/// The role of a node that does not answer.
const SILENT: &str = "silent";

#[derive(Debug, Default)]
pub(crate) struct Cluster {
    /// Each node's changes of role or term, in order.
    pub(crate) roles: BTreeMap<String, Vec<Role>>,
    pub(crate) is_traced: bool,
    pub(crate) memberships: Vec<Membership>,
    /// In the order they began.
    pub(crate) faults: Vec<FaultView>,
}

/// A node's role in its own view, from some time on.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Role {
    #[serde(rename = "start", serialize_with = "serialize_seconds")]
    start_ns: u64,
    name: String,
    term: Option<u64>,
}

fn role_at(roles: &[Role], at_ns: u64) -> Option<&Role> {
    roles[..roles.partition_point(|role| role.start_ns <= at_ns)].last()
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

    fn role(&self, node: &str, at_ns: u64) -> Option<&str> {
        Some(&role_at(self.roles.get(node)?, at_ns)?.name)
    }

    pub(crate) fn is_leader(&self, node: &str, at_ns: u64) -> bool {
        self.role(node, at_ns) == Some(LEADER)
    }

    /// A node's state in a few words, such as `cut off, still leading`.
    pub(crate) fn state(&self, node: &str, at_ns: u64) -> String {
        let active = self.faults.iter().filter(|fault| fault.is_active(at_ns));
        let partition = active.clone().find(|fault| fault.cut_off.contains(node));
        let is_verified = partition.map(|fault| fault.verified_ns <= at_ns);
        let state = match (is_verified, self.is_leader(node, at_ns)) {
            (Some(true), true) => Some("cut off, still leading"),
            (Some(true), false) => Some("cut off"),
            (Some(false), true) => Some("leader, being cut off"),
            (Some(false), false) => Some("being cut off"),
            (None, true) => Some(LEADER),
            // The node may have won an election since the last poll.
            (None, false) if self.role(node, at_ns.saturating_add(POLL_LAG_NS)) == Some(LEADER) => {
                None
            }
            (None, false) => self
                .role(node, at_ns)
                .filter(|role| ["follower", "learner"].contains(role)),
        };
        let mut state = Vec::from_iter(state.map(str::to_owned));
        let others = active.filter(|fault| fault.grudge.is_empty() && fault.affects(node));
        state.extend(others.map(|fault| match fault.outage {
            // The node has answered, so it is back, although the healing is not over.
            Some(Outage::Down) if fault.verified_ns < at_ns => "just restarted".into(),
            _ => format!("{} fault", fault.kind),
        }));
        state.join(", ")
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
