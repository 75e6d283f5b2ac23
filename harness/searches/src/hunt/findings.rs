//! The part of the store's findings that the runs of one hunt have. A hunt keeps no findings of its own.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Result;
use ordeal_checker::Verdict;
use ordeal_review::findings::known::Known;
use ordeal_review::findings::{self, Occurrence, State};
use ordeal_store::record::RunRecord;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{Gap, GapKind, PROGRESS, Property, RECOVERY};
use ordeal_store::{RunFolder, sweeps};
use serde::Serialize;

use crate::shrink::{self, RecipeRecord, Shrunk};

/// The runs of a store, each read once, and which of them belong to the hunt.
#[derive(Default)]
pub(super) struct StoreView {
    runs: BTreeMap<String, StoredRun>,
    /// The paths of the runs whose files cannot be read, each with the error.
    damaged: BTreeMap<String, String>,
    /// The runs that have a record of the hunt, by their paths in the store, each with what it was shrunk to.
    pub(super) searched: BTreeMap<String, Vec<(Failure, Shrunk)>>,
    /// The names of the folders of its sweeps.
    pub(super) sweeps: BTreeSet<String>,
}

struct StoredRun {
    folder: RunFolder,
    path: String,
    purpose: Option<String>,
    occurrences: Vec<Occurrence>,
    recipe: Option<RecipeRecord>,
    /// Each signature, with a pattern of `--known` that matches it.
    matches: BTreeSet<(String, String)>,
    /// Each signature that `--known` matches, with a later anomaly of its history that it does not.
    uncovered: BTreeSet<(String, String)>,
    is_miss: bool,
    /// The reason, if it is unknown and no miss.
    doubt: Option<String>,
}

/// All runs of a hunt, with those of its sweeps and its shrinking.
#[derive(Debug, Default, Serialize)]
pub(super) struct RunCounts {
    pub(super) runs: usize,
    /// Those that a person should read, each with its reason.
    pub(super) unknown: BTreeMap<String, String>,
    /// See [`findings::is_miss`].
    pub(super) missed: usize,
}

/// A finding of the store, as the hunt has seen it.
#[derive(Debug, Serialize)]
pub(super) struct HuntFinding {
    pub(super) id: String,
    pub(super) title: String,
    pub(super) headline: String,
    /// The workload that has shown it before any fault, in a run of this hunt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) fails_without_faults: Option<String>,
    /// See [`findings::Finding::listed_with`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) listed_with: Option<String>,
    pub(super) verdict: Verdict,
    /// That of the first of `runs`.
    pub(super) failure: Failure,
    /// That of the first run that fits the title.
    pub(super) reason: String,
    /// True if `--known` matches it, or the list of known findings has it.
    pub(super) known: bool,
    /// The first of these two reasons.
    #[serde(skip)]
    pub(super) is_known_by_pattern: bool,
    /// The build on which `retest` has found it fixed, unless it is back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) fixed_in: Option<String>,
    /// The further anomalies of its histories that keep it from being known, because `--known` does not match them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) uncovered: BTreeSet<String>,
    /// The runs of the search. If these do not have it, the other runs of the hunt.
    pub(super) runs: Vec<String>,
    /// The number of all runs of the hunt that have it.
    #[serde(skip)]
    pub(super) seen: usize,
    pub(super) smallest: Option<Shrunk>,
    /// True if the hunt need not shrink it any more.
    #[serde(skip)]
    is_shrunk: bool,
    /// The index of a finding that all its runs have too, and of which it seems to be a symptom.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) symptom_of: Option<usize>,
    #[serde(skip)]
    only_with: Vec<String>,
}

impl HuntFinding {
    /// True if it is listed below `head` because it has the same symptom after other faults. One with a recipe has its own heading.
    pub(super) fn is_alike(&self, head: &HuntFinding) -> bool {
        self.listed_with.as_ref() == Some(&head.id)
            && self.failure.signatures()[0] == head.failure.signatures()[0]
            && self.known == head.known
            && self.smallest.is_none()
    }
}

