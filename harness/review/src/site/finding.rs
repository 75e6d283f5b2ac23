//! The page of one finding.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use minijinja::context;
use minijinja::value::Serde;
use ordeal_store::verdict::RaftRule;

use super::files;
use super::render::render;
use super::summary::StoreView;
use crate::findings::{Finding, RECIPE, how_often};
use crate::report::{Report, clip, notable_logs, shell_word};

const TEXT_BYTES_MAX: usize = 16 << 10;

pub(super) fn file_name(id: &str) -> String {
    format!("finding-{id}.html")
}

pub(super) fn id_in(file_name: &str) -> Option<&str> {
    file_name.strip_prefix("finding-")?.strip_suffix(".html")
}

/// The ID and the title of each finding of a run.
pub(super) fn links(findings: &[Finding], run: &str) -> Vec<(String, String)> {
    let own = findings
        .iter()
        .filter(|it| it.runs.iter().any(|it| it == run));
    own.map(|it| (it.id.clone(), it.headline.clone())).collect()
}

pub(super) fn page(store: &StoreView<'_>, finding: &Finding) -> Result<String> {
    let title = format!("{}: {}", finding.system, finding.headline);
    let run = store.run(&finding.example.run).context("its run is gone")?;
    if let Some(obstacle) = &run.obstacle {
        let text = format!("Its run is {}. {obstacle}", run.run);
        let values = context! { state => Serde(finding.state), text };
        return render(include_str!("templates/notice.html"), &title, values);
    }

    let (report, failure) = (Report::read(run.folder.path())?, &finding.example.failure);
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
    let related = store.findings.iter().filter_map(|other| {
        let shared = other.runs.iter().filter(|run| own.contains(run)).count();
        (shared > 0 && other.id != finding.id)
            .then(|| context! { id => &*other.id, headline => &*other.headline, shared })
    });
    let mut builds: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for it in &finding.occurrences {
        builds.entry(&it.build).or_default().push(it);
    }

    // The example of a finding that is back is the run in which it came back, but its recipe is older.
    let shrunk = std::iter::once(&finding.example).chain(finding.occurrences.iter().rev());
    let shrunk = shrunk
        .filter(|it| it.has_recipe)
        .find_map(|it| store.run(&it.run));
    let path = std::path::absolute(shrunk.unwrap_or(run).folder.path())?;
    let absolute = |path| std::path::absolute(path).map(|it| shell_word(&it.to_string_lossy()));
    let values = context! {
        finding => Serde(finding),
        abouts => Serde(report.folder.setup.as_ref().map(|it| [&it.about_system, &it.about])),
        related => related.collect::<Vec<_>>(),
        rule => failure.anomaly().and_then(RaftRule::named).map(|it| it.demand),
        warnings => Serde(notable_logs(&report.folder)),
        trace => trace.map(|it| clip(&it.excerpt, TEXT_BYTES_MAX)),
        evidence => evidence.map(|it| clip(&it, TEXT_BYTES_MAX)),
        recipe => files::read(&path.join(RECIPE)).map(|it| clip(&it, TEXT_BYTES_MAX)),
        recipe_file => shell_word(&path.join(RECIPE).to_string_lossy()),
        how_often => how_often(&path, failure),
        builds => Serde(builds),
        store => format!("--store {}", absolute(store.path)?),
        // A command in another folder would look for another list.
        list => format!("ORDEAL_FINDINGS={}", absolute(&store.known_file)?),
        on => report.folder.cluster_option(),
        ..report.one_failure(failure)
    };
    render(include_str!("templates/finding.html"), &title, values)
}
