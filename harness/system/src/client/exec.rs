//! The client for systems without HTTP: an external program that executes operations.
//!
//! It reads one JSON object per line,
//! `{"workload":"register","f":"read","key":"k1","value":null,"process":3,"node":{"name":"n1","id":1,"address":"10.0.0.1"}}`,
//! and responds with one line, `{"type":"ok","value":5}`, `{"type":"fail","error":"refused"}` or
//! `{"type":"info","error":"timeout"}`. Its stderr is appended to a log file.
//!
//! Usually one instance runs for each logical process, and uses stdin and stdout. If it exits or
//! times out, the outcome is `info`, and the next operation starts a new instance. With `shared: true`,
//! one instance serves all processes, each over its own connection to a Unix socket. This saves the
//! time that interpreters take to start.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use minijinja::value::{Serde, Value};
use ordeal_yaml::source::shortened;
use rustix::io::ioctl_fionread;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;
use tempfile::TempDir;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::answer::{Answer, Answerer, ClientFailure, Exchange, NOT_LEADER, Outcome, Refusal};
use super::sdk;
use crate::child::{self, Child, EXIT_GRACE};
use crate::definition::ExecDefinition;
use crate::deploy::preparation;
use crate::generator::Invocation;
use crate::http::BODY_MEBIBYTES_MAX;
use crate::template::variables::without_node;
use crate::{Node, System};

/// How often to check whether a program has started.
const START_POLL: Duration = Duration::from_millis(5);

/// The name of the socket of a program that serves all processes.
const SOCKET: &str = "client";

/// The client programs of a workload.
#[derive(Debug)]
pub struct ExecClient {
    system: Arc<System>,
    kind: &'static str,
    /// The folder for the programs' stderr logs.
    logs: PathBuf,
    /// The program that serves all processes, with `shared: true`.
    shared: Mutex<Option<SharedProgram>>,
}

#[derive(Debug)]
struct SharedProgram {
    child: Child,
    /// Contains the socket on which the program listens.
    folder: TempDir,
}

/// The connection of one process to its client program.
#[derive(Debug)]
pub struct ExecConnection {
    client: Arc<ExecClient>,
    pub(super) node: usize,
    log: PathBuf,
    running: Option<Running>,
    /// By the index of the node: the programs that wait while other nodes are called.
    parked: BTreeMap<usize, Running>,
}

#[derive(Debug)]
enum Running {
    /// A program that serves only this process.
    Own(Box<OwnProgram>),
    /// A connection to a program that serves all processes.
    Shared(BufReader<UnixStream>),
}

#[derive(Debug)]
struct OwnProgram {
    child: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
    /// True once the program has read a request.
    has_started: bool,
}

#[derive(Serialize)]
struct Request<'a> {
    workload: &'a str,
    f: &'a str,
    key: Option<&'a str>,
    value: &'a Json,
    process: u64,
    node: &'a Node,
}

/// The line that asks a client program for an operation, without its end.
pub(crate) fn request_line(
    workload: &str,
    node: &Node,
    process: u64,
    invocation: &Invocation,
) -> String {
    let request = Request {
        workload,
        f: &invocation.f,
        key: invocation.key.as_deref(),
        value: &invocation.value,
        process,
        node,
    };
    serde_json::to_string(&request).expect("a request is plain JSON")
}

#[derive(Deserialize)]
struct Response {
    #[serde(rename = "type")]
    outcome: Outcome,
    /// Null is a value: the answer to a read of a key that was never written.
    #[serde(default, deserialize_with = "present")]
    value: Option<Json>,
    error: Option<String>,
    revision: Option<u64>,
    /// The leader, or null if the node does not know it. Only followers send it.
    #[serde(default, deserialize_with = "present")]
    leader: Option<Json>,
    /// The node that has answered, or null if the client does not know it. A client that only calls its own node leaves it out.
    #[serde(default, deserialize_with = "present")]
    node: Option<Json>,
}

fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Json>, D::Error> {
    Json::deserialize(deserializer).map(Some)
}

/// Why there is no answer.
enum Failure {
    Timeout,
    Client(ClientFailure),
}

impl ExecClient {
    pub(super) fn new(system: &Arc<System>, kind: &'static str, logs: &Path) -> ExecClient {
        ExecClient {
            system: Arc::clone(system),
            kind,
            logs: logs.to_owned(),
            shared: Mutex::default(),
        }
    }

