//! Clients of the system under test. Each logical process has its own connection.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::System;
use super::exec::{ExecClient, ExecConnection};
use super::http::HttpClient;
use super::session::Session;
use crate::generator::Invocation;
use crate::http;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The operation took effect.
    Ok,
    /// The operation did not take effect.
    Fail,
    /// Unknown: the operation may have taken effect, or may still do so.
    Info,
}

/// The result of an operation.
#[derive(Debug, Clone, PartialEq)]
pub struct Answer {
    pub outcome: Outcome,
    /// The returned value. `None` means the value of the invocation.
    pub value: Option<Json>,
    pub error: Option<String>,
    /// The revision reported by the system, as a hint for the checker.
    pub revision: Option<u64>,
    /// The node was unavailable. The client pauses before its next operation.
    pub unavailable: bool,
    /// The node refused the operation, because it is not the leader.
    pub refusal: Option<Refusal>,
    /// A failure of the client program, for which the system is not to blame.
    pub client_failure: Option<ClientFailure>,
}

/// The error of a refused operation, unless the system file names another.
pub(super) const NOT_LEADER: &str = "not-leader";

/// The start of the error of a response from which the rules cannot extract a value.
pub const UNREADABLE_VALUE: &str = "unreadable value";

/// The answer of a node that is not the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Refusal {
    /// Index of the leader, if the node knows it.
    pub leader: Option<usize>,
}

/// A failure of a client, rather than of the system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientFailure {
    /// It ended or could not be started.
    Ended(String),
    /// It wrote a line that is not an answer, or cannot build a request.
    Invalid(String),
}

impl ClientFailure {
    /// The same kind of failure with another description.
    #[must_use]
    pub fn map(mut self, describe: impl FnOnce(&str) -> String) -> ClientFailure {
        let (ClientFailure::Ended(why) | ClientFailure::Invalid(why)) = &mut self;
        *why = describe(why);
        self
    }
}

impl Answer {
    pub(super) fn info(error: impl Into<String>) -> Answer {
        Answer::of(Outcome::Info, error)
    }

    pub(super) fn of(outcome: Outcome, error: impl Into<String>) -> Answer {
        Answer {
            outcome,
            value: None,
            error: Some(error.into()),
            revision: None,
            unavailable: true,
            refusal: None,
            client_failure: None,
        }
    }
}

/// Opens connections to the nodes.
#[derive(Debug)]
pub enum Client {
    Http(Arc<HttpClient>),
    Exec(Arc<ExecClient>),
}

impl Client {
    /// Creates the client defined by the system file for a workload kind. `with` overrides the
    /// system's parameters. `logs` is the folder for what client programs write to stderr.
    pub fn new(
        system: &Arc<System>,
        kind: &'static str,
        with: &BTreeMap<String, Json>,
        logs: &Path,
    ) -> Result<Client, String> {
        if system.definition.client.http.is_some() {
            return HttpClient::new(system, kind, with).map(|http| Client::Http(Arc::new(http)));
        }
        Ok(Client::Exec(Arc::new(ExecClient::new(system, kind, logs))))
    }

    /// Creates the connection of a client, which has a number. Nothing is sent yet.
    pub fn connect(&self, number: usize, node: usize) -> Connection {
        match self {
            Client::Http(http) => Connection::Http {
                client: Arc::clone(http),
                node,
                http: http::Connection::default(),
                session: None,
            },
            Client::Exec(client) => Connection::Exec(Box::new(client.connect(number, node))),
        }
    }
}

/// The connection of one process to its node.
#[derive(Debug)]
pub enum Connection {
    Http {
        client: Arc<HttpClient>,
        /// The index of the node.
        node: usize,
        http: http::Connection,
        session: Option<Session>,
    },
    Exec(Box<ExecConnection>),
}

/// What was sent for an operation, and what came back.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Exchange {
    pub sent: String,
    pub received: String,
}

impl Connection {
    /// Sends a first operation. A client program is started for it, and has much more time than for
    /// later ones.
    pub async fn start(
        &mut self,
        process: u64,
        first: &Invocation,
    ) -> Result<Answer, ClientFailure> {
        match self {
            Connection::Http { .. } => Ok(self.call(process, first).await),
            Connection::Exec(exec) => exec.start(process, first).await,
        }
    }

    /// True if operations are sent by a program.
    pub fn is_program(&self) -> bool {
        matches!(self, Connection::Exec(_))
    }

    /// Executes an operation and waits for its result or a timeout.
    pub async fn call(&mut self, process: u64, invocation: &Invocation) -> Answer {
        self.call_noting(process, invocation, None).await
    }

    /// Like [`call`](Self::call), and notes the texts that were exchanged.
    pub async fn call_noting(
        &mut self,
        process: u64,
        invocation: &Invocation,
        exchange: Option<&mut Exchange>,
    ) -> Answer {
        match self {
            Connection::Http {
                client,
                node,
                http,
                session,
            } => {
                let call = client.call(*node, process, invocation, http, session, exchange);
                call.await
            }
            Connection::Exec(exec) => exec.call(process, invocation, exchange).await,
        }
    }

    /// Sends the next operations to another node.
    pub async fn move_to(&mut self, to: usize) {
        self.close().await;
        match self {
            Connection::Http {
                node,
                http,
                session,
                ..
            } => {
                *node = to;
                *http = http::Connection::default();
                *session = None;
            }
            Connection::Exec(exec) => exec.node = to,
        }
    }

    /// Stops the client program, if there is one.
    pub async fn close(&mut self) {
        if let Connection::Exec(exec) = self {
            exec.close().await;
        }
    }
}
