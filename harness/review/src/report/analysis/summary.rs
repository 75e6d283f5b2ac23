//! The headline of a report: the verdict, its three parts and the main figures. All formats begin
//! with it.

use std::collections::BTreeSet;

use ordeal_checker::Verdict;
use ordeal_store::verdict::{CommandRecord, Coverage, Figures, GaugeSummary, Property, Results};
use serde::Serialize;

use super::circumstances::Circumstances;
use super::faults::FaultView;
use super::findings::remarks;
use super::operation::CONDITION_ERRORS;
use super::series::quantile_text;
use super::tested::{Fact, Tested};
use super::timeline::Timeline;
use super::{reported, story};
use crate::report::Report;
use crate::report::text::{clip, count, duration_ns, many, moment_ns, short, text};

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Summary {
    pub(crate) banner: Banner,
    pub story: Vec<story::Event>,
    /// When and where the violation was proven.
    pub circumstances: Option<Circumstances>,
    /// What was tested.
    pub facts: Vec<Fact>,
    /// The command that repeats the run.
    pub command: String,
    /// The limits of the verdict.
    pub remarks: Vec<String>,
    /// Properties, coverage and harness, in this order.
    pub parts: [Part; 3],
    pub figures: Vec<Figure>,
}

/// The verdict and the reason for it.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Banner {
    pub title: &'static str,
    /// `valid`, `invalid` or `unknown`.
    pub class: &'static str,
    /// The names of the violations, such as `stale read`. Empty unless the run is invalid.
    pub violations: String,
    /// The property that decided the verdict, if one did.
    pub property: Option<String>,
    pub reason: String,
}

impl Banner {
    fn new(title: &'static str, verdict: Verdict, reason: impl Into<String>) -> Self {
        Self {
            title,
            class: verdict.name(),
            violations: String::new(),
            property: None,
            reason: clip(&reason.into(), 2_000),
        }
    }

    fn of_property(title: &'static str, property: &Property) -> Self {
        Self {
            property: Some(property.name.clone()),
            ..Self::new(title, property.verdict, &property.reason)
        }
    }

    pub(crate) fn sentence(&self) -> String {
        match &self.property {
            Some(name) => format!("{name}: {}", self.reason),
            None => self.reason.clone(),
        }
    }
}

/// One of the three parts of a verdict.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Part {
    pub class: &'static str,
    pub mark: &'static str,
    pub name: &'static str,
    pub status: String,
    pub anchor: &'static str,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Figure {
    pub name: &'static str,
    pub value: String,
    pub note: String,
}

impl Summary {
    pub(crate) fn new(report: &Report) -> Self {
        let (results, timeline) = (report.results(), &report.timeline);
        let faults = &report.cluster.faults;
        let violated = results.first(Verdict::Invalid);
        let mut figures = figures(timeline, &results.figures);
        if !results.commands.is_empty() && timeline.total().total() == 0 {
            figures.retain(|figure| figure.name == "Duration");
        }
        let reported = reported::figures(results).into_iter();
        figures.extend(reported.map(|(name, value, note)| Figure { name, value, note }));
        figures.push(fault_figure(faults));
        figures.extend(contention_figure(results));
        figures.extend(term_figure(results));
        figures.extend(client_figure(results));
        let tested = Tested::new(&report.folder);
        Self {
            story: story::of(report),
            facts: tested.facts(&report.folder),
            command: tested.command,
            remarks: remarks(results),
            banner: banner(results, timeline, faults),
            circumstances: violated.and_then(|it| Circumstances::of(it, report)),
            parts: [properties(results), coverage(results), harness(results)],
            figures,
        }
    }
}