    /// Creates the connection of client `number`. Nothing is started yet.
    pub(super) fn connect(self: &Arc<Self>, number: usize, node: usize) -> ExecConnection {
        let log = if self.definition().shared {
            format!("client-{}.log", self.kind)
        } else {
            format!("client-{number}.log")
        };
        ExecConnection {
            client: Arc::clone(self),
            node,
            log: self.logs.join(log),
            running: None,
            parked: BTreeMap::new(),
        }
    }

    fn definition(&self) -> &ExecDefinition {
        let exec = self.system.definition.client.exec.as_ref();
        exec.expect("the client is a program")
    }

    /// The command that starts a program.
    fn command(&self, context: &Value, log: &Path) -> Result<Command, String> {
        let exec = self.definition();
        let mut argv = self.system.engine.command(&exec.argv, context)?;
        for word in &mut argv {
            // The program runs in the system's folder, which lacks the files that it inherits.
            let file = self.system.local(&*word);
            if file.is_file() && file != self.system.folder.join(&*word) {
                *word = file.display().to_string();
            }
        }
        let (program, arguments) = argv.split_first().ok_or("its `argv` is empty")?;
        let log_file = File::options().create(true).append(true).open(log);
        let log_file = log_file.map_err(|error| format!("{}: {error}", log.display()))?;
        let mut command = Command::new(program);
        command
            .args(arguments)
            .envs(preparation::client_environment(exec)?)
            .envs(sdk::variable(log))
            .current_dir(&self.system.folder)
            .stdin(Stdio::piped())
            .stderr(log_file);
        if let Some(tls) = &self.system.tls {
            command.envs(tls.environment()?);
        }
        Ok(command)
    }

    /// Connects to the shared program. Starts it if it is not running.
    async fn connect_shared(&self, log: &Path) -> Result<UnixStream, String> {
        let mut shared = self.shared.lock().await;
        if shared.as_ref().is_none_or(|it| it.child.status().is_some()) {
            let folder = tempfile::Builder::new().prefix("ordeal-client-").tempdir();
            let folder = folder.map_err(|error| format!("no temporary folder: {error}"))?;
            let context = without_node(&self.system.node_context(&self.system.nodes[0]));
            let mut command = self.command(&context, log)?;
            let command = command.env("ORDEAL_SOCKET", folder.path().join(SOCKET));
            let child = super::tunnel::spawn(command.stdout(Stdio::null()), &self.system);
            let child = child.map_err(|error| error.to_string())?;
            *shared = Some(SharedProgram { child, folder });
        }
        let program = shared.as_ref().expect("it was started");
        let socket = program.folder.path().join(SOCKET);
        let limit = self.definition().within.0;
        let start = Instant::now();
        loop {
            if let Ok(stream) = UnixStream::connect(&socket).await {
                return Ok(stream);
            }
            if let Some(status) = program.child.status() {
                return Err(format!("it ended ({status}){}", last_lines(log)));
            }
            if start.elapsed() > limit {
                let lines = last_lines(log);
                return Err(format!(
                    "it did not listen on ORDEAL_SOCKET within {limit:?}{lines}"
                ));
            }
            sleep(START_POLL).await;
        }
    }
}

impl ExecConnection {
    /// Starts the program and waits for its answer to a first operation.
    pub(super) async fn start(
        &mut self,
        process: u64,
        first: &Invocation,
    ) -> Result<Answer, ClientFailure> {
        let limit = self.client.definition().within.0;
        match self.attempt(process, first, limit, None).await {
            Ok(answer) => Ok(answer),
            Err(Failure::Client(failure)) => Err(failure),
            Err(Failure::Timeout) => Err(ClientFailure::Ended(format!(
                "it did not answer its first operation within {limit:?}{}",
                last_lines(&self.log)
            ))),
        }
    }

    pub(super) async fn launch(&mut self) -> Result<(), String> {
        self.running = Some(self.open().await?);
        Ok(())
    }

    pub(super) async fn call(
        &mut self,
        process: u64,
        invocation: &Invocation,
        exchange: Option<&mut Exchange>,
    ) -> Answer {
        let system = Arc::clone(&self.client.system);
        let limit = system.definition.client.timeout.0;
        let answer = self.attempt(process, invocation, limit, exchange).await;
        let mut answer = match answer {
            Ok(answer) => answer,
            Err(Failure::Timeout) => Answer::info("timeout"),
            Err(Failure::Client(failure)) => Answer {
                client_failure: Some(failure),
                ..Answer::info("client-failure")
            },
        };
        let operation = system.operation(self.client.kind, &invocation.f);
        if answer.outcome == Outcome::Info && operation.is_some_and(|it| it.harmless) {
            answer.outcome = Outcome::Fail;
        }
        answer
    }

