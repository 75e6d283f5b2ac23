//! `ordeal kv watch`: prints keys and their changes.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::bail;
use http::Method;
use ordeal_control::stderr::note;
use ordeal_operator::raft_node::{RaftNode, encode, range_path};
use serde_json::{Value, json};

use crate::cli::Context;

/// The size of a page of keys.
const PAGE: usize = 1000;

/// A key, or all keys with a prefix.
#[derive(Clone, Copy, Debug)]
pub(super) enum Watched<'a> {
    Key(&'a str),
    Prefix(&'a str),
}

/// The values and revisions of keys.
type Items = BTreeMap<String, (u64, Value)>;

impl Watched<'_> {
    /// Prints the current items and then every change. If a node fails, chooses another one.
    pub(super) async fn watch(
        self,
        context: &Context,
        every: Duration,
        choose: impl AsyncFn() -> anyhow::Result<RaftNode>,
    ) -> anyhow::Result<()> {
        let mut node = choose().await?;
        let (mut known, mut failing) = (Items::new(), false);
        loop {
            match self.read(&node).await {
                Ok(items) => {
                    for line in changes(&known, &items, context.json) {
                        context.print_text(line)?;
                    }
                    (known, failing) = (items, false);
                }
                Err(error) => {
                    if !std::mem::replace(&mut failing, true) {
                        note(format_args!("{error:#}; trying again"));
                    }
                    node = choose().await.unwrap_or(node);
                }
            }
            tokio::time::sleep(every).await;
        }
    }

    async fn read(self, node: &RaftNode) -> anyhow::Result<Items> {
        let get = async |path: &str| match node.send(Method::GET, path, None).await? {
            (200, answer) => Ok(answer),
            (404, _) => Ok(json!({"items": []})),
            (status, answer) => bail!("status {status}: {answer}"),
        };
        let mut items = Items::new();
        let mut add = |item: &Value| {
            if let (Some(key), Some(revision)) = (item["key"].as_str(), item["revision"].as_u64()) {
                items.insert(key.to_owned(), (revision, item["value"].clone()));
            }
        };
        match self {
            Self::Key(key) => add(&get(&format!("/kv/{}", encode(key))).await?),
            Self::Prefix(prefix) => {
                let mut after = String::new();
                loop {
                    let page = get(&range_path(prefix, &after, PAGE)).await?;
                    let found = page["items"]
                        .as_array()
                        .map(Vec::as_slice)
                        .unwrap_or_default();
                    found.iter().for_each(&mut add);
                    match found.last().and_then(|last| last["key"].as_str()) {
                        Some(last) if page["more"] == true => last.clone_into(&mut after),
                        _ => break,
                    }
                }
            }
        }
        Ok(items)
    }
}

/// A line for each key that was written or deleted.
fn changes(old: &Items, new: &Items, json: bool) -> Vec<String> {
    let written = new
        .iter()
        .filter(|(key, (revision, _))| old.get(*key).is_none_or(|(known, _)| known != revision));
    let written = written.map(|(key, (revision, value))| {
        if json {
            json!({"key": key, "value": value, "revision": revision}).to_string()
        } else {
            format!("{key}\t{value}")
        }
    });
    let deleted = old.keys().filter(|key| !new.contains_key(*key));
    let deleted = deleted.map(|key| {
        if json {
            json!({"key": key, "deleted": true}).to_string()
        } else {
            format!("{key}\t(deleted)")
        }
    });
    written.chain(deleted).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_are_printed() {
        let items = |items: &[(&str, u64)]| -> Items {
            let items = items.iter();
            items
                .map(|(key, revision)| ((*key).to_owned(), (*revision, json!(revision))))
                .collect()
        };
        let (old, new) = (
            items(&[("a", 1), ("b", 2), ("c", 3)]),
            items(&[("a", 1), ("b", 4)]),
        );
        assert_eq!(changes(&old, &new, false), ["b\t4", "c\t(deleted)"]);
        assert_eq!(
            changes(&old, &new, true)[1],
            r#"{"deleted":true,"key":"c"}"#
        );
    }
}
