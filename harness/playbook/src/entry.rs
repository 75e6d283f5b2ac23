//! An entry of `faults:`: a fault and its schedule.
//!
//! ```yaml
//! faults:
//!   - partition: {shape: majority}
//!     every: 10s ± 5s
//!     for: 5s
//! ```
//!
//! One key is the name of a fault, and the others are fields of [`When`]. serde's `flatten` would
//! lose the line numbers of errors, so deserialization is written by hand.

use std::fmt;

use ordeal_nemesis::{Fault, Target};
use ordeal_system::GroupRef;
use ordeal_yaml::scalar;
use ordeal_yaml::units::{JitteredSpan, Share, Span};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer, StrDeserializer};
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize};

use super::condition::Until;

#[derive(Debug, Clone, Serialize)]
pub struct FaultEntry {
    #[serde(flatten)]
    pub fault: Fault,
    #[serde(flatten)]
    pub when: When,
    /// True if the fault comes from a group such as `standard`. It is left out on systems that
    /// do not support it.
    #[serde(skip)]
    pub is_of_group: bool,
}

/// The schedule of a fault.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct When {
    /// Install the fault repeatedly, at this interval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every: Option<JitteredSpan>,
    /// Install the fault at these times, measured from the start of `time.during`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = or_one)]
    pub at: Vec<Span>,
    /// Heal the fault after this time.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<JitteredSpan>,
    /// Install the fault only with this probability each time it is due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chance: Option<Share>,
    /// Install the fault at most this many times in a run. With `from: recovery`: repeat it this often, with the
    /// entries that follow from it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub times: Option<u32>,
    /// When the fault is due, wait for this condition. The fault is skipped if it never holds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<Until>,
    /// Heal the fault as soon as this condition holds, and at the latest after `for`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Until>,
    /// The nodes on which an event of `after` or `until` counts. Defaults to all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub watch: Option<Target>,
    /// In a sharded system: the group among whose nodes the targets are chosen, and that the conditions are about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupRef>,
    /// Give the fault a single turn, which begins at this moment and not with `time.during`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<Cue>,
    /// With `from` and `after`: skip the turn if its event has not happened within this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub within: Option<Span>,
    /// With `from`: the clients pause during the fault, and read everything back before they go on.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub read_back: bool,
    /// With `from: recovery`: decide again which nodes `the-leader`, `the-follower` and `the-rest` are.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub recast: bool,
    /// With `until: {writes: N}`: the clients on this machine make those writes as fast as the system takes them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub hurry: bool,
}

/// The moment at which the single turn of a fault begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Cue {
    /// Before the daemons start for the first time. The fault waits for the call in its `after`.
    Start,
    /// When the entry before this one has struck.
    Previous,
    /// When `time.during` and the earlier entries are over, the system has recovered, and it has taken a write.
    Recovery,
    /// Just before the previous entry strikes, so that this one misses nothing that it causes.
    BeforePrevious,
    /// The same, just before the previous entry is healed.
    BeforeHeal,
}

impl Cue {
    /// True if it depends on an earlier entry. An *act* is an entry with all that follow from it.
    pub fn follows(self) -> bool {
        self == Cue::Previous || self.is_aside()
    }

    /// True if later entries pass over it when they refer to the previous one.
    pub fn is_aside(self) -> bool {
        matches!(self, Cue::BeforePrevious | Cue::BeforeHeal)
    }
}

impl FaultEntry {
    pub fn new(fault: Fault, when: When) -> FaultEntry {
        FaultEntry {
            fault,
            when,
            is_of_group: false,
        }
    }

    /// True if the daemon stays frozen from its `after` event until the fault is installed.
    pub fn freezes_at_event(&self) -> bool {
        let is_call = matches!(self.when.after, Some(Until::Call(_)));
        self.fault.works_when_frozen() && (is_call || self.fault.targets_there())
    }
}

/// Accepts a single item in place of a list.
fn or_one(schema: &mut Schema) {
    let list = std::mem::take(schema);
    let item = list.get("items").cloned();
    *schema = json_schema!({"anyOf": [item, list]});
}

impl When {
    pub const KEYS: [&str; 14] = [
        "every",
        "at",
        "for",
        "chance",
        "times",
        "after",
        "until",
        "watch",
        "group",
        "from",
        "within",
        "read_back",
        "recast",
        "hurry",
    ];

    /// A single occurrence of a fixed duration.
    pub fn once(at: Span, lasts: Span) -> When {
        When {
            at: vec![at],
            ..When::default().lasting(lasts)
        }
    }

    /// A single turn that begins at a cue.
    pub fn cued(cue: Cue) -> When {
        When {
            from: Some(cue),
            ..When::default()
        }
    }

    /// A single turn that begins when the system has recovered.
    pub fn after_recovery() -> When {
        When::cued(Cue::Recovery)
    }

    /// A single turn that begins some time after the previous entry has struck.
    pub fn after_previous(delay: Span) -> When {
        When {
            at: vec![delay],
            ..When::cued(Cue::Previous)
        }
    }

    /// Sets `for`, without jitter.
    #[must_use]
    pub fn lasting(mut self, mean: Span) -> When {
        let jitter = Span::default();
        self.lasts = Some(JitteredSpan { mean, jitter });
        self
    }

    pub fn follows(&self) -> bool {
        self.from.is_some_and(Cue::follows)
    }

