//! Kills, stops, pauses and resumes a daemon.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;

use super::family::Family;
use super::pidfile::Pidfile;
use super::{DaemonSignal, State};
use crate::requests::host::processes::Process;
use crate::requests::host::{paths, poll};

/// How long a signal that cannot be caught may take. A process that waits for its disk gets it late.
const SIGNAL_WITHIN: Duration = Duration::from_secs(20);

impl Pidfile {
    /// Resumes the roles in the order of their start, and else begins with the last.
    pub(crate) fn signal(&self, signal: DaemonSignal) -> Result<State> {
        self.on_parts(signal == DaemonSignal::Resume, &|part| {
            let ends = matches!(signal, DaemonSignal::Kill | DaemonSignal::Stop(_));
            let turn = (ends && paths::parent(part.path()).is_dir())
                .then(|| part.take_turn(true))
                .transpose()?;
            if turn.is_some() && (part.is_of_system() || part.is_container()) {
                paths::append(&part.file("halt"), "")?;
            }
            if ends {
                part.await_parent()?;
            }
            match (signal, part.running().as_ref().map(Process::of)) {
                (DaemonSignal::Kill, first) => part.kill_family(first),
                (_, None) => Ok(State::Stopped),
                (DaemonSignal::Stop(grace), Some(first)) => part.terminate(first, grace),
                (DaemonSignal::Pause, Some(first)) => part.pause(first),
                (DaemonSignal::Resume, Some(first)) => {
                    Family::of(part).signal(Signal::CONT);
                    let is_awake = || first.stat().is_none_or(|it| !matches!(it.state, 'T' | 't'));
                    // A trigger may have frozen it again at once.
                    poll(Duration::from_millis(300), is_awake);
                    Ok(State::Running(first.pid as u32))
                }
            }
        })
    }

    pub(crate) fn kill(&self) -> Result<State> {
        self.signal(DaemonSignal::Kill)
    }

    /// Ends a daemon whose agent has died while it stopped or killed it. It could be frozen, or exit after it was found running.
    pub(crate) fn finish_stopping(&self) -> Result<()> {
        let is_told = || {
            self.running()
                .as_ref()
                .map(Process::of)
                .filter(|it| Process::read(&self.file("told")) == Some(*it))
        };
        if is_told().is_some() {
            let _turn = self.take_turn(false)?;
            is_told()
                .map(|first| self.kill_family(Some(first)))
                .transpose()?;
        }
        Ok(())
    }

    /// Without a `first` process, the daemon has crashed, and may have left children.
    fn kill_family(&self, first: Option<Process>) -> Result<State> {
        let (mut family, parent) = (Family::of(self), self.parent());
        if let Some(first) = first.filter(|it| Process::read(&self.file("told")) != Some(*it)) {
            // The daemon may still crash before the signal arrives.
            paths::replace(&self.file("told"), 0o644, &format!("{first} 137\n"))?;
        }
        let (mut left, deadline) = (family.freeze(), Instant::now() + SIGNAL_WITHIN);
        while !left.is_empty() {
            for process in &left {
                process.signal(Signal::KILL);
            }
            await_all(&left, deadline).context("processes still exist after SIGKILL")?;
            left = family.freeze();
        }
        first.map_or(Ok(State::Stopped), |_| self.forget_process(parent))
    }

    fn terminate(&self, first: Process, grace: Duration) -> Result<State> {
        let (mut family, parent) = (Family::of(self), self.parent());
        paths::replace(&self.file("told"), 0o644, &format!("{first}\n"))?;
        let (mut left, deadline) = (family.signal(Signal::CONT), Instant::now() + grace);
        if !self.signal_container(first)? {
            // The daemon itself signals children that have left its group.
            first.signal_group(Signal::TERM);
        }
        while !left.is_empty() {
            await_all(&left, deadline).context("timed out waiting for these processes to exit")?;
            left = family.living().iter().map(Process::of).collect();
        }
        self.forget_process(parent)
    }

    fn forget_process(&self, parent: Option<Process>) -> Result<State> {
        await_all(parent.as_slice(), Instant::now() + SIGNAL_WITHIN)
            .context("the daemon's parent has not noticed its end")?;
        [&self.file("parent"), self.path(), &self.file("told")]
            .into_iter()
            .try_for_each(paths::remove)?;
        Ok(State::Ended)
    }

    fn pause(&self, first: Process) -> Result<State> {
        let mut awake = Family::of(self).freeze();
        poll(SIGNAL_WITHIN, || {
            // A traced process stops as t. One that waits for a stalled disk stops when its call returns.
            awake.retain(|it| {
                it.stat()
                    .is_some_and(|it| !matches!(it.state, 'T' | 't' | 'D' | 'Z'))
            });
            awake.iter().inspect(|it| it.signal(Signal::STOP)).count() == 0
        });
        await_all(&awake, Instant::now()).context("these processes did not stop")?;
        Ok(State::Paused(first.pid as u32))
    }
}

/// The error lists those that live at the deadline.
fn await_all(processes: &[Process], deadline: Instant) -> Result<()> {
    let left: Vec<String> = processes
        .iter()
        .filter(|it| !it.await_end(deadline))
        .map(|it| it.pid.to_string())
        .collect();
    ensure!(left.is_empty(), "{}", left.join(" "));
    Ok(())
}
