//! Clients of the system under test. Each logical process has its own connection.

pub(crate) mod answer;
pub(crate) mod exec;
pub(crate) mod http;
pub(crate) mod outcome;
pub(crate) mod program;
mod scope;
pub mod sdk;
pub(crate) mod session;
mod tunnel;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use serde_json::Value as Json;

use self::answer::{Answer, ClientFailure, Exchange};
use self::exec::{ExecClient, ExecConnection};
use self::http::{HttpClient, HttpConnection};
use crate::System;
use crate::generator::Invocation;

/// Opens connections to the nodes.
#[derive(Debug)]
pub enum Client {
    Http(Arc<HttpClient>),
    Exec(Arc<ExecClient>),
    /// The program gets the operations that have no request.
    Mixed(Arc<HttpClient>, Arc<ExecClient>),
}

impl Client {
    /// Creates the client defined by the system file for a workload kind. `with` overrides the
    /// system's parameters. `logs` is the folder for the stderr of client programs.
    pub fn new(
        system: &Arc<System>,
        kind: &'static str,
        with: &BTreeMap<String, Json>,
        logs: &Path,
    ) -> Result<Client, String> {
        let http = || HttpClient::new(system, kind, with).map(Arc::new);
        let exec = || Arc::new(ExecClient::new(system, kind, logs));
        let client = &system.definition.client;
        Ok(match (&client.http, &client.exec) {
            (None, _) => Client::Exec(exec()),
            (Some(_), None) => Client::Http(http()?),
            (Some(_), Some(_)) => Client::Mixed(http()?, exec()),
        })
    }

    /// Creates the connection of client `number`. Nothing is sent yet.
    pub fn connect(&self, number: usize, node: usize) -> Connection {
        match self {
            Client::Http(client) => Connection::Http(client.connect(node)),
            Client::Exec(client) => Connection::Exec(Box::new(client.connect(number, node))),
            Client::Mixed(http, exec) => {
                Connection::Mixed(http.connect(node), Box::new(exec.connect(number, node)))
            }
        }
    }
}

/// The connection of one process to its node.
#[derive(Debug)]
pub enum Connection {
    Http(HttpConnection),
    Exec(Box<ExecConnection>),
    /// The program starts with the first operation that it gets.
    Mixed(HttpConnection, Box<ExecConnection>),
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
            Connection::Exec(exec) => exec.start(process, first).await,
            Connection::Mixed(http, exec) if !http.sends(first) => exec.start(process, first).await,
            Connection::Http(_) | Connection::Mixed(..) => Ok(self.call(process, first).await),
        }
    }

    /// Starts the client program, if there is one, without sending anything.
    pub async fn launch(&mut self) -> Result<(), String> {
        match self {
            Connection::Exec(exec) | Connection::Mixed(_, exec) => exec.launch().await,
            Connection::Http(_) => Ok(()),
        }
    }

    /// True if operations may be sent by a program.
    pub fn is_program(&self) -> bool {
        !matches!(self, Connection::Http(_))
    }

    /// Executes an operation and waits for its result or a timeout.
    pub async fn call(&mut self, process: u64, invocation: &Invocation) -> Answer {
        self.call_recording(process, invocation, None).await
    }

    /// Like [`call`](Self::call), and records the request and the response.
    pub async fn call_recording(
        &mut self,
        process: u64,
        invocation: &Invocation,
        exchange: Option<&mut Exchange>,
    ) -> Answer {
        match self {
            Connection::Http(http) => http.call(process, invocation, exchange).await,
            Connection::Mixed(http, _) if http.sends(invocation) => {
                http.call(process, invocation, exchange).await
            }
            Connection::Exec(exec) | Connection::Mixed(_, exec) => {
                exec.call(process, invocation, exchange).await
            }
        }
    }

    /// Sends the next operations to another node.
    pub async fn move_to(&mut self, to: usize) {
        self.close().await;
        if let Connection::Http(http) | Connection::Mixed(http, _) = self {
            http.move_to(to);
        }
        if let Connection::Exec(exec) | Connection::Mixed(_, exec) = self {
            exec.node = to;
        }
    }

    /// Like [`move_to`](Self::move_to), for a client that will soon return to its present node.
    pub fn switch_to(&mut self, to: usize) {
        if let Connection::Http(http) | Connection::Mixed(http, _) = self {
            http.move_to(to);
        }
        if let Connection::Exec(exec) | Connection::Mixed(_, exec) = self {
            exec.switch_to(to);
        }
    }

    /// Stops the client program, if there is one.
    pub async fn close(&mut self) {
        if let Connection::Exec(exec) | Connection::Mixed(_, exec) = self {
            exec.close().await;
        }
    }
}
