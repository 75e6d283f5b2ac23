//! Bugs after which a cluster gives no wrong answer, but takes no writes although a majority is connected.
//!
//! The engine asks this module before it passes a tick, a message or a proposal to Raft. Each bug follows a
//! published one, which [`Bug`] names.

use raft::{Body, Message, NodeId, Raft, ReadMode, RoleName};

use super::{Bug, Bugs};

/// No request has this ID, so nobody waits for its result.
const UNUSED_READ: u64 = u64::MAX;

/// The state that these bugs need. A node with several groups has one for all of them.
#[derive(Debug, Default)]
pub(crate) struct ProgressBugs {
    bugs: Bugs,
    has_restarted: bool,
    /// The term in which this node last began to transfer its leadership.
    transferred_in: Option<u64>,
    last_leader: Option<NodeId>,
}

impl ProgressBugs {
    pub(crate) fn new(bugs: &Bugs, has_restarted: bool) -> ProgressBugs {
        ProgressBugs {
            bugs: bugs.clone(),
            has_restarted,
            ..ProgressBugs::default()
        }
    }

    pub(crate) fn tick(&self, raft: &mut Raft) {
        if self.bugs.has(Bug::NoCampaignAfterRestart)
            && self.has_restarted
            && raft.leader().is_some()
            && !raft.is_leader()
        {
            return;
        }
        if self.bugs.has(Bug::StalledLeaderStays) && raft.is_leader() && raft.waits_for_disk() {
            // Without ticks it never notices the stall, and a read still sends heartbeats.
            let _ = raft.read(UNUSED_READ, ReadMode::Index);
            return;
        }
        raft.tick();
    }

    pub(crate) fn drops(&mut self, raft: &Raft, from: NodeId, message: &Message) -> bool {
        if !cfg!(feature = "bugs") {
            return false;
        }
        self.last_leader = raft.leader().or(self.last_leader);
        let is_campaigning = || matches!(raft.status().role, RoleName::PreCandidate);
        matches!(message.body, Body::VoteRequest { .. })
            && (self.bugs.has(Bug::FormerLeaderRefused) && self.last_leader == Some(from)
                || self.bugs.has(Bug::CandidateIgnoresVotes) && is_campaigning())
    }

    pub(crate) fn note_transfer(&mut self, raft: &Raft) {
        self.transferred_in = Some(raft.term());
    }

    pub(crate) fn refuses_proposals(&self, raft: &Raft) -> bool {
        self.bugs.has(Bug::StuckAfterTransfer)
            && raft.is_leader()
            && self.transferred_in.is_some_and(|term| term < raft.term())
    }
}
