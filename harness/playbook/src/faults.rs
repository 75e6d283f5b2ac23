//! The value of `faults:`: a list of entries, a single entry, or the name of a group of faults.
//!
//! ```yaml
//! faults: standard
//! ```
//! ```yaml
//! faults: {use: partitions, every: 5s ± 2s, for: 2s}
//! ```

use std::collections::BTreeSet;
use std::fmt;
use std::ops::{Deref, DerefMut};

use ordeal_nemesis::Fault;
use ordeal_system::System;
use ordeal_system::injector::Layer;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{self, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;

use super::entry::{CheckedKey, Cue, FaultEntry, When, read_fault};

/// The default interval for each fault of a group. Every fault occurs in a run of half a minute.
const EVERY: &str = "6s ± 3s";

/// The default duration of each fault of a group.
const LASTS: &str = "3s ± 1s";

#[derive(Debug, Clone, Default)]
pub struct Faults(pub Vec<FaultEntry>);

impl Faults {
    /// The system as each `upgrade` changes it.
    pub fn upgrades(&self, system: &System) -> impl Iterator<Item = System> {
        self.iter().filter_map(|entry| match &entry.fault {
            Fault::Upgrade(upgrade) => system.with(&upgrade.with).ok(),
            _ => None,
        })
    }

    /// True if some follow a cue. These take a time of their own, in addition to the phases.
    pub fn are_open_ended(&self) -> bool {
        self.iter().any(|it| it.when.from.is_some())
    }

    /// The parts of the injector that the faults and their conditions need.
    pub fn layers(&self) -> BTreeSet<Layer> {
        let conditions = self.iter().flat_map(|entry| entry.when.conditions());
        let observers = conditions.filter_map(|(_, condition)| condition.layer());
        self.iter()
            .filter_map(|entry| entry.fault.layer())
            .chain(observers)
            .collect()
    }

    /// True if the clients must connect through the gate.
    pub fn disturb_clients(&self) -> bool {
        self.iter().any(|it| matches!(it.fault, Fault::Client(_)))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Keeps some entries, by their indexes. An entry with `from: previous` then follows an earlier one of its
    /// chain, or else begins when the system has recovered.
    pub fn keep(&mut self, is_kept: impl Fn(usize) -> bool) {
        let (mut can_follow, mut recast, mut times) = (false, false, None);
        for (at, mut entry) in std::mem::take(&mut self.0).into_iter().enumerate() {
            let when = &mut entry.when;
            recast |= when.recast;
            if !when.follows() {
                (can_follow, times) = (false, when.from.and(when.times));
            } else if !can_follow {
                (when.from, when.times) = (Some(Cue::Recovery), times);
            }
            if is_kept(at) {
                when.recast = when.from == Some(Cue::Recovery) && std::mem::take(&mut recast);
                can_follow = when.from.is_some();
                self.0.push(entry);
            }
        }
    }

    /// Adapts the faults to a system, and leaves out faults of groups that it does not support.
    pub fn fit(&mut self, system: &System) {
        let fit = |mut entry: FaultEntry| {
            entry.fault.fill_defaults(system);
            if !entry.is_of_group {
                return Some(entry);
            }
            let fault = entry.fault.fit(system)?;
            Some(FaultEntry { fault, ..entry })
        };
        self.0 = self.0.drain(..).filter_map(fit).collect();
    }
}

impl Deref for Faults {
    type Target = Vec<FaultEntry>;

    fn deref(&self) -> &Vec<FaultEntry> {
        &self.0
    }
}

impl DerefMut for Faults {
    fn deref_mut(&mut self) -> &mut Vec<FaultEntry> {
        &mut self.0
    }
}

/// A predefined group of faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Group {
    /// Crashes, pauses and partitions, as far as the number of nodes allows: every system should
    /// survive them.
    Standard,
    /// The crashes and pauses of `standard`.
    Crashes,
    /// The partitions of `standard`.
    Partitions,
}

impl Group {
    fn entries(self, when: &When) -> Vec<FaultEntry> {
        let when = When {
            every: when
                .every
                .or_else(|| when.at.is_empty().then(|| EVERY.parse().expect("spans"))),
            lasts: when.lasts.or_else(|| Some(LASTS.parse().expect("spans"))),
            ..when.clone()
        };
        let has = |fault: &Fault| match (self, fault) {
            (Group::Standard, _) => true,
            (Group::Partitions, fault) => matches!(fault, Fault::Partition(_)),
            (Group::Crashes, fault) => !matches!(fault, Fault::Partition(_)),
        };
        let faults = Fault::standard().into_iter().filter(has);
        faults
            .map(|fault| FaultEntry {
                fault,
                when: when.clone(),
                is_of_group: true,
            })
            .collect()
    }
}

/// A group with its schedule, as a playbook has it.
#[derive(Serialize)]
struct ScheduledGroup<'a> {
    #[serde(rename = "use")]
    group: Group,
    #[serde(flatten)]
    when: &'a When,
}

