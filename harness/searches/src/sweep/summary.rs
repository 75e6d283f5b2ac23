//! The result of a sweep: how much of it was tried, and what it has found. It is printed, and kept in the
//! sweep's folder as JSON and as a page.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::Result;
use ordeal_checker::Verdict;
use ordeal_launch::Place;
use ordeal_review::findings::known::Known;
use ordeal_review::findings::{self, Occurrence};
use ordeal_review::report::many;
use ordeal_runner::Plan;
use ordeal_store::RunFolder;
use ordeal_store::exit::Exit;
use ordeal_store::record::Setup;
use ordeal_store::sweeps::{self, RUNS};
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{Gap, Results};
use serde::Serialize;

use super::agenda::Timing;
use super::lane::{self, Work};
use super::outcomes::{Attempts, Outcome, causes};
use super::points::{Model, Point};
use super::strip::{self, Cell};
use crate::page;

#[derive(Debug, Default, Serialize)]
pub struct Summary {
    verdict: &'static str,
    /// The verdict with its reason, in a sentence.
    headline: String,
    /// `etcd 3.4.16 on 1 node`
    system: String,
    /// True if every state was tried.
    is_complete: bool,
    total: Counts,
    models: BTreeMap<Model, Counts>,
    findings: Vec<FailingStates>,
    /// The causes that no real run has shown.
    unconfirmed: Vec<FailingStates>,
    /// The classes whose call did not occur in any real run.
    not_reached: Vec<String>,
    /// The causes of the gaps.
    notes: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    gaps: Vec<Gap>,
    /// Of the states that this command has rebuilt.
    timing: Timing,
    recorded_run: PathBuf,
    page: PathBuf,
    #[serde(skip)]
    pub place: Place,
}

#[derive(Debug, Default, Serialize)]
struct Counts {
    states: usize,
    states_tried: usize,
    classes: usize,
    classes_tried: usize,
}

/// A way to a finding of the store: the states that fail for one reason.
#[derive(Debug, Default, Serialize)]
struct FailingStates {
    /// Those of the store's finding. Several reasons can lead to the same one.
    id: Option<String>,
    title: Option<String>,
    headline: Option<String>,
    /// The weakest model that shows it.
    model: Option<Model>,
    fault: String,
    reason: String,
    /// The check's explanation, with the last lines of the server's log.
    explanation: Vec<String>,
    /// The first line of the server's log that shows it.
    #[serde(skip)]
    logged: Option<String>,
    states: usize,
    /// The number of real runs for it.
    runs: usize,
    /// The invalid run. It has `playbook.yaml`, which repeats it.
    run: Option<PathBuf>,
    /// For each node: the archive of its data, and the command that starts the server on that.
    archives: Vec<(PathBuf, String)>,
    /// True if the archives have the data at the fault. Otherwise they have that at the end of the run.
    is_rebuilt: bool,
    strip: Vec<Cell>,
    /// True if the harness has failed, so that nothing is known about these states.
    is_of_harness: bool,
}

fn is_tried(attempts: &Attempts) -> bool {
    matches!(
        attempts.outcome(),
        Some(Outcome::Passed | Outcome::Failed(_))
    )
}

impl Counts {
    fn of<'a>(
        points: &[Point],
        all: &[Attempts],
        chosen: impl Iterator<Item = &'a usize> + Clone,
    ) -> Counts {
        let classes = |chosen: &mut dyn Iterator<Item = &usize>| {
            chosen
                .map(|it| &points[*it].class)
                .collect::<BTreeSet<_>>()
                .len()
        };
        let tried = chosen.clone().filter(|it| is_tried(&all[**it]));
        Counts {
            states: chosen.clone().count(),
            states_tried: tried.clone().count(),
            classes: classes(&mut { chosen }),
            classes_tried: classes(&mut { tried }),
        }
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts {
            states,
            states_tried,
            classes,
            classes_tried,
        } = self;
        write!(
            f,
            "{states_tried} of {states} states, {classes_tried} of {classes} classes"
        )
    }
}

