//! `ordeal heal`: heals faults left behind by killed runs.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail};
use clap::Args;
use ordeal_control::cluster::{self, Cluster, Kind};
use ordeal_control::daemon::{Daemon, State};
use ordeal_control::journal::{self, Journal, JournalError, Outstanding};
use ordeal_control::lock::{ClusterLock, LockError, Use};
use ordeal_control::{Control, ControlError};
use ordeal_nemesis::{HealReport, heal_outstanding, heal_tag};
use serde::Serialize;

use super::fault::MANUAL_JOURNALS;
use crate::cli::context::block_on;
use crate::cli::operate::{confirm, on_new_thread};
use crate::cli::{Context, Exit, UsageError};
use crate::report::many;
use crate::stderr::note;

/// Heal faults left behind by killed runs
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal heal                   heal the faults of all runs in the store\n  \
    ordeal heal latest            heal the faults of the last run\n  \
    ordeal heal all --on lab      also heal any other faults on the lab's nodes\n\n\
    Runs in progress are skipped. To stop one and heal its faults, press Ctrl-C there. If that is\n\
    not possible, `ordeal heal --force --on CLUSTER` heals its faults, and the run fails.")]
pub(super) struct Heal {
    /// Name or folder of a run, `latest`, or `all`
    #[arg(default_value = "all")]
    run: String,

    /// With --on: take the cluster over from another command without asking
    #[arg(long)]
    force: bool,

    /// Also use journals of other users and machines, which can run any command on this machine
    #[arg(long)]
    trust: bool,
}

/// The result for one journal or one cluster.
#[derive(Debug, Default, Serialize)]
struct Healed {
    what: String,
    faults: Vec<String>,
    undone: Vec<String>,
    errors: Vec<String>,
    /// The daemons that are still running, and their hosts.
    daemons: BTreeMap<String, Vec<String>>,
    /// The value of `--on` for the cluster.
    cluster: String,
    /// The lab, if it is still running.
    lab: Option<String>,
}

impl Heal {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let all = self.run == "all";
        let mut healed = Vec::new();
        for path in self.journals(&context.store)? {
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
        if let (true, Some(selector)) = (all, context.named_selector()) {
            cluster::acquire_privileges(selector)?;
            healed.push(on_new_thread(|| self.heal_cluster(selector))?);
        }
        let clean = healed.iter().all(|one| one.errors.is_empty());
        context.print(&healed, text(&healed))?;
        Ok(if clean { Exit::Valid } else { Exit::Harness })
    }

    /// Heals all faults on a cluster, whoever installed them.
    fn heal_cluster(&self, selector: &str) -> anyhow::Result<Healed> {
        let cluster = cluster::open(selector).context("cannot open the cluster")?;
        cluster.enter()?;
        block_on(async {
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
            Err(LockError::InUse { holder, .. })
                if self.force || std::io::stdin().is_terminal() =>
            {
                if !self.force {
                    let risk = format!("the cluster is in use by {holder}, which will fail");
                    confirm(cluster, &[risk])?;
                }
                Ok(ClusterLock::seize(control, Use::Exclusive).await?)
            }
            lock => Ok(lock?),
        }
    }

    fn journals(&self, store: &Path) -> anyhow::Result<Vec<PathBuf>> {
        if self.run != "all" {
            let folders = [store.join(&self.run), PathBuf::from(&self.run)];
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
    let (journal, outstanding) = Journal::resume(path)?;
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
    if is_gone(&outstanding.cluster)? {
        for fault in outstanding.faults {
            journal.healed(fault.id)?;
            healed.faults.push(fault.description);
        }
        return Ok(healed);
    }
    let cluster = outstanding.cluster.clone();
    cluster.enter()?;
    block_on(async {
        let (control, mut unreachable) = Control::connect_reachable(&cluster).await?;
        if outstanding.faults.is_empty() {
            unreachable.clear();
        }
        let report = heal_outstanding(&control, &mut journal, outstanding).await?;
        healed.lab = (cluster.kind == Kind::Lab).then(|| cluster.name.clone());
        healed.daemons = running_daemons(&control).await;
        healed.cluster.clone_from(&cluster.selector);
        Ok(healed.with(report, &unreachable))
    })
}

/// True if the run of this journal did not reach its end, so it has not stopped its daemons.
fn was_killed(journal: &Path) -> bool {
    journal.with_file_name("run.json").exists() && !journal.with_file_name("results.json").exists()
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

/// True for a lab that was stopped. Its faults are gone.
fn is_gone(cluster: &Cluster) -> anyhow::Result<bool> {
    Ok(cluster.kind == Kind::Lab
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

fn text(healed: &[Healed]) -> String {
    let mut lines = Vec::new();
    for Healed {
        what,
        faults,
        undone,
        errors,
        daemons,
        cluster,
        lab,
    } in healed
    {
        lines.push(format!(
            "{what}: healed {}, undid {} on hosts",
            many(faults.len(), "fault"),
            many(undone.len(), "change")
        ));
        lines.extend(faults.iter().map(|fault| format!("  healed: {fault}")));
        lines.extend(undone.iter().map(|change| format!("  undone: {change}")));
        lines.extend(errors.iter().map(|error| format!("  NOT HEALED: {error}")));
        for (daemon, hosts) in daemons {
            let hosts = hosts.join(" ");
            lines.push(format!(
                "  {daemon} is still running; to stop it, run `ordeal cluster stop {hosts} --force \
                 --system {daemon} --on {cluster}`"
            ));
        }
        lines.extend(lab.iter().map(|lab| {
            format!("  lab {lab} is still running; to stop it, run `ordeal lab down --name {lab}`")
        }));
    }
    if lines.is_empty() {
        lines.push("nothing to heal".into());
    }
    lines.join("\n")
}
