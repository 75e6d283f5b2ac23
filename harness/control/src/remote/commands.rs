//! Runs commands on a host, through its agent.

use std::path::Path;
use std::time::Duration;

use ordeal_agent::requests::commands::{RunCommand, Termination};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufReader, duplex};

use super::channel::Channel;
use super::link::{Streams, Unanswered};
use super::requests::{Encoded, OUTPUT_BYTES_MAX};
use super::{ControlError, Session};
use crate::cluster::Access;
use crate::secrets;

/// The default timeout of a command.
const TIMEOUT: Duration = Duration::from_secs(30);
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(300);
/// Added to a command's timeout for network delays.
const GRACE: Duration = Duration::from_secs(5);
/// The buffer of each pipe of a [`Channel`].
const PIPE_BYTES: usize = 2 << 20;

/// A command to run on a host.
#[derive(Clone, Debug)]
pub struct Call {
    argv: Vec<String>,
    stdin: Vec<u8>,
    limit: Duration,
}

impl Call {
    pub fn new<S: AsRef<str>>(argv: impl IntoIterator<Item = S>) -> Self {
        Self {
            argv: argv
                .into_iter()
                .map(|part| part.as_ref().to_owned())
                .collect(),
            stdin: Vec::new(),
            limit: TIMEOUT,
        }
    }

    /// A shell script. The arguments are passed as `$1`, `$2`, …
    pub fn script<S: AsRef<str>>(
        script: &'static str,
        arguments: impl IntoIterator<Item = S>,
    ) -> Self {
        let mut call = Self::new(["sh", "-c", script, "ordeal"]);
        call.argv
            .extend(arguments.into_iter().map(|part| part.as_ref().to_owned()));
        call
    }

    #[must_use]
    pub fn stdin(mut self, bytes: impl Into<Vec<u8>>) -> Self {
        self.stdin = bytes.into();
        self
    }

    /// Sets the timeout.
    #[must_use]
    pub fn limit(mut self, limit: Duration) -> Self {
        self.limit = limit;
        self
    }

    /// The command for messages. Scripts are reduced to their first line.
    fn display(&self) -> String {
        let part = |part: &String| match part.split_once('\n') {
            Some((first, _)) => format!("{first} …"),
            None => part.clone(),
        };
        let words: Vec<String> = self.argv.iter().map(part).collect();
        secrets::mask_foreign(&words.join(" ")).into_owned()
    }
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    /// The exit code, or `None` if a signal killed the command.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Session {
    /// Runs a command. A nonzero exit code is an error.
    pub async fn run<S: AsRef<str>>(
        &self,
        argv: impl IntoIterator<Item = S>,
    ) -> Result<Output, ControlError> {
        self.run_with(Call::new(argv)).await
    }

    /// Like [`run`](Self::run), with options.
    pub async fn run_with(&self, call: Call) -> Result<Output, ControlError> {
        let command = call.display();
        self.require_success(command, self.attempt(call).await?)
    }

    /// Runs a command and returns its output, whatever the exit code.
    pub async fn attempt(&self, call: Call) -> Result<Output, ControlError> {
        let mut stdout = Vec::new();
        let output = self
            .execute(&call, None, &mut stdout, Some(OUTPUT_BYTES_MAX))
            .await?;
        Ok(Output {
            stdout: String::from_utf8_lossy(&stdout).into_owned(),
            ..output
        })
    }

    /// Runs a command, and writes its output to a local file.
    pub async fn download(&self, call: Call, local: &Path) -> Result<(), ControlError> {
        let failed = |source| ControlError::Local {
            what: format!("cannot copy {} from {}", local.display(), self.name()),
            source,
        };
        let (call, mut file) = (
            call.limit(DOWNLOAD_TIMEOUT),
            tokio::fs::File::create(local).await.map_err(failed)?,
        );
        self.require_success(
            call.display(),
            self.execute(&call, None, &mut file, None).await?,
        )
        .map(drop)
    }

