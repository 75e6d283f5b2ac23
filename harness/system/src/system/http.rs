//! The HTTP client: translates operations into requests and responses into outcomes.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use http_body_util::BodyExt;
use minijinja::value::{Serde, Value};
use serde_json::Value as Json;

use super::System;
use super::answer::{Answer, ClientFailure, Exchange, Outcome};
use super::definition::{Condition, Operation};
use super::outcome::Rules;
use super::request::{CompiledRequest, with_headers};
use super::scope::Scope;
use super::session::{Session, Sessions};
use super::template::Engine;
use super::variables::NODE;
use crate::generator::Invocation;
use crate::http::{Address, Answer as HttpAnswer, Connection, Failure, Request as HttpRequest};
use crate::turns::next_turn;

/// The variables available in request templates.
pub(super) const NAMES: [&str; 7] = [
    "key", "value", "f", "node", "process", "session", "sequence",
];

const RETRIES_MAX: u64 = 100;

/// Sends operations to the nodes of a cluster. All templates are compiled in advance.
#[derive(Debug)]
pub struct HttpClient {
    system: Arc<System>,
    operations: HashMap<String, CompiledOperation>,
    /// The address of each node, and the template variable `node`.
    nodes: Vec<(Address, Value)>,
    /// Parameters overridden by the workload.
    with: Arc<[(String, Value)]>,
    timeout: Duration,
    /// How often to resend an operation with an unknown outcome.
    retries: u64,
    sessions: Option<Sessions>,
}

#[derive(Debug)]
struct CompiledOperation {
    request: CompiledRequest,
    rules: Rules,
    harmless: bool,
}

impl HttpClient {
    /// Compiles the operations available to a kind of workload.
    pub(super) fn new(
        system: &Arc<System>,
        kind: &str,
        with: &BTreeMap<String, Json>,
    ) -> Result<HttpClient, String> {
        let definition = &system.definition.client;
        let http = definition
            .http
            .as_ref()
            .ok_or("the system has no HTTP client")?;
        let engine = &system.engine;
        let with: Arc<[(String, Value)]> = with
            .iter()
            .map(|(name, value)| (name.clone(), Value::from(Serde(value))))
            .collect();
        let sessions = Sessions::compile(
            engine,
            definition.session.as_ref(),
            &http.headers,
            &with,
            definition.timeout.0,
        )?;
        let mut headers_of_all = http.headers.clone();
        if let (Some(_), Some(session)) = (&sessions, &definition.session) {
            headers_of_all.extend(session.headers.clone());
        }
        let mut operations = HashMap::new();
        for f in system.functions(kind) {
            let operation = system
                .operation(kind, f)
                .expect("functions() lists only existing operations");
            let compiled = compile(system, operation, &headers_of_all);
            let compiled = compiled.map_err(|why| format!("{f}: {why}"))?;
            operations.insert(f.to_owned(), compiled);
        }
        let mut nodes = Vec::new();
        for node in &system.nodes {
            let context = system.node_context(node);
            let address = engine.text(&http.address, &NODE)?;
            let address = Address::parse(&address.render(&context)?)?;
            nodes.push((address, Value::from(Serde(node))));
        }
        Ok(HttpClient {
            system: Arc::clone(system),
            operations,
            nodes,
            retries: retries(engine, definition.retries.as_ref(), &with)?,
            with,
            timeout: definition.timeout.0,
            sessions,
        })
    }

