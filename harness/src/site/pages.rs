//! Renders the pages. All texts are escaped, because they can come from the system under test.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use minijinja::value::{Serde, Value};
use minijinja::{AutoEscape, Environment, context};
use serde::Serialize;

use super::campaign::Campaign;
use super::comparison::compare;
use super::summary::RunSummary;
use crate::report::{Linear, Report, STYLE, Tick, content_security_policy, count, short};
use crate::store::RunFolder;

const TEMPLATES: [(&str, &str); 5] = [
    ("layout.html", include_str!("templates/layout.html")),
    ("index.html", include_str!("templates/index.html")),
    ("compare.html", include_str!("templates/compare.html")),
    ("trend.html", include_str!("templates/trend.html")),
    ("campaign.html", include_str!("templates/campaign.html")),
];

/// The values of a query, such as `verdict=invalid`.
pub(super) type Query = Vec<(String, String)>;

fn render(name: &str, title: &str, values: Value) -> Result<String> {
    let mut environment = Environment::new();
    environment.set_auto_escape_callback(|_| AutoEscape::Html);
    environment.add_filter("thousands", count);
    for (name, source) in TEMPLATES {
        environment
            .add_template(name, source)
            .expect("the built-in templates are valid");
    }
    let policy = content_security_policy();
    let version = env!("CARGO_PKG_VERSION");
    let values = context! { title, policy, version, style => STYLE, ..values };
    let template = environment.get_template(name).expect("it was added");
    template
        .render(values)
        .with_context(|| format!("cannot render {name}"))
}

/// The list of runs. `query` can select a `playbook`, a `system` and a `verdict`. A static page has no
/// forms.
pub(super) fn index(all: &[RunSummary], query: &Query, is_static: bool) -> Result<String> {
    let mut links: BTreeMap<&str, BTreeMap<String, &str>> = BTreeMap::new();
    for (file, overview) in overviews(all) {
        let (kind, name) = match overview {
            Overview::Trend(playbook) => ("Trends", playbook),
            Overview::Campaign(name) => ("Campaigns", campaign_title(name)),
        };
        links.entry(kind).or_default().insert(file, name);
    }
    let overviews = Value::from(Serde(&links));
    let mut runs: Vec<&RunSummary> = all.iter().collect();
    let total = runs.len();
    let mut choices: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for run in &runs {
        for (name, value) in properties(run) {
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
    runs.retain(|run| properties(run).into_iter().all(fits));
    let (runs, choices) = (Value::from(Serde(&runs)), Value::from(Serde(&choices)));
    let filter = Value::from(Serde(&filter));
    render(
        "index.html",
        "Runs",
        context! { overviews, runs, total, choices, filter, is_static },
    )
}

/// The properties by which runs can be filtered.
fn properties(run: &RunSummary) -> [(&'static str, &str); 3] {
    [
        ("playbook", &run.playbook),
        ("system", &run.system),
        ("verdict", run.verdict),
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
        if !run.is_trial {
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
            Overview::Trend(playbook) => trend(runs, playbook),
            Overview::Campaign(name) => {
                let is_part =
                    |run: &&RunSummary| run.mark.as_ref().is_some_and(|it| it.campaign == name);
                let runs: Vec<&RunSummary> = runs.iter().filter(is_part).collect();
                let campaign = Value::from(Serde(&Campaign::new(&runs)));
                render("campaign.html", campaign_title(name), context! { campaign })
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

/// Two runs side by side.
pub(super) fn comparison(first: &RunFolder, second: &RunFolder) -> Result<String> {
    let rows = compare(first, second)?;
    let charts = vec![
        Report::read(first.path())?.svg()?,
        Report::read(second.path())?.svg()?,
    ];
    let (first, second, rows) = (first.name(), second.name(), Value::from(Serde(&rows)));
    render(
        "compare.html",
        "Comparison",
        context! { charts, first, second, rows },
    )
}

/// A dot of a trend.
#[derive(Debug, Serialize)]
struct Dot {
    x: f64,
    y: f64,
    run: String,
    verdict: &'static str,
    label: String,
}

#[derive(Debug, Serialize)]
struct Chart {
    name: &'static str,
    ticks: Vec<Tick>,
    dots: Vec<Dot>,
}

/// The runs of one playbook over time.
fn trend(runs: &[RunSummary], playbook: &str) -> Result<String> {
    let mut runs = runs.to_vec();
    runs.retain(|run| run.playbook == playbook && !run.is_trial && run.ops > 0);
    runs.reverse();
    let charts = [
        chart("Operations per second", &runs, |run| run.rate),
        chart("Latency, 99th percentile (ms)", &runs, |run| run.p99_ms),
        chart("Longest outage (ms)", &runs, |run| run.outage_ms),
    ];
    let title = format!("Trend of {playbook}");
    let (runs, charts) = (Value::from(Serde(&runs)), Value::from(Serde(&charts)));
    render("trend.html", &title, context! { runs, charts })
}

fn chart(name: &'static str, runs: &[RunSummary], measure: fn(&RunSummary) -> f64) -> Chart {
    let top = runs.iter().map(measure).fold(1.0, f64::max);
    let y = Linear {
        top: top * 1.05,
        from: 160.0,
        to: 10.0,
    };
    let step = 980.0 / runs.len().max(2) as f64;
    let dots = runs.iter().enumerate().map(|(at, run)| Dot {
        x: (80.0 + step * (at as f64 + 0.5)).round(),
        y: y.place(measure(run)),
        run: run.run.clone(),
        verdict: run.verdict,
        label: short(measure(run)),
    });
    Chart {
        name,
        ticks: y.ticks(4, short),
        dots: dots.collect(),
    }
}
