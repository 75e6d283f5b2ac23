//! The paths that Ordeal has written to on a host. Every deletion on a host goes through here.
//!
//! A host may be shared, so a path in a system file is no proof of ownership. Whatever is at such a
//! path before Ordeal first uses it is saved, and uninstalling restores it. Nor is it a proof that
//! Ordeal has used the path before: `ownership.sh` examines what is there now. `footprint.sh` acts on that.
//!
//! A path is not Ordeal's if:
//!
//! - it was replaced, for example by moving `FOLDER.before-ordeal` back;
//! - it is a file other than a log, and was changed after the run or deployment;
//! - it is a folder into which older files were moved, or files of `FOLDER.before-ordeal` were copied;
//! - it is a folder whose `FOLDER.before-ordeal` is gone or empty;
//! - it has no proof, because an earlier release wrote it.
//!
//! Everything below `/var/lib/ordeal`, and `/var/log/ordeal-*.log`, needs no proof. Where `stat` reports no
//! creation time, the proof is the inode with its generation, and files that were moved in are not noticed.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::future::join_all;
use ordeal_control::daemon::Daemon;
use ordeal_control::{Call, Session, packages};

use super::{Deployment, trace_file};
use crate::{Node, System};

const SCRIPT: &str = concat!(include_str!("ownership.sh"), include_str!("footprint.sh"));

/// Deleting a large folder or removing packages takes time.
const TIMEOUT: Duration = Duration::from_secs(300);

/// The paths of a system that are in somebody else's use on a host.
#[derive(Debug, Default)]
pub struct Conflicts {
    /// The reasons why the system cannot be deployed, each with a remedy.
    pub refused: Vec<String>,
    /// The paths whose content may not be Ordeal's, each with the path that it moves to.
    pub moved: Vec<(String, String)>,
}

/// Everything of Ordeal's on a host.
#[derive(Debug, Default)]
pub struct Footprint {
    /// Files and folders to delete.
    pub paths: Vec<String>,
    /// Files and folders whose earlier content comes back.
    pub restored: Vec<String>,
    /// The packages that Ordeal has installed.
    pub packages: Vec<String>,
    /// The paths that stay because they may be somebody else's, with the reasons.
    pub kept: Vec<String>,
    /// The data that was set aside in Ordeal's own folder.
    pub set_aside: Vec<String>,
    /// The paths that make uninstalling fail, with the reasons.
    pub blocked: Vec<String>,
}

/// Paths on one host. A folder sorts before those inside it.
#[derive(Clone, Debug, Default)]
pub(super) struct Paths {
    folders: BTreeSet<String>,
    files: BTreeSet<String>,
    /// Files that a daemon appends to.
    logs: BTreeSet<String>,
}

impl Paths {
    fn folders(folders: &[String]) -> Self {
        Self {
            folders: folders.iter().cloned().collect(),
            ..Self::default()
        }
    }

    fn file(file: &str) -> Self {
        Self {
            files: [file.to_owned()].into(),
            ..Self::default()
        }
    }

    /// The paths that are written for a node.
    fn of(system: &System, node: &Node) -> Result<Self> {
        let definition = &system.definition;
        let mut paths = Self::folders(&system.emptied_folders(node)?);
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
        Ok(paths)
    }

    /// Runs a verb of the script, and returns its output.
    async fn run(&self, session: &Session, verb: &str) -> Result<String> {
        let mut arguments = vec![verb];
        arguments.extend(self.folders.iter().map(String::as_str));
        for group in [&self.files, &self.logs] {
            arguments.push("--");
            arguments.extend(group.iter().map(String::as_str));
        }
        let call = Call::script(SCRIPT, arguments).limit(TIMEOUT);
        Ok(session.run_with(call).await?.stdout)
    }

