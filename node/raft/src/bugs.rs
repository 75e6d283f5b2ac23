//! Historic bugs of real Raft implementations, which can be switched on to test the tests.
//!
//! Without the feature `bugs`, no bug can be switched on and the compiler removes the code.

#![cfg_attr(not(feature = "bugs"), allow(unreachable_pub, dead_code))]

/// A bug that can be switched on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Bug {
    /// The leader serves reads from its own state, without asking a quorum.
    StaleReads,
    /// The vote is not written to disk.
    VoteNotPersisted,
    /// Entries are acknowledged before they are on disk.
    AckBeforeFsync,
    /// Entries of an older term are committed by counting replicas (Figure 8 of the Raft paper).
    CommitOldTerm,
    /// A follower keeps entries that conflict with the leader's.
    NoTruncate,
    /// A lease never expires.
    LeaseForever,
    /// A node forgets its vote when it becomes a follower again in the same term.
    VoteErased,
    /// A follower adopts the leader's commit index without checking that its log matches.
    CommitUnverified,
    /// A vote is granted without comparing the logs.
    VoteAnyLog,
    /// The leader treats the last entry of a follower as a matching one.
    MatchOverReported,
    /// The acknowledgement of any older message ends a probe.
    StaleAckEndsProbe,
    /// Half of the voters count as a majority.
    QuorumMiscounted,
    /// Learners count towards a quorum.
    LearnerCounts,
    /// The leader counts its own entries before they are on disk.
    OwnAppendCounts,
    /// A new leader serves reads before its no-op is committed.
    ReadBeforeNoop,
    /// A read is served before its read index is applied.
    ReadBeforeApply,
    /// The leader keeps using its lease while it transfers leadership.
    LeaseInTransfer,
    /// A new leader accepts membership changes before it has committed an entry of its own term.
    ChangeBeforeCommit,
    /// The leader accepts a membership change while another is in progress.
    ChangesOverlap,
    /// A configuration stays in force after its entry was truncated.
    ConfigurationKept,
    /// Several voters change at once without a joint configuration.
    JointSkipped,
    /// A node that lost its disk goes on voting.
    WipedVotes,
    /// Neither the term nor the vote is written to disk.
    TermNotPersisted,
    /// A follower adopts a commit index lower than its own.
    CommitGoesBack,
    /// Entries are applied once they are on disk, committed or not.
    ApplyUncommitted,
    /// A proposal takes effect although it was refused.
    RefusedYetProposed,
    /// The leader never retries after losing all messages to a peer.
    NeverRevived,
    /// The leader goes on counting acknowledgements from a disk that was lost.
    LostDiskBelieved,
    /// A new leader appends no no-op.
    NoNoop,
    /// After the first election, a candidate needs a longer log than the voter, not an equal one.
    VoteEqualRefused,
    /// A node that installs a snapshot keeps its old configuration.
    SnapshotConfigurationDropped,
    /// The reply to a heartbeat from an older term confirms a round of the current one.
    ReadRoundConfused,
    /// After the first election, pre-vote requests carry the current term instead of the next.
    PreVoteOwnTerm,
    /// A follower serves reads without waiting for the leader's commit index.
    FollowerReadEarly,
}

/// A set of bugs.
#[cfg(feature = "bugs")]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bugs(u64);

#[cfg(feature = "bugs")]
impl Bugs {
    /// All bugs with their names.
    pub const ALL: [(Bug, &'static str); 34] = [
        (Bug::StaleReads, "stale-reads"),
        (Bug::VoteNotPersisted, "vote-not-persisted"),
        (Bug::AckBeforeFsync, "ack-before-fsync"),
        (Bug::CommitOldTerm, "commit-old-term"),
        (Bug::NoTruncate, "no-truncate"),
        (Bug::LeaseForever, "lease-forever"),
        (Bug::VoteErased, "vote-erased"),
        (Bug::CommitUnverified, "commit-unverified"),
        (Bug::VoteAnyLog, "vote-any-log"),
        (Bug::MatchOverReported, "match-over-reported"),
        (Bug::StaleAckEndsProbe, "stale-ack-ends-probe"),
        (Bug::QuorumMiscounted, "quorum-miscounted"),
        (Bug::LearnerCounts, "learner-counts"),
        (Bug::OwnAppendCounts, "own-append-counts"),
        (Bug::ReadBeforeNoop, "read-before-noop"),
        (Bug::ReadBeforeApply, "read-before-apply"),
        (Bug::LeaseInTransfer, "lease-in-transfer"),
        (Bug::ChangeBeforeCommit, "change-before-commit"),
        (Bug::ChangesOverlap, "changes-overlap"),
        (Bug::ConfigurationKept, "configuration-kept"),
        (Bug::JointSkipped, "joint-skipped"),
        (Bug::WipedVotes, "wiped-votes"),
        (Bug::TermNotPersisted, "term-not-persisted"),
        (Bug::CommitGoesBack, "commit-goes-back"),
        (Bug::ApplyUncommitted, "apply-uncommitted"),
        (Bug::RefusedYetProposed, "refused-yet-proposed"),
        (Bug::NeverRevived, "never-revived"),
        (Bug::LostDiskBelieved, "lost-disk-believed"),
        (Bug::NoNoop, "no-noop"),
        (Bug::VoteEqualRefused, "vote-equal-refused"),
        (
            Bug::SnapshotConfigurationDropped,
            "snapshot-configuration-dropped",
        ),
        (Bug::ReadRoundConfused, "read-round-confused"),
        (Bug::PreVoteOwnTerm, "pre-vote-own-term"),
        (Bug::FollowerReadEarly, "follower-read-early"),
    ];

    /// Finds a bug by its name.
    pub fn named(name: &str) -> Option<Bug> {
        Self::ALL
            .iter()
            .find(|(_, known)| *known == name)
            .map(|(bug, _)| *bug)
    }

    /// Switches a bug on.
    pub fn insert(&mut self, bug: Bug) {
        self.0 |= 1 << bug as u8;
    }

    /// True if the bug is switched on.
    pub fn contains(self, bug: Bug) -> bool {
        self.0 & (1 << bug as u8) != 0
    }
}
