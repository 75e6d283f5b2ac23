//! Compares two runs: verdicts, figures, and settings.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use ordeal_store::RunFolder;
use ordeal_store::record::{RunRecord, Setup};
use ordeal_store::verdict::{Figures, Property, Results, Resumed};
use serde::Serialize;

/// A value of two runs.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Difference {
    pub what: String,
    pub first: String,
    pub second: String,
    /// The change from the first to the second in percent, for figures.
    pub change: Option<f64>,
}

/// Compares two runs. Figures are always listed, everything else only if it differs.
pub fn compare(first: &RunFolder, second: &RunFolder) -> Result<Vec<Difference>> {
    let read = |run: &RunFolder| -> Result<(RunRecord, Results)> {
        anyhow::ensure!(
            run.file("results.json").exists(),
            "cannot compare {}: it has no results; wait for it to end, or run `ordeal recheck`",
            run.name()
        );
        Ok((run.read_json("run.json")?, run.read_json("results.json")?))
    };
    let ((run_a, a), (run_b, b)) = (read(first)?, read(second)?);
    let mut all = vec![text("verdict", a.verdict.name(), b.verdict.name())];
    let found = |results: &Results| results.violation_names().join(", ");
    all.push(text("violation", &found(&a), &found(&b)));
    if a.properties.len() + b.properties.len() > 2 {
        all.extend(side_by_side(&verdicts(&a), &verdicts(&b)));
    }
    all.extend(side_by_side(&settings(&run_a, &a), &settings(&run_b, &b)));
    let [version_a, version_b] = [first, second].map(|run| {
        let version = Setup::read(run.path()).and_then(|setup| setup.server_version());
        version.unwrap_or_else(|| "–".to_owned())
    });
    all.push(text("server version", &version_a, &version_b));
    all.retain(|it| it.first != it.second || it.what == "verdict");
    all.extend(figures(&a, &b));
    all.extend(resumptions(&a, &b));
    Ok(all)
}

/// The values of one run, by name.
type Column = BTreeMap<String, String>;

fn side_by_side(first: &Column, second: &Column) -> Vec<Difference> {
    let names: BTreeSet<&String> = first.keys().chain(second.keys()).collect();
    let row = |name: &String| {
        let [a, b] = [first, second].map(|it| it.get(name).map_or("–", String::as_str));
        text(name, a, b)
    };
    names.into_iter().map(row).collect()
}

fn verdicts(results: &Results) -> Column {
    let row = |it: &Property| (format!("property {}", it.name), it.verdict.name().into());
    // Of two properties with one name, the first is kept.
    results.properties.iter().rev().map(row).collect()
}

fn text(what: &str, first: &str, second: &str) -> Difference {
    Difference {
        what: what.to_owned(),
        first: first.to_owned(),
        second: second.to_owned(),
        change: None,
    }
}

/// The number of anomalies and of faults of each kind.
fn counts(results: &Results) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for property in &results.properties {
        for anomaly in &property.report.anomalies {
            let name = format!("anomaly {}", anomaly.name);
            *counts.entry(name).or_default() += anomaly.count;
        }
    }
    for fault in results.faults.iter().filter(|fault| fault.is_effective()) {
        *counts.entry(format!("fault {}", fault.kind)).or_default() += 1;
    }
    counts
}

/// Parameters, versions and other settings of a run, and its [`counts`].
fn settings(run: &RunRecord, results: &Results) -> Column {
    let plain = |value: &serde_json::Value| match value.as_str() {
        Some(text) => text.to_owned(),
        None => value.to_string(),
    };
    let mut all = BTreeMap::from([
        ("playbook".to_owned(), run.name.clone()),
        ("seed".to_owned(), run.seed.to_string()),
        ("system".to_owned(), plain(&run.system["name"])),
    ]);
    let counts = counts(results).into_iter();
    all.extend(counts.map(|(name, count)| (name, count.to_string())));
    let own = run.parameters.iter();
    all.extend(own.map(|(name, value)| (format!("parameter {name}"), value.clone())));
    let of_system = run.system["parameters"].as_object().into_iter().flatten();
    all.extend(of_system.map(|(name, value)| (format!("system.{name}"), plain(value))));
    let versions = run.versions.iter();
    all.extend(versions.map(|(name, version)| (format!("version {name}"), version.clone())));
    for (file, digest) in &run.digests {
        let name = file.rsplit('/').next().unwrap_or_default();
        all.insert(format!("file {name}"), digest.chars().take(12).collect());
    }
    all
}

