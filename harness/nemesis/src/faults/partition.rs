//! Partition: each node drops incoming packets from some other nodes, with iptables.
//!
//! A partition becomes a **grudge**: for each node, the nodes whose packets it drops. It covers all their
//! addresses. Packets from the control host are never dropped, so commands and clients still reach
//! every node.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_control::names::join;
use ordeal_system::quorum;
use ordeal_yaml::shorthand;
use rand::seq::SliceRandom;
use rand::{Rng, RngExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Action, FaultKind, Grudge, NemesisError, Plan, Properties, View};

pub(super) const PROPERTIES: Properties = Properties {
    variants: &[
        "one", "leader", "halves", "ring", "bridge", "one-way", "link",
    ],
    ..Properties::NETWORK
};

/// Drops packets between some nodes. Either a shape such as `ring`, a node to separate from the others, or a map with options such as
/// `{shape: leader, one-way: true}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    rename_all = "kebab-case",
    deny_unknown_fields,
    expecting = "a shape such as `ring`, or a map with `shape`"
)]
#[schemars(transform = shorthand::schema("shape"))]
pub struct Partition {
    pub shape: Shape,
    /// The sides of `groups`, such as `[[n1, n2], [n3]]`, or the two ends of `link`, such as
    /// `[[n1], [n2]]`. The default for `link` is two random nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<Vec<String>>,
    /// Drop packets in one direction only: the first side can send but not receive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub one_way: bool,
    /// For each node, the nodes whose packets it drops. Recorded by a run so that the same
    /// partition can be repeated.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub grudge: Grudge,
}

/// How a partition divides the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// Isolates a random node.
    One,
    /// Separates a random minority of any size from the rest.
    Minority,
    /// Separates the smallest possible majority, chosen at random, from the rest.
    Majority,
    /// Separates two random halves. With an even number of nodes, neither is a majority.
    Halves,
    /// Every node reaches a majority, but no two nodes reach the same one.
    Ring,
    /// Separates two halves, except for one node that reaches both.
    Bridge,
    /// Isolates the leader.
    Leader,
    /// Isolates the node on which the event of `after` has happened.
    There,
    /// Cuts each link between two nodes with probability 1/2.
    Random,
    /// A random node can send but not receive.
    OneWay,
    /// Cuts the link between two nodes.
    Link,
    /// Separates the sides listed in `groups`, or a single one from all other nodes.
    Groups,
}

impl Partition {
    pub fn of(shape: Shape) -> Self {
        Self {
            shape,
            groups: Vec::new(),
            one_way: false,
            grudge: Grudge::new(),
        }
    }

    fn choose_grudge(&self, view: &View, rng: &mut dyn Rng) -> Result<Grudge, NemesisError> {
        let mut nodes = view.candidates.as_ref().unwrap_or(&view.nodes).clone();
        nodes.shuffle(rng);
        let count = nodes.len();
        if count < 2 {
            return Err(NemesisError::TooFew { nodes: count });
        }
        let split = |at: usize| [nodes[..at].to_vec(), nodes[at..].to_vec()];
        let isolate = |node: &str| nodes.iter().cloned().partition(|name| name == node).into();
        let mut sides = match self.shape {
            Shape::One | Shape::OneWay => split(1),
            Shape::Minority => split(rng.random_range(1..=((count - 1) / 2).max(1))),
            // The minority is the first side, which receives nothing if the partition is one-way.
            Shape::Majority => split(count - quorum(count).min(count - 1)),
            Shape::Halves => split(count / 2),
            Shape::Leader => isolate(view.leader()?),
            Shape::There => isolate(view.there()?),
            Shape::Link if self.groups.is_empty() => {
                [vec![nodes[0].clone()], vec![nodes[1].clone()]]
            }
            Shape::Link | Shape::Groups => return self.by_name(view),
            Shape::Ring => return Ok(ring(&nodes)),
            Shape::Bridge => return Ok(bridge(&nodes)),
            Shape::Random => return Ok(random(&nodes, rng)),
        };
        if self.shape != Shape::Link {
            // The nodes of other groups stay with the majority.
            let outsiders = view.nodes.iter().filter(|it| !nodes.contains(it));
            sides[1].extend(outsiders.cloned());
        }
        let one_way = self.one_way || self.shape == Shape::OneWay;
        Ok(between(&sides, one_way))
    }

