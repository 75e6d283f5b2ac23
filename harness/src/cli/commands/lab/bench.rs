//! `ordeal lab bench`: measures how long a lab takes to start, to be partitioned and to stop.

use clap::Args;
use ordeal_runner::Progress;
use ordeal_searches::lab_times;

use crate::cli::Context;
use crate::cli::table::table;

#[derive(Debug, Args)]
pub(super) struct LabBench {
    /// Number of nodes
    #[arg(long, default_value_t = 100, value_name = "N", value_parser = clap::value_parser!(u16).range(2..))]
    nodes: u16,

    /// Number of labs to measure, one after the other
    #[arg(long, default_value_t = 9, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
}

impl LabBench {
    pub(super) fn run(&self, context: &Context) -> anyhow::Result<()> {
        let figures = lab_times::measure(self.nodes, self.rounds, &Progress::new(context.json))?;
        let mut table = table(["step", "median", "min", "max"]);
        for figure in &figures {
            let seconds = [figure.median_s, figure.min_s, figure.max_s];
            let [median, min, max] = seconds.map(|seconds| format!("{seconds:.2} s"));
            table.add_row([figure.step, &median, &min, &max]);
        }
        context.print(&figures, table)
    }
}
