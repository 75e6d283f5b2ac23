//! Simulates whole clusters with crashes, lost disks, partitions, pauses and membership changes,
//! and checks the invariants of the protocol after every event.
//!
//! `ORDEAL_SEED=N` repeats one seed exactly. `ORDEAL_SEEDS=COUNT` sets the number of seeds, and
//! `ORDEAL_FROM=N` the first one.

#[cfg(feature = "bugs")]
mod bugs;
mod simulator;

use std::sync::{Mutex, OnceLock};

use simulator::bandwidth::Bandwidth;
use simulator::founding::{self, Mistake};
use simulator::narrow_links;
use simulator::{catch, run, try_run};

fn env_number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    let number = text.parse();
    Some(number.unwrap_or_else(|_| panic!("{name} must be a number, not {text:?}")))
}

/// Like `filter_map`, but on all processors. The results are in no particular order.
fn in_parallel<T, R: Send>(
    items: impl Iterator<Item = T> + Send,
    work: impl Fn(T) -> Option<R> + Sync,
) -> Vec<R> {
    let (items, results) = (Mutex::new(items), Mutex::new(Vec::new()));
    let next = || items.lock().expect("not poisoned").next();
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                for result in std::iter::from_fn(next).filter_map(&work) {
                    results.lock().expect("not poisoned").push(result);
                }
            });
        }
    });
    results.into_inner().expect("not poisoned")
}

#[test]
fn invariants_hold() {
    if let Some(seed) = env_number("ORDEAL_SEED") {
        let cluster = run(seed, &|_| {});
        let (events, digest) = (cluster.events_done, cluster.digest);
        println!("seed {seed}: {events} events, digest {digest:x}");
        return;
    }
    let seeds = env_number("ORDEAL_SEEDS").unwrap_or(500);
    let first = env_number("ORDEAL_FROM").unwrap_or(1);
    let failure = OnceLock::new();
    let until_failure = (first..first + seeds).take_while(|_| failure.get().is_none());
    let counts = in_parallel(until_failure, |seed| match try_run(seed, &|_| {}) {
        Ok(cluster) => Some([
            cluster.events_done,
            cluster.clients.succeeded() as u64,
            cluster.invariants.committed_len(),
        ]),
        Err(error) => {
            failure.get_or_init(|| (seed, error));
            None
        }
    });
    let total = |column: usize| counts.iter().map(|row| row[column]).sum::<u64>();
    let [events, operations, entries] = [0, 1, 2].map(total);
    println!(
        "{seeds} seeds from {first}: {events} events, {operations} operations, {entries} entries"
    );
    if let Some((seed, error)) = failure.get() {
        panic!(
            "seed {seed} violates an invariant: {error}\n\
             repeat with: ORDEAL_SEED={seed} cargo test -p ordeal-raft --test simulation invariants_hold"
        );
    }
}

#[test]
fn invariants_hold_from_a_founding_to_a_recovery() {
    let (first, count) = (
        env_number("ORDEAL_FROM").unwrap_or(1),
        env_number("ORDEAL_SEEDS").unwrap_or(500),
    );
    let seeds = env_number("ORDEAL_SEED").map_or(first..first + count, |it| it..it + 1);
    let failures = in_parallel(seeds, |seed| {
        Some((seed, catch(|| founding::run(seed, None)).err()?))
    });
    assert!(failures.is_empty(), "seeds and violations: {failures:#?}");
}

#[test]
fn a_second_founding_and_a_merger_of_two_histories_are_detected() {
    for mistake in [Mistake::EmptiedDiskFounds, Mistake::OldDataJoins] {
        let mut errors =
            (1..=50).filter_map(|seed| catch(|| founding::run(seed, Some(mistake))).err());
        assert!(
            errors
                .any(|it| it.starts_with("[log matching]")
                    || it.starts_with("[state machine safety]")),
            "{mistake:?}"
        );
    }
}

#[test]
fn invariants_hold_with_large_entries_and_slow_snapshots() {
    let adjust = |setup: &mut simulator::setup::Setup| {
        setup.padding_max = 4_000;
        setup.keeps_needed_entries = true;
        setup.bandwidth = Some(Bandwidth {
            bytes_per_second: 200_000,
            snapshot_bytes: 50_000,
            has_one_queue: false,
        });
    };
    let failures = in_parallel(1..=100, |seed| Some((seed, try_run(seed, &adjust).err()?)));
    assert!(failures.is_empty(), "seeds and violations: {failures:#?}");
}

#[test]
fn large_entries_cost_the_leadership_only_if_heartbeats_wait_behind_them() {
    for seed in 1..=20 {
        narrow_links::write_large_entries(seed, None);
    }
    let mistake = Some(narrow_links::Mistake::HeartbeatsBehindEntries);
    let error = catch(|| narrow_links::write_large_entries(1, mistake)).unwrap_err();
    assert!(error.starts_with("[the leader stays]"), "{error}");
}

#[test]
fn a_follower_catches_up_during_writes_only_if_the_leader_keeps_its_entries() {
    for seed in 1..=20 {
        narrow_links::catch_up_during_writes(seed, None);
    }
    let mistake = Some(narrow_links::Mistake::NeededEntriesCompacted);
    let error = catch(|| narrow_links::catch_up_during_writes(1, mistake)).unwrap_err();
    assert!(error.starts_with("[followers catch up]"), "{error}");
}

#[test]
fn a_seed_repeats_exactly() {
    for seed in 1..4 {
        let (first, second) = (run(seed, &|_| {}), run(seed, &|_| {}));
        assert_eq!(first.digest, second.digest, "seed {seed}");
        assert_eq!(first.clients.history, second.clients.history, "seed {seed}");
    }
}

/// The simulation finds a bug in the state machine, not only in the protocol.
#[test]
fn sessions_missing_from_snapshots_are_detected() {
    let adjust = |setup: &mut simulator::setup::Setup| {
        setup.snapshots_lack_sessions = true;
        setup.snapshot_interval = 10;
    };
    let mut errors = (1..=100).filter_map(|seed| try_run(seed, &adjust).err());
    let error = errors.next().expect("one of 100 seeds detects it");
    assert!(error.starts_with("[requests are executed once]"), "{error}");
}
