//! A candidate, in either stage of an election.

use std::collections::BTreeMap;

use super::{Campaign, Next};
use crate::bugs::Bug;
use crate::core::Core;
use crate::entry::NodeId;
use crate::message::{Body, ElectionStage};
use crate::quorum::VoteResult;

#[derive(Debug)]
pub(crate) struct Candidate {
    pub(crate) stage: ElectionStage,
    votes: BTreeMap<NodeId, bool>,
    /// The tick at which the election timeout expires.
    election_deadline: u64,
}

impl Candidate {
    /// Asks all other voters for their vote. For the actual vote, the caller has already started
    /// the new term.
    pub(crate) fn new(core: &mut Core, stage: ElectionStage, forced: bool) -> Candidate {
        let last = core.log.last();
        let own_term = core.bug(Bug::PreVoteOwnTerm) && last.term > 1;
        let next_term = stage == ElectionStage::PreVote && !own_term;
        let term = core.term() + u64::from(next_term);
        let configuration = core.configuration();
        let voters: Vec<NodeId> = configuration
            .members()
            .filter(|&id| id != core.id() && configuration.is_voter(id))
            .collect();
        for id in voters {
            let request = Body::VoteRequest {
                stage,
                last,
                forced,
            };
            core.send_in_term(term, id, request);
        }
        core.campaigned = true;
        Candidate {
            stage,
            votes: BTreeMap::new(),
            election_deadline: core.election_deadline(),
        }
    }

    pub(crate) fn tick(&mut self, core: &Core) -> Next {
        if core.now < self.election_deadline {
            Next::Stay
        } else {
            Next::Campaign(Campaign::Normal)
        }
    }

    pub(crate) fn step(&mut self, core: &Core, from: NodeId, body: &Body) -> Next {
        if let Body::VoteReply { stage, granted } = *body
            && stage == self.stage
        {
            // Only the first reply counts.
            self.votes.entry(from).or_insert(granted);
        }
        self.count_votes(core)
    }

    /// Counts the votes. The candidate's own vote counts once it is on disk; a pre-vote is not
    /// binding and counts at once.
    pub(crate) fn count_votes(&mut self, core: &Core) -> Next {
        if self.stage == ElectionStage::PreVote || core.term_is_durable() {
            self.votes.insert(core.id(), true);
        }
        let result = core.vote_result(|id| self.votes.get(&id).copied());
        match (result, self.stage) {
            (VoteResult::Won, ElectionStage::PreVote) => Next::Campaign(Campaign::PreVoteWon),
            (VoteResult::Won, ElectionStage::Vote) => Next::Lead,
            (VoteResult::Lost, _) => Next::Follow,
            (VoteResult::Pending, _) => Next::Stay,
        }
    }
}
