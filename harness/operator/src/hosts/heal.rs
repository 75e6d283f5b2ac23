//! Heals the faults that killed runs and commands have left behind.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail};
use ordeal_control::cluster::compose::Project;
use ordeal_control::cluster::{self, Cluster, Kind};
use ordeal_control::daemon::{Daemon, State};
use ordeal_control::journal::{self, Journal, JournalError, Outstanding};
use ordeal_control::lock::{ClusterLock, LockError, Use};
use ordeal_control::runtime::{on_new_thread, runtime};
use ordeal_control::stderr::note;
use ordeal_control::{Control, ControlError};
use ordeal_nemesis::{HealReport, heal_outstanding, heal_tag};
use ordeal_store::exit::UsageError;
use serde::Serialize;

use crate::gate;

/// The folder in the store for the journals of `ordeal fault`.
pub const MANUAL_JOURNALS: &str = "by-hand";

/// What to heal.
#[derive(Debug)]
pub struct Healing<'a> {
    pub store: &'a Path,
    /// The name or folder of a run, `latest`, or `all`.
    pub run: &'a str,
    /// With `all`: a cluster on which all other faults are healed, too.
    pub cluster: Option<&'a str>,
    /// Takes that cluster over from another command without asking.
    pub force: bool,
    /// True if a user can be asked before it is taken over.
    pub asks: bool,
    /// Also uses the journals of other users and machines.
    pub trust: bool,
}

/// The result for one journal or one cluster.
#[derive(Debug, Default, Serialize)]
pub struct Healed {
    pub what: String,
    pub faults: Vec<String>,
    pub undone: Vec<String>,
    pub errors: Vec<String>,
    /// The daemons that are still running, and their hosts.
    pub daemons: BTreeMap<String, Vec<String>>,
    /// The name and the file of the run's system, unless `--system` finds it by its name.
    #[serde(skip)]
    pub own_system: Option<(String, PathBuf)>,
    /// The value of `--on` for the cluster.
    pub cluster: String,
    /// The lab, if it is still running.
    pub lab: Option<String>,
}

impl Healing<'_> {
    /// Call this without a runtime: it enters each cluster on a thread of its own.
    pub fn heal(&self) -> anyhow::Result<Vec<Healed>> {
        let all = self.run == "all";
        let mut healed = Vec::new();
        for path in self.journals()? {
            match heal_run(&path, self.trust) {
                Ok(done) => healed.extend(done),
                Err(error) if !all => return Err(error),
                Err(error) if matches!(error.downcast_ref(), Some(JournalError::Busy(_))) => {
                    note(error);
                }
                // The faults of the other runs must still be healed.
                Err(error) => healed.push(Healed {
                    errors: vec![format!("{error:#}")],
                    ..Healed::new(path.display())
                }),
            }
        }
        if let (true, Some(selector)) = (all, self.cluster) {
            cluster::acquire_privileges(selector)?;
            healed.push(on_new_thread(|| self.heal_cluster(selector))?);
        }
        Ok(healed)
    }

    /// Heals all faults on a cluster, whoever installed them.
    fn heal_cluster(&self, selector: &str) -> anyhow::Result<Healed> {
        let removed = Project::remove_abandoned_of(selector)?;
        let cluster = match cluster::open(selector) {
            Err(error) if removed || matches!(error, cluster::ClusterError::Occupied { .. }) => {
                note(error);
                let undone = Vec::from_iter(removed.then(|| "the copy of the services".to_owned()));
                return Ok(Healed {
                    undone,
                    ..Healed::new(format!("cluster {selector}"))
                });
            }
            cluster => cluster.context("cannot open the cluster")?,
        };
        cluster.enter()?;
        runtime()?.block_on(async {
            let (control, unreachable) = Control::connect_reachable(&cluster).await?;
            let control = Arc::new(control);
            let _lock = self.lock(&cluster, &control).await?;
            let report = heal_tag(&control, "all").await;
            Ok(Healed::new(format!("cluster {selector}")).with(report, &unreachable))
        })
    }

    /// Locks the cluster. If another command uses it, asks the user before taking it over.
    async fn lock(&self, cluster: &Cluster, control: &Arc<Control>) -> anyhow::Result<ClusterLock> {
        match ClusterLock::acquire(control, Use::Exclusive).await {
            Err(LockError::InUse { holder, .. }) if self.force || self.asks => {
                if !self.force {
                    let risk = format!("the cluster is in use by {holder}, which will fail");
                    gate::authorize(cluster, &[risk], self.asks).await?;
                }
                Ok(ClusterLock::seize(control, Use::Exclusive).await?)
            }
            lock => Ok(lock?),
        }
    }

    fn journals(&self) -> anyhow::Result<Vec<PathBuf>> {
        let store = self.store;
        if self.run != "all" {
            let folders = [store.join(self.run), PathBuf::from(self.run)];
            let found = folders
                .iter()
                .map(|folder| folder.join(journal::FILE))
                .find(|path| path.is_file());
            return found.map(|path| vec![path]).ok_or_else(|| {
                let store = store.display();
                UsageError(format!("run {:?} has no journal in {store}", self.run)).into()
            });
        }
        let mut journals: Vec<PathBuf> = [store.to_owned(), store.join(MANUAL_JOURNALS)]
            .iter()
            .filter_map(|folder| folder.read_dir().ok())
            .flatten()
            .flatten()
            // `latest` is a link to one of the others.
            .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
            .map(|entry| entry.path().join(journal::FILE))
            .filter(|path| path.is_file())
            .collect();
        journals.sort();
        Ok(journals)
    }
}

