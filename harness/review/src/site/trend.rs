//! The runs of one playbook over time.

use std::collections::BTreeMap;

use anyhow::Result;
use minijinja::context;
use minijinja::value::{Serde, Value};
use ordeal_store::record::RunRecord;
use serde::Serialize;

use super::render::render;
use super::summary::{Measured, RunSummary};
use crate::findings::build;
use crate::report::{Linear, short, text};

/// The part of a chart's width that has the dots, in pixels.
const LEFT: f64 = 80.0;
const WIDTH: f64 = 980.0;
const DATES_MAX: usize = 8;

type Measure = fn(&Measured) -> Option<f64>;

const CHARTS: [(&str, Measure); 5] = [
    ("Throughput (answered operations per second)", |it| {
        Some(it.throughput)
    }),
    ("Latency, 99th percentile (ms)", |it| it.p99_ms),
    ("Longest outage (ms)", |it| it.outage_ms),
    (
        "Longest time until writes resumed after a fault (ms)",
        |it| it.resumed?.writes_ms,
    ),
    (
        "Longest time until reads resumed after a fault (ms)",
        |it| it.resumed?.reads_ms,
    ),
];

#[derive(Serialize)]
struct Point<'a> {
    run: &'a RunSummary,
    build: String,
    /// The parameters in which the runs of the trend differ. A line only joins runs with the same.
    parameters: String,
    x: f64,
}

/// `runs` has the newest run first.
pub(super) fn page(runs: &[RunSummary], playbook: &str) -> Result<String> {
    let is_shown =
        |run: &&RunSummary| run.playbook == playbook && !run.is_trial && run.measured.is_some();
    let runs: Vec<&RunSummary> = runs.iter().rev().filter(is_shown).collect();
    let records = runs.iter().map(|run| run.folder.read_json("run.json"));
    let records: Vec<RunRecord> = records.collect::<Result<_>>()?;

    let parameters: Vec<_> = records.iter().map(parameters).collect();
    let differs = |name: &String, value: &String| {
        parameters
            .iter()
            .any(|other| other.get(name) != Some(value))
    };
    let step = WIDTH / runs.len().max(2) as f64;
    let mut points = Vec::new();
    for (at, run) in runs.iter().enumerate() {
        let own = parameters[at].iter().filter(|it| differs(it.0, it.1));
        let own: Vec<String> = own.map(|(name, value)| format!("{name}={value}")).collect();
        points.push(Point {
            run,
            build: build(&run.folder, &records[at]),
            parameters: own.join(", "),
            x: (LEFT + step * (at as f64 + 0.5)).round(),
        });
    }

    let charts = CHARTS
        .iter()
        .filter_map(|(name, measure)| chart(name, &points, *measure));
    let dated = points
        .iter()
        .step_by(points.len().div_ceil(DATES_MAX).max(1));
    let values = context! {
        charts => charts.collect::<Vec<_>>(),
        dated => Serde(dated.collect::<Vec<_>>()),
        points => Serde(&points),
    };
    let title = format!("Trend of {playbook}");
    render(include_str!("templates/trend.html"), &title, values)
}

/// Those of the playbook and those of the system.
fn parameters(record: &RunRecord) -> BTreeMap<String, String> {
    let mut all = BTreeMap::from_iter(record.parameters.clone());
    let of_system = record.system["parameters"]
        .as_object()
        .into_iter()
        .flatten();
    all.extend(of_system.map(|(name, value)| (format!("system.{name}"), text(value))));
    all
}

/// None if no run has measured it.
fn chart(name: &str, points: &[Point<'_>], measure: Measure) -> Option<Value> {
    let measured = points
        .iter()
        .filter_map(|point| Some((point, measure(point.run.measured.as_ref()?)?)));
    let top = measured.clone().map(|it| it.1).reduce(f64::max)?;
    let y = Linear {
        top: top.max(1.0) * 1.05,
        from: 160.0,
        to: 10.0,
    };

    let mut lines: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    for (point, value) in measured {
        let dot = context! { y => y.place(value), label => short(value), ..Serde(point) };
        lines.entry(&point.parameters).or_default().push(dot);
    }
    let lines: Vec<_> = lines.into_values().collect();
    Some(context! { name, lines, ticks => Serde(y.ticks(4, short)) })
}
