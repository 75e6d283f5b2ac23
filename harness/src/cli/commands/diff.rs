//! `ordeal diff`: compares two runs.

use clap::Args;
use ordeal_review::report::plain;
use ordeal_review::site;

use crate::cli::table::table;
use crate::cli::{Context, Exit};

/// Compare two runs: verdicts, settings, throughput and latency
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal diff 20261121T223233-quickstart latest\n  \
    ordeal diff 20261121T223233-quickstart latest --json")]
pub(super) struct Diff {
    /// The earlier run
    first: String,

    /// The later run
    #[arg(default_value = "latest")]
    second: String,
}

impl Diff {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let (first, second) = (
            context.open_run(&self.first)?,
            context.open_run(&self.second)?,
        );
        let rows = site::compare(&first, &second)?;
        let (one, other) = (first.name(), second.name());
        let mut table = table(["", &one, &other, "change"]);
        for row in &rows {
            let change = row
                .change
                .map_or_else(String::new, |change| format!("{change:+.0}%"));
            table.add_row([&row.what, &row.first, &row.second, &change].map(|cell| plain(cell)));
        }
        context.print(&rows, table)?;
        Ok(Exit::Valid)
    }
}