/// The lines for a sweep in progress: the findings whose states are not `announced` yet, and the counts.
pub(super) fn progress(
    work: &Work<'_>,
    shard: &[usize],
    announced: &mut BTreeSet<usize>,
) -> Vec<String> {
    let agenda = work.agenda();
    let all = &agenda.outcomes.all;
    let causes = causes(work.points, all);
    let proven: Vec<usize> = causes
        .iter()
        .filter_map(|it| it.proven(work.points, all))
        .collect();
    let new = proven.iter().filter(|it| announced.insert(**it));
    let new = new.map(|it| format!("confirmed: {}", work.points[*it].describe(work.timeline)));
    let counts = format!(
        "{}; confirmed: {}, candidates: {}",
        Counts::of(work.points, all, shard.iter()),
        proven.len(),
        causes.len() - proven.len()
    );
    new.chain([counts]).collect()
}

impl FailingStates {
    fn heading(&self) -> String {
        match (self.id.as_ref().zip(self.headline.as_ref()), &self.run) {
            (Some((id, title)), _) => format!("{id} {title}"),
            (None, Some(_)) => "invalid".into(),
            (None, None) => "unconfirmed".into(),
        }
    }

    /// Adds the violation of an invalid run.
    fn shown_by(mut self, run: &Path, results: &Results) -> FailingStates {
        self.reason = lane::violation(results)
            .map(|it| it.reason)
            .unwrap_or_default();
        for property in results
            .properties
            .iter()
            .filter(|it| it.verdict == Verdict::Invalid)
        {
            let mut lines = property.evidence.iter().flat_map(|it| &it.log);
            self.logged = self.logged.or(lines.next().cloned());
            let report = &property.report;
            let of_anomaly = report.anomalies.first().map(|it| &it.explanation);
            let own = Some(&report.explanation)
                .filter(|it| !it.is_empty())
                .or(of_anomaly);
            self.explanation
                .extend(own.into_iter().flatten().take(12).cloned());
        }
        self.run = Some(run.to_owned());
        self
    }
}

fn archives(plan: &Plan, run: &RunFolder, nodes: &[String]) -> Result<Vec<(PathBuf, String)>> {
    let nodes = plan.system.nodes.iter().zip(nodes);
    let files = nodes.map(|(node, name)| (node, run.file(&format!("{name}.tar.gz"))));
    let packed = files.filter(|(_, file)| file.is_file());
    packed
        .map(|(node, file)| Ok((file, plan.system.portable_command(node)?)))
        .collect()
}

/// The violations of runs that never got to the fault of their state.
fn found_elsewhere(folder: &Path, all: &[Attempts]) -> Result<Vec<FailingStates>> {
    let mut kinds: BTreeMap<_, Vec<&String>> = BTreeMap::new();
    for (run, outcome) in all.iter().flat_map(|it| &it.runs) {
        if let Outcome::FailedElsewhere(it) = outcome {
            kinds
                .entry((it.symptom, &it.anomaly))
                .or_default()
                .push(run);
        }
    }
    let findings = kinds.into_values().map(|runs| {
        let run = RunFolder::open(&folder.join(RUNS), runs[0])?;
        let finding = FailingStates {
            fault: "a run in which the aimed fault did not strike, or was not needed".into(),
            runs: runs.len(),
            ..FailingStates::default()
        };
        Ok(finding.shown_by(run.path(), &run.read_json("results.json")?))
    });
    findings.collect()
}

impl Summary {
    fn with(gaps: Vec<Gap>) -> Summary {
        Summary {
            notes: gaps.iter().map(|it| it.cause.clone()).collect(),
            gaps,
            ..Summary::default()
        }
    }

    /// The summary of a sweep whose recorded run is invalid already.
    pub(super) fn of_recording(
        folder: &Path,
        plan: &Plan,
        recorded: &RunFolder,
        results: &Results,
    ) -> Result<Summary> {
        let finding = FailingStates {
            fault: "the recorded run, with a kill and a clean stop".into(),
            runs: 1,
            ..FailingStates::default()
        };
        let cause = "no state was tried, because the recorded run is invalid; another --seed records a new one";
        let summary = Summary {
            findings: vec![finding.shown_by(recorded.path(), results)],
            ..Summary::with(vec![Gap::left_out("the states", None, cause.into())])
        };
        summary.store(folder, plan, recorded)
    }

