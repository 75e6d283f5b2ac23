//! Takes the paths of a system over, and saves what is there.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::fs::{Timespec, Timestamps, UTIME_NOW, futimens};
use serde::{Deserialize, Serialize};

use super::ledger::{
    Ledger, Mark, PathKind, before_ordeal, birth, free_name, has_content, modified,
};
use super::obstacles::in_use;
use crate::requests::host::paths;

/// A folder sorts before those inside it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SystemPaths {
    pub folders: BTreeSet<String>,
    pub files: BTreeSet<String>,
    /// Files that a daemon appends to.
    pub logs: BTreeSet<String>,
}

/// None of them changes anything if a path is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PathAction {
    Claim,
    /// Renews the proofs of what Ordeal and the system have written since the claim.
    Adopt,
    /// Claims the folders, and empties them.
    Empty,
    /// The same, but moves their files away.
    Keep,
    /// Before a run's claim: moves the files of Ordeal's folders away, unless a run has left them all.
    KeepUnlisted,
    /// After a run: lists what it leaves in the folders.
    ListLeftovers,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathReport {
    /// The reasons why paths cannot be used, each with a remedy.
    pub refused: Vec<String>,
    /// The paths whose content may not be Ordeal's, each with the path that it moves to.
    pub moved: Vec<(String, String)>,
    /// The new places of Ordeal's own data.
    pub set_aside: Vec<String>,
    /// True if a path needs a proof, so that it must be adopted later.
    pub needs_proof: bool,
}

impl SystemPaths {
    /// Calls a function with the kind of each path, its name, and its real path. A file replaces a link, a folder follows it.
    fn each(&self, act: &mut dyn FnMut(PathKind, &str, &Path) -> Result<()>) -> Result<()> {
        for (kind, names) in [
            (PathKind::Data, &self.folders),
            (PathKind::File, &self.files),
            (PathKind::Log, &self.logs),
        ] {
            for name in names {
                let path = Path::new(name);
                let real = match path.file_name() {
                    Some(last) if kind != PathKind::Data => {
                        paths::resolve(paths::parent(path))?.join(last)
                    }
                    _ => paths::resolve(path)?,
                };
                ensure!(
                    !name.is_empty() && real.to_str().is_some_and(|it| !it.contains(['\n', '\r'])),
                    "invalid path: {name}"
                );
                act(kind, name, &real)?;
            }
        }
        Ok(())
    }
}

/// What a claim does with a path's content.
enum Foreseen {
    Stays,
    MovesTo(PathBuf),
    Refused(String),
}

impl Ledger {
    pub(super) fn check(&self, all: &SystemPaths, action: PathAction) -> Result<PathReport> {
        let mut report = PathReport::default();
        all.each(&mut |kind, name, real| {
            let (verb, foreseen) = if kind == PathKind::Data {
                ("empty", self.check_folder(real, action)?)
            } else {
                ("replace", self.check_file(real)?)
            };
            match foreseen {
                Foreseen::Stays => {}
                Foreseen::MovesTo(to) => report.moved.push((paths::text(real), paths::text(&to))),
                Foreseen::Refused(why) if Path::new(name) == real => {
                    report.refused.push(format!("cannot {verb} {name}: {why}"));
                }
                Foreseen::Refused(why) => report
                    .refused
                    .push(format!("cannot {verb} {name} ({}): {why}", real.display())),
            }
            Ok(())
        })?;
        Ok(report)
    }

    fn check_folder(&self, folder: &Path, action: PathAction) -> Result<Foreseen> {
        Ok(if let Some(why) = self.place_obstacle(folder)? {
            Foreseen::Refused(why)
        } else if self.is_ours(folder)? {
            // Until a folder is emptied, the daemon may still run, and not all its processes can be recognised.
            let must_be_unused = action != PathAction::Claim && !self.has_own_name(folder);
            must_be_unused
                .then(|| in_use(folder))
                .flatten()
                .map_or(Foreseen::Stays, Foreseen::Refused)
        } else if has_content(folder)? {
            self.moving_obstacle(folder)?.map_or(
                Foreseen::MovesTo(self.destination(folder)?),
                Foreseen::Refused,
            )
        } else {
            Foreseen::Stays
        })
    }

