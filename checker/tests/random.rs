//! The seed and the length of random tests, for unit tests too.

/// The seed: `ORDEAL_SEED`, or a new one. It is printed, so that a failure can be repeated.
pub(crate) fn seed() -> u64 {
    let seed = variable("ORDEAL_SEED").unwrap_or_else(rand::random);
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
