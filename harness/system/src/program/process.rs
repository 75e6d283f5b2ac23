//! A running workload program: requests, answers, and everything that can go wrong with them.
//!
//! A request is `{"id": 7, "type": "step", …}`, and its answer `{"id": 7, "answer": …}`. The id
//! reveals a stray line, which would otherwise shift all later answers by one request.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use ordeal_yaml::source::shortened;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::description::TIMEOUT;
use crate::shipped;

const LINE_MEBIBYTES_MAX: usize = 64;

/// How often a blocked read or write looks at the deadline.
const POLL: Duration = Duration::from_millis(100);

/// How long a program may take to exit.
const EXIT_GRACE: Duration = Duration::from_secs(2);

/// How much of a line and of the log an error shows.
const SHOWN_CHARS: usize = 600;
const LOG_LINES: usize = 12;

/// A running program. It is stopped when this is dropped. After a failure, every request fails with
/// the same error.
#[derive(Debug)]
pub struct Program {
    /// The time limit of each answer.
    pub timeout: Duration,
    name: String,
    /// None once it has been stopped.
    child: Option<Child>,
    /// Sockets instead of pipes, because they have timeouts.
    stdin: UnixStream,
    stdout: BufReader<UnixStream>,
    log: File,
    id: u64,
    /// The last exchange.
    request: Vec<u8>,
    line: Vec<u8>,
    failure: Option<String>,
}

#[derive(Serialize)]
struct Request<'a, F> {
    id: u64,
    #[serde(rename = "type")]
    kind: &'a str,
    #[serde(flatten)]
    fields: F,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, bound = "T: Deserialize<'de>")]
struct Reply<T> {
    id: u64,
    // Required, even if it may be null.
    #[serde(deserialize_with = "T::deserialize")]
    answer: T,
}

impl Program {
    /// `file` is an absolute path.
    pub(super) fn spawn(file: &Path, log: Option<&Path>) -> Result<Program, String> {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let spawn = || -> io::Result<Program> {
            let log = match log {
                Some(log) => File::options()
                    .create(true)
                    .read(true)
                    .append(true)
                    .open(log)?,
                None => tempfile::tempfile()?,
            };
            let (stdin, its_stdin) = UnixStream::pair()?;
            let (stdout, its_stdout) = UnixStream::pair()?;
            stdin.set_write_timeout(Some(POLL))?;
            stdout.set_read_timeout(Some(POLL))?;
            let mut command = command(file)?;
            command
                .stdin(OwnedFd::from(its_stdin))
                .stdout(OwnedFd::from(its_stdout))
                .stderr(log.try_clone()?)
                // After Ctrl-C, a run still needs its final reads and its check.
                .process_group(0);
            let child = command.spawn().map_err(|error| {
                let program = command.get_program().display();
                io::Error::other(format!("{program}, or its interpreter: {error}"))
            })?;
            Ok(Program {
                timeout: TIMEOUT,
                name: name.to_string(),
                child: Some(child),
                stdin,
                stdout: BufReader::new(stdout),
                log,
                id: 0,
                request: Vec::new(),
                line: Vec::new(),
                failure: None,
            })
        };
        spawn().map_err(|error| format!("cannot start the program {name}: {error}"))
    }

