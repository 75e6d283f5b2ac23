//! Applies the active faults and triggers to calls.
//!
//! A delayed call waits on a thread of its own. As on a real disk, signals do not interrupt it. It ends
//! early only if the fault is healed or the caller is killed. A killed caller cannot exit until its
//! call returns.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant, UNIX_EPOCH};

use crate::{Call, DiskError, DiskRule, Source};
use fuser::{Errno, Request};

use crate::processes;
use crate::rules::Rules;
use crate::triggers::Triggers;

/// How often a waiting call checks its fault and its caller.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// In a recording, one in this many writes and one in this many syncs is held for a moment, so that an
/// answer that does not wait for it is recorded first.
const HELD_ONE_IN: u64 = 7;
const HOLD: Duration = Duration::from_millis(10);

/// In a recording, syncs also stand still for this part of each second. The nodes of a lab share a clock, so
/// their disks do that together.
const STANDSTILL: Duration = Duration::from_millis(100);

/// Has a line for each start of a daemon on this host.
const STARTS: &str = "/run/ordeal/daemons/starts";

pub(crate) struct Gate {
    pub(crate) rules: Rules<Active>,
    pub(super) triggers: Arc<Triggers>,
    /// In a recording: the writes and the syncs so far.
    recorded: Option<[AtomicU64; 2]>,
}

pub(crate) struct Active {
    pub(crate) rule: DiskRule,
    /// The number of calls that it would have failed without `nth`.
    candidates: Cell<u64>,
    /// The size of [`STARTS`] at the last call that it has failed.
    starts_bytes: Cell<u64>,
}

impl From<DiskRule> for Active {
    fn from(rule: DiskRule) -> Active {
        Active {
            rule,
            candidates: Cell::new(0),
            starts_bytes: Cell::new(0),
        }
    }
}

impl Active {
    /// The number of starts before the last failed call. None if a process can meet the rule in another way, too.
    pub(crate) fn last_start(&self) -> Option<usize> {
        let rule = &self.rule;
        let shows_no_space = rule.full && rule.nth.is_none();
        if shows_no_space
            || rule.lie
            || rule.flip > 0.0
            || !rule.slow.max(rule.stall_fsync).is_zero()
        {
            return None;
        }
        let starts = std::fs::read_to_string(STARTS).ok()?;
        let before = starts.get(..usize::try_from(self.starts_bytes.get()).ok()?)?;
        Some(before.lines().count())
    }
}

/// How to execute a call that does not fail.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Execute {
    Correctly,
    /// A read flips a bit, and an fsync does nothing.
    Wrongly,
}

/// The thread that waits for a call.
#[derive(Clone, Copy)]
pub(super) struct Caller(i32);

impl Caller {
    /// The kernel writes mapped pages back, also on behalf of a killed process, which cannot exit before that. These
    /// pages outlast the kill, so no trigger holds such a write, and no kill fails it.
    pub(super) const KERNEL: Caller = Caller(0);
}

impl From<&Request> for Caller {
    fn from(request: &Request) -> Caller {
        Caller(request.pid().cast_signed())
    }
}

/// The paths that a call is about. They are only looked up if a fault or a trigger needs them.
type Paths<'a> = &'a dyn Fn() -> Vec<String>;

impl Gate {
    pub(super) fn new(triggers: Arc<Triggers>, is_recorded: bool) -> Gate {
        Gate {
            rules: Rules::new(),
            triggers,
            recorded: is_recorded.then(Default::default),
        }
    }

    /// Executes a call after its delay, without blocking others.
    pub(super) fn pass(
        self: &Arc<Self>,
        Caller(caller): Caller,
        call: Call,
        paths: impl Fn() -> Vec<String> + Send + 'static,
        execute: impl FnOnce(Result<Execute, Errno>) + Send + 'static,
    ) {
        let mut holder = None;
        if call != Call::Read {
            self.triggers.observe(Source::Call(call), &paths);
            holder = self.triggers.holder_of_disk();
            holder.take_if(|_| caller == Caller::KERNEL.0);
        }
        let (hold, is_slow) = (self.hold_for_recording(call), |it: &Active| {
            delay(&it.rule, call, &paths).is_some()
        });
        if holder.is_none() && hold.is_zero() && !self.rules.any(is_slow) {
            return execute(self.decide(call, &paths));
        }
        let gate = Arc::clone(self);
        spawn(move || {
            sleep(hold);
            let waited = gate.hold(caller, holder, call, &paths);
            execute(waited.and_then(|()| gate.decide(call, &paths)));
        });
    }

