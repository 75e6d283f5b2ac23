//! What was observed of a cluster at one moment. Nodes have the names of their hosts.

use std::collections::BTreeMap;
use std::sync::Arc;

use ordeal_system::{Change, Configuration, Definition, System};

use crate::identity::clusters::Origin;
use crate::raft_node::is_raft_node;
use crate::raft_node::survivors::Survivors;
use crate::record::Pending;

#[derive(Clone, Debug)]
pub struct Snapshot {
    pub system: Abilities,
    pub hosts: BTreeMap<String, HostState>,
    /// None if no node reports them.
    pub members: Option<Configuration>,
    /// The members of further Raft groups, where they differ.
    pub(crate) other_groups: Vec<Configuration>,
    pub leader: Option<String>,
    pub lags: BTreeMap<String, u64>,
    pub(crate) commit: Commit,
    /// The logs on the disks of `raft-node`. They are only read if the quorum is lost.
    pub(crate) disks: Option<Survivors>,
}

/// The fate of the harmless entries that were sent after the members had been read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Commit {
    /// None were sent.
    Unproven,
    Failed(String),
    /// Every group has committed one.
    Proven,
}

/// What the planner must know of a system.
#[derive(Clone, Debug, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent keys of a system file"
)]
pub struct Abilities {
    pub name: String,
    pub has_members: bool,
    pub has_leader: bool,
    pub(crate) keeps_data: bool,
    /// True if each shard has nodes of its own, so that a majority of the cluster means nothing.
    pub(crate) is_sharded: bool,
    /// True if Ordeal can commit an entry in each group.
    pub(crate) proves_commits: bool,
    /// True if a voter without its data gives up its vote.
    pub(crate) notices_wipes: bool,
    /// True if nodes without data never found a cluster by themselves.
    pub(crate) founds_once: bool,
    /// True if the command is about all groups, and one request can give them the same members.
    pub(crate) aligns_groups: bool,
    /// True if the nodes accept the certificates of test runs.
    pub(crate) accepts_tests: bool,
    pub(crate) starts_when_added: bool,
    pub(crate) adds_only_when_healthy: bool,
    pub(crate) readdresses: bool,
    pub(crate) learners_max: Option<usize>,
    pub changes: Vec<Change>,
}

impl Abilities {
    pub fn of(system: &Arc<System>) -> Self {
        use Change::{Add, AddLearner, Demote, Promote, Readmit, Remove, Replace, Transfer};
        let Definition {
            name,
            members,
            leader,
            data,
            health,
            ..
        } = &system.definition;
        let members = members.as_ref();
        let mut changes = vec![
            Add, AddLearner, Promote, Demote, Remove, Replace, Transfer, Readmit,
        ];
        changes.retain(|change| members.is_some_and(|it| it.can(*change)));
        // The request in a system file reaches only one group.
        let has_request = health
            .as_ref()
            .is_some_and(|health| health.commit.is_some())
            && !system.parameters.contains_key("group");
        Self {
            name: name.clone(),
            proves_commits: has_request || is_raft_node(system),
            has_members: members.is_some(),
            has_leader: leader.is_some(),
            keeps_data: !data.is_empty(),
            is_sharded: system.definition.is_sharded(),
            notices_wipes: members.is_some_and(|it| it.view.wiped.is_some()),
            founds_once: false,
            aligns_groups: is_raft_node(system)
                && system
                    .parameters
                    .get("group")
                    .is_some_and(serde_json::Value::is_null),
            accepts_tests: false,
            starts_when_added: system.starts_when_added(),
            adds_only_when_healthy: members.is_some_and(|it| it.adds_only_when_healthy),
            readdresses: members.is_some_and(|it| it.readdress.is_some()),
            learners_max: members.and_then(|it| it.learners_max),
            changes,
        }
    }

    /// The reason why [`proves_commits`](Self::proves_commits) is false.
    pub(crate) fn why_unproven(&self) -> String {
        format!(
            "the system file of `{}` has no `health.commit` that reaches all its data",
            self.name
        )
    }

    pub(super) fn can(&self, change: Change) -> bool {
        self.changes.contains(&change)
    }
}

/// The state of the system's daemon on a host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Presence {
    /// The host is not in the inventory.
    #[default]
    Unlisted,
    /// SSH does not reach the host.
    Unreachable,
    /// The system is not deployed.
    Absent,
    /// A server answers that Ordeal has not started.
    Unmanaged,
    Stopped,
    Paused,
    Running,
}

impl Presence {
    pub fn is_up(self) -> bool {
        matches!(self, Self::Running | Self::Paused)
    }

