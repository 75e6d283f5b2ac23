//! Ends a check that overruns its time budget.
//!
//! The engines stop at the deadline, and keep what they have found. But a pass over millions of operations does not look at the
//! clock, and neither does a read from a pipe that stays silent.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use anyhow::Context as _;

use crate::cli::Exit;

/// The share of the budget that the engines get for their report. With the exit, it stays below a tenth.
const GRACE_SHARE: u32 = 16;
const GRACE_MIN: Duration = Duration::from_millis(60);

/// Returns the result of the work. If that takes too long, exits with the code that `give_up` returns.
pub(super) fn within<T>(
    budget: Duration,
    work: impl FnOnce() -> anyhow::Result<T>,
    give_up: impl FnOnce() -> Exit + Send,
) -> anyhow::Result<T> {
    let limit = budget.saturating_add(GRACE_MIN.max(budget / GRACE_SHARE));

    // The scope waits for the timer, so a result that arrives while it gives up is not printed too.
    thread::scope(|scope| {
        let (_working, ended) = channel::<()>();
        let timer = move || {
            if ended.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
                std::process::exit(give_up() as i32);
            }
        };
        thread::Builder::new()
            .spawn_scoped(scope, timer)
            .context("cannot start the timer for --budget")?;
        work()
    })
}
