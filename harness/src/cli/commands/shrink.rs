//! `ordeal shrink`: reduces a failing run to a smaller one that fails in the same way.

use clap::Args;
use ordeal_launch::trials::Pool;
use ordeal_review::findings::{self, RECIPE};
use ordeal_runner::{Plan, Progress};
use ordeal_searches::estimate;
use ordeal_searches::shrink::{SearchLimits, shrink, size};
use ordeal_store::verdict::Results;

use crate::cli::arguments::LabCount;
use crate::cli::{Context, Exit};

/// Reduce an invalid run to a short playbook that fails in the same way
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  ordeal shrink latest\n  ordeal shrink latest --tries 3 --runs 60"
)]
pub(super) struct Shrink {
    /// Name of an invalid run, or ID of a finding
    #[arg(default_value = "latest")]
    run: String,

    /// Number of attempts before a smaller plan is considered passing
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..))]
    tries: u32,

    /// Maximum number of runs during the search
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,

    /// Number of runs of the smallest plan, to measure how often it fails
    #[arg(long, default_value_t = 3)]
    confirm: u32,

    #[command(flatten)]
    labs: LabCount,
}

impl Shrink {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let (recorded, failure) = context.open_failure("shrink", &self.run)?;
        let results: Results = recorded.read_json("results.json")?;
        let progress = Progress::brief(context.json);
        let plan = Plan::replay(&recorded)?;
        let before = size(&plan, &results);
        let limits = SearchLimits {
            tries: self.tries,
            runs: self.runs,
            confirm: self.confirm,
            deadline: None,
            cut_off: None,
        };
        let place = context.place_to_repeat(&recorded)?;
        progress.log(&estimate(
            &recorded,
            self.runs.saturating_add(self.confirm),
        )?);
        let search = |pool: &Pool| shrink(pool, &recorded, failure, limits);
        let shrunk =
            Pool::scope(&place, [&plan], (&self.labs).into(), progress, search)?.cleanly()?;
        let (run, size) = (&shrunk.run, &shrunk.size);
        let (failed, repeated) = (shrunk.failed, shrunk.repeated);
        let (exit, sizes) = if *run == recorded.name() {
            (Exit::Unknown, format!("no smaller plan failed: {before}"))
        } else {
            (Exit::Valid, format!("before: {before}\nafter:  {size}"))
        };
        let recipe = place.store.join(run).join(RECIPE);
        // The ID has the faults that a finding needs.
        let finding = findings::is_id(&self.run).then(|| context.open_finding(&self.run).ok());
        let renamed = finding.flatten().filter(|it| it.id != self.run);
        let renamed = renamed.map_or_else(String::new, |it| {
            format!("{} is now {} {}\n", self.run, it.id, it.headline)
        });
        let text = format!(
            "{sizes}\n{renamed}it failed again in {failed} of {repeated} runs; run `{}` to repeat it\n\n{}",
            place.command_to_repeat("run", &recipe.to_string_lossy()),
            std::fs::read_to_string(&recipe)?.trim_end()
        );
        context.print(&shrunk, text)?;
        Ok(exit)
    }
}
