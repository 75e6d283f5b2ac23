//! Known historic bugs of real systems, which a node can be started with.
//!
//! Only the program `ordeal-node-bugs` (feature `bugs`) accepts `--bug NAME`. A harness that does
//! not find these bugs will not find others either. This module lists the bugs of the runtime;
//! those of the protocol are in the crate `raft`.

pub(crate) mod failpoint;
pub(crate) mod progress;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// A retry within a session is applied again.
    NoDedup,
    /// A restart drops the end of the log.
    LostOnRestart,
    /// Writes are acknowledged without a sync.
    SyncSkipped,
    /// A timeout is reported as a definite failure.
    FalseFailure,
    /// A failed sync is treated as successful.
    SyncErrorIgnored,
    /// A leader without contact to a quorum does not step down.
    NoCheckQuorum,
    /// Messages from nodes that joined later are dropped.
    NewMemberIgnored,
    /// A restarted node serves reads before it has applied its log.
    ReadBeforeRecovery,
    /// After a restart, the state has more entries than its applied index says.
    AppliedTwice,
    /// Commands are applied at a time that differs from node to node.
    LocalClock,
    /// A half-written snapshot stops the restart.
    PartialSnapshotFatal,
    /// A restarted follower never notices that its leader is gone. After seaweedfs/seaweedfs 6067.
    NoCampaignAfterRestart,
    /// A node that has transferred its leadership refuses writes when it leads again. After hashicorp/raft 696.
    StuckAfterTransfer,
    /// A leader whose disk hangs goes on sending heartbeats. After hashicorp/raft 522.
    StalledLeaderStays,
    /// The last leader gets no votes. After hashicorp/raft 605.
    FormerLeaderRefused,
    /// A node that holds a pre-vote does not answer other candidates. After rabbitmq/ra 439.
    CandidateIgnoresVotes,
    /// A leader waits for ever for a snapshot that it has failed to send. After tikv/tikv 16435.
    SnapshotFailureUnreported,
    /// The numbers in a JSON value are rounded to 64 bits when it is put.
    NumbersRounded,
    /// Heartbeats wait behind entries, so a large one on a slow link deposes the leader.
    HeartbeatsBehindData,
    /// A new snapshot deletes the one that is being sent, and the entries that follow it.
    SentSnapshotDeleted,
}

#[cfg(feature = "bugs")]
const ALL: &[(Bug, &str)] = &[
    (Bug::NoDedup, "no-dedup"),
    (Bug::LostOnRestart, "lost-on-restart"),
    (Bug::SyncSkipped, "sync-skipped"),
    (Bug::FalseFailure, "false-failure"),
    (Bug::SyncErrorIgnored, "sync-error-ignored"),
    (Bug::NoCheckQuorum, "no-check-quorum"),
    (Bug::NewMemberIgnored, "new-member-ignored"),
    (Bug::ReadBeforeRecovery, "read-before-recovery"),
    (Bug::AppliedTwice, "applied-twice"),
    (Bug::LocalClock, "local-clock"),
    (Bug::PartialSnapshotFatal, "partial-snapshot-fatal"),
    (Bug::NoCampaignAfterRestart, "no-campaign-after-restart"),
    (Bug::StuckAfterTransfer, "stuck-after-transfer"),
    (Bug::StalledLeaderStays, "stalled-leader-stays"),
    (Bug::FormerLeaderRefused, "former-leader-refused"),
    (Bug::CandidateIgnoresVotes, "candidate-ignores-votes"),
    (
        Bug::SnapshotFailureUnreported,
        "snapshot-failure-unreported",
    ),
    (Bug::NumbersRounded, "numbers-rounded"),
    (Bug::HeartbeatsBehindData, "heartbeats-behind-data"),
    (Bug::SentSnapshotDeleted, "sent-snapshot-deleted"),
];

/// The enabled bugs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bugs {
    runtime: Vec<Bug>,
    #[cfg(feature = "bugs")]
    pub(crate) core: raft::Bugs,
}

impl Bugs {
    /// True if this bug of the runtime is enabled. Always false without the feature `bugs`.
    pub(crate) fn has(&self, bug: Bug) -> bool {
        cfg!(feature = "bugs") && self.runtime.contains(&bug)
    }

    #[cfg(feature = "bugs")]
    pub(crate) fn named(names: &[String]) -> anyhow::Result<Bugs> {
        let mut bugs = Bugs::default();
        for name in names.iter().filter(|name| *name != "none") {
            match ALL.iter().find(|(_, known)| known == name) {
                Some((bug, _)) => bugs.runtime.push(*bug),
                None => match raft::Bugs::named(name) {
                    Some(bug) => bugs.core.insert(bug),
                    None => return Err(unknown(name)),
                },
            }
        }
        Ok(bugs)
    }
}

#[cfg(feature = "bugs")]
fn unknown(name: &str) -> anyhow::Error {
    let mut names: Vec<&str> = ALL.iter().map(|(_, name)| *name).collect();
    names.extend(raft::Bugs::ALL.iter().map(|(_, name)| *name));
    anyhow::anyhow!(
        "unknown bug {name:?}; must be none, or one of {}",
        names.join(", ")
    )
}
