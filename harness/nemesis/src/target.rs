//! The target of a fault: a word such as `minority`, or the names of nodes, possibly within a role.

use std::fmt;

use ordeal_system::{Services, System, quorum};
use ordeal_yaml::scalar;
use rand::Rng;
use rand::seq::IndexedRandom;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{self, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer};

use super::{NemesisError, View};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Target {
    /// A random node.
    #[default]
    One,
    /// The largest possible minority, chosen at random.
    Minority,
    /// The smallest possible majority, chosen at random.
    Majority,
    /// All voters.
    All,
    /// The leader, or a random one if several groups have one each.
    Leader,
    /// The leaders of all groups.
    Leaders,
    /// All voters that lead no group.
    Followers,
    /// All members without a vote.
    Learners,
    /// The node on which the event of `after` has happened.
    There,
    Names(Vec<String>),
    /// Some of the nodes that have a role.
    Role(Box<RoleTarget>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RoleTarget {
    role: String,
    #[serde(default)]
    nodes: Target,
}

impl Target {
    pub const WORDS: [&str; 9] = [
        "one",
        "minority",
        "majority",
        "all",
        "leader",
        "leaders",
        "followers",
        "learners",
        "there",
    ];

    pub(super) fn all() -> Self {
        Self::All
    }

    pub fn node(name: &str) -> Self {
        Self::Names(vec![name.to_owned()])
    }

    /// Parses a target. A word that is not in [`Self::WORDS`] is taken as the name of a node.
    pub(super) fn of_word(word: &str) -> Self {
        match word {
            "one" => Self::One,
            "minority" => Self::Minority,
            "majority" => Self::Majority,
            "all" => Self::All,
            "leader" => Self::Leader,
            "leaders" => Self::Leaders,
            "followers" => Self::Followers,
            "learners" => Self::Learners,
            "there" => Self::There,
            name => Self::node(name),
        }
    }

    pub fn role(&self) -> Option<&str> {
        match self {
            Self::Role(target) => Some(&target.role),
            _ => None,
        }
    }

    /// The target without its role.
    pub fn nodes(&self) -> &Target {
        match self {
            Self::Role(target) => &target.nodes,
            other => other,
        }
    }

    /// The reason why the target's role never has such nodes in a system, if there is one.
    pub fn obstacle(&self, system: &System) -> Option<String> {
        let role = self
            .role()
            .filter(|_| system.services != Services::Awaited)?;
        let (count, needed) = match system.nodes_of(role) {
            Ok(nodes) => (nodes.len(), self.nodes().nodes_min()),
            Err(why) => return Some(why),
        };
        let names = self.names();
        let mut nodes = names.iter().filter_map(|name| system.node(name));
        if let Some(node) = nodes.find(|node| !node.has_role(role)) {
            return Some(format!("{} does not have the role `{role}`", node.name));
        }
        (count < needed).then(|| {
            format!("this target needs at least {needed} nodes with the role `{role}`, and there are {count}")
        })
    }

    /// The nodes that the target mentions by name.
    pub fn names(&self) -> Vec<String> {
        match self.nodes() {
            Self::Names(names) => names.clone(),
            _ => Vec::new(),
        }
    }

    pub fn is_random(&self) -> bool {
        matches!(self.nodes(), Self::One | Self::Minority | Self::Majority)
    }

    pub fn needs_leader(&self) -> bool {
        matches!(self.nodes(), Self::Leader | Self::Leaders | Self::Followers)
    }

    /// The smallest cluster in which the target has a node.
    pub(super) fn nodes_min(&self) -> usize {
        match self {
            Self::Minority => 3,
            Self::Followers => 2,
            _ => 1,
        }
    }

    /// Chooses the nodes, and replaces a random choice by its result.
    pub(super) fn resolve(
        &mut self,
        view: &View,
        rng: &mut dyn Rng,
    ) -> Result<Vec<String>, NemesisError> {
        let chosen = self.choose(view, rng)?;
        if !self.needs_leader() {
            let nodes = match self {
                Self::Role(target) => &mut target.nodes,
                other => other,
            };
            *nodes = Self::Names(chosen.clone());
        }
        Ok(chosen)
    }

    /// Chooses the nodes.
    ///
    /// Random choices skip nodes that another fault has stopped. Those nodes count towards a
    /// `minority`, so that several faults together never stop a majority by accident.
    pub(super) fn choose(
        &self,
        view: &View,
        rng: &mut dyn Rng,
    ) -> Result<Vec<String>, NemesisError> {
        let voters = view.voters();
        let all = voters.len();
        let up = voters.into_iter().filter(|node| !view.down.contains(*node));
        let up: Vec<String> = up.cloned().collect();
        let minority = up.len().saturating_sub(quorum(all));
        let some = |count: usize, rng: &mut _| up.sample(rng, count).cloned().collect();
        let mut chosen: Vec<String> = match self {
            Self::One => some(1, rng),
            Self::Minority => some(minority, rng),
            Self::Majority => some(quorum(all), rng),
            Self::All => up,
            Self::Leader => vec![view.leader()?.to_owned()],
            Self::Leaders => {
                view.leader()?;
                view.leaders.clone()
            }
            Self::Followers => {
                view.leader()?;
                let follows = |name: &String| !view.leaders.contains(name);
                up.into_iter().filter(follows).collect()
            }
            Self::Learners => view.learners(),
            Self::There => vec![view.there()?.to_owned()],
            Self::Names(names) => view.expand(names),
            Self::Role(target) => {
                let view = view.among_role(&target.role)?;
                let mut chosen = target.nodes.choose(&view, rng)?;
                chosen.retain(|node| view.voters().contains(&node));
                chosen
            }
        };
        for name in &chosen {
            view.check_name(name)?;
        }
        if chosen.is_empty() {
            return Err(NemesisError::NoTarget(self.to_string()));
        }
        chosen.sort_by_key(|name| view.nodes.iter().position(|node| node == name));
        chosen.dedup();
        Ok(chosen)
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::One => "one",
            Self::Minority => "minority",
            Self::Majority => "majority",
            Self::All => "all",
            Self::Leader => "leader",
            Self::Leaders => "leaders",
            Self::Followers => "followers",
            Self::Learners => "learners",
            Self::There => "there",
            Self::Role(it) => return write!(f, "{} of the role {}", it.nodes, it.role),
            Self::Names(names) => return f.write_str(&names.join(" ")),
        })
    }
}

