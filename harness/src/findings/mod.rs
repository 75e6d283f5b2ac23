//! The findings of a store: its violations, grouped by their [signatures](Failure::signature).
//!
//! The list is derived from the runs. Only the team's decisions are stored, in [a file of their own](known).

pub(crate) mod known;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Result;
use ordeal_control::digest::sha256;
use serde::Serialize;

use crate::store::record::{RunRecord, Setup};
use crate::store::{RunFolder, sweeps};
use crate::verdict::Results;
use crate::verdict::failure::Failure;
use known::Known;

/// One violation in one run.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Occurrence {
    pub(crate) run: String,
    pub(crate) started: String,
    pub(crate) build: String,
    /// The kinds of the faults before it, in order of time.
    pub(crate) faults: Vec<String>,
    pub(crate) reason: String,
    #[serde(skip)]
    pub(crate) failure: Failure,
    #[serde(skip)]
    system: String,
    #[serde(skip)]
    ops: u64,
}

/// The most urgent comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(into = "&str")]
pub(crate) enum State {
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
pub(crate) struct Finding {
    pub(crate) id: String,
    pub(crate) title: String,
    pub(crate) system: String,
    pub(crate) state: State,
    pub(crate) link: Option<String>,
    /// The kinds of faults that came before it in all its runs.
    pub(crate) faults: BTreeSet<String>,
    pub(crate) first: Occurrence,
    pub(crate) last: Occurrence,
    /// The one with the fewest faults, among those that decide the state.
    pub(crate) example: Occurrence,
    pub(crate) runs: Vec<String>,
}

/// The server's version, and a digest of the uploaded files if there are any.
pub(crate) fn build(folder: &RunFolder, record: &RunRecord) -> String {
    let version = Setup::read(folder.path()).and_then(|it| it.server_version());
    let files: String = record.digests.values().map(String::as_str).collect();
    let digest = (!files.is_empty()).then(|| format!("{:.7}", sha256(files.as_bytes())));
    match (version, digest) {
        (Some(version), Some(digest)) => format!("{version} ({digest})"),
        (version, digest) => version.or(digest).unwrap_or_else(|| "unknown".into()),
    }
}

impl Occurrence {
    /// The violations of a run, each signature once.
    pub(crate) fn all(
        name: &str,
        folder: &RunFolder,
        record: &RunRecord,
        results: &Results,
    ) -> Vec<Occurrence> {
        // A failed recovery comes after its crash, and says more.
        let failures = Failure::all(results)
            .into_iter()
            .map(|it| (it.signature(), it));
        let failures: BTreeMap<String, Failure> = failures.collect();
        let occurrences = failures.into_values().map(|failure| {
            let proof_ns = failure
                .proven_after(results)
                .map_or(u64::MAX, |it| it.as_nanos() as u64);
            let mut faults = Vec::from_iter(&results.faults);
            faults.retain(|it| it.may_have_acted() && it.start_ns <= proof_ns);
            faults.sort_by_key(|it| it.start_ns);
            Occurrence {
                run: name.to_owned(),
                started: record.started.clone(),
                build: build(folder, record),
                faults: faults.iter().map(|it| it.kind.clone()).collect(),
                reason: failure
                    .evidence(results)
                    .map(|it| it.reason)
                    .unwrap_or_default(),
                system: record.system["name"]
                    .as_str()
                    .unwrap_or_default()
                    .to_owned(),
                ops: results.figures.ops,
                failure,
            }
        });
        occurrences.collect()
    }

    fn state(&self, entry: Option<&known::Entry>) -> State {
        let entry = entry.filter(|it| it.faults.iter().all(|kind| self.faults.contains(kind)));
        let started = humantime::parse_rfc3339(&self.started);
        match entry.map(|it| &it.fixed) {
            None => State::New,
            Some(None) => State::Known,
            Some(Some(fixed)) if started.is_ok_and(|it| it < fixed.at.0) => State::Fixed,
            Some(Some(_)) => State::Back,
        }
    }
}

/// The ID of a failure of a system. It is the same in every store.
pub(crate) fn id(system: &str, failure: &Failure) -> String {
    let signature = format!("{system}\n{}", failure.signature());
    format!("F{:.8}", sha256(signature.as_bytes()))
}

/// The signatures of those violations of a run that are known, and not marked as fixed.
pub(crate) fn known_in(folder: &RunFolder, results: &Results, known: &Known) -> Vec<String> {
    let all = folder
        .read_json("run.json")
        .map(|it| Occurrence::all("", folder, &it, results));
    let is_known =
        |it: &Occurrence| it.state(known.entry(&id(&it.system, &it.failure))) == State::Known;
    let all = all.into_iter().flatten().filter(is_known);
    all.map(|it| it.failure.signature()).collect()
}

/// True if a word has the form of a finding's ID.
pub(crate) fn is_id(word: &str) -> bool {
    let digits = word.strip_prefix('F').unwrap_or_default();
    digits.len() == 8 && digits.chars().all(|it| it.is_ascii_hexdigit())
}

/// The findings of some violations: the most urgent first, and then the latest.
pub(crate) fn group<'a>(
    all: impl IntoIterator<Item = &'a Occurrence>,
    known: &Known,
) -> Vec<Finding> {
    let mut groups: BTreeMap<String, Vec<&Occurrence>> = BTreeMap::new();
    for occurrence in all {
        groups
            .entry(id(&occurrence.system, &occurrence.failure))
            .or_default()
            .push(occurrence);
    }
    let findings = groups.into_iter().filter_map(|(id, mut own)| {
        own.sort_by_key(|it| &it.started);
        let entry = known.entry(&id);
        let example = *own
            .iter()
            .min_by_key(|it| (it.state(entry), it.faults.len(), it.ops))?;
        let is_common = |kind: &&String| own.iter().all(|it| it.faults.contains(kind));
        Some(Finding {
            title: example.failure.to_string(),
            system: example.system.clone(),
            state: example.state(entry),
            link: entry.and_then(|it| it.link.clone()).map(String::from),
            faults: example.faults.iter().filter(is_common).cloned().collect(),
            first: (*own.first()?).clone(),
            last: (*own.last()?).clone(),
            example: example.clone(),
            runs: own.iter().map(|it| it.run.clone()).collect(),
            id,
        })
    });
    let mut findings: Vec<Finding> = findings.collect();
    findings.sort_by(|one, other| {
        (one.state, &other.last.started).cmp(&(other.state, &one.last.started))
    });
    findings
}

/// The findings of a store, and the errors of the runs that cannot be read.
pub(crate) fn of_store(store: &Path, known: &Known) -> Result<(Vec<Finding>, Vec<anyhow::Error>)> {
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

impl Finding {
    /// Adds it to the list, or updates its entry. Many bugs can have the same anomaly, so a finding without an
    /// error of the server is only known after the same kinds of faults.
    pub(crate) fn note_in<'a>(&self, known: &'a mut Known) -> &'a mut known::Entry {
        let is_listed = known.entry(&self.id).is_some();
        let entry = known.entry_or_new(&self.id);
        if is_listed {
            entry.faults.retain(|it| self.faults.contains(it));
            return entry;
        }
        entry.title = format!("{}: {}", self.system, self.title);
        if !self.example.failure.is_specific() {
            entry.faults.clone_from(&self.faults);
        }
        entry
    }
}