    async fn attempt(
        &mut self,
        process: u64,
        invocation: &Invocation,
        limit: Duration,
        exchange: Option<&mut Exchange>,
    ) -> Result<Answer, Failure> {
        let system = &self.client.system;
        let node = &system.nodes[self.node];
        let mut line = request_line(self.client.kind, node, process, invocation).into_bytes();
        line.push(b'\n');
        let mut running = match self.running.take() {
            Some(running) => running,
            None => self.open().await.map_err(|why| {
                Failure::Client(ClientFailure::Ended(format!("it cannot be started: {why}")))
            })?,
        };
        if let Some(line) = running.unread_line(limit).await {
            running.close().await;
            let why = "although it had answered all operations";
            return Err(Failure::Client(invalid_line(&line, why)));
        }
        let start_limit = self.client.definition().within.0;
        let answer = running.exchange(&line, limit, start_limit).await;
        if let Some(exchange) = exchange {
            let text = |text: &str| text.trim_end().to_owned();
            exchange.sent = text(&String::from_utf8_lossy(&line));
            exchange.received = match &answer {
                Ok(response) => text(response.as_deref().unwrap_or("(the program ended)")),
                Err(_) => "(no answer in time)".to_owned(),
            };
        }
        // After a failure, a late response would be mistaken for the response to the next operation.
        match answer {
            Ok(Some(response)) => {
                let answer = parse(system, &response).map_err(Failure::Client)?;
                self.running = Some(running);
                Ok(answer)
            }
            Ok(None) => {
                let why = format!("{}{}", running.end().await, last_lines(&self.log));
                Err(Failure::Client(ClientFailure::Ended(why)))
            }
            Err(_) => {
                running.close().await;
                Err(Failure::Timeout)
            }
        }
    }

    async fn open(&self) -> Result<Running, String> {
        let client = &self.client;
        if client.definition().shared {
            let stream = client.connect_shared(&self.log).await?;
            return Ok(Running::Shared(BufReader::new(stream)));
        }
        let context = client.system.node_context(&client.system.nodes[self.node]);
        let mut command = client.command(&context, &self.log)?;
        let spawned = super::tunnel::spawn(command.stdout(Stdio::piped()), &client.system);
        let program = command.get_program().to_string_lossy();
        let mut child = spawned.map_err(|error| format!("`{program}`: {error}"))?;
        let (stdin, stdout) = child.pipes().map_err(|error| error.to_string())?;
        Ok(Running::Own(Box::new(OwnProgram {
            child,
            stdin,
            stdout: BufReader::new(stdout),
            has_started: false,
        })))
    }

    /// Calls another node, and keeps the program for the present one.
    pub(super) fn switch_to(&mut self, node: usize) {
        self.parked
            .extend(self.running.take().map(|it| (self.node, it)));
        self.running = self.parked.remove(&node);
        self.node = node;
    }

    pub(super) async fn close(&mut self) {
        let parked = std::mem::take(&mut self.parked).into_values();
        for running in self.running.take().into_iter().chain(parked) {
            running.close().await;
        }
    }
}

impl Drop for ExecConnection {
    fn drop(&mut self) {
        if fs::metadata(&self.log).is_ok_and(|log| log.len() == 0) {
            // An empty file that remains does no harm.
            let _ = fs::remove_file(&self.log);
        }
    }
}

impl Running {
    /// Sends a request and waits for a line, or for the end of the program. The time until the
    /// program has started does not count towards `limit`.
    async fn exchange(
        &mut self,
        request: &[u8],
        limit: Duration,
        start_limit: Duration,
    ) -> Result<Option<String>, tokio::time::error::Elapsed> {
        // Writing fails if the program has ended. Then its output ends, too.
        match self {
            Running::Shared(stream) => {
                let _ = timeout(limit, stream.write_all(request)).await?;
                timeout(limit, read_response(stream)).await
            }
            Running::Own(program) => {
                let _ = timeout(limit, program.stdin.write_all(request)).await?;
                if !program.has_started {
                    timeout(start_limit, program.wait_started()).await?;
                    program.has_started = true;
                }
                timeout(limit, read_response(&mut program.stdout)).await
            }
        }
    }

