//! Client connections: timeouts, memory limits and eviction.
//!
//! A node accepts a limited number of connections. Clients that open many and never complete a
//! request must not keep the others out, although all clients may share one address. So whenever
//! all slots are taken, a connection that waits for its client is closed: first those that never
//! sent a complete request, starting with the address that has the most, and then the one that has
//! been idle the longest. Connections with a request in progress are never closed.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::AbortHandle;

use super::bodies::{Admission, Bodies};

/// A connection without a request for this long is closed.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// A connection is closed if its client has not read any answer that counts against the memory
/// limit for this long.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// Replaces [`ANSWER_TIMEOUT`] while little memory is left for answers.
const ANSWER_TIMEOUT_LOW_MEMORY: Duration = Duration::from_secs(2);
/// Memory for the counted answers of all connections together, in KiB.
const ANSWERS_KIB_MAX: u32 = 256 << 10;
/// Shorter answers are not counted. A connection can have 200 of them at a time.
const COUNTED_ANSWER_LEN: usize = 1 << 10;

/// All open connections.
#[derive(Debug)]
pub(super) struct Connections {
    slots: Arc<Semaphore>,
    slots_max: usize,
    open: Mutex<Vec<Arc<Connection>>>,
    answers: Arc<Semaphore>,
    bodies: Arc<Bodies>,
    /// Maximum time from the first byte of a request to its last.
    request_timeout: Duration,
}

/// A permit for one open connection.
pub(super) type Slot = OwnedSemaphorePermit;

#[derive(Debug)]
pub(crate) struct Connection {
    address: IpAddr,
    opened: Instant,
    task: OnceLock<AbortHandle>,
    /// Number of complete requests that are being executed.
    executing: AtomicU32,
    has_sent_request: AtomicBool,
    /// True if part of a request has arrived.
    is_receiving: AtomicBool,
    /// When the node began to wait for the client, in milliseconds since `opened`.
    waiting_since_ms: AtomicU64,
    /// Number of counted answers that the client has not read yet.
    unread: AtomicU32,
    /// When the client last finished reading one, or the first was queued, in milliseconds since
    /// `opened`.
    read_at_ms: AtomicU64,
    answers: Arc<Semaphore>,
    bodies: Arc<Bodies>,
}

impl Connections {
    pub(super) fn new(slots: usize, request_timeout: Duration) -> Connections {
        Connections {
            slots: Arc::new(Semaphore::new(slots)),
            slots_max: slots,
            open: Mutex::default(),
            answers: Arc::new(Semaphore::new(ANSWERS_KIB_MAX as usize)),
            bodies: Arc::new(Bodies::new()),
            request_timeout,
        }
    }

    /// Returns a slot for a new connection, and closes others if necessary.
    pub(super) async fn slot(&self) -> Slot {
        /// By then, busy connections may have become idle and can be closed.
        const RETRY: Duration = Duration::from_millis(20);
        loop {
            if self.slots.available_permits() == 0 {
                self.make_room();
            }
            let slot = Arc::clone(&self.slots).acquire_owned();
            if let Ok(slot) = tokio::time::timeout(RETRY, slot).await {
                return slot.expect("never closed");
            }
        }
    }

    /// Waits until no connection is open.
    pub(super) async fn all_closed(&self) {
        let _slots = self.slots.acquire_many(self.slots_max as u32).await;
    }

    pub(super) fn open(&self, address: IpAddr) -> Arc<Connection> {
        let connection = Arc::new(Connection {
            address,
            opened: Instant::now(),
            task: OnceLock::new(),
            executing: AtomicU32::new(0),
            has_sent_request: AtomicBool::new(false),
            is_receiving: AtomicBool::new(false),
            waiting_since_ms: AtomicU64::new(0),
            unread: AtomicU32::new(0),
            read_at_ms: AtomicU64::new(0),
            answers: Arc::clone(&self.answers),
            bodies: Arc::clone(&self.bodies),
        });
        self.open.lock().push(Arc::clone(&connection));
        connection
    }

    /// Closes the connections whose clients have exceeded a time limit.
    pub(super) fn close_overdue(&self) {
        let now = Instant::now();
        let is_memory_low = self.answers.available_permits() < ANSWERS_KIB_MAX as usize / 4;
        let answer_timeout = if is_memory_low {
            ANSWER_TIMEOUT_LOW_MEMORY
        } else {
            ANSWER_TIMEOUT
        };
        let mut open = self.open.lock();
        open.retain(|connection| !connection.is_closed());
        for connection in &*open {
            let (waiting, limit) = if connection.unread.load(Relaxed) > 0 {
                (
                    Some(connection.since(now, &connection.read_at_ms)),
                    answer_timeout,
                )
            } else if connection.is_receiving.load(Relaxed) {
                (connection.waiting_for(now), self.request_timeout)
            } else {
                (connection.waiting_for(now), IDLE_TIMEOUT)
            };
            if waiting.is_some_and(|waiting| waiting > limit) {
                connection.close();
            }
        }
    }

