//! Client sessions. Requests in a session are numbered, so that the system can detect duplicates.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use minijinja::value::Value;

use super::definition::SessionDefinition;
use super::request::{CompiledRequest, with_headers};
use super::scope::Scope;
use super::template::{Engine, Expr};
use crate::http::{Address, Connection};

/// The variables available in the request that opens a session.
pub(super) const NAMES: [&str; 2] = ["node", "process"];

/// The variables available in the expression for the session's id.
pub(super) const ANSWER: [&str; 3] = ["status", "json", "text"];

/// The session of a process.
#[derive(Debug, Clone)]
pub struct Session {
    process: u64,
    id: Value,
    sequence: u64,
}

impl Session {
    /// Sets the variables `session` and `sequence`.
    pub(super) fn set_in(&self, scope: &mut Scope) {
        scope.set("session", self.id.clone());
        scope.set("sequence", self.sequence);
    }
}

/// Opens sessions.
#[derive(Debug)]
pub(super) struct Sessions {
    request: CompiledRequest,
    id: Expr,
    timeout: Duration,
}

impl Sessions {
    /// Returns `None` if the system has no sessions or the parameters disable them.
    pub(super) fn compile(
        engine: &Engine,
        definition: Option<&SessionDefinition>,
        headers: &BTreeMap<String, String>,
        with: &Arc<[(String, Value)]>,
        timeout: Duration,
    ) -> Result<Option<Sessions>, String> {
        let Some(definition) = definition else {
            return Ok(None);
        };
        if let Some(when) = &definition.when {
            let context = Scope::new(with).value();
            let used = engine.expression(&when.0, &[])?.eval(&context)?;
            if !used.is_true() {
                return Ok(None);
            }
        }
        Ok(Some(Sessions {
            request: CompiledRequest::compile(
                engine,
                &with_headers(&definition.request, headers),
                &NAMES,
            )?,
            id: engine.expression(&definition.id, &ANSWER)?,
            timeout,
        }))
    }

    /// Advances the sequence number, or opens a session for a new process.
    pub(super) async fn next<'a>(
        &self,
        session: &'a mut Option<Session>,
        process: u64,
        connection: &mut Connection,
        address: &Address,
        scope: &Scope,
    ) -> Result<&'a Session, String> {
        let (id, sequence) = match session.take() {
            Some(session) if session.process == process => (session.id, session.sequence + 1),
            _ => (self.open(connection, address, scope).await?, 1),
        };
        Ok(session.insert(Session {
            process,
            id,
            sequence,
        }))
    }

    async fn open(
        &self,
        connection: &mut Connection,
        address: &Address,
        scope: &Scope,
    ) -> Result<Value, String> {
        let context = scope.clone().value();
        let request = self.request.render(address, &context)?;
        let response = connection.send(address, request, self.timeout).await;
        let response = response.map_err(|failure| failure.to_string())?;
        let status = response.status;
        let id = self
            .id
            .eval(&Arc::new(Scope::default()).with_response(response))?;
        if id.is_undefined() || id.is_none() {
            return Err(format!(
                "the response with status {status} has no session id"
            ));
        }
        Ok(id)
    }
}
