//! The injector: runs on a node and injects faults into the disk, clock, packets and messages of
//! its daemon.
//!
//! `serve` stays resident during a run. Most other commands are requests to it, over a Unix socket
//! that only root can use.

use std::io::Write;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result};

use crate::requests::daemons::{container, parent};
use crate::requests::faults::{load, reboot, watchdog};
use crate::requests::operated::boot;
use crate::requests::{BUILD, installation, serving};
use crate::{clock, crash, packets, server};

const USAGE: &str = "\
usage: ordeal-injector COMMAND      (ordeal runs this program on the nodes)
  agent                     answer the requests of ordeal on stdin
  build                     print which agent this is; `build installed` fails if its file has changed
  boot SYSTEM               start the node of an operated cluster; `shutdown SYSTEM` stops it
  serve SETUP               mount the file system, start the relay, and answer the commands below
  exec PROGRAM ARG...       run a program on the virtual clock
  add ID RULE               start a fault, or arm a trigger
  remove ID                 end it, and print how many calls or messages it affected
  wait ID MILLISECONDS      print the event that fired a trigger, if there is one in time
  sync                      make all writes durable
  cut-power UNSYNCED SEED   undo unsynced changes: lost, torn or reordered; add `posix` or `keep-names`
  check                     fail if the injector has exited or has not worked correctly
  packets QUEUE NETEM...    shape the packets of a netfilter queue; needs no `serve`
  compare RECORDING         print how the recorded folders differ from the real ones; needs no `serve`
  rebuild RECORDING         put the recorded folders into the states on stdin; needs no `serve`";

/// Runs the program.
pub fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let socket = std::env::var("ORDEAL_INJECTOR_SOCKET");
    let socket = &socket.unwrap_or_else(|_| crate::requests::layers::socket());
    set_name(arguments.first().copied());
    let done = match arguments[..] {
        ["agent"] => serving::serve(None),
        ["agent", upload] => serving::serve(Some(upload)),
        ["build"] => print(BUILD),
        ["build", "installed"] => installation::require_unchanged().and_then(|()| print(BUILD)),
        ["boot", system] => boot::start(system).and_then(|why| {
            why.map_or(Ok(()), |why| {
                print(&format!("{system} is not started: {why}"))
            })
        }),
        ["shutdown", system] => boot::stop(system),
        // The processes that the agent starts for itself.
        ["parent", pidfile] => parent::run(pidfile, boot::is_meant_to_run),
        ["container", pidfile] => container::run(pidfile),
        ["become", pidfile] => return parent::become_daemon(pidfile, || join_clock(socket)).into(),
        ["watchdog", tag, patience] => watchdog::run(tag, patience),
        ["pulse", id, pidfile, paused, running] => load::pulse(id, pidfile, paused, running),
        ["reboot"] => reboot::run(false),
        ["reset"] => reboot::run(true),
        ["burn", threads] => load::burn(threads),
        ["time"] => print(
            &std::time::UNIX_EPOCH
                .elapsed()
                .unwrap_or_default()
                .as_millis()
                .to_string(),
        ),

        ["serve", setup] => server::serve(socket, setup),
        ["exec", program, ref arguments @ ..] => exec(socket, program, arguments),
        ["packets", queue, ref netem @ ..] => packets::run(queue, netem),
        ["compare", recording] => crash::compare(recording),
        ["rebuild", recording] => crash::serve(recording),
        ["add" | "wait", _, _] | ["cut-power", _, _, ..] | ["remove", _] | ["sync" | "check"] => {
            ask(socket, &arguments)
        }
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(64);
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

/// `ps` would show `exe` otherwise, or the name of a temporary file.
fn set_name(verb: Option<&str>) {
    let _ = rustix::thread::set_name(match verb {
        Some("agent") => c"ordeal-agent",
        Some("parent" | "container") => c"ordeal-parent",
        Some("watchdog") => c"ordeal-watchdog",
        _ => c"ordeal-injector",
    });
}

fn print(line: &str) -> Result<()> {
    Ok(writeln!(std::io::stdout(), "{line}")?)
}

fn ask(socket: &str, request: &[&str]) -> Result<()> {
    let server = UnixStream::connect(socket).context("the injector has exited")?;
    let answer = server::ask(&server, request)?;
    if !answer.is_empty() {
        println!("{answer}");
    }
    Ok(())
}

/// Puts the next program of this process on the virtual clock. If the injector has died, it gets the real clock, so
/// that healing can still start it.
fn join_clock(socket: &str) -> Result<()> {
    if let Ok(server) = UnixStream::connect(socket) {
        server::ask(&server, &["trace", &std::process::id().to_string()])?;
        clock::intercept_deadlines().context("cannot install a seccomp filter")?;
    }
    Ok(())
}

fn exec(socket: &str, program: &str, arguments: &[&str]) -> Result<()> {
    join_clock(socket)?;
    let error = Command::new(program).args(arguments).exec();
    Err(error).with_context(|| format!("cannot run {program}"))
}
