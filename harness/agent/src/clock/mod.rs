//! A virtual clock for one daemon and its children. The host's clock is never changed.
//!
//! Programs read the time by calling the vDSO, a library that the kernel maps into every process, also
//! into statically linked ones. The injector traces the daemon ([`tracer`]) and replaces the clock
//! functions whenever a program starts ([`vdso`]). The kernel still runs on real time, so absolute
//! deadlines in system calls are translated back ([`deadlines`]).

mod deadlines;
mod tracer;
mod vdso;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, mpsc};
use std::thread::spawn;

use crate::ClockRule;
use anyhow::{Context, Result, ensure};
use libc::{CLOCK_BOOTTIME, CLOCK_MONOTONIC, CLOCK_MONOTONIC_RAW, CLOCK_REALTIME, CLOCK_TAI};
use ordeal_sys::clock_code::{RATE_ONE, Settings};
use ordeal_sys::trace::Thread;
use parking_lot::Mutex;

pub(crate) use deadlines::intercept_deadlines;
use vdso::Vdso;

pub(crate) struct Clock {
    state: Mutex<State>,
    /// Set if a process may have read an unintended time.
    pub(crate) failure: OnceLock<String>,
}

struct State {
    settings: Settings,
    /// Odd while the settings change.
    version: u8,
    /// The ID of the active rule.
    rule: Option<String>,
    processes: HashMap<Thread, Vdso>,
}

impl Clock {
    pub(crate) fn new() -> Clock {
        let mut settings = Settings {
            since_ns: 0,
            origin_ns: 0,
            rate: RATE_ONE,
            jump_ns: 0,
            period_ns: i64::MAX,
            offsets_ns: [0; 12],
        };
        for clock in [
            CLOCK_MONOTONIC_RAW,
            CLOCK_BOOTTIME,
            libc::CLOCK_BOOTTIME_ALARM,
        ] {
            settings.offsets_ns[clock as usize] = real_offset_ns(clock);
        }
        let state = State {
            settings: next_settings(&settings, ClockRule::default()),
            version: 0,
            rule: None,
            processes: HashMap::new(),
        };
        Clock {
            state: Mutex::new(state),
            failure: OnceLock::new(),
        }
    }

    /// Puts the next program that a process executes on this clock.
    pub(crate) fn trace(self: &Arc<Self>, pid: i32) -> Result<()> {
        let (attached, result) = mpsc::channel();
        let clock = Arc::clone(self);
        spawn(move || {
            let _ = attached.send(Thread(pid).attach());
            tracer::run(&clock, Thread(pid));
        });
        result.recv()?.context("cannot trace the daemon")
    }

    pub(crate) fn add(&self, id: &str, rule: ClockRule) -> Result<()> {
        let mut state = self.state.lock();
        ensure!(state.rule.is_none(), "busy: another clock fault is active");
        state.rule = Some(id.to_owned());
        state.change(rule);
        Ok(())
    }

    /// Returns false if this is not the active rule.
    pub(crate) fn remove(&self, id: &str) -> bool {
        let mut state = self.state.lock();
        let is_active = state.rule.take_if(|active| active == id).is_some();
        if is_active {
            state.change(ClockRule::default());
        }
        is_active
    }

    /// Gives a stopped process the current settings, and all later ones.
    fn adopt(&self, process: Thread, vdso: Vdso) -> Result<()> {
        let mut state = self.state.lock();
        vdso.write_settings(&state.settings, state.version)?;
        state.processes.insert(process, vdso);
        Ok(())
    }
}

impl State {
    /// Changes the clocks of all processes at the same instant: none can read the time meanwhile.
    /// A write fails only if the process has ended or has started another program.
    fn change(&mut self, rule: ClockRule) {
        self.processes
            .retain(|_, vdso| vdso.write_version(self.version + 1).is_ok());
        self.settings = next_settings(&self.settings, rule);
        self.version = self.version.wrapping_add(2);
        self.processes
            .retain(|_, vdso| vdso.write_settings(&self.settings, self.version).is_ok());
    }
}

/// The settings for a rule. Monotonic clocks continue without a step, and wall clocks start from the
/// correct time.
fn next_settings(old: &Settings, rule: ClockRule) -> Settings {
    let since_ns = real_ns(CLOCK_MONOTONIC);
    let origin_ns = old.time_ns(CLOCK_MONOTONIC, since_ns);
    let mut offsets_ns = old.offsets_ns;
    let wall_ns = real_offset_ns(CLOCK_REALTIME) + since_ns - origin_ns;
    for clock in [
        CLOCK_REALTIME,
        libc::CLOCK_REALTIME_COARSE,
        libc::CLOCK_REALTIME_ALARM,
    ] {
        offsets_ns[clock as usize] = wall_ns;
    }
    offsets_ns[CLOCK_TAI as usize] = real_offset_ns(CLOCK_TAI) + since_ns - origin_ns;
    Settings {
        since_ns,
        origin_ns,
        rate: (rule.rate.unwrap_or(1.0) * RATE_ONE as f64) as i64,
        jump_ns: rule.jump_ms * 1_000_000,
        period_ns: rule
            .strobe
            .map_or(i64::MAX, |period| (period.as_nanos() as i64).max(1)),
        offsets_ns,
    }
}

fn real_ns(clock: i32) -> i64 {
    // Alarm clocks cannot be read on hosts without a hardware clock.
    let clock = match clock {
        libc::CLOCK_REALTIME_ALARM => CLOCK_REALTIME,
        libc::CLOCK_BOOTTIME_ALARM => CLOCK_BOOTTIME,
        other => other,
    };
    ordeal_sys::clock_ns(clock).expect("every kernel has this clock")
}

/// A real clock's distance from the real monotonic clock. A delay between the two readings makes it
/// too small, so the largest of several is used.
fn real_offset_ns(clock: i32) -> i64 {
    let offsets = (0..5).map(|_| real_ns(clock) - real_ns(CLOCK_MONOTONIC));
    offsets.fold(i64::MIN, i64::max)
}
