//! The random properties of a simulated cluster that do not change while it runs.

use raft::{Config, Configuration, Priority};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::bandwidth::Bandwidth;
use super::faults::FaultWeights;
use super::network::pick;

#[derive(Clone, Debug)]
pub(crate) struct Setup {
    /// The number of initial voters.
    pub(crate) voters: u64,
    /// The number of initial learners.
    pub(crate) learners: u64,
    /// The configuration of all nodes, apart from id, seed and initial members.
    pub(crate) config: Config,
    /// The maximum duration of a sync.
    pub(crate) sync_max_us: u64,
    /// The maximum time to apply a batch of entries.
    pub(crate) apply_max_us: u64,
    /// The greatest difference in speed between two clocks.
    pub(crate) drift_percent: u64,
    /// The number of entries between two snapshots.
    pub(crate) snapshot_interval: u64,
    /// A leader compacts no entries that its followers still need. Safety must not depend on it.
    pub(crate) keeps_needed_entries: bool,
    /// `None` if size costs no time.
    pub(crate) bandwidth: Option<Bandwidth>,
    /// Commands are padded with less than this many bytes.
    pub(crate) padding_max: usize,
    pub(crate) faults: FaultWeights,
    /// After a pause, a node catches up on the ticks that it missed. Otherwise it invalidates its
    /// lease.
    pub(crate) catches_up: bool,
    /// Check this invariant only, to see it violated.
    pub(crate) only: Option<&'static str>,
    /// A deliberate bug in the state machine: snapshots do not contain the sessions.
    pub(crate) snapshots_lack_sessions: bool,
}

impl Setup {
    pub(crate) fn random(rng: &mut ChaCha8Rng) -> Setup {
        let voters = *pick(rng, &[3, 3, 5, 5, 7]);
        let learners = *pick(rng, &[0, 0, 1, 2]);
        let mut config = Config::new(1, Configuration::default());
        config.election_ticks_min = 20;
        config.election_ticks_max = 40;
        config.heartbeat_ticks = 4;
        config.check_quorum = rng.random_range(0..4) != 0;
        config.pre_vote = rng.random_range(0..4) != 0;
        config.batching = rng.random_range(0..4) != 0;
        config.pipelining = rng.random_range(0..4) != 0;
        config.parallel_append = rng.random_range(0..4) != 0;
        config.asynchronous_apply = rng.random_range(0..4) != 0;
        config.max_batch_bytes = *pick(rng, &[1, 300, 1 << 20]);
        config.inflight_max = *pick(rng, &[1, 4, 64]);
        config.inflight_max_bytes = *pick(rng, &[400, 1 << 20]);
        config.apply_max_bytes = *pick(rng, &[1, 500, 1 << 20]);
        config.apply_inflight_max_bytes = *pick(rng, &[1, 1_000, 1 << 20]);
        config.uncommitted_max_bytes = *pick(rng, &[2_000, 1 << 20]);
        config.priority = *pick(rng, &[Priority::Normal, Priority::Normal, Priority::Low]);
        config.sleep_after_ticks = *pick(rng, &[None, None, Some(10)]);
        let drift_percent = *pick(rng, &[0, 5, 20]);
        if config.check_quorum && rng.random_range(0..2) == 0 {
            config.lease_drift_percent = Some(drift_percent as u32);
        }
        Setup {
            voters,
            learners,
            config,
            sync_max_us: *pick(rng, &[200, 2_000, 20_000]),
            apply_max_us: *pick(rng, &[10, 500, 20_000]),
            drift_percent,
            snapshot_interval: *pick(rng, &[10, 50, 1_000]),
            keeps_needed_entries: false,
            bandwidth: None,
            padding_max: 200,
            faults: FaultWeights::default(),
            catches_up: rng.random_range(0..2) == 0,
            only: None,
            snapshots_lack_sessions: false,
        }
    }
}