impl StoredRun {
    /// None for a run that has not ended.
    fn read(
        store: &Path,
        name: &str,
        folder: RunFolder,
        patterns: &[String],
    ) -> Result<Option<Self>> {
        let Some(results) = folder.results()? else {
            return Ok(None);
        };
        let record: RunRecord = folder.read_json("run.json")?;
        let mut failures = [Failure::all(&results), Failure::undecided(&results)].concat();
        failures.extend(
            Failure::all(&results)
                .iter()
                .flat_map(|it| it.later(&results)),
        );
        let mut matches = BTreeSet::new();
        for pattern in patterns {
            let matching = failures
                .iter()
                .filter(|it| is_match(it, it.evidence(&results).as_ref(), pattern));
            matches.extend(matching.map(|it| (it.signature(), pattern.clone())));
        }
        let is_matched = |failure: &Failure| matches.iter().any(|it| it.0 == failure.signature());
        let mut uncovered = BTreeSet::new();
        for first in Failure::all(&results).into_iter().filter(is_matched) {
            let later = first
                .later(&results)
                .into_iter()
                .filter(|it| !is_matched(it));
            uncovered.extend(later.map(|it| (first.signature(), it.heading())));
        }
        let is_miss = findings::is_miss(&record, &results);
        Ok(Some(StoredRun {
            path: sweeps::path_in(store, &folder),
            occurrences: Occurrence::all(name, &folder, &record, &results),
            doubt: (results.verdict == Verdict::Unknown && !is_miss)
                .then(|| results.reason().unwrap_or_default()),
            purpose: record.purpose,
            // A finding whose recipe cannot be read is still listed.
            recipe: RecipeRecord::read(&folder).unwrap_or_default(),
            matches,
            uncovered,
            is_miss,
            folder,
        }))
    }
}

impl StoreView {
    /// Reads the runs that have ended since the last call.
    pub(super) fn refresh(&mut self, store: &Path, patterns: &[String]) -> Result<()> {
        for (name, folder) in sweeps::all_runs(store)? {
            if self.runs.contains_key(&name) {
                continue;
            }
            let path = sweeps::path_in(store, &folder);
            match StoredRun::read(store, &name, folder, patterns) {
                Ok(run) => self.runs.extend(run.map(|it| (name, it))),
                Err(error) => _ = self.damaged.insert(path, format!("{error:#}")),
            }
        }
        Ok(())
    }

    /// The runs of the hunt that cannot be read. Each may have had a violation.
    pub(super) fn gaps(&self) -> impl Iterator<Item = Gap> {
        let own = self.damaged.iter().filter(|it| self.is_searched(it.0));
        own.map(|(path, error)| {
            let next_step = "delete that folder, and the same command repeats the run";
            Gap::new(
                GapKind::File,
                format!("the run {path}"),
                error.clone(),
                next_step,
            )
            .needed_by(Some("the hunt".into()))
        })
    }

    fn is_searched(&self, path: &str) -> bool {
        let sweep = path.split_once('/');
        self.searched.contains_key(path) || sweep.is_some_and(|it| self.sweeps.contains(it.0))
    }

    /// Notes that a run of the search was shrunk.
    pub(super) fn add_shrunk(&mut self, run: &str, failure: Failure, shrunk: Shrunk) {
        // That one has got a recipe.
        self.runs.remove(&sweeps::name_of(&shrunk.run));
        self.searched
            .entry(run.to_owned())
            .or_default()
            .push((failure, shrunk));
    }

    fn own(&self) -> BTreeMap<&String, &StoredRun> {
        let is_searched = |run: &StoredRun| self.is_searched(&run.path);
        let searched = self.runs.values().filter(|it| is_searched(it));
        let purposes: BTreeSet<_> = searched
            .map(|it| Some(shrink::purpose(&it.folder)))
            .collect();
        self.runs
            .iter()
            .filter(|(_, run)| is_searched(run) || purposes.contains(&run.purpose))
            .collect()
    }

    /// The names of the hunt's runs.
    pub(super) fn names(&self) -> Vec<&String> {
        self.own().into_keys().collect()
    }

    pub(super) fn counts(&self) -> RunCounts {
        let own = self.own();
        RunCounts {
            runs: own.len(),
            unknown: own
                .values()
                .filter_map(|it| Some((it.path.clone(), it.doubt.clone()?)))
                .collect(),
            missed: own.values().filter(|it| it.is_miss).count(),
        }
    }

