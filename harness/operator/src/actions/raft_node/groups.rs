//! Follows a change of members on its way through the Raft groups. The cluster carries it there by itself.

use std::time::{Duration, Instant};

use anyhow::ensure;
use ordeal_store::exit::Unfinished;

use crate::job::{Event, Job};
use crate::raft_node::RaftNode;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Job<'_> {
    /// Gives all groups the members of the first.
    pub(crate) async fn align_groups(&self, voter: &str) -> anyhow::Result<()> {
        let operator = self.operator;
        let node = RaftNode::new(&operator.system, operator.node(operator.host(voter)))?;
        node.align_groups(operator.site.token.as_deref()).await?;
        self.await_pending_change().await
    }

    /// Waits until no accepted change is on its way, whoever has asked for it.
    pub(crate) async fn await_pending_change(&self) -> anyhow::Result<()> {
        let limit = self.within.unwrap_or_default();
        let start = Instant::now();
        while let Some(change) = self.operator.pending_change().await {
            ensure!(
                start.elapsed() < limit,
                Unfinished(format!(
                    "a change of members has reached only {} of {} groups, and goes on; the same command waits for it again",
                    change.groups_done, change.groups
                ))
            );
            self.user.tell(Event::Progress {
                what: "finish the pending change, in groups",
                done: change.groups_done as u64,
                all: change.groups as u64,
            });
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.user.tell(Event::ProgressEnded);
        Ok(())
    }
}
