//! The task on every node that carries the pending change through the groups.
//!
//! Limitation: a node that is suspended between deciding on a step and proposing it can take that
//! step after the change was taken back. The status then shows that the groups differ, and the next
//! request for all groups makes them equal.

use std::sync::Arc;
use std::time::Instant;

use raft::{Change, Configuration};
use tokio::time::sleep;

use super::pending::{self, Stored};
use super::{POLL_PAUSE, command, steps};
use crate::config::ReadMode;
use crate::diagnostics::warnings::Warnings;
use crate::group::{Failure, Forward, GroupId, GroupMembers, PendingChange};
use crate::router::Router;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// See [`steps::admit`].
    Admit,
    /// See [`steps::complete`].
    Complete,
}

/// Runs until it is aborted.
pub(crate) async fn carry_out_changes(router: Arc<Router>) {
    if router.groups().len() == 1 {
        return;
    }
    let warnings = Warnings::default();
    let mut idle_at = Instant::now();
    loop {
        sleep(POLL_PAUSE).await;
        if pending::known(&router).change.is_none() {
            idle_at = Instant::now();
            continue;
        }
        // A leader that lags in group 0, or is no member of it, does not know of the change.
        let helps_others = idle_at.elapsed() > router.timeouts.election;
        if let Err(failure) = advance(&router, helps_others).await
            && helps_others
            && let Some(similar) = warnings.due("members")
        {
            tracing::info!(similar, "the change of members has to wait: {failure}");
        }
    }
}

/// Takes one step in each group that this node leads, and with `helps_others` in all groups.
async fn advance(router: &Router, helps_others: bool) -> Result<(), Failure> {
    let stored = pending::read(router, Forward::ToLeader).await?;
    let Some(change) = &stored.change else {
        return Ok(());
    };
    let groups = router.members(router.groups()).await?;
    let (stage, mut due) = next_stage(&groups, change);
    if due.is_empty() {
        return finish(router, &stored, change).await;
    }

    due.retain(|group| helps_others || groups[*group as usize].leader == Some(router.id));
    let step = |group| take_step(router, group, stage, &stored);
    router.in_each(due, step).await.into_iter().collect()
}

/// The stage of the change, and the groups that have to take its step now.
pub(super) fn next_stage(groups: &[GroupMembers], change: &PendingChange) -> (Stage, Vec<GroupId>) {
    let those_without = |is_done: &dyn Fn(&GroupMembers) -> bool| -> Vec<GroupId> {
        let open = (0..).zip(groups).filter(|(_, group)| !is_done(group));
        open.map(|(id, _)| id).collect()
    };
    let lacking =
        those_without(&|group| steps::admit(&group.configuration, &change.target).is_empty());
    if !lacking.is_empty() {
        return (Stage::Admit, lacking);
    }

    let mut unfinished = those_without(&|group| group.has_reached(&change.target));
    // Group 0 is the last, so that a leaving member learns of the change for as long as it leads any.
    if unfinished.len() > 1 {
        unfinished.retain(|group| *group != 0);
    }
    (Stage::Complete, unfinished)
}

async fn take_step(
    router: &Router,
    group: GroupId,
    stage: Stage,
    stored: &Stored,
) -> Result<(), Failure> {
    router
        .read(group, ReadMode::Index, Forward::ToLeader)
        .await?;
    let current = router.members(group..group + 1).await?.remove(0);
    let is_replaced = pending::known(router).revision != stored.revision;
    let is_busy = !current.is_committed || current.configuration.is_joint();
    let Some(change) = stored.change.as_ref().filter(|_| !is_replaced && !is_busy) else {
        return Ok(());
    };

    let changes = changes_of_step(stage, &current.configuration, change);
    if !changes.is_empty() {
        let command = command(changes, change.is_joint);
        router.admin(group, command, Forward::ToLeader).await?;
    }
    Ok(())
}

/// The stage may come from an old view, so a group that still lacks members admits them first.
pub(super) fn changes_of_step(
    stage: Stage,
    current: &Configuration,
    change: &PendingChange,
) -> Vec<Change> {
    let admissions = steps::admit(current, &change.target);
    if stage == Stage::Complete && admissions.is_empty() {
        steps::complete(current, change)
    } else {
        admissions
    }
}

/// Deletes the change if an up-to-date view confirms that all groups have it.
async fn finish(router: &Router, stored: &Stored, change: &PendingChange) -> Result<(), Failure> {
    let read = |group| router.read(group, ReadMode::Index, Forward::ToLeader);
    router.try_in_each(router.groups(), read).await?;
    let groups = router.members(router.groups()).await?;
    let is_finished = groups.iter().all(|group| group.has_reached(&change.target));
    if is_finished && pending::replace(router, stored, None).await? {
        tracing::info!(voters = ?change.target.voters, "the change of members has reached all groups");
    }
    Ok(())
}
