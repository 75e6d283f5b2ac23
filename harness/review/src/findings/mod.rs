//! The findings of a store: its violations and unexplained exits, grouped by their [signatures](Failure::signature).
//!
//! Many bugs can have the same anomaly, or die of the same signal. Such violations are also told apart by the kinds of
//! faults that they *need*: as far as the store shows, the fewest that came before one of them on the same build.
//!
//! The list is derived from the runs. Only the team's decisions are stored, in [a file of their own](known).

mod headline;
pub mod known;
mod parameters;
mod recurrence;
mod related;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use ordeal_checker::Verdict;
use ordeal_control::digest::sha256;
use ordeal_store::record::{RunRecord, Setup};
use ordeal_store::verdict::Results;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::{RunFolder, sweeps};
use serde::Serialize;
use serde_json::json;

use headline::Naming;
pub use headline::symptom;
use known::Known;
use parameters::Parameters;
pub(crate) use recurrence::how_often;
pub use recurrence::recurrence;

/// The short playbook in the folder of a run that was shrunk.
pub const RECIPE: &str = "recipe.yaml";

/// True for the run of a search that is only unknown because a strike has missed. Nobody needs to read it.
pub fn is_miss(record: &RunRecord, results: &Results) -> bool {
    record.purpose.is_some() && results.lacks_only_faults()
}

/// One violation or unexplained exit in one run.
#[derive(Debug, Clone, Serialize)]
pub struct Occurrence {
    pub run: String,
    pub started: String,
    pub build: String,
    /// The kinds of the faults before it, in order of time.
    pub faults: Vec<String>,
    /// The same in words: `after disk, power-cut ×5`.
    pub circumstances: String,
    pub reason: String,
    #[serde(skip)]
    pub failure: Failure,
    #[serde(skip)]
    pub title: String,
    #[serde(skip)]
    naming: Arc<Naming>,
    #[serde(skip)]
    system: String,
    #[serde(skip)]
    parameters: Arc<Parameters>,
    #[serde(skip)]
    ops: u64,
    #[serde(skip)]
    pub has_recipe: bool,
    /// The name of its run's folder.
    #[serde(skip)]
    folder: String,
    /// See [`RunRecord::origin`].
    #[serde(skip)]
    origin: Option<String>,
    /// The other anomalies of its history. They are usually its symptoms, so each only counts once those before it are known.
    #[serde(skip)]
    later: Vec<Occurrence>,
}

/// The most urgent comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(into = "&str")]
pub enum State {
    Back,
    New,
    Known,
    Fixed,
}

impl From<State> for &str {
    fn from(state: State) -> Self {
        match state {
            State::Back => "back",
            State::New => "new",
            State::Known => "known",
            State::Fixed => "fixed",
        }
    }
}

#[derive(Debug, Clone, Serialize)]
pub struct Finding {
    pub id: String,
    /// Its signature and its faults, without what differs between runs.
    pub title: String,
    /// Its title for people: `Stale read after the leader is cut off`.
    pub headline: String,
    /// The workload that shows it even before any fault. That may be the client's mistake, and hides other failures.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fails_without_faults: Option<String>,
    pub system: String,
    pub state: State,
    /// Unknown if none of the runs that decide the state proves a bug. Otherwise invalid.
    pub verdict: Verdict,
    /// The ID from an earlier release under which the list has it. That entry may cover other findings, too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listed_as: Option<String>,
    pub link: Option<String>,
    /// The build on which `retest` has found it fixed.
    pub fixed_in: Option<String>,
    /// The kinds of faults that came before it in all its runs.
    pub faults: Kinds,
    pub first: Occurrence,
    pub last: Occurrence,
    /// One without faults, or with the latest recipe, or else the fewest faults, among those that decide the state.
    pub example: Occurrence,
    pub runs: Vec<String>,
    /// The oldest first.
    #[serde(skip)]
    pub occurrences: Vec<Occurrence>,
    /// The findings that all its runs have too. It may be only a symptom of these.
    pub only_with: Vec<String>,
    /// The finding below which it is listed, because at least half of its runs have that one too, or because it has the same symptom
    /// and may need the same faults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listed_with: Option<String>,
    /// The kinds of faults that are part of its ID.
    #[serde(skip)]
    needs: Kinds,
    /// The parameters that are part of its ID, because the list has the same finding under others.
    #[serde(skip)]
    differs: Parameters,
    /// The IDs that it may have had in earlier releases, or before smaller runs showed what it needs.
    #[serde(skip)]
    pub former_ids: BTreeSet<String>,
}

