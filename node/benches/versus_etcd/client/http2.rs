//! A client for the node over HTTP/2. Several clients share a connection, like those of etcd.

use super::{Client, Outcome};
use anyhow::Result;
use bytes::Bytes;
use h2::client::SendRequest;
use http::Request;
use std::net::SocketAddr;
use tokio::net::TcpStream;

/// A client. Clones share its connection.
#[derive(Clone)]
pub(crate) struct Http2 {
    send: SendRequest<Bytes>,
    /// Value of the query parameter `read`.
    read: &'static str,
}

/// Opens a connection that several clients can share.
pub(crate) async fn connect(address: SocketAddr) -> Result<SendRequest<Bytes>> {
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
    Ok(send)
}

impl Http2 {
    pub(crate) async fn connect(address: SocketAddr, read: &'static str) -> Result<Http2> {
        let send = connect(address).await?;
        Ok(Http2 { send, read })
    }

    /// Sends a request and returns the status.
    async fn call(&mut self, request: Request<()>, body: &[u8]) -> Result<u16> {
        let mut send = self.send.clone().ready().await?;
        let (response, mut stream) = send.send_request(request, body.is_empty())?;
        if !body.is_empty() {
            stream.send_data(Bytes::copy_from_slice(body), true)?;
        }
        let response = response.await?;
        let status = response.status().as_u16();
        let mut answer = response.into_body();
        while let Some(data) = answer.data().await {
            let data = data?;
            answer.flow_control().release_capacity(data.len())?;
        }
        Ok(status)
    }
}

impl Client for Http2 {
    async fn put(&mut self, key: u64, value: &[u8]) -> Result<Outcome> {
        let request = Request::put(format!("http://node/kv/key{key:08}")).body(())?;
        Ok(match self.call(request, value).await? {
            200 => Outcome::Done,
            status => Outcome::Refused(status.to_string()),
        })
    }

    async fn get(&mut self, key: u64) -> Result<Outcome> {
        let read = self.read;
        let request = Request::get(format!("http://node/kv/key{key:08}?read={read}"))
            .header("accept", "application/octet-stream")
            .body(())?;
        Ok(match self.call(request, &[]).await? {
            200 | 404 => Outcome::Done,
            status => Outcome::Refused(status.to_string()),
        })
    }
}
