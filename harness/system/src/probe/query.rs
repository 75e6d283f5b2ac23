//! Sends a node an HTTP request or runs a command on it, for probes and membership changes.

use std::collections::BTreeMap;
use std::time::Duration;

use minijinja::value::Value;
use ordeal_control::{Call, Control};

use super::failures::ProbeError;
use crate::definition::{Argument, Query};
use crate::http::{Address, ask};
use crate::template::Expr;
use crate::template::request::CompiledRequest;
use crate::{Node, System};

const SHOWN_CHARS_MAX: usize = 300;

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
    ) -> Result<Response, ProbeError> {
        use ProbeError::{Mistake, Unanswered};
        match self {
            Self::Http(..) if !node.has_known_address() => {
                Err(Unanswered("its address is unknown".into()))
            }
            Self::Http(request, addresses) => {
                let address = &addresses[&node.name];
                let request = request.render(address, context).map_err(Mistake)?;
                let answer = ask(address, request, timeouts.http).await;
                let answer =
                    answer.map_err(|failure| Unanswered(format!("{address}: {failure}")))?;
                Ok(Response {
                    status: answer.status,
                    is_success: (200..300).contains(&answer.status),
                    text: String::from_utf8_lossy(&answer.body).into_owned(),
                    stderr: String::new(),
                })
            }
            Self::Command(command) => {
                let argv = system.engine.command(command, context).map_err(Mistake)?;
                let argv = system.as_its_user(argv, context).map_err(Mistake)?;
                let session = control.get(&node.name);
                let session =
                    session.ok_or_else(|| Unanswered("its host is unreachable".into()))?;
                let output = session
                    .attempt(Call::new(argv).limit(timeouts.command))
                    .await;
                let output = output.map_err(|error| Unanswered(error.to_string()))?;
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

    /// Evaluates an expression. It only has a mistake if it fails on a successful response.
    pub(crate) fn read(&self, answer: &Expr, variables: &Value) -> Result<Value, ProbeError> {
        answer.eval(variables).map_err(|why| self.unfit(&why))
    }

    /// The error for a response that does not give what a probe needs.
    pub(crate) fn unfit(&self, why: &str) -> ProbeError {
        let response = ordeal_yaml::source::shortened(self.summary(), 120);
        let text = format!("{why}, for a response with {response}");
        if self.is_success {
            ProbeError::Mistake(text)
        } else {
            ProbeError::Unanswered(text)
        }
    }

    /// The status and a part of the text, escaped for messages. A program's errors end with their cause, so their
    /// end is shown.
    pub(crate) fn summary(&self) -> String {
        let errors = self.stderr.trim();
        let text: String = if errors.is_empty() {
            self.text.trim().chars().take(SHOWN_CHARS_MAX).collect()
        } else {
            let hidden = errors.chars().count().saturating_sub(SHOWN_CHARS_MAX);
            errors.chars().skip(hidden).collect()
        };
        // JSON has its own quotes.
        if text.starts_with('{') && !text.contains(char::is_control) {
            return format!("status {} and text {text}", self.status);
        }
        format!("status {} and text {text:?}", self.status)
    }

    /// The text of a successful response.
    pub(crate) fn into_text(self) -> Result<String, String> {
        if !self.is_success {
            return Err(self.summary());
        }
        Ok(self.text)
    }

    pub(crate) fn whole(&self) -> String {
        format!("status {}\n{}{}", self.status, self.text, self.stderr)
    }
}
