//! Runs a program once, passes on its output line by line, and leaves none of its processes behind.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use ordeal_control::programs;
use ordeal_system::Rendered;
use ordeal_system::child::Child;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::unix::pipe::Receiver;
use tokio::time::{sleep, timeout};

/// A longer line is split.
const LINE_BYTES_MAX: u64 = 4_000;

/// How long to read after the end. A process that has left the group can keep the pipe open.
const DRAIN_TIME: Duration = Duration::from_secs(1);

/// If the harness is killed, `timeout` ends the program this long after its time limit.
const ORPHAN_GRACE: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Code(i32),
    Signal(i32),
    TimedOut,
    Cancelled,
}

pub(super) async fn run(
    program: &Rendered,
    folder: &Path,
    spawn: impl FnOnce(&mut Command) -> io::Result<Child>,
    limit: Duration,
    cancelled: impl Future<Output = ()>,
    mut on_line: impl FnMut(&str),
) -> io::Result<End> {
    let (reader, writer) = io::pipe()?;
    let mut command = Command::new(programs::find("timeout").unwrap_or_else(|| "timeout".into()));
    command
        .args(["--signal=KILL", "--"])
        .arg((limit + ORPHAN_GRACE).as_secs().to_string())
        .args(&program.argv)
        // Otherwise Python's lines would all have the time of its exit.
        .env("PYTHONUNBUFFERED", "1")
        .envs(&program.env)
        .current_dir(folder)
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer);
    let child = spawn(&mut command)?;
    // It holds the writing ends of the pipe.
    drop(command);
    let mut output = BufReader::new(Receiver::from_owned_fd(reader.into())?);
    let reading = async {
        let mut line = Vec::new();
        loop {
            let mut piece = (&mut output).take(LINE_BYTES_MAX);
            let Ok(1..) = piece.read_until(b'\n', &mut line).await else {
                return;
            };
            on_line(String::from_utf8_lossy(&line).trim_end());
            line.clear();
        }
    };
    let waiting = async {
        let child = child;
        tokio::select! {
            biased;
            status = child.exited() => match status.code() {
                Some(code) => End::Code(code),
                None => End::Signal(status.signal().unwrap_or_default()),
            },
            () = sleep(limit) => End::TimedOut,
            () = cancelled => End::Cancelled,
        }
    };
    tokio::pin!(reading, waiting);
    Ok(tokio::select! {
        end = &mut waiting => {
            let _ = timeout(DRAIN_TIME, reading).await;
            end
        }
        () = &mut reading => waiting.await,
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::future::pending;

    use super::*;

    fn shell(script: &str) -> Rendered {
        Rendered {
            argv: ["sh", "-c", script].map(str::to_owned).into(),
            env: BTreeMap::new(),
        }
    }

    async fn output(script: &str, limit: Duration) -> (End, Vec<String>) {
        let mut lines = Vec::new();
        let keep = |line: &str| lines.push(line.to_owned());
        let end = run(
            &shell(script),
            Path::new("/"),
            Child::spawn,
            limit,
            pending(),
            keep,
        )
        .await;
        (end.unwrap(), lines)
    }

    const HOUR: Duration = Duration::from_secs(3600);

    #[tokio::test]
    async fn both_streams_are_read_in_order() {
        let (end, lines) = output("echo a; echo b >&2; printf c; exit 3", HOUR).await;
        assert_eq!((end, lines.concat().as_str()), (End::Code(3), "abc"));
        assert_eq!(output("kill -TERM $$", HOUR).await.0, End::Signal(15));
        assert_eq!(output("sleep 600", Duration::ZERO).await.0, End::TimedOut);
    }

    #[tokio::test]
    async fn processes_that_a_command_leaves_behind_are_killed() {
        let (end, lines) = output("sleep 600 & echo $!", HOUR).await;
        assert_eq!(end, End::Code(0));
        let stat = format!("/proc/{}/stat", lines[0]);
        let gone = async {
            while std::fs::read_to_string(&stat).is_ok_and(|it| !it.contains(") Z ")) {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(Duration::from_secs(120), gone).await.unwrap();
    }
}