    /// The event on a node for which the fault waits, if there is one.
    pub fn event(&self) -> Option<&Until> {
        self.after.as_ref().filter(|it| it.is_event())
    }

    /// The conditions with their keys.
    pub fn conditions(&self) -> impl Iterator<Item = (&'static str, &Until)> {
        let (after, until) = (self.after.as_ref(), self.until.as_ref());
        let both = [("after", after), ("until", until)];
        both.into_iter().filter_map(|(key, it)| Some((key, it?)))
    }

    /// Reads the value of one of [`Self::KEYS`] from a map.
    pub(super) fn read_field<'de, A: MapAccess<'de>>(
        &mut self,
        key: &str,
        map: &mut A,
    ) -> Result<(), A::Error> {
        match key {
            "every" => self.every = Some(map.next_value()?),
            "at" => self.at = map.next_value::<OneOrMany>()?.0,
            "for" => self.lasts = Some(map.next_value()?),
            "chance" => self.chance = Some(map.next_value()?),
            "times" => self.times = Some(map.next_value()?),
            "after" => self.after = Some(map.next_value()?),
            "until" => self.until = Some(map.next_value()?),
            "watch" => self.watch = Some(map.next_value()?),
            "group" => self.group = Some(map.next_value()?),
            "from" => self.from = Some(map.next_value()?),
            "within" => self.within = Some(map.next_value()?),
            "read_back" => self.read_back = map.next_value()?,
            "recast" => self.recast = map.next_value()?,
            "hurry" => self.hurry = map.next_value()?,
            _ => unreachable!("the caller checks the key"),
        }
        Ok(())
    }
}

impl<'de> Deserialize<'de> for FaultEntry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Entry)
    }
}

struct Entry;

impl<'de> Visitor<'de> for Entry {
    type Value = FaultEntry;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a fault with its schedule, such as `kill: minority` and `every: 10s`")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<FaultEntry, A::Error> {
        let mut fault = None;
        let mut when = When::default();
        while let Some(key) = map.next_key_seed(CheckedKey(check_key))? {
            if When::KEYS.contains(&key.as_str()) {
                when.read_field(&key, &mut map)?;
            } else {
                read_fault(&key, &mut map, &mut fault)?;
            }
        }
        let fault = fault.ok_or_else(|| de::Error::custom("this entry names no fault"))?;
        Ok(FaultEntry::new(fault, when))
    }
}

/// Reads the options of the fault `key` from a map. `fault` must still be empty.
pub(super) fn read_fault<'de, A: MapAccess<'de>>(
    key: &str,
    map: &mut A,
    fault: &mut Option<Fault>,
) -> Result<(), A::Error> {
    if fault.is_some() {
        return Err(de::Error::custom(format!(
            "second fault `{key}` in one entry; start a new entry with `- `"
        )));
    }
    let entry = CurrentEntry {
        key: Some(key),
        map,
    };
    *fault = Some(Fault::deserialize(MapAccessDeserializer::new(entry))?);
    Ok(())
}

fn check_key(key: &str) -> Result<(), String> {
    let known = [Fault::KINDS, &When::KEYS[..]].concat();
    if known.contains(&key) {
        return Ok(());
    }
    let known = known.join("`, `");
    Err(format!("unknown fault `{key}`, expected one of `{known}`"))
}

/// Checks a key while it is being read, so that an error has the key's position.
pub(super) struct CheckedKey(pub(super) fn(&str) -> Result<(), String>);

impl<'de> DeserializeSeed<'de> for CheckedKey {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for CheckedKey {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key such as `every`")
    }

    fn visit_str<E: de::Error>(self, key: &str) -> Result<String, E> {
        (self.0)(key).map_err(E::custom)?;
        Ok(key.to_owned())
    }
}

/// `5s`, `5s, 12s` or `[5s, 12s]`.
struct OneOrMany(Vec<Span>);

impl<'de> Deserialize<'de> for OneOrMany {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Times;
        impl<'de> Visitor<'de> for Times {
            type Value = OneOrMany;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a duration such as `5s`, or a list of durations")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<OneOrMany, E> {
                let spans: Result<_, String> = scalar::items(text).map(str::parse).collect();
                spans.map(OneOrMany).map_err(E::custom)
            }

            fn visit_u64<E: de::Error>(self, number: u64) -> Result<OneOrMany, E> {
                self.visit_str(&number.to_string())
            }

            fn visit_seq<A: de::SeqAccess<'de>>(self, seq: A) -> Result<OneOrMany, A::Error> {
                Vec::deserialize(SeqAccessDeserializer::new(seq)).map(OneOrMany)
            }
        }
        deserializer.deserialize_any(Times)
    }
}

/// A map entry whose key has already been read.
struct CurrentEntry<'a, A> {
    key: Option<&'a str>,
    map: &'a mut A,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for CurrentEntry<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        let key = self.key.take().map(StrDeserializer::<A::Error>::new);
        key.map(|key| seed.deserialize(key)).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.map.next_value_seed(seed)
    }
}

impl JsonSchema for FaultEntry {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "FaultEntry".into()
    }

    /// The fields of [`When`], and one field for each fault.
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = When::json_schema(generator);
        let fault = Fault::json_schema(generator);
        for variant in fault.as_value()["oneOf"].as_array().into_iter().flatten() {
            for (kind, options) in variant["properties"].as_object().into_iter().flatten() {
                schema.ensure_object()["properties"][kind] = options.clone();
            }
        }
        schema
    }
}