/// Shows the most important problem: a violation, then a failure of the harness, then an
/// interruption, then a property that could not be decided, then a gap, then missing coverage.
fn banner(results: &Results, timeline: &Timeline, faults: &[FaultView]) -> Banner {
    if let Some(property) = results.first(Verdict::Invalid) {
        return Banner {
            violations: clip(&results.violation_names().join(", "), 2_000),
            ..Banner::of_property("Invalid", property)
        };
    }
    if let Some(error) = results.harness.errors.first() {
        let error = error.lines().next().unwrap_or_default();
        return Banner::new("Harness failed", Verdict::Unknown, error);
    }
    if results.is_running {
        let reason = "The run is still in progress. These are its figures so far.";
        return Banner::new("Running", Verdict::Unknown, reason);
    }
    if let Some(when) = &results.interrupted {
        let is_checked = !results.properties.is_empty() || timeline.total().total() == 0;
        let reason = if is_checked {
            format!("{when}. No violation was found until then.")
        } else {
            format!("{when}. Run `ordeal recheck` to check what was recorded.")
        };
        return Banner::new("Interrupted", Verdict::Unknown, reason);
    }
    if let Some(property) = results.first(Verdict::Unknown) {
        return Banner::of_property("Unknown", property);
    }
    if let Some(gap) = results.decisive_gap() {
        return Banner::new("Incomplete", Verdict::Unknown, format!("Ordeal {gap}."));
    }
    let missed = results.missed_goals();
    let missed: Vec<&str> = missed.map(|goal| goal.name.as_str()).collect();
    if !missed.is_empty() {
        let reason = format!(
            "No violation was found, but too little happened to be sure. Goals not met: {}.",
            missed.join(", ")
        );
        return Banner::new("Insufficient coverage", Verdict::Unknown, reason);
    }
    if results.verdict != Verdict::Valid {
        return Banner::new("Unknown", Verdict::Unknown, "No property was checked.");
    }
    // Only a run of an earlier release can be valid with such a stall.
    if let Some(stall) = results.stall() {
        let reason = format!(
            "But {}. `ordeal recheck` judges that by the present rules.",
            stall.reason
        );
        return Banner::new("Valid", Verdict::Valid, reason);
    }
    let runs: u64 = results.commands.iter().map(CommandRecord::total).sum();
    let work = match timeline.total().total() {
        0 if runs > 0 => many(runs as usize, "command run"),
        operations => many(operations as usize, "operation"),
    };
    let mut reason = match faults.iter().filter(|it| it.installed).count() {
        0 => format!("All properties held during {work}, without any fault."),
        faults => format!(
            "All properties held during {} and {work}.",
            many(faults, "fault")
        ),
    };
    let waived = results.properties.iter().filter(|it| it.is_waived);
    let waived: Vec<&str> = waived.map(|it| it.name.as_str()).collect();
    if !waived.is_empty() {
        reason = format!("{reason} The playbook waives {}.", waived.join(" and "));
    }
    Banner::new("Valid", Verdict::Valid, reason)
}

fn part(name: &'static str, anchor: &'static str, verdict: Verdict, status: String) -> Part {
    let mark = match verdict {
        Verdict::Valid => "✓",
        Verdict::Invalid => "✗",
        Verdict::Unknown => "?",
    };
    Part {
        class: verdict.name(),
        mark,
        name,
        status,
        anchor,
    }
}

fn properties(results: &Results) -> Part {
    let properties = &results.properties;
    let with = |verdict| properties.iter().filter(|p| p.verdict == verdict).count();
    let (invalid, unknown) = (with(Verdict::Invalid), with(Verdict::Unknown));
    let all = properties.len();
    let (verdict, status) = match all {
        0 => (Verdict::Unknown, "none checked".to_owned()),
        _ if invalid > 0 && unknown > 0 => (
            Verdict::Invalid,
            format!("{invalid} of {all} violated, {unknown} undecided"),
        ),
        _ if invalid > 0 => (Verdict::Invalid, format!("{invalid} of {all} violated")),
        _ if unknown > 0 => (Verdict::Unknown, format!("{unknown} of {all} undecided")),
        _ => (Verdict::Valid, format!("{} held", many(all, "property"))),
    };
    part("Properties", "properties", verdict, status)
}

fn coverage(results: &Results) -> Part {
    let coverage = &results.coverage;
    let met = coverage.iter().filter(|goal| goal.met).count();
    let verdict = if met == coverage.len() {
        Verdict::Valid
    } else {
        Verdict::Unknown
    };
    let status = format!("{met} of {} met", many(coverage.len(), "goal"));
    part("Coverage", "coverage", verdict, status)
}

/// `wanted 2, got 1`.
pub(crate) fn shortfall(goal: &Coverage) -> String {
    format!("wanted {}, got {}", text(&goal.wanted), text(&goal.got))
}

fn harness(results: &Results) -> Part {
    let (verdict, status) = match results.harness.errors.len() {
        0 => match results.interrupted.as_deref() {
            Some(_) if results.is_running => (Verdict::Unknown, "in progress".to_owned()),
            Some(when) => (Verdict::Unknown, format!("interrupted: {when}")),
            None => match results.figures.client_restarts as usize {
                0 if results.decisive_gap().is_some() => {
                    (Verdict::Unknown, many(results.other_gaps().count(), "gap"))
                }
                0 => (Verdict::Valid, "no errors".to_owned()),
                restarts => (Verdict::Unknown, many(restarts, "client restart")),
            },
        },
        errors => (Verdict::Unknown, many(errors, "error")),
    };
    part("Harness", "harness", verdict, status)
}

