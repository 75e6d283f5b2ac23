//! Follows the threads and children of a daemon. They stop only when they start, receive a signal, or
//! pass an absolute deadline to the kernel.

use std::collections::{HashMap, HashSet};

use anyhow::Result;
use ordeal_sys::trace::{self, Thread};

use super::Clock;
use super::deadlines::Translated;
use super::vdso::Vdso;
use crate::processes::process_of;

/// The stop signal at the end of a system call.
const CALL_RETURNED: i32 = libc::SIGTRAP | 0x80;

struct Tracer<'a> {
    clock: &'a Clock,
    known: HashSet<Thread>,
    calls: HashMap<Thread, Translated>,
}

/// Handles the stops of all traced threads until they have ended.
pub(super) fn run(clock: &Clock, daemon: Thread) {
    let mut tracer = Tracer {
        clock,
        known: HashSet::from([daemon]),
        calls: HashMap::new(),
    };
    while let Some((thread, status)) = trace::wait() {
        if !libc::WIFSTOPPED(status) {
            tracer.forget(thread);
        } else if let Err(error) = tracer.handle(thread, status >> 16, libc::WSTOPSIG(status)) {
            // Errors are normal if the thread was killed meanwhile.
            if thread.resume(0).is_ok() {
                let _ = clock
                    .failure
                    .set(format!("the virtual clock failed: {error:#}"));
            }
        }
    }
}

impl Tracer<'_> {
    fn forget(&mut self, thread: Thread) {
        self.known.remove(&thread);
        self.calls.remove(&thread);
        self.clock.state.lock().processes.remove(&thread);
    }

    fn handle(&mut self, thread: Thread, event: i32, signal: i32) -> Result<()> {
        // A child has a copy of its parent's vDSO, but may have missed a change of the settings.
        if self.known.insert(thread) && process_of(thread.0) == Some(thread.0) {
            self.clock.adopt(thread, Vdso::of(thread)?)?;
        }
        let settings = self.clock.state.lock().settings;
        match event {
            libc::PTRACE_EVENT_EXEC => {
                let vdso = Vdso::of(thread)?;
                vdso.patch()?;
                self.clock.adopt(thread, vdso)?;
            }
            libc::PTRACE_EVENT_SECCOMP => {
                if let Some(call) = Translated::begin(thread, &settings)? {
                    self.calls.insert(thread, call);
                    return Ok(thread.finish_call()?);
                }
            }
            libc::PTRACE_EVENT_STOP if signal != libc::SIGTRAP => return Ok(thread.keep_stopped()?),
            0 if signal == CALL_RETURNED => {
                if let Some(call) = self.calls.remove(&thread) {
                    call.end(thread, &settings)?;
                }
            }
            0 => return Ok(thread.resume(signal)?),
            _ => {}
        }
        Ok(thread.resume(0)?)
    }
}
