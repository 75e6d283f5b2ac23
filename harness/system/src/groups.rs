//! The groups of a cluster at one time: their nodes, their leaders, and the keys that each one has.
//!
//! A system with one leader has one group. Each node has its own view of the groups, and a [`Layout`] merges these.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use minijinja::value::{Value, ValueKind};
use ordeal_control::names;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, de};

use crate::template::Expr;
use crate::{Definition, System};

pub(crate) const UNDEFINED: &str = "it names a field that the answer does not have";

/// Nodes that keep the same data, and follow one leader. Nodes are given by their names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Group {
    pub name: String,
    pub leader: Option<String>,
    /// The other nodes that say that they lead it, such as a former leader that is cut off.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rivals: Vec<String>,
    /// The leader and the followers. Empty if these are all voters of the cluster.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// How many of these it needs for a write, unless that is a majority.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quorum: Option<usize>,
    /// Further nodes of which it needs a majority.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub electors: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) slots: Vec<SlotRange>,
}

impl Group {
    pub(crate) fn has_slot(&self, slot: &Slot) -> bool {
        self.slots.iter().any(|it| it.contains(slot))
    }

    /// The leader and its rivals.
    pub fn claimants(&self) -> impl Iterator<Item = &String> {
        self.leader.iter().chain(&self.rivals)
    }

    pub fn has_node(&self, node: &str) -> bool {
        self.nodes.is_empty() || self.nodes.iter().any(|it| it == node)
    }
}

/// What a system makes of a key to find its group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(untagged)]
pub(crate) enum Slot {
    Number(i64),
    Text(String),
}

