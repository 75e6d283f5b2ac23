//! The clocks of hosts.

use ordeal_agent::requests::facts::ReadClock;
use ordeal_control::{Session, wall_clock};

/// How far the host's clock is ahead of ours, in milliseconds. The error is at most half of the time
/// that the request took.
pub(crate) async fn clock_offset_ms(session: &Session) -> Option<f64> {
    let now_ms = || wall_clock::unix_ns() as f64 / 1e6;
    let before = now_ms();
    let theirs = session.ask(ReadClock).await.ok()?.as_secs_f64() * 1e3;
    Some(theirs - f64::midpoint(before, now_ms()))
}