    fn by_name(&self, view: &View) -> Result<Grudge, NemesisError> {
        let mut groups: Vec<_> = self.groups.iter().map(|names| view.expand(names)).collect();
        if let [side] = &groups[..] {
            let others = view.nodes.iter().filter(|node| !side.contains(node));
            groups.push(others.cloned().collect());
        }
        view.addresses_of(groups.iter().flatten())?;
        Ok(between(&groups, self.one_way))
    }
}

impl FaultKind for Partition {
    fn shorthand() -> Option<&'static str> {
        Some("shape")
    }

    fn expand_word(word: &str) -> Option<serde_json::Map<String, serde_json::Value>> {
        // Any other word may be a misspelt shape, and gets the error that lists them.
        let is_node =
            word.contains(|character: char| character.is_ascii_digit()) || word.starts_with("the-");
        let options = serde_json::json!({"shape": "groups", "groups": [[word]]});
        options.as_object().filter(|_| is_node).cloned()
    }

    fn works_when_frozen(&self) -> bool {
        true
    }

    fn names(&self) -> Vec<String> {
        self.groups.concat()
    }

    fn targets_leader(&self) -> bool {
        self.shape == Shape::Leader
    }

    fn targets_there(&self) -> bool {
        self.shape == Shape::There
    }

    fn check_options(&self) -> Result<(), String> {
        match (self.shape, self.groups.len()) {
            (Shape::Groups, 0) if self.grudge.is_empty() => {
                Err("`groups` needs its sides, such as `groups: [[n1, n2], [n3]]`".into())
            }
            (Shape::Link, 1 | 3..) => {
                Err("`link` needs two ends, such as `groups: [[n1], [n2]]`".into())
            }
            _ => Ok(()),
        }
    }

    fn nodes_min(&self) -> usize {
        match self.shape {
            Shape::Ring => 4,
            Shape::Bridge => 3,
            _ => 2,
        }
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let grudge = if self.grudge.is_empty() {
            self.choose_grudge(view, rng)?
        } else {
            self.grudge.clone()
        };
        if grudge.is_empty() {
            return Err(NemesisError::TooFew {
                nodes: view.nodes.len(),
            });
        }
        let plan = Plan::on_each(grudge.keys().cloned().collect(), "", |node| {
            view.check_control(node)?;
            let from = view.addresses_for(node, &grudge[node])?;
            Ok(Action::Drop { from, share: 1.0 })
        })?;
        let is_named = matches!(self.shape, Shape::Groups | Shape::Link)
            && between(&self.groups, self.one_way) == grudge;
        if !self.needs_leader() && !is_named {
            self.grudge.clone_from(&grudge);
        }
        Ok(Plan {
            description: describe(&grudge),
            grudge,
            ..plan
        })
    }
}

/// Each side drops the packets of all others. If `one_way`, only the first side does.
fn between(sides: &[Vec<String>], one_way: bool) -> Grudge {
    let mut grudge = Grudge::new();
    for (at, side) in sides.iter().enumerate() {
        if one_way && at > 0 {
            break;
        }
        let others = || sides.iter().enumerate().filter(|(other, _)| *other != at);
        for node in side {
            let from = others().flat_map(|(_, side)| side.iter().cloned());
            grudge.entry(node.clone()).or_default().extend(from);
        }
    }
    grudge
}