impl Slot {
    pub(crate) fn new(value: &Value) -> Result<Slot, String> {
        match (value.as_str(), value.as_i64()) {
            (Some(text), _) => Ok(Slot::Text(text.to_owned())),
            (None, Some(number)) => Ok(Slot::Number(number)),
            (None, None) if value.is_undefined() => Err(UNDEFINED.into()),
            (None, None) => Err(format!("{value:?} is neither a whole number nor a text")),
        }
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Slot::Number(number) => write!(f, "{number}"),
            Slot::Text(text) => write!(f, "{text:?}"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub(crate) enum SlotRange {
    One(Slot),
    Between(Slot, Slot),
}

impl SlotRange {
    pub(crate) fn new(value: &Value) -> Result<SlotRange, String> {
        if !matches!(value.kind(), ValueKind::Seq | ValueKind::Iterable) {
            return Slot::new(value).map(SlotRange::One);
        }
        match &value.try_iter().into_iter().flatten().collect::<Vec<_>>()[..] {
            [first, last] => Ok(SlotRange::Between(Slot::new(first)?, Slot::new(last)?)),
            _ => Err(format!("{value:?} is no range; expected `[first, last]`")),
        }
    }

    fn contains(&self, slot: &Slot) -> bool {
        match (self, slot) {
            (SlotRange::One(own), _) => own == slot,
            (SlotRange::Between(Slot::Text(first), Slot::Text(end)), Slot::Text(text)) => {
                first <= text && (end.is_empty() || text < end)
            }
            (SlotRange::Between(first, last), _) => (first..=last).contains(&slot),
        }
    }
}

/// The groups according to one node, with its name.
pub type GroupView = (String, Vec<Group>);

/// The groups according to most nodes, in the order of their names.
#[derive(Debug, Clone, Default)]
pub struct Layout {
    pub groups: Vec<Group>,
    /// The expression for the slot of a key.
    pub(crate) slot: Option<Arc<Expr>>,
}

impl Layout {
    /// A group's leader knows best which nodes and slots it has.
    pub(crate) fn merge<'a>(views: impl IntoIterator<Item = &'a GroupView>) -> Vec<Group> {
        let mut reports: BTreeMap<(usize, &str), Vec<(&str, &Group)>> = BTreeMap::new();
        for (node, groups) in views {
            for group in groups {
                // Shorter names come first, so that numbers are in order.
                let name = (group.name.len(), group.name.as_str());
                reports.entry(name).or_default().push((node, group));
            }
        }
        let merged = reports.into_values().filter_map(|reports| {
            let leader = likeliest_leader(&reports);
            let (_, group) = reports.iter().max_by_key(|(node, group)| {
                (Some(*node) == leader, group.leader.as_deref() == leader)
            })?;
            let rivals = reports.iter().filter(|(node, group)| {
                group.leader.as_deref() == Some(node) && leader != Some(node)
            });
            Some(Group {
                leader: leader.map(str::to_owned),
                rivals: rivals.map(|(node, _)| (*node).to_owned()).collect(),
                ..(*group).clone()
            })
        });
        merged.collect()
    }

    /// The nodes that lead a group, in the order of the groups.
    pub fn leaders(&self) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let leaders = self.groups.iter().filter_map(|it| it.leader.as_ref());
        leaders.filter(|it| seen.insert(*it)).cloned().collect()
    }

    pub fn named(&self, name: &str) -> Option<&Group> {
        self.groups.iter().find(|it| it.name == name)
    }

    /// True if the system file says which group has a key.
    pub fn places_keys(&self) -> bool {
        self.slot.is_some()
    }

    /// The group that has a key, if that is known.
    pub fn group_of(&self, key: &str) -> Option<&Group> {
        let slot = slot_of(self.slot.as_ref()?, key).ok()?;
        self.groups.iter().find(|it| it.has_slot(&slot))
    }

    /// Finds the group of a fault. None if no node reports it at present, and an error if it does not exist.
    pub fn find(&self, wanted: &GroupRef) -> Result<Option<&Group>, String> {
        match wanted {
            GroupRef::OfKey { key } => Ok(self.group_of(key)),
            GroupRef::Named(_) if self.groups.is_empty() => Ok(None),
            GroupRef::Named(name) => self.named(name).map(Some).ok_or_else(|| {
                let known = names::join(self.groups.iter().map(|it| &it.name), ", ");
                format!("unknown group `{name}`; the system has {known}")
            }),
        }
    }
}

pub(crate) fn slot_of(slot: &Expr, key: &str) -> Result<Slot, String> {
    Slot::new(&slot.eval(&minijinja::context! { key })?)
}

/// The leader that most nodes name. A node that names itself takes precedence over one that only others name.
fn likeliest_leader<'a>(reports: &[(&str, &'a Group)]) -> Option<&'a str> {
    let mut counts: BTreeMap<&str, (bool, usize)> = BTreeMap::new();
    for (node, group) in reports {
        if let Some(leader) = &group.leader {
            let (leads, count) = counts.entry(leader).or_default();
            *leads |= node == leader;
            *count += 1;
        }
    }
    let most = counts.into_iter().max_by_key(|(_, votes)| *votes);
    most.map(|(leader, _)| leader)
}

/// A group as a playbook names it: `2`, or `{key: k0}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum GroupRef {
    Named(String),
    OfKey { key: String },
}

impl GroupRef {
    /// Checks that a system's file says how to find the group.
    pub fn check(&self, system: &System) -> Result<(), String> {
        let Definition { name, groups, .. } = &system.definition;
        match self {
            GroupRef::Named(_) if !system.definition.has_leader() => Err(format!(
                "the system `{name}` does not describe its groups; add `groups:` to its file"
            )),
            GroupRef::OfKey { .. } if groups.iter().all(|it| it.slot.is_none()) => Err(format!(
                "the system `{name}` does not say which group has a key; add `slot` and `slots` under `groups:` in its file"
            )),
            _ => Ok(()),
        }
    }
}

impl fmt::Display for GroupRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GroupRef::Named(name) => write!(f, "the group {name}"),
            GroupRef::OfKey { key } => write!(f, "the group of the key {key}"),
        }
    }
}

