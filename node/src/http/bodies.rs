//! Makes large requests take turns, so that a burst of them neither fills the memory nor the queues of the engine.
//!
//! A request that has to wait is not read any further, so TCP holds its client back.

use tokio::sync::{Semaphore, SemaphorePermit};

/// The start of each body is not counted, so that large requests cannot keep small ones out.
pub(super) const UNCOUNTED_LEN: usize = 4 << 10;

/// Memory for the bodies of all requests together.
const MEMORY_LEN: usize = 64 << 20;

/// This much of it is only for bodies that claim all their memory at once. Otherwise halves of bodies could fill it, and each
/// would wait for the others.
const RESERVE_LEN: usize = MEMORY_LEN / 2;

/// Size of the bodies that are executed at a time. More would not go faster, and each small write would wait behind them.
const EXECUTING_LEN: usize = 16 << 20;

/// What the bodies of all connections share.
#[derive(Debug)]
pub(super) struct Bodies {
    memory: Semaphore,
    executing: Semaphore,
}

impl Bodies {
    pub(super) fn new() -> Bodies {
        Bodies {
            memory: Semaphore::new(MEMORY_LEN),
            executing: Semaphore::new(EXECUTING_LEN),
        }
    }

    pub(super) fn admission(&self) -> Admission<'_> {
        Admission {
            bodies: self,
            memory: None,
            executing: None,
            has_queued: false,
        }
    }
}

/// The share of one request, until this is dropped.
#[derive(Debug)]
pub(super) struct Admission<'a> {
    bodies: &'a Bodies,
    memory: Option<SemaphorePermit<'a>>,
    executing: Option<SemaphorePermit<'a>>,
    /// True if memory was scarce, so that the body may have had to wait.
    pub(super) has_queued: bool,
}

impl Admission<'_> {
    /// Waits until there is memory for the `received_len` bytes so far, of a body with at most `whole_len`.
    ///
    /// While memory is plentiful, only data that has arrived counts. So a client cannot take it by announcing long bodies.
    pub(super) async fn receive(&mut self, received_len: usize, whole_len: usize) {
        let held_len = self.memory.as_ref().map_or(0, SemaphorePermit::num_permits);
        let missing = |len: usize| len.saturating_sub(UNCOUNTED_LEN + held_len);
        if missing(received_len) == 0 {
            return;
        }

        let memory = &self.bodies.memory;
        let is_plentiful = memory.available_permits() >= RESERVE_LEN + missing(received_len);
        let wanted_len = missing(if is_plentiful {
            received_len
        } else {
            whole_len
        });
        self.has_queued |= !is_plentiful;
        let permit = acquire(memory, wanted_len).await;
        match &mut self.memory {
            Some(held) => held.merge(permit),
            None => self.memory = Some(permit),
        }
    }

    /// Waits until it is the turn of a complete body.
    pub(super) async fn execute(&mut self, len: usize) {
        if len > UNCOUNTED_LEN {
            self.executing = Some(acquire(&self.bodies.executing, len).await);
        }
    }

    pub(super) fn release(&mut self) {
        self.memory = None;
    }
}

async fn acquire(semaphore: &Semaphore, len: usize) -> SemaphorePermit<'_> {
    let permits = u32::try_from(len).expect("a body fits into a segment of the log");
    let permit = semaphore.acquire_many(permits).await;
    permit.expect("it is never closed")
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::future::join_all;

    use super::*;

    const BODY_LEN: usize = 1 << 20;
    const PIECE_LEN: usize = 64 << 10;

    #[tokio::test]
    async fn bodies_that_arrive_side_by_side_and_exceed_the_memory_are_all_executed() {
        let bodies = Bodies::new();
        let uploads = (0..8 * MEMORY_LEN / BODY_LEN).map(async |_| {
            let mut admission = bodies.admission();
            for received_len in (PIECE_LEN..=BODY_LEN).step_by(PIECE_LEN) {
                admission.receive(received_len, BODY_LEN).await;
                tokio::task::yield_now().await;
            }
            admission.execute(BODY_LEN).await;
            tokio::task::yield_now().await;
        });

        let patience = std::time::Duration::from_secs(60);
        let all = tokio::time::timeout(patience, join_all(uploads)).await;
        all.expect("no body waits for good");
        assert_eq!(bodies.memory.available_permits(), MEMORY_LEN);
    }

    #[tokio::test]
    async fn a_small_body_passes_while_large_ones_wait() {
        let bodies = Bodies::new();
        let mut largest = bodies.admission();
        largest.receive(MEMORY_LEN, MEMORY_LEN).await;
        largest.execute(EXECUTING_LEN).await;

        let passes = |len| {
            let mut admission = bodies.admission();
            let is_received = admission.receive(len, len).now_or_never().is_some();
            (is_received, admission.execute(len).now_or_never().is_some())
        };
        assert_eq!(passes(UNCOUNTED_LEN), (true, true));
        assert_eq!(passes(BODY_LEN), (false, false));
    }

    #[tokio::test]
    async fn a_body_that_is_only_announced_takes_no_memory() {
        let bodies = Bodies::new();
        let mut admission = bodies.admission();
        admission.receive(UNCOUNTED_LEN + 1, BODY_LEN).await;
        assert_eq!(bodies.memory.available_permits(), MEMORY_LEN - 1);
    }
}