/// For each kind of fault that both runs had, the longest time until writes resumed, and until reads did.
fn resumptions(a: &Results, b: &Results) -> Vec<Difference> {
    let longest = |results: &Results, kind: &str| {
        Resumed::longest(results.faults.iter().filter(|it| it.kind == kind))
    };
    let kinds = a
        .faults
        .iter()
        .map(|it| it.kind.as_str())
        .collect::<BTreeSet<_>>();
    let mut all = Vec::new();
    for kind in kinds {
        let Some((a, b)) = longest(a, kind).zip(longest(b, kind)) else {
            continue;
        };
        for (access, a, b) in [
            ("writes", a.writes_ms, b.writes_ms),
            ("reads", a.reads_ms, b.reads_ms),
        ] {
            let what = format!("{access} resumed after {kind}");
            let show = |ms: Option<f64>| ms.map_or("never".into(), |it| format!("{it:.0} ms"));
            all.push(match a.zip(b) {
                Some((a, b)) => number(&what, a, b, " ms"),
                None => text(&what, &show(a), &show(b)),
            });
        }
    }
    all
}

fn figures(a: &Results, b: &Results) -> Vec<Difference> {
    let (a, b) = (&a.figures, &b.figures);
    let (rate_a, rate_b) = match (a.headline, b.headline) {
        (Some(a), Some(b)) => (a.throughput, b.throughput),
        _ => (a.rate, b.rate),
    };
    let mut all = vec![
        number("throughput", rate_a, rate_b, "/s"),
        number("operations ok", a.ok as f64, b.ok as f64, ""),
        number("operations fail", a.fail as f64, b.fail as f64, ""),
        number("operations info", a.info as f64, b.info as f64, ""),
    ];
    let [outage_a, outage_b] = [a, b].map(Figures::known_outage_ms);
    let show = |ms: Option<f64>| ms.map_or("unknown".into(), |it| format!("{it:.0} ms"));
    all.push(match outage_a.zip(outage_b) {
        Some((a, b)) => number("longest outage", a, b, " ms"),
        None => text("longest outage", &show(outage_a), &show(outage_b)),
    });
    if let (Some(a), Some(b)) = (a.recovery_ms, b.recovery_ms) {
        all.push(number("recovery", a, b, " ms"));
    }
    // Both runs must count the same thing.
    let (a, b, suffix) = if a.response_time.is_empty() || b.response_time.is_empty() {
        (&a.latency, &b.latency, " since due")
    } else {
        (&a.response_time, &b.response_time, "")
    };
    for (f, a) in a {
        if let Some(b) = b.get(f) {
            all.push(number(
                &format!("{f} p50{suffix}"),
                a.p50_ms,
                b.p50_ms,
                " ms",
            ));
            all.push(number(
                &format!("{f} p99{suffix}"),
                a.p99_ms,
                b.p99_ms,
                " ms",
            ));
        }
    }
    all
}

fn number(what: &str, first: f64, second: f64, unit: &str) -> Difference {
    let show = |value: f64| {
        let digits = usize::from(value.abs() < 100.0 && value.fract() != 0.0);
        format!("{value:.digits$}{unit}")
    };
    Difference {
        change: (first > 0.0).then(|| (second / first - 1.0) * 100.0),
        ..text(what, &show(first), &show(second))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_change_of_a_figure_is_a_percentage_of_the_first() {
        let changed = number("x", 200.0, 150.0, " ms");
        assert_eq!(
            (changed.first.as_str(), changed.second.as_str()),
            ("200 ms", "150 ms")
        );
        assert_eq!(changed.change, Some(-25.0));
        assert_eq!(number("x", 0.0, 5.0, "").change, None);
    }
}
