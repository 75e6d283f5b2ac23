//! A running workload program: requests, answers, and everything that can go wrong with them.
//!
//! A request is `{"id": 7, "type": "step", …}`, and its answer `{"id": 7, "answer": …}`. The id
//! reveals a stray line, which would otherwise shift all later answers by one request.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::description::TIMEOUT;
use crate::child::{self, Child, shown};
use crate::shipped;

const LINE_MEBIBYTES_MAX: usize = 64;

/// How often a blocked read or write looks at the deadline.
const POLL: Duration = Duration::from_millis(100);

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
                .stderr(log.try_clone()?);
            let child = Child::spawn(&mut command).map_err(|error| {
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
        child::last_lines(&self.log)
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
                    self.child.as_ref().and_then(|it| it.await_exit(None));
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

    fn has_exited(&self) -> bool {
        self.child.as_ref().is_none_or(|it| it.status().is_some())
    }

    /// Ends the program and its children, first with this signal. Returns its exit status in words.
    fn stop(&mut self, signal: Signal) -> String {
        let status = self.child.take().and_then(|it| it.await_exit(Some(signal)));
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
