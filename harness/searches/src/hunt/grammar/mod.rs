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
mod templates;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Error, Result, ensure};
use ordeal_nemesis::Target;
use ordeal_playbook::{FaultEntry, Time, When};
use ordeal_runner::Plan;
use ordeal_store::verdict::Gap;
use ordeal_system::workload::{Kind, Load};
use ordeal_yaml::source::Source;
use ordeal_yaml::units::{Count, Rate, Span};
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, RngExt};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::subject::Subject;
use crate::promises::{Draft, Unsupported};
use acts::Acts;
use moments::Calls;
use settings::Settings;
pub(super) use templates::Situation;
use templates::{Cause, Role, Template, Templates};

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
const RUSH: (f64, Span) = (0.1, Span::seconds(20));

/// That share for a single node that promises a level of isolation.
const RUSH_WITH_LEVEL: f64 = 0.4;

/// The share of the runs that end with all of `promises.faults`, in their order.
const OWN_FAULTS: f64 = 0.7;

/// The share of the episodes that have a [background fault](Role::Background).
const BACKGROUND: f64 = 0.5;

/// The share of the episodes that have each kind of [traffic](Role::TRAFFIC).
const TRAFFIC: f64 = 0.7;

/// The factor for the weights of crashes and absences, once an episode has those that it needs.
const FURTHER_OUTAGE: f64 = 0.25;

/// A system may support faults and settings alone, but not together. So a run is drawn up to this many times.
const DRAWS_MAX: usize = 20;

/// A node that returns needs this long to start, and to report a position at which it can stand still.
const PATIENCE_MARGIN: Duration = Duration::from_secs(5);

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
    sizes: BTreeMap<usize, Vec<Template>>,
    settings: Settings,
    /// See [`Settings::variants`]. They have the usual size of cluster.
    pub(super) variants: Vec<Draft>,
    pub(super) situations: Vec<Situation>,
    calls: Calls,
    rate: Value,
    /// For each kind of workload, the shape of its keys.
    workloads: BTreeMap<String, Value>,
    has_leader: bool,
    reports_lag: bool,
    has_level: bool,
    /// The time that a node may take to start, or to recover.
    ready_within: Duration,
    /// See [`Subject::hosts`].
    hosts: Vec<String>,
    /// The step by which the cluster grows, if the system can.
    growth: Option<Template>,
}

/// The keys of a workload that a run draws.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Variation {
    clients: Option<Count>,
    readers: Option<Count>,
    keys: Option<usize>,
    mix: Option<BTreeMap<String, u32>>,
}

/// The kinds of faults that episodes can have.
pub(super) fn kinds() -> Vec<String> {
    let Templates { faults, chore, .. } = Templates::standard();
    let all = faults.iter().chain([&chore]);
    all.map(|it| it.kind().to_owned()).collect()
}

