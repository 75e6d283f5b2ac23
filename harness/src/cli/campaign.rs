//! Prints the results of a campaign.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use comfy_table::Table;
use ordeal_checker::Verdict;
use ordeal_control::stderr::note;
use ordeal_launch::campaign::{Campaign, Ran};
use ordeal_launch::trials::Labs;
use ordeal_review::campaign::{CampaignRun, Quantiles, Stored};
use ordeal_runner::Progress;
use serde::Serialize;

use super::{Context, Exit, UsageError};

/// Runs a campaign and prints a table of the results. Returns them with the exit code.
pub(super) fn run(
    campaign: Campaign,
    context: &Context,
    labs: Labs,
    table: fn(&[CampaignRun]) -> Table,
) -> anyhow::Result<(Vec<CampaignRun>, Exit)> {
    let (planned, progress) = (campaign.cells.len(), Progress::brief(context.json));
    if planned == 0 {
        progress.log("this shard has no runs");
        return Ok((Vec::new(), Exit::Valid));
    }
    let Ran { finished, ended } = campaign.run(&context.place(), labs, progress)?;
    context.print(&Summary::of(&finished), table(&finished))?;
    let skipped = planned - finished.len();
    if skipped > 0 {
        note(format_args!("skipped {skipped} of {planned} runs"));
    }
    let exit = context.conclude(exit(&finished, skipped), ended)?;
    Ok((finished, exit))
}

/// The verdicts and median figures of all runs of one combination.
#[derive(Debug, Serialize)]
struct Group {
    labels: BTreeMap<String, String>,
    runs: usize,
    valid: usize,
    invalid: usize,
    unknown: usize,
    /// Runs in which the harness failed.
    harness_failed: usize,
    rate: Option<f64>,
    outage: Option<f64>,
    latency: Quantiles,
    response_time: Quantiles,
    caught_after: Option<f64>,
    /// The first violation that was found.
    found: Option<String>,
    /// The number of runs that found each violation.
    findings: BTreeMap<String, usize>,
}

/// The JSON output of a campaign.
#[derive(Debug, Serialize)]
pub(super) struct Summary<'a> {
    combinations: Vec<Group>,
    runs: &'a [CampaignRun],
}

impl<'a> Summary<'a> {
    pub(super) fn of(finished: &'a [CampaignRun]) -> Self {
        Summary {
            combinations: grouped(finished),
            runs: finished,
        }
    }
}

fn grouped(finished: &[CampaignRun]) -> Vec<Group> {
    let mut groups: BTreeMap<&BTreeMap<String, String>, Vec<&CampaignRun>> = BTreeMap::new();
    for run in finished {
        groups.entry(&run.labels).or_default().push(run);
    }
    groups.values().map(|runs| Group::of(runs)).collect()
}

impl Group {
    fn of(runs: &[&CampaignRun]) -> Group {
        let found = |verdict| runs.iter().filter(|run| run.verdict == verdict).count();
        let mut findings = BTreeMap::new();
        for found in runs
            .iter()
            .filter_map(|run| run.found.as_ref()?.lines().next())
        {
            *findings.entry(found.to_owned()).or_default() += 1;
        }
        Group {
            labels: runs[0].labels.clone(),
            runs: runs.len(),
            valid: found(Verdict::Valid),
            invalid: found(Verdict::Invalid),
            unknown: found(Verdict::Unknown),
            harness_failed: runs.iter().filter(|run| run.exit_code == 3).count(),
            rate: median(runs.iter().map(|run| run.rate)),
            outage: median(runs.iter().map(|run| run.outage)),
            latency: medians(runs, |run| &run.latency),
            response_time: medians(runs, |run| &run.response_time),
            caught_after: median(runs.iter().filter_map(|run| run.caught_after)),
            found: runs.iter().find_map(|run| run.found.clone()),
            findings,
        }
    }

    /// The figures of a row of the table.
    fn row(&self) -> Vec<String> {
        let seconds = |value: Option<f64>| value.map_or(String::new(), |it| format!("{it:.1}s"));
        let latency = |(f, (p50, p99)): (&String, &(f64, f64))| format!("{f} {p50:.1}/{p99:.1}");
        let mut times: Vec<String> = self.response_time.iter().map(latency).collect();
        if times.is_empty() && !self.latency.is_empty() {
            times.extend(self.latency.iter().map(latency));
            times.push("(from when due)".to_owned());
        }
        let found = self
            .findings
            .iter()
            .map(|(name, runs)| match self.findings.len() {
                1 => name.clone(),
                _ => format!("{name} ({runs})"),
            });
        vec![
            self.runs.to_string(),
            self.valid.to_string(),
            self.invalid.to_string(),
            self.unknown.to_string(),
            self.harness_failed.to_string(),
            self.rate.map_or(String::new(), |rate| format!("{rate:.0}")),
            times.join(" "),
            seconds(self.outage),
            seconds(self.caught_after),
            found.collect::<Vec<_>>().join("; "),
        ]
    }
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let upper = *values.get(values.len() / 2)?;
    Some(f64::midpoint(values[(values.len() - 1) / 2], upper))
}

