//! The distinct states of a recorded run, and their classes.
//!
//! A class has the states that are alike: the same model and call, and for rebuilt states the same call before
//! it and operation in progress. Classes only [order](super::order) the states. A state is *suspect* if a write was
//! acknowledged, although most disks are as they were when it was sent, or the only disk lacks a part of it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};

use ordeal_agent::crash::{Cut, Survival};
use ordeal_agent::{Call, DiskError};
use ordeal_checker::history::Type;
use serde::{Deserialize, Serialize};

use crate::call_coverage::{Cell, Harm};
use crate::timeline::{Stage, Timeline};

/// A real run takes seconds, so only this many calls of a class get one.
const RUNS_PER_CLASS: usize = 2;

/// A file is seldom used, compared with another that has this many times its calls.
const RARE_FACTOR: usize = 4;

/// What happens at a call, the weakest first.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    clap::ValueEnum,
)]
#[serde(rename_all = "kebab-case")]
pub enum Model {
    /// The process is killed
    Kill,
    /// The power fails, on ext4
    Ext4,
    /// The call fails with EIO or ENOSPC
    Error,
    /// The power fails, on a file system that keeps only what POSIX promises
    Posix,
    /// One bit of a file is flipped
    Damage,
}

impl Model {
    /// The kind of fault that it stands for.
    pub(super) fn fault(self) -> &'static str {
        match self {
            Model::Kill => "kill",
            Model::Ext4 | Model::Posix => "power-cut",
            Model::Error => "disk",
            Model::Damage => "damage",
        }
    }

    pub(super) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// One state: what happens at which call.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Point {
    pub(super) step: usize,
    pub(super) model: Model,
    pub(super) is_mid_write: bool,
    /// For a power cut: see [`Cut`].
    pub(super) keeps_names: bool,
    pub(super) error: Option<DiskError>,
    /// True if the other nodes keep running.
    pub(super) is_on_one_node: bool,
    pub(super) is_in_first_start: bool,
    /// Identifies the contents of the folders. None if the state is not rebuilt, and needs a real run.
    pub(super) contents: Option<u64>,
    pub(super) class: String,
    pub(super) cell: Cell,
    /// True unless it is the first of its class.
    pub(super) is_repetition: bool,
    /// What makes it suspect: the kind of the write, and what is missing of it.
    pub(super) suspicion: Option<String>,
    /// The last call that the state lacks.
    pub(super) culprit: String,
    /// The call that sets a rebuilt state apart: the last change that it has lost, or else the last one that it has.
    pub(super) last_change: Option<usize>,
    /// The operation or chore that has made the last change before it, or the change that is lost.
    pub(super) activity: Option<String>,
}

impl Point {
    fn new(timeline: &Timeline, step: usize, model: Model) -> Point {
        Point {
            step,
            model,
            is_mid_write: false,
            keeps_names: false,
            error: None,
            is_on_one_node: false,
            is_in_first_start: timeline.stage(step) == Stage::FirstStart,
            contents: None,
            class: String::new(),
            cell: Cell {
                class: timeline.name(step),
                harm: if model == Model::Error {
                    Harm::Error
                } else {
                    Harm::Crash
                },
            },
            is_repetition: false,
            suspicion: None,
            culprit: timeline.culprit(step),
            last_change: None,
            activity: None,
        }
    }

    pub(super) fn cut(&self) -> Option<Cut> {
        matches!(self.model, Model::Ext4 | Model::Posix).then_some(Cut {
            is_strict: self.model == Model::Posix,
            keeps_names: self.keeps_names,
        })
    }

    pub(super) fn is_inside_write(&self, timeline: &Timeline) -> bool {
        self.is_mid_write || timeline.is_rest(self.step)
    }

    /// Its class without the operation in progress.
    pub(super) fn family(&self, timeline: &Timeline) -> String {
        let previous = timeline.previous(self.step).map(|it| timeline.name(it));
        let options = (
            self.model,
            self.is_mid_write,
            self.keeps_names,
            self.is_on_one_node,
        );
        format!("{options:?} {previous:?} {}", timeline.name(self.step))
    }

    /// `a kill before rename db/a.tmp, in the first start`
    pub(super) fn describe(&self, timeline: &Timeline) -> String {
        let (call, context) = (timeline.name(self.step), timeline.context(self.step));
        let whom = match (timeline.nodes.len(), self.is_on_one_node) {
            (1, _) => "",
            (_, true) => " of one node",
            (_, false) => " of all nodes",
        };
        let when = if self.is_inside_write(timeline) {
            "in the middle of"
        } else {
            "before"
        };
        let names = if self.keeps_names {
            " that keeps new names"
        } else {
            ""
        };
        match (self.model, self.error) {
            (Model::Kill, _) => format!("a kill{whom} {when} `{call}`, {context}"),
            (Model::Ext4 | Model::Posix, _) => {
                format!("a power cut{whom}{names} {when} `{call}`, {context}")
            }
            (Model::Error, Some(DiskError::Enospc)) => format!("ENOSPC from `{call}`, {context}"),
            (Model::Error, _) => format!("EIO from `{call}`, {context}"),
            (Model::Damage, _) => format!("a flipped bit in {}", timeline.files(self.step)),
        }
    }
}

