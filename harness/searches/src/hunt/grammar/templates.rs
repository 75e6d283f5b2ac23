//! The faults and situations of `grammar.yml`.

use std::collections::BTreeMap;

use anyhow::Result;
use ordeal_nemesis::{Fault, Shape, Target};
use ordeal_playbook::{Cast, scenes};
use ordeal_yaml::source::Source;
use rand::Rng;
use serde::Deserialize;
use serde_json::Value;

use super::moments::{Calls, Signs};
use super::shape;

#[derive(Deserialize)]
pub(super) struct Templates {
    pub(super) faults: Vec<Template>,
    pub(super) chore: Template,
    pub(super) situations: Vec<Situation>,
    pub(super) calls: Calls,
    pub(super) rate: Value,
    pub(super) workloads: BTreeMap<String, Value>,
}

impl Templates {
    pub(super) fn standard() -> Templates {
        let (file, text) = ("grammar.yml".into(), include_str!("grammar.yml").into());
        let mut templates: Templates = Source { file, text }.parse().expect("a valid grammar");
        let mut signs = scenes::standard_signs();
        for situation in &mut templates.situations {
            situation.log = signs.remove(&situation.name);
        }
        templates
    }
}

/// A fault with random options.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Template {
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
    Background,
    Error,
    /// An error after which the system needs a restart. Nothing overlaps with it.
    Fatal,
    Step,
    Burst,
    Blind,
    Late,
    Distant,
    Sluggish,
    Narrow,
    Bulk,
    Filling,
    /// From `promises.faults`. It keeps its target, and nothing overlaps with it.
    Own,
}

impl Role {
    /// These are no faults by themselves. Each makes another one worse, in an act of its own.
    pub(super) const TRAFFIC: [Role; 8] = [
        Role::Burst,
        Role::Blind,
        Role::Late,
        Role::Distant,
        Role::Sluggish,
        Role::Narrow,
        Role::Bulk,
        Role::Filling,
    ];
}

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Situation {
    pub name: String,
    pub(super) after: Cause,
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

/// What brings a situation about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Cause {
    Nothing,
    Start,
    Crash,
    /// A node has missed what the others did.
    Absence,
    AbsentLeader,
}

impl Template {
    pub(super) fn new(role: Role, fault: Value) -> Template {
        Template {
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
    pub(super) fn steps(&self) -> impl Iterator<Item = Template> {
        let undo = self.undo.iter().cloned();
        std::iter::once(self.clone()).chain(undo.map(|fault| Template::new(Role::Step, fault)))
    }

    /// Draws the fault on some of a cluster's `nodes`. In the template, `n1`, `n2`, … stand for these.
    pub(super) fn on(
        &self,
        target: &Target,
        nodes: &[String],
        random: &mut impl Rng,
    ) -> Result<Fault> {
        let mut on = serde_json::to_value(target)?;
        // A partition has shapes in place of targets.
        if self.kind() == "partition" && self.role == Role::Absence {
            let named = target.names();
            let others: Vec<&String> = nodes.iter().filter(|it| !named.contains(it)).collect();
            let is_part = |name: &String| Cast::PARTS.contains(&name.as_str());
            on = match target {
                // Which nodes are the others is only known during the run. A single group is cut off from them.
                Target::Names(_) if named.iter().any(is_part) => serde_json::to_value([&named])?,
                Target::Names(_) if !others.is_empty() => serde_json::to_value((&named, others))?,
                Target::Leader => return Ok(Fault::partition(Shape::Leader)),
                Target::There => return Ok(Fault::partition(Shape::There)),
                Target::One => return Ok(Fault::partition(Shape::One)),
                Target::Majority | Target::Followers => return Ok(Fault::partition(Shape::Halves)),
                _ => return Ok(Fault::partition(Shape::Random)),
            };
        }
        let mut replacements = vec![("NODES".to_owned(), on)];
        for (number, name) in (1..).zip(nodes) {
            replacements.push((format!("n{number}"), name.as_str().into()));
        }
        let drawn = shape::draw(&self.fault, random);
        shape::convert(&shape::with(&drawn, &replacements))
    }
}
