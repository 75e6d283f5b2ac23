//! The members of a cluster, and the effect of membership changes on its quorum.
//!
//! This is the only place that decides whether a change is safe. The operator's commands, the
//! nemesis and the conditions of playbooks use it. It is pure: [`Members`](crate::Members) talks to
//! the nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// Add a voter.
    Add,
    /// Add a node that receives the log and does not vote.
    AddLearner,
    /// Make a learner a voter.
    Promote,
    /// Make a voter a learner.
    Demote,
    /// Remove a member.
    Remove,
    /// Add a voter and remove another in a single step.
    Replace,
    /// Make another voter the leader.
    Transfer,
    /// Let a voter that lost its data vote again.
    Readmit,
}

impl Change {
    /// Its name in YAML files.
    pub fn name(self) -> &'static str {
        match self {
            Self::Add => "add",
            Self::AddLearner => "add-learner",
            Self::Promote => "promote",
            Self::Demote => "demote",
            Self::Remove => "remove",
            Self::Replace => "replace",
            Self::Transfer => "transfer",
            Self::Readmit => "readmit",
        }
    }
}

/// When a new voter gets the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Join {
    /// Before it votes: it joins as a learner and is promoted when it has caught up.
    #[default]
    SyncFirst,
    /// After it has become a voter: until then it counts towards the quorum and cannot vote.
    VoteAtOnce,
}

/// One step of a membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeStep {
    /// Request a change from the system.
    Request {
        change: Change,
        target: String,
        /// The voter that `target` replaces.
        other: Option<String>,
    },
    /// Wait until a learner has the log.
    CatchUp(String),
}

impl ChangeStep {
    /// A request about a single node.
    pub fn request(change: Change, target: &str) -> Self {
        Self::Request {
            change,
            target: target.to_owned(),
            other: None,
        }
    }
}

impl fmt::Display for ChangeStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CatchUp(node) => write!(f, "wait for {node} to catch up"),
            Self::Request {
                change,
                target,
                other,
            } => match (change, other) {
                (Change::Add, _) => write!(f, "add {target} as a voter"),
                (Change::AddLearner, _) => write!(f, "add {target} as a learner"),
                (Change::Transfer, _) => write!(f, "transfer leadership to {target}"),
                (Change::Replace, Some(other)) => write!(f, "replace {other} with {target}"),
                _ => write!(f, "{} {target}", change.name()),
            },
        }
    }
}

/// The size of a majority of this many voters.
pub fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

/// The members of a cluster, by node name, and which nodes are up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Configuration {
    pub voters: BTreeSet<String>,
    /// Members that receive the log and do not vote.
    pub learners: BTreeSet<String>,
    /// Voters that lost their data, and with it their vote until they are readmitted.
    pub wiped: BTreeSet<String>,
    /// Nodes that respond, but whose data belongs to another cluster.
    pub foreign_nodes: BTreeSet<String>,
    /// Voters that respond but cannot serve clients, for example because they are cut off from the
    /// others. Only the commands of operators look for them.
    pub unready: BTreeSet<String>,
    /// Members that cannot write, each with the reason. Like the next three, only operators look for them.
    pub unwritable: BTreeMap<String, String>,
    /// Members that respond, but have not stored an entry that was just sent to them.
    pub stalled: BTreeSet<String>,
    /// Pairs of members, of which the first cannot connect to the second.
    pub cut_links: BTreeSet<(String, String)>,
    /// Nodes that do not stand for election.
    pub never_leading: BTreeSet<String>,
    /// True while a change is in progress.
    pub changing: bool,
    /// True if the node that reports these members does not know them to be committed. Another leader may undo them.
    pub is_uncommitted: bool,
    /// Grows with every change, in systems that report it.
    pub version: u64,
    /// The nodes that respond now, members or not.
    pub reachable: BTreeSet<String>,
}

impl Configuration {
    /// True if the node is a voter or a learner.
    pub fn contains(&self, node: &str) -> bool {
        self.voters.contains(node) || self.learners.contains(node)
    }

