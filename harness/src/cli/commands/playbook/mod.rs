//! `ordeal playbook`: lists, copies, checks and explains playbooks without running them.

mod shipped;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use ordeal_control::cluster::Kind;
use ordeal_control::stderr::note;
use ordeal_launch::campaign::distinct_plans;
use ordeal_playbook::{FaultEntry, matrix, named, operations, schema};
use ordeal_runner::Plan;
use ordeal_searches::hunt::standard;
use ordeal_yaml::source::{Document, Source};
use serde_json::{Value, json};

use crate::cli::arguments::Set;
use crate::cli::table::table;
use crate::cli::{Context, Exit, UsageError};

/// List, copy, check and explain playbooks, and print their JSON schemas
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal playbook list\n  \
    ordeal playbook copy quickstart\n  \
    ordeal playbook lint my-test.yaml\n  \
    ordeal playbook explain quickstart --seed 7\n  \
    ordeal playbook operations\n  \
    ordeal playbook schema > playbook.schema.json")]
pub(super) struct Playbook {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the playbooks that come with ordeal
    List,
    /// Copy a playbook that comes with ordeal, and its system file, to edit them
    Copy {
        /// Name of the playbook
        name: String,
        /// Folder for the files
        #[arg(default_value = ".")]
        folder: PathBuf,
    },
    /// Check playbooks and the systems they use, without accessing any host
    Lint {
        /// Playbooks to check: files or names
        #[arg(required = true)]
        playbooks: Vec<PathBuf>,
        #[command(flatten)]
        set: Set,
    },
    /// Show the plan for a playbook and a seed, without running it
    Explain {
        /// Playbook to explain: a file or a name
        playbook: PathBuf,
        /// Seed of the plan [default: that of the playbook, or 1]
        #[arg(long)]
        seed: Option<u64>,
        #[command(flatten)]
        set: Set,
    },
    /// Show the operations of all workloads, and what a client must answer
    Operations,
    /// Print the JSON schema of playbooks, system files or matrix files
    Schema {
        /// Print the schema of system files
        #[arg(long)]
        system: bool,
        /// Print the schema of matrix files
        #[arg(long, conflicts_with = "system")]
        matrix: bool,
    },
}

impl Playbook {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        match self.action {
            Action::List => {
                let listed = shipped::list();
                context.print(&listed, shipped::table(&listed))?;
            }
            Action::Copy { name, folder } => {
                let files = shipped::copy(&name, &folder)?;
                let written: Vec<String> =
                    files.iter().map(|it| it.display().to_string()).collect();
                let text = format!("{}\nrun it: ordeal run {}", written.join("\n"), written[0]);
                context.print(&files, text)?;
            }
            Action::Lint { playbooks, set } => {
                let (mut passed, mut errors) = (Vec::new(), Vec::new());
                for file in &playbooks {
                    match lint(context, file, &set.values()) {
                        Ok(obstacle) => {
                            let file = file.display().to_string();
                            context.print_unless_json(match &obstacle {
                                Some(why) => format!("{file}: ok, but not in a lab\n{why}"),
                                None => format!("{file}: ok"),
                            })?;
                            passed.push(json!({"file": file, "not_in_lab": obstacle}));
                        }
                        Err(error) => errors.push(format!("{error:#}")),
                    }
                }
                if !errors.is_empty() {
                    return Err(UsageError(errors.join("\n\n")).into());
                }
                context.print_if_json(&passed)?;
            }
            Action::Explain {
                playbook,
                seed,
                set,
            } => {
                let loaded =
                    ordeal_playbook::load(&playbook, &set.values()).map_err(UsageError::wrap)?;
                let seed = seed.or(loaded.playbook.seed).unwrap_or(1);
                let plan =
                    Plan::read(&playbook, &set.values(), Some(seed)).map_err(UsageError::wrap)?;
                warn_of_late_entries(&plan);
                context.print(&explain_json(&plan), explain(&plan))?;
            }
            Action::Operations => {
                let rows = operations::rows();
                let mut table = table(["workload", "initial", "operation", "value", "answer"]);
                for row in &rows {
                    table.add_row([
                        row.workload,
                        row.initial,
                        row.operation,
                        &row.value,
                        &row.answer,
                    ]);
                }
                context.print(&rows, table)?;
            }
            Action::Schema { system, matrix } => {
                let schema = match (system, matrix) {
                    (true, _) => schema::system(),
                    (_, true) => schema::matrix(),
                    _ => schema::playbook(),
                };
                context.print_text(serde_json::to_string_pretty(&schema)?)?;
            }
        }
        Ok(Exit::Valid)
    }
}

/// Checks a playbook, a matrix with all its playbooks, or a system file. Returns the reason why a
/// valid playbook cannot run in a lab, if there is one.
fn lint(
    context: &Context,
    file: &Path,
    set: &BTreeMap<String, String>,
) -> anyhow::Result<Option<String>> {
    let file = &named::find(file)?;
    let plans = match Source::read(file)?.kind()? {
        Document::Playbook => vec![Plan::read(file, set, Some(1))?],
        Document::Matrix => {
            let sheet = matrix::read(file)?;
            distinct_plans(&sheet.cells(set, 1)?, &sheet.matrix.name, 1)?
        }
        Document::System => {
            let mut set = set.clone();
            // The other names are those of the playbooks that are checked along with it.
            set.retain(|name, _| name.starts_with("system."));
            Plan::check_system_with(file, &ordeal_playbook::system_parameters(&set))?;
            standard::lint(&Source::read(file)?, &set)?;
            Vec::new()
        }
    };
    for plan in plans {
        plan.system.check_expressions()?;
        warn_of_late_entries(&plan);
        match context.place().check(&plan) {
            Err(error) if context.named_selector().is_some() => return Err(error),
            Err(error) => {
                plan.check_files(Kind::Lab)?;
                return Ok(Some(format!("{error:#}")));
            }
            Ok(()) => {}
        }
    }
    Ok(None)
}

