//! Changes of the cluster's members.
//!
//! Raft changes the members of one group. With several groups, a change belongs to the cluster:
//!
//! 1. The node that gets the request [`checks`] it, and stores the members that it leads to in
//!    group 0, as a [`PendingChange`]. From then on it no longer depends on that node or client.
//! 2. Every node that sees a pending change takes [`steps`] towards it in the groups that it leads.
//! 3. A node that sees it committed in all groups deletes it.
//!
//! A pending change names the final members, not the way to them. So any step can be repeated, and
//! a later request can replace the change, to extend it or to take it back.

mod checks;
mod driver;
mod pending;
#[cfg(test)]
mod simulation;
mod steps;

use std::time::Duration;

use raft::{Change, Index, MembershipChange, Refused, Transition};
use tokio::time::{sleep, timeout};

use crate::config::ReadMode;
use crate::group::{
    AdminCommand, Failure, Forward, GroupId, GroupMembers, PendingChange, check_lineages,
};
use crate::router::Router;
pub(crate) use driver::carry_out_changes;
use pending::Stored;

/// Pause between two looks at a pending change.
const POLL_PAUSE: Duration = Duration::from_millis(50);
/// A client waits one timeout of an operation for each this many groups.
const GROUPS_PER_TIMEOUT: u32 = 64;

#[derive(Debug)]
pub(crate) struct ChangeRequest {
    pub(crate) changes: Vec<Change>,
    /// Change only this group.
    pub(crate) group: Option<GroupId>,
    pub(crate) is_joint: bool,
    /// Accept the change although the new voters may have no quorum.
    pub(crate) is_forced: bool,
    pub(crate) forward: Forward,
}

#[derive(Debug)]
pub(crate) enum ChangeResult {
    /// With the index of the configuration in the requested group, or in group 0.
    Finished(Index),
    /// The change is accepted, and the cluster goes on with it.
    Unfinished,
}

/// Changes the members, and waits until that is finished.
pub(crate) async fn change(
    router: &Router,
    request: &ChangeRequest,
) -> Result<ChangeResult, Failure> {
    if request.group.is_some() || router.groups().len() == 1 {
        let index = change_group(router, request.group.unwrap_or(0), request).await?;
        return Ok(ChangeResult::Finished(index));
    }
    loop {
        let stored = pending::read(router, request.forward).await?;
        let groups = router.members(router.groups()).await?;
        let change = plan(request, stored.change.as_ref(), &groups)?;
        let is_accepted = stored
            .change
            .as_ref()
            .is_some_and(|it| it.target == change.target);
        if is_accepted || accept(router, request, &stored, &change, &groups).await? {
            return Ok(wait(router, &change).await);
        }
    }
}

/// Returns to the members from before the pending change, and waits until that is finished.
pub(crate) async fn take_back(
    router: &Router,
    is_forced: bool,
    forward: Forward,
) -> Result<ChangeResult, Failure> {
    loop {
        let stored = pending::read(router, forward).await?;
        let Some(pending) = &stored.change else {
            return Err(Failure::Refused("no change of members is pending".into()));
        };
        // `previous` stays, so that a repeated request does not bring the change back.
        let change = PendingChange {
            target: pending.previous.clone(),
            ..pending.clone()
        };
        let groups = router.members(router.groups()).await?;
        checks::check(router, &groups, &change.target, is_forced).await?;
        if change == *pending || pending::replace(router, &stored, Some(&change)).await? {
            return Ok(wait(router, &change).await);
        }
    }
}

/// Changes a single group, which needs no more than Raft.
async fn change_group(
    router: &Router,
    group: GroupId,
    request: &ChangeRequest,
) -> Result<Index, Failure> {
    if pending::known(router).change.is_some() {
        return Err(Failure::Refused(
            "a change of all groups is pending; repeat it without group, or take it back with \
             DELETE /members/change"
                .into(),
        ));
    }
    if !request.is_forced {
        router.read(group, ReadMode::Index, request.forward).await?;
    }
    let groups = router.members(group..group + 1).await?;
    // The leader refuses a change that does not fit its members.
    if let Ok(target) = groups[0].configuration.after(&request.changes) {
        checks::check(router, &groups, &target, request.is_forced).await?;
    }
    let command = command(request.changes.clone(), request.is_joint);
    router.admin(group, command, request.forward).await
}

fn command(changes: Vec<Change>, is_joint: bool) -> AdminCommand {
    let transition = if is_joint {
        Transition::Joint
    } else {
        Transition::Automatic
    };
    AdminCommand::Change(MembershipChange::Apply {
        changes,
        transition,
    })
}

/// Applies a request to the target of the pending change, or else to the members of group 0.
fn plan(
    request: &ChangeRequest,
    pending: Option<&PendingChange>,
    groups: &[GroupMembers],
) -> Result<PendingChange, Refused> {
    let mut change = pending.cloned().unwrap_or_else(|| {
        let members = groups[0].configuration.leave_joint();
        PendingChange {
            target: members.clone(),
            previous: members,
            voting_at_once: [].into(),
            is_joint: false,
        }
    });
    let is_unfinished =
        pending.is_some() || !groups.iter().all(|group| group.has_reached(&change.target));
    match change.target.after(&request.changes) {
        Ok(target) => change.target = target,
        // The request repeats one that has not reached all groups.
        Err(_) if is_unfinished && steps::are_made(&request.changes, &change.target) => {}
        Err(refused) => return Err(refused),
    }

    change.is_joint = request.is_joint;
    for requested in &request.changes {
        if let Change::AddVoter { id, .. } = requested {
            change.voting_at_once.insert(*id);
        }
    }
    Ok(change)
}

/// Checks a change and makes it the pending one. Returns false if `stored` is outdated.
async fn accept(
    router: &Router,
    request: &ChangeRequest,
    stored: &Stored,
    change: &PendingChange,
    groups: &[GroupMembers],
) -> Result<bool, Failure> {
    checks::check(router, groups, &change.target, request.is_forced).await?;
    check_lineages(&router.transport, &request.changes)?;
    pending::replace(router, stored, Some(change)).await
}

/// Waits until an accepted change is finished. No failure is reported: the change still goes on.
async fn wait(router: &Router, change: &PendingChange) -> ChangeResult {
    let limit = router.timeouts.operation * router.groups().end.div_ceil(GROUPS_PER_TIMEOUT);
    let finished = async {
        while !pending::is_finished(router, change).await {
            sleep(POLL_PAUSE).await;
        }
        router.members(0..1).await
    };
    match timeout(limit, finished).await {
        Ok(Ok(groups)) => ChangeResult::Finished(groups[0].index),
        Ok(Err(_)) | Err(_) => ChangeResult::Unfinished,
    }
}