impl Serialize for Target {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Names(names) => names.serialize(serializer),
            Self::Role(target) => target.serialize(serializer),
            other => other.to_string().serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Target {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TargetVisitor)
    }
}

struct TargetVisitor;

impl<'de> Visitor<'de> for TargetVisitor {
    type Value = Target;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "one of {}, the name of a node, a list of names, or {{role: NAME, nodes: one}}",
            Target::WORDS.join(", ")
        )
    }

    fn visit_str<E: de::Error>(self, word: &str) -> Result<Target, E> {
        let names: Vec<String> = scalar::items(word).map(str::to_owned).collect();
        match &names[..] {
            [] => Err(E::invalid_value(de::Unexpected::Str(word), &self)),
            [word] => Ok(Target::of_word(word)),
            _ => Ok(Target::Names(names)),
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, names: A) -> Result<Target, A::Error> {
        let all = Vec::deserialize(de::value::SeqAccessDeserializer::new(names))?;
        if all.is_empty() {
            return Err(de::Error::invalid_length(0, &self));
        }
        Ok(Target::Names(all))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Target, A::Error> {
        let target = RoleTarget::deserialize(de::value::MapAccessDeserializer::new(map))?;
        if target.nodes.role().is_some() {
            return Err(de::Error::custom("a target can have only one role"));
        }
        Ok(Target::Role(Box::new(target)))
    }
}

impl JsonSchema for Target {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Target".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let mut forms = vec![
            json_schema!({"enum": Self::WORDS}),
            json_schema!({"type": "string"}),
            json_schema!({"type": "array", "items": {"type": "string"}, "minItems": 1}),
        ];
        let of_role = json_schema!({
            "type": "object",
            "properties": {"role": {"type": "string"}, "nodes": {"anyOf": forms}},
            "required": ["role"],
            "additionalProperties": false,
        });
        forms.push(of_role);
        json_schema!({
            "description": "The target nodes: a word, a name, a list of names, or some nodes of a role.",
            "anyOf": forms,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn choose(word: &str, down: &[&str]) -> Result<Vec<String>, NemesisError> {
        let mut view = View::of(&["n1", "n2", "n3", "n4", "n5"]);
        view.leader = Some("n3".into());
        view.leaders = vec!["n3".into(), "n5".into()];
        view.down = down.iter().map(ToString::to_string).collect();
        let target: Target = serde_json::from_value(word.into()).unwrap();
        target.choose(&view, &mut ChaCha8Rng::seed_from_u64(7))
    }

    #[test]
    fn words_choose_the_right_number_of_nodes() {
        let count = |word| choose(word, &[]).unwrap().len();
        assert_eq!(
            ["one", "minority", "majority", "all"].map(count),
            [1, 2, 3, 5]
        );
        assert_eq!(choose("leader", &[]).unwrap(), ["n3"]);
        assert_eq!(choose("leaders", &[]).unwrap(), ["n3", "n5"]);
        assert_eq!(choose("followers", &[]).unwrap(), ["n1", "n2", "n4"]);
        assert_eq!(choose("n4", &[]).unwrap(), ["n4"]);
    }

    #[test]
    fn stopped_nodes_count_towards_the_minority() {
        let chosen = choose("minority", &["n1"]).unwrap();
        assert_eq!(chosen.len(), 1);
        assert!(!chosen.contains(&"n1".to_owned()));
        assert!(matches!(
            choose("minority", &["n1", "n2"]),
            Err(NemesisError::NoTarget(_))
        ));
    }

    #[test]
    fn an_unknown_node_is_an_error() {
        assert!(matches!(
            choose("n9", &[]),
            Err(NemesisError::UnknownNode { .. })
        ));
    }

    #[test]
    fn the_seed_determines_the_choice() {
        let view = View::of(&["n1", "n2", "n3", "n4", "n5"]);
        let once = |seed| {
            Target::One
                .choose(&view, &mut ChaCha8Rng::seed_from_u64(seed))
                .unwrap()
        };
        assert_eq!(once(1), once(1));
        let all: BTreeSet<_> = (0..50).map(once).collect();
        assert_eq!(all.len(), 5);
    }

    #[test]
    fn a_target_survives_serialization() {
        for text in ["\"minority\"", "[\"n1\",\"n2\"]"] {
            let target: Target = serde_json::from_str(text).unwrap();
            assert_eq!(serde_json::to_string(&target).unwrap(), text);
        }
        assert!(serde_json::from_str::<Target>("[]").is_err());
        assert!(serde_json::from_str::<Target>("7").is_err());
    }
}