impl<'de> Deserialize<'de> for GroupRef {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(GroupRefVisitor)
    }
}

struct GroupRefVisitor;

impl<'de> de::Visitor<'de> for GroupRefVisitor {
    type Value = GroupRef;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of a group, or a map such as {key: k0}")
    }

    fn visit_str<E: de::Error>(self, name: &str) -> Result<GroupRef, E> {
        Ok(GroupRef::Named(name.to_owned()))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<GroupRef, E> {
        Ok(GroupRef::Named(number.to_string()))
    }

    fn visit_map<A: de::MapAccess<'de>>(self, map: A) -> Result<GroupRef, A::Error> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct OfKey {
            key: String,
        }
        let OfKey { key } = OfKey::deserialize(de::value::MapAccessDeserializer::new(map))?;
        Ok(GroupRef::OfKey { key })
    }
}

impl JsonSchema for GroupRef {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "GroupRef".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"anyOf": [
            {"type": ["string", "integer"]},
            {
                "type": "object",
                "properties": {"key": {"type": "string"}},
                "required": ["key"],
                "additionalProperties": false,
            },
        ]})
    }
}

#[cfg(test)]
mod tests {
    use minijinja::value::Serde;
    use serde_json::json;

    use super::*;

    fn view(node: &str, leaders: &[(&str, &str)]) -> GroupView {
        let groups = leaders.iter().map(|(name, leader)| Group {
            name: (*name).into(),
            leader: Some((*leader).into()),
            nodes: vec![node.into()],
            ..Group::default()
        });
        (node.into(), groups.collect())
    }

    #[test]
    fn a_live_leader_takes_precedence_over_stale_reports() {
        for (named, expected) in [
            (&[("n2", "n1"), ("n3", "n1"), ("n4", "n4")][..], "n4"),
            (&[("n1", "n1"), ("n2", "n2"), ("n3", "n2")], "n2"),
            (&[("n2", "n1"), ("n3", "n1")], "n1"),
        ] {
            let views = named.iter().map(|(node, it)| view(node, &[("0", it)]));
            let merged = Layout::merge(&views.collect::<Vec<_>>());
            assert_eq!(merged[0].leader.as_deref(), Some(expected), "{named:?}");
        }
    }

    #[test]
    fn all_claims_of_leadership_are_kept() {
        let views = [("n1", "n2"), ("n2", "n2"), ("n3", "n3")]
            .map(|(node, leader)| view(node, &[("0", leader)]));
        let merged = Layout::merge(&views);
        assert_eq!(merged[0].claimants().collect::<Vec<_>>(), ["n2", "n3"]);
    }

    #[test]
    fn groups_are_matched_by_name_and_described_by_their_leaders() {
        let merged = Layout::merge(&[
            view("n1", &[("10", "n2"), ("9", "n1")]),
            view("n2", &[("9", "n1"), ("10", "n2")]),
        ]);
        let nodes = merged.iter().map(|it| (&*it.name, &*it.nodes[0]));
        assert_eq!(nodes.collect::<Vec<_>>(), [("9", "n1"), ("10", "n2")]);
    }

    #[test]
    fn only_a_range_of_numbers_includes_its_end() {
        for (range, slot, expected) in [
            (json!([3, 5]), json!(5), true),
            (json!([3, 5]), json!(2), false),
            (json!([3, 5]), json!("4"), false),
            (json!(3), json!(3), true),
            (json!(["a", "k"]), json!("a"), true),
            (json!(["a", "k"]), json!("k"), false),
            (json!(["k", ""]), json!("z"), true),
        ] {
            let parsed = SlotRange::new(&Value::from(Serde(&range))).unwrap();
            let found = parsed.contains(&Slot::new(&Value::from(Serde(&slot))).unwrap());
            assert_eq!(found, expected, "{slot} in {range}");
        }
        assert!(SlotRange::new(&Value::from(Serde(&json!([1, 2, 3])))).is_err());
    }
}