    /// Sends a request with the fields of an object, and waits for the answer.
    pub fn ask<T: DeserializeOwned>(
        &mut self,
        kind: &str,
        fields: &impl Serialize,
    ) -> Result<T, String> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        self.id += 1;
        let id = self.id;
        self.request.clear();
        serde_json::to_writer(&mut self.request, &Request { id, kind, fields })
            .expect("a request is plain JSON");
        self.request.push(b'\n');
        self.exchange()?;
        match serde_json::from_slice::<Reply<T>>(&self.line) {
            Ok(reply) if reply.id == id => Ok(reply.answer),
            Ok(_) => Err(self.reject(&format!("expected the id {id}"))),
            Err(error) => Err(self.reject(&error.to_string())),
        }
    }

    /// Stops the program because of its last answer. Returns the error, which shows that answer.
    pub fn reject(&mut self, why: &str) -> String {
        self.stop(Signal::KILL);
        let line = shown(&self.line);
        self.fail(&format!("gave an invalid answer: {why}\n  answer:  {line}"))
    }

    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// The last lines that it wrote to stderr.
    pub fn last_lines(&self) -> Vec<String> {
        const BYTES_MAX: u64 = 64 << 10;
        let length = self.log.metadata().map_or(0, |it| it.len());
        let mut end = vec![0; length.min(BYTES_MAX) as usize];
        if self
            .log
            .read_exact_at(&mut end, length.saturating_sub(BYTES_MAX))
            .is_err()
        {
            return Vec::new();
        }
        let lines = end.split(|byte| *byte == b'\n').map(shown);
        let mut lines: Vec<String> = lines.filter(|line| !line.is_empty()).collect();
        lines.split_off(lines.len().saturating_sub(LOG_LINES))
    }

    /// Writes the request, and reads a line.
    fn exchange(&mut self) -> Result<(), String> {
        let deadline = Instant::now().checked_add(self.timeout);
        let (mut written, mut had_exited) = (0, false);
        self.line.clear();
        while !self.line.ends_with(b"\n") {
            let done = if written < self.request.len() {
                let done = self.stdin.write(&self.request[written..]);
                done.inspect(|bytes| written += bytes)
            } else {
                self.read_some()
            };
            let is_waiting = |it: &io::Error| {
                matches!(it.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
            };
            match done {
                Ok(1..) => {}
                // Its children may keep its output open. It may also have answered just now.
                Err(error) if is_waiting(&error) && !had_exited => had_exited = self.has_exited(),
                _ => {
                    self.await_exit();
                    let status = self.stop(Signal::KILL);
                    return Err(self.fail(&format!("ended without an answer ({status})")));
                }
            }
            if self.line.len() > LINE_MEBIBYTES_MAX << 20 {
                return Err(self.reject(&format!("a line may have {LINE_MEBIBYTES_MAX} MiB")));
            }
            if !self.line.ends_with(b"\n") && deadline.is_some_and(|it| Instant::now() >= it) {
                // The Python module answers this signal with a traceback.
                self.stop(Signal::TERM);
                let (timeout, line) = (self.timeout, shown(&self.line));
                return Err(self.fail(&match &*line {
                    "" => format!("did not answer within {timeout:.0?}"),
                    _ => format!("did not end its line within {timeout:.0?}\n  answer:  {line}"),
                }));
            }
        }
        Ok(())
    }

    /// Appends what has arrived to the line, up to its end.
    fn read_some(&mut self) -> io::Result<usize> {
        let length = self.stdout.fill_buf()?.read_until(b'\n', &mut self.line)?;
        self.stdout.consume(length);
        Ok(length)
    }

    /// Does not reap the process, so that the id of its group stays reserved.
    fn has_exited(&self) -> bool {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let pid = self.child.as_ref().map(Pid::from_child);
        pid.is_none_or(|pid| !matches!(waitid(WaitId::Pid(pid), options), Ok(None)))
    }

    fn await_exit(&self) {
        let start = Instant::now();
        while !self.has_exited() && start.elapsed() < EXIT_GRACE {
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    /// Ends the program and its children, first with this signal. Returns its exit status in words.
    fn stop(&mut self, signal: Signal) -> String {
        let Some(pid) = self.child.as_ref().map(Pid::from_child) else {
            return String::new();
        };
        // These fail if all of them have exited.
        let _ = kill_process_group(pid, signal);
        self.await_exit();
        let _ = kill_process_group(pid, Signal::KILL);
        let status = self.child.take().and_then(|mut child| {
            // It may have left its group.
            let _ = child.kill();
            child.wait().ok()
        });
        status.map_or_else(String::new, |status| status.to_string())
    }

    fn fail(&mut self, what: &str) -> String {
        let (name, request) = (&self.name, shown(&self.request));
        let mut lines = vec![format!("the program {name} {what}\n  request: {request}")];
        let log = self.last_lines();
        lines.extend((!log.is_empty()).then(|| "last lines of its stderr:".to_owned()));
        lines.extend(log);
        self.failure.get_or_insert(lines.join("\n")).clone()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.stop(Signal::KILL);
    }
}

fn shown(line: &[u8]) -> String {
    let start = String::from_utf8_lossy(&line[..line.len().min(8 * SHOWN_CHARS)]);
    shortened(start.trim_end().to_owned(), SHOWN_CHARS)
}

/// The command that runs a file: the file itself, or Python for a script that is not executable.
fn command(file: &Path) -> io::Result<Command> {
    let mut start = Vec::new();
    File::open(file)?.take(2).read_to_end(&mut start)?;
    let is_executable = file.metadata()?.permissions().mode() & 0o111 != 0;
    let is_python = file.extension().is_some_and(|it| it == "py");
    let mut command = Command::new(file);
    if is_python && !(is_executable && start == b"#!") {
        command = Command::new("python3");
        command.arg(file);
    } else if !is_executable {
        let why = "it must be executable (`chmod +x`), or its name must end in .py";
        return Err(io::Error::other(why));
    }
    let own = std::env::var_os("PYTHONPATH").unwrap_or_default();
    let own = std::env::split_paths(&own).filter(|it| !it.as_os_str().is_empty());
    let module = shipped::python_modules()?;
    let path = std::env::join_paths(std::iter::once(module).chain(own));
    command
        .current_dir(file.parent().unwrap_or(file))
        .env("PYTHONPATH", path.map_err(io::Error::other)?)
        .env("PYTHONDONTWRITEBYTECODE", "1")
        // What a program prints before `serve` stays in the buffer until stdout is redirected.
        .env_remove("PYTHONUNBUFFERED")
        // The order of a set must depend only on the seed.
        .env("PYTHONHASHSEED", "0");
    Ok(command)
}
