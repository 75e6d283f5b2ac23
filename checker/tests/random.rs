//! The seed and the length of random tests, for unit tests too.

/// The seed: `ORDEAL_SEED`, or else a fixed one, or a new one with `ORDEAL_LONG`. It is printed, so that a failure can be repeated.
pub(crate) fn seed() -> u64 {
    let seed = variable("ORDEAL_SEED")
        .unwrap_or_else(|| variable("ORDEAL_LONG").map_or(0, |_| rand::random()));
    println!("ORDEAL_SEED={seed}");
    seed
}

/// The number of histories to draw: `ORDEAL_ROUNDS`, or the given default.
pub(crate) fn rounds(default: u64) -> u64 {
    variable("ORDEAL_ROUNDS").unwrap_or(default)
}

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}
