//! Starts a node's daemons on one recorded state after the other, without a shell in between.
//!
//! Each line on stdin has a list of [`Request`]s, and gets one line in reply: a [`Status`] or an error.
//! The daemons end when stdin does.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, Read, Seek, SeekFrom, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use rustix::io::Errno;
use rustix::process::{self, Pid, Resource, Signal, WaitOptions};
use serde::{Deserialize, Serialize};

use super::State;
use super::image::Images;
use crate::supervision::{SUPERVISED, is_plain_exit};

/// How much of the end of a log is returned.
const LOG_BYTES_MAX: u64 = 256 << 10;

/// A daemon that expects a supervisor is started again after this time, as in a real run.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// How often the daemons are looked after while no request arrives.
const SUPERVISION_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Request {
    /// Sets the daemons, in the order of their start.
    Daemons(Vec<Launch>),
    /// Replaces the data, and empties the logs. The daemons must not be running.
    Restore(State),
    Start,
    /// Kills the daemons, and waits until all their processes are gone.
    Kill,
    /// Adds the logs to the reply.
    Logs,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Launch {
    pub argv: Vec<String>,
    pub env: BTreeMap<String, String>,
    pub cwd: String,
    pub log: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Status {
    /// The daemons that have exited on their own since the last restore: the index of each, and its exit
    /// code or 128 plus the number of the signal. Exits that a supervisor would answer with a start do not count.
    pub exits: Vec<(usize, u8)>,
    pub logs: Vec<String>,
}

struct Rebuilder {
    images: Images,
    daemons: Vec<Launch>,
    /// The indexes of the running daemons.
    running: Vec<(Pid, usize)>,
    exits: Vec<(usize, u8)>,
    /// When to start a daemon again, and its index.
    restarts: Vec<(Instant, usize)>,
}

pub(crate) fn serve(recording: &str) -> Result<()> {
    // Processes that outlive their parents then become children of this one.
    process::set_child_subreaper(Some(process::getpid()))?;
    let mut files = process::getrlimit(Resource::Nofile);
    files.current = files.maximum;
    process::setrlimit(Resource::Nofile, files)?;
    let mut rebuilder = Rebuilder {
        images: Images::read(recording)?,
        daemons: Vec::new(),
        running: Vec::new(),
        exits: Vec::new(),
        restarts: Vec::new(),
    };
    let answered = rebuilder.answer_all();
    rebuilder.kill().and(answered)
}

impl Rebuilder {
    fn answer_all(&mut self) -> Result<()> {
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            let mut lines = std::io::stdin().lock().lines();
            lines.try_for_each(|line| sender.send(line))
        });

        loop {
            let line = match lines.recv_timeout(SUPERVISION_INTERVAL) {
                Ok(line) => line?,
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
                Err(RecvTimeoutError::Timeout) => {
                    self.supervise()?;
                    continue;
                }
            };
            let reply = self.answer(serde_json::from_str(&line)?);
            let reply = serde_json::to_string(&reply.map_err(|error| format!("{error:#}")))?;
            std::io::stdout().write_all((reply + "\n").as_bytes())?;
        }
    }

    /// Notes the exits so far, and makes the restarts that are due.
    fn supervise(&mut self) -> Result<()> {
        while self.reap(WaitOptions::NOHANG)? {}

        let now = Instant::now();
        let due: Vec<_> = self.restarts.extract_if(.., |(at, _)| *at <= now).collect();
        due.into_iter().try_for_each(|(_, index)| self.start(index))
    }

    fn answer(&mut self, requests: Vec<Request>) -> Result<Status> {
        let mut logs = Vec::new();
        self.supervise()?;
        for request in requests {
            match request {
                Request::Daemons(daemons) => self.daemons = daemons,
                Request::Restore(state) => {
                    let folders = self.images.recording.folders.clone();
                    self.images.restore(state, &folders)?;
                    self.exits.clear();
                    for daemon in &self.daemons {
                        open_log(daemon)?.set_len(0)?;
                    }
                }
                Request::Start => {
                    (0..self.daemons.len()).try_for_each(|index| self.start(index))?;
                }
                Request::Kill => self.kill()?,
                Request::Logs => logs = self.daemons.iter().map(read_log).collect::<Result<_>>()?,
            }
        }
        let exits = self.exits.clone();
        Ok(Status { exits, logs })
    }

    fn start(&mut self, index: usize) -> Result<()> {
        let daemon = &self.daemons[index];
        let (program, arguments) = daemon.argv.split_first().context("an empty command")?;
        let log = open_log(daemon)?;

        let mut command = Command::new(program);
        command
            .args(arguments)
            .envs(&daemon.env)
            .current_dir(&daemon.cwd);
        command
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        let child = command.process_group(0).spawn();
        let child = child.with_context(|| format!("cannot run {program}"))?;
        self.running.push((Pid::from_child(&child), index));
        Ok(())
    }

    /// Notes the end of one child. Returns false if none has ended, or if none is left.
    fn reap(&mut self, options: WaitOptions) -> Result<bool> {
        let (pid, status) = match process::wait(options) {
            Ok(Some(ended)) => ended,
            Ok(None) | Err(Errno::CHILD) => return Ok(false),
            Err(error) => return Err(error.into()),
        };
        let signal = status.terminating_signal();
        let is_ours = signal == Some(libc::SIGKILL) && !options.contains(WaitOptions::NOHANG);
        let code = status.exit_status().or(signal.map(|it| 128 + it));
        for (_, index) in self.running.extract_if(.., |it| it.0 == pid) {
            let Some(code) = code.filter(|_| !is_ours).map(|code| code as u8) else {
                continue;
            };
            if self.daemons[index].env.contains_key(SUPERVISED) && is_plain_exit(code) {
                self.restarts.push((Instant::now() + RESTART_DELAY, index));
            } else {
                self.exits.push((index, code));
            }
        }
        Ok(true)
    }

    fn kill(&mut self) -> Result<()> {
        // Any of these processes may have ended already.
        for (pid, _) in &self.running {
            let _ = process::kill_process_group(*pid, Signal::KILL);
        }
        loop {
            let children = fs::read_to_string("/proc/thread-self/children")?;
            let children = children.split_whitespace().flat_map(str::parse);
            for child in children.filter_map(Pid::from_raw) {
                let _ = process::kill_process(child, Signal::KILL);
            }
            if !self.reap(WaitOptions::empty())? {
                self.restarts.clear();
                return Ok(());
            }
        }
    }
}

fn open_log(daemon: &Launch) -> Result<File> {
    let path = std::path::Path::new(&daemon.log);
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    let log = File::options()
        .create(true)
        .read(true)
        .append(true)
        .open(path);
    log.with_context(|| format!("cannot open {}", daemon.log))
}

fn read_log(daemon: &Launch) -> Result<String> {
    let (mut log, mut end) = (open_log(daemon)?, Vec::new());
    let length = log.metadata()?.len();
    log.seek(SeekFrom::Start(length.saturating_sub(LOG_BYTES_MAX)))?;
    log.take(LOG_BYTES_MAX).read_to_end(&mut end)?;
    Ok(String::from_utf8_lossy(&end).into_owned())
}
