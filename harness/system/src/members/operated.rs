//! What an operator needs beyond a test run, which knows all nodes of its cluster and has them to itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use futures::future::join_all;
use minijinja::value::Value;

use super::configuration::Configuration;
use super::{Members, NodeReport};
use crate::Node;

#[derive(Debug)]
pub(super) struct Operated {
    /// Sent with each change, as `authorization: Bearer TOKEN`.
    pub(super) token: Option<String>,
    /// The nodes of other clusters, whose answers do not count.
    foreign: Mutex<BTreeSet<String>>,
}

impl Members {
    /// Also counts members that are not among the system's nodes, under the names that the system reports.
    #[must_use]
    pub fn operated(mut self, token: Option<String>, foreign: BTreeSet<String>) -> Self {
        let foreign = Mutex::new(foreign);
        self.operated = Some(Operated { token, foreign });
        self
    }

    /// Counts the answers of a node that belonged to another cluster.
    pub fn admit(&self, node: &str) {
        if let Some(operated) = &self.operated {
            operated
                .foreign
                .lock()
                .expect("no holder panics")
                .remove(node);
        }
    }

    pub(super) fn known_foreign(&self) -> BTreeSet<String> {
        let operated = self.operated.iter();
        operated
            .flat_map(|it| it.foreign.lock().expect("no holder panics").clone())
            .collect()
    }

    /// The members that some nodes report, as the system writes them: ids, names, addresses or URLs.
    pub async fn reported(&self, asked: &[&Node]) -> BTreeSet<String> {
        let answers = join_all(asked.iter().map(|node| self.answer(node))).await;
        let lists = answers.iter().flatten().flat_map(|answer| {
            [&self.view.voters, &self.view.learners].map(|list| list.eval(answer))
        });
        let members = lists.flatten().flat_map(|list| list.try_iter()).flatten();
        members.map(|member| member.to_string()).collect()
    }

    /// The members of the first group, and of those among `groups` that differ, according to some nodes alone.
    pub async fn according_to(
        &self,
        asked: &[&Node],
        leader: Option<&str>,
        groups: usize,
    ) -> Vec<Configuration> {
        let reports = join_all(asked.iter().map(|node| self.report(node))).await;
        let reports = asked.iter().zip(reports);
        // Some systems tell their learners nothing.
        let reports = reports.filter_map(|(node, report)| Some((node.name.as_str(), report.ok()?)));
        let reports = reports.collect();
        let Some(first) = self.latest(&reports, leader) else {
            return Vec::new();
        };
        let others = self.other_groups(&reports, &first, groups);
        [vec![first], others].concat()
    }

    /// The name under which a member is counted.
    pub(super) fn name_of(&self, member: &Value) -> Option<String> {
        match self.system.find_node(member) {
            Some(node) => Some(node.name.clone()),
            None => self.operated.as_ref().map(|_| format!("member-{member}")),
        }
    }

    /// The members of the further Raft groups, where they differ from those of the first.
    pub(super) fn other_groups(
        &self,
        reports: &BTreeMap<&str, NodeReport>,
        first: &Configuration,
        groups: usize,
    ) -> Vec<Configuration> {
        let mut others: Vec<Configuration> = Vec::new();
        // A command about one group does not look at the others.
        let is_about_all = self
            .system
            .parameters
            .get("group")
            .is_some_and(serde_json::Value::is_null);
        if self.operated.is_none() || !is_about_all {
            return others;
        }
        for group in 1..groups {
            let views = reports.iter().filter_map(|(node, report)| {
                let answer = minijinja::context! { group, ..report.answer.clone() };
                Some(self.read(node, answer).ok()?.view)
            });
            let views = views.filter(|view| !view.voters.is_empty());
            let latest = views.max_by_key(|view| view.version).filter(|view| {
                let mut known = others.iter().chain([first]);
                !known.any(|it| it.voters == view.voters && it.learners == view.learners)
            });
            others.extend(latest);
        }
        others
    }
}