    pub(super) fn new(
        folder: &Path,
        work: &Work<'_>,
        shard: &[usize],
        gaps: Vec<Gap>,
    ) -> Result<Summary> {
        let (agenda, points) = (work.agenda(), work.points);
        let all = &agenda.outcomes.all;
        let mut summary = Summary {
            total: Counts::of(points, all, shard.iter()),
            timing: agenda.timing,
            ..Summary::with(gaps)
        };
        for model in shard
            .iter()
            .map(|it| points[*it].model)
            .collect::<BTreeSet<_>>()
        {
            let own = shard.iter().filter(|it| points[**it].model == model);
            summary.models.insert(model, Counts::of(points, all, own));
        }
        let mut reached: BTreeSet<&String> = shard
            .iter()
            .filter(|it| is_tried(&all[**it]))
            .map(|it| &points[*it].class)
            .collect();
        for at in shard.iter().filter(|it| {
            matches!(
                all[**it].outcome(),
                Some(Outcome::Unreached | Outcome::FailedElsewhere(_))
            )
        }) {
            summary.not_reached.extend(
                reached
                    .insert(&points[*at].class)
                    .then(|| points[*at].describe(work.timeline)),
            );
        }
        for cause in causes(points, all) {
            let at = cause.proven(points, all).unwrap_or(cause.points[0]);
            let finding = FailingStates {
                model: Some(points[at].model),
                fault: points[at].describe(work.timeline),
                reason: all[at]
                    .trouble()
                    .map(|it| it.reason.clone())
                    .unwrap_or_default(),
                is_rebuilt: points[at].contents.is_some(),
                states: cause.points.len(),
                runs: cause.points.iter().map(|it| all[*it].runs.len()).sum(),
                strip: strip::around(work.timeline, &points[at]),
                is_of_harness: all[at].trouble().is_some_and(|it| it.is_of_harness),
                ..FailingStates::default()
            };
            let Some((run, _)) = all[at].proof() else {
                summary.unconfirmed.push(finding);
                continue;
            };
            let run = RunFolder::open(&folder.join(RUNS), run)?;
            let archives = archives(work.plan, &run, &work.timeline.nodes)?;
            summary.findings.push(
                FailingStates {
                    archives,
                    ..finding
                }
                .shown_by(run.path(), &run.read_json("results.json")?),
            );
        }
        summary.findings.extend(found_elsewhere(folder, all)?);
        summary.store(folder, work.plan, work.recorded)
    }

    fn store(mut self, folder: &Path, plan: &Plan, recorded: &RunFolder) -> Result<Summary> {
        let version = Setup::read(recorded.path()).and_then(|it| it.server_version());
        self.system = format!(
            "{}{} on {}",
            plan.system.definition.name,
            version.map(|it| format!(" {it}")).unwrap_or_default(),
            many(plan.system.nodes.len(), "node")
        );
        self.identify(folder)?;
        self.verdict = page::verdict(self.exit());
        self.is_complete = self.total.states > 0 && self.total.states_tried == self.total.states;
        (self.recorded_run, self.page) = (recorded.path().to_owned(), folder.join("report.html"));
        self.headline = self.headline();
        let stored = serde_json::to_string_pretty(&self)?;
        page::write(&folder.join(sweeps::SUMMARY), &stored)?;
        page::write(&self.page, &ordeal_review::site::sweep_page(folder)?)?;
        ordeal_store::hand_over(folder);
        Ok(self)
    }

    fn identify(&mut self, folder: &Path) -> Result<()> {
        let Some(store) = folder.parent().filter(|_| !self.findings.is_empty()) else {
            return Ok(());
        };
        let (of_store, _) = findings::of_store(store, &Known::read(&Known::file(store))?)?;
        for own in &mut self.findings {
            let name = own
                .run
                .iter()
                .find_map(|it| it.file_name())
                .unwrap_or_default();
            let run = RunFolder::open(&folder.join(RUNS), &name.to_string_lossy())?;
            let name = sweeps::name_of(&sweeps::path_in(store, &run));
            let signature = Failure::of(&run.read_json("results.json")?).map(|it| it.signature());
            let is_own =
                |it: &Occurrence| it.run == name && Some(it.failure.signature()) == signature;
            let finding = of_store.iter().find(|it| it.occurrences.iter().any(is_own));
            (own.id, own.title) = finding.map(|it| (it.id.clone(), it.title.clone())).unzip();
            own.headline = finding.map(|it| it.headline.clone());
        }
        let order: Vec<_> = self.findings.iter().map(|it| it.id.clone()).collect();
        self.findings
            .sort_by_key(|own| order.iter().position(|it| *it == own.id));
        Ok(())
    }

