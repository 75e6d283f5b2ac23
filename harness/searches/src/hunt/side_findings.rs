//! The findings that a hunt does not follow up: unexplained exits, and the crashes in its auxiliary runs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ordeal_checker::Verdict;
use ordeal_review::findings::{Finding, State};
use ordeal_store::record::RunRecord;
use ordeal_store::verdict::Property;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::{RunFolder, sweeps};
use serde::Serialize;

use super::findings::Findings;
use crate::shrink;

#[derive(Debug, Serialize)]
pub(super) struct SideFinding {
    pub(super) id: String,
    pub(super) title: String,
    /// The worst in the runs of this hunt.
    pub(super) verdict: Verdict,
    pub(super) known: bool,
    pub(super) runs: Vec<String>,
}

/// The runs of a hunt with those of its sweeps and its shrinking, by their names in the store.
pub(super) fn runs(
    store: &Path,
    own: &Findings,
    sweeps: &[PathBuf],
) -> anyhow::Result<BTreeMap<String, RunFolder>> {
    let mut all = sweeps::all_runs(store)?;
    let is_own = |run: &RunFolder| {
        own.has_run(&sweeps::path_in(store, run))
            || sweeps.iter().any(|it| run.path().starts_with(it))
    };
    let searched = all.iter().filter(|it| is_own(&it.1));
    let purposes: Vec<String> = searched.map(|it| shrink::purpose(&it.1)).collect();
    all.retain(|(_, run)| {
        let purpose = || run.read_json::<RunRecord>("run.json").ok()?.purpose;
        is_own(run) || purpose().is_some_and(|it| purposes.contains(&it))
    });
    Ok(all.into_iter().collect())
}

impl SideFinding {
    /// None unless one of the runs has the finding. `is_known` matches the patterns of `--known`.
    pub(super) fn of(
        finding: &Finding,
        (store, runs): (&Path, &BTreeMap<String, RunFolder>),
        is_known: impl FnOnce(&Failure, Option<&Property>) -> bool,
    ) -> Option<Self> {
        let own: Vec<&RunFolder> = finding.runs.iter().filter_map(|it| runs.get(it)).collect();
        let signature = finding.example.failure.signature();
        let seen = own.iter().filter_map(|run| {
            let results = run.read_json("results.json").ok()?;
            let mut failures = Failure::all(&results)
                .into_iter()
                .chain(Failure::undecided(&results));
            let failure = failures.find(|it| it.signature() == signature)?;
            Some((failure.evidence(&results), failure))
        });
        let (evidence, failure) = seen.min_by_key(|it| it.1.is_undecided())?;
        Some(Self {
            id: finding.id.clone(),
            title: failure.to_string(),
            verdict: failure.verdict(),
            known: is_known(&failure, evidence.as_ref()) || finding.state == State::Known,
            runs: own.iter().map(|it| sweeps::path_in(store, it)).collect(),
        })
    }
}
