//! Triggers: wait for a log line, a call to the disk or a message, and freeze the daemon at that moment.
//!
//! The harness then has time to install any fault. The daemon sees both at the same instant.
//!
//! While a call to the disk is held, the daemon runs on for 50 ms, so that an answer that does not wait
//! for the call gets out. After a log line, the daemon runs until the injector has read that line.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::Arc;
use std::thread::{sleep, spawn};
use std::time::Duration;

use crate::{Event, Matched, Setup, Source, Trigger};
use anyhow::{Context, Result};
use parking_lot::{Condvar, Mutex};
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

use crate::processes;

/// Longer lines are matched in pieces.
const LINE_BYTES_MAX: usize = 64 << 10;
/// The most characters that are kept of a log line or a path.
const QUOTE_CHARS_MAX: usize = 200;
/// How soon the reader of a silent log notices that its trigger was removed.
const REMOVAL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the daemon keeps running with a disk that stands still. An answer that does not wait for the
/// held call gets out in this time.
const HOLD_BEFORE_FREEZE: Duration = Duration::from_millis(50);

pub(crate) struct Triggers {
    pidfile: String,
    logs: Vec<String>,
    armed: Mutex<BTreeMap<String, Armed>>,
    changed: Condvar,
}

struct Armed {
    /// The events that have yet to happen.
    awaited: VecDeque<Event>,
    /// The log line that it has waited for, and its last event.
    matched: Vec<Matched>,
    freezes: bool,
    holds_disk: bool,
    has_fired: bool,
}

impl Armed {
    /// Counts an event. True if it was the last one.
    fn count(&mut self, source: Source, subjects: impl Fn() -> Vec<String>) -> bool {
        let Some(next) = self.awaited.front_mut().filter(|it| it.source == source) else {
            return false;
        };
        let Some(subject) = subjects().into_iter().find(|it| next.pattern.matches(it)) else {
            return false;
        };
        match next.skip.checked_sub(1) {
            Some(skip) => next.skip = skip,
            None => _ = self.awaited.pop_front(),
        }
        let is_last = self.awaited.is_empty();
        if is_last || source == Source::Log {
            // A message is binary, and may be secret.
            let quoted = subject.chars().filter(|_| source != Source::Message);
            let subject = quoted.take(QUOTE_CHARS_MAX).collect();
            self.matched.push(Matched { source, subject });
        }
        is_last
    }
}

impl Triggers {
    pub(crate) fn new(setup: &Setup) -> Triggers {
        Triggers {
            pidfile: setup.pidfile.clone(),
            logs: [&setup.log]
                .into_iter()
                .chain(&setup.other_logs)
                .cloned()
                .collect(),
            armed: Mutex::default(),
            changed: Condvar::new(),
        }
    }

    pub(crate) fn add(self: &Arc<Self>, id: &str, trigger: Trigger) -> Result<()> {
        let logs = self
            .logs
            .iter()
            .filter(|_| trigger.first.source == Source::Log);
        let logs = logs.map(|log| Tail::open(log).with_context(|| format!("cannot follow {log}")));
        let logs = logs.collect::<Result<Vec<Tail>>>()?;
        self.armed.lock().insert(
            id.to_owned(),
            Armed {
                awaited: [trigger.first].into_iter().chain(trigger.then).collect(),
                matched: Vec::new(),
                freezes: trigger.freeze,
                holds_disk: false,
                has_fired: false,
            },
        );
        for log in logs {
            let (triggers, id) = (Arc::clone(self), id.to_owned());
            spawn(move || triggers.follow(&id, log));
        }
        Ok(())
    }

    /// Returns true if the trigger has fired. The caller then resumes the daemon.
    pub(crate) fn remove(&self, id: &str) -> Option<bool> {
        let removed = self.armed.lock().remove(id);
        self.changed.notify_all();
        removed.map(|armed| armed.has_fired)
    }

    pub(crate) fn contains(&self, id: &str) -> bool {
        self.armed.lock().contains_key(id)
    }

