//! The transitions between the roles of a node.
//!
//! Each event is passed to the current role ([`Follower`], [`Candidate`] or [`Leader`]),
//! which returns a transition ([`Next`]).

use super::{Raft, Role};
use crate::bugs::Bug;
use crate::entry::{NodeId, Term};
use crate::message::ElectionStage;
use crate::role::candidate::Candidate;
use crate::role::follower::Follower;
use crate::role::leader::Leader;
use crate::role::{Campaign, Next};

/// Maximum increase of the term per message, so that one bad message cannot exhaust the terms and
/// prevent all further elections. A node that is further behind needs several messages.
const TERM_STEP_MAX: Term = 1 << 20;

impl Raft {
    /// Performs a role transition.
    pub(super) fn change_role(&mut self, next: Next) {
        match next {
            Next::Stay => {}
            Next::Follow => self.follow(self.core.term(), None),
            Next::Campaign(Campaign::Normal) if self.core.config.pre_vote => {
                self.start_campaign(ElectionStage::PreVote, false);
            }
            Next::Campaign(campaign) => {
                self.start_campaign(ElectionStage::Vote, campaign == Campaign::Forced);
            }
            Next::Lead => {
                let leader = Leader::new(&mut self.core);
                self.set_role(Role::Leader(Box::new(leader)));
            }
        }
    }

    /// Becomes a follower in the higher term of a message. Returns false if that term is too far
    /// away to be reached with one message.
    pub(super) fn follow_to(&mut self, term: Term) -> bool {
        let nearest = term.min(self.core.term() + TERM_STEP_MAX);
        self.follow(nearest, None);
        nearest == term
    }

    /// Becomes a follower in the given term.
    pub(super) fn follow(&mut self, term: Term, leader: Option<NodeId>) {
        if term > self.core.term() {
            self.core.start_term(term);
        } else if self.core.bug(Bug::VoteErased) {
            self.core.set_vote(None);
        }
        let mut follower = Follower::new(&mut self.core, leader);
        if let (Role::Follower(before), None) = (&self.role, leader) {
            // A new term alone does not extend the election timeout. Otherwise a candidate that
            // cannot win, but keeps raising the term, would stop those that can.
            follower.election_deadline = before.election_deadline;
        }
        self.set_role(Role::Follower(follower));
    }

    fn start_campaign(&mut self, stage: ElectionStage, forced: bool) {
        if stage == ElectionStage::Vote {
            self.core.start_term(self.core.term() + 1);
            self.core.set_vote(Some(self.core.id()));
        }
        let mut candidate = Candidate::new(&mut self.core, stage, forced);
        let next = candidate.count_votes(&self.core);
        self.set_role(Role::Candidate(candidate));
        self.change_role(next);
    }

    /// Replaces the role and fails the pending reads of the old one.
    fn set_role(&mut self, role: Role) {
        let old = std::mem::replace(&mut self.role, role);
        let leader = self.leader();
        match old {
            Role::Leader(old) => {
                let reads = old.reads.into_local();
                reads.for_each(|id| self.core.fail_read(id, leader));
            }
            Role::Follower(old) => old.reads.fail(&mut self.core, leader),
            Role::Candidate(_) => {}
        }
    }
}
