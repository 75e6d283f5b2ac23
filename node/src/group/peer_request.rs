//! Requests between nodes: a client's request on its way to the leader, and questions about a
//! node's data directory.
//!
//! If the connection breaks, the response never comes and the outcome is unknown: a command that
//! may have been proposed is never reported as failed.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{AdminCommand, Failure, GroupId, Reply};
use crate::lineage::Lineage;
use crate::transport::{self, Request, Response};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum PeerRequest {
    /// Propose this encoded command.
    Propose(Bytes),
    Admin(AdminCommand),
    /// Returns true if the sender is registered with a different incarnation, followed by the receiver's
    /// [commits](crate::storage::Commits). Nodes up to version 0.2 neither send nor read those.
    IsWiped {
        incarnation: u64,
    },
    /// Returns the incarnation of the receiver's data directory, followed by its
    /// [`COMMANDS_VERSION`](crate::state_machine::COMMANDS_VERSION) if it is newer than version 0.4.0.
    GetIncarnation,
    /// Promises to take this lineage, unless the receiver has promised another one. Returns the
    /// promised one. Nodes up to version 0.2 do not answer.
    PrepareLineage(Lineage),
    /// Says that all members have promised this lineage.
    CommitLineage(Lineage),
}

impl PeerRequest {
    pub(crate) fn encode(&self, group: GroupId) -> Request {
        let body = postcard::to_stdvec(&(group, self)).expect("a request always encodes");
        Request::Forward(body.into())
    }

    pub(super) fn decode(body: &[u8]) -> Result<(GroupId, PeerRequest), postcard::Error> {
        postcard::from_bytes(body)
    }
}

pub(super) fn encode_response<T: Serialize>(result: &Result<T, Failure>) -> Response {
    let body = postcard::to_stdvec(result).expect("a response always encodes");
    Response::Forward(body.into())
}

/// Decodes the response to a [`PeerRequest`]; the outcome is unknown if it cannot be decoded.
pub(crate) fn decode_response<T: DeserializeOwned>(response: &Response) -> Result<T, Failure> {
    match response {
        Response::Forward(body) => postcard::from_bytes(body).unwrap_or(Err(Failure::Lost)),
        _ => Err(Failure::Lost),
    }
}

/// The client that waits for a result: of this node, or of a peer that forwarded the request.
#[derive(Debug)]
pub(super) enum Waiter<T> {
    Local(Reply<T>),
    Remote(transport::Reply),
}

impl<T: Serialize> Waiter<T> {
    /// Sends the result. If the client is gone, it is dropped.
    pub(super) fn answer(self, result: Result<T, Failure>) {
        match self {
            Waiter::Local(reply) => {
                let _ = reply.send(result);
            }
            Waiter::Remote(reply) => reply.send(&encode_response(&result)),
        }
    }

    /// True if a local client has given up. Always false for remote clients.
    pub(super) fn is_closed(&self) -> bool {
        matches!(self, Waiter::Local(reply) if reply.is_closed())
    }
}
