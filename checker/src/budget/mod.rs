//! The time and memory budget of a check.
//!
//! All threads of a check share one [`BudgetTracker`]. Each engine that searches counts its own
//! steps and memory with a [`Meter`], which charges the tracker. Both return [`Exhausted`] when the
//! engine must stop.

pub(crate) mod interrupt;
mod process_memory;

use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use process_memory::{GrowthLimit, address_space, available_bytes};

/// Time and memory that a check may use. If they do not suffice, the verdict is unknown.
///
/// The memory limit applies to the allocations that the engines track. On Linux the
/// check also stops when the resident memory of the whole process has grown by 95% of the limit
/// since the check began (and by at least 16 MiB), because allocators keep freed memory. Memory
/// that other threads of the process allocate meanwhile counts as well. A limit of the
/// address space (`ulimit -v`) lowers the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// Wall-clock time.
    pub time: Duration,
    /// Memory of the engines in bytes, without the history.
    pub memory_bytes: u64,
}

impl Default for Budget {
    fn default() -> Self {
        Budget {
            time: Duration::from_secs(60),
            memory_bytes: 2 << 30,
        }
    }
}

impl Budget {
    /// The memory, as far as the limits of the process allow it.
    pub(crate) fn available_bytes(&self) -> u64 {
        self.memory_bytes.min(available_bytes())
    }
}

/// The number of threads for parallel work. Each takes 66 MB of address space, so a limit of that
/// lowers it.
pub(crate) fn threads_max() -> usize {
    const BYTES_PER_THREAD: u64 = 1 << 30;
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    address_space().map_or(cores, |it| {
        ((it / BYTES_PER_THREAD) as usize).clamp(1, cores)
    })
}

/// Under a limit of the address space, starts the threads of checks while there is room for them.
/// One that fails to start on first use ends the process.
pub(crate) fn start_threads() -> Result<(), Exhausted> {
    let start = |_| {
        rayon::ThreadPoolBuilder::new()
            .num_threads(threads_max())
            .build_global()
    };
    match address_space().map(start) {
        // An error without a source means that they run already.
        Some(Err(error)) if error.source().is_some() => Err(Exhausted::Memory),
        _ => Ok(()),
    }
}

/// The part of the budget that ran out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exhausted {
    /// The steps of one search. A later round may allow more.
    Steps,
    /// More operations overlap than the search supports.
    Concurrency,
    Time,
    Memory,
}

impl fmt::Display for Exhausted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Exhausted::Steps => "the search ran out of steps",
            Exhausted::Concurrency => "more than 8192 operations on an object overlap",
            Exhausted::Time => "the time budget ran out",
            Exhausted::Memory if address_space().is_some() => {
                "memory is short: the budget or the limit of `ulimit -v` ran out"
            }
            Exhausted::Memory => "the memory budget ran out",
        })
    }
}

impl From<Exhausted> for String {
    fn from(exhausted: Exhausted) -> Self {
        exhausted.to_string()
    }
}

/// The limits that apply both to reading a history and to checking it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Limits {
    deadline: Option<Instant>,
    growth: Option<GrowthLimit>,
    ticks: u32,
}

impl Limits {
    /// The process may grow by `memory_bytes` from now on.
    pub(crate) fn new(deadline: Option<Instant>, memory_bytes: Option<u64>) -> Self {
        Limits {
            deadline,
            growth: memory_bytes.and_then(GrowthLimit::new),
            ticks: 0,
        }
    }

    /// Fails if the deadline has passed or the process has outgrown its limit.
    pub(crate) fn check(&self) -> Result<(), Exhausted> {
        let now = Instant::now();
        if self.deadline.is_some_and(|deadline| now >= deadline) {
            return Err(Exhausted::Time);
        }
        match self.growth.and_then(|limit| limit.exceeded(now)) {
            Some(_) => Err(Exhausted::Memory),
            None => Ok(()),
        }
    }

    /// Checks the limits once every few thousand calls.
    pub(crate) fn tick(&mut self) -> Result<(), Exhausted> {
        const CHECK_EVERY: u32 = 1 << 12;
        self.ticks += 1;
        if self.ticks == CHECK_EVERY {
            self.ticks = 0;
            self.check()?;
        }
        Ok(())
    }
}

/// Tracks time and memory. Shared by all threads of a check.
#[derive(Debug)]
pub(crate) struct BudgetTracker {
    limits: Limits,
    memory: Arc<Memory>,
}

