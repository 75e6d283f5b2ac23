//! A lab for one test. It is stopped when dropped, even if the test fails.

#![allow(dead_code, reason = "each test file uses only part of this module")]

pub(crate) mod load;
pub(crate) mod scene;
pub(crate) mod verbs;

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use nix::unistd::Pid;
use ordeal_control::Control;
use ordeal_control::cluster::{self, Cluster};

/// A command for the `ordeal` binary built by cargo.
pub(crate) fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ordeal"));
    command.args(arguments);
    command
}

pub(crate) fn ordeal(arguments: &[&str]) -> Output {
    command(arguments).output().expect("ordeal runs")
}

/// Runs a command, asserts its exit code, and returns its stdout and stderr.
#[track_caller]
pub(crate) fn exits_with(code: i32, command: &mut Command) -> String {
    let output = command.output().expect("the command runs");
    let text = text_of(&output);
    assert_eq!(output.status.code(), Some(code), "{command:?}: {text}");
    text
}

#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing from:\n{text}");
    }
}

/// The path of another program of this build.
pub(crate) fn built(program: &str) -> PathBuf {
    Path::new(env!("CARGO_BIN_EXE_ordeal")).with_file_name(program)
}

pub(crate) fn read_json(file: &Path) -> serde_json::Value {
    serde_json::from_slice(&fs::read(file).expect("the file exists")).expect("JSON")
}

/// Kills a process and waits for it to exit.
pub(crate) fn kill(child: &mut Child) {
    child.kill().expect("it runs");
    child.wait().expect("it ends");
}

pub(crate) fn signal(child: &Child, signal: Signal) {
    nix::sys::signal::kill(Pid::from_raw(child.id().cast_signed()), signal).expect("it runs");
}

pub(crate) fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Runs `ordeal`, asserts that it succeeds, and returns its stdout.
pub(crate) fn succeed(arguments: &[&str]) -> String {
    stdout_of(arguments, ordeal(arguments))
}

/// Asserts that a command succeeded, and returns its stdout.
fn stdout_of(arguments: &[&str], output: Output) -> String {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "ordeal {}: {stderr}",
        arguments.join(" ")
    );
    String::from_utf8(output.stdout).expect("text")
}

/// The stdout and stderr of a command.
pub(crate) fn text_of(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

/// Prints that a test is skipped. `cargo verify` lists these lines.
pub(crate) fn skip(test: &str, why: &str) {
    // The test runner would hide the output of `println!`.
    let _ = writeln!(std::io::stdout(), "SKIPPED {test}: {why}");
}

/// True for root. Otherwise, prints that the test is skipped.
pub(crate) fn has_root() -> bool {
    let is_root = nix::unistd::geteuid().is_root();
    if !is_root {
        let test = std::thread::current();
        skip(test.name().unwrap_or_default(), "requires root");
    }
    is_root
}

/// Installs a Debian package, unless its program is there.
pub(crate) fn install(package: &str, program: &str) {
    if ordeal_control::programs::find(program).is_none() {
        ordeal_control::packages::install(&[package]).expect("apt works");
    }
}

/// A lab with a unique name.
pub(crate) struct Lab {
    pub(crate) name: String,
}

impl Lab {
    /// Starts a lab. Without root, prints that the test is skipped and returns `None`.
    pub(crate) fn up(test: &str, nodes: u16) -> Option<Self> {
        Self::up_with(test, nodes, &[])
    }

    /// Like [`up`](Self::up), with more arguments for `ordeal lab up`.
    pub(crate) fn up_with(test: &str, nodes: u16, more: &[&str]) -> Option<Self> {
        if !has_root() {
            return None;
        }
        let lab = Self {
            name: format!("t{}-{test}", std::process::id()),
        };
        lab.succeed(&[&["lab", "up", "--nodes", &nodes.to_string()], more].concat());
        Some(lab)
    }

    /// Runs a subcommand of `ordeal lab` on this lab.
    pub(crate) fn succeed(&self, arguments: &[&str]) -> String {
        let mut arguments = arguments.to_vec();
        arguments.splice(2..2, ["--name", &self.name]);
        succeed(&arguments)
    }

    /// Runs a command on a node.
    pub(crate) fn exec(&self, node: &str, command: &[&str]) -> Output {
        let lab = ["lab", "exec", "--name", &self.name, node, "--"];
        ordeal(&[&lab, command].concat())
    }

    /// Runs a command on a node, and returns true if it succeeds.
    pub(crate) fn exec_ok(&self, node: &str, command: &[&str]) -> bool {
        self.exec(node, command).status.success()
    }

    /// Runs a command on a node, and returns its stdout.
    pub(crate) fn stdout(&self, node: &str, command: &[&str]) -> String {
        String::from_utf8(self.exec(node, command).stdout).expect("text")
    }

    /// A command for `ordeal` with this lab as its cluster.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = command(arguments);
        command.args(["--on", &self.selector()]);
        command
    }

    /// Runs `ordeal` on this lab in a folder, asserts its exit code, and returns all its output.
    #[track_caller]
    pub(crate) fn run(&self, folder: &Path, line: &str, code: i32) -> String {
        let arguments: Vec<&str> = line.split(' ').collect();
        exits_with(code, self.command(&arguments).current_dir(folder))
    }

    pub(crate) fn selector(&self) -> String {
        format!("lab:{}", self.name)
    }

    /// Enters the lab, connects to its nodes, and runs `work`.
    pub(crate) fn with_control<T>(&self, work: impl AsyncFnOnce(&Cluster, Control) -> T) -> T {
        let cluster = cluster::open(&self.selector()).expect("the lab is running");
        cluster.enter().expect("the lab can be entered");
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        runtime.block_on(async {
            let control = Control::connect(&cluster)
                .await
                .expect("all nodes are reachable");
            work(&cluster, control).await
        })
    }

    /// The keeper and the nodes' inits, with their process ids on the machine.
    pub(crate) fn inits(&self) -> Vec<(String, i32)> {
        pids()
            .filter_map(|pid| {
                let line = fs::read_to_string(format!("/proc/{pid}/cmdline")).ok()?;
                let words: Vec<&str> = line.split('\0').collect();
                let at = words.iter().position(|word| *word == "lab-init")?;
                let ours = words.get(at + 2) == Some(&self.name.as_str());
                ours.then(|| (format!("{} {}", words[at + 1], words[at + 3]), pid))
            })
            .collect()
    }

    /// The namespaces of the lab.
    pub(crate) fn namespaces(&self) -> BTreeSet<u64> {
        let machine = namespaces_of("self");
        let inits = self.inits();
        let all = inits
            .iter()
            .flat_map(|(_, pid)| namespaces_of(&pid.to_string()));
        all.filter(|inode| !machine.contains(inode)).collect()
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        ordeal(&["lab", "down", "--name", &self.name]);
    }
}

/// The inodes of a process's namespaces.
pub(crate) fn namespaces_of(pid: &str) -> BTreeSet<u64> {
    ["net", "mnt", "uts", "ipc", "pid"]
        .iter()
        .filter_map(|kind| Some(fs::metadata(format!("/proc/{pid}/ns/{kind}")).ok()?.ino()))
        .collect()
}

/// The processes in any of these namespaces.
pub(crate) fn processes_in(namespaces: &BTreeSet<u64>) -> Vec<i32> {
    pids()
        .filter(|pid| !namespaces_of(&pid.to_string()).is_disjoint(namespaces))
        .collect()
}

pub(crate) fn pids() -> impl Iterator<Item = i32> {
    let entries = fs::read_dir("/proc").expect("/proc is there").flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}