pub(super) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// The states of some models.
pub(super) fn all(timeline: &Timeline, models: &BTreeSet<Model>) -> Vec<Point> {
    let crashes = models
        .iter()
        .filter(|it| matches!(it, Model::Kill | Model::Ext4 | Model::Posix));
    let (mut points, mut seen) = (Vec::new(), HashMap::new());
    for &model in crashes {
        if timeline.flaw.is_some() {
            points.extend(real(timeline, model, false));
        } else {
            for keeps_names in
                [false, true]
                    .into_iter()
                    .take(if model == Model::Kill { 1 } else { 2 })
            {
                points.extend(
                    rebuilt(timeline, model, keeps_names, &mut seen)
                        .into_iter()
                        .rev(),
                );
            }
        }
        if timeline.nodes.len() > 1 {
            points.extend(real(timeline, model, true));
        }
    }
    if models.contains(&Model::Error) {
        points.extend(real(timeline, Model::Error, true));
    }
    if models.contains(&Model::Damage) {
        points.extend(damaged(timeline));
    }
    points
}

/// The rebuilt states of a model, the latest first. Of states with equal contents, and no new operation
/// between them, only the one with the most answers is needed. `seen` has these numbers of lines.
fn rebuilt(
    timeline: &Timeline,
    model: Model,
    keeps_names: bool,
    seen: &mut HashMap<(u64, usize), usize>,
) -> Vec<Point> {
    let point = |step| Point {
        keeps_names,
        ..Point::new(timeline, step, model)
    };
    let Some(cut) = (!timeline.steps.is_empty()).then(|| point(0).cut()) else {
        return Vec::new();
    };
    let survivals: Vec<Survival> = timeline
        .recordings
        .iter()
        .map(|it| it.survival(cut))
        .collect();
    let survivors = contents(timeline, &survivals);
    let mut invocations = vec![0];
    for op in &timeline.lines {
        invocations
            .push(invocations[invocations.len() - 1] + usize::from(op.type_ == Type::Invoke));
    }
    let mut points = Vec::new();
    for step in (0..timeline.steps.len()).rev() {
        let changes: Vec<usize> = (0..survivals.len())
            .map(|node| timeline.changes_before(step, node))
            .collect();
        let whole = survivors
            .iter()
            .zip(&changes)
            .fold(0, |all, (own, changes)| all ^ own[*changes]);
        let lines = timeline.lines_before(step);
        let is_lost = |at: &usize| {
            let (node, change) = (timeline.steps[*at].node, timeline.steps[*at].change);
            timeline.change(*at).effect.is_visible()
                && !survivals[node].keeps(change, changes[node])
        };
        let can_be_cut =
            cut.is_none() && timeline.change(step).effect.spans_pages() && !timeline.is_rest(step);
        for (is_mid_write, contents) in can_be_cut
            .then(|| (true, whole ^ hash(step)))
            .into_iter()
            .chain([(false, whole)])
        {
            let key = (contents, invocations[lines]);
            if seen.get(&key).is_some_and(|kept| *kept >= lines) {
                continue;
            }
            seen.insert(key, lines);
            let lost = cut.and_then(|_| (0..step).rfind(is_lost));
            let suspicion = lost_write(timeline, &survivors, &changes, lines)
                .or_else(|| lost.and_then(|_| lost_part(timeline, lines, step, is_lost)));
            let is_visible = |at: &usize| timeline.change(*at).effect.is_visible();
            let mut point = Point {
                is_mid_write,
                contents: Some(contents),
                last_change: lost
                    .or(is_mid_write.then_some(step))
                    .or_else(|| (0..step).rfind(is_visible)),
                suspicion: suspicion.clone(),
                activity: lost
                    .or(is_mid_write.then_some(step))
                    .or(timeline.previous(step))
                    .and_then(|it| suspicion.clone().or_else(|| timeline.activity(it))),
                culprit: timeline.culprit(lost.unwrap_or(step)),
                ..point(step)
            };
            let context = point
                .suspicion
                .clone()
                .unwrap_or_else(|| timeline.context(step));
            point.class = format!("{} {context}", point.family(timeline));
            points.push(point);
        }
    }
    points
}

/// Describes the latest acknowledged write if most disks have nothing of it. The nodes have made these `changes`, and
/// the history has this number of `lines`.
fn lost_write(
    timeline: &Timeline,
    contents: &[Vec<u64>],
    changes: &[usize],
    lines: usize,
) -> Option<String> {
    let answered = timeline.writes.partition_point(|it| it.answer < lines);
    let write = timeline.writes[..answered]
        .iter()
        .max_by_key(|it| it.sent_ns)?;
    let is_unchanged = |node: &usize| {
        let own = &contents[*node];
        own[timeline.changes_until(write.sent_ns, *node)] == own[changes[*node]]
    };
    let unchanged = (0..contents.len()).filter(is_unchanged).count();
    let operation = timeline.operation(&timeline.lines[write.answer]);
    (2 * unchanged > contents.len()).then(|| format!("{operation} not on {unchanged}"))
}

