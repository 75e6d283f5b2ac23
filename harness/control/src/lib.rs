//! Clusters, and control of their hosts over SSH.
//!
//! The lowest layer of the harness. It finds hosts and runs commands on them; it does not depend on
//! the system under test.
//!
//! This crate is internal to `ordeal`: any release may change its API.

pub mod cluster;
pub mod digest;
pub mod jinja;
pub mod journal;
pub mod memory;
pub mod names;
pub mod operator_log;
pub mod packages;
pub mod programs;
mod remote;
pub mod runtime;
pub mod secrets;
pub mod signals;
pub mod stderr;
pub mod user_state;
pub mod wall_clock;

pub use remote::{
    Call, Channel, ConnectProblem, Control, ControlError, Output, Session, daemon, lock, route,
    starts,
};

/// The seed of a random test: `ORDEAL_SEED`, or a new one.
#[cfg(test)]
fn test_seed() -> u64 {
    let given = std::env::var("ORDEAL_SEED").ok();
    let seed = given.and_then(|seed| seed.parse().ok());
    let seed =
        seed.unwrap_or_else(|| std::env::var_os("ORDEAL_LONG").map_or(1, |_| rand::random()));
    println!("ORDEAL_SEED={seed}");
    seed
}
