//! Generates the episodes of a hunt that has only a system file.
//!
//! Each run draws a size of cluster, settings and a few workloads. It has one episode, unless the user asks for more.
//! Each episode draws a few kinds of faults, and leaves the rest out (swarm testing). A fault that is always present
//! can keep a system from the state that another needs.
//!
//! The episodes of a run are one playbook with one history, so a failure that needs an earlier episode can be replayed.

mod acts;
mod basics;
mod moments;
mod settings;
mod shape;
#[cfg(test)]
mod tests;
mod words;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ordeal_playbook::When;
use ordeal_runner::Plan;
use ordeal_yaml::source::Source;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, RngExt};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::subject::{Dropped, Subject};
use crate::launcher::changed;
use crate::promises::Draft;
use acts::Acts;
use moments::Calls;
use settings::Settings;
pub(super) use words::Situation;
use words::{Prelude, Role, Word, Words};

/// The name of the episodes' playbooks.
pub(super) const NAME: &str = "hunt";

/// The situation of a fault that strikes while another lasts.
pub(super) const OVERLAP: &str = "another-fault";

/// The situation of a fault that strikes during a change of members, or just after it.
const MEMBERS: &str = "member-joined";

/// Each workload takes part in two thirds of the runs, unless these would be more.
const WORKLOADS_MAX: usize = 5;

/// The share of the runs in which one workload runs as fast as it can, and for how long. Races between
/// operations need no fault, and a fault only keeps the operations apart.
const RUSH: (f64, &str) = (0.1, "20s");

/// That share for a single node that promises a level of isolation.
const RUSH_WITH_LEVEL: f64 = 0.4;

/// The share of the runs that end with all of `promises.faults`, in their order.
const OWN_FAULTS: f64 = 0.7;

/// The share of the episodes that have [weather](Role::Weather).
const WEATHER: f64 = 0.5;

/// The factor for the weights of crashes and absences, once an episode has those that it needs.
const FURTHER_OUTAGE: f64 = 0.25;

/// Faults that are valid alone can be invalid together. So a run is drawn up to this many times.
const DRAWS_MAX: usize = 20;

/// What earlier episodes have shown.
pub(super) trait Guide {
    /// How long a cluster of this size takes to recover from a crash.
    fn recovery(&self, nodes: usize) -> Duration;
    /// How much a kind of fault in a situation is wanted.
    fn weight(&self, situation: &str, kind: &str) -> f64;
}

/// What a hunt asks of its next run.
#[derive(Clone, Copy)]
pub(super) struct Order {
    /// The index of the run in its hunt.
    pub(super) number: usize,
    pub(super) episodes: usize,
}

/// What the entries of a run are for.
#[derive(Debug, Clone, Default)]
pub(super) struct Outline {
    /// The first entry of each episode.
    pub(super) starts: Vec<usize>,
    /// The first entry after the last episode.
    pub(super) end: usize,
    pub(super) aims: Vec<Aim>,
}

/// An entry of an episode that is meant to strike in a situation.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Aim {
    pub(super) entry: usize,
    pub(super) situation: String,
    /// True if the entry before it brings the situation about.
    pub(super) has_prelude: bool,
}

pub(crate) struct Grammar {
    draft: Draft,
    /// For each size of cluster, the faults that it supports.
    sizes: BTreeMap<usize, Vec<Word>>,
    settings: Settings,
    /// See [`Settings::variants`]. They have the usual size of cluster.
    pub(super) variants: Vec<Draft>,
    pub(super) situations: Vec<Situation>,
    calls: Calls,
    rate: Value,
    /// For each kind of workload, the shape of its keys.
    workloads: BTreeMap<String, Value>,
    has_leader: bool,
    has_level: bool,
    /// See [`Subject::hosts`].
    hosts: Vec<String>,
}

/// The kinds of faults that episodes can have.
pub(super) fn kinds() -> Vec<String> {
    let words = Words::standard().faults;
    let kinds = words.iter().map(|it| it.kind().to_owned());
    kinds.chain(["chore".to_owned()]).collect()
}

