//! What has become of each state of a sweep, and the causes behind those that have failed.

use std::collections::{BTreeMap, HashSet};
use std::fs::File;
use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use ordeal_runner::rebuilt::{Symptom, Trouble};
use serde::{Deserialize, Serialize};

use super::points::{Model, Point};

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Outcome {
    Passed,
    /// The call did not occur in a real run.
    Unreached,
    /// The run is invalid, but the call did not occur, or its failure was not needed. That says nothing about the state.
    FailedElsewhere(Trouble),
    Failed(Trouble),
}

/// One attempt at a state. Each is a line of the sweep's file, so that the sweep can be continued.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) point: usize,
    pub(super) outcome: Outcome,
    /// The name of the real run. None if the state was rebuilt.
    pub(super) run: Option<String>,
}

/// The attempts at one state.
#[derive(Debug, Clone, Default)]
pub(super) struct Attempts {
    /// The last outcome of the rebuilt state.
    pub(super) rebuilt: Option<Outcome>,
    pub(super) runs: Vec<(String, Outcome)>,
}

impl Attempts {
    /// A real run that is invalid.
    pub(super) fn proof(&self) -> Option<(&str, &Trouble)> {
        self.runs.iter().find_map(|(run, outcome)| match outcome {
            Outcome::Failed(trouble) if trouble.symptom != Symptom::Undecided => {
                Some((&**run, trouble))
            }
            _ => None,
        })
    }

    /// None if the state has not been tried. A run that passes does not clear a rebuilt state that has failed.
    pub(super) fn outcome(&self) -> Option<&Outcome> {
        let weight = |outcome: &&Outcome| match outcome {
            Outcome::Unreached | Outcome::FailedElsewhere(_) => 0,
            Outcome::Failed(trouble) if trouble.symptom == Symptom::Undecided => 1,
            Outcome::Passed => 2,
            Outcome::Failed(_) => 3,
        };
        let of_runs = self
            .runs
            .iter()
            .map(|(_, outcome)| outcome)
            .max_by_key(weight);
        self.rebuilt
            .as_ref()
            .filter(|it| self.proof().is_none() || !matches!(it, Outcome::Passed))
            .or(of_runs)
    }

    pub(super) fn trouble(&self) -> Option<&Trouble> {
        match self.outcome()? {
            Outcome::Failed(trouble) => Some(trouble),
            _ => None,
        }
    }
}

pub(super) struct Outcomes {
    /// By the index of the point.
    pub(super) all: Vec<Attempts>,
    file: File,
}

impl Outcomes {
    /// Reads the attempts so far. A last line that was cut short is tried again.
    pub(super) fn open(path: &Path, points: usize) -> Result<Outcomes> {
        let failed = || format!("cannot read {}", path.display());
        let file = File::options()
            .create(true)
            .append(true)
            .open(path)
            .with_context(failed)?;
        let text = std::fs::read_to_string(path).with_context(failed)?;
        let whole = &text[..text.rfind('\n').map_or(0, |at| at + 1)];
        file.set_len(whole.len() as u64)?;
        let all = vec![Attempts::default(); points];
        let mut outcomes = Outcomes { all, file };
        for line in whole.lines() {
            let entry: Entry = serde_json::from_str(line).with_context(failed)?;
            ensure!(
                entry.point < points,
                "{} does not belong to the recorded run",
                path.display()
            );
            outcomes.note(entry);
        }
        Ok(outcomes)
    }

    pub(super) fn add(&mut self, entry: Entry) -> Result<()> {
        let line = serde_json::to_string(&entry)? + "\n";
        self.note(entry);
        self.file
            .write_all(line.as_bytes())
            .context("cannot store the outcome of a state")
    }

    fn note(
        &mut self,
        Entry {
            point,
            outcome,
            run,
        }: Entry,
    ) {
        match run {
            Some(run) => self.all[point].runs.push((run, outcome)),
            None => self.all[point].rebuilt = Some(outcome),
        }
    }
}

/// The states that fail for one reason.
#[derive(Debug)]
pub(super) struct Cause {
    /// The first state of each stretch of failures, and then the others. The very first has the weakest model.
    pub(super) points: Vec<usize>,
    /// The middle one of the untried states just before the first. The damage may begin there.
    pub(super) earlier: Option<usize>,
    symptom: Symptom,
    anomalies: HashSet<String>,
    activity: Option<(Model, String)>,
    culprits: HashSet<String>,
    contents: HashSet<u64>,
    onsets: usize,
}

/// True for two anomalies of one workload that differ. One bug shows differently in each workload, but seldom in two
/// ways in the same one.
fn are_rivals(one: &str, other: &str) -> bool {
    let [own, others] = [one, other].map(|it| it.rsplit_once(": ").map(|it| it.0));
    own == others && one != other
}