    /// Executes an operation on a node.
    pub(super) async fn call(
        &self,
        node: usize,
        process: u64,
        invocation: &Invocation,
        connection: &mut Connection,
        session: &mut Option<Session>,
        mut exchange: Option<&mut Exchange>,
    ) -> Answer {
        let Some(operation) = self.operations.get(invocation.f.as_ref()) else {
            // Unreachable: the plan checks that all operations of a workload exist.
            return Answer::of(
                Outcome::Fail,
                format!("the system has no operation `{}`", invocation.f),
            );
        };
        let (address, node) = &self.nodes[node];
        let mut scope = Scope::new(&self.with);
        scope.set("f", invocation.f.as_ref());
        scope.set(
            "key",
            invocation
                .key
                .as_deref()
                .map_or(Value::from(()), Value::from),
        );
        scope.set("value", Value::from(Serde(&invocation.value)));
        scope.set("node", node.clone());
        scope.set("process", process);
        if let Some(sessions) = &self.sessions {
            let opening = sessions.next(session, process, connection, address, &scope);
            match opening.await {
                Ok(session) => session.set_in(&mut scope),
                Err(why) => {
                    return Answer::of(Outcome::Fail, format!("cannot open a session: {why}"));
                }
            }
        }
        let scope = Arc::new(scope);
        let mut attempt = async || {
            let exchange = exchange.as_deref_mut();
            self.attempt(operation, connection, address, &scope, exchange)
                .await
        };
        let mut answer = attempt().await;
        for _ in 0..self.retries {
            if answer.outcome != Outcome::Info {
                break;
            }
            let again = attempt().await;
            // A retry that fails does not prove that the first attempt failed.
            if again.outcome != Outcome::Fail {
                answer = again;
            }
        }
        if operation.harmless && answer.outcome == Outcome::Info {
            answer.outcome = Outcome::Fail;
        }
        answer
    }

    async fn attempt(
        &self,
        operation: &CompiledOperation,
        connection: &mut Connection,
        address: &Address,
        scope: &Arc<Scope>,
        exchange: Option<&mut Exchange>,
    ) -> Answer {
        let context = Value::from_dyn_object(Arc::clone(scope));
        let request = match operation.request.render(address, &context) {
            Ok(request) => request,
            Err(why) => {
                let why = format!("cannot build the request: {why}");
                return Answer {
                    client_failure: Some(ClientFailure::Invalid(why.clone())),
                    ..Answer::of(Outcome::Fail, why)
                };
            }
        };
        let sent = exchange.is_some().then(|| request.clone());
        next_turn().await;
        let response = connection.send(address, request, self.timeout).await;
        next_turn().await;
        if let (Some(exchange), Some(request)) = (exchange, sent) {
            *exchange = describe(request, &response).await;
        }
        let response = match response {
            Ok(response) => response,
            Err(Failure::Unsent(why)) => return Answer::of(Outcome::Fail, why),
            Err(failure) => return Answer::info(failure.to_string()),
        };
        let status = response.status;
        let mut answer = operation
            .rules
            .apply(&self.system, &Arc::clone(scope).with_response(response));
        answer.unavailable = status >= 500 || answer.refusal.is_some();
        answer
    }
}

/// The texts of a request and its response.
async fn describe(request: HttpRequest, response: &Result<HttpAnswer, Failure>) -> Exchange {
    let (head, body) = request.into_parts();
    let body = body
        .collect()
        .await
        .map(http_body_util::Collected::to_bytes);
    let body = body.unwrap_or_default();
    let text = |first: String, body: &[u8]| {
        let text = format!("{first} {}", String::from_utf8_lossy(body).trim());
        text.trim_end().to_owned()
    };
    Exchange {
        sent: text(format!("{} {}", head.method, head.uri), &body),
        received: match response {
            Ok(response) => text(response.status.to_string(), &response.body),
            Err(failure) => failure.to_string(),
        },
    }
}

/// Evaluates `retries`.
fn retries(
    engine: &Engine,
    given: Option<&Condition>,
    with: &Arc<[(String, Value)]>,
) -> Result<u64, String> {
    let Some(given) = given else { return Ok(0) };
    let context = Scope::new(with).value();
    let value = engine.expression(&given.0, &[])?.eval(&context)?;
    let number = value.as_i64().and_then(|number| u64::try_from(number).ok());
    number
        .filter(|number| *number <= RETRIES_MAX)
        .ok_or_else(|| format!("`retries` is {value}; expected a number from 0 to {RETRIES_MAX}"))
}

fn compile(
    system: &System,
    operation: &Operation,
    headers: &BTreeMap<String, String>,
) -> Result<CompiledOperation, String> {
    let request = operation
        .request
        .as_ref()
        .ok_or("an HTTP client needs a `request`")?;
    let shared = &system.definition.client.outcome;
    Ok(CompiledOperation {
        request: CompiledRequest::compile(&system.engine, &with_headers(request, headers), &NAMES)?,
        rules: Rules::compile(&system.engine, operation.outcome.iter().chain(shared))?,
        harmless: operation.harmless,
    })
}