/// Memory of the engines, in bytes.
#[derive(Debug)]
struct Memory {
    max: usize,
    held: AtomicUsize,
    peak: AtomicUsize,
}

impl BudgetTracker {
    /// Starts now.
    pub(crate) fn new(budget: &Budget) -> Self {
        BudgetTracker {
            limits: Limits::new(Instant::now().checked_add(budget.time), None),
            memory: Arc::new(Memory {
                max: usize::try_from(budget.available_bytes()).unwrap_or(usize::MAX),
                held: AtomicUsize::new(0),
                peak: AtomicUsize::new(0),
            }),
        }
    }

    /// Also limits the growth of the process, from now on.
    pub(crate) fn with_growth_limit(self) -> Self {
        BudgetTracker {
            limits: Limits::new(self.limits.deadline, Some(self.memory.max as u64)),
            ..self
        }
    }

    /// A tracker of the same budget with an earlier deadline.
    pub(crate) fn with_timeout(&self, timeout: Duration) -> Self {
        let deadline = Instant::now().checked_add(timeout);
        BudgetTracker {
            limits: Limits {
                deadline: self.limits.deadline.into_iter().chain(deadline).min(),
                ..self.limits
            },
            memory: Arc::clone(&self.memory),
        }
    }

    /// A tracker without limits.
    pub(crate) fn unlimited() -> Self {
        BudgetTracker::new(&Budget {
            time: Duration::MAX,
            memory_bytes: u64::MAX,
        })
    }

    /// The time until the deadline.
    pub(crate) fn time_left(&self) -> Duration {
        let left = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
        self.limits.deadline.map_or(Duration::MAX, left)
    }

    /// See [`Limits::check`].
    pub(crate) fn check(&self) -> Result<(), Exhausted> {
        self.limits.check()
    }

    /// Reads the current memory of the process, which takes about 10 µs.
    fn check_growth_now(&self) -> Result<(), Exhausted> {
        match self.limits.growth.and_then(GrowthLimit::exceeded_now) {
            Some(_) => Err(Exhausted::Memory),
            None => Ok(()),
        }
    }

    /// Calls [`BudgetTracker::check`] once every 1024 iterations of a loop.
    pub(crate) fn check_round(&self, round: u32) -> Result<(), Exhausted> {
        if round.is_multiple_of(CHECK_EVERY_STEPS) {
            self.check()
        } else {
            Ok(())
        }
    }

    /// The reason why [`BudgetTracker::check`] failed.
    pub(crate) fn exhausted(&self) -> Exhausted {
        self.check().err().unwrap_or(Exhausted::Time)
    }

    /// Counts memory that is about to be allocated.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<(), Exhausted> {
        let Memory { max, held, peak } = &*self.memory;
        let now_held = held.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if now_held > *max {
            held.fetch_sub(bytes, Ordering::Relaxed);
            return Err(Exhausted::Memory);
        }
        peak.fetch_max(now_held, Ordering::Relaxed);
        Ok(())
    }

    /// Returns freed memory to the budget.
    pub(crate) fn release(&self, bytes: usize) {
        self.memory.held.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Counts memory until the returned meter is dropped.
    pub(crate) fn hold(&self, bytes: usize) -> Result<Meter<'_>, Exhausted> {
        self.reserve(bytes)?;
        let mut meter = Meter::new(self, u64::MAX);
        meter.held = bytes;
        Ok(meter)
    }

    /// Fails if this much more memory exceeds the budget.
    pub(crate) fn check_memory(&self, bytes: usize) -> Result<(), Exhausted> {
        self.hold(bytes).map(drop)
    }

    /// The unused part of the memory budget.
    pub(crate) fn memory_left(&self) -> usize {
        let held = self.memory.held.load(Ordering::Relaxed);
        self.memory.max.saturating_sub(held)
    }

    /// The most memory that was held at once.
    pub(crate) fn peak_bytes(&self) -> usize {
        self.memory.peak.load(Ordering::Relaxed)
    }
}

/// Counts the steps and the memory of one engine. Dropping it releases the memory.
#[derive(Debug)]
pub(crate) struct Meter<'a> {
    tracker: &'a BudgetTracker,
    steps_left: u64,
    steps_until_check: u32,
    held: usize,
    /// The largest `held` at which the growth of the process was checked.
    checked_at: usize,
}

/// Steps between two checks of the deadline: about 0.1 ms.
const CHECK_EVERY_STEPS: u32 = 1024;