    fn hold_for_recording(&self, call: Call) -> Duration {
        let count = match (&self.recorded, call) {
            (Some([writes, _]), Call::Write) => writes,
            (Some([_, syncs]), Call::Fsync) => syncs,
            _ => return Duration::ZERO,
        };
        let nanos = UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos();
        let standstill =
            STANDSTILL.saturating_sub(Duration::new(0, nanos)) * u32::from(call == Call::Fsync);
        standstill.max(HOLD * u32::from(count.fetch_add(1, Ordering::Relaxed) % HELD_ONE_IN == 0))
    }

    fn hold(
        &self,
        caller: i32,
        trigger: Option<String>,
        call: Call,
        paths: Paths,
    ) -> Result<(), Errno> {
        if let Some(id) = trigger {
            wait(caller, Duration::MAX, || self.triggers.contains(&id))?;
        }
        match self.rules.apply(|it| delay(&it.rule, call, paths)) {
            Some((id, delay)) => wait(caller, delay, || self.rules.contains(&id)),
            None => Ok(()),
        }
    }

    fn decide(&self, call: Call, paths: Paths) -> Result<Execute, Errno> {
        let effect = self.rules.apply(|active| {
            let Active {
                rule,
                candidates,
                starts_bytes,
            } = active;
            let fail = |error| {
                candidates.set(candidates.get() + 1);
                let is_due = rule.nth.is_none_or(|nth| nth == candidates.get());
                if is_due {
                    starts_bytes.set(std::fs::metadata(STARTS).map_or(u64::MAX, |it| it.len()));
                }
                is_due.then_some(Err(match error {
                    DiskError::Eio => Errno::EIO,
                    DiskError::Enospc => Errno::ENOSPC,
                }))
            };
            match call {
                _ if !covers(rule, paths) => None,
                _ if rule.fail == Some(call) => fail(rule.error),
                Call::Write if rule.full => fail(DiskError::Enospc),
                Call::Fsync if rule.lie => Some(Ok(Execute::Wrongly)),
                Call::Read if rand::random::<f64>() < rule.flip => Some(Ok(Execute::Wrongly)),
                _ => None,
            }
        });
        effect.map_or(Ok(Execute::Correctly), |(_, effect)| effect)
    }
}

fn covers(rule: &DiskRule, paths: Paths) -> bool {
    let files = rule.files.as_ref();
    files.is_none_or(|files| paths().iter().any(|it| files.matches(it)))
}

fn delay(rule: &DiskRule, call: Call, paths: Paths) -> Option<Duration> {
    let delay = match call {
        Call::Fsync => rule.slow.max(rule.stall_fsync),
        Call::Read | Call::Write => rule.slow,
        Call::Create | Call::Truncate | Call::Rename | Call::Remove => Duration::ZERO,
    };
    (!delay.is_zero() && covers(rule, paths)).then_some(delay)
}

/// Waits while a fault is active, up to a limit. Fails if the caller is killed.
fn wait(caller: i32, limit: Duration, is_active: impl Fn() -> bool) -> Result<(), Errno> {
    let start = Instant::now();
    let mut was_stopping = false;
    while let Some(left) = limit.checked_sub(start.elapsed()).filter(|_| is_active()) {
        sleep(left.min(CHECK_INTERVAL));
        if processes::is_killed(caller) {
            return Err(Errno::EINTR);
        }
        // If the kernel has chosen the caller to handle SIGSTOP, its other threads would keep running.
        let is_stopping = processes::is_stop_pending(caller);
        if is_stopping
            && !was_stopping
            && let Some(process) = processes::process_of(caller)
        {
            processes::freeze(process);
        }
        was_stopping = is_stopping;
    }
    Ok(())
}