    fn check_file(&self, file: &Path) -> Result<Foreseen> {
        Ok(if file.exists() && !file.is_file() {
            Foreseen::Refused("it is not a regular file".into())
        } else if !paths::exists(file) || self.is_ours(file)? {
            Foreseen::Stays
        } else if let Some(why) = in_use(file) {
            Foreseen::Refused(why)
        } else if self.differs_from_original(file)? {
            Foreseen::MovesTo(free_name(file)?)
        } else {
            Foreseen::Stays
        })
    }

    /// Where a folder that is not Ordeal's goes. Only the first one comes back.
    fn destination(&self, folder: &Path) -> Result<PathBuf> {
        let first = before_ordeal(folder);
        if paths::exists(&first)
            && (has_content(&first)? || !self.is_recorded(Mark::Moved, folder)?)
        {
            free_name(folder)
        } else {
            Ok(first)
        }
    }

    /// The time of the last claim, by the clock of the file system.
    fn claim_time(&self) -> Result<Duration> {
        let file = self.home.join("proofs/claimed");
        Ok(modified(
            &file.metadata().map_err(paths::cannot("examine", &file))?,
        ))
    }

    pub(super) fn act(&self, all: &SystemPaths, action: PathAction) -> Result<PathReport> {
        if action == PathAction::Adopt {
            all.each(&mut |kind, _, real| self.adopt(kind, real))?;
            return Ok(PathReport::default());
        }
        if action == PathAction::ListLeftovers {
            all.each(&mut |_, _, real| self.list_leftovers(real))?;
            return Ok(PathReport::default());
        }
        let mut report = self.check(all, action)?;
        if action == PathAction::KeepUnlisted {
            return self.keep_unlisted(all, report.refused);
        }
        if !report.refused.is_empty() {
            return Ok(report);
        }
        let claimed = paths::open_to_append(&self.home.join("proofs/claimed"))?;
        if action == PathAction::Claim {
            let now = Timespec {
                tv_sec: 0,
                tv_nsec: UTIME_NOW,
            };
            futimens(
                claimed,
                &Timestamps {
                    last_access: now,
                    last_modification: now,
                },
            )?;
        }
        all.each(&mut |kind, _, real| {
            self.claim(kind, real)
                .map(|needs_proof| report.needs_proof |= needs_proof)
        })?;
        all.each(&mut |kind, _, real| {
            if kind != PathKind::Data || action == PathAction::Claim {
                return Ok(());
            } else if action == PathAction::Keep && has_content(real)? {
                report.set_aside.push(paths::text(&self.set_aside(real)?));
            }
            self.empty(real)
        })?;
        Ok(report)
    }

    /// The claim deals with the folders that are not Ordeal's.
    fn keep_unlisted(&self, all: &SystemPaths, refused: Vec<String>) -> Result<PathReport> {
        let mut report = PathReport {
            refused,
            ..PathReport::default()
        };
        if !report.refused.is_empty() {
            return Ok(report);
        }
        all.each(&mut |_, _, real| {
            if self.is_ours(real)?
                && has_content(real)?
                && self.has_only_leftovers(real)? != Some(true)
            {
                let to = self.set_aside(real)?;
                report.moved.push((paths::text(real), paths::text(&to)));
                self.empty(real)?;
            }
            Ok(())
        })?;
        Ok(report)
    }

