//! A queue in the network can hold heartbeats back even if they have a connection of their own. The
//! leader's data then counts as its sign of life.

use super::{Raft, Role};
use crate::entry::NodeId;
use crate::message::Body;

/// A node waits for late heartbeats for at most this many minimum election timeouts. The data that
/// delays them may belong to other groups, and come from a node that no longer leads this one.
const LATE_TIMEOUTS_MAX: u64 = 10;

impl Raft {
    /// Reports that a long message from a peer is still arriving. Call it about once per heartbeat
    /// interval while that lasts.
    ///
    /// If the peer leads the current term, this counts as a sign of life, for up to ten election
    /// timeouts after its last message.
    pub fn receiving_from(&mut self, peer: NodeId) {
        let Some(contact) = self.core.leader_contact else {
            return;
        };
        let late_from = 2 * u64::from(self.core.config.heartbeat_ticks);
        let late_until = LATE_TIMEOUTS_MAX * u64::from(self.core.config.election_ticks_min);
        let is_late = (late_from..late_until).contains(&(self.core.now - contact.tick));
        let is_leader = contact.leader == peer && contact.term == self.core.term();
        if !is_leader || !is_late || self.core.asleep {
            return;
        }

        match &mut self.role {
            Role::Follower(follower) if follower.leader == Some(peer) => {
                follower.restart_timeout(&mut self.core);
            }
            // This node has begun a pre-vote while the queue held only data for other followers.
            _ => self.follow(contact.term, Some(peer)),
        }
        self.core.heard_from_leader();
        // Round 0 confirms no read and no lease, but shows the leader that it still has a follower.
        self.core.send(peer, Body::HeartbeatReply { round: 0 });
    }
}
