//! The conditions of steps that no `--force` overrides.

use ordeal_system::Configuration;

use super::advice;
use super::snapshot::{Presence, Snapshot};
use super::step::Refusal;

/// The members, or the reason why they are unknown.
pub(super) fn members(now: &Snapshot) -> Result<&Configuration, Refusal> {
    now.members
        .as_ref()
        .ok_or_else(|| Refusal::Unavailable(now.why_no_members()))
}

/// Fails unless Ordeal can act on a host.
pub(super) fn require_host(now: &Snapshot, node: &str) -> Result<(), Refusal> {
    let system = &now.system.name;
    let why = match now.host(node).presence {
        Presence::Unlisted => "is not in the inventory",
        Presence::Unreachable => "cannot be reached over SSH (`ordeal doctor` says why)",
        Presence::Unmanaged => {
            return Err(Refusal::Impossible(format!(
                "{node} runs a server that Ordeal did not deploy as `{system}`; use that server's own \
                 tools for its process and its data"
            )));
        }
        _ => return Ok(()),
    };
    Err(Refusal::Unavailable(format!(
        "{node} {why}; name only the other nodes (`members remove` needs no SSH to it, unless it has --retire)"
    )))
}

pub(super) fn require_daemon(now: &Snapshot, node: &str) -> Result<(), Refusal> {
    require_host(now, node)?;
    if now.host(node).presence == Presence::Absent {
        return Err(Refusal::Unavailable(advice::not_deployed(
            &now.system.name,
            node,
        )));
    }
    Ok(())
}

pub(super) fn require_readdress(now: &Snapshot, node: &str) -> Result<(), Refusal> {
    let why = if !now.system.readdresses {
        "the system file has no `members.readdress`"
    } else if !now.other_groups.is_empty() {
        "the groups have different members"
    } else {
        return Ok(());
    };
    Err(Refusal::Impossible(format!(
        "{node} has a new address, but {why}; remove the node, and deploy and add it again"
    )))
}
