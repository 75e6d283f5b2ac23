//! Runs scripts that need the clients of registries. `tools.sh` finds or installs those.

use std::ffi::{OsStr, OsString};
use std::io::{BufRead, BufReader, Read, Seek};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use ordeal_control::stderr::Reminder;
use ordeal_control::{packages, programs, user_state};

const TOOLS: &str = include_str!("tools.sh");
pub(super) const LOCK: &str = include_str!("tools.lock");

/// The number of lines of a client's output in an error.
pub(super) const ERROR_LINES: usize = 8;

/// The exit code of `fail` in `tools.sh`.
const EXPLAINED: i32 = 70;

/// Why a script failed.
#[derive(Debug)]
pub(super) enum Failure {
    /// The script's own message, followed by what a client said before.
    Explained(String),
    /// The lines that a client wrote.
    Output(Vec<String>),
}

/// Runs a script after `tools.sh`. The outer error says that it could not run.
pub(super) fn run(
    script: &str,
    arguments: impl IntoIterator<Item = impl AsRef<OsStr>>,
    progress: &dyn Fn(&str),
) -> Result<Result<(), Failure>> {
    let folder = user_state::cache_folder().join("sources/conda");
    let mut log = tempfile::tempfile().context("cannot create a temporary file")?;
    let mut child = Command::new("sh")
        .args(["-c", &[TOOLS, script].concat(), "fetch"])
        .args(arguments)
        .env("PATH", search_path())
        .env("ORDEAL_TOOLS", std::path::absolute(folder)?)
        .env("ORDEAL_LOCK", LOCK)
        .env("ORDEAL_INSTALL", packages::INSTALL)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(log.try_clone()?)
        .spawn()
        .context("cannot run sh")?;
    let notes = BufReader::new(child.stdout.take().expect("it is piped"));
    let _reminder = Reminder::of("fetch and build");
    for line in notes.split(b'\n').map_while(Result::ok) {
        progress(&String::from_utf8_lossy(&line));
    }
    let status = child.wait()?;
    if status.success() {
        return Ok(Ok(()));
    }
    let mut text = Vec::new();
    log.rewind()?;
    log.read_to_end(&mut text)?;
    let text = String::from_utf8_lossy(&text);
    let lines = text.lines().filter(|it| it.contains(char::is_alphabetic));
    let lines: Vec<String> = lines.map(str::to_owned).collect();
    Ok(Err(match lines.split_last() {
        Some((why, before)) if status.code() == Some(EXPLAINED) => {
            Failure::Explained(format!("{why}\n{}", tail(before)).trim_end().to_owned())
        }
        _ => Failure::Output(lines),
    }))
}

/// The end of a client's output.
pub(super) fn tail(lines: &[String]) -> String {
    lines[lines.len().saturating_sub(ERROR_LINES)..].join("\n")
}

/// Creates a Python environment with packages of `PyPI`.
pub(crate) fn python_environment(
    folder: &Path,
    packages: &[String],
    progress: &dyn Fn(&str),
) -> Result<()> {
    let folder = std::path::absolute(folder)?;
    let arguments = packages.iter().map(OsStr::new);
    let arguments = std::iter::once(folder.as_os_str()).chain(arguments);
    let why = match run("cd / && python_environment \"$@\"", arguments, progress)? {
        Ok(()) => return Ok(()),
        Err(Failure::Explained(why)) => why,
        Err(Failure::Output(lines)) => format!("pip said:\n{}", tail(&lines)),
    };
    bail!("cannot install {}: {why}", packages.join(" "));
}

/// Finds a program as the scripts do.
pub(super) fn find(program: &str) -> Option<PathBuf> {
    let path = search_path();
    let mut files = std::env::split_paths(&path).map(|folder| folder.join(program));
    files.find(|file| file.exists())
}

/// The user's own clients come first.
fn search_path() -> OsString {
    let mut path = std::env::var_os("PATH").unwrap_or_default();
    path.push(if path.is_empty() { "" } else { ":" });
    path.push(programs::PATH);
    path
}
