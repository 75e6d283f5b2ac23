//! The page of one finding.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context as _, Result};
use minijinja::context;
use minijinja::value::Serde;
use ordeal_store::sweeps;
use ordeal_store::verdict::RaftRule;

use super::files;
use super::render::render;
use crate::findings::{Finding, RECIPE, how_often};
use crate::report::{Report, clip, notable_logs, shell_word};

const TEXT_BYTES_MAX: usize = 16 << 10;

pub(super) fn file_name(id: &str) -> String {
    format!("finding-{id}.html")
}

/// The ID and the title of each finding of a run.
pub(super) fn links(findings: &[Finding], run: &str) -> Vec<(String, String)> {
    let own = findings
        .iter()
        .filter(|it| it.runs.iter().any(|it| it == run));
    own.map(|it| (it.id.clone(), it.headline.clone())).collect()
}

pub(super) fn page(store: &Path, finding: &Finding, all: &[Finding]) -> Result<String> {
    let run = sweeps::find_run(store, &finding.example.run).context("its run is gone")?;
    let (report, failure) = (Report::read(run.path())?, &finding.example.failure);
    let mut errors = report
        .results()
        .figures
        .daemon_exits
        .iter()
        .flat_map(|it| &it.error);
    let trace = errors.find(|it| Some(it.title.as_str()) == failure.error());
    let evidence = failure
        .evidence(report.results())
        .map(|it| it.report.explanation.join("\n"))
        .filter(|it| *it != finding.example.reason);
    let own = BTreeSet::from_iter(&finding.runs);
    let related = all.iter().filter_map(|other| {
        let shared = other.runs.iter().filter(|run| own.contains(run)).count();
        (shared > 0 && other.id != finding.id)
            .then(|| context! { id => &*other.id, headline => &*other.headline, shared })
    });
    let mut builds: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for it in &finding.occurrences {
        builds.entry(&it.build).or_default().push(it);
    }
    let path = report.folder.absolute();
    let values = context! {
        finding => Serde(finding),
        abouts => Serde(report.folder.setup.as_ref().map(|it| [&it.about_system, &it.about])),
        related => related.collect::<Vec<_>>(),
        rule => failure.anomaly().and_then(RaftRule::named).map(|it| it.demand),
        warnings => Serde(notable_logs(&report.folder)),
        trace => trace.map(|it| clip(&it.excerpt, TEXT_BYTES_MAX)),
        evidence => evidence.map(|it| clip(&it, TEXT_BYTES_MAX)),
        recipe => files::read(&run.file(RECIPE)).map(|it| clip(&it, TEXT_BYTES_MAX)),
        recipe_file => shell_word(&path.join(RECIPE).to_string_lossy()),
        how_often => how_often(&path, failure),
        builds => Serde(builds),
        store => format!("--store {}", shell_word(&std::path::absolute(store)?.to_string_lossy())),
        on => report.folder.cluster_option(),
        ..report.one_failure(failure)
    };
    render(
        include_str!("templates/finding.html"),
        &format!("{}: {}", finding.system, finding.headline),
        values,
    )
}
