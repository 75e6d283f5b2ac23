//! The three roles, and the transitions that their event handlers return.

pub(crate) mod candidate;
pub(crate) mod follower;
pub(crate) mod leader;
pub(crate) mod progress;

/// The role transition that follows an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Stays in its role.
    Stay,
    /// Becomes a follower in the same term, without a leader.
    Follow,
    /// Becomes a candidate.
    Campaign(Campaign),
    /// Becomes the leader.
    Lead,
}

/// Why a node campaigns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Campaign {
    /// It hears from no leader. Starts with a pre-vote, if configured.
    Normal,
    /// It won the pre-vote.
    PreVoteWon,
    /// The leader asked it to.
    Forced,
}