/// An unchanged group is written as a group: in a list, the system would have to support every
/// fault.
impl Serialize for Faults {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if let Some(FaultEntry { when, .. }) = self.first().filter(|it| it.is_of_group) {
            for group in [Group::Standard, Group::Crashes, Group::Partitions] {
                if json!(group.entries(when)) == json!(self.0) {
                    return ScheduledGroup { group, when }.serialize(serializer);
                }
            }
        }
        self.0.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Faults {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ListOrGroup)
    }
}

struct ListOrGroup;

impl<'de> Visitor<'de> for ListOrGroup {
    type Value = Faults;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of faults, or a group such as `standard`")
    }

    fn visit_str<E: de::Error>(self, name: &str) -> Result<Faults, E> {
        let group = Group::deserialize(de::value::StrDeserializer::new(name))?;
        Ok(Faults(group.entries(&When::default())))
    }

    fn visit_unit<E: de::Error>(self) -> Result<Faults, E> {
        Err(E::custom(
            "`faults:` is empty; write `faults: []` for a run without faults",
        ))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, seq: A) -> Result<Faults, A::Error> {
        Vec::deserialize(de::value::SeqAccessDeserializer::new(seq)).map(Faults)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Faults, A::Error> {
        let (mut group, mut fault) = (None, None);
        let mut when = When::default();
        while let Some(key) = map.next_key_seed(CheckedKey(check_group_key))? {
            if key == "use" {
                group = Some(map.next_value::<Group>()?);
            } else if Fault::KINDS.contains(&key.as_str()) {
                read_fault(&key, &mut map, &mut fault)?;
            } else {
                when.read_field(&key, &mut map)?;
            }
        }
        match (group, fault) {
            (Some(group), None) => Ok(Faults(group.entries(&when))),
            (None, Some(fault)) => Ok(Faults(vec![FaultEntry::new(fault, when)])),
            _ => Err(de::Error::custom(
                "expected either `use:` with a group of faults, or a list with `- ` before each fault",
            )),
        }
    }
}

fn check_group_key(key: &str) -> Result<(), String> {
    let known = [&["use"], &When::KEYS[..], Fault::KINDS].concat();
    if known.contains(&key) {
        return Ok(());
    }
    Err(format!(
        "unknown key `{key}`, expected one of `{}`",
        known.join("`, `")
    ))
}

impl JsonSchema for Faults {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Faults".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let entry = generator.subschema_for::<FaultEntry>();
        let group = generator.subschema_for::<Group>();
        let mut when = When::json_schema(generator);
        when.ensure_object()["properties"]["use"] = group.clone().into();
        json_schema!({"anyOf": [{"type": "array", "items": entry}, group, when]})
    }
}

#[cfg(test)]
mod tests {
    use super::Cue::{Previous, Recovery};
    use super::*;

    #[test]
    fn an_entry_never_comes_to_follow_one_of_another_chain() {
        let cues = |kept: &[usize]| {
            let all = [Recovery, Recovery, Previous, Previous]
                .map(|it| json!({"kill": "one", "from": it}));
            let mut faults: Faults = serde_json::from_value(json!(all)).unwrap();
            faults.keep(|at| kept.contains(&at));
            faults
                .iter()
                .filter_map(|it| it.when.from)
                .collect::<Vec<_>>()
        };
        assert_eq!(cues(&[0, 2, 3]), [Recovery, Recovery, Previous]);
        assert_eq!(cues(&[1, 3]), [Recovery, Previous]);
    }
}