    /// Runs a verb that changes the paths, unless one of them is refused.
    async fn change(&self, session: &Session, verb: &str) -> Result<String> {
        let output = self.run(session, verb).await?;
        let conflicts = Conflicts::parse(&output);
        conflicts.require_none_refused(session)?;
        for (path, aside) in conflicts.moved {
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
        Ok(output)
    }
}

impl Conflicts {
    fn parse(output: &str) -> Self {
        let moved = lines(output, "moved ").into_iter();
        Self {
            refused: lines(output, "refused "),
            moved: moved.zip(lines(output, "to ")).collect(),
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
        let output = Paths::of(self, node)?.run(session, "check").await?;
        Ok(Conflicts::parse(&output))
    }

    /// Fails if the data folders on a host cannot be emptied. Changes nothing.
    pub async fn check_data(&self, session: &Session) -> Result<()> {
        let paths = Paths::folders(&self.definition.data);
        Conflicts::parse(&paths.run(session, "check").await?).require_none_refused(session)
    }

    /// Empties the data folders on a host. Stop the daemon first. Returns the paths of the files that
    /// were moved instead of deleted, because they may be somebody else's.
    pub async fn empty_data(&self, session: &Session) -> Result<Vec<String>> {
        let paths = Paths::folders(&self.definition.data);
        Ok(lines(&paths.change(session, "empty").await?, "to "))
    }

    /// Like [`empty_data`](Self::empty_data), but moves all files and deletes none.
    pub async fn set_data_aside(&self, session: &Session) -> Result<Vec<String>> {
        Ok(self.keep_data(session).await?.concat())
    }

    /// The new places of the folders that were not Ordeal's, and of those that were.
    pub(super) async fn keep_data(&self, session: &Session) -> Result<[Vec<String>; 2]> {
        let paths = Paths::folders(&self.definition.data);
        let output = paths.change(session, "keep").await?;
        Ok([lines(&output, "to "), lines(&output, "aside ")])
    }

    /// Empties a folder that is about to be uploaded.
    pub(super) async fn empty_folder(&self, session: &Session, folder: &str) -> Result<()> {
        let paths = Paths::folders(&[folder.to_owned()]);
        paths.change(session, "empty").await.map(drop)
    }
}

impl Deployment {
    /// Takes over the data folders and files of a node, before any of them is written.
    pub(super) async fn claim(&self, node: &Node) -> Result<()> {
        let paths = Paths::of(&self.system, node)?;
        let output = paths.change(self.session(&node.name), "claim").await?;
        if output.lines().any(|line| line == "proved") {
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
        paths.folders.retain(|folder| !data.contains(folder));
        paths.change(self.session(&node.name), "claim").await?;
        self.claimed.lock().await.insert(node.name.clone(), all);
        Ok(())
    }

    /// Records as Ordeal's what was written to a node's paths since this deployment claimed them.
    /// Systems rewrite their files, and some create their data folders again.
    pub(super) async fn adopt(&self, node: &str) -> Result<()> {
        let paths = self.claimed.lock().await.get(node).cloned();
        if let Some(paths) = paths {
            paths.run(self.session(node), "adopt").await?;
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
        paths.change(session, "claim").await?;
        let changed = change.await;
        let adopted = paths.run(session, "adopt").await;
        changed.and_then(|result| adopted.map(|_| result))
    }

    /// Lists what the deployments of all systems have left on a host.
    pub async fn footprint(session: &Session) -> Result<Footprint> {
        let call = Call::script(SCRIPT, ["list"]).limit(TIMEOUT);
        let output = session.run_with(call).await?.stdout;
        let mut paths = lines(&output, "path ");
        paths.sort();
        Ok(Footprint {
            paths,
            restored: lines(&output, "restore "),
            packages: lines(&output, "package "),
            kept: lines(&output, "kept "),
            set_aside: lines(&output, "aside "),
            blocked: lines(&output, "blocked "),
        })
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
        let mut output = remove(session, "undo").await?;
        if with_packages {
            let call = Call::script(packages::REMOVE, [""; 0]).limit(TIMEOUT);
            let removed = session.run_with(call).await;
            let removed = removed.context("cannot remove the packages")?.stdout;
            done.packages = removed.split_whitespace().map(str::to_owned).collect();
        } else {
            done.packages.clear();
        }
        if with_set_aside {
            remove(session, "purge").await?;
            done.paths.append(&mut done.set_aside);
        }
        output += &remove(session, "remove").await?;
        done.restored = lines(&output, "restored ");
        done.kept
            .retain(|kept| kept.ends_with(": it was set aside"));
        done.kept.extend(lines(&output, "kept "));
        Ok(done)
    }
}

async fn remove(session: &Session, verb: &str) -> Result<String> {
    let call = Call::script(SCRIPT, [verb]).limit(TIMEOUT);
    let output = session.attempt(call).await?;
    if output.code != Some(0) {
        let kept = lines(&output.stdout, "kept ");
        bail!("cannot remove {}{}", kept.join("; "), output.stderr.trim());
    }
    Ok(output.stdout)
}

/// The lines that begin with a prefix, without it.
fn lines(output: &str, prefix: &str) -> Vec<String> {
    let found = output.lines().filter_map(|line| line.strip_prefix(prefix));
    found.map(str::to_owned).collect()
}