impl Grammar {
    /// Also returns the faults that no size of cluster supports.
    pub(super) fn new(subject: &Subject) -> Result<(Grammar, Vec<Dropped>)> {
        let (mut words, definition) = (Words::standard(), &subject.system.definition);
        let promises = &definition.promises;
        for word in &mut words.faults {
            if word.role == Role::Error && promises.restart_after_disk_error {
                word.role = Role::Fatal;
            }
        }
        let chores = definition.chores.keys();
        let chores = chores.map(|name| json!({"chore": {"name": name, "on": "NODES"}}));
        words
            .faults
            .extend(chores.map(|it| Word::new(Role::Step, it)));
        words.faults.extend(promises.faults.iter().map(|entry| {
            let mut fault = entry.as_object().cloned().unwrap_or_default();
            fault.retain(|key, _| !When::KEYS.contains(&key.as_str()));
            Word::new(Role::Own, fault.into())
        }));
        let (mut sizes, mut dropped) = (BTreeMap::new(), Vec::new());
        for &nodes in &subject.sizes {
            let (mut usable, draft) = (Vec::new(), subject.draft.with("nodes", nodes));
            for word in &words.faults {
                let exception = promises
                    .exception(word.kind())
                    .filter(|_| word.role != Role::Own);
                match exception.or_else(|| obstacle(word, &draft, nodes)) {
                    None => usable.push(word.clone()),
                    Some(reason) if Some(&nodes) == subject.sizes.last() => dropped.push(Dropped {
                        scenario: NAME.into(),
                        fault: Some(word.kind().into()),
                        reason,
                    }),
                    Some(_) => {}
                }
            }
            sizes.extend((!usable.is_empty()).then_some((nodes, usable)));
        }
        ensure!(
            !sizes.is_empty(),
            "`promises.except` leaves no fault to hunt with"
        );
        dropped.dedup();
        let settings = Settings::of(subject)?;
        let usual = sizes
            .keys()
            .find(|it| **it >= 3)
            .or(sizes.keys().last())
            .copied();
        let time = json!({"before": "1s", "during": "0s", "after": "300ms"});
        let variants = settings
            .variants(subject)
            .into_iter()
            .map(|it| it.with("nodes", usual).with("time", time.clone()));
        let grammar = Grammar {
            variants: variants.collect(),
            draft: subject.draft.with("name", NAME),
            sizes,
            settings,
            situations: situations(words.situations, &promises.situations, &subject.source)?,
            calls: words.calls,
            rate: words.rate,
            workloads: words.workloads,
            has_leader: definition.leader.is_some(),
            has_level: promises.level.is_some(),
            hosts: subject.hosts.clone(),
        };
        Ok((grammar, dropped))
    }

    pub(super) fn fault_kinds(&self) -> impl Iterator<Item = &str> {
        self.sizes.values().flatten().map(Word::kind)
    }

    /// A plan that needs all that any episode needs: the largest cluster, and each fault.
    pub(super) fn largest(&self) -> Result<Plan> {
        let (nodes, words) = self.sizes.last_key_value().expect("there is a size");
        let faults: Vec<Value> = words.iter().flat_map(|it| sample(it, *nodes)).collect();
        let settings = json!([
            self.settings,
            self.situations.iter().map(|it| &it.log).collect::<Vec<_>>()
        ]);
        let draft = self
            .draft
            .with("nodes", *nodes)
            .with("about", settings.to_string());
        Ok(draft.with("faults", self.named(faults.into())).plan()?)
    }

    /// Replaces `n1`, `n2`, … by the names of the hosts.
    fn named(&self, faults: Value) -> Value {
        match faults {
            Value::Array(items) => items.into_iter().map(|it| self.named(it)).collect(),
            Value::Object(map) => map
                .into_iter()
                .map(|(key, it)| (key, self.named(it)))
                .collect(),
            other => {
                let mut names = self.hosts.iter().zip(1..);
                let name = names.find(|(_, number)| other == format!("n{number}"));
                name.map_or(other, |(name, _)| name.as_str().into())
            }
        }
    }

    pub(super) fn run(
        &self,
        order: Order,
        guide: &dyn Guide,
        random: &mut impl Rng,
    ) -> Result<(Plan, Outline)> {
        let mut drawn = self.draw(order, guide, random);
        for number in order.number + 1..order.number + DRAWS_MAX {
            drawn = drawn.or_else(|_| self.draw(Order { number, ..order }, guide, random));
        }
        drawn.context("cannot make an episode for this system")
    }