    pub(crate) fn is_deployed(self) -> bool {
        self.is_up() || self == Self::Stopped
    }

    pub(crate) fn has_ssh(self) -> bool {
        !matches!(self, Self::Unlisted | Self::Unreachable)
    }
}

#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent observations")]
pub struct HostState {
    pub id: u64,
    pub presence: Presence,
    /// Only known with SSH.
    pub has_data: bool,
    pub responds: bool,
    /// True if its daemon or its data belongs to another cluster.
    pub is_foreign: bool,
    pub(crate) origin: Origin,
    /// True if the cluster knows it by another address.
    pub(crate) has_moved: bool,
    /// True if the cluster knows another member by its address.
    pub(crate) is_address_taken: bool,
    /// True if the user has deleted all data of the cluster.
    pub(crate) was_wiped: bool,
    pub(crate) has_checked_links: bool,
    pub(crate) has_checked_alarms: bool,
    pub(crate) has_checked_storage: bool,
    /// True if the hosts have a record, and it has never had this node.
    pub(crate) is_unrecorded: bool,
    /// Whether it stands for election with the parameters that the command sets, if it sets any.
    pub(crate) may_lead_when_configured: Option<bool>,
    /// True if it has other roles than the members, and never becomes one.
    pub(crate) is_auxiliary: bool,
    /// False if the record on the hosts says that it is no member.
    pub may_be_member: bool,
    pub pending: Option<Pending>,
}

impl HostState {
    /// True if its data is certainly not the most recent of this cluster.
    pub(crate) fn is_known_foreign(self) -> bool {
        self.is_foreign && self.origin != Origin::Unknown
    }

    /// True if it has a node of another operated cluster, which no command on this one may touch unasked.
    pub(crate) fn is_neighbour(self) -> bool {
        self.is_foreign && self.origin == Origin::Neighbour
    }
}

impl Snapshot {
    /// A member that has appeared since the command began has no host.
    pub fn host(&self, node: &str) -> HostState {
        self.hosts.get(node).copied().unwrap_or_default()
    }

    /// The nodes that satisfy a condition, in the order of their ids.
    pub fn nodes(&self, is_wanted: impl Fn(&str, HostState) -> bool) -> Vec<String> {
        let mut nodes: Vec<String> = self.hosts.keys().cloned().collect();
        nodes.retain(|node| is_wanted(node, self.host(node)));
        nodes.sort_by_key(|node| self.host(node).id);
        nodes
    }

    /// The nodes of this cluster on which the system was started, or may have been.
    pub fn started(&self) -> Vec<String> {
        self.nodes(|node, host| match host.presence {
            _ if host.is_foreign => false,
            Presence::Absent => false,
            Presence::Unlisted | Presence::Unreachable => self.may_be_member(node),
            _ => true,
        })
    }

    /// What stands in for the members of a system that does not describe them: every node votes while it runs.
    pub(super) fn running_nodes(&self) -> Configuration {
        let nodes = self.started();
        let runs = |node: &&String| self.host(node).presence == Presence::Running;
        Configuration {
            reachable: nodes.iter().filter(runs).cloned().collect(),
            voters: nodes.into_iter().collect(),
            ..Configuration::default()
        }
    }

    pub fn is_member(&self, node: &str) -> bool {
        self.members
            .iter()
            .chain(&self.other_groups)
            .any(|it| it.contains(node))
    }

    pub fn may_be_member(&self, node: &str) -> bool {
        self.is_member(node) || self.members.is_none() && self.host(node).may_be_member
    }

    pub fn leads(&self, node: &str) -> bool {
        self.leader.as_deref() == Some(node)
    }

    pub fn has_quorum(&self) -> bool {
        self.members.as_ref().is_some_and(Configuration::has_quorum)
    }

    /// True for a voter that counts towards the quorum.
    pub fn votes(&self, node: &str) -> bool {
        self.members
            .as_ref()
            .is_some_and(|now| now.is_available(node))
    }

    /// The members of the Raft group that survives the fewest failures.
    pub fn weakest_group(&self) -> Option<Configuration> {
        let first = self.members.as_ref()?;
        let groups = [first]
            .into_iter()
            .chain(&self.other_groups)
            .map(|group| Configuration {
                voters: group.voters.clone(),
                learners: group.learners.clone(),
                ..first.clone()
            });
        groups.min_by_key(|group| (group.has_quorum(), group.failures_survived()))
    }

