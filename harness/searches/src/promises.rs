//! Puts playbooks together from what a system file promises, for searches that have no playbook.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Result, bail};
use ordeal_runner::{Plan, placeholders};
use ordeal_system::System;
use ordeal_system::workload::is_path;
use ordeal_yaml::source::{self, Source, YamlError};
use serde_json::{Value, json};

/// The workloads that have isolation levels.
const WITH_LEVELS: [&str; 3] = ["append", "rw-transactions", "predicates"];

/// A playbook that is being put together.
#[derive(Clone)]
pub(super) struct Draft {
    pub(super) keys: Value,
    pub(super) seed: u64,
}

impl Draft {
    pub(super) fn with(&self, key: &str, value: impl Into<Value>) -> Draft {
        let mut draft = self.clone();
        draft.keys[key] = value.into();
        draft
    }

    pub(super) fn plan(&self) -> Result<Plan, YamlError> {
        let (file, text) = (
            PathBuf::from("(standard search)"),
            source::write(&self.keys),
        );
        Plan::of(ordeal_playbook::parse(Source { file, text })?, self.seed)
    }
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
    standard: &[Value],
    draft: &Draft,
) -> Result<Vec<Value>> {
    let promises = &system.definition.promises;
    let is_promised = |load: &&Value| {
        promises.workloads.is_empty() || promises.workloads.iter().any(|it| load["kind"] == **it)
    };
    let with_defaults = |name: &String| {
        let mut load = json!({"clients": "2n", "rate": "50/s"});
        if is_path(name) {
            let path = system.local(name);
            load["use"] = json!(std::path::absolute(&path).unwrap_or(path));
        } else {
            load["kind"] = json!(name);
        }
        (name.clone(), load)
    };
    let candidates = standard.iter().filter(is_promised);
    let candidates = candidates.map(|it| {
        (
            it["kind"].as_str().unwrap_or_default().to_owned(),
            it.clone(),
        )
    });
    let (mut chosen, mut errors) = (Vec::<Value>::new(), BTreeMap::new());
    for (kind, mut load) in candidates.chain(promises.workloads.iter().map(with_defaults)) {
        if chosen.iter().any(|it| it["kind"] == *kind) {
            continue;
        }
        let plan = |load: &Value| draft.with("workloads", vec![load.clone()]).plan();
        if let Err(error) = plan(&load) {
            errors.insert(kind, error);
            continue;
        }
        errors.remove(&kind);
        let level = promises.level.as_ref();
        for (key, promise, value) in [
            (
                "level",
                "level",
                level.filter(|_| WITH_LEVELS.contains(&&*kind)),
            ),
            ("check", "checks", promises.checks.get(&kind)),
        ] {
            let Some(value) = value else { continue };
            load[key] = value.as_str().into();
            let at = ["promises".into(), promise.into()];
            plan(&load).map_err(|error| source.error(&at, error.message))?;
        }
        chosen.push(load);
    }
    if let Some(error) = promises
        .workloads
        .iter()
        .find_map(|kind| errors.remove(kind))
    {
        let at = ["promises".into(), "workloads".into()];
        return Err(source.error(&at, error.message).into());
    }
    if chosen.is_empty() {
        let why = errors.remove("register").map(|error| error.message);
        bail!(
            "no standard workload can run: {}; name the system's workloads in `promises`",
            why.unwrap_or_default()
        );
    }
    Ok(chosen)
}