    pub(crate) fn wait_until_removed(&self, id: &str) {
        self.changed
            .wait_while(&mut self.armed.lock(), |armed| armed.contains_key(id));
    }

    /// Waits until a trigger fires, and returns its [`Matched`] events as JSON. Empty after a timeout.
    pub(crate) fn wait(&self, id: &str, timeout: Duration) -> Result<String> {
        let mut armed = self.armed.lock();
        let is_waiting =
            |armed: &mut BTreeMap<String, Armed>| armed.get(id).is_some_and(|it| !it.has_fired);
        self.changed.wait_while_for(&mut armed, is_waiting, timeout);
        let armed = armed.get(id).context("the trigger was removed")?;
        if !armed.has_fired {
            return Ok(String::new());
        }
        Ok(serde_json::to_string(&armed.matched)?)
    }

    /// Reports a call or a message. Returns the ID of a trigger that it has fired, and that holds it back.
    pub(crate) fn observe(
        self: &Arc<Self>,
        source: Source,
        subjects: impl Fn() -> Vec<String>,
    ) -> Option<String> {
        let mut holder = None;
        for (id, armed) in &mut *self.armed.lock() {
            if !armed.count(source, &subjects) {
                continue;
            }
            holder = armed.freezes.then(|| id.clone()).or(holder);
            armed.holds_disk = armed.freezes && source.is_on_disk();
            if !armed.holds_disk {
                self.fire(armed);
                continue;
            }
            let (triggers, id) = (Arc::clone(self), id.clone());
            spawn(move || {
                sleep(HOLD_BEFORE_FREEZE);
                if let Some(armed) = triggers.armed.lock().get_mut(&id) {
                    triggers.fire(armed);
                }
            });
        }
        holder
    }

    /// The ID of a trigger that holds a call. Later calls wait as well, so that the disk stays as it is.
    pub(crate) fn holder_of_disk(&self) -> Option<String> {
        let armed = self.armed.lock();
        let holder = armed.iter().find(|(_, armed)| armed.holds_disk);
        holder.map(|(id, _)| id.clone())
    }

    fn fire(&self, armed: &mut Armed) {
        if armed.freezes {
            for daemon in processes::daemons(&self.pidfile) {
                processes::freeze(daemon);
            }
        }
        armed.has_fired = true;
        self.changed.notify_all();
    }

    fn follow(&self, id: &str, mut log: Tail) {
        loop {
            let line = log.next_line();
            let mut armed = self.armed.lock();
            let Some(armed) = armed.get_mut(id).filter(|it| !it.has_fired) else {
                return;
            };
            if line.is_some_and(|line| armed.count(Source::Log, || vec![line.clone()])) {
                return self.fire(armed);
            }
        }
    }
}

/// Reads the lines that are appended to a file.
struct Tail {
    file: BufReader<File>,
    changes: OwnedFd,
    line: Vec<u8>,
}

impl Tail {
    fn open(path: &str) -> Result<Tail> {
        let mut file = File::open(path)?;
        file.seek(SeekFrom::End(0))?;
        let changes = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC)?;
        inotify::add_watch(&changes, path, WatchFlags::MODIFY)?;
        Ok(Tail {
            file: BufReader::new(file),
            changes,
            line: Vec::new(),
        })
    }

    /// Returns a complete line, or else waits a moment for the file to grow.
    fn next_line(&mut self) -> Option<String> {
        let room = (LINE_BYTES_MAX - self.line.len()) as u64;
        let read = (&mut self.file)
            .take(room)
            .read_until(b'\n', &mut self.line);
        read.expect("the log is readable");
        if self.line.ends_with(b"\n") || self.line.len() == LINE_BYTES_MAX {
            let line = std::mem::take(&mut self.line);
            return Some(String::from_utf8_lossy(&line).trim_end().to_owned());
        }
        ordeal_sys::wait_readable(self.changes.as_raw_fd(), REMOVAL_INTERVAL);
        // Fails if nothing has changed.
        let _ = rustix::io::read(&self.changes, &mut [0; 1024]);
        None
    }
}
