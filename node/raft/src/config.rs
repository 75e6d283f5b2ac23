//! Node configuration.

use thiserror::Error;

use crate::entry::{Configuration, Index, NodeId, Term};

/// A node's election priority. Ordered from highest to lowest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Campaigns as soon as its election timeout expires.
    #[default]
    Normal,
    /// Waits longer than any normal node before its first campaign, so it leads only when no
    /// normal node can.
    Low,
    /// Campaigns only on request: by [`Raft::campaign`](crate::Raft::campaign) or when a leader
    /// transfers leadership to it. The one exception keeps the group alive: if it must refuse the
    /// candidates again and again because their logs are shorter, it is elected as a
    /// [stand-in](crate::Raft::is_stand_in).
    Never,
}

/// Configuration of one node. Durations are counted in ticks; the caller decides how long a tick
/// is.
///
/// # Examples
///
/// ```
/// use raft::{Config, Configuration};
///
/// let config = Config {
///     seed: 42,
///     lease_drift_percent: Some(10),
///     ..Config::new(1, Configuration::of_voters([1, 2, 3]))
/// };
/// ```
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent switches")]
pub struct Config {
    /// This node's id; at least 1.
    pub id: NodeId,
    /// The initial members of the cluster, identical on each of them. Ignored if anything was
    /// restored from disk. Empty for a node that waits to be added to an existing cluster.
    pub configuration: Configuration,
    /// Seed of the random number generator. Must differ between nodes and between restarts.
    pub seed: u64,

    /// Minimum election timeout, greater than `heartbeat_ticks`. A node that heard from a leader
    /// within this time votes for nobody else. Must be equal on all nodes if leases are used.
    pub election_ticks_min: u32,
    /// Maximum election timeout.
    pub election_ticks_max: u32,
    /// Interval between heartbeats; about a tenth of the election timeout.
    pub heartbeat_ticks: u32,
    /// Hold a pre-vote before each election, so that an isolated node does not raise its term.
    pub pre_vote: bool,
    /// A leader that hears from no quorum steps down, and a follower that hears from a leader votes
    /// for nobody else.
    pub check_quorum: bool,
    /// This node's election priority.
    pub priority: Priority,
    /// Enables lease reads. The value is the greatest difference in speed between the clocks of any
    /// two nodes, in percent. Requires `check_quorum`.
    pub lease_drift_percent: Option<u32>,
    /// Puts the group to sleep after this many ticks without work. `None`: never.
    pub sleep_after_ticks: Option<u32>,

    /// Send all entries proposed between two calls of [`ready`](crate::Raft::ready) in one message.
    /// Off: one message per entry.
    pub batching: bool,
    /// Send further entries to a peer before it has acknowledged the previous ones. Off: one
    /// message at a time.
    pub pipelining: bool,
    /// Send entries while the leader still writes them to its own disk. Off: write first.
    pub parallel_append: bool,
    /// Hand out committed entries while earlier ones are still being applied. Off: one batch at a
    /// time.
    pub asynchronous_apply: bool,

    /// Maximum size of the entries in one message. A single larger entry is still sent.
    pub max_batch_bytes: usize,
    /// Maximum number of unacknowledged messages per peer.
    pub inflight_max: usize,
    /// Maximum size of the unacknowledged entries per peer.
    pub inflight_max_bytes: usize,
    /// Maximum size of the entries in one [`Ready::apply`](crate::Ready::apply). A single larger
    /// entry is still handed out.
    pub apply_max_bytes: usize,
    /// Maximum size of the entries handed out but not yet applied.
    pub apply_inflight_max_bytes: usize,
    /// Proposals are refused while the uncommitted entries are larger than this.
    pub uncommitted_max_bytes: usize,
    /// Reads are refused while this many are pending.
    pub reads_max: usize,
    /// A learner that lacks more committed entries than this cannot be promoted.
    pub promote_lag_max: Index,

    /// Historic bugs to switch on.
    #[cfg(feature = "bugs")]
    pub bugs: crate::Bugs,
}

