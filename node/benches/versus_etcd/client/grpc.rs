//! A minimal client for etcd's native protocol, gRPC over HTTP/2.
//!
//! Several clients share a connection, as in etcd's own benchmark. With a connection for each
//! client etcd is slower.

use super::http2::Http2;
use super::{Client, Outcome};
use anyhow::{Context, Result, bail};
use bytes::{BufMut, BytesMut};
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
        let mut body = BytesMut::with_capacity(message.len() + 5);
        body.put_u8(0);
        body.put_u32(message.len() as u32);
        body.put_slice(message);
        let request = Request::post(format!("http://etcd/etcdserverpb.KV/{method}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())?;
        let (_, mut response) = self.0.call(request, body.freeze()).await?;
        let trailers = response.trailers().await?.context("no trailers")?;
        match trailers.get("grpc-status").map(http::HeaderValue::as_bytes) {
            Some(b"0") => Ok(Outcome::Done),
            Some(status) => Ok(Outcome::Refused(format!(
                "status {}",
                String::from_utf8_lossy(status)
            ))),
            None => bail!("no grpc-status"),
        }
    }
}

fn put_field(out: &mut Vec<u8>, tag: u8, bytes: &[u8]) {
    out.push(tag);
    let mut len = bytes.len();
    while len >= 0x80 {
        out.push(len as u8 | 0x80);
        len >>= 7;
    }
    out.push(len as u8);
    out.extend_from_slice(bytes);
}

impl Client for Grpc {
    async fn put(&mut self, key: u64, value: &[u8]) -> Result<Outcome> {
        let mut message = Vec::with_capacity(value.len() + 32);
        put_field(&mut message, 0x0a, format!("key{key:08}").as_bytes());
        put_field(&mut message, 0x12, value);
        self.call("Put", &message).await
    }

    async fn get(&mut self, key: u64, mode: &str) -> Result<Outcome> {
        let mut message = Vec::with_capacity(32);
        put_field(&mut message, 0x0a, format!("key{key:08}").as_bytes());
        if mode == "stale" {
            // Sets the field `serializable`.
            message.extend_from_slice(&[0x38, 1]);
        }
        self.call("Range", &message).await
    }
}