    /// The sizes take turns, so that a short hunt has them all. Those of two to four nodes come three times as often.
    fn size(&self, number: usize) -> usize {
        let (usual, rare): (Vec<usize>, Vec<usize>) =
            self.sizes.keys().partition(|it| (2..=4).contains(*it));
        let turns = [&usual[..], &rare, &usual, &usual].concat();
        turns[number % turns.len()]
    }

    fn draw(
        &self,
        order: Order,
        guide: &dyn Guide,
        random: &mut impl Rng,
    ) -> Result<(Plan, Outline)> {
        let nodes = self.size(order.number);
        let mut draft = self.draft.with("nodes", nodes);
        draft.seed = random.random::<u32>().into();
        draft.keys["time"] = json!({"before": "500ms", "during": "500ms", "after": "500ms"});
        self.settings.draw(&mut draft, random);
        let is_rush = random.random_bool(if self.has_level && nodes == 1 {
            RUSH_WITH_LEVEL
        } else {
            RUSH.0
        });
        if is_rush {
            draft.keys["time"]["before"] = RUSH.1.into();
        }
        let workloads = self.workloads(&draft, is_rush, random);
        // A compaction may end a watch.
        let has_watch = workloads.iter().any(|it| it["kind"] == "watch");
        let words = self.sizes[&nodes].iter();
        let words: Vec<&Word> = words
            .filter(|it| !has_watch || it.kind() != "chore")
            .collect();
        let episodes = if is_rush { 0 } else { order.episodes };
        let (entries, outline) = self.faults(&words, nodes, episodes, guide, random)?;
        let plan = draft
            .with("workloads", workloads)
            .with("faults", self.named(entries.into()))
            .plan()?;
        if random.random_bool(0.7) {
            return Ok((plan, outline));
        }
        let with_removals = changed(&plan, |playbook| {
            for load in &mut playbook.workloads {
                load.add_removals(&plan.system);
            }
        });
        Ok((with_removals.unwrap_or(plan), outline))
    }

    /// The entries of some episodes, and of the end of the run.
    fn faults(
        &self,
        words: &[&Word],
        nodes: usize,
        episodes: usize,
        guide: &dyn Guide,
        random: &mut impl Rng,
    ) -> Result<(Vec<Value>, Outline)> {
        let with_role =
            |role| -> Vec<&Word> { words.iter().copied().filter(|it| it.role == role).collect() };
        let [weathers, crashes, own] = [Role::Weather, Role::Crash, Role::Own].map(with_role);
        let mut acts = Acts {
            words: Vec::new(),
            weather: None,
            situations: &self.situations,
            calls: &self.calls,
            nodes,
            has_leader: self.has_leader,
            guide,
            random,
            unit: guide.recovery(nodes).as_secs_f64(),
            entries: Vec::new(),
            used: Vec::new(),
            aims: Vec::new(),
        };
        let mut starts = vec![0];
        for episode in 1..=episodes {
            // The system's own faults may keep a node down for good.
            let fits = |it: &&Word| {
                it.role != Role::Weather
                    && (it.role != Role::Own || episode == episodes || crashes.is_empty())
            };
            let usable: Vec<&Word> = words.iter().copied().filter(fits).collect();
            acts.words = swarm(&usable, nodes, acts.random);
            ensure!(!acts.words.is_empty(), "no fault fits the workloads");
            let weather = weathers.choose_weighted(acts.random, |it| it.weight).ok();
            acts.weather = weather
                .copied()
                .filter(|_| acts.random.random_bool(WEATHER));
            starts.extend((episode > 1).then_some(acts.entries.len()));
            acts.draw();
        }
        let end = acts.entries.len();
        let restart = crashes.choose(acts.random).copied();
        acts.end(restart);
        if acts.random.random_bool(OWN_FAULTS) {
            acts.end_with_own(&own);
        }
        let Acts { entries, aims, .. } = acts;
        Ok((entries, Outline { starts, end, aims }))
    }

