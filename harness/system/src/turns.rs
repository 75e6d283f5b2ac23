//! Runs busy clients in lockstep.
//!
//! An operation passes through templates, HTTP, the kernel and the recorder. Together, their code does
//! not fit the processor's caches. If all clients that are ready take one step before any takes the next,
//! the harness is much faster. A client that is alone does not wait.

use std::future::poll_fn;
use std::task::Poll;

/// Continues after the other tasks that are ready. Unlike tokio's `yield_now`, does not poll for I/O.
pub async fn next_turn() {
    let mut has_yielded = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
