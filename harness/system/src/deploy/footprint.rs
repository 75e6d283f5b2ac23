//! The paths that Ordeal has written to on a host. Every deletion on a host goes through here.
//!
//! A host may be shared, so a path in a system file is no proof of ownership. Whatever is at such a
//! path before Ordeal first uses it is saved, and uninstalling restores it. Nor is it a proof that
//! Ordeal has used the path before: the [agent](ordeal_agent::requests::footprint) examines what is there now.
//!
//! A path is not Ordeal's if:
//!
//! - it was replaced, for example by moving `FOLDER.before-ordeal` back;
//! - it is a file other than a log, and was changed after the run or deployment;
//! - it is a folder into which older files were moved, or files of `FOLDER.before-ordeal` were copied;
//! - it is a folder in which files were added or changed after a run;
//! - it is a folder whose `FOLDER.before-ordeal` is gone or empty;
//! - it has no proof, because an earlier release wrote it.
//!
//! Everything below `/var/lib/ordeal`, and `/var/log/ordeal-*.log`, needs no proof. Where the file system has no
//! creation time, the proof is the inode with its generation, and files that were moved in are not noticed.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::future::join_all;
use ordeal_agent::requests::footprint::{
    ChangePaths, CheckPaths, Footprint, ListFootprint, PathAction, PathReport, RemovalStage,
    RemoveFootprint, SystemPaths,
};
use ordeal_control::cluster::Kind;
use ordeal_control::daemon::Daemon;
use ordeal_control::{Call, Session, packages};

use super::operated::Purpose;
use super::{Deployment, trace_file};
use crate::{Node, System};

/// Removing packages takes time.
const TIMEOUT: Duration = Duration::from_secs(300);

/// The paths of a system that are in somebody else's use on a host.
#[derive(Debug, Default)]
pub struct Conflicts {
    /// The reasons why the system cannot be deployed, each with a remedy.
    pub refused: Vec<String>,
    /// The paths whose content may not be Ordeal's, each with the path that it moves to.
    pub moved: Vec<(String, String)>,
}

/// Paths on one host.
#[derive(Clone, Debug)]
pub(super) struct Paths(SystemPaths);

impl Paths {
    fn folders(folders: &[String]) -> Self {
        Self(SystemPaths {
            folders: folders.iter().cloned().collect(),
            ..SystemPaths::default()
        })
    }

    fn file(file: &str) -> Self {
        Self(SystemPaths {
            files: [file.to_owned()].into(),
            ..SystemPaths::default()
        })
    }

    /// The paths that are written for a node.
    fn of(system: &System, node: &Node) -> Result<Self> {
        let definition = &system.definition;
        let Self(mut paths) = Self::folders(&system.emptied_folders(node)?);
        let uploads = system.uploads(node)?.into_iter();
        let uploads = uploads.filter(|upload| upload.folder.is_none());
        let files = &mut paths.files;
        files.extend(uploads.map(|upload| upload.to));
        files.extend(definition.files.keys().chain(&definition.secret).cloned());
        files.extend(system.certificate_files());
        for (_, daemon) in system.daemons_on(node) {
            paths.logs.insert(daemon.log.clone());
            files.extend(daemon.trace.as_ref().map(|_| trace_file(daemon)));
        }
        Ok(Self(paths))
    }

    async fn check(self, session: &Session) -> Result<Conflicts> {
        Ok(Conflicts::of(
            &session.ask(CheckPaths { paths: self.0 }).await?,
        ))
    }

    /// Changes the paths, unless one of them is refused.
    async fn change(&self, session: &Session, action: PathAction) -> Result<PathReport> {
        let report = session
            .ask(ChangePaths {
                paths: self.0.clone(),
                action,
            })
            .await?;
        Conflicts::of(&report).require_none_refused(session)?;
        for (path, aside) in &report.moved {
            let host = session.name();
            if aside.ends_with(".before-ordeal") {
                tracing::warn!(
                    "{host}: {path} had files that Ordeal did not write; they are in {aside} \
                     until `ordeal uninstall`"
                );
            } else {
                tracing::warn!("{host}: {path} may not have been Ordeal's; it is kept as {aside}");
            }
        }
        Ok(report)
    }
}