    /// Returns true if the path needs a proof.
    fn claim(&self, kind: PathKind, path: &Path) -> Result<bool> {
        let (mark, needs_proof) = (
            if kind == PathKind::Data {
                Mark::Data
            } else {
                Mark::File
            },
            !self.has_own_name(path),
        );
        if needs_proof && self.is_in_own_folder(path)? {
            return Ok(false);
        }
        let missing: Vec<&Path> = path
            .ancestors()
            .skip(1)
            .take_while(|it| !it.exists())
            .collect();
        missing
            .iter()
            .rev()
            .try_for_each(|it| self.record(Mark::Parent, it))?;
        if needs_proof && self.doubt(path)?.is_some() {
            if kind == PathKind::Data {
                self.take_folder(path)
            } else {
                self.take_file(path)
            }?;
            // The ledger is undone from its end, so this line must follow that of the original.
            self.unrecord(mark, path)?;
            self.prove(kind, path, self.claim_time()?)?;
        }
        self.forget_leftovers(path)?;
        self.record(mark, path)?;
        Ok(needs_proof)
    }

    fn save(&self, path: &Path) -> Result<()> {
        paths::create_private_folder(&self.home.join("originals"))?;
        paths::create_folder(paths::parent(&self.original(path)))?;
        paths::copy(path, &self.original(path))?;
        self.record(Mark::Saved, path)
    }

    fn take_folder(&self, folder: &Path) -> Result<()> {
        if has_content(folder)? {
            let to = self.destination(folder)?;
            if to == before_ordeal(folder) {
                self.record(Mark::Moved, folder)?;
            }
            paths::rename(folder, &to)?;
        } else if folder.is_dir()
            && !self.mounts.is_mounted(folder)
            && !self.is_recorded(Mark::Data, folder)?
        {
            self.save(folder)?;
        }
        self.create(folder)
    }

    fn create(&self, folder: &Path) -> Result<()> {
        if !paths::exists(&before_ordeal(folder)) {
            self.unrecord(Mark::Moved, folder)?;
        }
        paths::create_private_folder(folder)
    }

    fn take_file(&self, file: &Path) -> Result<()> {
        if !paths::exists(file) || self.mounts.is_mounted(file) {
            Ok(())
        } else if !self.has_original(file)? {
            self.save(file)
        } else if self.differs_from_original(file)? {
            paths::copy(file, &free_name(file)?)
        } else {
            Ok(())
        }
    }

    fn adopt(&self, kind: PathKind, path: &Path) -> Result<()> {
        let Some(proof) = self.proof(path)?.filter(|_| !self.is_injected(path)) else {
            return Ok(());
        };
        if kind == PathKind::Log && !paths::exists(path) {
            // The daemon appends to it, so its proof holds from now on.
            paths::open_to_append(path)?;
        }
        if let Ok(file) = path.symlink_metadata()
            && birth(&file)
                .filter(|_| kind != PathKind::File)
                .unwrap_or(modified(&file))
                >= self.claim_time()?
        {
            self.prove(kind, path, proof.since)?;
        }
        Ok(())
    }

    fn empty(&self, folder: &Path) -> Result<()> {
        if has_content(folder)? && !self.is_ours(folder)? {
            bail!(
                "cannot empty {}: {}",
                folder.display(),
                self.doubt(folder)?.unwrap_or_default()
            );
        }
        self.delete_folder(folder)?;
        self.create(folder)?;
        if self.proof(folder)?.is_some() && !self.is_injected(folder) {
            self.prove(PathKind::Data, folder, self.claim_time()?)?;
        }
        Ok(())
    }

    fn set_aside(&self, folder: &Path) -> Result<PathBuf> {
        let to = free_name(folder)?;
        let moved = if self.mounts.is_mounted(folder) {
            paths::create_private_folder(&to)
                .and_then(|()| paths::move_into(&paths::entries(folder)?, &to))
        } else {
            paths::rename(folder, &to)
        };
        moved.with_context(|| {
            format!(
                "cannot move the files in {} to {}",
                folder.display(),
                to.display()
            )
        })?;
        if !self.recorded(Mark::User)?.is_empty() {
            // The daemon's user may be deleted, and its number given to another.
            std::os::unix::fs::lchown(&to, Some(0), Some(0))
                .map_err(paths::cannot("change the owner of", &to))?;
        }
        Ok(to)
    }
}
