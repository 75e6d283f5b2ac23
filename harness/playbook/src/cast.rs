//! The names `the-leader`, `the-follower` and `the-rest`. Unlike `leader`, each stays with its nodes until an entry has
//! `recast`, so that several faults can strike the same node whatever it has become.

use std::collections::BTreeMap;

use ordeal_nemesis::{Fault, Shape};
use ordeal_system::{Group, GroupRef, Layout};
use serde_json::{Value, json};

use super::entry::FaultEntry;

#[derive(Debug, Clone)]
pub struct Cast {
    /// The nodes of each part.
    pub parts: BTreeMap<String, Vec<String>>,
    /// The name of the group that has the parts, if the system has several.
    pub group: Option<String>,
    /// The nodes of other groups. They have no part, and join the last side of a partition.
    outsiders: Vec<String>,
}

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
        Cast {
            parts: parts.filter(|(part, _)| !nodes.contains(part)).collect(),
            group: None,
            outsiders: Vec::new(),
        }
    }

    /// The parts within one of several groups. The follower leads no other group, if there is such a node.
    pub fn within(group: &Group, layout: &Layout, nodes: &[String], voters: &[String]) -> Cast {
        let (own, outsiders): (Vec<String>, _) =
            nodes.iter().cloned().partition(|it| group.has_node(it));
        let mut voters = if group.nodes.is_empty() { voters } else { &own }.to_vec();
        let leaders = layout.leaders();
        voters.sort_by_key(|it| (Some(it) != group.leader.as_ref(), leaders.contains(it)));
        Cast {
            group: Some(group.name.clone()),
            outsiders,
            ..Cast::new(&own, &voters, group.leader.as_ref())
        }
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
        let is_vacant = |part: &&str| self.parts.get(*part).is_some_and(Vec::is_empty);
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
        let mut filled: FaultEntry =
            serde_json::from_value(self.expand(json!(entry)).pop()?).ok()?;
        if !Self::is_needed_by(entry) {
            return Some(filled);
        }
        if let Fault::Partition(partition) = &mut filled.fault
            && partition.shape == Shape::Groups
            && let Some(last) = partition.groups.last_mut()
        {
            last.extend(self.outsiders.iter().cloned());
            if !self.outsiders.is_empty() && partition.groups.iter().any(Vec::is_empty) {
                return None;
            }
        }
        filled.when.group = filled
            .when
            .group
            .or(self.group.clone().map(GroupRef::Named));
        Some(filled)
    }

    fn expand(&self, value: Value) -> Vec<Value> {
        match value {
            Value::String(part) if self.parts.contains_key(&part) => {
                self.parts[&part].iter().map(|it| json!(it)).collect()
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
    fn in_a_sharded_system_the_parts_stay_within_one_group() {
        let nodes = ["a", "b", "c", "d"].map(str::to_owned);
        let mut group = Group::default();
        group.name = "2".into();
        group.leader = Some("d".into());
        group.nodes = vec!["b".into(), "d".into()];
        let cast = Cast::within(&group, &Layout::default(), &nodes, &nodes);
        let fill = |entry| json!(cast.fill(&serde_json::from_value(entry).unwrap()));
        let partition = |sides| json!({"partition": {"shape": "groups", "groups": sides}});
        let filled = fill(partition(json!([
            ["the-leader"],
            ["the-follower", "the-rest"]
        ])));
        assert_eq!(
            filled["partition"]["groups"],
            json!([["d"], ["b", "a", "c"]])
        );
        assert_eq!(filled["group"], "2");
        assert!(fill(partition(json!([["the-rest"], ["the-leader"]]))).is_null());
        assert!(fill(json!({"kill": "the-rest"})).is_null());
    }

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