type Kinds = BTreeSet<String>;

/// The server's version, and a digest of the uploaded files if there are any.
pub fn build(folder: &RunFolder, record: &RunRecord) -> String {
    let version = Setup::read(folder.path()).and_then(|it| it.server_version());
    let files: String = record.digests.values().map(String::as_str).collect();
    let digest = (!files.is_empty()).then(|| format!("{:.7}", sha256(files.as_bytes())));
    match (version, digest) {
        (Some(version), Some(digest)) => format!("{version} ({digest})"),
        (version, digest) => version.or(digest).unwrap_or_else(|| "unknown".into()),
    }
}

fn circumstances(faults: &[String]) -> String {
    let series = faults.chunk_by(PartialEq::eq).map(|it| match it.len() {
        1 => it[0].clone(),
        count => format!("{} ×{count}", it[0]),
    });
    match series.reduce(|all, it| all + ", " + &it) {
        Some(all) => format!("after {all}"),
        None => "without faults".into(),
    }
}

impl Occurrence {
    /// Those of a run, each signature once.
    pub fn all(
        name: &str,
        folder: &RunFolder,
        record: &RunRecord,
        results: &Results,
    ) -> Vec<Occurrence> {
        // A failed recovery comes after its crash, and says more.
        let failures = Failure::undecided(results)
            .into_iter()
            .chain(Failure::all(results))
            .map(|it| (it.signature(), it));
        let failures: BTreeMap<String, Failure> = failures.collect();
        let occurrence = |failure: Failure| {
            let proof_ns = failure
                .proven_after(results)
                .map_or(u64::MAX, |it| it.as_nanos() as u64);
            let mut faults = Vec::from_iter(&results.faults);
            faults.retain(|it| it.may_have_acted() && it.start_ns <= proof_ns);
            faults.sort_by_key(|it| it.start_ns);
            let evidence = failure.evidence(results);
            let naming = Arc::new(Naming::new(&failure, evidence.as_ref(), &faults));
            let faults: Vec<String> = faults.iter().map(|it| it.kind.clone()).collect();
            Occurrence {
                naming,
                title: failure.title(evidence.as_ref()),
                run: name.to_owned(),
                started: record.started.clone(),
                build: build(folder, record),
                circumstances: circumstances(&faults),
                faults,
                reason: evidence.map(|it| it.reason).unwrap_or_default(),
                system: record.system["name"]
                    .as_str()
                    .unwrap_or_default()
                    .to_owned(),
                parameters: Arc::new(parameters::of(record)),
                ops: results.figures.ops,
                has_recipe: folder.file(RECIPE).is_file(),
                folder: folder.name(),
                origin: record.origin.clone(),
                later: Vec::new(),
                failure,
            }
        };
        let occurrences = failures.into_values().map(|failure| Occurrence {
            later: failure.later(results).into_iter().map(occurrence).collect(),
            ..occurrence(failure)
        });
        occurrences.collect()
    }

    /// The workload whose history shows it, unless a fault came before it.
    pub fn workload_without_faults(&self) -> Option<&String> {
        self.naming
            .workload
            .as_ref()
            .filter(|_| self.faults.is_empty())
    }

    /// Itself, and the later anomalies that no unlisted one stands for.
    fn with_uncovered(&self, known: &Known) -> Vec<&Occurrence> {
        let is_known = |it: &Occurrence| it.state(it.entry(known)) == State::Known;
        let mut all = vec![self];
        for later in &self.later {
            if later.entry(known).is_some() || all.iter().copied().all(is_known) {
                all.push(later);
            }
        }
        all
    }

    /// The kinds of faults that may tell it from others with its signature.
    fn kinds(&self) -> Kinds {
        let faults = self.faults.iter().filter(|_| !self.failure.is_specific());
        faults.cloned().collect()
    }

    /// The ID of its finding, if that needs these faults. It is the same in every store.
    fn id(&self, needs: &Kinds) -> String {
        self.id_with(&self.failure.signature(), needs)
    }

    fn id_with(&self, signature: &str, needs: &Kinds) -> String {
        let parts = [self.system.as_str(), signature].into_iter();
        let lines: Vec<&str> = parts.chain(needs.iter().map(String::as_str)).collect();
        format!("F{:.8}", sha256(lines.join("\n").as_bytes()))
    }

