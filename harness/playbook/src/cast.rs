//! The names `the-leader`, `the-follower` and `the-rest`. Unlike `leader`, each stays with its nodes until an entry has
//! `recast`, so that several faults can strike the same node whatever it has become.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::entry::FaultEntry;

/// The nodes of each part.
#[derive(Debug, Clone)]
pub struct Cast(pub BTreeMap<String, Vec<String>>);

impl Cast {
    pub const PARTS: [&str; 5] = [
        Self::LEADER,
        Self::FOLLOWER,
        Self::REST,
        "the-third",
        Self::SPARE,
    ];
    pub const LEADER: &str = "the-leader";
    pub const FOLLOWER: &str = "the-follower";
    pub const REST: &str = "the-rest";
    pub const SPARE: &str = "the-spare";

    /// The follower is the voter after the leader. Without a leader, the first voter takes that part. There must be one.
    /// The third is a voter among the rest, and the spare is one of the rest that does not vote.
    pub fn new(nodes: &[String], voters: &[String], leader: Option<&String>) -> Cast {
        let at = voters
            .iter()
            .position(|it| Some(it) == leader)
            .unwrap_or_default();
        let (leader, follower) = (&voters[at], &voters[(at + 1) % voters.len()]);
        let rest = nodes.iter().filter(|it| ![leader, follower].contains(it));
        let parts = Self::PARTS.map(str::to_owned).into_iter().zip([
            vec![leader.clone()],
            vec![follower.clone()],
            rest.clone().cloned().collect(),
            Vec::from_iter(rest.clone().find(|it| voters.contains(it)).cloned()),
            Vec::from_iter(rest.clone().find(|it| !voters.contains(it)).cloned()),
        ]);
        // A host can have such a name.
        Cast(parts.filter(|(part, _)| !nodes.contains(part)).collect())
    }

    pub fn is_needed_by(entry: &FaultEntry) -> bool {
        Self::names_any(entry, &Self::PARTS)
    }

    pub(crate) fn names_any(entry: &FaultEntry, parts: &[&str]) -> bool {
        let text = json!(entry).to_string();
        parts.iter().any(|it| text.contains(&format!("\"{it}\"")))
    }

    /// The entry with nodes in place of parts. None if it is left without a node.
    pub fn fill(&self, entry: &FaultEntry) -> Option<FaultEntry> {
        // Without a node, a change of members would choose its own.
        let is_vacant = |part: &&str| self.0.get(*part).is_some_and(Vec::is_empty);
        if Self::names_any(
            entry,
            &Self::PARTS[3..]
                .iter()
                .copied()
                .filter(is_vacant)
                .collect::<Vec<_>>(),
        ) {
            return None;
        }
        serde_json::from_value(self.expand(json!(entry)).pop()?).ok()
    }

    fn expand(&self, value: Value) -> Vec<Value> {
        match value {
            Value::String(part) if self.0.contains_key(&part) => {
                self.0[&part].iter().map(|it| json!(it)).collect()
            }
            Value::Array(items) => vec![items.into_iter().flat_map(|it| self.expand(it)).collect()],
            Value::Object(keys) => vec![
                keys.into_iter()
                    .map(|(key, it)| (key, self.expand(it).pop()))
                    .collect(),
            ],
            other => vec![other],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_become_the_names_of_their_nodes() {
        let nodes = ["a", "b", "c", "d"].map(str::to_owned);
        let entry = |groups: Value, watch: &str| json!({"partition": {"shape": "groups", "groups": groups}, "watch": [watch]});
        let planned = serde_json::from_value(entry(
            json!([["the-follower"], ["the-leader", "the-rest"]]),
            "the-leader",
        ))
        .unwrap();
        let filled = Cast::new(&nodes, &nodes[1..], nodes.last()).fill(&planned);
        assert_eq!(json!(filled), entry(json!([["b"], ["d", "a", "c"]]), "d"));
        let of_nobody = serde_json::from_value(json!({"kill": "the-rest"})).unwrap();
        assert!(
            Cast::new(&nodes[..2], &nodes[..2], None)
                .fill(&of_nobody)
                .is_none()
        );
    }
}