    /// Runs a command with a local file as its input.
    pub async fn pipe_into(&self, call: Call, file: std::fs::File) -> Result<(), ControlError> {
        let mut input = BufReader::with_capacity(PIPE_BYTES, tokio::fs::File::from(file));
        let output = self
            .execute(&call, Some(&mut input), &mut tokio::io::sink(), None)
            .await?;
        self.require_success(call.display(), output).map(drop)
    }

    /// Starts a command as root, under its time limit. A limit of zero means none.
    pub async fn open_channel(&self, call: &Call) -> Result<Channel, ControlError> {
        let pending = self.begin(&self.encode(call, true), true).await?;
        let [
            (stdin, mut input),
            (stdout, mut output),
            (stderr, mut errors),
        ] = [(); 3].map(|()| duplex(PIPE_BYTES));
        tokio::spawn(async move {
            let mut streams = Streams {
                input: Some(&mut input),
                stdout: Some(&mut output),
                stderr: Some(&mut errors),
                ..Streams::default()
            };
            let why = match pending.finish(&mut streams).await {
                Err(Unanswered::Lost(why)) => why,
                Err(Unanswered::Rejected(why)) => why.to_string(),
                _ => return,
            };
            // The channel may have been dropped.
            let _ = errors.write_all(why.as_bytes()).await;
        });
        Ok(Channel {
            stdin: Box::new(stdin),
            stdout: BufReader::new(Box::new(stdout)),
            stderr: Box::new(stderr),
            owner: Box::new(()),
        })
    }

    fn encode(&self, call: &Call, has_input: bool) -> Encoded {
        let (limit, awaits_outputs) = (
            Some(call.limit).filter(|it| !it.is_zero()),
            matches!(self.host().access, Access::Ssh(_)),
        );
        let mut request = Encoded::new(&RunCommand {
            argv: call.argv.clone(),
            has_input,
            limit,
            awaits_outputs,
        });
        (request.label, request.limit) = (call.display(), call.limit + GRACE);
        request
    }

    /// `input` replaces that of the call. The result has no `stdout`.
    async fn execute(
        &self,
        call: &Call,
        input: Option<&mut (dyn AsyncRead + Send + Unpin)>,
        stdout: &mut (dyn AsyncWrite + Send + Unpin),
        output_bytes_max: Option<u64>,
    ) -> Result<Output, ControlError> {
        let (mut stdin, mut stderr, has_input) = (
            &call.stdin[..],
            Vec::new(),
            input.is_some() || !call.stdin.is_empty(),
        );
        let streams = Streams {
            input: match input {
                Some(input) => Some(input),
                None => has_input.then_some(&mut stdin),
            },
            stdout: Some(stdout),
            stderr: Some(&mut stderr),
            output_bytes_max,
            output_bytes: 0,
        };
        let code = match self.ask_with(self.encode(call, has_input), streams).await? {
            Termination::Exited(code) => Some(code),
            Termination::Killed => None,
            Termination::TimedOut => {
                return Err(ControlError::Timeout {
                    host: self.name().into(),
                    command: call.display(),
                    limit: call.limit,
                });
            }
        };
        Ok(Output {
            code,
            stdout: String::new(),
            stderr: String::from_utf8_lossy(&stderr).into_owned(),
        })
    }

    fn require_success(&self, command: String, output: Output) -> Result<Output, ControlError> {
        if output.code == Some(0) {
            return Ok(output);
        }
        let message = [&output.stderr, &output.stdout]
            .into_iter()
            .find(|text| !text.trim().is_empty());
        Err(ControlError::Failed {
            host: self.name().into(),
            command,
            status: output
                .code
                .map_or("killed".into(), |code| format!("exit {code}")),
            output: secrets::mask_foreign(message.map_or("no output", |text| text.trim()))
                .into_owned(),
        })
    }
}