    /// The same for a finding that these parameters tell from a listed one.
    fn id_under(&self, signature: &str, needs: &Kinds, differs: &Parameters) -> String {
        if differs.is_empty() {
            return self.id_with(signature, needs);
        }
        self.id_with(&format!("{signature}\n{}", json!(differs)), needs)
    }

    /// Its parameters that keep the entry with an ID from covering it.
    fn deviation_from(&self, id: &str, known: &Known) -> Parameters {
        let entry = known.entry(id).filter(|it| it.fixed.is_none());
        let deviation = entry.map(|it| parameters::deviation(&self.parameters, &it.with));
        deviation.unwrap_or_default()
    }

    /// The entry that covers it: one that was fixed before it, one that is still open, and then the one with the most faults.
    fn entry<'a>(&self, known: &'a Known) -> Option<&'a known::Entry> {
        self.entry_with(&self.failure.signatures(), known)
    }

    /// The entry that covers it under a title of earlier releases.
    fn former_entry<'a>(&self, known: &'a Known) -> Option<&'a known::Entry> {
        let signatures: Vec<String> = self.failure.former().map(|it| it.signature()).collect();
        self.entry_with(&signatures, known)
    }

    /// Its IDs if it needs all its faults: under its title, and under those of earlier releases.
    fn ids(&self) -> Vec<String> {
        let former = self.failure.former().map(|failure| Occurrence {
            failure,
            ..self.clone()
        });
        former
            .map(|it| it.id(&it.kinds()))
            .chain([self.id(&self.kinds())])
            .collect()
    }

    fn entry_with<'a>(&self, signatures: &[String], known: &'a Known) -> Option<&'a known::Entry> {
        let covers = |it: &&known::Entry| {
            let mut ids = signatures
                .iter()
                .map(|own| self.id_under(own, &it.faults, &it.differs));
            it.faults.iter().all(|kind| self.faults.contains(kind))
                && ids.any(|id| id == it.id)
                && parameters::deviation(&self.parameters, &it.differs).is_empty()
                && self.deviation_from(&it.id, known).is_empty()
        };
        let entries = known.findings.iter().filter(covers);
        entries.max_by_key(|it| (Reverse(self.state(Some(it))), it.faults.len()))
    }

    fn state(&self, entry: Option<&known::Entry>) -> State {
        let started = humantime::parse_rfc3339(&self.started);
        match entry.map(|it| &it.fixed) {
            None => State::New,
            Some(None) => State::Known,
            Some(Some(fixed)) if started.is_ok_and(|it| it < fixed.at.0) => State::Fixed,
            Some(Some(_)) => State::Back,
        }
    }
}

/// True if a word has the form of a finding's ID.
pub fn is_id(word: &str) -> bool {
    let digits = word.strip_prefix('F').unwrap_or_default();
    digits.len() == 8 && digits.chars().all(|it| it.is_ascii_hexdigit())
}