    /// The classes that were tried, and all of them.
    pub(crate) fn classes(&self) -> (usize, usize) {
        (self.total.classes_tried, self.total.classes)
    }

    /// The failed states that no run has confirmed, each with its page.
    pub(crate) fn doubts(&self) -> impl Iterator<Item = String> {
        self.unconfirmed
            .iter()
            .map(|it| format!("{}: {}; see {}", it.fault, it.reason, self.page.display()))
    }

    pub fn exit(&self) -> Exit {
        let has_all_classes =
            self.total.classes > 0 && self.total.classes_tried == self.total.classes;
        if !self.findings.is_empty() {
            Exit::Invalid
        } else if self.has_harness_failed() {
            Exit::Harness
        } else if has_all_classes && self.unconfirmed.is_empty() {
            Exit::Valid
        } else {
            Exit::Unknown
        }
    }

    fn has_harness_failed(&self) -> bool {
        self.unconfirmed.iter().any(|it| it.is_of_harness)
    }

    fn headline(&self) -> String {
        let total = &self.total;
        let ids: BTreeSet<_> = self.findings.iter().map(|it| &it.id).collect();
        match (self.findings.len(), self.unconfirmed.len()) {
            (ways @ 1.., _) if ways == ids.len() => format!("invalid: {}", many(ways, "finding")),
            (ways @ 1.., _) => format!(
                "invalid: {}, reached in {ways} ways",
                many(ids.len(), "finding")
            ),
            _ if self.has_harness_failed() => {
                "unknown: the harness has failed in some states".into()
            }
            (_, 1..) => {
                "unknown: some states have failed, and no real run has confirmed that so far".into()
            }
            _ if total.states == 0 => {
                "unknown: there is no state; the server may not write to its `data` folders".into()
            }
            _ if total.classes_tried < total.classes => {
                "unknown: nothing found, but some classes were not tried".into()
            }
            _ if self.is_complete => "valid: every state has passed".into(),
            _ => format!(
                "valid for one state of each class; {} states are not tried",
                total.states - total.states_tried
            ),
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut previous = None;
        for finding in self.findings.iter().chain(&self.unconfirmed) {
            let heading = finding.heading();
            if previous.replace(heading.clone()).as_ref() != Some(&heading) {
                writeln!(f, "{heading}")?;
            }
            let model = finding
                .model
                .map(|it| format!("{}: ", it.name()))
                .unwrap_or_default();
            writeln!(f, "  {model}{}\n  {}", finding.fault, finding.reason)?;
            if let Some(line) = &finding.logged {
                writeln!(f, "  log: {line}")?;
            }
            writeln!(
                f,
                "  failing states: {}, real runs: {}",
                finding.states, finding.runs
            )?;
            if let Some(run) = &finding.run {
                let playbook = run.join("playbook.yaml").display().to_string();
                writeln!(
                    f,
                    "  repeat it: {}",
                    self.place.command_to_repeat("run", &playbook)
                )?;
                let run = run.display().to_string();
                let run = shlex::try_quote(&run).unwrap_or_default();
                writeln!(f, "  report it: ordeal report {run} --upstream")?;
            }
            writeln!(f)?;
        }
        for class in &self.not_reached {
            writeln!(f, "not reached: {class}")?;
        }
        for note in &self.notes {
            writeln!(f, "note: {note}")?;
        }
        writeln!(f, "{}", self.system)?;
        for (model, counts) in &self.models {
            writeln!(f, "{:<7} {counts}", model.name())?;
        }
        writeln!(f, "{}", self.headline())?;
        if !self.is_complete && self.total.states > 0 {
            writeln!(
                f,
                "the same command, without --quick and --fail-fast, continues the sweep"
            )?;
        }
        write!(f, "report: {}", self.page.display())
    }
}