/// Growth of an engine between two checks of the process's memory. Filling this much takes longer
/// than the check.
const CHECK_EVERY_BYTES: usize = 256 << 10;

impl<'a> Meter<'a> {
    pub(crate) fn new(tracker: &'a BudgetTracker, steps: u64) -> Self {
        Meter {
            tracker,
            steps_left: steps,
            steps_until_check: CHECK_EVERY_STEPS,
            held: 0,
            checked_at: 0,
        }
    }

    /// Sets the number of steps that are left.
    pub(crate) fn allow(&mut self, steps: u64) {
        self.steps_left = steps;
    }

    /// Counts one step.
    pub(crate) fn step(&mut self) -> Result<(), Exhausted> {
        self.steps_left = self.steps_left.checked_sub(1).ok_or(Exhausted::Steps)?;
        self.steps_until_check -= 1;
        if self.steps_until_check == 0 {
            self.steps_until_check = CHECK_EVERY_STEPS;
            self.tracker.check()?;
        }
        Ok(())
    }

    /// Counts several steps.
    pub(crate) fn steps(&mut self, count: u64) -> Result<(), Exhausted> {
        /// These steps are about ten times shorter than single ones.
        const PER_SINGLE_STEP: u64 = 8;
        self.steps_left = self.steps_left.checked_sub(count).ok_or(Exhausted::Steps)?;
        let singles = u32::try_from(count.div_ceil(PER_SINGLE_STEP)).unwrap_or(u32::MAX);
        if singles < self.steps_until_check {
            self.steps_until_check -= singles;
            return Ok(());
        }
        self.steps_until_check = CHECK_EVERY_STEPS;
        self.tracker.check()
    }

    pub(crate) fn tracker(&self) -> &'a BudgetTracker {
        self.tracker
    }

    /// See [`BudgetTracker::check`].
    pub(crate) fn check(&self) -> Result<(), Exhausted> {
        self.tracker.check()
    }

    /// Sets the number of bytes that the engine holds.
    pub(crate) fn hold(&mut self, bytes: usize) -> Result<(), Exhausted> {
        if bytes > self.held {
            self.tracker.reserve(bytes - self.held)?;
        } else {
            self.tracker.release(self.held - bytes);
        }
        self.held = bytes;
        if bytes >= self.checked_at + CHECK_EVERY_BYTES {
            self.checked_at = bytes;
            self.tracker.check_growth_now()?;
            // Steps that copy large states are so slow that counting them would miss the deadline.
            self.tracker.check()?;
        }
        Ok(())
    }
}

impl Drop for Meter<'_> {
    fn drop(&mut self) {
        self.tracker.release(self.held);
    }
}

/// Bytes of a vector while `additional` more items are pushed.
pub(crate) fn vec_bytes<T>(items: &Vec<T>, additional: usize) -> usize {
    let bytes = items.capacity() * size_of::<T>();
    table_bytes(items.len() + additional, items.capacity(), bytes)
}

/// Bytes of a table while it grows to this many entries. A full table is copied to one twice its
/// size, and both exist until the copy is complete.
pub(crate) fn table_bytes(entries: usize, capacity: usize, bytes: usize) -> usize {
    bytes * if entries >= capacity { 3 } else { 1 }
}

/// Bytes that a small vector holds on the heap.
pub(crate) fn heap_bytes<A: smallvec::Array>(items: &smallvec::SmallVec<A>) -> usize {
    if items.spilled() {
        items.capacity() * size_of::<A::Item>()
    } else {
        0
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::process_memory::tests::EXCEEDED;
    use super::{Budget, BudgetTracker, CHECK_EVERY_BYTES, Exhausted, Meter};

    #[test]
    fn the_process_is_checked_when_an_engine_grows() {
        let mut tracker = BudgetTracker::new(&Budget::default());
        tracker.limits.growth = Some(EXCEEDED);
        let mut meter = Meter::new(&tracker, 1);
        assert_eq!(meter.hold(CHECK_EVERY_BYTES - 1), Ok(()));
        assert_eq!(meter.hold(CHECK_EVERY_BYTES), Err(Exhausted::Memory));
        // Only growth beyond the former maximum is checked.
        assert_eq!(meter.hold(0), Ok(()));
        assert_eq!(meter.hold(CHECK_EVERY_BYTES), Ok(()));
        assert_eq!(meter.hold(2 * CHECK_EVERY_BYTES), Err(Exhausted::Memory));
    }
}
