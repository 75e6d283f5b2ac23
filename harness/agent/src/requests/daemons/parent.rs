//! The process that waits for a daemon, and the one that becomes the daemon.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{ExitStatus, Stdio};
use std::time::Instant;

use anyhow::{Context, Result};
use rustix::process::{self as unix, Resource, WaitOptions, getrlimit, setrlimit};

use super::family::Family;
use super::pidfile::Pidfile;
use super::restarts::is_worth_a_restart;
use super::whole_syncs;
use crate::requests::OWN_PROGRAM;
use crate::requests::host::processes::Process;
use crate::requests::host::{bell, paths, tools, volatile};
use crate::supervision::{SUPERVISED, is_plain_exit};

const FORKED: &str = "ordeal: the program has exited and left processes in the background, which were killed. \
    A daemon must stay in the foreground; give it its option for that, such as --foreground or --daemonize=no\n";

fn this_process() -> Result<Process> {
    Process::with_id(std::process::id()).context("cannot read /proc")
}

/// Tells the agent the daemon's process ID, or why it has none. The agent may have gone.
pub(super) fn report(line: &str) {
    let _ = rustix::io::write(io::stdin(), format!("{line}\n").as_bytes());
}

/// Ends the report, and lets go of the lock.
pub(super) fn release_agent() -> Result<()> {
    let null = File::options().read(true).write(true).open("/dev/null")?;
    rustix::stdio::dup2_stdout(&null)?;
    Ok(rustix::stdio::dup2_stdin(&null)?)
}

/// Runs as the parent of a daemon. If it fails to record an exit, `PIDFILE.parent` stays and tells of that.
pub(super) fn supervise(daemon: &Pidfile, wait: impl FnOnce() -> Result<()>) -> Result<()> {
    let announced = paths::replace(
        &daemon.file("parent"),
        0o644,
        &format!("{}\n", this_process()?),
    );
    let done = announced
        .and_then(|()| wait())
        .and_then(|()| paths::remove(&daemon.file("parent")));
    bell::ring_all();
    done.inspect_err(|error| report(&format!("{error:#}")))
}

/// `is_meant_to_run` says whether a system's daemon is restarted after a crash.
pub(crate) fn run(pidfile: &str, is_meant_to_run: fn(&str) -> Result<bool>) -> Result<()> {
    let daemon = Pidfile::new(pidfile);
    let started = Instant::now();
    let mut crashed = None;
    let mut is_by_design = false;
    supervise(&daemon, || {
        let (log, _, argv) = daemon.command()?;
        let (variables, _) = without_env(&argv);
        let is_supervised = variables.iter().any(|(name, _)| *name == SUPERVISED);
        let from = daemon.record_start(&log)?;
        // Some emulators cannot do this. Orphans are then only known by their environment.
        let _ = unix::set_child_subreaper(Some(unix::getpid()));
        let mut command = tools::command(&[OWN_PROGRAM, "become", pidfile]);
        ordeal_sys::spawn::in_new_session(&mut command);
        let child = if daemon.is_of_system() {
            whole_syncs::spawn(&mut command)?
        } else {
            command.spawn()?
        };
        let process = Process::with_id(child.id()).context("cannot read /proc")?;
        release_agent()?;
        let status = reap_until(process)?;
        let is_expected = daemon.was_told(process, code_of(status));
        let has_forked =
            status.success() && !is_expected && !is_supervised && Family::adopted(&daemon).kill();
        is_by_design = is_supervised && !is_expected && is_plain_exit(code_of(status));
        let line = if has_forked {
            Some(FORKED.to_owned())
        } else if is_by_design {
            Some(format!(
                "ordeal: the daemon has exited with code {}\n",
                code_of(status)
            ))
        } else {
            last_words(status)
        };
        if let (Some(line), Ok(mut log)) = (line, File::options().append(true).open(&log)) {
            // The disk may be full.
            let _ = log.write_all(line.as_bytes());
        }
        if is_by_design {
            crashed = Some(process);
        } else if !is_expected {
            daemon.record_exit(code_of(status), from..paths::size(&log))?;
            let has_crashed = is_worth_a_restart(code_of(status))
                && (status.signal().is_some() || !daemon.has_logged_stop(&log, from)?);
            crashed = has_crashed.then_some(process);
        }
        Ok(())
    })?;
    match crashed.filter(|_| daemon.is_of_system()) {
        Some(process) if is_by_design => daemon.restart_after_exit(process),
        Some(process) => daemon.restart_after_crash(process, started.elapsed(), is_meant_to_run),
        None => Ok(()),
    }
}

