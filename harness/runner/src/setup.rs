//! Stores what a run tests: its resolved files, and `setup.json` with its settings and the versions of its servers.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::Result;
use futures::future::join_all;
use ordeal_control::secrets::{mask_foreign, mask_json};
use ordeal_nemesis::Fault;
use ordeal_playbook::bundle::Bundle;
use ordeal_store::RunFolder;
use ordeal_store::record::{ServerVersions, Setup, StoredSystem};
use ordeal_system::Probes;
use ordeal_system::workload::Load;
use serde_json::{Value, json};

use super::plan::Plan;

/// Copies the playbook with everything that it needs. Returns the path of the system file in the copy.
fn copy_files(plan: &Plan, folder: &RunFolder) -> Result<PathBuf> {
    let bundle = Bundle::new(&plan.loaded, &plan.system)?;
    folder.write_yaml(Path::new("playbook.yaml"), &bundle.playbook)?;
    if let Some(recipe) = &plan.recipe {
        folder.write(Setup::COMPOSE_FILE, &recipe.text())?;
    }
    for (name, original) in bundle.files.iter().chain(&bundle.programs) {
        folder.keep(name, original)?;
    }
    let (name, text) = bundle.system;
    folder.write_yaml(&name, &text)?;
    Ok(name)
}

/// Records the files and the settings, before the system is deployed.
pub(super) fn record_plan(plan: &Plan, folder: &RunFolder) -> Result<()> {
    let playbook = &plan.loaded.playbook;
    let has_version = plan.system.definition.version.is_some();
    let setup = Setup {
        nodes: plan.system.nodes.len(),
        workloads: playbook.workloads.iter().map(with_kind).collect(),
        commands: playbook
            .commands
            .iter()
            .map(|command| mask_foreign(&command.describe()).into_owned())
            .collect(),
        faults: playbook
            .faults
            .iter()
            .map(|it| mask_json(json!(it)))
            .collect(),
        nemesis: playbook.nemesis.as_ref().map(|it| it.file.clone()),
        is_built: plan.system.build()?.is_some(),
        servers: has_version.then(ServerVersions::default),
        about: playbook.about.clone(),
        about_system: plan.system.definition.about.clone(),
        system: Some(StoredSystem {
            file: copy_files(plan, folder)?,
            nodes: plan.system.nodes.clone(),
        }),
        compose: plan.recipe.as_ref().map(|it| it.inputs.clone()),
        repeats: plan
            .repeats
            .as_ref()
            .and_then(|it| Some(it.file_name()?.display().to_string())),
        has_trace: plan.system.definition.has_trace(),
        compose_remarks: Vec::new(),
        unmasked: BTreeSet::new(),
    };
    folder.write_json(Setup::FILE, &setup)
}

/// A workload as in a playbook. One that a program defines gets its name, too.
fn with_kind(load: &Load) -> Value {
    let mut settings = mask_json(json!(load));
    settings["kind"] = load.kind.name().into();
    settings
}

/// Records the versions of a system that was just deployed. A run goes on without them.
pub(super) async fn record_deployed(
    plan: &Plan,
    probes: &Probes,
    folder: &RunFolder,
) -> Result<()> {
    let (deployed, error) = ask(plan, probes).await;
    let error = error.filter(|_| deployed.is_empty());
    update(folder, |it| (it.deployed, it.error) = (deployed, error))
}

/// Records the versions at the end of a run whose faults can change them.
pub(super) async fn record_upgraded(
    plan: &Plan,
    probes: &Probes,
    folder: &RunFolder,
) -> Result<()> {
    let mut faults = plan.loaded.playbook.faults.iter();
    if !faults.any(|it| matches!(it.fault, Fault::Upgrade(_) | Fault::Manual(_))) {
        return Ok(());
    }
    let (at_end, _) = ask(plan, probes).await;
    update(folder, |it| it.at_end = at_end)
}

fn update(folder: &RunFolder, change: impl FnOnce(&mut ServerVersions)) -> Result<()> {
    let mut setup: Setup = folder.read_json(Setup::FILE)?;
    if let Some(servers) = &mut setup.servers {
        change(servers);
    }
    folder.write_json(Setup::FILE, &setup)
}

/// The version of each node that answers, and the first error.
async fn ask(plan: &Plan, probes: &Probes) -> (BTreeMap<String, String>, Option<String>) {
    let nodes = &plan.system.nodes;
    let answers = join_all(nodes.iter().map(|node| probes.version(node))).await;
    let (mut versions, mut error) = (BTreeMap::new(), None);
    for (node, answer) in nodes.iter().zip(answers) {
        match answer {
            Some(Ok(version)) => drop(versions.insert(node.name.clone(), version)),
            Some(Err(why)) => error = error.or(Some(format!("{}: {why}", node.name))),
            None => {}
        }
    }
    (versions, error)
}
