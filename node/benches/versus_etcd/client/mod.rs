//! Minimal clients, which leave as much processor time as possible to the nodes.

pub(crate) mod grpc;
pub(crate) mod http;
pub(crate) mod http2;

use anyhow::Result;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    /// Rejected with this error.
    Refused(String),
}

pub(crate) trait Client {
    async fn put(&mut self, key: u64, value: &[u8]) -> Result<Outcome>;
    /// `mode` is a value of the node's query parameter `read`.
    async fn get(&mut self, key: u64, mode: &str) -> Result<Outcome>;
}