    /// A line that the program wrote without being asked. It would shift all later answers by one
    /// operation.
    async fn unread_line(&mut self, limit: Duration) -> Option<String> {
        fn has_more(output: &BufReader<impl AsyncRead + AsFd>) -> bool {
            !output.buffer().is_empty()
                || ioctl_fionread(output.get_ref()).is_ok_and(|unread| unread > 0)
        }
        match self {
            Running::Shared(stream) if has_more(stream) => {
                timeout(limit, read_response(stream)).await.ok()?
            }
            Running::Own(program) if has_more(&program.stdout) => {
                timeout(limit, read_response(&mut program.stdout))
                    .await
                    .ok()?
            }
            _ => None,
        }
    }

    /// Describes how the program ended.
    async fn end(self) -> String {
        let Running::Own(program) = self else {
            return "it closed the connection".to_owned();
        };
        match timeout(EXIT_GRACE, program.child.exited()).await {
            Ok(status) => format!("it ended ({status})"),
            Err(_) => "it closed its output".to_owned(),
        }
    }

    async fn close(self) {
        if let Running::Own(program) = self {
            program.child.kill().await;
        }
    }
}

impl OwnProgram {
    /// Waits until the program has taken its first request from the pipe, or has exited.
    async fn wait_started(&self) {
        while ioctl_fionread(&self.stdin).is_ok_and(|unread| unread > 0)
            && self.child.status().is_none()
        {
            sleep(START_POLL).await;
        }
    }
}

/// Reads a line, skipping the banner of an SDK for assertions and the empty line after it.
async fn read_response(output: &mut (impl AsyncBufRead + Unpin)) -> Option<String> {
    let mut line = read_line(output).await?;
    if sdk::is_banner(&line) {
        line = read_line(output).await?;
        if line == "\n" {
            line = read_line(output).await?;
        }
    }
    Some(line)
}

/// Reads a line. Returns `None` at the end of the program's output.
async fn read_line(output: &mut (impl AsyncBufRead + Unpin)) -> Option<String> {
    let mut response = Vec::new();
    let mut output = output.take((BODY_MEBIBYTES_MAX as u64) << 20);
    let read = output.read_until(b'\n', &mut response).await;
    match read {
        Ok(0) => None,
        Ok(_) if output.limit() == 0 => Some(format!(
            "(more than {BODY_MEBIBYTES_MAX} MiB without a newline)"
        )),
        Ok(_) => Some(String::from_utf8(response).unwrap_or_else(|error| format!("({error})"))),
        Err(error) => Some(format!("({error})")),
    }
}

fn invalid_line(line: &str, why: &str) -> ClientFailure {
    let why = format!("it wrote the line `{}`, {why}", line.trim_end());
    ClientFailure::Invalid(shortened(why, 1_000))
}

fn parse(system: &System, line: &str) -> Result<Answer, ClientFailure> {
    let invalid = |why: String| {
        let expected = r#"expected a line such as {"type": "ok", "value": 7}"#;
        invalid_line(line, &format!("which is not an answer: {why}; {expected}"))
    };
    let response: Response =
        serde_json::from_str(line).map_err(|error| invalid(error.to_string()))?;
    let Response { outcome, error, .. } = response;
    if response.leader.is_some() && outcome != Outcome::Fail {
        return Err(invalid("only a `fail` can have a `leader`".into()));
    }
    let leader = response.leader.as_ref();
    let refusal = leader.map(|leader| Refusal::new(system, &Value::from(Serde(leader))));
    Ok(Answer {
        outcome,
        value: response.value,
        unavailable: outcome != Outcome::Ok && error.as_deref() != Some("mismatch"),
        error: error.or_else(|| refusal.map(|_| NOT_LEADER.to_owned())),
        refusal,
        answerer: response.node.map_or(Answerer::Called, |node| {
            Answerer::named(system, &Value::from(Serde(&node)))
        }),
        revision: response.revision,
        client_failure: None,
    })
}

/// The end of a program's log, to be appended to an error.
fn last_lines(log: &Path) -> String {
    let last = File::open(log).map_or_else(|_| Vec::new(), |log| child::last_lines(&log));
    if last.is_empty() {
        return "; it wrote nothing to stderr".to_owned();
    }
    format!("\nlast lines of its stderr:\n{}", last.join("\n"))
}