    /// The same configuration with some nodes down.
    #[must_use]
    pub fn without<'a>(&self, down: impl IntoIterator<Item = &'a str>) -> Self {
        let mut left = self.clone();
        for node in down {
            left.reachable.remove(node);
        }
        left
    }

    /// The steps that a change takes. For `Replace`, `other` is the voter that leaves.
    pub fn steps(
        &self,
        change: Change,
        target: &str,
        other: Option<&str>,
        join: Join,
    ) -> Vec<ChangeStep> {
        let request = |change| ChangeStep::request(change, target);
        let last = match (change, join, other) {
            (Change::Replace, Join::VoteAtOnce, Some(other)) => {
                return vec![
                    request(Change::Add),
                    ChangeStep::request(Change::Remove, other),
                ];
            }
            (Change::Replace, Join::SyncFirst, Some(other)) => ChangeStep::Request {
                change,
                target: target.to_owned(),
                other: Some(other.to_owned()),
            },
            (Change::Add, Join::SyncFirst, _) | (Change::Promote, ..) => request(Change::Promote),
            (Change::Readmit, ..) => request(change),
            _ => return vec![request(change)],
        };
        let adds = matches!(change, Change::Add | Change::Replace);
        let is_new = adds && !self.contains(target);
        let add = is_new.then(|| request(Change::AddLearner));
        let catch_up = ChangeStep::CatchUp(target.to_owned());
        add.into_iter().chain([catch_up, last]).collect()
    }

    /// The configuration that these steps lead to, and why they are unsafe if a quorum is missing
    /// before, between or after them. An error if the steps make no sense.
    pub fn after(&self, steps: &[ChangeStep]) -> Result<(Self, Option<String>), String> {
        if self.changing {
            return Err("another membership change is in progress".into());
        }
        let mut now = self.clone();
        let mut objection =
            (!self.has_quorum()).then(|| format!("there is no quorum: {}", self.votes()));
        for step in steps {
            now.apply(step)?;
            if objection.is_none() && !now.has_quorum() {
                objection = Some(format!("the quorum would be lost: {}", now.votes()));
            }
        }
        Ok((now, objection))
    }

    /// Takes a step, safe or not. An error if the step makes no sense.
    pub fn apply(&mut self, step: &ChangeStep) -> Result<(), String> {
        let (change, target, other) = match step {
            ChangeStep::CatchUp(node) => {
                // The next step is only taken if the node responds and has the log.
                self.reachable.insert(node.clone());
                self.stalled.remove(node);
                return Ok(());
            }
            ChangeStep::Request {
                change,
                target,
                other,
            } => (*change, target, other),
        };
        let refuse = |what: &str| Err(format!("{target} {what}"));
        match change {
            Change::Add | Change::AddLearner if self.contains(target) => {
                return refuse("is already a member");
            }
            Change::Add => {
                self.voters.insert(target.clone());
                // Without the log it cannot acknowledge anything.
                self.reachable.remove(target);
            }
            Change::AddLearner => {
                self.learners.insert(target.clone());
            }
            Change::Promote | Change::Replace if self.voters.contains(target) => {
                return refuse("is already a voter");
            }
            Change::Promote | Change::Replace => {
                if !self.learners.remove(target) {
                    return refuse("is not a learner");
                }
                self.voters.insert(target.clone());
                if let Some(other) = other {
                    return self.apply(&ChangeStep::request(Change::Remove, other));
                }
            }
            Change::Demote => {
                if !self.voters.remove(target) {
                    return refuse("is not a voter");
                }
                self.wiped.remove(target);
                self.learners.insert(target.clone());
            }
            Change::Remove => {
                if !self.voters.remove(target) && !self.learners.remove(target) {
                    return refuse("is not a member");
                }
                self.wiped.remove(target);
            }
            Change::Transfer if !self.voters.contains(target) => return refuse("is not a voter"),
            Change::Transfer if !self.reachable.contains(target) => {
                return refuse("is unreachable");
            }
            Change::Transfer if self.cannot_write(target) => {
                return refuse("cannot write");
            }
            Change::Transfer if self.unready.contains(target) => return refuse("is not ready"),
            Change::Transfer if self.wiped.contains(target) => return refuse("has no vote"),
            Change::Transfer if self.has_quorum() && !self.reaches_majority(target) => {
                return refuse("does not reach a majority");
            }
            Change::Readmit if !self.wiped.remove(target) => {
                return refuse("has not lost its vote");
            }
            Change::Transfer | Change::Readmit => {}
        }
        Ok(())
    }

    /// True if a change has taken effect. Always false for a transfer, which changes no members.
    pub(super) fn shows(&self, change: Change, target: &str, other: Option<&str>) -> bool {
        !self.changing
            && match change {
                Change::Add | Change::Promote => self.voters.contains(target),
                Change::AddLearner => self.contains(target),
                Change::Demote => self.learners.contains(target),
                Change::Remove => !self.contains(target),
                Change::Replace => {
                    self.voters.contains(target) && other.is_none_or(|other| !self.contains(other))
                }
                Change::Readmit => self.reachable.contains(target) && !self.wiped.contains(target),
                Change::Transfer => false,
            }
    }
}

