//! Reads and replaces the pending change, which is a key of group 0.

use bytes::Bytes;
use raft::NodeId;
use tokio::time::timeout;

use crate::config::ReadMode;
use crate::group::{Failure, Forward, PeerRequest, PendingChange, decode_response};
use crate::router::Router;
use crate::state_machine::{
    Action, Answer, CHANGE_KEY, Command, Expect, MicroOp, Operation, Outcome,
};

/// The contents of the key.
#[derive(Debug)]
pub(super) struct Stored {
    pub(super) change: Option<PendingChange>,
    /// 0 if the key is absent.
    pub(super) revision: u64,
}

/// The key as this node has applied it, which may be stale.
pub(super) fn known(router: &Router) -> Stored {
    let state = router.groups[0].state.read();
    Stored {
        change: PendingChange::stored_in(&state),
        revision: state.get(CHANGE_KEY).map_or(0, |record| record.revision),
    }
}

/// Reads the key linearizably.
pub(super) async fn read(router: &Router, forward: Forward) -> Result<Stored, Failure> {
    router.read(0, ReadMode::Index, forward).await?;
    Ok(known(router))
}

/// Sets or deletes the key. Returns false if it has changed since it was `stored`.
pub(super) async fn replace(
    router: &Router,
    stored: &Stored,
    change: Option<&PendingChange>,
) -> Result<bool, Failure> {
    let command = Command {
        request_id: None,
        operation: Operation::Cas {
            key: Bytes::from_static(CHANGE_KEY),
            expect: Expect::Revision(stored.revision),
            value: change.map(PendingChange::encode),
        },
    };
    let answer = router.write(0, &command, Forward::ToLeader).await?;
    Ok(matches!(answer.outcome, Outcome::Written { .. }))
}

/// True if an accepted change is known to be finished, and not merely replaced by another.
pub(super) async fn is_finished(router: &Router, change: &PendingChange) -> bool {
    if change.target.is_member(router.id) {
        let is_gone = read(router, Forward::ToLeader)
            .await
            .is_ok_and(|stored| stored.change.is_none());
        let groups = router.members(0..1).await;
        return is_gone && groups.is_ok_and(|groups| groups[0].has_reached(&change.target));
    }

    // A removed node gets no more entries, so it asks the remaining voters. If it can still read,
    // the change is unfinished or was taken back: group 0 is the last to change.
    for voter in &change.target.voters {
        if router.transport.is_connected(*voter) && is_absent_at(router, *voter).await {
            return !is_still_member(router).await;
        }
    }
    false
}

/// True if that node leads group 0, and has no pending change.
async fn is_absent_at(router: &Router, node: NodeId) -> bool {
    let command = Command {
        request_id: None,
        operation: Operation::Txn(vec![MicroOp {
            key: Bytes::from_static(CHANGE_KEY),
            action: Action::Read,
        }]),
    };
    let request = PeerRequest::Propose(command.encode().freeze()).encode(0);
    let response = router
        .transport
        .request(node, &request, router.timeouts.election);
    let answer = response
        .await
        .map(|response| decode_response::<Answer>(&response));
    matches!(answer, Ok(Ok(answer)) if answer.outcome == Outcome::Committed(vec![None]))
}

/// True if this node still gets the entries of group 0, and is one of its members.
async fn is_still_member(router: &Router) -> bool {
    let read = timeout(router.timeouts.election, read(router, Forward::ToLeader));
    if !matches!(read.await, Ok(Ok(_))) {
        return false;
    }
    let groups = router.members(0..1).await;
    groups.is_ok_and(|groups| groups[0].configuration.is_member(router.id))
}
