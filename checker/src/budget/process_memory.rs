//! A limit on the growth of the process's resident memory.
//!
//! The engines count what they allocate, but not the freed memory that the allocator keeps, and
//! they only estimate the size of a model's states. So every deadline check also reads the memory
//! of the whole process. The figure is read every 2 ms at most and shared by all threads. It is
//! available on Linux only; elsewhere only the engines' own count applies.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// A limit on the growth of the process since the limit was set.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GrowthLimit {
    initial_bytes: u64,
    growth_max: u64,
}

/// A lower limit would be exceeded by thread stacks and other parts of the process.
const LIMIT_MIN_BYTES: u64 = 16 << 20;

impl GrowthLimit {
    /// Allows growth by 95% of `bytes` from now on. The rest is a reserve for what is allocated
    /// between two checks. None if the system does not report the memory of a process.
    pub(crate) fn new(bytes: u64) -> Option<Self> {
        Some(GrowthLimit {
            initial_bytes: recent_resident_bytes(Instant::now())?,
            growth_max: (bytes - bytes / 20).max(LIMIT_MIN_BYTES),
        })
    }

    /// The growth in bytes if it exceeds the limit, judged by a figure that is at most a few
    /// milliseconds old.
    pub(crate) fn exceeded(self, now: Instant) -> Option<u64> {
        self.growth_above_max(recent_resident_bytes(now)?)?;
        // The recent figure may be outdated while another thread reads a new one.
        self.exceeded_now()
    }

    /// The growth in bytes if it exceeds the limit, judged by a new figure.
    pub(crate) fn exceeded_now(self) -> Option<u64> {
        self.growth_above_max(resident_bytes()?)
    }

    fn growth_above_max(self, resident_bytes: u64) -> Option<u64> {
        let growth = resident_bytes.saturating_sub(self.initial_bytes);
        (growth > self.growth_max || AVAILABLE_BYTES.load(Ordering::Relaxed) == 0).then_some(growth)
    }
}

/// The limit of the address space (`ulimit -v`), if there is one.
pub(super) fn address_space() -> Option<u64> {
    static LIMIT: OnceLock<Option<u64>> = OnceLock::new();
    *LIMIT.get_or_init(|| {
        let limits = std::fs::read_to_string("/proc/self/limits").ok()?;
        let (_, rest) = limits.split_once("Max address space")?;
        rest.split_whitespace().next()?.parse().ok()
    })
}

/// The growth that the address space allowed at the last reading of the resident memory.
static AVAILABLE_BYTES: AtomicU64 = AtomicU64::new(u64::MAX);

/// The growth that the address space allows.
pub(super) fn available_bytes() -> u64 {
    address_space().and_then(|_| resident_bytes());
    AVAILABLE_BYTES.load(Ordering::Relaxed)
}

/// The resident memory that fits in this much address space for data. Vectors reserve up to twice what
/// they use, and allocators take address space in large steps.
fn resident_max(room: u64) -> u64 {
    const STEP_BYTES: u64 = 192 << 20;
    (room.saturating_sub(STEP_BYTES) / 2).max(LIMIT_MIN_BYTES.min(room / 8))
}

/// Reading the figure takes about 10 µs.
const READ_EVERY_US: u64 = 2_000;

/// The resident memory as of the last reading, which may be 2 ms old. None if the system does not
/// report it.
fn recent_resident_bytes(now: Instant) -> Option<u64> {
    static FIRST_READ: OnceLock<Option<Instant>> = OnceLock::new();
    /// Microseconds between the first reading and the last.
    static LAST_READ_US: AtomicU64 = AtomicU64::new(0);
    static LAST_BYTES: AtomicU64 = AtomicU64::new(0);

    let first_read = *FIRST_READ.get_or_init(|| {
        LAST_BYTES.store(resident_bytes()?, Ordering::Relaxed);
        Some(now)
    });
    let now_us = now.saturating_duration_since(first_read?).as_micros() as u64;
    let last_read_us = LAST_READ_US.load(Ordering::Relaxed);
    let is_due = now_us >= last_read_us + READ_EVERY_US;
    let claim = |last| {
        let relaxed = Ordering::Relaxed;
        LAST_READ_US.compare_exchange(last, now_us, relaxed, relaxed)
    };
    if is_due && claim(last_read_us).is_ok() {
        LAST_BYTES.store(resident_bytes()?, Ordering::Relaxed);
    }
    Some(LAST_BYTES.load(Ordering::Relaxed))
}

/// The resident memory of the process, without mapped files.
fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let bytes = |field: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(field))?;
        Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? << 10)
    };
    let resident = bytes("RssAnon:")?;
    if let Some(limit) = address_space() {
        // Code, and what the C library reserves for each thread.
        let room = (limit + bytes("VmData:")?).saturating_sub(bytes("VmSize:")?);
        AVAILABLE_BYTES.store(
            resident_max(room).saturating_sub(resident),
            Ordering::Relaxed,
        );
    }
    Some(resident)
}

#[cfg(all(test, target_os = "linux"))]
pub(crate) mod tests {
    use super::*;

    /// A limit that every process exceeds.
    pub(crate) const EXCEEDED: GrowthLimit = GrowthLimit {
        initial_bytes: 0,
        growth_max: 1,
    };

    #[test]
    fn allocated_memory_is_resident() {
        let allocated = vec![1_u8; 64 << 20];
        let resident = resident_bytes().expect("Linux reports it");
        assert!(resident >= allocated.len() as u64, "{resident}");
    }

    #[test]
    fn only_growth_above_the_limit_exceeds_it() {
        assert!(EXCEEDED.exceeded(Instant::now()) > Some(1));
        let limit = GrowthLimit::new(u64::MAX).expect("Linux reports it");
        assert_eq!(limit.exceeded(Instant::now()), None);
    }
}