impl Cause {
    fn has_only_rivals_of(&self, anomaly: &str) -> bool {
        !self.anomalies.contains(anomaly) && self.anomalies.iter().any(|it| are_rivals(anomaly, it))
    }

    /// The state whose real run is invalid, of the weakest model. A run can meet another bug on its way to the call,
    /// so one that fails as the rebuilt states do is preferred.
    pub(super) fn proven(&self, points: &[Point], all: &[Attempts]) -> Option<usize> {
        let proofs = self.points.iter().filter_map(|at| {
            let (_, trouble) = all[*at].proof()?;
            let mut anomaly = trouble.anomaly.iter();
            let is_alike =
                trouble.symptom == self.symptom && anomaly.all(|it| self.anomalies.contains(it));
            Some(((points[*at].model, !is_alike), *at))
        });
        proofs.min_by_key(|(rank, _)| *rank).map(|(_, at)| at)
    }
}

/// Damage lasts, so rebuilt states that fail one after the other form a stretch. A stretch belongs to an
/// earlier cause if its first state lacks the same call as one of that cause's, has the same contents, or
/// interrupts the same activity in the same model. A power cut loses many calls at once, so there the same
/// anomaly is enough. So it is for a failing call, whose run has crashes too. For failing calls, the first start is
/// one activity.
///
/// States with [rival anomalies](are_rivals) are kept apart, because one finding would hide the other.
pub(super) fn causes(points: &[Point], all: &[Attempts]) -> Vec<Cause> {
    let mut series: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (at, point) in points.iter().enumerate() {
        let key = (point.model, point.contents.is_none(), point.keeps_names);
        series.entry(key).or_default().push(at);
    }
    let symptom = |at: usize| all[at].trouble().map(|it| it.symptom);
    let anomaly = |at: usize| all[at].trouble()?.anomaly.as_deref();
    let are_alike = |one: usize, other: usize| {
        let mut anomalies = anomaly(one).zip(anomaly(other)).into_iter();
        symptom(one) == symptom(other) && !anomalies.any(|(one, other)| are_rivals(one, other))
    };
    let mut causes: Vec<Cause> = Vec::new();
    for ((model, is_real, _), mut series) in series {
        series.sort_by_key(|it| (points[*it].step, points[*it].is_mid_write));
        // Each with its place in the series.
        let tried = series.iter().copied().enumerate();
        let tried: Vec<_> = tried
            .filter(|(_, at)| all[*at].outcome().is_some())
            .collect();
        let mut end = 0;
        for stretch in tried.chunk_by(|one, next| !is_real && are_alike(one.1, next.1)) {
            let (place, onset) = stretch[0];
            let untried =
                &series[std::mem::replace(&mut end, stretch[stretch.len() - 1].0 + 1)..place];
            let (Some(symptom), first) = (symptom(onset), &points[onset]) else {
                continue;
            };
            let start = (model == Model::Error && first.is_in_first_start).then(String::new);
            let activity = first.activity.clone().or(start).map(|it| (model, it));
            let may_share = |other: Model| {
                model == Model::Error || (first.cut().is_some() && other != Model::Kill)
            };
            let known = causes.iter().position(|it| {
                let own = anomaly(onset);
                it.symptom == symptom
                    && !own.is_some_and(|own| it.has_only_rivals_of(own))
                    && (it.culprits.contains(&first.culprit)
                        || first.contents.is_some_and(|own| it.contents.contains(&own))
                        || (own.is_some_and(|own| it.anomalies.contains(own))
                            && may_share(points[it.points[0]].model))
                        || (activity.is_some() && it.activity == activity))
            });
            let at = known.unwrap_or_else(|| {
                causes.push(Cause {
                    points: Vec::new(),
                    earlier: untried.get(untried.len() / 2).copied().filter(|_| !is_real),
                    symptom,
                    anomalies: HashSet::new(),
                    activity,
                    culprits: HashSet::new(),
                    contents: HashSet::new(),
                    onsets: 0,
                });
                causes.len() - 1
            });
            let (cause, members) = (&mut causes[at], stretch.iter().map(|it| it.1));
            cause.points.insert(cause.onsets, onset);
            cause.points.extend(members.clone().skip(1));
            cause.onsets += 1;
            let anomalies = members.clone().filter_map(anomaly);
            cause.anomalies.extend(anomalies.map(str::to_owned));
            // A later stretch can run into the damage of another cause. The first start makes all files in a row, and
            // a later failure at one of these calls can lose data.
            let is_mixed = known.is_some() || first.is_in_first_start;
            let typical = if is_mixed { 1 } else { stretch.len() };
            cause.culprits.extend(
                members
                    .clone()
                    .take(typical)
                    .map(|it| points[it].culprit.clone()),
            );
            cause
                .contents
                .extend(members.filter_map(|it| points[it].contents));
        }
    }
    causes
}
