//! The faults and situations of `grammar.yml`.

use std::collections::BTreeMap;

use ordeal_playbook::scenes;
use ordeal_yaml::source::Source;
use rand::Rng;
use serde::Deserialize;
use serde_json::{Value, json};

use super::moments::{Calls, Signs};
use super::shape;

#[derive(Deserialize)]
pub(super) struct Words {
    pub(super) faults: Vec<Word>,
    pub(super) situations: Vec<Situation>,
    pub(super) calls: Calls,
    pub(super) rate: Value,
    pub(super) workloads: BTreeMap<String, Value>,
}

impl Words {
    pub(super) fn standard() -> Words {
        let (file, text) = ("grammar.yml".into(), include_str!("grammar.yml").into());
        let mut words: Words = Source { file, text }.parse().expect("a valid grammar");
        let mut signs = scenes::standard_signs();
        for situation in &mut words.situations {
            situation.log = signs.remove(&situation.name);
        }
        words
    }
}

/// A fault with random options.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Word {
    pub(super) role: Role,
    pub(super) weight: f64,
    pub(super) fault: Value,
    /// The steps that must follow it, in their order.
    #[serde(default)]
    pub(super) undo: Vec<Value>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Role {
    Crash,
    Absence,
    Strain,
    Weather,
    Error,
    /// An error after which the system needs a restart. Nothing overlaps with it.
    Fatal,
    Step,
    /// From `promises.faults`. It keeps its target, and nothing overlaps with it.
    Own,
}

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Situation {
    pub name: String,
    pub(super) after: Prelude,
    /// A regular expression for the lines that show it.
    pub log: Option<String>,
    /// The shape of a pattern for the files that are written in it.
    pub(super) files: Option<Value>,
    /// How much more often than others it is aimed at.
    pub(super) worth: Option<f64>,
}

impl Situation {
    pub(super) fn signs(&self) -> Signs<'_> {
        Signs {
            log: self.log.as_deref(),
            files: self.files.as_ref(),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Prelude {
    Nothing,
    Start,
    Crash,
    /// A node has missed what the others did.
    Absence,
    AbsentLeader,
}

impl Word {
    pub(super) fn new(role: Role, fault: Value) -> Word {
        Word {
            role,
            weight: 3.0,
            fault,
            undo: Vec::new(),
        }
    }

    pub(super) fn kind(&self) -> &str {
        let keys = self.fault.as_object().and_then(|it| it.keys().next());
        keys.map_or("", String::as_str)
    }

    /// The fault itself, and then the steps of `undo`.
    pub(super) fn steps(&self) -> impl Iterator<Item = Word> {
        let undo = self.undo.iter().cloned();
        std::iter::once(self.clone()).chain(undo.map(|fault| Word::new(Role::Step, fault)))
    }

    /// The fault on some nodes of a cluster.
    pub(super) fn on(&self, target: &Value, nodes: usize, random: &mut impl Rng) -> Value {
        if self.kind() != "partition" || self.role != Role::Absence {
            return shape::with(&shape::draw(&self.fault, random), "NODES", target);
        }
        // A partition has shapes in place of targets.
        let named = target.as_array().cloned().unwrap_or_default();
        let others = (1..=nodes).map(|it| json!(format!("n{it}")));
        let others: Vec<Value> = others.filter(|it| !named.contains(it)).collect();
        match target.as_str() {
            Some("leader" | "there" | "one") => json!({"partition": target}),
            Some("majority" | "followers") => json!({"partition": "halves"}),
            None if !others.is_empty() => {
                shape::with(&self.fault, "NODES", &json!([named, others]))
            }
            _ => json!({"partition": "random"}),
        }
    }
}
