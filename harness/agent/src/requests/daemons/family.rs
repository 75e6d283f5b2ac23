//! All processes of a daemon, and the work that they do.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::{Path, PathBuf};

use anyhow::Result;
use procfs::process::Stat;
use regex_lite::Regex;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use super::pidfile::Pidfile;
use crate::requests::host::paths;
use crate::requests::host::processes::{self, Process};
use crate::requests::logs;
use crate::requests::{Effect, Exchange, Request};

/// The processes in a daemon's group, those with its mark in their environment, and the descendants of all these. The group
/// alone is not enough: some daemons start children in sessions of their own, or let them outlive their parent.
pub(super) struct Family {
    group: Option<i32>,
    mark: String,
    /// All that were ever found, because one may lose its parent.
    known: BTreeSet<Process>,
}

impl Family {
    pub(super) fn of(daemon: &Pidfile) -> Self {
        let first = daemon.running().as_ref().map(Process::of);
        Self {
            group: first.map(|it| it.pid),
            mark: format!("ORDEAL_DAEMON={}", daemon.mark()),
            known: first.into_iter().collect(),
        }
    }

    /// What a daemon that has exited has left to this process, its parent.
    pub(super) fn adopted(daemon: &Pidfile) -> Self {
        let (mut family, all) = (Self::of(daemon), processes::all());
        let children = all.iter().filter(|it| it.ppid as u32 == std::process::id());
        family.known.extend(children.map(Process::of));
        family
    }

    pub(super) fn living(&mut self) -> Vec<Stat> {
        let is_own = |it: &Stat| {
            Some(it.pgrp) == self.group
                || self.known.contains(&Process::of(it))
                || processes::words(it.pid, "environ").contains(&self.mark)
        };
        let (mut own, mut others): (Vec<Stat>, Vec<Stat>) =
            processes::all().into_iter().partition(is_own);
        let mut next = 0;
        while let Some(parent) = own.get(next).map(|it| it.pid) {
            own.extend(others.extract_if(.., |it| it.ppid == parent));
            next += 1;
        }
        self.known.extend(own.iter().map(Process::of));
        own
    }

    /// Returns the processes that got the signal.
    pub(super) fn signal(&mut self, signal: Signal) -> Vec<Process> {
        self.living()
            .iter()
            .map(Process::of)
            .inspect(|it| it.signal(signal))
            .collect()
    }

    /// Returns true if there were any processes.
    pub(super) fn kill(&mut self) -> bool {
        let frozen = self.freeze();
        for process in &frozen {
            process.signal(Signal::KILL);
        }
        !frozen.is_empty()
    }

    /// Suspends all processes, until no new ones appear.
    pub(super) fn freeze(&mut self) -> Vec<Process> {
        let mut frozen = Vec::new();
        loop {
            let found = self.signal(Signal::STOP);
            if found == frozen {
                return found;
            }
            frozen = found;
        }
    }
}

impl Pidfile {
    /// The processes of all its parts, and their parents.
    pub(crate) fn process_ids(&self) -> Result<BTreeSet<i32>> {
        let mut all = BTreeSet::new();
        for part in self.parts()? {
            all.extend(
                Family::of(&part)
                    .living()
                    .iter()
                    .map(|it| it.pid)
                    .chain(part.parent().map(|it| it.pid)),
            );
        }
        Ok(all)
    }
}

/// The work that the threads of a daemon have done since they started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    /// The time on a processor.
    pub run_ms: u64,
    /// The time in which they could run, but had no processor.
    pub wait_ms: u64,
    /// The number of threads that wait for a disk now.
    pub blocked: u64,
    /// Changes when the log has something new. A message that only repeats, such as the answer to a
    /// probe, is not new.
    pub log_digest: u64,
}

/// The sum over some daemons.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MeasureActivity {
    /// The pidfile and the log of each.
    pub daemons: Vec<(PathBuf, PathBuf)>,
}

impl Request for MeasureActivity {
    type Reply = Activity;
    const NAME: &str = "activity";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Activity> {
        let times = Regex::new(r"[0-9]{2}:[0-9]{2}:[0-9]{2}([.,][0-9]+)?|[0-9]{10}\.[0-9]+")?;
        let (mut run_ns, mut wait_ns, mut blocked, mut messages) = (0, 0, 0, BTreeSet::new());
        for (pidfile, log) in self.daemons {
            messages.extend(
                logs::tail(&log, 8)
                    .lines()
                    .map(|it| times.replace_all(it, "").into_owned()),
            );
            for process in Family::of(&Pidfile::new(pidfile)).living() {
                for thread in paths::entries(Path::new(&format!("/proc/{}/task", process.pid)))
                    .unwrap_or_default()
                {
                    let [times, stat] = ["schedstat", "stat"]
                        .map(|it| paths::read(&thread.join(it)).unwrap_or_default());
                    let mut numbers = times.split(' ').flat_map(str::parse::<u64>);
                    run_ns += numbers.next().unwrap_or(0);
                    wait_ns += numbers.next().unwrap_or(0);
                    // Without these times, a thread that can run may as well be waiting.
                    blocked += u64::from(
                        stat.contains(") D ") || times.is_empty() && stat.contains(") R "),
                    );
                }
            }
        }
        let log_digest = BuildHasherDefault::<DefaultHasher>::new().hash_one(messages);
        Ok(Activity {
            run_ms: run_ns / 1_000_000,
            wait_ms: wait_ns / 1_000_000,
            blocked,
            log_digest,
        })
    }
}
