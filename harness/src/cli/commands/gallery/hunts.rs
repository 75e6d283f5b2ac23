//! `ordeal gallery --hunt`: shows which published bugs the standard search finds.

use std::collections::BTreeMap;
use std::time::Duration;

use comfy_table::Table;

use super::rows::OF_BUGS;
use crate::cli::{Context, Exit, table};
use crate::experiments::rediscovery::{self, Hunted};
use crate::playbook::matrix::{Cell, SingleRun};
use crate::runner::Progress;

pub(super) fn run(
    rows: &[SingleRun],
    cells: &[Cell],
    search: (Duration, &[String]),
    context: &Context,
) -> anyhow::Result<Exit> {
    let progress = Progress::brief(context.json);
    let hunted = rediscovery::hunt(&context.place(), rows, cells, search, &progress)?;
    context.print(&hunted.results, table(&hunted.results))?;
    let exit = if hunted.has_found_all {
        Exit::Valid
    } else {
        Exit::Unknown
    };
    context.conclude(exit, hunted.ended)
}

fn described(labels: &BTreeMap<String, String>) -> [String; 4] {
    OF_BUGS.map(|name| labels.get(name).cloned().unwrap_or_default())
}

fn table(results: &[Hunted]) -> Table {
    let figures = ["result", "runs", "time", "all failures"];
    let mut table = table::table([OF_BUGS, figures].concat());
    for hunted in results {
        let result = hunted.found_in.as_ref();
        let figures = [
            result.map_or("missed".into(), |run| format!("found in {run}")),
            hunted.runs.to_string(),
            format!("{} s", hunted.seconds),
            hunted.failures.join("; "),
        ];
        table.add_row([described(&hunted.labels), figures].concat());
    }
    table
}
