//! Runs one command: passes its output through, times it, and checks its exit code.

use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// The result of a step.
pub(crate) struct Outcome {
    pub(crate) name: &'static str,
    pub(crate) ok: bool,
    pub(crate) elapsed: Duration,
    /// Lines printed on stdout.
    pub(crate) lines: Vec<String>,
}

impl Outcome {
    pub(crate) fn result(&self) -> &'static str {
        if self.ok { "ok" } else { "FAILED" }
    }
}

/// The repository's top folder.
pub(crate) fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.ancestors().nth(2).unwrap_or(here).to_owned()
}

/// Cargo's output folder for a profile.
pub(crate) fn binaries(profile: &str) -> PathBuf {
    let target =
        std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| "target".into(), PathBuf::from);
    root().join(target).join(profile)
}

/// A command for the cargo that started this program, with arguments separated by spaces.
pub(crate) fn cargo(arguments: &str) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(arguments.split(' '));
    command
}

/// Runs a command in the repository's top folder and expects exit code 0.
pub(crate) fn run(name: &'static str, command: &mut Command) -> Outcome {
    run_expecting(name, command, 0)
}

/// Runs a command in the repository's top folder and expects the given exit code.
pub(crate) fn run_expecting(name: &'static str, command: &mut Command, code: i32) -> Outcome {
    println!("\n==> {name}");
    let start = Instant::now();
    let mut lines = Vec::new();
    let status = prepared(command)
        .stdout(Stdio::piped())
        .spawn()
        .and_then(|mut child| {
            let stdout = child.stdout.take().expect("stdout is piped");
            for line in BufReader::new(stdout).split(b'\n') {
                let line = String::from_utf8_lossy(&line?).into_owned();
                println!("{line}");
                lines.push(line);
            }
            child.wait()
        });
    let ok = has_code(command, status, code);
    ended(name, ok, start.elapsed(), lines)
}

/// Starts a command that must exit with 0, so that other steps can run meanwhile. The result waits for it, and only
/// then prints its output.
pub(crate) fn start(name: &'static str, mut command: Command) -> impl FnOnce() -> Outcome {
    let running = std::thread::spawn(move || {
        let start = Instant::now();
        let output = prepared(&mut command).output();
        (command, output, start.elapsed())
    });
    move || {
        println!("\n==> {name}, which ran beside the steps before");
        let (command, output, elapsed) = running.join().expect("the thread only waits");
        let mut lines = Vec::new();
        let status = output.map(|output| {
            let stdout = String::from_utf8_lossy(&output.stdout);
            eprint!("{}", String::from_utf8_lossy(&output.stderr));
            print!("{stdout}");
            lines.extend(stdout.lines().map(str::to_owned));
            output.status
        });
        ended(name, has_code(&command, status, 0), elapsed, lines)
    }
}

fn prepared(command: &mut Command) -> &mut Command {
    remove_package_variables(command);
    command.current_dir(root()).stdin(Stdio::null())
}

fn has_code(command: &Command, status: io::Result<ExitStatus>, code: i32) -> bool {
    match status {
        Ok(status) => status.code() == Some(code),
        Err(error) => {
            eprintln!("error: cannot run {command:?}: {error}");
            false
        }
    }
}

fn ended(name: &'static str, ok: bool, elapsed: Duration, lines: Vec<String>) -> Outcome {
    let outcome = Outcome {
        name,
        ok,
        elapsed,
        lines,
    };
    let seconds = elapsed.as_secs_f64();
    println!("<== {name}: {} in {seconds:.1} s", outcome.result());
    outcome
}

/// Removes the variables with which `cargo run` describes this package. The build script of ring
/// watches them, so a cargo that inherits them rebuilds ring and everything that depends on it.
fn remove_package_variables(command: &mut Command) {
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `cargo test` sets the same variables as `cargo run`.
    #[test]
    fn steps_do_not_inherit_the_variables_of_this_package() {
        let mut command = Command::new("printenv");
        command.args(["CARGO_MANIFEST_DIR", "CARGO_PKG_NAME", "CARGO_TARGET_DIR"]);
        command.env("CARGO_TARGET_DIR", "kept");
        assert_eq!(run("printenv", &mut command).lines, ["kept"]);
    }

    #[test]
    fn a_step_beside_others_keeps_its_output_and_its_failure() {
        let shell = |script: &str| {
            let mut command = Command::new("sh");
            command.args(["-c", script]);
            start("sh", command)
        };
        let (passing, failing) = (shell("echo kept"), shell("exit 1"));
        let passed = passing();
        assert!(passed.ok);
        assert_eq!(passed.lines, ["kept"]);
        assert!(!failing().ok);
        assert!(!start("missing", Command::new("/no/such/program"))().ok);
    }
}
