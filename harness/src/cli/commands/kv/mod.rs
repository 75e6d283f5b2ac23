//! `ordeal kv`: reads and writes keys of `raft-node`, the only system that it supports.

mod items;
mod watch;

use std::time::Duration;

use anyhow::{Context as _, anyhow};
use clap::{Args, Subcommand, ValueEnum};
use http::Method;
use ordeal_control::operator_log;
use ordeal_control::signals::{interrupted, until_interrupted};
use ordeal_operator::Operator;
use ordeal_operator::raft_node::{RaftNode, encode, range_path, statuses};
use ordeal_system::http::Failure;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::cli::operate::{SystemOptions, host};
use crate::cli::{Context, Exit, Refused, Unfinished, UsageError};
use items::{Item, Page};
use watch::Watched;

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
        let target = self.system.open(context)?;
        target.operate(None, async |operator, _| {
            self.execute(context, operator).await
        })?;
        Ok(Exit::Valid)
    }

    async fn execute(&self, context: &Context, operator: &Operator<'_>) -> anyhow::Result<()> {
        let path_of = |key: &str| format!("/kv/{}", encode(key));
        let (method, path, body) = match &self.action {
            Action::Get { key, read } => {
                let read = read.to_possible_value().expect("no mode is hidden");
                let path = format!("{}?read={}", path_of(key), read.get_name());
                (Method::GET, path, None)
            }
            Action::Put { key, value } => (Method::PUT, path_of(key), Some(json_text(value))),
            Action::Cas { key, expect, value } => {
                let body = format!(
                    r#"{{"expect":{},"value":{}}}"#,
                    json_text(expect),
                    json_text(value)
                );
                (Method::POST, path_of(key) + "/cas", Some(body))
            }
            Action::Del { key } => (Method::DELETE, path_of(key), None),
            Action::Range {
                prefix,
                after,
                limit,
            } => (Method::GET, range_path(prefix, after, *limit), None),
            Action::Txn { operations } => {
                let ops: &RawValue = serde_json::from_str(operations).map_err(|error| {
                    UsageError(format!("the operations are not a JSON list: {error}"))
                })?;
                (
                    Method::POST,
                    "/txn".into(),
                    Some(format!(r#"{{"ops":{ops}}}"#)),
                )
            }
            Action::Watch { key, prefix, every } => {
                let watched = match key {
                    Some(key) => Watched::Key(key),
                    None => Watched::Prefix(prefix.as_deref().unwrap_or_default()),
                };
                let node = async || self.node(operator).await;
                return until_interrupted(watched.watch(context, *every, node)).await;
            }
        };
        if method != Method::GET && operator_log::running(operator.cluster).is_some() {
            let why = "refused: a run is in progress, and its check would blame the system for a \
                       write that is not in the history; wait until the run ends";
            return Err(Refused(why.into()).into());
        }
        let node = self.node(operator).await?;
        let sent = tokio::select! {
            biased;
            signal = interrupted(), if method != Method::GET => {
                Err(anyhow!("interrupted by {signal}; see the value with `ordeal kv get`"))
            }
            sent = node.send(method.clone(), &path, body) => sent,
        };
        match sent {
            Ok((200..300, answer)) => context.print(&answer, self.action.text(&answer)?),
            Ok((503, answer)) => {
                let error = failure(&method, 503, &answer);
                Err(match self.named_outsider(operator).await {
                    Some(node) => error.context(format!(
                        "{node} is not a member of the cluster; leave out --node"
                    )),
                    None => error,
                })
            }
            Ok((status, answer)) => Err(failure(&method, status, &answer)),
            Err(error) if method == Method::GET => Err(error),
            Err(error) if matches!(error.downcast_ref(), Some(Failure::Unsent(_))) => {
                Err(error.context("the write did not happen"))
            }
            Err(error) => Err(Unfinished(format!("the write may have happened: {error:#}")).into()),
        }
    }

    /// The node of `--node`, if it is not a member. Such a node only reports that it knows no leader.
    async fn named_outsider(&self, operator: &Operator<'_>) -> Option<String> {
        let name = &host(operator.cluster, self.node.as_ref()?).ok()?.name;
        let members = operator.snapshot().await.members?;
        (!members.contains(name)).then(|| name.clone())
    }

    /// The node that was named, or else the leader, or any other node that responds. Nodes that know
    /// no leader come last: they may have been removed from the cluster.
    async fn node(&self, operator: &Operator<'_>) -> anyhow::Result<RaftNode> {
        let (system, cluster) = (&operator.system, operator.cluster);
        let node_on = |node| RaftNode::new(system, node).map_err(UsageError::wrap);
        if let Some(node) = &self.node {
            return node_on(operator.node(host(cluster, node)?));
        }
        // Another system is a usage error, not a cluster that does not respond.
        system.nodes.first().map(node_on).transpose()?;
        let statuses = statuses(
            system,
            system
                .nodes
                .iter()
                .filter(|it| !operator.site.is_foreign(&it.name)),
        )
        .await;
        let ranked = statuses.iter().filter_map(|(host, status)| {
            let first = status.groups.first()?;
            let leads = first.leader == Some(status.id);
            Some(((leads, first.leader.is_some(), first.term), *host))
        });
        let (_, best) = ranked.max_by_key(|(rank, _)| *rank).with_context(|| {
            let cluster = &cluster.name;
            format!("no node of {cluster} responds; run `ordeal cluster status`")
        })?;
        node_on(best)
    }
}

/// A value as the user has typed it, if that is JSON, and otherwise as a string.
fn json_text(typed: &str) -> String {
    match serde_json::from_str::<&RawValue>(typed) {
        Ok(json) => json.get().to_owned(),
        Err(_) => Value::from(typed).to_string(),
    }
}

/// The error for a response that is not a success.
fn failure(method: &Method, status: u16, answer: &RawValue) -> anyhow::Error {
    let answer: Value = serde_json::from_str(answer.get()).unwrap_or_default();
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
    fn text(&self, answer: &RawValue) -> anyhow::Result<String> {
        Ok(match self {
            Self::Get { .. } => serde_json::from_str::<Item>(answer.get())?
                .value
                .to_string(),
            Self::Range { .. } => {
                let page: Page = serde_json::from_str(answer.get())?;
                let mut lines: Vec<String> = page.items.iter().map(Item::line).collect();
                if page.more {
                    lines.push("… more keys exist; continue with --after KEY".into());
                }
                lines.join("\n")
            }
            _ => answer.to_string(),
        })
    }
}
