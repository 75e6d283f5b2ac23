//! Scenes: situations, each with ways to bring it about. `scenes.yml` has those of every system.

use std::collections::BTreeMap;

use ordeal_system::{Join, Scene, System};
use ordeal_yaml::source::{Source, YamlError};
use serde_json::{Map, Value, json};

use super::Playbook;
use super::cast::Cast;
use super::entry::{Cue, FaultEntry};
use super::load::Loaded;

/// The faults that bring a scene about.
#[derive(Debug, Clone)]
pub struct Way {
    pub entries: Vec<FaultEntry>,
    /// The index of the entry at which the steps of the scene begin.
    pub anchor: usize,
    /// The cue of a fault that follows that entry, and waits for a step.
    pub cue: Cue,
}

/// A scene that a playbook names.
#[derive(Debug, Clone)]
pub struct Staged {
    pub name: String,
    pub scene: Scene,
    pub way: Way,
    /// The index of its first entry among the playbook's faults.
    pub first: usize,
}

impl Way {
    pub fn has_upgrade(&self) -> bool {
        self.entries.iter().any(|it| it.fault.kind() == "upgrade")
    }

    pub fn has_damage(&self) -> bool {
        self.entries.iter().any(|it| it.fault.kind() == "damage")
    }

    /// True if it needs a node that is no founder.
    pub fn has_spare(&self) -> bool {
        self.entries
            .iter()
            .any(|it| Cast::names_any(it, &[Cast::SPARE]))
    }

    /// A system without learners can only add a node as a voter.
    fn parse(written: &[Map<String, Value>], has_learners: bool) -> Result<Way, String> {
        let (mut entries, mut marks) = (Vec::new(), Vec::new());
        for (at, mut keys) in written.iter().cloned().enumerate() {
            marks.extend(keys.remove("steps").map(|it| (at, it)));
            if let Some(Value::Object(change)) = keys
                .get_mut("membership")
                .filter(|it| !has_learners && (it["do"] == "add" || it["do"] == "replace"))
            {
                change.entry("join").or_insert("vote-at-once".into());
            }
            let mut entry: FaultEntry =
                serde_json::from_value(keys.into()).map_err(|it| it.to_string())?;
            entry.when.from.get_or_insert(if at == 0 {
                Cue::Recovery
            } else {
                Cue::Previous
            });
            entry.when.recast =
                at == 0 || (entry.when.recast && entry.when.from == Some(Cue::Recovery));
            entries.push(entry);
        }
        let (anchor, cue) = match &marks[..] {
            [(at, word)] if word == "start" => (*at, Cue::BeforePrevious),
            [(at, word)] if word == "heal" => (*at, Cue::BeforeHeal),
            _ => return Err("expected one entry with `steps: start` or `steps: heal`".into()),
        };
        Ok(Way {
            entries,
            anchor,
            cue,
        })
    }
}

/// For each standard situation, the regular expression of its log lines.
pub fn standard_signs() -> BTreeMap<String, String> {
    let (file, text) = (
        "situations.yml".into(),
        include_str!("situations.yml").into(),
    );
    Source { file, text }.parse().expect("valid situations")
}

/// In a sharded system, work such as a migration involves several groups, so each kind has a scene. A chore is struck at
/// its steps. A group loses its leader during each promised fault of the system's own.
fn of_chores(system: &System) -> impl Iterator<Item = (String, Scene)> {
    let definition = &system.definition;
    let chores = definition.chores.keys().map(|name| {
        let chore = json!({"chore": {"name": name, "on": Cast::LEADER}, "steps": "start"});
        (format!("chore-{name}"), json!([chore]))
    });
    let promised = definition.promises.faults.iter();
    let names = promised.filter_map(|it| it["command"].as_str().or(it["command"]["name"].as_str()));
    let faults = names.map(|name| {
        let way = json!([
            {"command": {"name": name, "on": Cast::LEADER}, "for": "12s"},
            {"kill": Cast::LEADER, "at": "500ms", "until": "new-leader", "for": "10s", "steps": "start"},
        ]);
        (format!("election-during-{name}"), way)
    });
    let ways = chores.chain(faults).filter(|_| definition.is_sharded());
    ways.map(|(name, way)| {
        let scene = json!({"parts": [Cast::LEADER, Cast::FOLLOWER], "worth": 2, "ways": [way]});
        (name, serde_json::from_value(scene).expect("a valid scene"))
    })
}

