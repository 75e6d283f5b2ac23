//! `ordeal bench`: measures the throughput of the harness itself.

use std::fmt::Write as _;

use clap::Args;
use ordeal_control::stderr::note;
use ordeal_runner::{BenchFigures, BenchOptions};

use crate::cli::context::block_on;
use crate::cli::{Context, Exit};

/// Measure the harness itself against a server that does nothing
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal bench\n  \
    ordeal bench --wrk --rounds 9\n  \
    ordeal bench --operations 5000000 --json")]
pub(super) struct Bench {
    #[command(flatten)]
    options: BenchOptions,

    /// Measure this many times, and print the median round
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: u8,
}

impl Bench {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        std::fs::create_dir_all(&context.store)?;
        let mut rounds = Vec::new();
        for round in 1..=self.rounds {
            // Uses the store, so that the result includes the disk that runs are written to.
            let folder = tempfile::TempDir::with_prefix_in(".bench.", &context.store)?;
            let figures = block_on(ordeal_runner::bench(folder.path(), &self.options))?;
            note(format_args!("round {round}: {}", throughput(&figures)));
            rounds.push(figures);
        }
        let score = |figures: &BenchFigures| figures.rate / figures.wrk_rate.unwrap_or(1.0);
        rounds.sort_by(|a, b| score(a).total_cmp(&score(b)));
        let median = &rounds[rounds.len() / 2];
        context.print(median, describe(median))?;
        let worked = |figures: &BenchFigures| {
            figures.ok == figures.operations && figures.verdict.is_none_or(|it| it == "valid")
        };
        Ok(if rounds.iter().all(worked) {
            Exit::Valid
        } else {
            Exit::Harness
        })
    }
}

fn throughput(figures: &BenchFigures) -> String {
    let mut text = format!("{:.0} operations per second", figures.rate);
    if let Some(wrk) = figures.wrk_rate {
        let _ = write!(text, ", {:.2} of wrk's {wrk:.0}", figures.rate / wrk);
    }
    text
}

fn describe(figures: &BenchFigures) -> String {
    let mut text = format!(
        "{}: {} in {:.1} s, {} ok\nhistory {} MiB, peak memory {} MiB",
        throughput(figures),
        figures.operations,
        figures.seconds,
        figures.ok,
        figures.history_bytes >> 20,
        figures.memory_run_bytes >> 20,
    );
    if let (Some(seconds), Some(bytes), Some(verdict)) = (
        figures.check_seconds,
        figures.memory_check_bytes,
        figures.verdict,
    ) {
        let memory = bytes >> 20;
        let _ = write!(
            text,
            "\ncheck: {verdict} in {seconds:.1} s, peak memory {memory} MiB"
        );
    }
    text
}
