//! Simulates whole clusters with crashes, lost disks, partitions, pauses and membership changes,
//! and checks the invariants of the protocol after every event.
//!
//! `ORDEAL_SEED=N` repeats one seed exactly. `ORDEAL_SEEDS=COUNT` runs another number of seeds, and
//! `ORDEAL_FROM=N` starts at another one.

#[cfg(feature = "bugs")]
mod bugs;
mod simulator;

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use simulator::{run, try_run};

fn env_number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    let number = text.parse();
    Some(number.unwrap_or_else(|_| panic!("{name} must be a number, not {text:?}")))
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
    let next = AtomicU64::new(first);
    let failure = Mutex::new(None);
    let (events, operations, entries) = (AtomicU64::new(0), AtomicU64::new(0), AtomicU64::new(0));
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= first + seeds || failure.lock().expect("not poisoned").is_some() {
                        return;
                    }
                    match try_run(seed, &|_| {}) {
                        Ok(cluster) => {
                            events.fetch_add(cluster.events_done, Ordering::Relaxed);
                            operations
                                .fetch_add(cluster.clients.succeeded() as u64, Ordering::Relaxed);
                            entries
                                .fetch_add(cluster.invariants.committed_len(), Ordering::Relaxed);
                        }
                        Err(error) => {
                            *failure.lock().expect("not poisoned") = Some((seed, error));
                        }
                    }
                }
            });
        }
    });
    println!(
        "{seeds} seeds from {first}: {events:?} events, {operations:?} operations, {entries:?} entries"
    );
    if let Some((seed, error)) = failure.into_inner().expect("not poisoned") {
        panic!(
            "seed {seed} violates an invariant: {error}\n\
             repeat with: ORDEAL_SEED={seed} cargo test -p ordeal-raft --test simulation invariants_hold"
        );
    }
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