/// The findings of some violations: the most urgent first, then those without faults, and then the latest. Each is
/// followed by those that are [listed with](Finding::listed_with) it.
pub fn group<'a>(all: impl IntoIterator<Item = &'a Occurrence>, known: &Known) -> Vec<Finding> {
    let (mut groups, deviations) = assign(all, known);
    join_repetitions(&mut groups, known);
    let findings = groups.into_iter().filter_map(|(id, (needs, mut own))| {
        own.sort_by_key(|it| &it.started);
        let former_entry = || own.iter().find_map(|it| it.former_entry(known));
        let entry = known.entry(&id).or_else(former_entry);
        let listed_as = entry.map(|it| it.id.clone()).filter(|it| *it != id);
        // A repetition of the milder form recognises both.
        let is_gravest = |it: &Occurrence| it.failure.signatures().len() == 1;
        let example = *own.iter().min_by_key(|it| {
            (
                it.state(entry),
                it.failure.is_undecided(),
                !it.faults.is_empty(),
                Reverse(it.has_recipe.then_some(&it.started)),
                it.faults.len(),
                is_gravest(it),
                it.ops,
            )
        })?;
        let is_common = |kind: &&String| own.iter().all(|it| it.faults.contains(kind));
        let namesake = namesake(example, &own);
        let told = if namesake.title == example.title {
            example
        } else {
            namesake
        };
        let mut headline = headline::of(told, &needs, &own);
        let differs = entry.map(|it| &it.differs).or(deviations.get(&id));
        let differs = differs.cloned().unwrap_or_default();
        if !differs.is_empty() {
            headline = format!("{headline}, with {}", parameters::in_words(&differs));
        }
        Some(Finding {
            title: title(namesake, &needs),
            headline,
            differs,
            fails_without_faults: example.workload_without_faults().cloned(),
            listed_with: None,
            system: example.system.clone(),
            state: example.state(entry),
            verdict: example.failure.verdict(),
            link: entry.and_then(|it| it.link.clone()).map(String::from),
            fixed_in: entry.and_then(|it| Some(it.fixed.as_ref()?.build.clone())),
            faults: example.faults.iter().filter(is_common).cloned().collect(),
            first: (*own.first()?).clone(),
            last: (*own.last()?).clone(),
            example: example.clone(),
            runs: own.iter().map(|it| it.run.clone()).collect(),
            occurrences: own.iter().copied().cloned().collect(),
            only_with: Vec::new(),
            former_ids: own
                .iter()
                .flat_map(|it| it.ids())
                .chain(listed_as.clone())
                .collect(),
            listed_as,
            needs,
            id,
        })
    });
    let mut findings: Vec<Finding> = findings.collect();
    findings.sort_by_cached_key(|it| {
        (
            it.state,
            !it.example.faults.is_empty(),
            Reverse(it.last.started.clone()),
        )
    });
    headline::tell_apart(&mut findings);
    related::list_together(&mut findings);
    findings
}

/// For each ID, the kinds of faults that its finding needs, and its occurrences.
type Groups<'a> = BTreeMap<String, (Kinds, Vec<&'a Occurrence>)>;

/// Gives each occurrence an ID. Also returns the parameters that are part of some of the IDs.
fn assign<'a>(
    all: impl IntoIterator<Item = &'a Occurrence>,
    known: &Known,
) -> (Groups<'a>, BTreeMap<String, Parameters>) {
    let mut alike: BTreeMap<(String, &str), BTreeMap<Kinds, Vec<&Occurrence>>> = BTreeMap::new();
    for it in all.into_iter().flat_map(|it| it.with_uncovered(known)) {
        let of_build = alike.entry((it.id(&Kinds::new()), &it.build)).or_default();
        of_build.entry(it.kinds()).or_default().push(it);
    }
    let mut groups: Groups<'a> = BTreeMap::new();
    let mut deviations: BTreeMap<String, Parameters> = BTreeMap::new();
    for ((_, build), of_build) in &alike {
        for (kinds, own) in of_build {
            let first = own[0];
            let mut choices = Vec::new();
            for signature in first.failure.signatures() {
                let seen = alike.get(&(first.id_with(&signature, &Kinds::new()), *build));
                let seen = seen.into_iter().flat_map(BTreeMap::keys);
                let fewer = seen.filter(|it| it.is_subset(kinds));
                choices.extend(fewer.map(|it| (first.id_with(&signature, it), it)));
            }
            let fewest = choices.into_iter().min_by_key(|it| it.1.len());
            let fewest = fewest.expect("its own faults are a choice");
            for it in own {
                let listed = it.entry(known).map(|it| (it.id.clone(), &it.faults));
                let (id, needs) = listed.unwrap_or_else(|| {
                    let (id, needs) = fewest.clone();
                    let deviation = it.deviation_from(&id, known);
                    if deviation.is_empty() {
                        return (id, needs);
                    }
                    let id = it.id_under(&it.failure.signature(), needs, &deviation);
                    deviations.insert(id.clone(), deviation);
                    (id, needs)
                });
                groups
                    .entry(id)
                    .or_insert_with(|| (needs.clone(), Vec::new()))
                    .1
                    .push(it);
            }
        }
    }
    (groups, deviations)
}