/// Each node reaches only its nearest neighbours on the ring, as few as make a majority.
fn ring(nodes: &[String]) -> Grudge {
    let count = nodes.len();
    let reach = (count / 2).div_ceil(2);
    pairs(nodes, |one, other| {
        let apart = one.abs_diff(other);
        apart.min(count - apart) > reach
    })
}

/// The first node reaches all others, which are divided into two halves.
fn bridge(nodes: &[String]) -> Grudge {
    let middle = nodes.len().div_ceil(2);
    pairs(nodes, |one, other| {
        one > 0 && other > 0 && (one < middle) != (other < middle)
    })
}

/// Cuts each link with probability 1/2, and at least one.
fn random(nodes: &[String], rng: &mut dyn Rng) -> Grudge {
    let count = nodes.len();
    let links: Vec<(usize, usize)> = (0..count)
        .flat_map(|one| (one + 1..count).map(move |other| (one, other)))
        .collect();
    let mut cut: BTreeSet<_> = links.iter().filter(|_| rng.random_bool(0.5)).collect();
    if cut.is_empty() {
        cut.insert(&links[rng.random_range(0..links.len())]);
    }
    pairs(nodes, |one, other| {
        cut.contains(&(one.min(other), one.max(other)))
    })
}

/// The grudge that cuts each link for which `cut` is true. `cut` takes two positions in `nodes` and
/// must be symmetric.
fn pairs(nodes: &[String], cut: impl Fn(usize, usize) -> bool) -> Grudge {
    let mut grudge = Grudge::new();
    for (at, node) in nodes.iter().enumerate() {
        for other in (0..nodes.len()).filter(|other| *other != at && cut(at, *other)) {
            let from = grudge.entry(node.clone()).or_default();
            from.insert(nodes[other].clone());
        }
    }
    grudge
}