/// Heals the run whose journal is at `path`. Returns `None` if there is nothing to report.
fn heal_run(path: &Path, trust: bool) -> anyhow::Result<Option<Healed>> {
    let (journal, outstanding) = match Journal::resume(path) {
        Err(JournalError::Empty(_)) => return Ok(None),
        resumed => resumed?,
    };
    if outstanding.faults.is_empty() && !was_killed(path) {
        return Ok(None);
    }
    if !trust && !outstanding.is_trusted() {
        if outstanding.faults.is_empty() {
            note(format!(
                "skipped the untrusted journal {}: it has no faults, but its run may have left \
                 daemons running; if you trust its source, use --trust",
                path.display()
            ));
            return Ok(None);
        }
        bail!(
            "untrusted journal: you have not used its cluster from this account, and it can run \
             any command on this machine; if you trust its source, use --trust"
        );
    }
    cluster::acquire_privileges(&outstanding.cluster.selector)?;
    let done = on_new_thread(|| heal_journal(path, journal, outstanding))?;
    Ok(Some(done).filter(Healed::is_worth_reporting))
}

fn heal_journal(
    path: &Path,
    mut journal: Journal,
    outstanding: Outstanding,
) -> anyhow::Result<Healed> {
    let mut healed = Healed::new(path.parent().unwrap_or(path).display());
    if outstanding.cluster.kind == Kind::Services {
        Project::remove_abandoned(&outstanding.cluster)?;
    }
    if is_gone(&outstanding.cluster)? {
        for fault in outstanding.faults {
            journal.healed(fault.id)?;
            healed.faults.push(fault.description);
        }
        return Ok(healed);
    }
    let cluster = outstanding.cluster.clone();
    cluster.enter()?;
    runtime()?.block_on(async {
        let (control, mut unreachable) = Control::connect_reachable(&cluster).await?;
        if outstanding.faults.is_empty() {
            unreachable.clear();
        }
        let report = heal_outstanding(&control, &mut journal, outstanding).await?;
        healed.lab = (cluster.kind == Kind::Lab).then(|| cluster.name.clone());
        healed.daemons = running_daemons(&control).await;
        healed.own_system = own_system(path);
        healed.cluster.clone_from(&cluster.selector);
        Ok(healed.with(report, &unreachable))
    })
}

