//! `ordeal kv`: reads and writes keys of `raft-node`, the only system that it supports.

use std::time::Duration;

use anyhow::{Context as _, anyhow};
use clap::{Args, Subcommand, ValueEnum};
use futures::future::join_all;
use http::Method;
use serde_json::{Value, json};

use super::context::block_on;
use super::kv_watch::Watched;
use super::operate::{SystemOptions, Target, host};
use super::{Context, Exit, Refused, Unfinished, UsageError};
use crate::operator::raft_node::{RaftNode, encode};

/// Read and write keys (raft-node only)
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal kv put greeting '\"hello\"'\n  \
    ordeal kv get greeting --read stale --node n3\n  \
    ordeal kv cas counter 1 2\n  \
    ordeal kv range --prefix user/\n  \
    ordeal kv watch --prefix user/         print changes until Ctrl-C\n  \
    ordeal kv txn '[{\"f\":\"r\",\"key\":\"a\"},{\"f\":\"w\",\"key\":\"b\",\"value\":1}]'\n\n\
    Values are JSON. Anything else is a string.\n\n\
    Exit codes: 1 if the key does not exist or has another value, 2 if a write may have happened.")]
pub(super) struct Kv {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    system: SystemOptions,
    /// The node to ask [default: the leader]
    #[arg(long, global = true)]
    node: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Read a key
    Get {
        /// The key
        key: String,
        /// The consistency of the read
        #[arg(long, value_enum, default_value_t = Read::Index)]
        read: Read,
    },
    /// Write a key
    Put {
        /// The key
        key: String,
        /// Its value
        value: String,
    },
    /// Write a key if it has the expected value. `null` means that the key does not exist
    Cas {
        /// The key
        key: String,
        /// The expected value
        expect: String,
        /// The new value
        value: String,
    },
    /// Delete a key
    #[command(after_help = "Examples:\n  ordeal kv del greeting")]
    Del {
        /// The key
        key: String,
    },
    /// List keys
    Range {
        /// Only keys with this prefix
        #[arg(long, default_value = "")]
        prefix: String,
        /// Only keys after this one
        #[arg(long, default_value = "")]
        after: String,
        /// Maximum number of keys
        #[arg(long, default_value_t = 100)]
        limit: usize,
    },
    /// Print the value of a key, or of all keys with a prefix, and every change. Changes that follow
    /// each other quickly may be combined
    Watch {
        /// The key
        #[arg(required_unless_present = "prefix", conflicts_with = "prefix")]
        key: Option<String>,
        /// All keys with this prefix
        #[arg(long)]
        prefix: Option<String>,
        /// Time between two reads
        #[arg(long, default_value = "200ms", value_parser = humantime::parse_duration)]
        every: Duration,
    },
    /// Execute several operations atomically
    Txn {
        /// A list of operations: f (r, w, append, add, compare), key, value
        operations: String,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Read {
    /// Linearizable, confirmed by a quorum
    Index,
    /// Linearizable while clock drift stays within the configured limit
    Lease,
    /// Linearizable, served by the node that receives the request
    Follower,
    /// The node's own data, which may be old
    Stale,
}

impl Kv {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        if let Action::Watch { key, prefix, every } = &self.action {
            let target = self.system.open(context)?;
            let watched = match key {
                Some(key) => Watched::Key(key),
                None => Watched::Prefix(prefix.as_deref().unwrap_or_default()),
            };
            let node = async || self.node(&target).await;
            block_on(watched.watch(context, *every, node))?;
            return Ok(Exit::Valid);
        }
        let (method, path, body) = self.action.request()?;
        let target = self.system.open(context)?;
        let (status, answer) = block_on(async {
            let node = self.node(&target).await?;
            match node.send(method.clone(), &path, body.as_ref()).await {
                Err(error) if method != Method::GET => {
                    let text = format!("the write may have happened: {error:#}");
                    Err(anyhow::Error::from(Unfinished(text)))
                }
                response => response,
            }
        })?;
        if !(200..300).contains(&status) {
            return Err(failure(&method, status, &answer));
        }
        context.print(&answer, self.action.text(&answer))?;
        Ok(Exit::Valid)
    }

    /// The node that was named, or else the leader, or any other node that responds. Nodes that know
    /// no leader come last: they may have been removed from the cluster.
    async fn node(&self, target: &Target) -> anyhow::Result<RaftNode> {
        if let Some(node) = &self.node {
            let host = host(&target.cluster, node)?;
            return RaftNode::new(&target.system, host).map_err(UsageError::wrap);
        }
        let hosts = target.cluster.hosts.iter();
        let nodes: Result<Vec<RaftNode>, _> = hosts
            .map(|host| RaftNode::new(&target.system, host))
            .collect();
        let asked = nodes
            .map_err(UsageError::wrap)?
            .into_iter()
            .map(|node| async {
                let status = node.status().await.ok()?;
                let first = status.groups.first()?;
                let leads = first.leader == Some(status.id);
                Some(((leads, first.leader.is_some(), first.term), node))
            });
        let responding = join_all(asked).await.into_iter().flatten();
        let best = responding.max_by_key(|(rank, _)| *rank);
        best.map(|(_, node)| node).with_context(|| {
            let cluster = &target.cluster.name;
            format!("no node of {cluster} responds; run `ordeal cluster status`")
        })
    }
}

/// The error for a response that is not a success.
fn failure(method: &Method, status: u16, answer: &Value) -> anyhow::Error {
    let error = &answer["error"];
    let message = error["message"]
        .as_str()
        .map_or_else(|| answer.to_string(), str::to_owned);
    let code = error["code"].as_str().unwrap_or("no code");
    let is_read = *method == Method::GET;
    let is_definite = error["definite"] == true;
    let text = match (is_read, is_definite) {
        (true, _) => format!("{message} ({code})"),
        (false, true) => format!("{message} ({code}; it did not happen)"),
        (false, false) => format!("{message} ({code}; it may have happened)"),
    };
    match status {
        400 => UsageError(text).into(),
        // The key does not exist, or does not have the expected value.
        404 | 409 | 412 => Refused(text).into(),
        _ if !is_read && !is_definite => Unfinished(text).into(),
        _ => anyhow!(text),
    }
}

impl Action {
    fn request(&self) -> anyhow::Result<(Method, String, Option<Value>)> {
        Ok(match self {
            Self::Get { key, read } => {
                let read = read.to_possible_value().expect("no mode is hidden");
                (
                    Method::GET,
                    format!("/kv/{}?read={}", encode(key), read.get_name()),
                    None,
                )
            }
            Self::Put { key, value } => (
                Method::PUT,
                format!("/kv/{}", encode(key)),
                Some(json_or_string(value)),
            ),
            Self::Cas { key, expect, value } => {
                let body =
                    json!({"expect": json_or_string(expect), "value": json_or_string(value)});
                (Method::POST, format!("/kv/{}/cas", encode(key)), Some(body))
            }
            Self::Del { key } => (Method::DELETE, format!("/kv/{}", encode(key)), None),
            Self::Range {
                prefix,
                after,
                limit,
            } => {
                let (prefix, after) = (encode(prefix), encode(after));
                let mut path = format!("/kv?prefix={prefix}&limit={limit}");
                if !after.is_empty() {
                    path.push_str("&after=");
                    path.push_str(&after);
                }
                (Method::GET, path, None)
            }
            Self::Watch { .. } => unreachable!("`watch` sends its own requests"),
            Self::Txn { operations } => {
                let operations: Value = serde_json::from_str(operations).map_err(|error| {
                    UsageError(format!("the operations are not a JSON list: {error}"))
                })?;
                (
                    Method::POST,
                    "/txn".into(),
                    Some(json!({"ops": operations})),
                )
            }
        })
    }

    fn text(&self, answer: &Value) -> String {
        match self {
            Self::Get { .. } => answer["value"].to_string(),
            Self::Range { .. } => {
                let items = answer["items"]
                    .as_array()
                    .map(Vec::as_slice)
                    .unwrap_or_default();
                let line = |item: &Value| {
                    format!(
                        "{}\t{}",
                        item["key"].as_str().unwrap_or_default(),
                        item["value"]
                    )
                };
                let mut lines: Vec<String> = items.iter().map(line).collect();
                if answer["more"] == true {
                    lines.push("… more keys exist; continue with --after KEY".into());
                }
                lines.join("\n")
            }
            _ => answer.to_string(),
        }
    }
}

/// A value as JSON, or else as a string.
pub(super) fn json_or_string(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| Value::String(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_are_not_json_are_strings() {
        assert_eq!(json_or_string("5"), json!(5));
        assert_eq!(json_or_string("hello"), json!("hello"));
        assert_eq!(json_or_string("null"), Value::Null);
    }
}