/// Waits for the daemon, and meanwhile for the orphans of its children.
fn reap_until(daemon: Process) -> Result<ExitStatus> {
    loop {
        let ended = rustix::io::retry_on_intr(|| unix::wait(WaitOptions::empty()))?;
        if let Some((_, status)) = ended.filter(|(id, _)| id.as_raw_pid() == daemon.pid) {
            return Ok(ExitStatus::from_raw(status.as_raw()));
        }
    }
}

/// As in a shell: 128 plus the number of a signal.
pub(super) fn code_of(status: ExitStatus) -> u8 {
    status
        .code()
        .or(status.signal().map(|it| 128 + it))
        .map_or(u8::MAX, |it| it as u8)
}

/// The line that a shell would print. It shows in the log where a process has ended.
fn last_words(status: ExitStatus) -> Option<String> {
    let signal = match status.signal()? {
        libc::SIGABRT => "Aborted",
        libc::SIGBUS => "Bus error",
        libc::SIGFPE => "Floating point exception",
        libc::SIGILL => "Illegal instruction",
        libc::SIGKILL => "Killed",
        libc::SIGSEGV => "Segmentation fault",
        libc::SIGTERM => "Terminated",
        libc::SIGTRAP => "Trace/breakpoint trap",
        _ => return None,
    };
    Some(format!(
        "{signal}{}\n",
        if status.core_dumped() {
            " (core dumped)"
        } else {
            ""
        }
    ))
}

/// Writes the pidfile, and replaces this process with the daemon. So a trigger finds the daemon at its very first call.
/// Returns the exit code that a shell has for a program that it cannot run.
pub(crate) fn become_daemon(pidfile: &str, join_clock: impl FnOnce() -> Result<()>) -> u8 {
    // Unlike stdin, this copy is closed only if the program starts.
    let agent = io::stdin().as_fd().try_clone_to_owned().map(File::from);
    let Err(error) = execute(&Pidfile::new(pidfile), join_clock);
    let _ = agent.and_then(|mut it| writeln!(it, "{error:#}"));
    let _ = writeln!(io::stderr(), "{error:#}");
    if error
        .downcast_ref::<io::Error>()
        .is_some_and(|it| it.kind() == ErrorKind::NotFound)
    {
        127
    } else {
        126
    }
}

fn execute(
    daemon: &Pidfile,
    join_clock: impl FnOnce() -> Result<()>,
) -> Result<std::convert::Infallible> {
    let (log, folder, argv) = daemon.command()?;
    let (variables, argv) = without_env(&argv);
    let (mut command, log) = (tools::command(argv), paths::open_to_append(&log)?);
    command
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log);
    command
        .current_dir(&folder)
        .env("PWD", &folder)
        .env("ORDEAL_DAEMON", daemon.mark());
    command.envs(
        daemon
            .account()?
            .first()
            .map(|user| ("ORDEAL_DAEMON_USER", user)),
    );
    // A run that collects assertions creates this folder. The daemon may change its user.
    if daemon.is_of_system() && volatile("assertions").is_dir() {
        let output = volatile(&format!("assertions/daemon.{}", paths::random_name()));
        paths::replace(&output, 0o666, "")?;
        command.env("ANTITHESIS_SDK_LOCAL_OUTPUT", output);
    }
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    // An unlimited maximum cannot be the current limit.
    let _ = setrlimit(Resource::Nofile, files);
    if paths::exists(&daemon.file("launcher")) {
        join_clock()?;
    }
    let process = this_process()?;
    paths::replace(daemon.path(), 0o644, &format!("{process}\n"))?;
    report(&process.pid.to_string());
    Err(command.envs(variables).exec()).with_context(|| format!("cannot run {}", argv[0]))
}

/// Splits `env NAME=VALUE… PROGRAM…`. With `env` in between, a missing program would look like one that has exited.
pub(super) fn without_env(argv: &[String]) -> (Vec<(&str, &str)>, &[String]) {
    let variables: Vec<_> = argv
        .iter()
        .skip(1)
        .map_while(|it| it.split_once('='))
        .collect();
    match &argv[1 + variables.len()..] {
        rest @ [_, ..] if argv[0] == "env" && !argv[1].starts_with('-') => (variables, rest),
        _ => (Vec::new(), argv),
    }
}
