//! Tests the simulation itself: it must detect each known bug, and be able to detect a violation of
//! each invariant.

use raft::{Bug, Bugs};

use crate::in_parallel;
use crate::simulator::setup::Setup;
use crate::simulator::try_run;

/// A bug must be detected within this many seeds.
const SEEDS: u64 = 1_000;

/// Makes the conditions that reveal the bug more likely.
fn adjust(bug: Bug, setup: &mut Setup) {
    let faults = &mut setup.faults;
    match bug {
        Bug::LeaseForever => {
            // Long pauses, after which the leader does not receive the ticks that it missed.
            faults.pause = 40;
            setup.catches_up = false;
            enable_leases(setup);
        }
        Bug::LeaseInTransfer => {
            faults.transfer = 60;
            faults.network_quality = 30;
            enable_leases(setup);
        }
        Bug::LearnerCounts => setup.learners = 2,
        Bug::CommitUnverified | Bug::MatchOverReported | Bug::CommitOldTerm => {
            setup.config.max_batch_bytes = 1;
            (faults.crash, faults.partition, faults.heal) = (40, 30, 15);
        }
        Bug::ChangeBeforeCommit | Bug::ConfigurationKept => {
            faults.interval_max_us = 60_000;
            (faults.membership, faults.crash, faults.partition) = (100, 20, 20);
        }
        Bug::ReadRoundConfused => {
            // A leader is deposed and elected again while its old heartbeats are still in flight.
            (setup.voters, setup.learners) = (3, 0);
            setup.config.check_quorum = false;
            setup.config.lease_drift_percent = None;
            faults.interval_max_us = 100_000;
            (faults.membership, faults.wipe, faults.crash) = (0, 0, 0);
            (faults.transfer, faults.network_quality, faults.pause) = (150, 30, 0);
            faults.full_disk = 0;
            faults.campaign = 30;
        }
        Bug::SnapshotConfigurationDropped => {
            setup.snapshot_interval = 10;
            (faults.partition, faults.membership) = (30, 60);
        }
        Bug::LostDiskBelieved => {
            (faults.wipe, faults.readmit) = (60, 0);
        }
        Bug::WipedVotes => {
            (setup.voters, setup.learners) = (3, 0);
            setup.config.check_quorum = false;
            setup.config.lease_drift_percent = None;
            faults.interval_max_us = 100_000;
            (faults.wipe, faults.readmit, faults.membership) = (60, 30, 0);
            (faults.crash, faults.partition) = (40, 20);
        }
        Bug::StaleAckEndsProbe => {
            // Many small messages on a network that reorders them.
            (setup.config.batching, setup.config.pipelining) = (false, true);
            setup.config.inflight_max = 64;
            setup.config.inflight_max_bytes = 1 << 20;
            faults.network_quality = 40;
        }
        _ => {}
    }
}

fn enable_leases(setup: &mut Setup) {
    setup.config.check_quorum = true;
    setup.config.lease_drift_percent = Some(setup.drift_percent as u32);
}

/// The first seed in which the bug violates an invariant, and the name of that invariant. With
/// `only`, no other invariant is checked.
fn detect(bug: Bug, only: Option<&'static str>) -> Option<(u64, String)> {
    let adjust = |setup: &mut Setup| {
        adjust(bug, setup);
        setup.config.bugs.insert(bug);
        setup.only = only;
    };
    let violation = |seed| Some((seed, invariant_name(&try_run(seed, &adjust).err()?)));
    (1..=SEEDS)
        .filter_map(violation)
        .find(|(_, name)| only.is_none_or(|only| name == only))
}

/// The name in brackets, or the whole message if an assertion of the crate itself has failed.
fn invariant_name(error: &str) -> String {
    let name = error
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'));
    name.map_or(error, |(name, _)| name).to_owned()
}

/// Fails with the names of all cases that [`detect`] misses.
fn assert_detected(cases: &[(&str, Bug, Option<&'static str>)]) {
    let missed = in_parallel(cases.iter(), |&(name, bug, only)| {
        let Some((seed, invariant)) = detect(bug, only) else {
            return Some(name);
        };
        let control = try_run(seed, &|setup| adjust(bug, setup)).err();
        assert_eq!(control, None, "seed {seed} fails even without {bug:?}");
        println!("seed {seed:3}: {bug:?} violates [{invariant}]");
        None
    });
    assert!(missed.is_empty(), "missed in {SEEDS} seeds: {missed:?}");
}

#[test]
fn every_bug_is_detected() {
    let mut cases = Bugs::ALL.map(|(bug, name)| (name, bug, None)).to_vec();
    if let Ok(only) = std::env::var("ORDEAL_BUG") {
        cases.retain(|(name, ..)| *name == only);
        assert!(!cases.is_empty(), "unknown bug {only}");
    }
    assert_detected(&cases);
}

/// Each invariant, and a bug that violates it.
const INVARIANTS: [(&str, Bug); 23] = [
    ("one vote per term", Bug::VoteErased),
    ("election safety", Bug::QuorumMiscounted),
    ("leader completeness", Bug::VoteAnyLog),
    ("log matching", Bug::QuorumMiscounted),
    ("state machine safety", Bug::CommitUnverified),
    ("equal state machines", Bug::CommitUnverified),
    ("durable on a quorum", Bug::AckBeforeFsync),
    ("only committed entries are applied", Bug::ApplyUncommitted),
    ("stale reads return past values", Bug::CommitUnverified),
    ("committed in order", Bug::ApplyUncommitted),
    ("refused proposals have no effect", Bug::RefusedYetProposed),
    ("one membership change at a time", Bug::ChangesOverlap),
    ("majorities overlap", Bug::JointSkipped),
    (
        "configuration of the snapshot",
        Bug::SnapshotConfigurationDropped,
    ),
    ("configuration of the log", Bug::ConfigurationKept),
    (
        "leaders commit entries of their own term",
        Bug::CommitOldTerm,
    ),
    (
        "leaders commit before they change members",
        Bug::ChangeBeforeCommit,
    ),
    ("linearizable", Bug::StaleReads),
    ("reads wait for their index", Bug::ReadBeforeApply),
    ("terms increase", Bug::TermNotPersisted),
    ("commit index increases", Bug::CommitGoesBack),
    ("progress", Bug::NeverRevived),
    ("messages do not multiply", Bug::StaleAckEndsProbe),
];

#[test]
fn every_invariant_can_be_violated() {
    assert_detected(&INVARIANTS.map(|(name, bug)| (name, bug, Some(name))));
}
