//! `ordeal kv watch`: prints keys and their changes.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::bail;
use http::Method;
use ordeal_control::stderr::note;
use ordeal_operator::raft_node::{RaftNode, encode, range_path};
use serde_json::json;

use super::items::{Item, Page};
use crate::cli::Context;

/// The size of a page of keys.
const PAGE: usize = 1000;

/// A key, or all keys with a prefix.
#[derive(Clone, Copy, Debug)]
pub(super) enum Watched<'a> {
    Key(&'a str),
    Prefix(&'a str),
}

/// By key.
type Items = BTreeMap<String, Item>;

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
            (200, answer) => Ok(Some(answer)),
            (404, _) => Ok(None),
            (status, answer) => bail!("status {status}: {answer}"),
        };
        let mut items: Vec<Item> = Vec::new();
        match self {
            Self::Key(key) => {
                if let Some(answer) = get(&format!("/kv/{}", encode(key))).await? {
                    items.push(serde_json::from_str(answer.get())?);
                }
            }
            Self::Prefix(prefix) => {
                let mut after = String::new();
                while let Some(answer) = get(&range_path(prefix, &after, PAGE)).await? {
                    let page: Page = serde_json::from_str(answer.get())?;
                    items.extend(page.items);
                    match items.last() {
                        Some(last) if page.more => after.clone_from(&last.key),
                        _ => break,
                    }
                }
            }
        }
        Ok(items
            .into_iter()
            .map(|item| (item.key.clone(), item))
            .collect())
    }
}

/// A line for each key that was written or deleted.
fn changes(old: &Items, new: &Items, json: bool) -> Vec<String> {
    let written = new.values().filter(|item| {
        old.get(&item.key)
            .is_none_or(|known| known.revision != item.revision)
    });
    let written = written.map(|item| {
        if json {
            serde_json::to_string(item).expect("an item is plain data")
        } else {
            item.line()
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
            let items = items.iter().map(|&(key, revision)| Item {
                key: key.into(),
                value: serde_json::value::to_raw_value(&revision).unwrap(),
                revision,
            });
            items.map(|item| (item.key.clone(), item)).collect()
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
