//! A client for the node with little overhead: HTTP/1.1 with one connection and one request at a
//! time.

use super::{Client, FullClient, Member, Outcome, PAGE_LEN, TEXT};
use anyhow::{Context, Result, bail};
use std::io::Write;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub(crate) struct Http {
    stream: TcpStream,
    request: Vec<u8>,
    response: Vec<u8>,
}

impl Http {
    pub(crate) async fn connect(address: SocketAddr) -> Result<Http> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Http {
            stream,
            request: Vec::new(),
            response: Vec::new(),
        })
    }

    /// Sends a request. Returns the status, and the offset of the body in `response`.
    async fn call(&mut self, body: &[u8]) -> Result<(u16, usize)> {
        self.request.extend_from_slice(body);
        self.stream.write_all(&self.request).await?;
        self.response.clear();
        loop {
            if let Some(end) = find(&self.response, b"\r\n\r\n") {
                let head = std::str::from_utf8(&self.response[..end])?;
                let status = head.get(9..12).context("no status line")?.parse()?;
                let len = head
                    .split("\r\n")
                    .filter_map(|line| line.split_once(": "))
                    .find(|(name, _)| name.eq_ignore_ascii_case("content-length"))
                    .context("no content-length")?
                    .1
                    .parse::<usize>()?;
                if self.response.len() >= end + 4 + len {
                    return Ok((status, end + 4));
                }
            }
            if self.stream.read_buf(&mut self.response).await? == 0 {
                bail!("the node closed the connection");
            }
        }
    }

    fn refused(&self, status: u16, body: usize) -> Outcome {
        let body: serde_json::Value =
            serde_json::from_slice(&self.response[body..]).unwrap_or_default();
        let message = body["error"]["message"].as_str().unwrap_or_default();
        Outcome::Refused(format!("{status} {message}"))
    }

    /// Sends JSON. Returns the outcome, and the offset of the body in `response`.
    async fn post(&mut self, path: &str, body: &str) -> Result<(Outcome, usize)> {
        self.request.clear();
        let len = body.len();
        write!(
            self.request,
            "POST {path} HTTP/1.1\r\nhost: node\r\ncontent-type: application/json\r\ncontent-length: {len}\r\n\r\n"
        )?;
        match self.call(body.as_bytes()).await? {
            (200, body) => Ok((Outcome::Done, body)),
            (status, body) => Ok((self.refused(status, body), body)),
        }
    }

    pub(crate) async fn json(&mut self, path: &str) -> Result<serde_json::Value> {
        self.request.clear();
        write!(self.request, "GET {path} HTTP/1.1\r\nhost: node\r\n\r\n")?;
        let (status, body) = self.call(b"").await?;
        if status != 200 {
            bail!("{path} returned status {status}");
        }
        Ok(serde_json::from_slice(&self.response[body..])?)
    }
}

fn find(bytes: &[u8], needle: &[u8]) -> Option<usize> {
    bytes
        .windows(needle.len())
        .position(|window| window == needle)
}

impl Client for Http {
    async fn put(&mut self, key: u64, value: &[u8]) -> Result<Outcome> {
        self.request.clear();
        let len = value.len();
        write!(
            self.request,
            "PUT /kv/key{key:08} HTTP/1.1\r\nhost: node\r\ncontent-length: {len}\r\n\r\n"
        )?;
        match self.call(value).await? {
            (200, _) => Ok(Outcome::Done),
            (status, body) => Ok(self.refused(status, body)),
        }
    }

    async fn get(&mut self, key: u64, mode: &str) -> Result<Outcome> {
        self.request.clear();
        write!(
            self.request,
            "GET /kv/key{key:08}?read={mode} HTTP/1.1\r\nhost: node\r\n\
             accept: application/octet-stream\r\n\r\n"
        )?;
        match self.call(b"").await? {
            (200 | 404, _) => Ok(Outcome::Done),
            (status, body) => Ok(self.refused(status, body)),
        }
    }
}

impl FullClient for Http {
    async fn cas(&mut self, key: u64) -> Result<Outcome> {
        let body = format!(r#"{{"expect":"{TEXT}","value":"{TEXT}"}}"#);
        Ok(self.post(&format!("/kv/key{key:08}/cas"), &body).await?.0)
    }

    async fn transact(&mut self, key: u64) -> Result<Outcome> {
        let [first, second] = [key, key + 1].map(|key| {
            format!(r#"{{"f":"r","key":"key{key:08}"}},{{"f":"w","key":"key{key:08}","value":"{TEXT}"}}"#)
        });
        let body = format!(r#"{{"ops":[{first},{second}]}}"#);
        Ok(self.post("/txn", &body).await?.0)
    }

    async fn page(&mut self, after: u64) -> Result<Outcome> {
        self.request.clear();
        write!(
            self.request,
            "GET /kv?after=key{after:08}&limit={PAGE_LEN} HTTP/1.1\r\nhost: node\r\n\r\n"
        )?;
        match self.call(b"").await? {
            (200, _) => Ok(Outcome::Done),
            (status, body) => Ok(self.refused(status, body)),
        }
    }

    async fn lease(&mut self, id: u64) -> Result<Outcome> {
        let acquire = r#"{"owner":"client","ttl_ms":60000}"#;
        let (outcome, body) = self.post(&format!("/lease/{id}/acquire"), acquire).await?;
        if outcome != Outcome::Done {
            return Ok(outcome);
        }
        let held: serde_json::Value = serde_json::from_slice(&self.response[body..])?;
        let release = format!(r#"{{"owner":"client","token":{}}}"#, held["token"]);
        Ok(self
            .post(&format!("/lease/{id}/release"), &release)
            .await?
            .0)
    }

    async fn add_learner(&mut self, learner: Member) -> Result<Outcome> {
        let Member { id, peer, client } = learner;
        let change = serde_json::json!({"add_learner": {"id": id, "peer": peer, "http": client}});
        let body = serde_json::json!({"changes": [change]});
        Ok(self.post("/members", &body.to_string()).await?.0)
    }

    async fn has_locally(&mut self, key: u64) -> Result<bool> {
        self.request.clear();
        write!(
            self.request,
            "GET /kv/key{key:08}?read=stale HTTP/1.1\r\nhost: node\r\n\r\n"
        )?;
        Ok(self.call(b"").await?.0 == 200)
    }
}
