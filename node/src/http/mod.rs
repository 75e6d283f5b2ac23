//! The HTTP API.
//!
//! Requests are dispatched by hand on top of hyper: a routing framework would cost as much as
//! the rest of the handler of a frequent request.

mod admin;
mod backup;
mod bodies;
mod connections;
mod error;
mod json;
mod kv;
mod lease;
mod listener;
mod metrics;
mod offload;
mod origin;
mod parameters;
mod request;
mod state_hash;
mod txn;

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{Either, Full};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Method, StatusCode};

use crate::config::ReadMode;
use crate::group::AdminCommand;
use crate::router::Router;
use bodies::Admission;
use connections::{AnswerMemory, Connection};
use error::Error;
pub(crate) use listener::serve;
pub(crate) use metrics::Metrics;
pub(crate) use origin::HostNames;
use request::Request;

type Response = hyper::Response<Either<Full<Bytes>, backup::Download>>;

/// State shared by all request handlers.
#[derive(Debug)]
pub(crate) struct Api {
    pub(crate) router: Arc<Router>,
    pub(crate) metrics: Metrics,
    pub(crate) limits: Limits,
    /// Required as a bearer token for administrative requests, if set.
    pub(crate) admin_token: Option<String>,
    pub(crate) host_names: HostNames,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) body_bytes: usize,
    /// Concurrent connections.
    pub(crate) connections: usize,
    /// Timeout for receiving the head of a request, and again for its body with the wait for its turn.
    pub(crate) timeout: Duration,
    /// Default for requests without `read`.
    pub(crate) reads: ReadMode,
}

impl Api {
    async fn handle(
        &self,
        request: hyper::Request<Incoming>,
        connection: Arc<Connection>,
    ) -> Response {
        let started = Instant::now();
        let mut admission = connection.admission();
        let result = match self.receive(request, &connection, &mut admission).await {
            Ok(request) => {
                let _executing = connection.execute();
                self.dispatch(request).await
            }
            Err(error) => Err(error),
        };
        let response = result.unwrap_or_else(|error| error.into_response(&self.router.addresses));
        self.metrics
            .count_response(response.status(), started.elapsed());
        response
    }

    async fn receive(
        &self,
        request: hyper::Request<Incoming>,
        connection: &Arc<Connection>,
        admission: &mut Admission<'_>,
    ) -> Result<Request, Error> {
        let (parts, body) = request.into_parts();
        self.host_names.check(&parts, |host| {
            let members = self.router.addresses.all();
            let mut hosts = members.values().map(|member| origin::host_of(&member.http));
            hosts.any(|member| member.eq_ignore_ascii_case(host))
        })?;
        Request::read(parts, body, &self.limits, Arc::clone(connection), admission).await
    }

    /// Waits until there is memory for an answer of about this length.
    async fn reserve(&self, request: &Request, len: usize) -> Result<AnswerMemory, Error> {
        let memory = request.connection.reserve(len, self.limits.timeout).await;
        memory.ok_or_else(answer_memory_exhausted)
    }

    async fn dispatch(&self, request: Request) -> Result<Response, Error> {
        if let Some(rest) = request.path_after("/kv/") {
            return match *request.method() {
                Method::PUT => self.put(request, &rest).await,
                Method::GET => self.get(&request, &rest).await,
                Method::DELETE => Box::pin(self.delete(&request, &rest)).await,
                Method::POST => Box::pin(self.cas(request, &rest)).await,
                _ => Err(method_not_allowed()),
            };
        }
        Box::pin(self.dispatch_rest(request)).await
    }

    /// Dispatches the less frequent requests. Their futures are boxed, here and above, because the
    /// future of a put would otherwise be as large as the largest of them.
    async fn dispatch_rest(&self, request: Request) -> Result<Response, Error> {
        if let Some(rest) = request.path_after("/lease/") {
            return self.lease(request, &rest).await;
        }
        if let Some(rest) = request.path_after("/sessions/") {
            return self.keep_session(request, &rest).await;
        }
        let method = request.method().clone();
        let path = request.path().to_owned();
        match (method, path.as_str()) {
            (Method::GET, "/kv") => self.range(&request).await,
            (Method::POST, "/txn") => self.txn(request).await,
            (Method::POST, "/sessions") => self.open_session().await,
            (Method::GET, "/status") => self.status(&request).await,
            (Method::GET, "/state-hash") => self.state_hash().await,
            (Method::GET, "/backup") => self.backup(&request).await,
            (Method::GET, "/members") => self.members().await,
            (Method::POST, "/members") => self.change_members(request).await,
            (Method::DELETE, "/members/change") => self.take_change_back(&request).await,
            (Method::POST, "/transfer") => self.transfer(request).await,
            (Method::POST, "/campaign") => self.run_locally(request, AdminCommand::Campaign).await,
            (Method::POST, "/snapshot") => self.run_locally(request, AdminCommand::Snapshot).await,
            (Method::GET, "/health") => Ok(json_response("{\"healthy\":true}")),
            (Method::GET, "/ready") => self.ready().await,
            (Method::GET, "/metrics") => self.show_metrics().await,
            (Method::GET, "/openapi.json") => Ok(json_response(include_str!("openapi.json"))),
            (
                _,
                "/kv" | "/txn" | "/sessions" | "/status" | "/state-hash" | "/members" | "/transfer"
                | "/campaign" | "/snapshot" | "/health" | "/ready" | "/metrics" | "/openapi.json"
                | "/backup" | "/members/change",
            ) => Err(method_not_allowed()),
            _ => Err(Error::new(
                StatusCode::NOT_FOUND,
                "no_such_path",
                "no such path; see /openapi.json",
            )),
        }
    }
}

fn answer_memory_exhausted() -> Error {
    Error::overloaded("other clients have not read their large answers yet")
}

fn method_not_allowed() -> Error {
    Error::new(
        StatusCode::METHOD_NOT_ALLOWED,
        "method_not_allowed",
        "the path does not support this method",
    )
}

fn index_response(index: u64) -> Response {
    json_response(format!("{{\"index\":{index}}}"))
}

fn json_response(body: impl Into<Bytes>) -> Response {
    ok_response("application/json", body.into())
}

fn ok_response(content_type: &'static str, body: Bytes) -> Response {
    let mut response = Response::new(Either::Left(Full::new(body)));
    let content_type = HeaderValue::from_static(content_type);
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}
