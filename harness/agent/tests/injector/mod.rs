//! A running injector for one test, in network and mount namespaces that end with the test.

#![allow(dead_code, reason = "each test file uses only part of this module")]

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, unshare};
use serde_json::{Value, json};
use tempfile::TempDir;

/// A process that is killed when the test ends.
pub(crate) struct Process(pub(crate) Child);

impl Process {
    /// Starts a command with pipes for its input and output.
    pub(crate) fn piped(mut command: Command) -> Process {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        Process(command.spawn().unwrap())
    }

    pub(crate) fn read_line(&mut self) -> String {
        let mut lines = BufReader::new(self.0.stdout.as_mut().unwrap()).lines();
        lines.next().expect("the process answers").unwrap()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) struct Injector {
    _server: Process,
    pub(crate) top: TempDir,
}

pub(crate) fn skip(why: &str) {
    // The test runner would hide the output of `println!`.
    let _ = writeln!(
        std::io::stdout(),
        "SKIPPED {}: {why}",
        std::thread::current().name().unwrap_or_default()
    );
}

pub(crate) fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(
            start.elapsed() < Duration::from_secs(120),
            "timed out waiting until {what}"
        );
        std::thread::sleep(Duration::from_millis(5));
    }
}

pub(crate) fn succeeds(mut command: Command) -> bool {
    command.output().unwrap().status.success()
}

/// Runs a command that must succeed, and returns its output.
fn output_of(mut command: Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn command(top: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_injector-under-test"));
    command
        .args(arguments)
        .current_dir(top)
        .env("ORDEAL_INJECTOR_SOCKET", top.join("socket"));
    command
}

fn shell(top: &Path, script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(top);
    shell
}

impl Injector {
    /// Mounts the file system over `data`, and relays messages that begin with a length of two bytes.
    pub(crate) fn start() -> Option<Injector> {
        if !Path::new("/dev/fuse").exists()
            || unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS).is_err()
        {
            skip("the injector needs root and /dev/fuse");
            return None;
        }
        let top = tempfile::tempdir().unwrap();
        let prepare = "mount --make-rprivate / && ip link set lo up && mkdir data && echo old >log";
        output_of(shell(top.path(), prepare));
        let setup = json!({
            "pidfile": "pid", "log": "log", "folders": [top.path().join("data")],
            "relay_port": 7719, "frame": {"length": "u16be", "plus": 2}, "is_strict": true,
            "recording": top.path().join("recording"),
        });
        let server = command(top.path(), &["serve", &setup.to_string()]).spawn();
        let server = Process(server.unwrap());
        wait_until("the injector answers", || {
            succeeds(command(top.path(), &["check"]))
        });
        Some(Injector {
            _server: server,
            top,
        })
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.top.path().join("data").join(name)
    }

    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        command(self.top.path(), arguments)
    }

    pub(crate) fn ask(&self, request: &[&str]) -> String {
        output_of(self.command(request))
    }

    pub(crate) fn add(&self, id: &str, rule: &Value) {
        self.ask(&["add", id, &rule.to_string()]);
    }

    pub(crate) fn add_trigger(&self, id: &str, source: &str, pattern: &str, freeze: bool) {
        let trigger = json!({"source": source, "pattern": pattern, "freeze": freeze});
        self.add(id, &json!({"trigger": trigger}));
    }

    /// Runs a script that must succeed, and returns its output.
    pub(crate) fn run(&self, script: &str) -> String {
        output_of(self.shell(script))
    }

    pub(crate) fn shell(&self, script: &str) -> Command {
        shell(self.top.path(), script)
    }
}

impl Drop for Injector {
    fn drop(&mut self) {
        let _ = self.shell("umount -l data").status();
    }
}