    /// The members, and how many more failures all groups survive.
    pub fn summary(&self) -> Option<String> {
        let (first, weakest) = (self.members.as_ref()?, self.weakest_group()?);
        let summary = if weakest.has_quorum() && matches!(self.commit, Commit::Failed(_)) {
            format!("{first}; {}, takes no writes", weakest.votes())
        } else if weakest.voters == first.voters {
            first.summary()
        } else {
            format!("{first}; the weakest group has the {}", weakest.summary())
        };
        Some(if first.is_uncommitted {
            format!("{summary}; these members are not known to be committed")
        } else {
            summary
        })
    }

    /// True for a member that was added by a change which is not known to be committed.
    pub fn is_uncommitted(&self, node: &str) -> bool {
        let host = self.host(node);
        let is_new = host.is_unrecorded || host.pending == Some(Pending::Joining);
        is_new
            && self
                .members
                .iter()
                .any(|now| now.is_uncommitted && now.contains(node))
    }

    /// True for a voter that was added before it was deployed. It has no votes to forget, and the change may need it
    /// for its quorum.
    pub(crate) fn awaits_deployment(&self, node: &str) -> bool {
        let host = self.host(node);
        let is_blank = host.is_unrecorded && host.presence == Presence::Absent && !host.has_data;
        is_blank && self.system.notices_wipes && self.is_uncommitted(node)
    }

    /// True if a new cluster on these hosts leaves this one without the data of a majority.
    pub(crate) fn is_ended_by_deployment_on(&self, nodes: &[String]) -> bool {
        let members = self.nodes(|node, _| self.may_be_member(node));
        let left = members
            .iter()
            .filter(|node| !nodes.contains(node) && !self.lacks_data(node));
        members.iter().any(|node| nodes.contains(node)) && 2 * left.count() < members.len()
    }

    /// True if the members are current: they are committed, a majority works, and its leader has answered.
    pub(crate) fn is_confirmed(&self) -> bool {
        // A leader with a full disk commits nothing, but can still hand its leadership over.
        let is_full = self.leader.as_ref().is_some_and(|leader| {
            self.host(leader).responds && self.members.iter().any(|now| now.cannot_write(leader))
        });
        let leads = |leader: &String| self.votes(leader) || self.host(leader).is_auxiliary;
        let works = !self.system.has_leader || self.leader.iter().any(leads);
        let has_failed = matches!(self.commit, Commit::Failed(_));
        let is_changing = self
            .members
            .as_ref()
            .is_some_and(|now| now.changing || now.is_uncommitted);
        self.has_quorum() && !is_changing && (works && !has_failed || is_full)
    }

    /// True if a working cluster says that it does not need a node's data. Deleting that also needs a [`Commit`].
    pub(super) fn is_obsolete(&self, node: &str) -> bool {
        let host = self.host(node);
        let is_own = !host.is_foreign || host.origin == Origin::Removed;
        self.is_confirmed() && !self.is_member(node) && is_own && !host.is_auxiliary
    }

    /// True if a working cluster lacks these nodes, and has committed an entry since, as far as the system can show it.
    pub(super) fn confirms_removal(&self, nodes: &[String]) -> bool {
        let is_proven = self.commit == Commit::Proven || !self.system.proves_commits;
        is_proven && self.is_confirmed() && !nodes.iter().any(|node| self.is_member(node))
    }

    /// True if a node has certainly lost its data, or never had any.
    pub(crate) fn lacks_data(&self, node: &str) -> bool {
        let host = self.host(node);
        let is_seen = host.presence.is_deployed() || host.presence == Presence::Absent;
        self.system.keeps_data && is_seen && !host.has_data
            || self
                .members
                .as_ref()
                .is_some_and(|now| now.wiped.contains(node))
    }

    /// Predicts a node's new state.
    pub(super) fn set(&mut self, node: &str, presence: Presence) {
        let host = self.hosts.entry(node.to_owned()).or_default();
        (host.presence, host.responds) = (presence, presence == Presence::Running);
        let Some(now) = &mut self.members else {
            return;
        };
        if !host.responds || host.is_foreign {
            now.reachable.remove(node);
            return;
        }
        now.reachable.insert(node.to_owned());
        if !host.has_data && self.system.notices_wipes && now.contains(node) {
            now.wiped.insert(node.to_owned());
        }
    }

    /// Predicts that a node is stopped and has no data.
    pub(super) fn empty(&mut self, node: &str) {
        self.set(node, Presence::Stopped);
        let host = self.hosts.entry(node.to_owned()).or_default();
        (host.has_data, host.is_foreign) = (false, false);
    }
}
