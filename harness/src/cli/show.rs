//! Prints the results of runs, and turns them into exit codes.

use ordeal_review::report::Report;
use ordeal_store::verdict::Results;

use super::{Context, Exit};

/// Prints the results of a run.
pub(super) fn show(context: &Context, report: &Report) -> anyhow::Result<Exit> {
    let results = report.results();
    let printed = context.print(results, text(context, report));
    context.conclude(exit_of(results), printed)
}

/// Like [`show`], for results that are not stored, so that no other command can tell the rest.
pub(super) fn show_in_full(context: &Context, report: &Report) -> anyhow::Result<Exit> {
    let printed = context.print(report.results(), report.terminal(context.color));
    context.conclude(exit_of(report.results()), printed)
}

/// Like [`show`], for one of several runs. Prints nothing with `--json`: the caller prints `all` at
/// the end, so that stdout has a single JSON value.
pub(super) fn show_and_collect(
    context: &Context,
    report: &Report,
    all: &mut Vec<Results>,
) -> anyhow::Result<Exit> {
    all.push(report.results().clone());
    let printed = context.print_unless_json(text(context, report));
    context.conclude(exit_of(report.results()), printed)
}

/// An invalid run is told in short, and ends with the commands that go on from there.
pub(super) fn text(context: &Context, report: &Report) -> String {
    let Some(short) = report.terminal_in_short(context.color) else {
        return report.terminal(context.color);
    };
    let folder = &report.folder;
    let is_in_store = folder.absolute().parent() == context.store.canonicalize().ok().as_deref();
    let run = if is_in_store {
        folder.name()
    } else {
        folder.path.display().to_string()
    };
    let command = |verb| context.place().command_to_read(verb, &run);
    format!(
        "{short}\nFigures and settings:  {} --full\nA smaller run:         {}{}\n",
        command("report"),
        command("shrink"),
        folder.cluster_option()
    )
}

fn exit_of(results: &Results) -> Exit {
    match results.exit_code {
        0 => Exit::Valid,
        1 => Exit::Invalid,
        2 => Exit::Unknown,
        _ => Exit::Harness,
    }
}
