//! The check of a recorded history, workload by workload.

use std::path::Path;

use anyhow::{Context, Result};
use ordeal_checker::history::{self, ReadOptions};
use ordeal_checker::{Options, Report, Source, Task, check_source};

use crate::record::Part;
use crate::verdict::Property;

/// How to check a workload's part of a history.
pub(crate) fn options(part: &Part) -> Result<Options, String> {
    if let Some(why) = &part.unreliable {
        return Err(format!(
            "the history proves nothing about the system: {why}"
        ));
    }
    let mut options = Options::new(part.model);
    // The accounts of the bank workload start at 0, so they must be overdrawn.
    options.bank.total = Some(0);
    options.bank.negative_balances = true;
    if let Some(level) = &part.level {
        options.transactions.level = level.parse()?;
    }
    Ok(options)
}

/// The name of the property that a workload checks: `register`, or `append: snapshot-isolation`.
fn property_name(part: &Part, options: &Options) -> String {
    if options.model.has_levels() {
        return format!("{}: {}", part.kind, options.transactions.level);
    }
    part.kind.clone()
}

/// Checks every part of the history in the folder of a run.
pub fn judge(run: &Path, parts: &[Part]) -> Result<Vec<Property>> {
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
    let tasks: Vec<Task> = parts
        .iter()
        .filter_map(|part| task(part, parts).ok())
        .collect();
    let mut reports = check_source(source, &tasks).with_context(what)?;
    let properties = parts.iter().map(|part| {
        let (name, report) = match options(part) {
            Ok(options) => (property_name(part, &options), reports.remove(0)),
            Err(why) => (part.kind.clone(), Report::unknown(part.model.name, why)),
        };
        Property {
            name,
            verdict: report.verdict,
            reason: report.reason.clone().unwrap_or_default(),
            report,
        }
    });
    Ok(properties.collect())
}

/// The check of one of the workloads of a run.
pub(crate) fn task<'a>(part: &'a Part, all: &[Part]) -> Result<Task<'a>, String> {
    let mut task = Task {
        options: options(part)?,
        processes: None,
    };
    if all.len() > 1 {
        task.processes = Some(Box::new(|process| part.has(process)));
    }
    Ok(task)
}