/// Describes the latest acknowledged write if a call that was made during it is lost. That is usual for one node of
/// a cluster.
fn lost_part(
    timeline: &Timeline,
    lines: usize,
    step: usize,
    is_lost: impl Fn(&usize) -> bool,
) -> Option<String> {
    let answered = timeline.writes.partition_point(|it| it.answer < lines);
    let write = timeline.writes[..answered].last();
    let write = write.filter(|_| timeline.nodes.len() == 1)?;
    let answer = &timeline.lines[write.answer];
    let calls_before = |time_ns| timeline.steps[..step].partition_point(|it| it.time_ns < time_ns);
    let lost =
        (calls_before(write.sent_ns)..calls_before(answer.time.cast_signed())).rfind(is_lost)?;
    Some(format!(
        "{} without {}",
        timeline.operation(answer),
        timeline.name(lost)
    ))
}

/// For each node and each number of its changes, a number that stands for those that survive.
fn contents(timeline: &Timeline, survivals: &[Survival]) -> Vec<Vec<u64>> {
    let nodes = timeline.recordings.iter().zip(survivals).enumerate();
    let of_nodes = nodes.map(|(node, (recording, survival))| {
        let mut contents = vec![0; recording.changes.len() + 1];
        for (at, change) in recording.changes.iter().enumerate() {
            if let Some(since) = survival.since(at).filter(|_| change.effect.is_visible()) {
                contents[since] ^= hash((node, at));
            }
        }
        for at in 1..contents.len() {
            contents[at] ^= contents[at - 1];
        }
        contents
    });
    of_nodes.collect()
}

/// The states that need a real run: an early call of each class, and one in the middle. A crash of one node
/// gets only the early one, because the crashes of all nodes have the same calls.
fn real(timeline: &Timeline, model: Model, is_on_one_node: bool) -> Vec<Point> {
    let mut classes: BTreeMap<String, Vec<Point>> = BTreeMap::new();
    let mut calls_on: HashMap<&str, usize> = HashMap::new();
    for step in &timeline.steps {
        *calls_on.entry(&step.pattern).or_default() += 1;
    }
    for step in 0..timeline.steps.len() {
        let mut point = Point {
            is_on_one_node,
            activity: timeline.activity(step),
            ..Point::new(timeline, step, model)
        };
        // The threads of a server take turns differently in each run, so the call before says little. But one on a
        // file that is seldom used shows rare work, such as a snapshot.
        let file = |step: usize| &*timeline.steps[step].pattern;
        let is_rare = |it: &&str| RARE_FACTOR * calls_on[it] < calls_on[file(step)];
        let rare_work = timeline.previous(step).map(file).filter(is_rare);
        point.class = format!(
            "{:?} {}",
            (model, is_on_one_node, point.is_in_first_start, rare_work),
            timeline.name(step)
        );
        classes.entry(point.class.clone()).or_default().push(point);
    }
    let mut chosen = Vec::new();
    for calls in classes.into_values() {
        let allocates = matches!(
            timeline.steps[calls[0].step].call,
            Call::Write | Call::Create
        );
        let turns = if model == Model::Error {
            RUNS_PER_CLASS
        } else if is_on_one_node {
            1
        } else {
            RUNS_PER_CLASS.min(calls.len())
        };
        for turn in 0..turns {
            let error = if allocates == (turn == 0) {
                DiskError::Enospc
            } else {
                DiskError::Eio
            };
            // The very first of many calls comes before there is any data to lose.
            let point = calls[(4 * turn + 1) * calls.len() / (4 * RUNS_PER_CLASS)].clone();
            chosen.push(Point {
                error: (model == Model::Error).then_some(error),
                ..point
            });
        }
    }
    chosen.sort_by_key(|it| it.step);
    chosen
}

/// One state for each kind of file that has been written, and is still there at the end.
fn damaged(timeline: &Timeline) -> Vec<Point> {
    let mut written = BTreeMap::new();
    for step in (0..timeline.steps.len()).filter(|it| timeline.steps[*it].node == 0) {
        let paths = &timeline.change(step).paths;
        let has_data = match timeline.steps[step].call {
            Call::Write => true,
            Call::Rename => written.remove(&paths[0]).is_some(),
            Call::Remove => {
                written.remove(&paths[0]);
                false
            }
            _ => false,
        };
        written.extend(
            paths
                .last()
                .filter(|_| has_data)
                .map(|path| (path.clone(), step)),
        );
    }
    let kinds: BTreeMap<String, usize> = written
        .into_values()
        .map(|it| (timeline.files(it), it))
        .collect();
    let points = kinds.into_iter().map(|(class, step)| Point {
        is_on_one_node: true,
        class,
        ..Point::new(timeline, step, Model::Damage)
    });
    points.collect()
}
