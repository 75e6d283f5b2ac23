//! Runs a user's command, and passes its input and its outputs on.

use std::io::{self, ErrorKind, PipeReader, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::thread::spawn;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use serde::{Deserialize, Serialize};

use super::host::{self, tools};
use super::wire::{CHUNK_BYTES, FrameKind};
use crate::requests::{Effect, Exchange, Request};

/// The time between SIGTERM and SIGKILL, for a command that takes too long.
const KILL_AFTER: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Termination {
    Exited(i32),
    Killed,
    TimedOut,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunCommand {
    pub argv: Vec<String>,
    pub has_input: bool,
    pub limit: Option<Duration>,
    /// Also wait for the processes in the background that have its outputs open, as `sshd` does.
    pub awaits_outputs: bool,
}

impl Request for RunCommand {
    type Reply = Termination;
    const NAME: &str = "run";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, exchange: &Exchange) -> Result<Termination> {
        ensure!(!self.argv.is_empty(), "the command is empty");
        let mut child = match self.start(&[]) {
            Ok(child) => child,
            Err(error) if error.kind() == ErrorKind::InvalidInput => return Err(error.into()),
            // `env` runs a script without `#!`, and has the usual exit codes and messages for other programs.
            Err(_) => self.start(&["env"])?,
        };
        if let Some(mut stdin) = child.stdin.take() {
            let exchange = exchange.clone();
            // A command need not read all its input.
            spawn(move || exchange.copy_input(&mut stdin));
        }
        let outputs = [
            child.stdout.take().map(OwnedFd::from),
            child.stderr.take().map(OwnedFd::from),
        ];
        let (group, (end, alive)) = (Pid::from_child(&child), io::pipe()?);
        let status = spawn(move || (child.wait(), drop(alive)).0);
        let mut pipes = Pipes {
            end: Some(end),
            outputs: outputs.map(|it| it.map(PipeReader::from)),
        };
        if !pipes.forward(exchange, self.limit, self.awaits_outputs) {
            for signal in [Signal::TERM, Signal::KILL] {
                let _ =
                    kill_process_group(group, signal).and(kill_process_group(group, Signal::CONT));
                pipes.forward(exchange, Some(KILL_AFTER), false);
            }
            return Ok(Termination::TimedOut);
        }
        for mut output in pipes.outputs.into_iter().flatten() {
            spawn(move || io::copy(&mut output, &mut io::sink()));
        }
        Ok(status
            .join()
            .expect("waiting does not panic")?
            .code()
            .map_or(Termination::Killed, Termination::Exited))
    }
}

impl RunCommand {
    fn start(&self, prefix: &[&str]) -> io::Result<Child> {
        let mut command = tools::command(&tools::words(prefix, &self.argv));
        command.stdin(if self.has_input {
            Stdio::piped()
        } else {
            Stdio::null()
        });
        command
            .current_dir(host::from_login(Path::new("")))
            .process_group(0);
        command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
    }
}

/// Each is `None` after its end.
struct Pipes {
    /// Ends with the process.
    end: Option<PipeReader>,
    outputs: [Option<PipeReader>; 2],
}

impl Pipes {
    /// Sends the outputs until the command is over. Returns false after `limit`.
    fn forward(
        &mut self,
        exchange: &Exchange,
        limit: Option<Duration>,
        awaits_outputs: bool,
    ) -> bool {
        let (start, mut chunk) = (Instant::now(), vec![0; CHUNK_BYTES]);
        loop {
            let is_over =
                self.end.is_none() && (!awaits_outputs || self.outputs.iter().all(Option::is_none));
            let Some(left) = limit.map_or(Some(Duration::from_secs(3600)), |it| {
                it.checked_sub(start.elapsed())
            }) else {
                return is_over;
            };
            let pipes = [&self.end, &self.outputs[0], &self.outputs[1]]
                .map(|it| it.as_ref().map(AsRawFd::as_raw_fd));
            let [has_ended, readable @ ..] =
                ordeal_sys::wait_any_readable(pipes, if is_over { Duration::ZERO } else { left });
            if is_over && readable == [false; 2] {
                return true;
            }
            self.end.take_if(|_| has_ended);
            for (at, kind) in [FrameKind::Stdout, FrameKind::Stderr]
                .into_iter()
                .enumerate()
                .filter(|it| readable[it.0])
            {
                self.outputs[at].take_if(|pipe| match pipe.read(&mut chunk) {
                    Ok(0) | Err(_) => true,
                    Ok(length) => exchange.send(kind, &chunk[..length]).is_err(),
                });
            }
        }
    }
}
