//! How the checker is asked about the workloads in the history of a run.

use std::path::Path;

use anyhow::{Context, Result};
use ordeal_checker::history::{self, ReadOptions};
use ordeal_checker::{Model, Options, Report, Source, Task, Uncertainty, check_source};
use ordeal_system::workload::Kind;

use crate::record::Part;

/// Reads the history in the folder of a run, and returns a report for each task.
pub fn check_history(run: &Path, tasks: &[Task]) -> Result<Vec<Report>> {
    let what = || format!("cannot read the history in {}", run.display());
    let source = Source {
        input: &mut history::open(run).with_context(what)?.0,
        options: ReadOptions {
            independent: Some(false),
            ..ReadOptions::default()
        },
        renames: &[],
        folder: run,
    };
    check_source(source, tasks).with_context(what)
}

impl Part {
    /// How to check this part of a history against a model.
    pub fn checker_options(&self, model: &Model) -> Options {
        let mut options = Options::new(model.clone());
        if self.model.as_ref() == Some(model) {
            options.initial = self.initial.clone();
        }
        options.bank.total = Kind::named(&self.kind).and_then(Kind::total);
        options.bank.negative_balances = options.bank.total.is_some();
        if let Some(level) = self.level {
            options.set_level(level);
        }
        options
    }

    /// The clock uncertainty that a valid verdict must allow for.
    pub fn uncertainty(&self) -> Option<Uncertainty> {
        Some(Uncertainty {
            by_second_ns: self.uncertainty_ns.clone()?,
            advice: "a tighter bound needs faster round trips: run `ordeal` closer to the client hosts, \
                     or use only one; to accept the uncertainty, set `expect.clock_uncertainty`",
        })
    }

    /// The check of this one of `all` workloads of a run against a model.
    pub fn task(&self, all: &[Part], model: &Model) -> Task<'_> {
        let mut task = Task {
            options: self.checker_options(model),
            processes: None,
        };
        task.options.uncertainty = self.uncertainty();
        if all.len() > 1 {
            task.processes = Some(Box::new(|process| self.has(process)));
        }
        task
    }
}