fn figures(timeline: &Timeline, stored: &Figures) -> Vec<Figure> {
    let total = timeline.total();
    let latency = timeline.all.latency();
    let figure = |name, value: String, note: String| Figure { name, value, note };
    let quantile = |quantile| quantile_text(&latency, quantile);
    let conditions_false = timeline.conditions_false();
    // Rounded down, so that 100% means all.
    let answered = (1_000 * (total.ok + conditions_false) / total.total().max(1)) as f64 / 10.0;
    let rate = timeline.throughput();
    let mut problems = format!("{} fail, {} info", count(total.fail), count(total.info));
    let errors = timeline
        .errors
        .iter()
        .filter(|it| !CONDITION_ERRORS.contains(&it.0.as_str()));
    if let Some((error, _)) = errors.max_by_key(|(_, outcomes)| outcomes.total()) {
        problems = format!("{problems}; most often: {error}");
    }
    vec![
        figure("Operations", count(total.total()), problems),
        figure(
            "Answered",
            format!("{answered:.1}%"),
            match conditions_false {
                0 => format!("{} ok", count(total.ok)),
                many => format!("{} ok, {} conditions not met", count(total.ok), count(many)),
            },
        ),
        figure(
            "Throughput",
            format!("{}/s", short(rate)),
            "answered, without final reads".into(),
        ),
        figure(
            "Latency p50",
            quantile(0.5),
            format!("p99 {}; from request to answer", quantile(0.99)),
        ),
        figure("Latency max", quantile(1.0), "of ok operations".into()),
        outage_figure(stored),
        figure("Duration", duration_ns(timeline.end_ns), String::new()),
    ]
}

fn outage_figure(stored: &Figures) -> Figure {
    let time = |ms: f64| duration_ns((ms * 1e6) as u64);
    let mut notes = Vec::new();

    // Reads can go on while no write succeeds.
    if let Some(outage) = stored.longest_outage {
        let (own, other, other_ms) = if outage.is_of_writes() {
            ("writes", "reads", stored.longest_read_outage_ms)
        } else {
            ("reads", "writes", stored.longest_write_outage_ms)
        };
        notes.push(format!("of {own}, from {}", moment_ns(outage.from_ns)));
        notes.extend(
            other_ms
                .filter(|ms| *ms > 0.0)
                .map(|ms| format!("of {other} {}", time(ms))),
        );
    }

    let value = match stored.known_outage_ms() {
        Some(ms) if ms > 0.0 => time(ms),
        Some(_) => "none".into(),
        None => {
            if stored.longest_outage.is_some() {
                notes[0] = format!("at least {} {}", time(stored.longest_outage_ms), notes[0]);
            }
            if let Some(ms) = stored.longest_unasked_ms {
                notes.insert(0, format!("no client asked for {}", time(ms)));
            }
            "unknown".into()
        }
    };
    Figure {
        name: "Longest outage",
        value,
        note: notes.join("; "),
    }
}

fn contention_figure(results: &Results) -> Option<Figure> {
    results.figures.contention.map(|share| Figure {
        name: "Contention",
        value: format!("{:.1}%", share * 100.0),
        note: "of ok transactions overlapped on a written key".into(),
    })
}

/// The nodes' terms, if the system reports them. Each new term is at least one election.
fn term_figure(results: &Results) -> Option<Figure> {
    let nodes = results.figures.gauges.get("term")?;
    let highest = |of: fn(&GaugeSummary) -> f64| nodes.values().map(of).fold(0.0, f64::max);
    let last: BTreeSet<String> = nodes.values().map(|it| it.last.to_string()).collect();
    let note = if last.len() == 1 {
        "same on all nodes at the end".to_owned()
    } else {
        let nodes = nodes.iter();
        let last: Vec<String> = nodes
            .map(|(name, it)| format!("{name} {}", it.last))
            .collect();
        format!("at the end: {}", ordeal_control::names::join(&last, ", "))
    };
    Some(Figure {
        name: "Terms",
        value: format!("{} → {}", highest(|it| it.first), highest(|it| it.max)),
        note,
    })
}

/// Client programs that ended during the run, if there were any.
fn client_figure(results: &Results) -> Option<Figure> {
    let restarts = results.figures.client_restarts;
    (restarts > 0).then(|| Figure {
        name: "Client restarts",
        value: count(restarts),
        note: "programs that exited; see logs/client-*.log".into(),
    })
}

fn fault_figure(faults: &[FaultView]) -> Figure {
    let (installed, missing): (Vec<&FaultView>, Vec<&FaultView>) =
        faults.iter().partition(|it| it.installed);
    let kinds: BTreeSet<&str> = installed.iter().map(|it| it.kind.as_str()).collect();
    let mut notes: Vec<String> = kinds.into_iter().map(str::to_owned).collect();
    let (uncertain, missing): (Vec<_>, Vec<_>) =
        missing.into_iter().partition(|it| it.may_have_acted);
    let not_installed = match installed.len() {
        0 => "not installed",
        _ => "more not installed",
    };
    for (faults, state) in [(uncertain, "uncertain"), (missing, not_installed)] {
        let first = if faults.len() > 1 { "the first: " } else { "" };
        let reason = faults.first().map(|it| &it.description);
        notes.extend(reason.map(|it| format!("{} {state} ({first}{it})", faults.len())));
    }
    Figure {
        name: "Faults",
        value: installed.len().to_string(),
        note: notes.join(", "),
    }
}