/// True if the run of this journal did not reach its end, so it has not stopped its daemons.
fn was_killed(journal: &Path) -> bool {
    journal.with_file_name("run.json").exists() && !journal.with_file_name("results.json").exists()
}

fn own_system(journal: &Path) -> Option<(String, PathBuf)> {
    let record = std::fs::read(journal.with_file_name("run.json")).ok()?;
    let system = &serde_json::from_slice::<serde_json::Value>(&record).ok()?["system"];
    let (name, file) = (system["name"].as_str()?, system["file"].as_str()?);
    let is_shipped = ordeal_system::find(name, Path::new("/")).is_ok();
    (!is_shipped).then(|| (name.into(), file.into()))
}

async fn running_daemons(control: &Control) -> BTreeMap<String, Vec<String>> {
    let mut running: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for session in control.sessions() {
        for daemon in Daemon::list(session).await.unwrap_or_default() {
            if let Ok(State::Running(_) | State::Paused(_)) = daemon.status(session).await {
                running
                    .entry(daemon.name)
                    .or_default()
                    .push(session.name().to_owned());
            }
        }
    }
    running
}

/// True for a lab that was stopped, and for services, which end with their run. Their faults are gone.
fn is_gone(cluster: &Cluster) -> anyhow::Result<bool> {
    Ok(cluster.kind == Kind::Services
        || cluster.kind == Kind::Lab
            && cluster::lab::status(&cluster.name)?.is_none_or(|status| status.keeper.is_none()))
}

impl Healed {
    fn new(what: impl std::fmt::Display) -> Self {
        Self {
            what: what.to_string(),
            ..Self::default()
        }
    }

    fn with(mut self, report: HealReport, unreachable: &[ControlError]) -> Self {
        let errors = report.errors.iter().chain(unreachable);
        self.errors = errors.map(ToString::to_string).collect();
        let faults = report.healed.into_iter();
        self.faults = faults.map(|fault| fault.description).collect();
        self.undone = report.undone;
        self
    }

    fn is_worth_reporting(&self) -> bool {
        let is_clean = self.faults.is_empty() && self.errors.is_empty();
        !is_clean || !self.daemons.is_empty() || self.lab.is_some()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn healing<'a>(store: &'a Path, run: &'a str) -> Healing<'a> {
        Healing {
            store,
            run,
            cluster: None,
            force: false,
            asks: false,
            trust: false,
        }
    }

    /// A store with a run, `latest`, a fault by hand, and a folder without a journal.
    fn store() -> tempfile::TempDir {
        let store = tempfile::tempdir().unwrap();
        for folder in ["run", "by-hand/fault"].map(|it| store.path().join(it)) {
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join(journal::FILE), "not a journal\nat all\n").unwrap();
        }
        fs::create_dir(store.path().join("other")).unwrap();
        std::os::unix::fs::symlink("run", store.path().join("latest")).unwrap();
        store
    }

    #[test]
    fn each_journal_is_found_once() {
        let store = store();
        let found = |run| healing(store.path(), run).journals();
        let journal = |folder: &str| store.path().join(folder).join(journal::FILE);
        assert_eq!(found("all").unwrap(), ["by-hand/fault", "run"].map(journal));
        assert_eq!(found("latest").unwrap(), [journal("latest")]);
        assert!(found("other").unwrap_err().is::<UsageError>());
    }

    #[test]
    fn a_damaged_journal_is_reported_and_does_not_stop_the_others() {
        let store = store();
        let healed = healing(store.path(), "all").heal().unwrap();
        let errors: Vec<usize> = healed.iter().map(|it| it.errors.len()).collect();
        assert_eq!(errors, [1, 1]);
        assert!(healing(store.path(), "run").heal().is_err());
    }
}
