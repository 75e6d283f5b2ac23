//! Minimal clients, which leave as much processor time as possible to the nodes.

pub(crate) mod grpc;
pub(crate) mod http;
pub(crate) mod http2;

use anyhow::Result;
use std::net::SocketAddr;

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

/// The value of every key in the measurements of a [`FullClient`]. It is the same in JSON and as bytes.
pub(crate) const TEXT: &str = "0123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789";
/// Number of keys in a page.
pub(crate) const PAGE_LEN: u64 = 100;

/// A client for the rest of the API.
pub(crate) trait FullClient: Client {
    /// Replaces [`TEXT`] by itself, so the condition always holds.
    async fn cas(&mut self, key: u64) -> Result<Outcome>;
    /// Reads this key and the next, and writes both.
    async fn transact(&mut self, key: u64) -> Result<Outcome>;
    /// Reads [`PAGE_LEN`] keys after this one, linearizably.
    async fn page(&mut self, after: u64) -> Result<Outcome>;
    /// Acquires a lease and releases it, in two requests.
    async fn lease(&mut self, id: u64) -> Result<Outcome>;
    async fn add_learner(&mut self, learner: Member) -> Result<Outcome>;
    /// True if the node's own state has this key.
    async fn has_locally(&mut self, key: u64) -> Result<bool>;
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Member {
    pub(crate) id: usize,
    pub(crate) peer: SocketAddr,
    pub(crate) client: SocketAddr,
}