/// The standard scenes and those of a system, by name.
pub fn all(system: &System) -> Result<BTreeMap<String, (Scene, Vec<Way>)>, YamlError> {
    let (file, text) = ("scenes.yml".into(), include_str!("scenes.yml").into());
    let mut scenes: BTreeMap<String, Scene> = Source { file, text }.parse()?;
    scenes.extend(of_chores(system));
    scenes.extend(system.definition.promises.scenes.clone());
    let has_learners = system
        .definition
        .members
        .iter()
        .all(|it| it.usual_join() == Join::SyncFirst);
    let parsed = scenes.into_iter().map(|(name, scene)| {
        let invalid = |key: &str, why: String| {
            system.source.error(
                &[
                    "promises".into(),
                    "scenes".into(),
                    name.as_str().into(),
                    key.into(),
                ],
                why,
            )
        };
        if scene.parts.is_empty()
            || scene
                .parts
                .iter()
                .any(|it| !Cast::PARTS[..2].contains(&it.as_str()))
        {
            return Err(invalid(
                "parts",
                "expected `the-follower`, `the-leader`, or both".into(),
            ));
        }
        if scene.ways.is_empty() && scene.needs.is_none() {
            return Err(invalid("ways", "expected a list of faults".into()));
        }
        let ways = scene
            .ways
            .iter()
            .map(|it| Way::parse(it, has_learners))
            .collect::<Result<_, _>>();
        let ways = ways.map_err(|why| invalid("ways", why))?;
        Ok((name, (scene, ways)))
    });
    parsed.collect()
}

/// Replaces the scenes that a playbook names by their faults. A run has no rehearsal, so it takes the last way, which
/// is the most thorough.
pub fn expand(loaded: &Loaded, system: &System) -> Result<(Loaded, Vec<Staged>), YamlError> {
    let (mut expanded, known, mut staged) = (loaded.clone(), all(system)?, Vec::new());
    expanded.playbook.faults.fit(system);
    for (at, name) in std::mem::take(&mut expanded.playbook.scenes)
        .iter()
        .enumerate()
    {
        let invalid = |why: String| loaded.source.error(&["scenes".into(), at.into()], why);
        let names = || known.keys().cloned().collect::<Vec<_>>().join(", ");
        let (scene, ways) = known.get(name).ok_or_else(|| {
            invalid(format!(
                "unknown scene `{name}`, expected one of {}",
                names()
            ))
        })?;
        let way = ways.last().ok_or_else(|| {
            invalid(format!(
                "this scene needs {}",
                scene.needs.as_deref().unwrap_or("a way")
            ))
        })?;
        let Playbook {
            nodes, founders, ..
        } = expanded.playbook;
        let founders = founders.unwrap_or(nodes);
        if way.has_spare() && founders == nodes {
            return Err(invalid(
                "this scene needs more `nodes` than `founders`".into(),
            ));
        } else if let Some(voters) = scene.voters.filter(|it| *it > founders) {
            return Err(invalid(format!("this scene needs {voters} voters")));
        }
        staged.push(Staged {
            name: name.clone(),
            scene: scene.clone(),
            way: way.clone(),
            first: expanded.playbook.faults.len(),
        });
        expanded.playbook.faults.extend(way.entries.clone());
        expanded.playbook.faults.fit(system);
        super::lint::check_faults(&expanded.playbook, system, &loaded.source)
            .map_err(|it| invalid(it.message))?;
    }
    Ok((expanded.written_again()?, staged))
}
