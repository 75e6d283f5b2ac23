//! `ordeal recheck`: checks a recorded history again.

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use ordeal_checker::Model;
use ordeal_checker::transactions::NamedLevel;
use ordeal_control::stderr::note;
use ordeal_review::report::Report;
use ordeal_review::upstream::stored_system;
use ordeal_runner::checks::{judge, stalls};
use ordeal_store::logs::RunLogs;
use ordeal_store::record::{Part, RunRecord};
use ordeal_store::verdict::Results;
use serde_json::Value;

use super::check::require_level;
use crate::cli::model::{ModelChoice, ProgramOptions};
use crate::cli::{Context, Exit, UsageError, show};

/// Check the history of a run again; this executes its workload programs
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal recheck latest\n  \
    ordeal recheck latest --model ./semaphore.py\n  \
    ordeal recheck 20261121T223233-append --level snapshot-isolation")]
pub(super) struct Recheck {
    /// Name of the run
    #[arg(default_value = "latest")]
    run: String,

    /// Check against this model or program instead of the workload's own
    #[arg(long)]
    model: Option<ModelChoice>,

    #[command(flatten)]
    program: ProgramOptions,

    /// Check transactions against this isolation level instead of the playbook's
    #[arg(long)]
    level: Option<NamedLevel>,
}

impl Recheck {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let folder = context.open_run(&self.run)?;
        let record: RunRecord = folder.read_json("run.json")?;
        let mut parts = record.parts.clone();
        self.replace_models(&mut parts)?;
        for part in &mut parts {
            part.level = self.level.or(part.level);
        }
        if let Some(level) = self.level {
            let chosen: Vec<Model> = parts.iter().filter_map(|part| part.model.clone()).collect();
            require_level(&chosen, level).map_err(UsageError)?;
        }
        if ordeal_store::is_running(folder.path()) {
            bail!("{} is still running; wait for it to finish", folder.name());
        }
        let mut results: Results = if folder.file("results.json").is_file() {
            folder.read_json("results.json")?
        } else {
            Results::unfinished(false)
        };
        if stalls::has_unjudged_stall(&results) {
            let stored = Report::new(folder.path(), record.clone(), results.clone())?;
            let system =
                stored_system(&stored).context("cannot read the promises of the run's system")?;
            let logs = RunLogs::new(folder.path(), &record);
            stalls::judge_again(&mut results, &system, &|node, since_ns| {
                logs.since(node, since_ns)
            });
        }
        let properties = judge::judge(folder.path(), &parts, &results.faults)?;
        let (earlier, failures) = (
            judge::failures(&results.properties),
            judge::failures(&properties),
        );
        results.harness.errors.retain(|it| !earlier.contains(it));
        results.harness.errors.extend_from_slice(&failures);
        let results = results.with_properties(properties);
        let report = Report::new(folder.path(), record, results)?;
        let (found, recorded) = (report.operations(), report.results().figures.ops);
        ensure!(
            found >= recorded,
            "cannot recheck {}: its history has only {found} of the {recorded} operations that were \
             recorded; restore the history, or use `ordeal check` on what is left",
            folder.name()
        );
        // The stored verdict always refers to the playbook's own requirements. A program may fail
        // only on this machine.
        if self.model.is_none() && self.level.is_none() && failures.is_empty() {
            folder.write_json("results.json", report.results())?;
            report.write()?;
        } else {
            note("the run's stored verdict and report are left unchanged");
            return show::show_in_full(context, &report);
        }
        show::show(context, &report)
    }

    /// Applies `--model`. A program replaces its earlier version if the run has one, and otherwise all
    /// checks of all workloads.
    fn replace_models(&self, parts: &mut [Part]) -> anyhow::Result<()> {
        let started = self.program.start(self.model.as_ref(), |file| {
            let part = parts.iter().find(|part| part.has_program(file));
            part.map(|it| it.options.clone()).unwrap_or_default()
        })?;
        match (&self.model, started) {
            (Some(ModelChoice::BuiltIn(model)), _) => {
                for part in parts {
                    (part.model, part.programs) = (Some(model.clone()), Vec::new());
                    if model.accepts_initial(&part.initial).is_err() {
                        part.initial = Value::Null;
                    }
                }
            }
            (Some(ModelChoice::Program(file)), Some(started)) => {
                let (file, description) = (std::path::absolute(file)?, started.judge.description());
                let is_known = parts.iter().any(|part| part.has_program(&file));
                for part in parts {
                    if !is_known {
                        (part.model, part.initial) =
                            (started.built_in.clone(), description.initial_value());
                        part.programs = Vec::from_iter(description.judges().then(|| file.clone()));
                    } else if !part.has_program(&file) {
                        continue;
                    }
                    let old = part.programs.iter_mut();
                    for old in old.filter(|it| it.file_name() == file.file_name()) {
                        old.clone_from(&file);
                    }
                    part.options.extend(self.program.given());
                }
            }
            _ => {}
        }
        Ok(())
    }
}
