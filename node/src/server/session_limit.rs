//! Limits the bytes of the answers that sessions keep for retries.
//!
//! The leader of a group proposes to trim them. Since that is a command, the state stays a function
//! of the log, whichever version of the node applies it and whenever it does.

use std::sync::Arc;
use std::time::Duration;

use crate::group::{Failure, Forward, GroupId, PeerRequest, decode_response};
use crate::router::Router;
use crate::state_machine::{COMMANDS_VERSION, Command, Operation};

/// For all groups together.
const BYTES_MAX: u64 = 16 << 20;
/// The least share of a group, which is enough for a few of the longest answers.
const GROUP_BYTES_MIN: u64 = 256 << 10;
const CHECK_PAUSE: Duration = Duration::from_millis(100);

/// Runs until it is aborted.
pub(super) async fn enforce(router: Arc<Router>) {
    let limit = (BYTES_MAX / u64::from(router.groups().end)).max(GROUP_BYTES_MIN);
    // Half of the limit, so that the next answer does not need another command.
    let trim = Command {
        request_id: None,
        operation: Operation::TrimSessions {
            bytes_max: limit / 2,
        },
    };
    let is_due = |group: &GroupId| {
        let shared = &router.groups[*group as usize];
        let leads = *shared.leader.borrow() == Some(router.id);
        leads && shared.state.read().session_bytes() > limit
    };

    loop {
        tokio::time::sleep(CHECK_PAUSE).await;
        let due: Vec<GroupId> = router.groups().filter(is_due).collect();
        if due.is_empty() || has_older_peer(&router).await {
            continue;
        }
        let propose = |group| router.write(group, &trim, Forward::No);
        for result in router.in_each(due, propose).await {
            if let Err(failure) = result {
                tracing::debug!("cannot trim the sessions yet: {failure}");
            }
        }
    }
}

/// True if a running peer would skip the command. A peer that is down must not suspend the limit:
/// if it returns without an upgrade, it merely keeps more answers than the others.
async fn has_older_peer(router: &Router) -> bool {
    let request = PeerRequest::GetIncarnation.encode(0);
    for peer in router.addresses.all().into_keys() {
        let asked = router
            .transport
            .request(peer, &request, router.timeouts.election);
        if let Ok(response) = asked.await {
            let answer: Result<(u64, u32), Failure> = decode_response(&response);
            if !answer.is_ok_and(|(_, version)| version >= COMMANDS_VERSION) {
                return true;
            }
        }
    }
    false
}
