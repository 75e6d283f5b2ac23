//! Runs `ordeal` and other programs, and checks their exit codes.

use std::io::Write;
use std::process::{Child, Command, Stdio};

use nix::sys::signal::Signal;
use nix::unistd::Pid;

/// A command for `ordeal`. The line is split at spaces, so add absolute paths with `arg`.
pub(crate) fn ordeal(line: &str) -> Command {
    // Tests that run in the background ignore some signals, and so would `ordeal`.
    let mut command = Command::new("env");
    command
        .args(["--default-signal", env!("CARGO_BIN_EXE_ordeal")])
        .args(line.split_whitespace())
        .env("ORDEAL_UPGRADE_WATCH", "0s")
        .env_remove("ORDEAL_ON")
        .env_remove("ORDEAL_STORE")
        .stdin(Stdio::null());
    command
}

pub(crate) trait Run {
    /// Runs the command and asserts its exit code.
    #[track_caller]
    fn exits(&mut self, code: i32) -> Output;

    /// Runs a command whose exit code is not known in advance.
    fn attempt(&mut self) -> Output;

    /// Starts the command in the background. [`finish`] collects its output.
    fn start(&mut self) -> Child;

    /// Sends bytes to the command's stdin through a pipe.
    fn input(&mut self, bytes: impl Into<Vec<u8>>) -> &mut Self;
}

impl Run for Command {
    fn exits(&mut self, code: i32) -> Output {
        // Shown if the test fails.
        println!("$ {self:?}");
        self.attempt().exits(code)
    }

    fn attempt(&mut self) -> Output {
        Output::new(&self.output().expect("the command starts"))
    }

    fn start(&mut self) -> Child {
        self.stdout(Stdio::piped()).stderr(Stdio::piped());
        self.spawn().expect("the command starts")
    }

    fn input(&mut self, bytes: impl Into<Vec<u8>>) -> &mut Self {
        let (reader, mut writer) = std::io::pipe().expect("a pipe");
        let bytes = bytes.into();
        std::thread::spawn(move || writer.write_all(&bytes));
        self.stdin(reader)
    }
}

#[derive(Debug)]
pub(crate) struct Output {
    /// `None` if a signal ended the process.
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Output {
    fn new(output: &std::process::Output) -> Self {
        Self {
            code: output.status.code(),
            stdout: str::from_utf8(&output.stdout).expect("UTF-8").into(),
            stderr: String::from_utf8_lossy(&output.stderr).into(),
        }
    }

    #[track_caller]
    pub(crate) fn exits(self, code: i32) -> Self {
        assert_eq!(self.code, Some(code), "{}", self.text());
        self
    }

    /// Stdout, followed by stderr.
    pub(crate) fn text(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }

    #[track_caller]
    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.stdout).expect("JSON on stdout")
    }
}

/// Waits for a process to exit.
pub(crate) fn finish(child: Child) -> Output {
    Output::new(&child.wait_with_output().expect("it ends"))
}

/// Kills a process and waits for it to exit.
pub(crate) fn kill(child: &mut Child) {
    child.kill().expect("it runs");
    child.wait().expect("it ends");
}

pub(crate) fn signal(child: &Child, signal: Signal) {
    nix::sys::signal::kill(Pid::from_raw(child.id().cast_signed()), signal).expect("it runs");
}
