//! A minimal client for etcd's native protocol, gRPC over HTTP/2.
//!
//! Several clients share a connection, as in etcd's own benchmark. With a connection for each
//! client etcd is slower.

use super::http2::Http2;
use super::{Client, FullClient, Member, Outcome, PAGE_LEN, TEXT};
use anyhow::{Context, Result};
use bytes::{BufMut, Bytes, BytesMut};
use http::Request;
use std::net::SocketAddr;

/// A client. Clones share its connection.
#[derive(Clone)]
pub(crate) struct Grpc(Http2);

impl Grpc {
    pub(crate) async fn connect(address: SocketAddr) -> Result<Grpc> {
        Http2::connect(address).await.map(Grpc)
    }

    async fn call(&mut self, method: &str, message: &[u8]) -> Result<Outcome> {
        Ok(self.call_for_body(method, message).await?.0)
    }

    async fn call_for_body(
        &mut self,
        method: &str,
        message: &[u8],
    ) -> Result<(Outcome, Vec<Bytes>)> {
        let mut body = BytesMut::with_capacity(message.len() + 5);
        body.put_u8(0);
        body.put_u32(message.len() as u32);
        body.put_slice(message);
        let request = Request::post(format!("http://etcd/etcdserverpb.{method}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())?;
        let mut response = self.0.call(request, body.freeze()).await?;
        let Some(trailers) = response.rest.trailers().await? else {
            // An error can come in the headers alone.
            return Ok((Outcome::Refused("no message".into()), response.chunks));
        };
        let status = trailers.get("grpc-status").context("no grpc-status")?;
        let outcome = match status.to_str()? {
            "0" => Outcome::Done,
            status => Outcome::Refused(format!("status {status}")),
        };
        Ok((outcome, response.chunks))
    }
}

/// Appends a tag, which has the number and the type of a field, and then an integer.
fn put_number(out: &mut Vec<u8>, tag: u8, mut number: u64) {
    out.push(tag);
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn put_field(out: &mut Vec<u8>, tag: u8, bytes: &[u8]) {
    put_number(out, tag, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Appends a `RangeRequest` for the key, or with a value a `PutRequest`, to the field `success` of a
/// `TxnRequest`.
fn put_step(transaction: &mut Vec<u8>, key: u64, value: Option<&str>) {
    let mut request = Vec::new();
    put_field(&mut request, 0x0a, format!("key{key:08}").as_bytes());
    let mut step = Vec::new();
    match value {
        None => put_field(&mut step, 0x0a, &request),
        Some(value) => {
            put_field(&mut request, 0x12, value.as_bytes());
            put_field(&mut step, 0x12, &request);
        }
    }
    put_field(transaction, 0x12, &step);
}

/// True if the field `succeeded` follows the short header of a `TxnResponse`.
fn has_succeeded(body: &[u8]) -> bool {
    // gRPC puts five bytes before the message.
    let [_, _, _, _, _, 0x0a, header_len, rest @ ..] = body else {
        return false;
    };
    rest.get(usize::from(*header_len)..)
        .is_some_and(|fields| fields.starts_with(&[0x10, 1]))
}

impl Client for Grpc {
    async fn put(&mut self, key: u64, value: &[u8]) -> Result<Outcome> {
        let mut message = Vec::with_capacity(value.len() + 32);
        put_field(&mut message, 0x0a, format!("key{key:08}").as_bytes());
        put_field(&mut message, 0x12, value);
        self.call("KV/Put", &message).await
    }

    async fn get(&mut self, key: u64, mode: &str) -> Result<Outcome> {
        let mut message = Vec::with_capacity(32);
        put_field(&mut message, 0x0a, format!("key{key:08}").as_bytes());
        if mode == "stale" {
            // Sets the field `serializable`.
            message.extend_from_slice(&[0x38, 1]);
        }
        self.call("KV/Range", &message).await
    }
}

impl FullClient for Grpc {
    async fn cas(&mut self, key: u64) -> Result<Outcome> {
        /// The `target` of a comparison.
        const VALUE: u64 = 3;
        let mut comparison = Vec::new();
        put_number(&mut comparison, 0x10, VALUE);
        put_field(&mut comparison, 0x1a, format!("key{key:08}").as_bytes());
        put_field(&mut comparison, 0x3a, TEXT.as_bytes());
        let mut message = Vec::new();
        put_field(&mut message, 0x0a, &comparison);
        put_step(&mut message, key, Some(TEXT));

        let (outcome, body) = self.call_for_body("KV/Txn", &message).await?;
        if outcome == Outcome::Done && !has_succeeded(&body.concat()) {
            return Ok(Outcome::Refused("mismatch".into()));
        }
        Ok(outcome)
    }

    async fn transact(&mut self, key: u64) -> Result<Outcome> {
        let mut message = Vec::new();
        for key in [key, key + 1] {
            put_step(&mut message, key, None);
            put_step(&mut message, key, Some(TEXT));
        }
        self.call("KV/Txn", &message).await
    }

    async fn page(&mut self, after: u64) -> Result<Outcome> {
        // The range ends with the page, since etcd would count all keys beyond a limit.
        let first = after + 1;
        let end = first + PAGE_LEN;
        let mut message = Vec::new();
        put_field(&mut message, 0x0a, format!("key{first:08}").as_bytes());
        put_field(&mut message, 0x12, format!("key{end:08}").as_bytes());
        self.call("KV/Range", &message).await
    }

    async fn lease(&mut self, id: u64) -> Result<Outcome> {
        const TTL_SECONDS: u64 = 60;
        let mut grant = Vec::new();
        put_number(&mut grant, 0x08, TTL_SECONDS);
        put_number(&mut grant, 0x10, id);
        let outcome = self.call("Lease/LeaseGrant", &grant).await?;
        if outcome != Outcome::Done {
            return Ok(outcome);
        }
        let mut revoke = Vec::new();
        put_number(&mut revoke, 0x08, id);
        self.call("Lease/LeaseRevoke", &revoke).await
    }

    async fn add_learner(&mut self, learner: Member) -> Result<Outcome> {
        let mut message = Vec::new();
        put_field(
            &mut message,
            0x0a,
            format!("http://{}", learner.peer).as_bytes(),
        );
        // Sets the field `isLearner`.
        put_number(&mut message, 0x10, 1);
        self.call("Cluster/MemberAdd", &message).await
    }

    async fn has_locally(&mut self, key: u64) -> Result<bool> {
        let name = format!("key{key:08}");
        let mut message = Vec::new();
        put_field(&mut message, 0x0a, name.as_bytes());
        // Sets the field `serializable`.
        put_number(&mut message, 0x38, 1);
        let body = self.call_for_body("KV/Range", &message).await?.1.concat();
        Ok(body
            .windows(name.len())
            .any(|bytes| bytes == name.as_bytes()))
    }
}