/// A run with such an entry can never be valid.
fn warn_of_late_entries(plan: &Plan) {
    let playbook = &plan.loaded.playbook;
    let during = playbook.time.during;
    for (index, entry) in playbook.faults.iter().enumerate() {
        let is_late = entry.when.at.iter().map(|at| at.0).min() >= Some(during.0);
        let has_turn = entry.when.from.is_some() || plan.faults.iter().any(|it| it.entry == index);
        if is_late && !has_turn {
            note(format_args!(
                "warning: in {}, `{}` is never injected: its `at` is not within `time.during`, {during}",
                playbook.name,
                entry.fault.kind()
            ));
        }
    }
}

/// Describes a plan in text and as a table.
fn explain(plan: &Plan) -> String {
    let playbook = &plan.loaded.playbook;
    let time = &playbook.time;
    let mut text = format!(
        "{}: {}\n\nseed {} on {} nodes of {}: {} before the faults, {} with them, {} after.\n",
        playbook.name,
        playbook.about.trim(),
        plan.seed,
        playbook.nodes,
        plan.system.definition.name,
        time.before,
        time.during,
        time.after,
    );
    for load in &playbook.workloads {
        let clients = load.clients.on(playbook.nodes);
        let pace = load
            .rate
            .map_or("closed loop".into(), |rate| rate.to_string());
        let model = load.model();
        let name = load.kind.name();
        let _ = writeln!(
            text,
            "  {name}: {clients} clients, {pace}, checked as {model}"
        );
    }
    for command in &playbook.commands {
        let _ = writeln!(text, "  command {}", command.describe());
    }
    let _ = write!(text, "\n{}", timetable(plan));
    text
}

/// The facts of [`explain`] for scripts.
fn explain_json(plan: &Plan) -> Value {
    let playbook = &plan.loaded.playbook;
    let workloads = playbook.workloads.iter().map(|load| {
        json!({
            "name": load.kind.name(),
            "clients": load.clients.on(playbook.nodes),
            "rate": load.rate.map(|rate| rate.0),
            "model": load.model(),
        })
    });
    let faults = plan.faults.iter().map(|due| {
        let entry = &playbook.faults[due.entry];
        let mut fault = json!({
            "at_s": (playbook.time.before.0 + due.at).as_secs_f64(),
            "for_s": due.until.saturating_sub(due.at).as_secs_f64(),
            "fault": entry.fault,
        });
        for (key, awaited) in entry.when.conditions() {
            fault[key] = awaited.to_string().into();
        }
        fault
    });
    let cued = playbook.faults.iter().filter(|it| it.when.from.is_some());
    json!({
        "name": playbook.name,
        "about": playbook.about.trim(),
        "seed": plan.seed,
        "nodes": playbook.nodes,
        "system": plan.system.definition.name,
        "time": playbook.time,
        "workloads": workloads.collect::<Value>(),
        "commands": playbook.commands,
        "faults": faults.collect::<Value>(),
        "cued_faults": cued.collect::<Vec<_>>(),
    })
}

fn described(entry: &FaultEntry) -> String {
    let mut what = serde_json::to_string(&entry.fault).unwrap_or_default();
    for (key, awaited) in entry.when.conditions() {
        let _ = write!(what, " {key} {awaited}");
    }
    what
}

/// A table of the faults of a plan, with start time and duration.
fn timetable(plan: &Plan) -> comfy_table::Table {
    let playbook = &plan.loaded.playbook;
    let mut table = table(["at", "for", "fault"]);
    for due in &plan.faults {
        let seconds = |span: std::time::Duration| format!("{:.1}s", span.as_secs_f64());
        table.add_row([
            seconds(playbook.time.before.0 + due.at),
            seconds(due.until.saturating_sub(due.at)),
            described(&playbook.faults[due.entry]),
        ]);
    }
    // These have no time until they run.
    for entry in playbook.faults.iter() {
        let Some(cue) = entry
            .when
            .from
            .map(|it| ordeal_review::report::text(&serde_json::json!(it)))
        else {
            continue;
        };
        let delay = entry.when.at.first().map(|it| format!(" + {it}"));
        let lasts = entry.when.lasts.map(|it| it.mean.to_string());
        let at = format!("{cue}{}", delay.unwrap_or_default());
        table.add_row([at, lasts.unwrap_or_default(), described(entry)]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_explanation_has_the_faults_that_follow_a_cue() {
        let name = "redis/record/redis-manifest";
        let plan = Plan::read(name.as_ref(), &BTreeMap::new(), Some(1)).unwrap();
        let table = timetable(&plan);
        assert_eq!(table.row_count(), 3);
        assert!(table.to_string().contains("previous + 300ms"), "{table}");
        let json = explain_json(&plan);
        let count = |key: &str| json[key].as_array().unwrap().len();
        assert_eq!(count("faults") + count("cued_faults"), 3);
    }

    #[test]
    fn the_json_of_a_plan_has_the_times_of_its_table() {
        let plan = Plan::read("standard".as_ref(), &BTreeMap::new(), Some(7)).unwrap();
        let explained = explain_json(&plan);
        let faults = explained["faults"].as_array().unwrap();
        assert_eq!(faults.len(), plan.faults.len());
        let start = format!("{:.1}s", faults[0]["at_s"].as_f64().unwrap());
        assert!(timetable(&plan).to_string().contains(&start));
    }
}