    pub(super) fn has_match(&self, pattern: &str) -> bool {
        self.own()
            .values()
            .flat_map(|it| &it.matches)
            .any(|it| it.1 == pattern)
    }

    /// Those without faults first, then in the order in which they were found. Related ones stay together.
    pub(super) fn findings(&self, listed: &Known) -> Vec<HuntFinding> {
        let (own, of_store) = (
            self.own(),
            findings::group(self.runs.values().flat_map(|it| &it.occurrences), listed),
        );
        let mut all: Vec<HuntFinding> = of_store
            .into_iter()
            .filter_map(|it| self.seen_in(&own, it))
            .collect();
        all.sort_by_cached_key(|it| {
            (
                it.fails_without_faults.is_none(),
                sweeps::name_of(&it.runs[0]),
                it.failure.is_outage(),
                it.id.clone(),
            )
        });
        let places: BTreeMap<String, usize> = all.iter().map(|it| it.id.clone()).zip(0..).collect();
        for finding in &mut all {
            finding
                .listed_with
                .take_if(|head| !places.contains_key(head));
        }
        all.sort_by_key(|it| {
            (
                places[it.listed_with.as_ref().unwrap_or(&it.id)],
                it.listed_with.is_some(),
            )
        });
        note_symptoms(&mut all);
        all
    }

    fn seen_in(
        &self,
        own: &BTreeMap<&String, &StoredRun>,
        finding: findings::Finding,
    ) -> Option<HuntFinding> {
        let mut seen: Vec<_> = finding
            .occurrences
            .iter()
            .filter_map(|it| Some((it, *own.get(&it.run)?)))
            .collect();
        let is_searched = |run: &StoredRun| self.searched.contains_key(&run.path);
        seen.sort_by_key(|(it, run)| {
            (
                it.failure.is_undecided(),
                !is_searched(run),
                !it.faults.is_empty(),
            )
        });
        let &(first, first_run) = seen.first()?;
        let is_matched = seen.iter().all(|(it, run)| {
            run.matches
                .iter()
                .any(|own| own.0 == it.failure.signature())
        });
        let uncovered = seen.iter().flat_map(|(it, run)| {
            run.uncovered
                .iter()
                .filter(|own| own.0 == it.failure.signature())
        });
        let uncovered: BTreeSet<String> = uncovered.map(|it| it.1.clone()).collect();
        // A smaller run can have another finding than the run that it came from, which then must not be shrunk again.
        let is_own = |path: &String| {
            seen.iter()
                .any(|it| it.1.path == *path && is_as_calm(it.0, first))
        };
        let shrunk = self
            .searched
            .iter()
            .flat_map(|(path, all)| all.iter().map(move |it| (path, it)));
        let shrunk = shrunk.filter(|(path, (failure, shrunk))| {
            (is_own(path) || is_own(&shrunk.run))
                && failure.signatures()[0] == first.failure.signatures()[0]
        });
        let shrunk = shrunk
            .map(|(_, (_, it))| it)
            .min_by_key(|it| it.faults.len());
        let recipe = self.latest_recipe(&finding, first);
        // The runs of one finding can have different symptoms.
        let told = seen
            .iter()
            .find(|it| it.0.title == finding.example.title)
            .map_or(first, |it| it.0);
        let runs = seen
            .iter()
            .filter(|it| is_searched(it.1) == is_searched(first_run));
        let is_known_by_pattern = is_matched && uncovered.is_empty();
        Some(HuntFinding {
            is_known_by_pattern,
            verdict: first.failure.verdict(),
            failure: first.failure.clone(),
            reason: told.reason.clone(),
            known: is_known_by_pattern || finding.state == State::Known,
            uncovered,
            runs: runs.map(|it| it.1.path.clone()).collect(),
            seen: seen.len(),
            is_shrunk: shrunk.is_some() || recipe.as_ref().is_some_and(|it| !it.is_unfinished),
            smallest: recipe.or_else(|| shrunk.cloned()),
            fixed_in: finding.fixed_in.filter(|_| finding.state == State::Fixed),
            symptom_of: None,
            id: finding.id,
            title: finding.title,
            headline: finding.headline,
            fails_without_faults: seen
                .iter()
                .find_map(|it| it.0.workload_without_faults())
                .cloned(),
            listed_with: finding.listed_with,
            only_with: finding.only_with,
        })
    }

