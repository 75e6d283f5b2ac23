//! Sends a node an HTTP request or runs a command on it, for probes and membership changes.

use std::collections::BTreeMap;
use std::time::Duration;

use minijinja::value::Value;
use ordeal_control::{Call, Control};

use crate::definition::{Argument, Query};
use crate::http::{Address, ask};
use crate::template::request::CompiledRequest;
use crate::{Node, System};

#[derive(Debug)]
pub(crate) enum CompiledQuery {
    /// The request, and the addresses by node.
    Http(CompiledRequest, BTreeMap<String, Address>),
    Command(Vec<Argument>),
}

/// The timeouts of a query. Commands need more time, because a program has to start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    pub(crate) http: Duration,
    pub(crate) command: Duration,
}

#[derive(Debug)]
pub(crate) struct Response {
    /// The HTTP status, or the exit code.
    pub(crate) status: u16,
    /// True for a status of 2xx, or the exit code 0.
    pub(crate) is_success: bool,
    text: String,
    stderr: String,
}

impl CompiledQuery {
    /// Compiles a query whose templates may use these variables.
    pub(crate) fn new(system: &System, query: &Query, names: &[&str]) -> Result<Self, String> {
        match query {
            Query::Command(command) => Ok(Self::Command(command.clone())),
            Query::Http(request) => {
                let mut addresses = BTreeMap::new();
                for node in &system.nodes {
                    addresses.insert(node.name.clone(), system.address_for(request, node)?);
                }
                let request = CompiledRequest::compile(&system.engine, request, names)?;
                Ok(Self::Http(request, addresses))
            }
        }
    }

    pub(crate) async fn send(
        &self,
        system: &System,
        control: &Control,
        node: &Node,
        context: &Value,
        timeouts: Timeouts,
    ) -> Result<Response, String> {
        match self {
            Self::Http(..) if !node.has_known_address() => Err("its address is unknown".into()),
            Self::Http(request, addresses) => {
                let address = &addresses[&node.name];
                let answer = ask(address, request.render(address, context)?, timeouts.http).await;
                let answer = answer.map_err(|failure| format!("{address}: {failure}"))?;
                Ok(Response {
                    status: answer.status,
                    is_success: (200..300).contains(&answer.status),
                    text: String::from_utf8_lossy(&answer.body).into_owned(),
                    stderr: String::new(),
                })
            }
            Self::Command(command) => {
                let argv = system.engine.command(command, context)?;
                let session = control.get(&node.name).ok_or("its host is unreachable")?;
                let output = session
                    .attempt(Call::new(argv).limit(timeouts.command))
                    .await;
                let output = output.map_err(|error| error.to_string())?;
                Ok(Response {
                    status: output.code.unwrap_or(-1) as u16,
                    is_success: output.code == Some(0),
                    text: output.stdout,
                    stderr: output.stderr,
                })
            }
        }
    }
}

impl Response {
    /// Adds `status`, `json` and `text` to the variables of the query.
    pub(crate) fn variables(&self, context: &Value) -> Value {
        let json: Value = serde_json::from_str(&self.text).unwrap_or(Value::UNDEFINED);
        let (status, text) = (self.status, self.text.as_str());
        minijinja::context! { status, json, text, ..context.clone() }
    }

    /// The status and the start of the text, escaped for messages.
    pub(crate) fn summary(&self) -> String {
        let text = if self.stderr.trim().is_empty() {
            &self.text
        } else {
            &self.stderr
        };
        let text: String = text.trim().chars().take(300).collect();
        format!("status {} and text {text:?}", self.status)
    }
}