/// The medians over the runs of each function's quantiles.
fn medians(runs: &[&CampaignRun], of: fn(&CampaignRun) -> &Quantiles) -> Quantiles {
    let functions: BTreeSet<&String> = runs.iter().flat_map(|run| of(run).keys()).collect();
    let medians = functions.into_iter().filter_map(|f| {
        let of_f = || runs.iter().filter_map(|run| of(run).get(f));
        let both = (
            median(of_f().map(|it| it.0))?,
            median(of_f().map(|it| it.1))?,
        );
        Some((f.clone(), both))
    });
    medians.collect()
}

/// A table with a row for each combination.
pub(super) fn table(finished: &[CampaignRun]) -> Table {
    let names: BTreeSet<&String> = finished.iter().flat_map(|run| run.labels.keys()).collect();
    let figures = [
        "runs",
        "valid",
        "invalid",
        "unknown",
        "harness",
        "median ops/s",
        "median p50/p99 ms, request to answer",
        "median longest outage",
        "median time to proof",
        "found",
    ];
    let mut table = super::table::table(names.iter().map(|name| name.as_str()).chain(figures));
    for group in grouped(finished) {
        let of = |name: &&String| group.labels.get(*name).cloned().unwrap_or_default();
        table.add_row(names.iter().map(of).chain(group.row()));
    }
    table
}

/// Reads a campaign from a store. If it has no runs there, the error names the other campaigns.
pub(super) fn recorded(store: &Path, name: &str) -> anyhow::Result<Stored> {
    let stored = Stored::read(store, name)?;
    if stored.runs.is_empty() {
        let names = Vec::from_iter(stored.other_campaigns);
        let known = if names.is_empty() {
            "no campaigns found".to_owned()
        } else {
            format!("expected one of {}", names.join(", "))
        };
        let message = format!("unknown campaign {name} in {}: {known}", store.display());
        return Err(UsageError(message).into());
    }
    Ok(stored)
}

/// The worst result of all runs. A violation is bad only if it was not expected, and a run that
/// missed an expected violation is as bad as an unknown verdict.
fn exit(finished: &[CampaignRun], skipped: usize) -> Exit {
    let any = |is_bad: fn(&CampaignRun) -> bool| finished.iter().any(is_bad);
    if any(|run| {
        run.verdict == Verdict::Invalid && run.expected != Verdict::Invalid && run.known.is_empty()
    }) {
        Exit::Invalid
    } else if any(|run| run.exit_code == 3) {
        Exit::Harness
    } else if any(|run| !run.is_as_expected()) || skipped > 0 {
        Exit::Unknown
    } else {
        Exit::Valid
    }
}

#[cfg(test)]
mod tests {
    use ordeal_review::campaign::finished;

    use super::*;

    #[test]
    fn the_table_has_the_medians_of_what_the_reports_show_and_every_finding() {
        let run = |p50_ms: f64, found: &str| CampaignRun {
            latency: [("read".to_owned(), (637.0, 900.0))].into(),
            response_time: [("read".to_owned(), (p50_ms, 20.0))].into(),
            found: Some(found.to_owned()),
            ..finished(1, Verdict::Invalid)
        };
        let row = Group::of(&[&run(5.0, "stale reads"), &run(7.0, "two leaders")]).row();
        assert_eq!(row[6], "read 6.0/20.0");
        assert_eq!(row[9], "stale reads (1); two leaders (1)");
    }

    #[test]
    fn the_exit_code_reflects_the_worst_run_and_skipped_runs() {
        let ends = |codes: &[u8], expected, skipped| {
            let finished = codes.iter().map(|code| finished(*code, expected));
            exit(&finished.collect::<Vec<_>>(), skipped)
        };
        assert_eq!(ends(&[0, 0], Verdict::Valid, 0), Exit::Valid);
        assert_eq!(ends(&[0, 2, 3], Verdict::Valid, 0), Exit::Harness);
        assert_eq!(ends(&[3, 1], Verdict::Valid, 0), Exit::Invalid);
        assert_eq!(ends(&[0], Verdict::Valid, 1), Exit::Unknown);
        assert_eq!(ends(&[1, 1], Verdict::Invalid, 0), Exit::Valid);
        assert_eq!(ends(&[1, 0], Verdict::Invalid, 0), Exit::Unknown);
        assert_eq!(ends(&[1, 3], Verdict::Invalid, 0), Exit::Harness);
        let known = CampaignRun {
            known: vec!["F0123abcd".into()],
            ..finished(1, Verdict::Valid)
        };
        assert_eq!(exit(std::slice::from_ref(&known), 0), Exit::Valid);
        assert_eq!(
            exit(&[known, finished(1, Verdict::Valid)], 0),
            Exit::Invalid
        );
        let other_bug = CampaignRun {
            has_symptom: Some(false),
            ..finished(1, Verdict::Invalid)
        };
        assert_eq!(exit(&[other_bug], 0), Exit::Unknown);
    }
}