impl Conflicts {
    fn of(report: &PathReport) -> Self {
        Self {
            refused: report.refused.clone(),
            moved: report.moved.clone(),
        }
    }

    /// Fails with the reasons, if a path on this host is refused.
    pub fn require_none_refused(&self, session: &Session) -> Result<()> {
        if !self.refused.is_empty() {
            bail!("{}: {}", session.name(), self.refused.join("; "));
        }
        Ok(())
    }
}

impl System {
    /// Finds the conflicts of deploying a node. Changes nothing.
    pub async fn conflicts(&self, session: &Session, node: &Node) -> Result<Conflicts> {
        Paths::of(self, node)?.check(session).await
    }

    /// Fails if the data folders on a host cannot be emptied. Changes nothing.
    pub async fn check_data(&self, session: &Session) -> Result<()> {
        let paths = Paths::folders(&self.definition.data);
        paths.check(session).await?.require_none_refused(session)
    }

    /// Empties the data folders on a host. Stop the daemon first. Returns the paths of the files that
    /// were moved instead of deleted, because they may be somebody else's.
    pub async fn empty_data(&self, session: &Session) -> Result<Vec<String>> {
        let paths = Paths::folders(&self.definition.data);
        Ok(destinations(
            &paths.change(session, PathAction::Empty).await?,
        ))
    }

    /// Like [`empty_data`](Self::empty_data), but moves all files and deletes none.
    pub async fn set_data_aside(&self, session: &Session) -> Result<Vec<String>> {
        Ok(self.keep_data(session).await?.concat())
    }

    /// The new places of the folders that were not Ordeal's, and of those that were.
    pub(super) async fn keep_data(&self, session: &Session) -> Result<[Vec<String>; 2]> {
        let paths = Paths::folders(&self.definition.data);
        let report = paths.change(session, PathAction::Keep).await?;
        Ok([destinations(&report), report.set_aside])
    }

    /// Empties a folder that is about to be uploaded.
    pub(super) async fn empty_folder(&self, session: &Session, folder: &str) -> Result<()> {
        let paths = Paths::folders(&[folder.to_owned()]);
        paths.change(session, PathAction::Empty).await.map(drop)
    }
}

impl Deployment {
    /// True for a run on hosts that outlast it, and that others may use.
    fn is_run_on_shared_hosts(&self) -> bool {
        matches!(self.purpose, Purpose::Test)
            && !matches!(self.control.kind(), Kind::Lab | Kind::Services)
    }

    /// Sets the data folders of a node aside, unless all their files are known to be a run's.
    pub(super) async fn keep_unlisted(&self, node: &Node) -> Result<()> {
        // A deployment that is placed again knows its own files.
        if self.is_run_on_shared_hosts() && !self.emptied.lock().await.contains(&node.name) {
            let paths = Paths::folders(&self.system.definition.data);
            paths
                .change(self.session(&node.name), PathAction::KeepUnlisted)
                .await?;
        }
        Ok(())
    }

    /// Lists what a run leaves in the data folders of a node, so that the next run may delete it. Stop the daemon first.
    pub(super) async fn list_leftovers(&self, node: &str) -> Result<()> {
        if self.is_run_on_shared_hosts() && self.emptied.lock().await.contains(node) {
            let paths = Paths::folders(&self.system.definition.data);
            paths
                .change(self.session(node), PathAction::ListLeftovers)
                .await?;
        }
        Ok(())
    }

