//! A client for the node over HTTP/2. Several clients share a connection, as etcd's do.

use super::{Client, Outcome};
use anyhow::Result;
use bytes::Bytes;
use h2::RecvStream;
use h2::client::SendRequest;
use http::Request;
use std::net::SocketAddr;
use tokio::net::TcpStream;

/// A client. Clones share its connection.
#[derive(Clone)]
pub(crate) struct Http2(SendRequest<Bytes>);

pub(super) struct Received {
    status: u16,
    /// The body.
    pub(super) chunks: Vec<Bytes>,
    /// The stream for the trailers.
    pub(super) rest: RecvStream,
}

impl Http2 {
    pub(crate) async fn connect(address: SocketAddr) -> Result<Http2> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (send, connection) = h2::client::Builder::new()
            .initial_window_size(1 << 20)
            .initial_connection_window_size(16 << 20)
            .handshake(stream)
            .await?;
        tokio::spawn(async move {
            // Callers notice when the connection ends.
            let _ = connection.await;
        });
        Ok(Http2(send))
    }

    /// Sends a request, and reads the body of its response.
    pub(super) async fn call(&self, request: Request<()>, body: Bytes) -> Result<Received> {
        let mut send = self.0.clone().ready().await?;
        let (response, mut stream) = send.send_request(request, body.is_empty())?;
        if !body.is_empty() {
            stream.send_data(body, true)?;
        }
        let response = response.await?;
        let status = response.status().as_u16();
        let mut response = response.into_body();
        let mut chunks = Vec::new();
        while let Some(data) = response.data().await {
            let data = data?;
            response.flow_control().release_capacity(data.len())?;
            chunks.push(data);
        }
        Ok(Received {
            status,
            chunks,
            rest: response,
        })
    }
}

impl Client for Http2 {
    async fn put(&mut self, key: u64, value: &[u8]) -> Result<Outcome> {
        let request = Request::put(format!("http://node/kv/key{key:08}")).body(())?;
        let body = Bytes::copy_from_slice(value);
        Ok(match self.call(request, body).await?.status {
            200 => Outcome::Done,
            status => Outcome::Refused(status.to_string()),
        })
    }

    async fn get(&mut self, key: u64, mode: &str) -> Result<Outcome> {
        let request = Request::get(format!("http://node/kv/key{key:08}?read={mode}"))
            .header("accept", "application/octet-stream")
            .body(())?;
        Ok(match self.call(request, Bytes::new()).await?.status {
            200 | 404 => Outcome::Done,
            status => Outcome::Refused(status.to_string()),
        })
    }
}
