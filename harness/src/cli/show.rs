//! Prints the results of runs, and turns them into exit codes.

use ordeal_review::report::Report;
use ordeal_store::verdict::Results;

use super::{Context, Exit};

/// Prints the results of a run.
pub(super) fn show(context: &Context, report: &Report) -> anyhow::Result<Exit> {
    let results = report.results();
    let printed = context.print(results, report.terminal(context.color));
    context.conclude(exit_of(results), printed)
}

/// Like [`show`], for one of several runs. Prints nothing with `--json`: the caller prints `all` at
/// the end, so that stdout has a single JSON value.
pub(super) fn show_and_collect(
    context: &Context,
    report: &Report,
    all: &mut Vec<Results>,
) -> anyhow::Result<Exit> {
    all.push(report.results().clone());
    let printed = context.print_unless_json(report.terminal(context.color));
    context.conclude(exit_of(report.results()), printed)
}

fn exit_of(results: &Results) -> Exit {
    match results.exit_code {
        0 => Exit::Valid,
        1 => Exit::Invalid,
        2 => Exit::Unknown,
        _ => Exit::Harness,
    }
}
