//! Puts playbooks together from what a system file promises, for searches that have no playbook.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use ordeal_playbook::{FaultEntry, Faults, Loaded, Playbook, SystemRef};
use ordeal_runner::{Plan, placeholders};
use ordeal_system::System;
use ordeal_system::workload::{Load, is_path};
use ordeal_yaml::source::{Source, YamlError, from_json};
use ordeal_yaml::units::Rate;
use serde_json::Value;

/// The workloads that have isolation levels.
const WITH_LEVELS: [&str; 3] = ["append", "rw-transactions", "predicates"];

/// A playbook that is being put together.
#[derive(Clone)]
pub(super) struct Draft {
    pub(super) playbook: Playbook,
    pub(super) seed: u64,
}

/// Why a system cannot run a playbook that is correct in itself. It is the only reason to leave a test out.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Unsupported(pub(super) String);

/// The outer error is a mistake in the playbook, whatever the system.
pub(super) type Probed = Result<Result<Plan, Unsupported>, YamlError>;

impl Draft {
    pub(super) fn new(name: &str, system: SystemRef, nodes: usize, seed: u64) -> Draft {
        let playbook = Playbook::new(name, system, nodes);
        Draft { playbook, seed }
    }

    pub(super) fn with(&self, change: impl FnOnce(&mut Playbook)) -> Draft {
        let mut draft = self.clone();
        change(&mut draft.playbook);
        draft
    }

    pub(super) fn with_name(&self, name: &str) -> Draft {
        self.with(|it| it.name = name.into())
    }

    pub(super) fn with_nodes(&self, nodes: usize) -> Draft {
        self.with(|it| it.nodes = nodes)
    }

    pub(super) fn with_workloads(&self, loads: Vec<Load>) -> Draft {
        self.with(|it| it.workloads = loads)
    }

    pub(super) fn with_faults(&self, entries: Vec<FaultEntry>) -> Draft {
        self.with(|it| it.faults = Faults(entries))
    }

    /// Leaves out the workloads that the system need not pass with its current parameters.
    pub(super) fn keep_promised_workloads(&mut self) -> Result<()> {
        // Whoever plans it learns why these parameters are not supported.
        let Ok(plan) = self.probe()? else {
            return Ok(());
        };
        let system = &plan.system;
        let is_promised = |load: &Load| {
            let mut unpromised = system.unpromised_workloads.iter();
            unpromised.all(|kind| kind != load.kind.name())
        };
        if !self.playbook.workloads.iter().any(is_promised) {
            let kind = self.playbook.workloads[0].kind.name();
            let condition = &system.definition.promises.only_if[kind].0;
            let parameters = serde_json::to_string(&self.playbook.system.with)?;
            let why = format!(
                "no workload is left with the parameters {parameters}: `{kind}` needs `{condition}`"
            );
            return Err(system.error_at(&["promises", "only_if"], why).into());
        }
        self.playbook.workloads.retain(is_promised);
        Ok(())
    }

    fn load(&self) -> Result<Loaded, YamlError> {
        Loaded::of(self.playbook.clone(), "(standard search)".into())
    }

    pub(super) fn plan(&self) -> Result<Plan, YamlError> {
        Plan::of(self.load()?, self.seed)
    }

    /// Like [`plan`](Self::plan), for a playbook that the system may not support.
    pub(super) fn probe(&self) -> Probed {
        let loaded = self.load()?;
        ordeal_playbook::check_entries(&loaded.playbook, &loaded.source)?;
        Ok(Plan::of(loaded, self.seed).map_err(|error| Unsupported(error.message)))
    }
}

/// Names a system file by its absolute path.
pub(super) fn reference(source: &Source, with: BTreeMap<String, Value>) -> Result<SystemRef> {
    let name = std::path::absolute(&source.file)?.display().to_string();
    Ok(SystemRef { name, with })
}

/// A system file, compiled with its defaults.
pub(super) fn system(source: &Source) -> Result<System, YamlError> {
    let fewest = ordeal_system::nodes_needed(source, &BTreeMap::new(), 1);
    ordeal_system::compile(source, &BTreeMap::new(), placeholders(fewest, fewest))
}

/// The workloads that the system promises to pass, or else all that it has the operations for.
pub(super) fn workloads(
    source: &Source,
    system: &System,
    standard: &[Load],
    draft: &Draft,
) -> Result<Vec<Load>> {
    let promises = &system.definition.promises;
    let invalid = |key: &str, why: String| source.error(&["promises".into(), key.into()], why);
    if let Some(program) = promises.only_if.keys().find(|name| is_path(name)) {
        let why = format!("`{program}` is a program; only built-in workloads can have a condition");
        return Err(invalid("only_if", why).into());
    }
    let mut candidates: Vec<(&str, Load)> = standard
        .iter()
        .map(|load| (load.kind.name(), load.clone()))
        .collect();
    candidates.retain(|(kind, _)| {
        promises.workloads.is_empty() || promises.workloads.iter().any(|it| it == kind)
    });
    for name in &promises.workloads {
        let mut load = if is_path(name) {
            let path = system.local(name);
            let path = std::path::absolute(&path).unwrap_or(path);
            Load::of_program(path.display().to_string())
        } else {
            Load::new(from_json(&name.as_str().into()).map_err(|why| invalid("workloads", why))?)
        };
        load.rate = Some(Rate(50.0));
        candidates.push((name.as_str(), load));
    }
    let alone = |load: &Load| draft.with_workloads(vec![load.clone()]);
    let (mut chosen, mut obstacles) = (Vec::<Load>::new(), BTreeMap::new());
    for (kind, mut load) in candidates {
        if chosen.iter().any(|it| it.kind.name() == kind) {
            continue;
        }
        let probed = alone(&load).probe().map_err(|error| match load.program {
            Some(_) => invalid("workloads", error.message),
            None => error,
        });
        if let Err(Unsupported(why)) = probed? {
            obstacles.insert(kind, why);
            continue;
        }
        obstacles.remove(kind);
        if promises.level.is_some() && WITH_LEVELS.contains(&kind) {
            load.level.clone_from(&promises.level);
            let planned = alone(&load).plan();
            planned.map_err(|error| invalid("level", error.message))?;
        }
        if let Some(model) = promises.checks.get(kind) {
            load.check = Some(model.clone());
            let planned = alone(&load).plan();
            planned.map_err(|error| invalid("checks", error.message))?;
        }
        chosen.push(load);
    }
    let mut kinds = promises.workloads.iter();
    if let Some(why) = kinds.find_map(|kind| obstacles.remove(kind.as_str())) {
        return Err(invalid("workloads", why).into());
    }
    if chosen.is_empty() {
        bail!(
            "no standard workload can run: {}; name the system's workloads in `promises`",
            obstacles.remove("register").unwrap_or_default()
        );
    }
    let mut narrowed = draft.with_workloads(chosen);
    narrowed.keep_promised_workloads()?;
    Ok(narrowed.playbook.workloads)
}
