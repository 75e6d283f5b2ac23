//! Converts large requests and answers on other threads.
//!
//! The handlers share their thread with the engine. A few dozen conversions of megabytes in a row
//! would delay its heartbeats by an election timeout, and every other client too.

use tokio::sync::Semaphore;

/// Up to this length, a conversion takes less time than a few changes of the thread.
pub(super) const INLINE_LEN_MAX: usize = 32 << 10;

/// More threads would take the processors from the engine.
static THREADS: Semaphore = Semaphore::const_new(2);

/// Does work whose cost grows with `len`, on another thread if that is large.
pub(super) async fn if_large<T: Send + 'static>(
    len: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    if len <= INLINE_LEN_MAX {
        work()
    } else {
        // Boxed to keep the futures of small requests small.
        Box::pin(always(work)).await
    }
}

pub(super) async fn always<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let permit = THREADS.acquire().await.expect("it is never closed");
    let task = tokio::task::spawn_blocking(move || {
        // The work goes on if the client disconnects.
        let _permit = permit;
        work()
    });
    task.await.expect("a conversion does not panic")
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn small_work_is_done_while_large_work_is_in_progress() {
        let (sender, receiver) = mpsc::channel();
        let large = if_large(INLINE_LEN_MAX + 1, move || {
            receiver.recv_timeout(std::time::Duration::from_secs(30))
        });
        let small = if_large(INLINE_LEN_MAX, move || sender.send("done"));
        let (large_result, small_result) = futures::future::join(large, small).await;
        assert_eq!((large_result, small_result), (Ok("done"), Ok(())));
    }
}