impl Config {
    /// The default configuration: all safety features and optimisations on, timeouts for ticks of
    /// about 10 ms, no lease reads.
    pub fn new(id: NodeId, configuration: Configuration) -> Config {
        Config {
            id,
            configuration,
            seed: id,
            election_ticks_min: 50,
            election_ticks_max: 100,
            heartbeat_ticks: 5,
            pre_vote: true,
            check_quorum: true,
            priority: Priority::Normal,
            lease_drift_percent: None,
            sleep_after_ticks: None,
            batching: true,
            pipelining: true,
            parallel_append: true,
            asynchronous_apply: true,
            max_batch_bytes: 1 << 20,
            inflight_max: 64,
            inflight_max_bytes: 16 << 20,
            apply_max_bytes: 1 << 20,
            apply_inflight_max_bytes: 8 << 20,
            uncommitted_max_bytes: 64 << 20,
            reads_max: 1 << 16,
            promote_lag_max: 1_000,
            #[cfg(feature = "bugs")]
            bugs: crate::Bugs::default(),
        }
    }

    /// How long a lease lasts, counted from the moment its heartbeats were sent.
    ///
    /// A follower keeps its promise for `election_ticks_min` ticks. Two ticks are subtracted
    /// because both ends of the interval can fall anywhere within a tick; the rest is reduced by
    /// the permitted clock drift.
    pub(crate) fn lease_ticks(&self) -> Option<u64> {
        let drift = u64::from(self.lease_drift_percent?);
        Some(u64::from(self.election_ticks_min).saturating_sub(2) * 100 / (100 + drift))
    }

    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        if self.id == 0 {
            return Err(ConfigError::ZeroId);
        }
        check_ticks(
            self.heartbeat_ticks,
            self.election_ticks_min,
            self.election_ticks_max,
        )?;
        if self.lease_drift_percent.is_some() && !self.check_quorum {
            return Err(ConfigError::LeaseWithoutCheckQuorum);
        }
        if self.configuration.is_joint() {
            return Err(ConfigError::InitiallyJoint);
        }
        Ok(())
    }
}

pub(crate) fn check_ticks(heartbeat: u32, min: u32, max: u32) -> Result<(), ConfigError> {
    if heartbeat == 0 || heartbeat >= min || min >= max {
        return Err(ConfigError::InvalidTicks {
            heartbeat,
            min,
            max,
        });
    }
    Ok(())
}

/// Why a node cannot start, or cannot change its timeouts.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// Node ids start at 1.
    #[error("invalid node id 0: ids start at 1")]
    ZeroId,
    /// The heartbeat interval and the election timeouts are not in ascending order.
    #[error(
        "invalid timeouts: need 0 < heartbeat ({heartbeat}) < minimum election timeout ({min}) < \
         maximum election timeout ({max}), in ticks"
    )]
    InvalidTicks {
        /// Heartbeat interval.
        heartbeat: u32,
        /// Minimum election timeout.
        min: u32,
        /// Maximum election timeout.
        max: u32,
    },
    /// Timeouts may change while a node runs, but other nodes' leases rely on the minimum election
    /// timeout that it started with.
    #[error(
        "the minimum election timeout cannot be lowered to {min} ticks: the node started with \
         {initial}"
    )]
    BelowInitialTimeout {
        /// The requested minimum election timeout.
        min: u32,
        /// The minimum election timeout that the node started with.
        initial: u32,
    },
    /// Lease reads are safe only if followers do not vote while they hear from a leader.
    #[error("lease reads require check_quorum")]
    LeaseWithoutCheckQuorum,
    /// A cluster cannot start in a joint configuration.
    #[error("the initial configuration must not be joint")]
    InitiallyJoint,
    /// A message with a wrong term, or a damaged disk, has left the node in a term that no cluster
    /// reaches.
    #[error("invalid restored term {term}")]
    ImpossibleTerm {
        /// The term.
        term: Term,
    },
    /// The restored entries are not contiguous, or do not follow the snapshot.
    #[error("entry {index} is missing from the restored log")]
    MissingEntry {
        /// Index of the missing entry.
        index: Index,
    },
}
