//! Starts the nodes that are added, and stops those that are removed, in systems where only members run.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};
use std::time::Instant;

use super::Members;
use super::change::POLL_INTERVAL;
use super::configuration::{Change, Configuration};
use crate::Node;
use crate::definition::Starts;

impl Members {
    fn join_counts(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.join_counts
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// The node with its current `join_count`.
    pub(super) fn counted(&self, node: &Node) -> Node {
        Node {
            join_count: self.join_counts().get(&node.name).copied().unwrap_or(0),
            ..node.clone()
        }
    }

    /// Comes before the first request to add a node.
    pub(super) async fn prepare_addition(
        &self,
        change: Change,
        target: &str,
        members: Option<&Configuration>,
    ) -> Result<(), String> {
        if members.is_some_and(|it| it.contains(target)) {
            return Ok(());
        } else if self.operated.is_some() && self.system.source.text.contains("join_count") {
            return Err("the system file uses `join_count`, which only test runs keep".into());
        }
        let starts_now = self.definition.starts == Starts::BeforeAdding;
        // The start empties its data folders.
        if starts_now && members.is_none_or(|it| it.changing) {
            return Err(format!(
                "{target} may be a member already: the members are unknown, or changing"
            ));
        }
        *self.join_counts().entry(target.to_owned()).or_default() += 1;
        self.start_at(Starts::BeforeAdding, change, target).await?;
        // The request goes out anyway, since a node may only answer once it is a member.
        let (node, deadline) = (
            self.system.node(target).ok_or("no such node")?,
            Instant::now() + self.definition.within.0 / 2,
        );
        while starts_now && self.answer(node).await.is_err() && Instant::now() < deadline {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Starts a new member, if the system does that at this moment.
    pub(super) async fn start_at(
        &self,
        moment: Starts,
        change: Change,
        target: &str,
    ) -> Result<(), String> {
        if self.definition.starts == moment {
            self.start_added(change, target).await?;
        }
        Ok(())
    }

    /// Starts a new member with empty data folders, if it did not run before.
    pub async fn start_added(&self, change: Change, target: &str) -> Result<(), String> {
        if !matches!(change, Change::Add | Change::AddLearner) || !self.system.starts_when_added() {
            return Ok(());
        }
        let deployment = self.deployment.as_ref();
        let deployment = deployment.ok_or("this command cannot start added nodes")?;
        let known = self.configuration().await.unwrap_or_default();
        let is_member = |node: &&Node| node.name == target || known.contains(&node.name);
        let members: Vec<Node> = self
            .system
            .nodes
            .iter()
            .filter(is_member)
            .map(|it| self.counted(it))
            .collect();
        let node = self.counted(self.system.node(target).ok_or("no such node")?);
        let started = deployment
            .start_added(&node, &Vec::from_iter(&members))
            .await;
        let but = if self.definition.starts == Starts::WhenAdded {
            "was added but "
        } else {
            ""
        };
        started.map_err(|error| format!("{target} {but}does not start: {error:#}"))
    }

    pub(super) async fn stop_removed(&self, name: &str) -> Result<(), String> {
        match (self.system.node(name), &self.deployment) {
            (Some(node), Some(deployment)) if self.system.starts_when_added() => {
                let ended = deployment.stop_removed(node).await;
                ended.map_err(|error| format!("{name} was removed but is still running: {error:#}"))
            }
            _ => Ok(()),
        }
    }
}