    /// The first workload is the most basic one, and takes part in most runs.
    fn workloads(&self, draft: &Draft, is_rush: bool, random: &mut impl Rng) -> Vec<Value> {
        let mut loads = self.draft.keys["workloads"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        let kept = usize::from(random.random_bool(0.6));
        loads[kept..].shuffle(random);
        if is_rush && self.has_level {
            loads.sort_by_key(|it| it["level"].is_null());
        }
        let count = loads
            .iter()
            .filter(|_| !is_rush && random.random_bool(0.67))
            .count();
        loads.truncate(count.clamp(1, WORKLOADS_MAX));
        let rate = shape::draw(&self.rate, random).as_u64().unwrap_or_default();
        let rate = (rate / loads.len() as u64).max(30);
        for load in &mut loads {
            // Without a rate, a queue builds up a backlog that takes minutes to drain.
            let has_rate = !is_rush || load["kind"] == "queue";
            load["rate"] = json!(has_rate.then(|| format!("{rate}/s")));
            let Some(keys) = load["kind"].as_str().and_then(|it| self.workloads.get(it)) else {
                continue;
            };
            let mut varied = load.clone();
            for (key, value) in shape::draw(keys, random).as_object().into_iter().flatten() {
                varied[key] = value.clone();
            }
            if draft.with("workloads", vec![varied.clone()]).plan().is_ok() {
                *load = varied;
            }
        }
        loads
    }
}

/// The few faults of an episode. Most acts need a crash, and in a cluster an absence.
fn swarm<'a>(all: &[&'a Word], nodes: usize, random: &mut impl Rng) -> Vec<&'a Word> {
    let basic = [Role::Crash, Role::Absence]
        .into_iter()
        .take(nodes)
        .map(Some);
    let free = std::iter::repeat_n(None, random.random_range(1..=3));
    let mut words: Vec<&Word> = Vec::new();
    for role in basic.chain(free) {
        let fits = |it: &&&Word| {
            role.is_none_or(|role| it.role == role) && words.iter().all(|own| own.fault != it.fault)
        };
        let left: Vec<&Word> = all.iter().filter(fits).copied().collect();
        let weight = |it: &&Word| match (role, it.role) {
            (None, Role::Crash | Role::Absence) => it.weight * FURTHER_OUTAGE,
            _ => it.weight,
        };
        words.extend(left.choose_weighted(random, weight).ok());
    }
    words
}

/// The entries of all steps of a fault, on a fixed node.
fn sample(word: &Word, nodes: usize) -> Vec<Value> {
    let mut random = ordeal_system::generator::random(0, "sample", 0);
    let entries = word.steps().map(|step| {
        let mut entry = step.on(&json!(["n1"]), nodes, &mut random);
        entry["from"] = "recovery".into();
        entry
    });
    entries.collect()
}

/// Why a system cannot have a fault, such as for want of a way to change its members.
fn obstacle(word: &Word, draft: &Draft, nodes: usize) -> Option<String> {
    let between_nodes = [
        "partition",
        "loss",
        "delay",
        "reorder",
        "duplicate",
        "corrupt",
        "rate",
        "message",
        "membership",
    ];
    if nodes == 1 && between_nodes.contains(&word.kind()) {
        Some("the system has only one node".into())
    } else {
        let planned = draft.with("faults", sample(word, nodes)).plan();
        planned.err().map(|error| error.message)
    }
}

/// The standard situations, with the lines of this system, and its own.
fn situations(
    mut all: Vec<Situation>,
    own: &BTreeMap<String, String>,
    source: &Source,
) -> Result<Vec<Situation>> {
    for (name, log) in own {
        if let Err(why) = regex_lite::Regex::new(log) {
            let at = ["promises".into(), "situations".into(), name.as_str().into()];
            Err(source.error(&at, format!("not a regular expression: {why}")))?;
        }
        let log = Some(log.clone());
        match all.iter_mut().find(|it| it.name == *name) {
            Some(standard) if standard.after == Prelude::Start => {
                let at = ["promises".into(), "situations".into(), name.as_str().into()];
                Err(source.error(
                    &at,
                    "only calls to the disk can be awaited in the first start".to_owned(),
                ))?;
            }
            Some(standard) => standard.log = log,
            None => all.push(Situation {
                name: name.clone(),
                after: Prelude::Nothing,
                log,
                files: None,
                worth: None,
            }),
        }
    }
    Ok(all)
}
