//! Finds the processes of a lab in `/proc`.
//!
//! Each of them was started as `ordeal lab-init STEP LAB NUMBER`, and the kernel keeps the
//! arguments for as long as the process runs. Unlike a pidfile, this cannot be stale or lost.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};
use procfs::process::{Process, all_processes};

use super::ClusterError;

/// The hidden command that runs a [`Step`].
const VERB: &str = "lab-init";

/// A step of starting a lab. Two steps create namespaces and exit, and two keep running as the first
/// process of those namespaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Creates the control network and the outer PID namespace, and starts the keeper.
    EnterControl,
    Control,
    /// Creates a node's namespaces, and starts its init.
    EnterNode,
    Node,
}

impl Step {
    const ALL: [Self; 4] = [
        Self::EnterControl,
        Self::Control,
        Self::EnterNode,
        Self::Node,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::EnterControl => "enter-control",
            Self::Control => "control",
            Self::EnterNode => "enter-node",
            Self::Node => "node",
        }
    }

    pub(super) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|step| step.name() == name)
    }
}

/// A running process of a lab.
#[derive(Debug)]
pub(super) struct Init {
    pub(super) pid: i32,
    pub(super) step: Step,
    /// The node's id, or the number of nodes.
    number: u16,
}

/// A command that runs a step with this binary.
pub(super) fn command(step: Step, lab: &str, number: u16) -> Result<Command, ClusterError> {
    let binary = std::env::current_exe()
        .map_err(ClusterError::io("cannot find the path of this program"))?;
    let mut command = Command::new(binary);
    command.args([VERB, step.name(), lab, &number.to_string()]);
    Ok(command)
}

/// All running processes of a lab.
pub(super) fn of_lab(lab: &str) -> Vec<Init> {
    all()
        .filter_map(|process| {
            let line = process.cmdline().ok()?;
            let verb = line.iter().position(|argument| argument == VERB)?;
            match &line[verb + 1..] {
                [step, its_lab, number, ..] if its_lab == lab && is_own(&process) => Some(Init {
                    pid: process.pid,
                    step: Step::named(step)?,
                    number: number.parse().ok()?,
                }),
                _ => None,
            }
        })
        .collect()
}

/// True for a process of this user. Other users may have labs of the same name, or pretend to.
fn is_own(process: &Process) -> bool {
    process.uid().is_ok_and(|it| it == geteuid().as_raw())
}

/// The process id of the keeper.
pub(super) fn keeper(inits: &[Init]) -> Option<i32> {
    Some(inits.iter().find(|init| init.step == Step::Control)?.pid)
}

/// The process id of a node's init.
pub(super) fn node(inits: &[Init], id: u16) -> Option<i32> {
    let is_node = |init: &&Init| init.step == Step::Node && init.number == id;
    inits.iter().find(is_node).map(|init| init.pid)
}

/// Kills SSH connections that a killed harness left behind in the control network. They would keep
/// the network namespace alive until they time out.
pub(super) fn end_ssh_masters(inits: &[Init]) {
    let Some(lab_network) = keeper(inits).and_then(network) else {
        return;
    };
    for process in all().filter(|it| network(it.pid) == Some(lab_network)) {
        if process.stat().is_ok_and(|it| it.comm == "ssh") {
            let _ = kill(Pid::from_raw(process.pid), Signal::SIGTERM);
        }
    }
}

fn network(pid: i32) -> Option<u64> {
    Some(fs::metadata(format!("/proc/{pid}/ns/net")).ok()?.ino())
}

pub(super) fn all() -> impl Iterator<Item = Process> {
    all_processes().into_iter().flatten().flatten()
}
