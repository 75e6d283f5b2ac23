//! A program of the user that runs on this machine: a client, a workload program, or a command.
//!
//! It has a process group of its own. So Ctrl-C does not reach it, for an interrupted run still needs its
//! final reads and its check. And whatever it has started ends with it.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{self, Command, ExitStatus};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use ordeal_yaml::source::shortened;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, kill_process, kill_process_group, waitid,
};
use tokio::process::{ChildStdin, ChildStdout};

/// How often to ask whether a program has exited.
const POLL: Duration = Duration::from_millis(2);

/// How long a program may take to exit, after a signal or the end of its output.
pub(crate) const EXIT_GRACE: Duration = Duration::from_secs(2);

/// How much of a line and of a log an error shows.
const SHOWN_CHARS: usize = 600;
const LOG_LINES: usize = 12;
const LOG_BYTES: u64 = 64 << 10;

/// The process groups of all programs that have not been dropped.
fn groups() -> MutexGuard<'static, Vec<Pid>> {
    static GROUPS: Mutex<Vec<Pid>> = Mutex::new(Vec::new());
    GROUPS.lock().expect("nobody panics")
}

/// Kills all programs, for an exit that drops nothing.
pub fn kill_all() {
    for group in &*groups() {
        // Fails if there is nothing left to end.
        let _ = kill_process_group(*group, Signal::KILL);
    }
}

/// A running program. It is killed with its process group when this is dropped.
#[derive(Debug)]
pub struct Child {
    /// Also the ID of its group. Both stay reserved, because the process is only reaped by `drop`.
    pid: Pid,
    process: Option<process::Child>,
}

impl Child {
    pub fn spawn(command: &mut Command) -> io::Result<Child> {
        let process = command.process_group(0).spawn()?;
        let pid = Pid::from_child(&process);
        groups().push(pid);
        Ok(Child {
            pid,
            process: Some(process),
        })
    }

    /// Takes its stdin and stdout, which the command must have piped.
    pub(crate) fn pipes(&mut self) -> io::Result<(ChildStdin, ChildStdout)> {
        let process = self.process.as_mut().expect("only `drop` takes it");
        let stdin = ChildStdin::from_std(process.stdin.take().expect("piped"))?;
        let stdout = ChildStdout::from_std(process.stdout.take().expect("piped"))?;
        Ok((stdin, stdout))
    }

    /// How it has ended, if it has.
    pub(crate) fn status(&self) -> Option<ExitStatus> {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let raw = match waitid(WaitId::Pid(self.pid), options) {
            Ok(status) => {
                let status = status?;
                let signal = status.terminating_signal().unwrap_or_default();
                status.exit_status().map_or(signal, |code| code << 8)
            }
            // The kernel has reaped it, because our own parent ignores SIGCHLD.
            Err(_) => 255 << 8,
        };
        Some(ExitStatus::from_raw(raw))
    }

    pub async fn exited(&self) -> ExitStatus {
        loop {
            match self.status() {
                Some(status) => return status,
                None => tokio::time::sleep(POLL).await,
            }
        }
    }

    /// Sends a signal, if there is one, and blocks until the program has exited or [`EXIT_GRACE`] is over.
    pub(crate) fn await_exit(&self, signal: Option<Signal>) -> Option<ExitStatus> {
        if let Some(signal) = signal {
            self.signal(signal);
        }
        let start = Instant::now();
        while self.status().is_none() && start.elapsed() < EXIT_GRACE {
            std::thread::sleep(POLL);
        }
        self.status()
    }

    /// Kills it and waits for that, so that its successor finds its ports and locks free.
    pub(crate) async fn kill(self) {
        self.signal(Signal::KILL);
        let _ = tokio::time::timeout(EXIT_GRACE, self.exited()).await;
    }

    fn signal(&self, signal: Signal) {
        // Both fail if there is nothing left to end.
        let _ = kill_process_group(self.pid, signal);
        if signal == Signal::KILL {
            // It may have left its group.
            let _ = kill_process(self.pid, signal);
        }
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        groups().retain(|it| *it != self.pid);
        if let Some(mut process) = self.process.take()
            && matches!(process.try_wait(), Ok(None))
        {
            // A large process takes long to end, and this thread may be timing operations.
            let _ = std::thread::Builder::new().spawn(move || process.wait());
        }
    }
}

/// The last lines of a program's log that are not empty.
pub(crate) fn last_lines(log: &File) -> Vec<String> {
    let length = log.metadata().map_or(0, |it| it.len());
    let mut end = vec![0; length.min(LOG_BYTES) as usize];
    let read = log.read_exact_at(&mut end, length.saturating_sub(LOG_BYTES));
    if read.is_err() {
        return Vec::new();
    }
    let lines = end.split(|byte| *byte == b'\n').map(shown);
    let mut lines: Vec<String> = lines.filter(|line| !line.is_empty()).collect();
    lines.split_off(lines.len().saturating_sub(LOG_LINES))
}

/// A line of a program, as an error shows it.
pub(crate) fn shown(line: &[u8]) -> String {
    let start = String::from_utf8_lossy(&line[..line.len().min(8 * SHOWN_CHARS)]);
    shortened(start.trim_end().to_owned(), SHOWN_CHARS)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::process::Stdio;

    use tokio::io::AsyncReadExt as _;

    use super::*;

    fn shell(script: &str) -> Child {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        Child::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped())).unwrap()
    }

    #[tokio::test]
    async fn the_status_tells_an_exit_from_a_signal() {
        assert_eq!(shell("exit 3").exited().await.code(), Some(3));
        assert_eq!(shell("kill -TERM $$").exited().await.signal(), Some(15));
        assert_eq!(shell("cat").status(), None);
    }

    #[tokio::test]
    async fn what_a_program_has_started_ends_with_it() {
        let mut child = shell("sleep 100000 & echo started");
        let (_stdin, mut stdout) = child.pipes().unwrap();
        assert!(child.exited().await.success());
        drop(child);
        // This ends when the last process has closed the pipe.
        let mut output = String::new();
        let read =
            tokio::time::timeout(Duration::from_secs(120), stdout.read_to_string(&mut output));
        read.await.unwrap().unwrap();
        assert_eq!(output, "started\n");
    }

    #[test]
    fn only_the_end_of_a_log_is_shown() {
        let mut log = tempfile::tempfile().unwrap();
        for number in 0..100_000 {
            write!(log, "line {number}\n\n").unwrap();
        }
        let lines = last_lines(&log);
        assert_eq!(
            (lines.len(), &*lines[LOG_LINES - 1]),
            (LOG_LINES, "line 99999")
        );
    }
}
