//! The main chart as an SVG image, for places where no script runs: throughput, latency and faults.

use std::fmt::Write as _;

use anyhow::Result;
use minijinja::context;
use minijinja::value::Serde;
use serde::Serialize;

use super::axis::{Linear, Log, Tick};
use crate::report::analysis::series::Columns;
use crate::report::analysis::summary::Summary;
use crate::report::text::{duration_us, plain, seconds, short};
use crate::report::{Report, render_template};

const FAULTS_MAX: usize = 500;
const HEIGHT: f64 = 140.0;

#[derive(Serialize)]
struct Chart {
    title: &'static str,
    ticks: Vec<Tick>,
    /// Name and path of each curve.
    curves: [(&'static str, String); 3],
}

impl Report {
    /// Throughput, latency and faults as an image.
    pub fn svg(&self) -> Result<String> {
        self.svg_named(&self.folder.name())
    }

    pub(super) fn svg_named(&self, name: &str) -> Result<String> {
        let (timeline, summary) = (&self.timeline, Summary::new(self));
        let x = Linear {
            top: seconds(timeline.end_ns.max(timeline.bucket_ns)),
            from: 64.0,
            to: 880.0,
        };
        let place = |ns: u64| x.place(seconds(ns).min(x.top));
        let path = |ys: Vec<Option<f64>>| {
            let middles =
                (0..).map(|bucket| place(bucket * timeline.bucket_ns + timeline.bucket_ns / 2));
            path(middles.zip(ys))
        };
        let columns = timeline.all.columns(timeline.bucket_ns);
        let charts = [throughput(&columns, path), latency(&columns, path)];
        let installed = self.cluster.faults.iter().filter(|it| it.installed);
        let faults = installed.take(FAULTS_MAX).map(|fault| {
            let (left, right) = (place(fault.start_ns), place(fault.end_ns));
            context! { left, right, kind => plain(&fault.kind) }
        });
        let values = context! {
            title => format!("{}: {}", summary.banner.title, plain(name)),
            charts => Serde(&charts),
            times => Serde(&x.ticks(10, short)),
            violation => summary.circumstances.as_ref().map(|it| place(it.proven_ns)),
            faults => faults.collect::<Vec<_>>(),
        };
        render_template(include_str!("templates/chart.svg"), values)
    }
}

fn throughput(columns: &Columns, path: impl Fn(Vec<Option<f64>>) -> String) -> Chart {
    let curves = [
        ("answered", &columns.ok),
        ("unknown", &columns.info),
        ("failed", &columns.fail),
    ];
    let rates = curves.iter().flat_map(|(_, rates)| *rates).copied();
    let y = Linear {
        top: rates.fold(1.0, f64::max) * 1.15,
        from: HEIGHT,
        to: 0.0,
    };
    let place = |rate: &f64| Some(y.place(*rate));
    Chart {
        title: "Operations per second",
        ticks: y.ticks(5, short),
        curves: curves.map(|(name, rates)| (name, path(rates.iter().map(place).collect()))),
    }
}

fn latency(columns: &Columns, path: impl Fn(Vec<Option<f64>>) -> String) -> Chart {
    let curves = [
        ("p50", &columns.p50),
        ("p99", &columns.p99),
        ("errors", &columns.wait),
    ];
    let all_us = curves
        .iter()
        .flat_map(|(_, values)| *values)
        .flatten()
        .map(|value| value * 1e6);
    let y = Log::around(
        all_us.clone().fold(1e3, f64::min),
        all_us.fold(1e3, f64::max),
        HEIGHT,
        0.0,
    );
    let place = |value: &Option<f64>| value.map(|value| y.place(value * 1e6));
    Chart {
        title: "Latency",
        ticks: y.ticks(duration_us),
        curves: curves.map(|(name, values)| (name, path(values.iter().map(place).collect()))),
    }
}

/// A line with gaps. A single point is a short dash.
fn path(points: impl Iterator<Item = (f64, Option<f64>)>) -> String {
    let (mut path, mut is_drawing) = (String::new(), false);
    for (x, y) in points {
        let _ = match y {
            Some(y) if is_drawing => write!(path, "L{x} {y}"),
            Some(y) => write!(path, "M{x} {y}h2"),
            None => Ok(()),
        };
        is_drawing = y.is_some();
    }
    path
}
