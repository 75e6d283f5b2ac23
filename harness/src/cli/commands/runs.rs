//! `ordeal runs`: manages the runs in the store.

use std::fmt::Write as _;

use clap::{Args, Subcommand};
use comfy_table::ColumnConstraint;
use ordeal_review::findings::is_miss;
use ordeal_review::report::{clip, plain};
use ordeal_store::RunFolder;
use ordeal_store::record::RunRecord;
use ordeal_store::verdict::Results;
use serde::Serialize;

use crate::cli::campaign::{self, Summary};
use crate::cli::table::table;
use crate::cli::{Context, Exit, UsageError};

/// List, delete and merge recorded runs
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal runs\n  \
    ordeal runs --verdict invalid --name canary\n  \
    ordeal runs --verdict unknown\n  \
    ordeal runs --campaign bugs\n  \
    ordeal runs delete 20261121T223233-quickstart\n  \
    ordeal runs merge /mnt/shard-*/store")]
pub(super) struct Runs {
    #[command(subcommand)]
    action: Option<Action>,

    /// Show only runs with this verdict, and the reason for it; `missed` runs of a search are only unknown because a fault did not strike
    #[arg(long, value_parser = ["valid", "invalid", "unknown", "missed", "running", "unfinished"])]
    verdict: Option<String>,

    /// Show only runs whose name contains this text
    #[arg(long)]
    name: Option<String>,

    /// Summarize a campaign, including merged shards
    #[arg(long, conflicts_with_all = ["verdict", "name"])]
    campaign: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Delete runs
    Delete {
        /// Full names of the runs, or latest
        #[arg(required = true)]
        runs: Vec<String>,
    },
    /// Copy runs from other stores into this one
    Merge {
        /// Stores to copy from
        #[arg(required = true)]
        stores: Vec<std::path::PathBuf>,
    },
}

#[derive(Debug, Serialize)]
struct Row {
    run: String,
    verdict: &'static str,
    seed: u64,
    ops: u64,
    faults: usize,
    /// Why the run is not valid.
    reason: Option<String>,
    /// See [`is_miss`].
    is_miss: bool,
    /// True if it has a stall that is longer than promised, or else long.
    is_stalled: bool,
}

const REASON_BYTES_MAX: usize = 200;

impl Runs {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        match &self.action {
            None => match &self.campaign {
                Some(name) => campaign(context, name)?,
                None => self.list(context)?,
            },
            Some(Action::Delete { runs }) => {
                let mut all = Vec::new();
                for name in runs {
                    let deleted =
                        RunFolder::delete(&context.store, name).map_err(UsageError::wrap)?;
                    context.print_unless_json(format!("deleted {deleted}"))?;
                    all.push(deleted);
                }
                context.print_if_json(&all)?;
            }
            Some(Action::Merge { stores }) => {
                let mut merged = 0;
                for other in stores {
                    merged += ordeal_store::merge(&context.store, other)?;
                }
                context.print(&merged, format!("merged {merged} runs"))?;
            }
        }
        Ok(Exit::Valid)
    }

    fn list(&self, context: &Context) -> anyhow::Result<()> {
        let mut rows: Vec<Row> = ordeal_store::sweeps::all_runs(&context.store)?
            .iter()
            .map(|(name, it)| row(name, it))
            .collect();
        if let Some(verdict) = &self.verdict {
            rows.retain(|row| row.verdict == *verdict || (row.is_miss && verdict == "missed"));
        }
        if let Some(name) = &self.name {
            rows.retain(|row| row.run.contains(name.as_str()));
        }
        let has_reasons = self.verdict.is_some() && rows.iter().any(|row| row.reason.is_some());
        let header = ["run", "verdict", "operations", "faults", "seed"].into_iter();
        let mut table = table(header.chain(has_reasons.then_some("reason")));
        let hides_misses = self.verdict.as_deref() == Some("unknown");
        let (hidden, shown): (Vec<_>, Vec<_>) =
            rows.iter().partition(|it| it.is_miss && hides_misses);
        for row in shown {
            let numbers = [row.ops, row.faults as u64, row.seed].map(|it| it.to_string());
            let reason = row.reason.iter().filter(|_| has_reasons);
            let reason = reason.map(|it| clip(&plain(it), REASON_BYTES_MAX));
            let cells = [row.run.clone(), row.verdict.to_string()].into_iter();
            table.add_row(cells.chain(numbers).chain(reason));
        }
        // Names must stay whole, to be copied.
        if let Some(names) = table.column_mut(0) {
            names.set_constraint(ColumnConstraint::ContentWidth);
        }
        let mut text = table.to_string();
        if !hidden.is_empty() {
            let _ = write!(
                text,
                "\nin {} more, only a strike has missed; `--verdict missed` lists them",
                hidden.len()
            );
        }
        context.print(&rows, text)
    }
}

/// Summarizes the runs of a campaign, and reports how many are missing.
fn campaign(context: &Context, name: &str) -> anyhow::Result<()> {
    let stored = campaign::recorded(&context.store, name)?;
    let (missing, of) = (stored.missing(), stored.of);
    let mut text = campaign::table(&stored.runs).to_string();
    if missing > 0 {
        let _ = write!(
            text,
            "\n{missing} of {of} planned runs are missing from this store"
        );
    }
    context.print(&Summary::of(&stored.runs), text)
}

fn row(name: &str, folder: &RunFolder) -> Row {
    let record: Option<RunRecord> = folder.read_json("run.json").ok();
    let results: Option<Results> = folder.read_json("results.json").ok();
    let is_unreadable = record.is_none() || results.is_none();
    let verdict = match &results {
        _ if is_unreadable && ordeal_store::version::check(folder.path()).is_err() => {
            "newer format"
        }
        Some(results) => results.verdict.name(),
        None if ordeal_store::is_running(folder.path()) => "running",
        None => "unfinished",
    };
    Row {
        run: name.to_owned(),
        verdict,
        is_miss: record
            .iter()
            .zip(&results)
            .any(|(record, results)| is_miss(record, results)),
        is_stalled: results
            .as_ref()
            .is_some_and(|it| !it.figures.stalls.is_empty()),
        seed: record.map_or(0, |record| record.seed),
        ops: results.as_ref().map_or(0, |it| it.figures.ops),
        reason: results.as_ref().and_then(Results::reason),
        faults: results.map_or(0, |it| {
            it.faults.iter().filter(|it| it.is_effective()).count()
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_without_results_is_running_while_its_folder_is_locked() {
        let store = tempfile::tempdir().unwrap();
        std::fs::write(store.path().join("run.json"), "").unwrap();
        let folder = RunFolder::open(store.path(), ".").unwrap();
        assert_eq!(row("run", &folder).verdict, "unfinished");
        let lock = std::fs::File::open(folder.path()).unwrap();
        lock.lock().unwrap();
        assert_eq!(row("run", &folder).verdict, "running");
    }
}
