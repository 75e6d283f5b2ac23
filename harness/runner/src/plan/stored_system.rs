//! Finds the system file with which a stored run is replayed.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use ordeal_control::secrets::originals;
use ordeal_playbook::Loaded;
use ordeal_store::record::{RunRecord, Setup};
use ordeal_store::{MASK, RunFolder};
use ordeal_system::{find, is_complete, shipped};

use super::Plan;

/// The current file of a run's system. None if it or a file that it extends is gone, so that the
/// run's own copy has to serve.
pub(super) fn current_system(record: &RunRecord, loaded: &Loaded) -> Option<PathBuf> {
    if let Some(file) = record.system["file"].as_str() {
        return Some(PathBuf::from(file)).filter(|file| is_complete(file));
    }
    // Runs of the first format have no copy, and name only their playbook.
    let name = &loaded.playbook.system.name;
    let beside_playbook = std::path::absolute(&record.playbook).ok();
    let folders = [beside_playbook.as_deref().and_then(Path::parent)];
    let run_folder = loaded.folder();
    let mut folders = folders.into_iter().flatten().chain([run_folder.as_path()]);
    let source = folders.find_map(|folder| find(name, folder).ok())?;
    // The node refuses to start with the file of that time, which gives its peers no secret.
    let secures_peers = ["--secret-file", "--insecure-peers", "--tls-cert"];
    if record.system["name"] == "raft-node"
        && !secures_peers.iter().any(|it| source.text.contains(it))
    {
        return Some(shipped::folder().ok()?.join("raft-node/raft-node.yaml"));
    }
    std::path::absolute(source.file).ok()
}

impl Plan {
    /// The same repetition of a run, on the system file and the programs that its folder has kept.
    pub fn on_kept_files(&self, run: &RunFolder) -> anyhow::Result<Plan> {
        let kept = Setup::read(run.path()).and_then(|it| it.system);
        let kept = kept.context("the run has kept no system file")?;
        let file = std::path::absolute(run.path().join(kept.file))?;
        anyhow::ensure!(
            !ordeal_store::is_masked(&file) || originals::recall(&file).is_ok(),
            "the run's copy of the system file lacks the secrets"
        );
        let mut loaded = self.loaded.clone();
        loaded.playbook.system.name = file.display().to_string();
        Ok(Plan {
            system_origin: Some(self.system.source.file.clone()),
            repeats: self.repeats.clone(),
            ..Plan::of(loaded.written_again()?, self.seed)?
        })
    }

    /// Marks the plan as the repetition of a run.
    pub(super) fn repeating(mut self, run: &RunFolder) -> anyhow::Result<Plan> {
        let source = &self.system.source;
        anyhow::ensure!(
            !source.file.starts_with(run.path()) || !source.text.contains(MASK),
            "the run's system file is gone, and its copy lacks the secrets; restore the file"
        );
        self.repeats = Some(run.path().to_owned());
        Ok(self)
    }
}
