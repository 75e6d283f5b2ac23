//! The pages about several runs.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use minijinja::context;
use minijinja::value::{Serde, Value};

use super::campaign::Campaign;
use super::comparison::compare;
use super::render::render;
use super::summary::{RunSummary, StoreView};
use super::{searches, trend};
use crate::findings::State;
use crate::report::Report;

const RUNS_PER_PAGE: usize = 200;

/// The values of a query, such as `verdict=invalid`.
pub(super) type Query = Vec<(String, String)>;

/// The findings, the searches and the other runs. `query` can select a `search`, a `finding`, a `playbook`, a `system` and a
/// `verdict`, and then also shows the runs of searches. A static page has no forms.
pub(super) fn index(store: &StoreView<'_>, query: &Query, is_static: bool) -> Result<String> {
    let all = &store.runs;
    let mut links: BTreeMap<&str, BTreeMap<String, &str>> = BTreeMap::new();
    for (file, overview) in overviews(all) {
        let (kind, name) = match overview {
            Overview::Trend(playbook) => ("Trends", playbook),
            Overview::Campaign(name) => ("Campaigns", campaign_title(name)),
        };
        links.entry(kind).or_default().insert(file, name);
    }
    let mut choices: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for run in all {
        for (name, value) in properties(run).into_iter().filter(|it| !it.1.is_empty()) {
            choices.entry(name).or_default().insert(value.to_owned());
        }
    }
    let filter: BTreeMap<&str, &str> = query
        .iter()
        .map(|(name, value)| (&**name, &**value))
        .collect();
    let fits = |(name, value): (&str, &str)| {
        let wanted = filter.get(name).copied().unwrap_or_default();
        wanted.is_empty() || value == wanted
    };
    let mut searches = searches::of(store);
    let mut runs = Vec::from_iter(all);
    if let Some(key) = filter.get("search") {
        searches.retain(|it| it.key == *key);
        runs = searches.iter().flat_map(|it| it.runs.clone()).collect();
    }
    runs.retain(|run| properties(run).into_iter().all(fits));
    let mut findings = Vec::from_iter(&store.findings);
    if let Some(id) = filter.get("finding") {
        findings.retain(|it| it.id == *id);
        runs.retain(|run| findings.iter().any(|it| it.runs.contains(&run.run)));
    }
    if filter
        .iter()
        .any(|(name, value)| *name != "skip" && !value.is_empty())
    {
        let shown: BTreeSet<&String> = runs.iter().map(|it| &it.run).collect();
        findings.retain(|it| it.runs.iter().any(|run| shown.contains(run)));
    } else {
        runs.retain(|run| !run.is_trial);
    }
    let searches = searches.iter().map(|search| {
        let listed = if is_static { &search.runs[..] } else { &[] };
        context! { count => search.runs.len(), runs => Serde(listed), ..Serde(search) }
    });
    let (matching, skipped) = (
        runs.len(),
        filter
            .get("skip")
            .and_then(|it| it.parse().ok())
            .unwrap_or(0_usize),
    );
    let runs: Vec<_> = runs
        .into_iter()
        .skip(skipped)
        .take(if is_static { usize::MAX } else { RUNS_PER_PAGE })
        .collect();
    let older = (skipped + runs.len() < matching).then(|| {
        let mut link = form_urlencoded::Serializer::new(String::new());
        link.extend_pairs(filter.iter().filter(|it| *it.0 != "skip"))
            .append_pair("skip", &(skipped + runs.len()).to_string())
            .finish()
    });
    let title = if findings.is_empty() {
        "Runs"
    } else {
        "Findings"
    };
    let groups = findings.chunk_by(|one, next| {
        next.listed_with.as_ref() == one.listed_with.as_ref().or(Some(&one.id))
    });
    let groups = groups.map(
        |all| context! { all => Serde(all), has_error => all[0].example.failure.is_specific() },
    );
    let values = context! {
        groups => groups.collect::<Vec<_>>(),
        count => findings.len(),
        urgent => findings.iter().filter(|it| it.state <= State::New).count(),
        searches => searches.collect::<Vec<_>>(),
        overviews => Serde(links),
        runs => Serde(runs),
        total => all.len(),
        older,
        choices => Serde(choices),
        filter => Serde(filter),
        is_static,
    };
    render(include_str!("templates/index.html"), title, values)
}

/// The properties by which runs can be filtered.
fn properties(run: &RunSummary) -> [(&'static str, &str); 3] {
    [
        ("playbook", &run.playbook),
        ("system", &run.system),
        ("verdict", run.state.into()),
    ]
}

/// A page about several runs.
#[derive(Clone, Copy, Debug)]
pub(super) enum Overview<'a> {
    Trend(&'a str),
    Campaign(&'a str),
}

/// All overviews of these runs, by file name.
pub(super) fn overviews(runs: &[RunSummary]) -> BTreeMap<String, Overview<'_>> {
    let file = |kind: &str, name: &str| {
        let name: String = form_urlencoded::byte_serialize(name.as_bytes()).collect();
        format!("{kind}-{}.html", name.replace('%', "~"))
    };
    let mut all = BTreeMap::new();
    for run in runs {
        if !run.is_trial && run.measured.is_some() {
            all.insert(file("trend", &run.playbook), Overview::Trend(&run.playbook));
        }
        if let Some(mark) = &run.mark {
            all.insert(
                file("campaign", &mark.campaign),
                Overview::Campaign(&mark.campaign),
            );
        }
    }
    all
}

impl Overview<'_> {
    pub(super) fn render(self, runs: &[RunSummary]) -> Result<String> {
        match self {
            Overview::Trend(playbook) => trend::page(runs, playbook),
            Overview::Campaign(name) => {
                let is_part =
                    |run: &&RunSummary| run.mark.as_ref().is_some_and(|it| it.campaign == name);
                let runs: Vec<&RunSummary> = runs.iter().filter(is_part).collect();
                let campaign = Value::from(Serde(&Campaign::new(&runs)));
                render(
                    include_str!("templates/campaign.html"),
                    campaign_title(name),
                    context! { campaign },
                )
            }
        }
    }
}

fn campaign_title(name: &str) -> &str {
    match name {
        "gallery" => "Gallery",
        "bugs" => "Bug score",
        other => other,
    }
}

/// Two runs side by side, or a notice if these are not two runs with results.
pub(super) fn comparison(selected: &[RunSummary]) -> Result<String> {
    let notice = |text: String| {
        let values = context! { state => "not compared", text };
        render(include_str!("templates/notice.html"), "Comparison", values)
    };
    // The list shows the newest run first.
    let [second, first] = selected else {
        let count = selected.len();
        return notice(format!(
            "A comparison needs two runs, and you have selected {count}."
        ));
    };
    if let Some(obstacle) = selected.iter().find_map(|it| it.obstacle.clone()) {
        return notice(obstacle);
    }
    let (first, second) = (&first.folder, &second.folder);
    let rows = match compare(first, second) {
        Ok(rows) => rows,
        Err(error) => return notice(format!("Ordeal {error:#}.")),
    };
    let charts = vec![
        Report::read(first.path())?.svg()?,
        Report::read(second.path())?.svg()?,
    ];
    let (first, second, rows) = (first.name(), second.name(), Value::from(Serde(&rows)));
    render(
        include_str!("templates/compare.html"),
        "Comparison",
        context! { charts, first, second, rows },
    )
}
