//! Idle groups go to sleep, so that thousands of them cost nothing.
//!
//! When all peers are alive and have the whole log, the leader sends a last heartbeat that says so,
//! and stops counting ticks. Each follower that is up to date does the same.
//!
//! Any other message, proposal, read or campaign wakes a node. So does [`Raft::peer_unreachable`],
//! which the caller must report because no heartbeat will reveal a failed leader. A node that wakes
//! up alone soon asks for votes, which wakes the others.
//!
//! Leases end when the group goes to sleep.

use super::{Raft, Role};
use crate::core::Core;
use crate::entry::Index;
use crate::role::leader::Leader;

impl Raft {
    /// Ends the group's sleep, or keeps it from falling asleep.
    pub(crate) fn wake(&mut self) {
        let was_asleep = std::mem::take(&mut self.core.asleep);
        match &mut self.role {
            Role::Leader(leader) if was_asleep => leader.wake(&self.core),
            Role::Leader(leader) => leader.busy_at = self.core.now,
            Role::Follower(follower) if was_asleep => follower.restart_timeout(&mut self.core),
            Role::Follower(_) | Role::Candidate(_) => {}
        }
    }
}

impl Core {
    /// Goes to sleep after the leader did, if this node has applied the whole log.
    pub(crate) fn sleep_if_idle(&mut self, commit: Index) {
        self.asleep = commit == self.log.last_index()
            && commit == self.log.stable()
            && commit == self.applying.applied
            && self.config.sleep_after_ticks.is_some();
    }
}

impl Leader {
    /// True if the group has been idle for long enough and nothing is left to do on any node.
    pub(crate) fn can_sleep(&self, core: &Core) -> bool {
        let Some(idle_ticks) = core.config.sleep_after_ticks else {
            return false;
        };
        let last = core.log.last_index();
        core.now >= self.busy_at + u64::from(idle_ticks)
            && core.commit == last
            && core.applying.applied == last
            && self.reads.len() == 0
            && self.transfer.is_none()
            && self
                .progress
                .iter()
                .all(|(&id, peer)| peer.matched == last && self.is_active(core, id))
    }

    /// Resumes after sleep. No ticks were counted meanwhile: leases are invalid, and every peer
    /// gets a full timeout to answer.
    pub(crate) fn wake(&mut self, core: &Core) {
        self.busy_at = core.now;
        self.reads.invalidate_lease();
        for peer in self.progress.values_mut() {
            peer.heard_at = core.now;
        }
    }
}