    /// Closes connections that wait for their clients.
    pub(super) fn make_room(&self) {
        let now = Instant::now();
        let mut open = self.open.lock();
        open.retain(|connection| !connection.is_closed());
        let waiting = open
            .iter()
            .filter_map(|connection| Some((connection.waiting_for(now)?, connection)));
        let (mut idle, mut without_request) = (None, HashMap::<IpAddr, Vec<_>>::new());
        for (waiting, connection) in waiting {
            if !connection.has_sent_request.load(Relaxed) {
                let same_address = without_request.entry(connection.address).or_default();
                same_address.push((waiting, connection));
            } else if idle.is_none_or(|(longest, _)| waiting > longest) {
                idle = Some((waiting, connection));
            }
        }
        let Some(mut most) = without_request.into_values().max_by_key(Vec::len) else {
            if let Some((_, connection)) = idle {
                connection.close();
            }
            return;
        };
        // Several at a time, since each search visits all connections.
        most.sort_unstable_by_key(|(waiting, _)| std::cmp::Reverse(*waiting));
        let count = (self.slots_max / 64).clamp(1, most.len().div_ceil(2));
        for (_, connection) in &most[..count] {
            connection.close();
        }
    }
}

impl Connection {
    /// Sets the task to abort when the connection is closed.
    pub(super) fn set_task(&self, task: AbortHandle) {
        let _ = self.task.set(task);
    }

    fn close(&self) {
        if let Some(task) = self.task.get() {
            task.abort();
        }
    }

    fn is_closed(&self) -> bool {
        self.task.get().is_some_and(AbortHandle::is_finished)
    }

    /// How long the node has been waiting for the client; `None` while it executes a request.
    fn waiting_for(&self, now: Instant) -> Option<Duration> {
        let is_waiting = self.executing.load(Relaxed) == 0;
        is_waiting.then(|| self.since(now, &self.waiting_since_ms))
    }

    /// Time elapsed since `moment_ms`, which is relative to `opened`.
    fn since(&self, now: Instant, moment_ms: &AtomicU64) -> Duration {
        let moment = self.opened + Duration::from_millis(moment_ms.load(Relaxed));
        now.saturating_duration_since(moment)
    }

    fn wait_from_now(&self) {
        self.note_time(&self.waiting_since_ms);
    }

    fn note_time(&self, moment_ms: &AtomicU64) {
        let elapsed_ms = self.opened.elapsed().as_millis() as u64;
        moment_ms.store(elapsed_ms, Relaxed);
    }

    /// Part of a request has arrived.
    pub(super) fn receiving(&self) {
        if !self.is_receiving.load(Relaxed) {
            self.wait_from_now();
            self.is_receiving.store(true, Relaxed);
        }
    }

    /// A request has arrived completely. It is being executed until the result is dropped.
    pub(super) fn execute(&self) -> Executing<'_> {
        self.executing.fetch_add(1, Relaxed);
        self.has_sent_request.store(true, Relaxed);
        Executing(self)
    }

    pub(super) fn admission(&self) -> Admission<'_> {
        self.bodies.admission()
    }

    /// Waits until there is memory for an answer of about this length. Returns `None` if slow
    /// clients still occupy it after the timeout.
    pub(super) async fn reserve(
        self: &Arc<Self>,
        len: usize,
        timeout: Duration,
    ) -> Option<AnswerMemory> {
        if len < COUNTED_ANSWER_LEN {
            return Some(AnswerMemory(None));
        }
        let kib = u32::try_from(len >> 10).map_or(ANSWERS_KIB_MAX, |kib| kib.min(ANSWERS_KIB_MAX));
        let permit = Arc::clone(&self.answers).try_acquire_many_owned(kib);
        let permit = if let Ok(permit) = permit {
            permit
        } else {
            let permit = Arc::clone(&self.answers).acquire_many_owned(kib);
            let permit = tokio::time::timeout(timeout, permit).await.ok()?;
            permit.expect("never closed")
        };
        if self.unread.fetch_add(1, Relaxed) == 0 {
            self.note_time(&self.read_at_ms);
        }
        Some(AnswerMemory(Some(Reserved {
            connection: Arc::clone(self),
            _permit: permit,
        })))
    }
}

/// A request in progress.
#[derive(Debug)]
pub(super) struct Executing<'a>(&'a Connection);

impl Drop for Executing<'_> {
    fn drop(&mut self) {
        self.0.wait_from_now();
        self.0.is_receiving.store(false, Relaxed);
        self.0.executing.fetch_sub(1, Relaxed);
    }
}

/// Memory for an answer: counted until the answer is sent, unless it is short.
#[derive(Debug)]
pub(super) struct AnswerMemory(Option<Reserved>);

#[derive(Debug)]
struct Reserved {
    connection: Arc<Connection>,
    _permit: OwnedSemaphorePermit,
}

impl Drop for Reserved {
    fn drop(&mut self) {
        self.connection.wait_from_now();
        self.connection.note_time(&self.connection.read_at_ms);
        self.connection.unread.fetch_sub(1, Relaxed);
    }
}

impl AnswerMemory {
    /// Ties the memory to the answer.
    pub(super) fn hold(self, answer: Bytes) -> Bytes {
        struct Held {
            answer: Bytes,
            _reserved: Reserved,
        }
        impl AsRef<[u8]> for Held {
            fn as_ref(&self) -> &[u8] {
                &self.answer
            }
        }
        match self.0 {
            None => answer,
            Some(reserved) => Bytes::from_owner(Held {
                answer,
                _reserved: reserved,
            }),
        }
    }
}
