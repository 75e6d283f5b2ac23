//! Runs the host's own programs, such as `iptables`.

use std::fs::File;
use std::io::{self, ErrorKind, Seek, Write};
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{Pid, Signal, kill_process_group, setpriority_process};

use crate::requests::{OWN_PROGRAM, PATH};

const LIMIT: Duration = Duration::from_secs(55);
const HIGHEST_PRIORITY: i32 = -20;
const LONG_LIMIT: Duration = Duration::from_secs(3600);

pub(crate) struct ToolOutput {
    /// None after a signal.
    pub(crate) code: Option<i32>,
    pub(crate) stdout: Vec<u8>,
    pub(crate) stderr: String,
}

pub(crate) fn is_installed(program: &str) -> bool {
    PATH.split(':')
        .any(|folder| Path::new(folder).join(program).is_file())
}

/// `argv` must not be empty.
pub(crate) fn command(argv: &[impl AsRef<str>]) -> Command {
    let program = argv[0].as_ref();
    let mut command = Command::new(program);
    command.args(argv[1..].iter().map(AsRef::as_ref));
    if program == OWN_PROGRAM {
        command.arg0("ordeal-injector");
    }
    command
}

/// Starts a mode of this program that may outlive the agent.
pub(crate) fn start_detached(mut command: Command) -> Result<()> {
    let mut child = ordeal_sys::spawn::in_new_session(&mut command)
        .spawn()
        .context("cannot start a process")?;
    std::thread::Builder::new().spawn(move || child.wait())?;
    Ok(())
}

/// Unlike a pipe, it neither fills up, nor is it kept open by a process in the background.
fn memory_file(content: &[u8]) -> io::Result<File> {
    let mut file = File::from(memfd_create("ordeal", MemfdFlags::CLOEXEC)?);
    file.write_all(content)?;
    file.rewind()?;
    Ok(file)
}

fn content(file: &File) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; file.metadata()?.len() as usize];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes)
}

/// The program ends with the agent, so that it changes nothing after the next agent has looked.
fn execute(mut command: Command, input: File, limit: Duration) -> Result<ToolOutput> {
    let program = command.get_program().display().to_string();
    let (stdout, stderr) = (memory_file(&[])?, memory_file(&[])?);
    command
        .env("PATH", PATH)
        .process_group(0)
        .stdin(input)
        .stdout(stdout.try_clone()?)
        .stderr(stderr.try_clone()?);
    let child = ordeal_sys::spawn::ending_with_thread(&mut command)
        .spawn()
        .map_err(|error| match error.kind() {
            ErrorKind::NotFound => anyhow!("{program}: not found"),
            _ => anyhow!("cannot run {program}: {error}"),
        })?;
    let code = wait(child, limit).with_context(|| format!("{program} did not finish"))?;
    let stderr = String::from_utf8_lossy(&content(&stderr)?)
        .trim()
        .to_owned();
    Ok(ToolOutput {
        code,
        stdout: content(&stdout)?,
        stderr,
    })
}

fn wait(mut child: Child, limit: Duration) -> Result<Option<i32>> {
    let (group, (ended, status)) = (Pid::from_child(&child), channel());
    std::thread::Builder::new().spawn(move || ended.send(child.wait()))?;
    match status.recv_timeout(limit) {
        Err(RecvTimeoutError::Timeout) => {
            let _ = kill_process_group(group, Signal::KILL);
            bail!("timed out after {limit:?}")
        }
        status => Ok(status??.code()),
    }
}

fn in_english(argv: &[&str]) -> Command {
    let mut command = command(argv);
    command.env("LC_ALL", "C");
    command
}

impl ToolOutput {
    fn checked(self, program: &str) -> Result<Vec<u8>> {
        match self.code {
            Some(0) => Ok(self.stdout),
            _ if self.stderr.is_empty() => bail!("{program} failed without a message"),
            _ => bail!("{}", self.stderr),
        }
    }
}

/// Runs a user's command, whatever its exit code.
pub(crate) fn attempt(argv: &[&str]) -> Result<ToolOutput> {
    let mut command = command(argv);
    command.current_dir(super::from_login(Path::new("")));
    execute(command, memory_file(&[])?, LIMIT)
}

/// Runs a program on a file, whatever its exit code.
pub(crate) fn attempt_on(argv: &[&str], input: File) -> Result<ToolOutput> {
    execute(in_english(argv), input, LIMIT)
}

pub(crate) fn feed(argv: &[&str], input: &[u8]) -> Result<Vec<u8>> {
    attempt_on(argv, memory_file(input)?)?.checked(argv[0])
}

pub(crate) fn run(argv: &[&str]) -> Result<String> {
    Ok(String::from_utf8_lossy(&feed(argv, &[])?).into_owned())
}

/// For a short program that begins or ends a fault. On a busy host, it does not queue behind the system's threads.
pub(crate) fn run_urgently(argv: &[&str], input: &str) -> Result<String> {
    // A priority belongs to a thread, and its children inherit it.
    let run = || {
        // Containers may refuse this.
        let _ = setpriority_process(None, HIGHEST_PRIORITY);
        feed(argv, input.as_bytes())
    };
    let output = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, run)?;
        thread.join().expect("running a program does not panic")
    })?;
    Ok(String::from_utf8_lossy(&output).into_owned())
}

/// For a program that copies a system's data.
pub(crate) fn run_long(argv: &[&str]) -> Result<()> {
    execute(in_english(argv), memory_file(&[])?, LONG_LIMIT)?
        .checked(argv[0])
        .map(drop)
}

/// Fixed words, followed by others.
pub(crate) fn words<'a>(fixed: &[&'a str], others: &'a [String]) -> Vec<&'a str> {
    fixed
        .iter()
        .copied()
        .chain(others.iter().map(String::as_str))
        .collect()
}
