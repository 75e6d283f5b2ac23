//! Parsing of requests: path, query, headers and body.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use clap::ValueEnum;
use http_body_util::BodyExt;
use hyper::body::{Body as _, Incoming};
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout, timeout_at};

use super::bodies::{Admission, UNCOUNTED_LEN};
use super::connections::Connection;
use super::error::Error;
use super::{Limits, offload, parameters};
use crate::config::ReadMode;
use crate::group::Forward;
use crate::state_machine::RequestId;

/// Maximum length of a key.
const KEY_BYTES_MAX: usize = 4 << 10;

/// The headers that apply to every write.
#[derive(Clone, Copy, Default)]
pub(super) struct WriteOptions {
    pub(super) request_id: Option<RequestId>,
    pub(super) forward: Forward,
}

/// A complete request.
pub(super) struct Request {
    /// Boxed because a request is moved several times.
    parts: Box<Parts>,
    body: Bytes,
    /// Read mode of requests without `read`.
    default_reads: ReadMode,
    pub(super) connection: Arc<Connection>,
}

impl Request {
    /// Reads the body and waits for its turn, within the limits of size and time.
    pub(super) async fn read(
        parts: Parts,
        incoming: Incoming,
        limits: &Limits,
        connection: Arc<Connection>,
        admission: &mut Admission<'_>,
    ) -> Result<Self, Error> {
        let body = if incoming.is_end_stream() {
            Bytes::new()
        } else if incoming.size_hint().lower() > limits.body_bytes as u64 {
            return Err(too_large(limits));
        } else {
            collect(incoming, limits, admission).await?
        };
        parameters::check(&parts, &body)?;
        Ok(Request {
            parts: Box::new(parts),
            body,
            default_reads: limits.reads,
            connection,
        })
    }

    pub(super) fn method(&self) -> &Method {
        &self.parts.method
    }

    pub(super) fn path(&self) -> &str {
        self.parts.uri.path()
    }

    /// The rest of the path after `prefix`, still percent-encoded.
    pub(super) fn path_after(&self, prefix: &str) -> Option<String> {
        self.path().strip_prefix(prefix).map(str::to_owned)
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.parts.headers.get(name)?.to_str().ok()
    }

    /// The decoded value of a query parameter.
    pub(super) fn query(&self, name: &str) -> Result<Option<Cow<'_, str>>, Error> {
        let pairs = self.parts.uri.query().unwrap_or_default().split('&');
        let found = pairs
            .filter_map(|pair| pair.split_once('='))
            .find(|(key, _)| *key == name);
        found
            .map(|(_, value)| {
                percent_decode_str(value)
                    .decode_utf8()
                    .map_err(|_| Error::bad_request(format!("{name} is not UTF-8")))
            })
            .transpose()
    }

    pub(super) fn query_number(&self, name: &str) -> Result<Option<usize>, Error> {
        parse_number(name, self.query(name)?.as_deref())
    }

    pub(super) fn query_flag(&self, name: &str) -> Result<bool, Error> {
        match self.query(name)?.as_deref() {
            None | Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(text) => Err(Error::bad_request(format!(
                "{name} must be true or false, not {text:?}"
            ))),
        }
    }

    pub(super) fn read_mode(&self) -> Result<ReadMode, Error> {
        match self.query("read")? {
            None => Ok(self.default_reads),
            Some(text) => ReadMode::from_str(&text, false).map_err(|_| {
                Error::bad_request(format!(
                    "read must be one of index, lease, follower, stale, not {text:?}"
                ))
            }),
        }
    }

    pub(super) fn forward(&self) -> Forward {
        match self.header("ordeal-forward") {
            Some("no") => Forward::No,
            _ => Forward::ToLeader,
        }
    }

    pub(super) fn write_options(&self) -> Result<WriteOptions, Error> {
        Ok(WriteOptions {
            request_id: self.id()?,
            forward: self.forward(),
        })
    }

    /// The request's ID within its session, for exactly-once semantics.
    fn id(&self) -> Result<Option<RequestId>, Error> {
        let number = |name: &str| parse_number::<u64>(name, self.header(name));
        match (number("ordeal-session")?, number("ordeal-sequence")?) {
            (None, None) => Ok(None),
            (Some(_), Some(0)) => Err(Error::bad_request("ordeal-sequence starts at 1")),
            (Some(session), Some(sequence)) => Ok(Some(RequestId { session, sequence })),
            _ => Err(Error::bad_request(
                "ordeal-session and ordeal-sequence must be given together",
            )),
        }
    }

    pub(super) fn is_json(&self) -> bool {
        self.header(CONTENT_TYPE.as_str())
            .is_some_and(|kind| kind.starts_with("application/json"))
    }

    pub(super) fn wants_raw(&self) -> bool {
        self.header(ACCEPT.as_str()) == Some("application/octet-stream")
    }

    pub(super) fn bearer(&self) -> Option<&str> {
        self.header(AUTHORIZATION.as_str())?.strip_prefix("Bearer ")
    }

    pub(super) fn into_body(self) -> Bytes {
        self.body
    }

    /// Parses the body as JSON; an empty body counts as `{}`.
    pub(super) async fn parse<T: DeserializeOwned + Send + 'static>(&self) -> Result<T, Error> {
        let text = if self.body.is_empty() {
            Bytes::from_static(b"{}")
        } else {
            self.body.clone()
        };
        let parsed = offload::if_large(text.len(), move || serde_json::from_slice(&text));
        parsed
            .await
            .map_err(|error| Error::bad_request(format!("invalid body: {error}")))
    }
}