impl fmt::Display for Configuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |names: &BTreeSet<String>| ordeal_control::names::join(names, " ");
        write!(f, "voters {}", list(&self.voters))?;
        if !self.learners.is_empty() {
            write!(f, ", learners {}", list(&self.learners))?;
        }
        if !self.wiped.is_empty() {
            write!(f, ", without a vote {}", list(&self.wiped))?;
        }
        if self.changing {
            write!(f, ", change in progress")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(names: &str) -> BTreeSet<String> {
        names.split_whitespace().map(str::to_owned).collect()
    }

    fn cluster(voters: &str, learners: &str, reachable: &str) -> Configuration {
        Configuration {
            voters: set(voters),
            learners: set(learners),
            reachable: set(reachable),
            ..Configuration::default()
        }
    }

    /// The voters after a change and the reason why it is unsafe, or an error if it is impossible.
    fn change(
        before: &Configuration,
        change: Change,
        target: &str,
        other: Option<&str>,
        join: Join,
    ) -> (String, String) {
        let steps = before.steps(change, target, other, join);
        match before.after(&steps) {
            Ok((after, objection)) => (after.to_string(), objection.unwrap_or_default()),
            Err(why) => (String::new(), why),
        }
    }

    #[test]
    fn failures_survived_counts_the_nodes_that_are_down() {
        let table = [
            ("n1", "n1", 0),
            ("n1 n2", "n1 n2", 0),
            ("n1 n2 n3", "n1 n2 n3", 1),
            ("n1 n2 n3", "n1 n2", 0),
            ("n1 n2 n3 n4 n5", "n1 n2 n3 n4 n5", 2),
            ("n1 n2 n3 n4 n5", "n1 n2 n3 n4", 1),
            ("n1 n2 n3 n4 n5", "n1", 0),
        ];
        for (voters, up, survived) in table {
            let configuration = cluster(voters, "", up);
            assert_eq!(
                configuration.failures_survived(),
                survived,
                "{up} of {voters}"
            );
        }
    }

    #[test]
    fn removing_a_live_voter_while_another_is_down_loses_the_quorum() {
        let one_down = cluster("n1 n2 n3", "", "n1 n2");
        let remove = |node| change(&one_down, Change::Remove, node, None, Join::default()).1;
        let lost = "the quorum would be lost: 1 of 2 voters reachable, 2 required";
        assert_eq!(remove("n1"), lost);
        assert_eq!(remove("n3"), "", "the dead one can go");

        let two_down = one_down.without(["n2"]);
        let (_, objection) = two_down.after(&[]).unwrap();
        let none = "there is no quorum: 1 of 3 voters reachable, 2 required";
        assert_eq!(objection.as_deref(), Some(none));
    }

    #[test]
    fn a_voter_that_lost_its_data_does_not_count_until_it_is_readmitted() {
        let wiped = Configuration {
            wiped: set("n3"),
            ..cluster("n1 n2 n3", "", "n1 n2 n3")
        };
        assert_eq!(wiped.failures_survived(), 0);
        let votes = "2 of 3 voters reachable with a vote, 2 required";
        assert_eq!(wiped.votes(), votes);
        assert!(!wiped.without(["n1"]).has_quorum());

        let readmit = |node| change(&wiped, Change::Readmit, node, None, Join::default());
        assert_eq!(readmit("n3"), ("voters n1 n2 n3".into(), String::new()));
        assert_eq!(readmit("n1").1, "n1 has not lost its vote");
    }

    #[test]
    fn a_voter_without_the_log_counts_against_the_quorum() {
        let one = cluster("n1", "", "n1 n2");
        let add = |join| change(&one, Change::Add, "n2", None, join);
        assert_eq!(add(Join::SyncFirst), ("voters n1 n2".into(), String::new()));
        assert!(add(Join::VoteAtOnce).1.contains("1 of 2 voters reachable"));
    }

    #[test]
    fn a_voter_is_replaced_by_a_learner_or_a_new_node() {
        let before = cluster("n1 n2 n3", "n4", "n1 n2 n3 n4 n5");
        for join in [Join::SyncFirst, Join::VoteAtOnce] {
            let (after, objection) = change(&before, Change::Replace, "n5", Some("n2"), join);
            assert_eq!(after, "voters n1 n3 n5, learners n4");
            assert_eq!(objection, "");
        }
        let learner = before.steps(Change::Replace, "n4", Some("n2"), Join::SyncFirst);
        assert_eq!(learner.len(), 2, "it is a member already: {learner:?}");
    }

    #[test]
    fn impossible_changes_are_refused() {
        let before = cluster("n1 n2 n3", "n4", "n1 n2 n4");
        let refused = [
            (Change::AddLearner, "n2", "n2 is already a member"),
            (Change::Promote, "n2", "n2 is already a voter"),
            (Change::Promote, "n9", "n9 is not a learner"),
            (Change::Demote, "n4", "n4 is not a voter"),
            (Change::Remove, "n9", "n9 is not a member"),
            (Change::Transfer, "n4", "n4 is not a voter"),
            (Change::Transfer, "n3", "n3 is unreachable"),
        ];
        for (verb, node, why) in refused {
            assert_eq!(change(&before, verb, node, None, Join::default()).1, why);
        }
        let changing = Configuration {
            changing: true,
            ..before
        };
        let (_, why) = change(&changing, Change::Remove, "n1", None, Join::default());
        assert_eq!(why, "another membership change is in progress");
    }

    #[test]
    fn a_cluster_without_a_quorum_is_not_said_to_survive() {
        let summary = |up| cluster("n1 n2 n3", "", up).summary();
        assert!(summary("n1 n2").ends_with("2 required, survives no failure"));
        assert!(summary("n1").ends_with("2 required, no quorum"));
    }
}
