//! Errors as clients see them: an HTTP status, a code, and whether the failure is definite.

use std::collections::BTreeMap;

use bytes::Bytes;
use hyper::StatusCode;
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value as Json, json};

use super::{Response, json_response};
use crate::group::{AddressBook, Failure};
use crate::state_machine::{ANSWER_LEN_MAX, APPEND_LEN_MAX, Kind, LIST_LEN_MAX, Refusal, Value};

/// Longer values are not quoted in errors, whose memory is not counted.
const QUOTE_LEN_MAX: usize = 1 << 10;

/// An error response.
#[derive(Debug)]
pub(crate) struct Error {
    pub(crate) status: StatusCode,
    pub(crate) code: &'static str,
    pub(crate) message: String,
    /// True if the operation did not take effect and never will.
    pub(crate) definite: bool,
    /// Additional fields of the error object. They are text, so that numbers keep their digits.
    details: BTreeMap<&'static str, Box<RawValue>>,
    /// The node to ask instead. The response includes its address.
    leader: Option<raft::NodeId>,
}

impl Error {
    /// A definite error.
    pub(crate) fn new(status: StatusCode, code: &'static str, message: impl Into<String>) -> Error {
        Error {
            status,
            code,
            message: message.into(),
            definite: true,
            details: BTreeMap::new(),
            leader: None,
        }
    }

    pub(crate) fn bad_request(message: impl Into<String>) -> Error {
        // A message may quote the request.
        let message: String = message.into().chars().take(QUOTE_LEN_MAX).collect();
        Error::new(StatusCode::BAD_REQUEST, "bad_request", message)
    }

    pub(super) fn overloaded(why: &str) -> Error {
        let message = format!("{why}; try again later");
        Error::new(StatusCode::SERVICE_UNAVAILABLE, "overloaded", message)
    }

    /// The session has answered another kind of request with this sequence number.
    pub(super) fn sequence_reused() -> Error {
        Error::bad_request("ordeal-sequence was already used for another request; use a new number")
    }

    pub(crate) fn with(mut self, name: &'static str, value: impl Serialize) -> Error {
        let text = to_raw_value(&value).expect("a detail has a JSON form");
        self.details.insert(name, text);
        self
    }

    /// Marks the outcome as unknown: the operation may have taken effect, or still may.
    pub(super) fn indefinite(mut self) -> Error {
        self.definite = false;
        self
    }

    /// The error for a command that the state machine refused at `index`.
    pub(crate) fn from_refusal(refusal: Refusal, index: u64) -> Error {
        let conflict = |code, message: String| Error::new(StatusCode::CONFLICT, code, message);
        let error = match refusal {
            Refusal::Mismatch {
                key,
                actual,
                revision,
            } => {
                let error = conflict(
                    "mismatch",
                    format!("{:?} does not have the expected value", key_text(&key)),
                );
                let error = match actual {
                    Some(value) if value.bytes().len() <= QUOTE_LEN_MAX => {
                        error.with("actual", to_json(&value))
                    }
                    None if revision == 0 => error.with("actual", Json::Null),
                    // The value is too long for the answer.
                    _ => error,
                };
                error.with("key", key_text(&key)).with("revision", revision)
            }
            Refusal::WrongKind { key, wanted } => {
                let wanted = match wanted {
                    Kind::List => "a list",
                    Kind::Integer => "an integer, or the sum does not fit 64 bits",
                };
                conflict(
                    "wrong_kind",
                    format!("{:?} does not hold {wanted}", key_text(&key)),
                )
                .with("key", key_text(&key))
            }
            Refusal::LeaseHeld {
                owner,
                remaining_ms,
            } => conflict("held", format!("the lease is held by {owner:?}"))
                .with("owner", owner)
                .with("remaining_ms", remaining_ms),
            Refusal::LeaseLost => {
                conflict("lease_lost", "the caller does not hold the lease".into())
            }
            Refusal::SessionExpired => Error::new(
                StatusCode::GONE,
                "session_expired",
                "unknown or expired session; open a new one",
            ),
            Refusal::SequenceForgotten => conflict(
                "sequence_forgotten",
                "the answer to this request is no longer stored, so its outcome is unknown".into(),
            )
            .indefinite(),
            Refusal::Wiped => conflict(
                "wiped",
                "the node lost its disk and must be readmitted".into(),
            ),
            Refusal::TransactionTooLarge => conflict(
                "transaction_too_large",
                format!(
                    "the transaction reads more than {} MiB, or appends to lists of more than {} \
                     MiB; split it, or read large values with GET /kv/{{key}}",
                    ANSWER_LEN_MAX >> 20,
                    APPEND_LEN_MAX >> 20
                ),
            ),
            Refusal::ListTooLong { key } => conflict(
                "list_too_long",
                format!(
                    "the list {:?} would exceed {} MiB; append to another key",
                    key_text(&key),
                    LIST_LEN_MAX >> 20
                ),
            )
            .with("key", key_text(&key)),
            Refusal::TooManySessions => Error::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "too_many_sessions",
                "too many open sessions; try again later",
            ),
        };
        error.with("index", index)
    }

    pub(crate) fn into_response(mut self, addresses: &AddressBook) -> Response {
        if let Some(id) = self.leader {
            self = self.with("leader", json!({"id": id, "http": addresses.http_of(id)}));
        }
        let error = ErrorObject {
            code: self.code,
            definite: self.definite,
            message: self.message,
            details: self.details,
        };
        let error = serde_json::to_string(&error).expect("an error has a JSON form");
        let mut response = json_response(format!("{{\"error\":{error}}}"));
        *response.status_mut() = self.status;
        response
    }
}

#[derive(Serialize)]
struct ErrorObject {
    code: &'static str,
    definite: bool,
    message: String,
    #[serde(flatten)]
    details: BTreeMap<&'static str, Box<RawValue>>,
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Error {
        let error = |status, code| Error::new(status, code, failure.to_string());
        let unavailable = |code| error(StatusCode::SERVICE_UNAVAILABLE, code);
        match failure {
            Failure::NotLeader { leader } => Error {
                leader,
                ..error(StatusCode::MISDIRECTED_REQUEST, "not_leader")
            },
            Failure::Overloaded => unavailable("overloaded"),
            Failure::DiskFull => unavailable("disk_full"),
            Failure::Refused(_) => error(StatusCode::CONFLICT, "refused"),
            Failure::NoLeader
            | Failure::Transferring
            | Failure::Superseded
            | Failure::Deposed
            | Failure::Stopping => unavailable("unavailable"),
            Failure::Timeout | Failure::Lost => {
                error(StatusCode::GATEWAY_TIMEOUT, "timeout").indefinite()
            }
        }
    }
}

fn key_text(key: &Bytes) -> String {
    String::from_utf8_lossy(key).into_owned()
}

/// Bytes that are not UTF-8 become hexadecimal.
fn to_json(value: &Value) -> Box<RawValue> {
    RawValue::from_string(super::json::value(value).into_owned()).unwrap_or_default()
}
