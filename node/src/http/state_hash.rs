//! `GET /state-hash`: the position and a hash of each group's state, to compare replicas.

use hyper::StatusCode;
use serde::Serialize;
use tokio::sync::Semaphore;

use super::error::Error;
use super::{Api, Response, json_response};
use crate::state_machine::State;

/// Hashing reads the whole state, so only one request may do it at a time.
static HASHING: Semaphore = Semaphore::const_new(1);

#[derive(Serialize)]
struct StateHash {
    group: usize,
    /// Index of the last applied entry.
    applied: u64,
    /// SHA-256 of the state at that index. Equal on all replicas.
    hash: String,
}

impl Api {
    pub(super) async fn state_hash(&self) -> Result<Response, Error> {
        let failed = |message: &str| Error::new(StatusCode::SERVICE_UNAVAILABLE, "busy", message);
        let Ok(permit) = HASHING.try_acquire() else {
            return Err(failed(
                "the state is being hashed for another request; try again",
            ));
        };
        // Cloning a state is cheap, and the original keeps changing meanwhile.
        let states = self.router.states().map(|state| state.read().clone());
        let states: Vec<State> = states.collect();
        let hash = |(group, state): (usize, &State)| StateHash {
            group,
            applied: state.applied(),
            hash: state.hash(),
        };
        let hashing = move || {
            // Hashing goes on if the client disconnects.
            let _permit = permit;
            states.iter().enumerate().map(hash).collect::<Vec<_>>()
        };
        let groups = tokio::task::spawn_blocking(hashing).await;
        let groups = groups.map_err(|_| failed("the node is stopping"))?;
        let groups = serde_json::json!({ "groups": groups });
        Ok(json_response(groups.to_string()))
    }
}
