//! The plan of `ordeal try`, which calls each operation of a system once.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ordeal_control::names;
use ordeal_control::stderr::note;
use ordeal_launch::Place;
use ordeal_playbook::{Loaded, Playbook, SystemRef};
use ordeal_runner::{Plan, TriedOperation, placeholders};
use ordeal_store::exit::UsageError;
use ordeal_system::program::{Options, Script};
use ordeal_system::workload::{Kind, Load};
use ordeal_system::{check_parameters, compile, find, nodes_needed};
use ordeal_yaml::source::Document;
use ordeal_yaml::units::Count;

use crate::hunt::standard::search;

/// A row for each reason why a hunt would leave something out.
pub fn hunt_limits(
    system: &str,
    set: &BTreeMap<String, String>,
    place: &Place,
) -> Vec<TriedOperation> {
    let omissions = match search(system, set, 1, &[], place) {
        Ok(search) => search.omissions(),
        // The system may only be meant for playbooks.
        Err(why) => vec![("all of it".into(), format!("{why:#}"))],
    };
    let mut by_reason: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (what, why) in omissions {
        by_reason.entry(why).or_default().insert(what);
    }
    let rows = by_reason
        .iter()
        .map(|(why, all)| TriedOperation::skipped("hunt", &names::join(all, "; "), why));
    rows.collect()
}

/// A playbook with every workload whose operations the system has, or else with these `programs`.
/// Without a number of `nodes`, it has the smallest cluster of several that the system promises, or one node.
pub fn plan(
    system: &str,
    set: &BTreeMap<String, String>,
    nodes: Option<usize>,
    programs: &[PathBuf],
) -> anyhow::Result<Plan> {
    let file = Path::new(system);
    let name = if file.is_file() {
        std::path::absolute(file)?.display().to_string()
    } else {
        system.to_owned()
    };
    let source = find(&name, Path::new(".")).map_err(UsageError)?;
    if let Ok(Document::Playbook) = source.kind() {
        let message =
            format!("{name} is a playbook, not a system; run it with `ordeal run {name}`");
        return Err(UsageError(message).into());
    }
    let with = ordeal_playbook::system_parameters(set);
    if file.is_file() {
        Plan::check_system_with(file, &with).map_err(UsageError::wrap)?;
    }
    let with_at_least = |nodes| {
        let nodes = nodes_needed(&source, &with, nodes);
        compile(&source, &with, placeholders(nodes, nodes)).map_err(UsageError::wrap)
    };
    let mut system = with_at_least(nodes.unwrap_or(1))?;
    let promised = system.definition.promises.nodes.iter().copied();
    if let (None, Some(promised)) = (nodes, promised.filter(|it| *it > 1).min()) {
        system = with_at_least(promised)?;
    }
    let nodes = system.nodes.len();
    check_parameters(&system.definition, &with).map_err(|(_, why)| UsageError(why))?;
    let mut loads = Vec::new();
    for file in programs {
        Script::read(file, &Options::new()).map_err(UsageError)?;
        // No history is checked, and `stats` accepts all operations.
        loads.push(Load {
            clients: Count::of(1),
            check: Some("stats".into()),
            ..Load::of_program(file.display().to_string())
        });
    }
    let (mut possible, mut incomplete) = (Vec::new(), Vec::new());
    for kind in Kind::all().filter(|_| programs.is_empty()) {
        let mut load = Load {
            clients: Count::of(1),
            keys: Some(2),
            ..Load::new(kind)
        };
        load.fit(&system);
        if system
            .check_operations(kind.name(), kind.needs(&load))
            .is_ok()
        {
            possible.push(load);
        } else {
            incomplete.push(load);
        }
    }
    // Workloads share names such as `add`. Those that the system promises say what a name means.
    let is_promised = |load: &&Load| {
        system
            .definition
            .promises
            .workloads
            .iter()
            .any(|it| it == load.kind.name())
    };
    let promised = possible.iter().filter(is_promised);
    let taken: Vec<&str> = promised.flat_map(|load| load.kind.needs(load)).collect();
    let is_meant =
        |load: &&Load| is_promised(load) || load.kind.needs(load).any(|f| !taken.contains(&f));
    loads.extend(possible.iter().filter(is_meant).cloned());
    let tried: Vec<&str> = possible
        .iter()
        .flat_map(|load| load.kind.needs(load))
        .collect();
    for load in &incomplete {
        let kind = load.kind.name();
        let is_defined = |f: &&str| system.check_operations(kind, [*f].into_iter()).is_ok();
        let (defined, missing): (Vec<&str>, Vec<&str>) =
            load.kind.needs(load).partition(is_defined);
        // Names that another workload uses, such as `read` and `write`, do not show that this one is meant.
        if is_promised(&load) || defined.iter().any(|f| !tried.contains(f)) {
            note(format_args!(
                "note: skipped the workload `{kind}`: the system does not define {}; a playbook can do without that, with `mix:`",
                missing.join(", ")
            ));
        }
    }
    if loads.is_empty() {
        let message = format!(
            "{}: no workload can use these operations; see `ordeal playbook operations`, \
                 or name a workload of your own with --workload",
            source.file.display()
        );
        return Err(UsageError(message).into());
    }
    let playbook = Playbook {
        workloads: loads,
        ..Playbook::new("try", SystemRef { name, with }, nodes)
    };
    let loaded = Loaded::of(playbook, "(try)".into()).map_err(UsageError::wrap)?;
    Plan::of(loaded, 1).map_err(UsageError::wrap)
}