/// Copies the body out of the connection's buffer, so that the buffer can be reused.
async fn collect(
    mut incoming: Incoming,
    limits: &Limits,
    admission: &mut Admission<'_>,
) -> Result<Bytes, Error> {
    let deadline = Instant::now() + limits.timeout;
    let announced_len = incoming.size_hint().exact().map(|len| len as usize);
    let whole_len = announced_len.unwrap_or(limits.body_bytes);
    let mut body = BytesMut::with_capacity(announced_len.unwrap_or(0).min(UNCOUNTED_LEN));

    loop {
        let data = match timeout_at(deadline, next_data(&mut incoming)).await {
            Ok(data) => data?,
            // The wait for memory may have used up the client's time, so it is told that the node is overloaded.
            Err(_timed_out) if admission.has_queued => break,
            Err(_timed_out) => return Err(slow_body()),
        };
        let Some(data) = data else {
            let turn = timeout_at(deadline, admission.execute(body.len())).await;
            return turn.map(|()| body.freeze()).map_err(|_| crowded());
        };

        let received_len = body.len() + data.len();
        if received_len > limits.body_bytes {
            return Err(too_large(limits));
        }
        let memory = admission.receive(received_len, whole_len);
        if timeout_at(deadline, memory).await.is_err() {
            break;
        }

        // Growing in steps would copy the body several times. Pages that are not written take no memory.
        if received_len > body.capacity() {
            body.reserve(
                announced_len
                    .unwrap_or(received_len)
                    .saturating_sub(body.len()),
            );
        }
        body.extend_from_slice(&data);
    }

    drop(body);
    admission.release();
    discard(incoming, limits).await;
    Err(crowded())
}

/// None at the end of the body.
async fn next_data(incoming: &mut Incoming) -> Result<Option<Bytes>, Error> {
    while let Some(frame) = incoming.frame().await {
        let frame =
            frame.map_err(|error| Error::bad_request(format!("cannot read the body: {error}")))?;
        if let Ok(data) = frame.into_data() {
            return Ok(Some(data));
        }
    }
    Ok(None)
}

/// Reads the rest of a body that is refused. Otherwise its connection would be reset, and the client could not tell that
/// nothing was written.
async fn discard(mut incoming: Incoming, limits: &Limits) {
    let rest = async { while let Some(Ok(_)) = incoming.frame().await {} };
    // The caller sends the refusal either way. A client that is too slow for this may get the reset instead.
    let _ = timeout(limits.timeout, rest).await;
}

fn slow_body() -> Error {
    Error::new(
        StatusCode::REQUEST_TIMEOUT,
        "slow_body",
        "the body did not arrive in time",
    )
}

fn crowded() -> Error {
    Error::overloaded("too many large requests are ahead of this one")
}

fn parse_number<T: std::str::FromStr>(name: &str, text: Option<&str>) -> Result<Option<T>, Error> {
    let Some(text) = text else { return Ok(None) };
    let invalid = |_| Error::bad_request(format!("{name} is not a number: {text:?}"));
    text.parse::<T>().map(Some).map_err(invalid)
}

fn too_large(limits: &Limits) -> Error {
    Error::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "too_large",
        format!("the body exceeds {} bytes", limits.body_bytes),
    )
}

/// Decodes a key in a path.
pub(super) fn key_in_path(encoded: &str) -> Result<Bytes, Error> {
    let key = percent_decode_str(encoded)
        .decode_utf8()
        .map_err(|_| Error::bad_request("the key is not UTF-8"))?;
    check_key(&key)?;
    Ok(Bytes::from(key.into_owned()))
}

pub(super) fn check_key(key: &str) -> Result<(), Error> {
    if key.is_empty() || key.len() > KEY_BYTES_MAX {
        return Err(Error::bad_request(format!(
            "a key must have 1 to {KEY_BYTES_MAX} bytes, not {}",
            key.len()
        )));
    }
    Ok(())
}
