//! Shells that stay open in a container, and run one command after the other.
//!
//! Entering a container takes a tenth of a second with Podman or Docker, and can take seconds with `kubectl`.

use std::io::{self, ErrorKind};
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures::FutureExt;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};

use super::channel::Channel;
use super::{ControlError, Output, exec};

/// A command with more input enters the container by itself, so that its input is not stored there twice.
pub(super) const INPUT_BYTES_MAX: usize = 1 << 16;

/// Reads the sizes of a command and of its input, and then both. Answers in the same way with the exit code and
/// the two outputs. A process that the command leaves behind may still write to these files, so each has new ones.
const SCRIPT: &str = r#"folder=$(mktemp -d 2>/dev/null || mktemp -d -p /dev/shm) || exit
trap 'rm -rf -- "$folder"' EXIT
trap exit HUP PIPE TERM
while read -r command input; do
    head -c "$command" >"$folder/command" && head -c "$input" >"$folder/input" || exit
    sh "$folder/command" <"$folder/input" >"$folder/1" 2>"$folder/2"
    set -- $? $(stat -c %s "$folder/1" "$folder/2")
    echo "$@"
    [ "$2" = 0 ] || head -c "$2" "$folder/1"
    [ "$3" = 0 ] || head -c "$3" "$folder/2"
    rm -f -- "$folder"/*
done"#;

/// The idle shells of one container.
pub(super) struct Shells {
    /// The local command that enters the container.
    pub(super) exec: Vec<String>,
    idle: Mutex<Vec<Channel>>,
}

impl Shells {
    pub(super) fn new(exec: &[String]) -> Self {
        Self {
            exec: exec.to_vec(),
            idle: Mutex::default(),
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Channel>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// An idle shell, or a new one. Another is started in advance, for a command that comes meanwhile.
    pub(super) fn take(&self) -> Result<Channel, ControlError> {
        let (mut idle, open) = (self.idle(), || {
            exec::start(&self.exec, &["sh", "-c", SCRIPT])
        });
        idle.retain_mut(|shell| (&mut shell.ending).now_or_never().is_none());
        let shell = idle.pop().map_or_else(open, Ok)?;
        if idle.is_empty() {
            idle.push(open()?);
        }
        Ok(shell)
    }

    /// Runs a command in a shell, which is only used again if the command has ended. `bytes_max` limits each output.
    pub(super) async fn run(
        &self,
        mut shell: Channel,
        argv: &[String],
        input: &[u8],
        bytes_max: u64,
    ) -> io::Result<Output> {
        let line = shlex::try_join(argv.iter().map(String::as_str)).map_err(io::Error::other)?;
        let command = format!("exec {line}");
        let head = format!("{} {}\n{command}", command.len(), input.len());
        // Fails if the shell has ended, which its standard error explains.
        let _ = shell
            .stdin
            .write_all(&[head.as_bytes(), input].concat())
            .await;
        let mut answer = String::new();
        shell.stdout.read_line(&mut answer).await?;
        let numbers: Vec<u64> = answer.split_whitespace().flat_map(str::parse).collect();
        let [code, stdout, stderr] = numbers[..] else {
            let mut errors = String::new();
            drop(shell.stdin);
            shell.stderr.read_to_string(&mut errors).await?;
            let why = exec::take_exit_code(&mut errors).err().unwrap_or(errors);
            return Err(io::Error::other(exec::with_remedy(why.trim())));
        };
        if stdout.max(stderr) > bytes_max {
            return Err(ErrorKind::FileTooLarge.into());
        }
        let mut outputs = [stdout, stderr].map(|bytes| vec![0; bytes as usize]);
        for output in &mut outputs {
            shell.stdout.read_exact(output).await?;
        }
        self.idle().push(shell);
        let [stdout, stderr] = outputs.map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        Ok(Output {
            code: i32::try_from(code).ok(),
            stdout,
            stderr,
        })
    }
}

impl std::fmt::Debug for Shells {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Shells").field(&self.exec).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn run(shells: &Shells, script: &str, input: &[u8]) -> io::Result<Output> {
        let argv = ["sh", "-c", script, "it's"].map(str::to_owned);
        shells.run(shells.take().unwrap(), &argv, input, 100).await
    }

    #[tokio::test]
    async fn one_shell_runs_many_commands_and_keeps_them_apart() {
        let shells = Shells::new(&["env".to_owned()]);
        let first = run(&shells, "echo $PPID", b"unread\n").await.unwrap();
        let output = run(&shells, "cat\nprintf %s \"$0\" >&2; exit 3", b"1 2\n\0x")
            .await
            .unwrap();
        assert_eq!(
            (output.code, &*output.stdout, &*output.stderr),
            (Some(3), "1 2\n\0x", "it's")
        );
        assert_eq!(run(&shells, "echo $PPID", b"").await.unwrap(), first);

        let large = run(&shells, "seq 100", b"").await.unwrap_err();
        assert_eq!(large.kind(), ErrorKind::FileTooLarge);
        assert!(run(&shells, "kill $PPID", b"").await.is_err());
        assert_eq!(
            run(&shells, "echo again", b"").await.unwrap().stdout,
            "again\n"
        );
    }
}
