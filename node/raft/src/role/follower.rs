//! A follower replicates the leader's log, and campaigns if it hears from no leader. A learner is a
//! follower that does not campaign.

use super::{Campaign, Next};
use crate::bugs::Bug;
use crate::config::Priority;
use crate::core::{Core, LeaderContact};
use crate::entry::{Index, NodeId};
use crate::message::Body;
use crate::read::ReadId;

#[derive(Debug)]
pub(crate) struct Follower {
    pub(crate) leader: Option<NodeId>,
    /// The tick at which the election timeout expires.
    pub(crate) election_deadline: u64,
    pub(crate) reads: FollowerReads,
}

impl Follower {
    pub(crate) fn new(core: &mut Core, leader: Option<NodeId>) -> Follower {
        Follower {
            leader,
            election_deadline: core.election_deadline(),
            reads: FollowerReads::default(),
        }
    }

    /// Restarts the election timeout.
    pub(crate) fn restart_timeout(&mut self, core: &mut Core) {
        self.election_deadline = core.election_deadline();
    }

    fn heard_from_leader(&mut self, core: &mut Core) {
        core.leader_contact = self.leader.map(|leader| LeaderContact {
            leader,
            term: core.term(),
            tick: core.now,
        });
        core.heard_from_leader();
        self.restart_timeout(core);
    }

    pub(crate) fn tick(&mut self, core: &mut Core) -> Next {
        if core.now < self.election_deadline {
            return Next::Stay;
        }
        self.restart_timeout(core);
        if core.can_campaign() && core.config.priority != Priority::Never {
            Next::Campaign(Campaign::Normal)
        } else {
            Next::Stay
        }
    }

    /// Asks the leader for a read index if reads are waiting.
    pub(crate) fn flush(&mut self, core: &mut Core) {
        if let Some(leader) = self.leader {
            self.reads.request(core, leader);
        }
    }

    /// Handles a message of the current term. If only leaders send it, `from` is the leader.
    pub(crate) fn step(&mut self, core: &mut Core, from: NodeId, body: Body) -> Next {
        match body {
            Body::Append {
                previous,
                entries,
                commit,
            } => {
                self.heard_from_leader(core);
                core.append_from_leader(from, previous, entries, commit);
            }
            Body::Heartbeat {
                commit,
                round,
                sleep,
            } => {
                self.heard_from_leader(core);
                core.commit_to(commit);
                core.send(from, Body::HeartbeatReply { round });
                if sleep {
                    core.sleep_if_idle(commit);
                }
            }
            Body::Snapshot { meta } => {
                self.heard_from_leader(core);
                core.install_snapshot(from, *meta);
            }
            Body::ReadReply {
                request_id,
                index,
                commit,
            } => {
                core.commit_to(commit);
                let early = core.bug(Bug::FollowerReadEarly);
                let index = if early { core.applying.applied } else { index };
                self.reads.confirm(core, request_id, index);
            }
            Body::TimeoutNow if core.can_campaign() => return Next::Campaign(Campaign::Forced),
            _ => {}
        }
        Next::Stay
    }
}

/// The reads of a follower.
#[derive(Debug, Default)]
pub(crate) struct FollowerReads {
    /// Reads that wait for the next request.
    waiting: Vec<ReadId>,
    /// Reads of the request that the leader has not answered.
    requested: Vec<ReadId>,
    requested_at: u64,
}

impl FollowerReads {
    /// The number of pending reads.
    pub(crate) fn len(&self) -> usize {
        self.waiting.len() + self.requested.len()
    }

    pub(crate) fn add(&mut self, id: ReadId) {
        self.waiting.push(id);
    }

    /// Sends a request for all waiting reads, unless one is unanswered. Repeats an unanswered
    /// request after a heartbeat interval.
    pub(crate) fn request(&mut self, core: &mut Core, leader: NodeId) {
        if self.requested.is_empty() {
            if self.waiting.is_empty() {
                return;
            }
            self.requested = std::mem::take(&mut self.waiting);
            core.read_request_id += 1;
        } else if core.now < self.requested_at + u64::from(core.config.heartbeat_ticks) {
            return;
        }
        self.requested_at = core.now;
        let request_id = core.read_request_id;
        core.send(leader, Body::ReadRequest { request_id });
    }

    /// Handles the leader's reply.
    pub(crate) fn confirm(&mut self, core: &mut Core, request_id: u64, index: Index) {
        if request_id == core.read_request_id {
            for id in self.requested.drain(..) {
                core.read_confirmed(id, index);
            }
        }
    }

    /// Fails all reads, because the leader is lost.
    pub(crate) fn fail(self, core: &mut Core, leader: Option<NodeId>) {
        for id in self.requested.into_iter().chain(self.waiting) {
            core.fail_read(id, leader);
        }
    }
}
