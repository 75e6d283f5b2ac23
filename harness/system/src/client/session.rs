//! Client sessions. Requests in a session are numbered, so that the system can detect duplicates.

use std::sync::Arc;
use std::time::Duration;

use minijinja::value::Value;

use super::scope::Scope;
use crate::definition::ClientDefinition;
use crate::http::{Address, Connection};
use crate::template::request::{CompiledRequest, with_headers};
use crate::template::{Engine, Expr};

/// The variables available in the request that opens a session.
pub(crate) const NAMES: [&str; 2] = ["node", "process"];

/// The variables available in the expression for the session's id.
const ANSWER: [&str; 3] = ["status", "json", "text"];

/// The session of a process.
#[derive(Debug, Clone)]
pub(super) struct Session {
    process: u64,
    id: Value,
    sequence: u64,
}

/// Opens sessions.
#[derive(Debug)]
pub(crate) struct Sessions {
    request: CompiledRequest,
    id: Expr,
    timeout: Duration,
}

impl Sessions {
    /// Returns `None` if the system has no sessions or the parameters disable them.
    pub(crate) fn compile(
        engine: &Engine,
        client: &ClientDefinition,
    ) -> Result<Option<Sessions>, String> {
        let (Some(session), Some(http)) = (&client.session, &client.http) else {
            return Ok(None);
        };
        if let Some(when) = &session.when
            && !engine.constant(&when.0)?.is_true()
        {
            return Ok(None);
        }
        let request = with_headers(&session.request, &http.headers);
        Ok(Some(Sessions {
            request: CompiledRequest::compile(engine, &request, &NAMES)?,
            id: engine.expression(&session.id, &ANSWER)?,
            timeout: client.timeout.0,
        }))
    }

    /// Sets the variables `session` and `sequence` for the next operation. Opens a session for a
    /// new process.
    pub(super) async fn advance(
        &self,
        session: &mut Option<Session>,
        process: u64,
        connection: &mut Connection,
        address: &Address,
        scope: &mut Scope,
    ) -> Result<(), String> {
        let (id, sequence) = match session.take() {
            Some(session) if session.process == process => (session.id, session.sequence + 1),
            _ => (self.open(connection, address, scope).await?, 1),
        };
        scope.set("session", id.clone());
        scope.set("sequence", sequence);
        *session = Some(Session {
            process,
            id,
            sequence,
        });
        Ok(())
    }

    async fn open(
        &self,
        connection: &mut Connection,
        address: &Address,
        scope: &Scope,
    ) -> Result<Value, String> {
        let context = Value::from_object(scope.clone());
        let request = self.request.render(address, &context)?;
        let response = connection.send(address, request, self.timeout).await;
        let response = response.map_err(|failure| failure.to_string())?;
        let status = response.status;
        let response = Arc::new(Scope::new()).with_response(response);
        let id = self.id.eval(&response)?;
        if id.is_undefined() || id.is_none() {
            return Err(format!(
                "the response with status {status} has no session id"
            ));
        }
        Ok(id)
    }
}