    /// Also one that `ordeal shrink` or another hunt has made.
    fn latest_recipe(&self, finding: &findings::Finding, first: &Occurrence) -> Option<Shrunk> {
        let mut of_build = finding
            .occurrences
            .iter()
            .rev()
            .filter(|it| it.build == first.build && is_as_calm(it, first));
        of_build.find_map(|it| {
            let run = self.runs.get(&it.run)?;
            let recipe = run.recipe.as_ref()?;
            (recipe.failure.signatures()[0] == it.failure.signatures()[0]).then(|| Shrunk {
                run: run.path.clone(),
                ..recipe.shrunk.clone()
            })
        })
    }

    /// The findings that are still to be shrunk. A kind of failure without a recipe comes first, and wrong data before crashes.
    /// A cluster that does not recover or get on comes last, because each repetition waits for it.
    pub(super) fn open<'a>(&self, all: &'a [HuntFinding]) -> Vec<&'a HuntFinding> {
        let is_open = |it: &&HuntFinding| {
            // An exit proves no bug, but that is how an uncaught exception ends a server.
            let is_exit_with_error = it.failure.error().is_some();
            let lacks_progress = it.failure.property() == PROGRESS;
            (it.verdict == Verdict::Invalid || is_exit_with_error || lacks_progress)
                && !it.known
                && !it.is_shrunk
                && it.symptom_of.is_none()
                && self.searched.contains_key(&it.runs[0])
        };
        let mut open: Vec<_> = all.iter().filter(is_open).collect();
        open.sort_by_cached_key(|it| {
            let alike = self
                .searched
                .values()
                .flatten()
                .filter(|shrunk| shrunk.0.signature() == it.failure.signature());
            let is_slow = [RECOVERY, PROGRESS].contains(&it.failure.property());
            (alike.count(), is_slow, it.failure.is_outage())
        });
        open
    }
}

/// A run with faults cannot be the smallest of a finding that also came without any.
fn is_as_calm(one: &Occurrence, first: &Occurrence) -> bool {
    one.faults.is_empty() || !first.faults.is_empty()
}

/// One bug often breaks several properties. An error of the server is never a mere symptom, and a known finding hides no other.
fn note_symptoms(all: &mut [HuntFinding]) {
    let (mut order, mut causes): (Vec<usize>, Vec<usize>) = ((0..all.len()).collect(), Vec::new());
    order.sort_by_key(|at| (Reverse(all[*at].seen), all[*at].smallest.is_none()));
    for at in order {
        let own = &all[at];
        let explains = |cause: &HuntFinding| {
            own.only_with.contains(&cause.id)
                && own.fails_without_faults.is_some() == cause.fails_without_faults.is_some()
                && (own.known, own.verdict) == (cause.known, cause.verdict)
        };
        let cause = causes.iter().copied().find(|it| explains(&all[*it]));
        let cause = cause.filter(|_| own.failure.error().is_none() && own.smallest.is_none());
        causes.extend(cause.is_none().then_some(at));
        all[at].symptom_of = cause;
    }
}

fn is_match(failure: &Failure, property: Option<&Property>, pattern: &str) -> bool {
    let mut headings = vec![
        failure.to_string(),
        failure.heading(),
        failure.title(property),
    ];
    // The start of its headline.
    headings.extend(property.map(|it| findings::symptom(failure, it)));
    headings.extend(failure.former().map(|it| it.to_string()));
    let details = property.into_iter();
    let details = details.flat_map(|it| it.report.explanation.iter().chain([&it.reason]));
    let mut texts = details.chain(&headings);
    let matches = |it: regex_lite::Regex| texts.any(|text| it.is_match(text));
    property.is_some_and(|it| it.has_symptom(pattern))
        || regex_lite::Regex::new(pattern).is_ok_and(matches)
}
