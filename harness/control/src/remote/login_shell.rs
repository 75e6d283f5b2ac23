//! Starts commands through a login shell of any kind, and removes what the login prints.
//!
//! `sshd` hands a command to the user's login shell. Shells differ in their quoting, and their
//! startup files may print a greeting. So the login shell only gets [`START`], which means the same
//! in all of them. The real command follows as the first line of stdin, and prints a mark on both
//! outputs before it starts.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, ReadBuf};

/// `read` takes no byte beyond the line, and fails if the line is incomplete.
pub(super) const START: &str =
    r#"exec /bin/sh -c 'IFS= read -r ordeal_line && eval "$ordeal_line"'"#;

const MARK: &str = "<ordeal-output-follows>";

/// How much of a greeting is kept, to explain a login that starts no command.
const GREETING_BYTES_MAX: usize = 16 << 10;

/// The line that makes [`START`] run a command.
pub(super) fn line(argv: &[&str]) -> String {
    // The third character of the default IFS is a line break. With a stricter umask, daemons that
    // have a user of their own could not enter their folders.
    let mut line =
        format!("ordeal_break=${{IFS#??}}; umask 022; printf '{MARK}'; printf '{MARK}' >&2; exec");
    for argument in argv {
        let argument = argument.replace('\'', r"'\''");
        line.extend([" '", &argument.replace('\n', "'\"$ordeal_break\"'"), "'"]);
    }
    line + "\n"
}

/// An output without the greeting. If the command never starts, it has all that the login printed.
pub(super) struct WithoutGreeting<R> {
    output: R,
    /// Read from `output`, and not yet passed on.
    held: Vec<u8>,
    in_greeting: bool,
}

impl<R> WithoutGreeting<R> {
    pub(super) fn new(output: R) -> Self {
        Self {
            output,
            held: Vec::new(),
            in_greeting: true,
        }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for WithoutGreeting<R> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        while this.in_greeting {
            let mut chunk = [0; 4096];
            let mut chunk = ReadBuf::new(&mut chunk);
            ready!(Pin::new(&mut this.output).poll_read(context, &mut chunk))?;
            this.held.extend(chunk.filled());
            let mut windows = this.held.windows(MARK.len());
            let mark = windows.position(|window| window == MARK.as_bytes());
            let excess = this.held.len().saturating_sub(GREETING_BYTES_MAX);
            this.held.drain(..mark.map_or(excess, |at| at + MARK.len()));
            this.in_greeting = mark.is_none() && !chunk.filled().is_empty();
        }
        if this.held.is_empty() {
            return Pin::new(&mut this.output).poll_read(context, buffer);
        }
        let length = this.held.len().min(buffer.remaining());
        buffer.put_slice(this.held.drain(..length).as_slice());
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use std::process::Stdio;

    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::process::Command;

    use super::*;

    async fn without_greeting(output: impl AsyncRead + Unpin) -> String {
        let mut text = String::new();
        let mut output = WithoutGreeting::new(output);
        output.read_to_string(&mut text).await.unwrap();
        text
    }

    /// The outputs of a login that runs `profile` first.
    async fn log_in(profile: &str, input: &str) -> (String, String) {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("{profile}; {START}")]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut stdin = child.stdin.take().unwrap();
        // Fails if the login has ended.
        let _ = stdin.write_all(input.as_bytes()).await;
        drop(stdin);
        let stdout = without_greeting(child.stdout.take().unwrap());
        let outputs = tokio::join!(stdout, without_greeting(child.stderr.take().unwrap()));
        child.wait().await.unwrap();
        outputs
    }

    #[tokio::test]
    async fn any_arguments_and_input_arrive_unchanged() {
        let seed = crate::test_seed();
        let mut rng = StdRng::seed_from_u64(seed);
        let pieces = [
            "'", "\"", "\n", "\\", "$x", "`", "!", " ", "\t", "*", "é", ";", "#", "\r", MARK,
        ];
        for _ in 0..30 {
            let [first, second, input] = [(); 3].map(|()| -> String {
                let length = rng.random_range(0..12);
                (0..length)
                    .map(|_| *pieces.choose(&mut rng).unwrap())
                    .collect()
            });
            let script = "printf '%s|' \"$@\"\ncat; printf late >&2";
            let line = line(&["sh", "-c", script, "sh", &first, &second]);
            let profile = "seq 20000; printf Welcome; echo warning >&2";
            let expected = (format!("{first}|{second}|{input}"), "late".to_owned());
            assert_eq!(log_in(profile, &(line + &input)).await, expected, "{seed}");
        }
    }

    #[tokio::test]
    async fn a_command_that_is_cut_short_does_not_run() {
        let line = line(&["echo", "ran"]);
        assert_eq!(log_in("true", line.trim_end()).await.0, "");
    }

    #[tokio::test]
    async fn the_message_of_a_login_that_ends_is_kept() {
        let (stdout, _) = log_in("echo Log in as admin; exit", &line(&["true"])).await;
        assert_eq!(stdout, "Log in as admin\n");
    }

    #[tokio::test]
    async fn a_mark_can_arrive_in_pieces() {
        let text = format!("hello{MARK}output");
        for at in 1..text.len() {
            let (first, second) = text.as_bytes().split_at(at);
            assert_eq!(without_greeting(first.chain(second)).await, "output");
        }
    }
}
