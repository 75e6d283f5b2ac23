//! Voting, which follows the same rules in every role (sections 5.2 and 5.4.1 of the Raft paper,
//! 4.2.3 and 9.6 of the thesis).

use std::cmp::Ordering;

use super::{Raft, Role};
use crate::bugs::Bug;
use crate::config::Priority;
use crate::core::Core;
use crate::entry::{NodeId, Position, Term};
use crate::message::{Body, ElectionStage};
use crate::role::{Campaign, Next};

/// How many of the longest election timeouts a node with [`Priority::Never`] refuses candidates
/// before it stands in. By then each node of low priority has had its turn too.
const TIMEOUTS_BEFORE_STANDING_IN: u64 = 3;

impl Raft {
    /// Answers a request for a vote or a pre-vote.
    pub(super) fn vote_requested(
        &mut self,
        from: NodeId,
        term: Term,
        stage: ElectionStage,
        last: Position,
        forced: bool,
    ) {
        let has_leader = self.has_live_leader(stage) && !forced;
        let is_ahead = stage == ElectionStage::Vote && term > self.core.term();
        if is_ahead && (has_leader || !self.follow_to(term)) {
            return;
        }
        // A live leader also rules out a vote in a later term, because it may hold a lease.
        let may_vote = match stage {
            ElectionStage::PreVote => term > self.core.term() && !has_leader,
            ElectionStage::Vote => {
                let vote = self.core.vote();
                let undecided = vote.is_none() && self.leader().is_none() && !has_leader;
                term == self.core.term() && (vote == Some(from) || undecided)
            }
        };
        let granted = self.core.answer_vote(from, term, stage, last, may_vote);
        if granted
            && stage == ElectionStage::Vote
            && let Role::Follower(follower) = &mut self.role
        {
            follower.restart_timeout(&mut self.core);
        }

        let is_outdated = last < self.core.log.last();
        if may_vote && is_outdated && self.core.config.priority == Priority::Never {
            self.stand_in_if_nobody_wins();
        }
    }

    /// Campaigns if this node has refused candidates for long enough.
    ///
    /// A leader sends entries while it writes them, so after a crash it can lack one that its
    /// followers have. If they never campaigned, nobody could be elected again.
    fn stand_in_if_nobody_wins(&mut self) {
        let now = self.core.now;
        let since = *self.core.refusing_since.get_or_insert(now);
        let patience = TIMEOUTS_BEFORE_STANDING_IN * u64::from(self.core.config.election_ticks_max);
        let is_follower = matches!(self.role, Role::Follower(_));

        if now >= since + patience && is_follower && self.core.can_campaign() {
            self.change_role(Next::Campaign(Campaign::Normal));
        }
    }

    /// True if this node leads in spite of [`Priority::Never`], and unasked, because the candidates
    /// lacked some of its entries. The caller should transfer leadership once one has them.
    pub fn is_stand_in(&self) -> bool {
        self.is_leader() && self.core.refusing_since.is_some()
    }

    /// True if this node leads, or has heard from a leader within the minimum election timeout.
    fn has_live_leader(&self, stage: ElectionStage) -> bool {
        if stage == ElectionStage::Vote && !self.core.config.check_quorum {
            return false;
        }
        matches!(self.role, Role::Leader(_)) || self.core.now < self.core.sticky_until
    }
}

impl Core {
    /// Grants the vote if the node may vote and the candidate's log is at least as up-to-date as
    /// its own. Returns true if the vote was granted.
    fn answer_vote(
        &mut self,
        from: NodeId,
        term: Term,
        stage: ElectionStage,
        last: Position,
        may_vote: bool,
    ) -> bool {
        let up_to_date = match last.cmp(&self.log.last()) {
            Ordering::Less => self.bug(Bug::VoteAnyLog),
            Ordering::Equal => !(self.bug(Bug::VoteEqualRefused) && last.term > 1),
            Ordering::Greater => true,
        };
        let wiped = self.wiped && !self.bug(Bug::WipedVotes);
        let granted = may_vote && up_to_date && last >= self.floor && !wiped;
        if granted && stage == ElectionStage::Vote {
            self.set_vote(Some(from));
        }
        // A granted reply carries the requested term, a refusal this node's own.
        let term = if granted { term } else { self.term() };
        self.send_in_term(term, from, Body::VoteReply { stage, granted });
        granted
    }
}