    /// Takes over the data folders and files of a node, before any of them is written.
    pub(super) async fn claim(&self, node: &Node) -> Result<()> {
        let paths = Paths::of(&self.system, node)?;
        let report = paths
            .change(self.session(&node.name), PathAction::Claim)
            .await?;
        if report.needs_proof {
            self.claimed.lock().await.insert(node.name.clone(), paths);
        }
        Ok(())
    }

    /// Takes over the paths of an upgrade. The data folders are in use, so they must not move.
    pub(super) async fn claim_upgrade(&self, system: &System, node: &Node) -> Result<()> {
        self.adopt(&node.name).await?;
        let all = Paths::of(system, node)?;
        let mut paths = all.clone();
        let data = &system.definition.data;
        paths.0.folders.retain(|folder| !data.contains(folder));
        paths
            .change(self.session(&node.name), PathAction::Claim)
            .await?;
        self.claimed.lock().await.insert(node.name.clone(), all);
        Ok(())
    }

    /// Records as Ordeal's what was written to a node's paths since this deployment claimed them.
    /// Systems rewrite their files, and some create their data folders again.
    pub(super) async fn adopt(&self, node: &str) -> Result<()> {
        let paths = self.claimed.lock().await.get(node).cloned();
        if let Some(paths) = paths {
            paths.change(self.session(node), PathAction::Adopt).await?;
        }
        Ok(())
    }

    /// Records the files on all nodes as Ordeal's, at the end of a deployment or a run. Where that
    /// fails, the next command keeps them instead of deleting them.
    pub async fn adopt_all(&self) {
        let nodes = self.system.nodes.iter();
        for adopted in join_all(nodes.map(|node| self.adopt(&node.name))).await {
            if let Err(error) = adopted {
                tracing::debug!("cannot record the system's files: {error:#}");
            }
        }
    }

    /// Replaces or deletes one file on a host with `change`. A file of somebody else is saved first.
    pub async fn change_file<T>(
        session: &Session,
        file: &str,
        change: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let paths = Paths::file(file);
        paths.change(session, PathAction::Claim).await?;
        let changed = change.await;
        let adopted = paths.change(session, PathAction::Adopt).await;
        changed.and_then(|result| adopted.map(|_| result))
    }

    /// Lists what the deployments of all systems have left on a host.
    pub async fn footprint(session: &Session) -> Result<Footprint> {
        Ok(session.ask(ListFootprint).await?)
    }

    /// Kills all daemons on a host, deletes all files and restores what they replaced. Heal all
    /// faults first. Returns what was done.
    pub async fn uninstall(
        session: &Session,
        with_packages: bool,
        with_set_aside: bool,
    ) -> Result<Footprint> {
        for daemon in Daemon::list(session).await? {
            daemon.kill(session).await?;
        }
        let mut done = Self::footprint(session).await?;
        // Before the packages, whose configuration files may have to come back first.
        let undone = remove(session, RemovalStage::Recorded).await?;
        if with_packages {
            let call = Call::script(packages::REMOVE, [""; 0]).limit(TIMEOUT);
            let removed = session.run_with(call).await;
            let removed = removed.context("cannot remove the packages")?.stdout;
            done.packages = removed.split_whitespace().map(str::to_owned).collect();
        } else {
            done.packages.clear();
        }
        if with_set_aside {
            remove(session, RemovalStage::SetAside).await?;
            done.paths.append(&mut done.set_aside);
        }
        let own = remove(session, RemovalStage::OwnFolders).await?;
        done.restored = undone.restored;
        done.kept = [undone.kept, own.kept].concat();
        Ok(done)
    }
}

async fn remove(session: &Session, stage: RemovalStage) -> Result<Footprint> {
    let done = session.ask(RemoveFootprint { stage }).await?;
    if !done.blocked.is_empty() {
        bail!(
            "cannot remove {}",
            [done.kept, done.blocked].concat().join("; ")
        );
    }
    Ok(done)
}

fn destinations(report: &PathReport) -> Vec<String> {
    report.moved.iter().map(|it| it.1.clone()).collect()
}