impl Grammar {
    /// Also returns the faults that no size of cluster supports.
    pub(super) fn new(subject: &Subject) -> Result<(Grammar, Vec<Gap>)> {
        let (mut templates, definition) = (Templates::standard(), &subject.system.definition);
        let promises = &definition.promises;
        for template in &mut templates.faults {
            if template.role == Role::Error && promises.restart_after_disk_error {
                template.role = Role::Fatal;
            }
        }
        for name in definition.chores.keys() {
            let mut chore = templates.chore.clone();
            chore.fault = shape::with(&chore.fault, &[("NAME".into(), name.as_str().into())]);
            templates.faults.push(chore);
        }
        templates.faults.extend(promises.faults.iter().map(|entry| {
            let mut fault = entry.as_object().cloned().unwrap_or_default();
            fault.retain(|key, _| !When::KEYS.contains(&key.as_str()));
            Template::new(Role::Own, fault.into())
        }));
        let (mut sizes, mut dropped) = (BTreeMap::new(), Vec::new());
        for &nodes in subject.sizes.iter().filter(|it| **it > 0) {
            let (mut usable, draft) = (Vec::new(), subject.draft.with_nodes(nodes));
            // Only the acts of a cluster have traffic.
            let has_an_act = |it: &&Template| nodes > 1 || !Role::TRAFFIC.contains(&it.role);
            for template in templates.faults.iter().filter(has_an_act) {
                let exception = promises
                    .exception(template.kind())
                    .filter(|_| template.role != Role::Own);
                let reason = match exception {
                    None => obstacle(template, &draft)?,
                    some => some,
                };
                match reason {
                    None => usable.push(template.clone()),
                    Some(reason) if Some(&nodes) == subject.sizes.last() => {
                        dropped.push(Gap::left_out(NAME, Some(template.kind()), reason));
                    }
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
            .expect("there is a size");
        let variants = settings.variants(subject)?.into_iter().map(|mut draft| {
            draft.playbook.nodes = *usual;
            draft.playbook.time = Time {
                before: Span::seconds(1),
                during: Span::default(),
                after: Span::millis(300),
            };
            draft
        });
        let mut grammar = Grammar {
            variants: variants.collect(),
            draft: subject.draft.with_name(NAME),
            sizes,
            settings,
            situations: situations(templates.situations, &promises.situations, &subject.source)?,
            calls: templates.calls,
            rate: templates.rate,
            workloads: templates.workloads,
            has_leader: definition.has_leader(),
            reports_lag: definition
                .members
                .iter()
                .any(|members| members.view.lag.is_some()),
            has_level: promises.level.is_some(),
            ready_within: definition.ready.within.0,
            hosts: subject.hosts.clone(),
            growth: None,
        };
        grammar.growth = grammar.find_growth()?;
        Ok((grammar, dropped))
    }

    pub(super) fn fault_kinds(&self) -> impl Iterator<Item = &str> {
        self.sizes.values().flatten().map(Template::kind)
    }

    /// A plan that needs all that any episode needs: the largest cluster, and each fault.
    pub(super) fn largest(&self) -> Result<Plan> {
        let (nodes, templates) = self.sizes.last_key_value().expect("there is a size");
        let (names, mut faults) = (node_names(*nodes, &self.hosts), Vec::new());
        for template in templates {
            faults.extend(sample(template, &names)?);
        }
        let mut draft = self.draft.with_nodes(*nodes).with_faults(faults);
        // The plan's digest identifies the hunt, so it must also cover these.
        let logs: Vec<_> = self.situations.iter().map(|it| &it.log).collect();
        draft.playbook.about = serde_json::to_string(&(&self.settings, logs))?;
        Ok(draft.plan()?)
    }

    pub(super) fn run(
        &self,
        order: Order,
        guide: &dyn Guide,
        random: &mut impl Rng,
    ) -> Result<(Plan, Outline)> {
        let mut drawn = self.draw(order, guide, random);
        for number in order.number + 1..order.number + DRAWS_MAX {
            if drawn.as_ref().is_err_and(Error::is::<Unsupported>) {
                drawn = self.draw(Order { number, ..order }, guide, random);
            }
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

    /// Fails with [`Unsupported`] if another draw may succeed.
    fn draw(
        &self,
        order: Order,
        guide: &dyn Guide,
        random: &mut impl Rng,
    ) -> Result<(Plan, Outline)> {
        let nodes = self.size(order.number);
        let mut draft = self.draft.with_nodes(nodes);
        draft.seed = random.random::<u32>().into();
        self.settings.draw(&mut draft, random)?;
        let is_rush = random.random_bool(if self.has_level && nodes == 1 {
            RUSH_WITH_LEVEL
        } else {
            RUSH.0
        });
        let brief = Span::millis(500);
        draft.playbook.time = Time {
            before: if is_rush { RUSH.1 } else { brief },
            during: brief,
            after: brief,
        };
        let workloads = self.workloads(&draft, is_rush, random)?;
        // A compaction may end a watch.
        let has_watch = workloads.iter().any(|it| it.kind == Kind::WATCH);
        let templates = self.sizes[&nodes].iter();
        let templates: Vec<&Template> = templates
            .filter(|it| !has_watch || it.kind() != "chore")
            .collect();
        let episodes = if is_rush { 0 } else { order.episodes };
        let (entries, outline) = self.faults(&templates, nodes, episodes, guide, random)?;
        let mut draft = draft.with_workloads(workloads).with_faults(entries);
        let plan = draft.probe()??;
        if random.random_bool(0.7) {
            return Ok((plan, outline));
        }
        draft.playbook = plan.loaded.playbook.clone();
        for load in &mut draft.playbook.workloads {
            load.add_removals(&plan.system);
        }
        Ok((with_other_operations(&draft)?.unwrap_or(plan), outline))
    }

    /// A writer of acts that has no faults to use yet.
    fn acts<'a, R>(
        &'a self,
        names: &'a [String],
        guide: &'a dyn Guide,
        random: &'a mut R,
    ) -> Acts<'a, R> {
        Acts {
            templates: Vec::new(),
            traffic: Vec::new(),
            background: None,
            situations: &self.situations,
            calls: &self.calls,
            nodes: names.len(),
            names,
            has_leader: self.has_leader,
            reports_lag: self.reports_lag,
            patience: self.ready_within + PATIENCE_MARGIN,
            guide,
            random,
            unit: guide.recovery(names.len()).as_secs_f64(),
            entries: Vec::new(),
            used: Vec::new(),
            aims: Vec::new(),
        }
    }

    /// The entries of some episodes, and of the end of the run.
    fn faults(
        &self,
        templates: &[&Template],
        nodes: usize,
        episodes: usize,
        guide: &dyn Guide,
        random: &mut impl Rng,
    ) -> Result<(Vec<FaultEntry>, Outline)> {
        let all = || templates.iter().copied();
        let with_role = |role| all().filter(|it| it.role == role).collect::<Vec<_>>();
        let [backgrounds, crashes, own] = [Role::Background, Role::Crash, Role::Own].map(with_role);
        let names = node_names(nodes, &self.hosts);
        let mut acts = self.acts(&names, guide, random);
        let mut starts = vec![0];
        for episode in 1..=episodes {
            // The system's own faults may keep a node down for good.
            let fits = |it: &&Template| {
                it.role != Role::Background
                    && !Role::TRAFFIC.contains(&it.role)
                    && (it.role != Role::Own || episode == episodes || crashes.is_empty())
            };
            let usable: Vec<&Template> = all().filter(fits).collect();
            acts.templates = swarm(&usable, nodes, acts.random);
            if acts.templates.is_empty() {
                return Err(Unsupported("no fault fits the workloads".into()).into());
            }
            let mild = backgrounds.choose_weighted(acts.random, |it| it.weight);
            let mild = mild.ok().copied();
            acts.background = mild.filter(|_| acts.random.random_bool(BACKGROUND));
            let traffic = all().filter(|it| Role::TRAFFIC.contains(&it.role));
            acts.traffic = traffic
                .filter(|_| acts.random.random_bool(TRAFFIC))
                .collect();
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
        let entries = entries.into_iter().collect::<Result<_>>()?;
        Ok((entries, Outline { starts, end, aims }))
    }

    /// The first workload is the most basic one, and takes part in most runs.
    fn workloads(&self, draft: &Draft, is_rush: bool, random: &mut impl Rng) -> Result<Vec<Load>> {
        let mut loads = draft.playbook.workloads.clone();
        let kept = usize::from(random.random_bool(0.6));
        loads[kept..].shuffle(random);
        if is_rush && self.has_level {
            loads.sort_by_key(|it| it.level.is_none());
        }
        let count = loads
            .iter()
            .filter(|_| !is_rush && random.random_bool(0.67))
            .count();
        loads.truncate(count.clamp(1, WORKLOADS_MAX));
        let rate: u64 = shape::convert(&shape::draw(&self.rate, random))?;
        let rate = (rate / loads.len() as u64).max(30);
        for load in &mut loads {
            // Without a rate, a queue builds up a backlog that takes minutes to drain.
            let has_rate = !is_rush || load.kind == Kind::QUEUE;
            load.rate = has_rate.then_some(Rate(rate as f64));
            let Some(keys) = self.workloads.get(load.kind.name()) else {
                continue;
            };
            let drawn: Variation = shape::convert(&shape::draw(keys, random))?;
            let varied = Load {
                clients: drawn.clients.unwrap_or(load.clients),
                readers: drawn.readers.or(load.readers),
                keys: drawn.keys.or(load.keys),
                mix: drawn.mix.unwrap_or_else(|| load.mix.clone()),
                ..load.clone()
            };
            if with_other_operations(&draft.with_workloads(vec![varied.clone()]))?.is_some() {
                *load = varied;
            }
        }
        Ok(loads)
    }
}

/// Plans workloads whose mix has changed. None if the system lacks an operation, or the model that `promises.checks`
/// names does.
fn with_other_operations(draft: &Draft) -> Result<Option<Plan>> {
    let has_own_model = draft.playbook.workloads.iter().any(|it| it.check.is_some());
    match draft.probe() {
        Err(_) if has_own_model => Ok(None),
        probed => Ok(probed?.ok()),
    }
}

/// The names of a cluster's nodes. Without `hosts`, they are those of a lab.
fn node_names(nodes: usize, hosts: &[String]) -> Vec<String> {
    let name = |at: usize| {
        hosts
            .get(at)
            .cloned()
            .unwrap_or_else(|| format!("n{}", at + 1))
    };
    (0..nodes).map(name).collect()
}

/// The few faults of an episode. Most acts need a crash, and in a cluster an absence.
fn swarm<'a>(all: &[&'a Template], nodes: usize, random: &mut impl Rng) -> Vec<&'a Template> {
    let basic = [Role::Crash, Role::Absence]
        .into_iter()
        .take(nodes)
        .map(Some);
    let free = std::iter::repeat_n(None, random.random_range(1..=3));
    let mut templates: Vec<&Template> = Vec::new();
    for role in basic.chain(free) {
        let fits = |it: &&&Template| {
            role.is_none_or(|role| it.role == role)
                && templates.iter().all(|own| own.fault != it.fault)
        };
        let left: Vec<&Template> = all.iter().filter(fits).copied().collect();
        let weight = |it: &&Template| match (role, it.role) {
            (None, Role::Crash | Role::Absence) => it.weight * FURTHER_OUTAGE,
            _ => it.weight,
        };
        templates.extend(left.choose_weighted(random, weight).ok());
    }
    templates
}

/// The entries of all steps of a fault, on a fixed node.
fn sample(template: &Template, nodes: &[String]) -> Result<Vec<FaultEntry>> {
    let mut random = ordeal_system::generator::random(0, "sample", 0);
    let entries = template.steps().map(|step| {
        let fault = step.on(&Target::node(&nodes[0]), nodes, &mut random)?;
        Ok(FaultEntry::new(fault, When::after_recovery()))
    });
    entries.collect()
}

/// Why a system cannot have a fault, such as for want of a way to change its members.
fn obstacle(template: &Template, draft: &Draft) -> Result<Option<String>> {
    let nodes = draft.playbook.nodes;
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
    if nodes == 1 && between_nodes.contains(&template.kind()) {
        return Ok(Some("the system has only one node".into()));
    }
    let entries = sample(template, &node_names(nodes, &[]))?;
    match draft.with_faults(entries).probe() {
        // A fault of `promises.faults` may need its own schedule, as `there` needs its `after`.
        Err(error) if template.role == Role::Own => Ok(Some(error.message)),
        probed => Ok(probed?.err().map(|it| it.0)),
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
            Some(standard) if standard.after == Cause::Start => {
                let at = ["promises".into(), "situations".into(), name.as_str().into()];
                Err(source.error(
                    &at,
                    "only calls to the disk can be awaited in the first start".to_owned(),
                ))?;
            }
            Some(standard) => standard.log = log,
            None => all.push(Situation {
                name: name.clone(),
                after: Cause::Nothing,
                log,
                files: None,
                worth: None,
            }),
        }
    }
    Ok(all)
}