/// Describes a grudge by its sides (`n1 n2 | n3`), or else by each node's grudge.
fn describe(grudge: &Grudge) -> String {
    let names = |nodes: &BTreeSet<String>| join(nodes, " ");
    let mut alike: BTreeMap<&BTreeSet<String>, BTreeSet<String>> = BTreeMap::new();
    for (node, from) in grudge {
        alike.entry(from).or_default().insert(node.clone());
    }
    let is_side = |(from, nodes): (&&BTreeSet<String>, &BTreeSet<String>)| {
        from.union(nodes).eq(grudge.keys())
    };
    if alike.iter().all(is_side) {
        let sides: Vec<String> = alike.values().map(names).collect();
        return join(&sides, " | ");
    }
    let each = alike
        .iter()
        .map(|(from, nodes)| format!("{} not receiving from {}", names(nodes), names(from)));
    each.collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::faults::options;

    fn view(nodes: usize) -> View {
        let names: Vec<String> = (1..=nodes).map(|id| format!("n{id}")).collect();
        let mut view = View::of(&names.iter().map(String::as_str).collect::<Vec<_>>());
        view.leader = Some("n1".into());
        view
    }

    fn plan(mut partition: Partition, nodes: usize, seed: u64) -> Result<Plan, NemesisError> {
        partition.plan(&view(nodes), &mut ChaCha8Rng::seed_from_u64(seed))
    }

    fn grudge(shape: Shape, nodes: usize, seed: u64) -> Grudge {
        plan(Partition::of(shape), nodes, seed).unwrap().grudge
    }

    /// The number of nodes, including itself, from which a node receives packets.
    fn heard(grudge: &Grudge, node: &str, nodes: usize) -> usize {
        nodes - grudge.get(node).map_or(0, BTreeSet::len)
    }

    proptest! {
        #[test]
        fn in_a_ring_every_node_reaches_a_different_majority(nodes in 4_usize..12, seed: u64) {
            let grudge = grudge(Shape::Ring, nodes, seed);
            let mut seen = BTreeSet::new();
            for node in view(nodes).nodes {
                let heard = heard(&grudge, &node, nodes);
                prop_assert!(heard > nodes / 2 && heard < nodes, "{node} hears {heard}");
                seen.insert(grudge[&node].clone());
            }
            prop_assert_eq!(seen.len(), nodes, "two nodes reach the same majority");
        }

        #[test]
        fn one_side_keeps_a_majority(nodes in 3_usize..12, seed: u64) {
            for shape in [Shape::Majority, Shape::Minority] {
                let grudge = grudge(shape, nodes, seed);
                let whole = view(nodes).nodes.iter().filter(|node| heard(&grudge, node, nodes) > nodes / 2).count();
                prop_assert!(whole > nodes / 2);
                prop_assert!(whole < nodes);
            }
        }

        #[test]
        fn partitions_are_symmetric_unless_one_way(nodes in 3_usize..9, seed: u64) {
            for shape in [Shape::One, Shape::Halves, Shape::Bridge, Shape::Leader, Shape::Random, Shape::Link] {
                let grudge = grudge(shape, nodes, seed);
                for (node, from) in &grudge {
                    for other in from {
                        prop_assert!(grudge[other].contains(node), "{shape:?}: {grudge:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn every_shape_needs_exactly_its_minimum_number_of_nodes() {
        for shape in [
            Shape::One,
            Shape::Minority,
            Shape::Majority,
            Shape::Halves,
            Shape::Ring,
            Shape::Bridge,
            Shape::Leader,
            Shape::Random,
            Shape::OneWay,
            Shape::Link,
        ] {
            let least = Partition::of(shape).nodes_min();
            let plan = |nodes| plan(Partition::of(shape), nodes, 1);
            assert!(plan(least).is_ok(), "{shape:?} with {least}");
            let too_few = matches!(plan(least - 1), Err(NemesisError::TooFew { .. }));
            assert!(too_few, "{shape:?}");
        }
    }

    #[test]
    fn shapes_cut_the_right_links() {
        assert_eq!(grudge(Shape::Leader, 3, 1)["n1"].len(), 2);
        assert_eq!(grudge(Shape::OneWay, 5, 1).len(), 1);
        assert_eq!(grudge(Shape::Link, 5, 1).len(), 2);
        let bridge = grudge(Shape::Bridge, 5, 1);
        assert_eq!(bridge.len(), 4, "one node of five reaches all others");
        assert!(!grudge(Shape::Random, 4, 1).is_empty());
        let halves = grudge(Shape::Halves, 4, 1);
        assert!(halves.keys().all(|node| heard(&halves, node, 4) == 2));
    }

    #[test]
    fn a_partition_is_a_shape_or_a_map() {
        let read = |text| options::<Partition, _>(&mut serde_json::Deserializer::from_str(text));
        assert_eq!(read("\"ring\"").unwrap(), Partition::of(Shape::Ring));
        let groups =
            read(r#"{"shape":"groups","groups":[["n1"],["n2","n3"]],"one-way":true}"#).unwrap();
        let grudge = plan(groups, 3, 0).unwrap().grudge;
        assert_eq!(
            serde_json::to_string(&grudge).unwrap(),
            r#"{"n1":["n2","n3"]}"#
        );
        assert!(
            read("\"circle\"")
                .unwrap_err()
                .to_string()
                .contains("`ring`")
        );
        let apart = plan(read("\"n2\"").unwrap(), 3, 0).unwrap().grudge;
        assert_eq!(
            serde_json::to_string(&apart).unwrap(),
            r#"{"n1":["n2"],"n2":["n1","n3"],"n3":["n2"]}"#
        );
        assert!(read("\"groups\"").unwrap().check_options().is_err());
        assert!(read(r#"{"shape":"one","oneway":true}"#).is_err());
    }

    #[test]
    fn a_grudge_is_described_by_its_sides() {
        let sides = [vec!["n1".into(), "n2".into()], vec!["n3".into()]];
        assert_eq!(describe(&between(&sides, false)), "n1 n2 | n3");
        assert_eq!(
            describe(&between(&sides, true)),
            "n1 n2 not receiving from n3"
        );
    }
}