/// A run that shrinks or retests a finding belongs to it, even if the violation came after further faults this time. It only stays
/// apart if it lacks a fault that the finding needs, or the list covers it.
fn join_repetitions(groups: &mut Groups<'_>, known: &Known) {
    let key = |run: &String, it: &Occurrence| (run.clone(), it.failure.signatures().swap_remove(0));
    let mut all = Vec::new();
    for (id, (needs, own)) in groups.iter_mut() {
        all.extend(own.drain(..).map(|it| (it, (id.clone(), needs.clone()))));
    }
    all.sort_by_key(|(it, _)| &it.started);
    let mut homes: BTreeMap<_, (String, Kinds)> = BTreeMap::new();
    for (it, own) in all {
        let origin = it.origin.as_ref().and_then(|run| homes.get(&key(run, it)));
        let joins =
            |home: &&(String, Kinds)| home.1.is_subset(&it.kinds()) && it.entry(known).is_none();
        let home = origin.filter(joins).cloned().unwrap_or(own);
        groups
            .entry(home.0.clone())
            .and_modify(|group| group.1.push(it));
        homes.insert(key(&it.folder, it), home);
    }
}

/// One with the title that most runs have. Those that shrink or retest another have no say, unless there are only such.
fn namesake<'a>(example: &'a Occurrence, all: &[&'a Occurrence]) -> &'a Occurrence {
    let mut votes: BTreeMap<&String, (usize, &Occurrence)> = BTreeMap::new();
    for it in all.iter().filter(|it| it.origin.is_none()) {
        votes.entry(&it.title).or_insert((0, it)).0 += 1;
    }
    let candidates = votes.into_values();
    let chosen = candidates.max_by_key(|(count, it)| (*count, it.title == example.title));
    chosen.map_or(example, |(_, it)| it)
}

fn title(Occurrence { failure, title, .. }: &Occurrence, needs: &Kinds) -> String {
    match ordeal_control::names::join(needs, ", ") {
        _ if failure.is_specific() => title.clone(),
        none if none.is_empty() => format!("{title}, without faults"),
        kinds => format!("{title}, after {kinds}"),
    }
}

/// The findings of a store, and the errors of the runs that cannot be read.
pub fn of_store(store: &Path, known: &Known) -> Result<(Vec<Finding>, Vec<anyhow::Error>)> {
    let (mut all, mut errors) = (Vec::new(), Vec::new());
    for (name, folder) in sweeps::all_runs(store)? {
        let read = || {
            anyhow::Ok((
                folder.read_json("run.json")?,
                folder.read_json("results.json")?,
            ))
        };
        match read() {
            Ok((record, results)) => all.extend(Occurrence::all(&name, &folder, &record, &results)),
            Err(error) if folder.file("results.json").exists() => errors.push(error),
            // It has not ended.
            Err(_) => {}
        }
    }
    Ok((group(&all, known), errors))
}

/// The IDs of a run's findings, if it has some and all are known. Such a run does not fail a command.
///
/// Empty if the harness has failed, because the run may then have missed a new one.
pub fn known_in(folder: &RunFolder, known: &Known) -> Result<Vec<String>> {
    if known.findings.is_empty() {
        return Ok(Vec::new());
    }
    let Some(results) = folder
        .results()?
        .filter(|results| results.harness.ok && results.interrupted.is_none())
    else {
        return Ok(Vec::new());
    };
    let occurrences = Occurrence::all(
        &folder.name(),
        folder,
        &folder.read_json("run.json")?,
        &results,
    );
    let findings = group(&occurrences, known);
    let is_covered = findings.iter().all(|finding| finding.state == State::Known)
        && findings
            .iter()
            .any(|finding| finding.verdict == results.verdict);
    let covered = findings.into_iter().filter(|_| is_covered);
    Ok(covered.map(|finding| finding.id).collect())
}

/// The warning about a finding that [needs no fault](Finding::fails_without_faults).
pub fn warning_without_faults(workload: &str) -> String {
    format!(
        "It needs no fault, so check the client first. It can hide other failures of the workload {workload}."
    )
}

impl Finding {
    /// True if only their faults tell the two apart.
    pub fn has_symptom_of(&self, other: &Finding) -> bool {
        let symptom = |finding: &Finding| finding.example.failure.signatures().swap_remove(0);
        self.system == other.system
            && self.differs == other.differs
            && symptom(self) == symptom(other)
    }

    /// Its entry in the list, which is added if there is none.
    pub fn note_in<'a>(&self, known: &'a mut Known) -> &'a mut known::Entry {
        let entry = known.entry_or_new(&self.id);
        if entry.title.is_empty() {
            entry.title = format!("{}: {}", self.system, self.headline);
            entry.with = parameters::common(self.occurrences.iter().map(|it| &*it.parameters));
            entry.differs.clone_from(&self.differs);
        }
        entry.faults.clone_from(&self.needs);
        entry
    }
}
