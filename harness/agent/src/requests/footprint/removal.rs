//! Lists and deletes what is Ordeal's, and restores what was there before.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use walkdir::WalkDir;

use super::ledger::{Ledger, Mark, before_ordeal, free_name, has_content};
use super::obstacles::in_use;
use crate::requests::PROGRAM_PATH;
use crate::requests::host::paths::{self, is_set_aside, text};
use crate::requests::host::{tools, volatile};

/// Everything of Ordeal's on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Footprint {
    /// Files and folders to delete.
    pub paths: Vec<String>,
    /// Files and folders whose earlier content comes back.
    pub restored: Vec<String>,
    /// The packages that Ordeal has installed.
    pub packages: Vec<String>,
    /// The paths that stay because they may be somebody else's, with the reasons.
    pub kept: Vec<String>,
    /// Data that was set aside beside a data folder. It is never deleted.
    pub set_aside_elsewhere: Vec<String>,
    /// The data that was set aside in Ordeal's own folder.
    pub set_aside: Vec<String>,
    /// The paths that make uninstalling fail, with the reasons.
    pub blocked: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemovalStage {
    /// Deletes the recorded paths that are Ordeal's, and restores what was there.
    Recorded,
    /// Deletes the data that was set aside in Ordeal's own folder.
    SetAside,
    OwnFolders,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Delete,
    Leave,
    /// It makes room for its original.
    Move,
}

impl Ledger {
    /// The paths that are Ordeal's by their names.
    pub(super) fn own_paths(&self) -> Result<Vec<PathBuf>> {
        let (units, mut own) = (Path::new("/etc/systemd/system"), Vec::new());
        for unit in paths::matching(units, "ordeal-", ".service")? {
            let (content, name) = (paths::read(&unit)?, paths::name(&unit));
            if content.contains(PROGRAM_PATH)
                || content.contains(&text(&self.home.join("clusters/boot.sh")))
            {
                own.extend([
                    units.join("multi-user.target.wants").join(&name),
                    Path::new("/etc/logrotate.d").join(name),
                    unit,
                ]);
            }
        }
        own.extend(paths::matching(Path::new("/opt/ordeal"), "ordeal-", "")?);
        for suffix in [".log", ".log.trace"]
            .map(String::from)
            .into_iter()
            .chain((1..=5).map(|it| format!(".log.{it}.gz")))
        {
            own.extend(paths::matching(Path::new("/var/log"), "ordeal-", &suffix)?);
        }
        own.extend(paths::matching(
            Path::new("/var/tmp"),
            "ordeal-rollback.",
            "",
        )?);
        own.extend([
            "/opt/ordeal-worker".into(),
            "/opt/ordeal-sources".into(),
            self.home.clone(),
            volatile(""),
        ]);
        own.retain(|it| paths::exists(it));
        Ok(own)
    }

    fn set_aside_in(&self, folder: &Path) -> Result<Vec<PathBuf>> {
        let (mut entries, mut found) = (
            WalkDir::new(folder)
                .follow_root_links(false)
                .sort_by_file_name()
                .into_iter(),
            Vec::new(),
        );
        while let Some(entry) = entries.next() {
            let Some(entry) = paths::optional(entry.map_err(Into::into))
                .map_err(paths::cannot("list", folder))?
            else {
                continue;
            };
            if entry.file_type().is_dir()
                && (is_set_aside(entry.path()) || entry.path() == self.home.join("lab"))
            {
                entries.skip_current_dir();
            }
            found.extend(Some(entry.into_path()).filter(|it| is_set_aside(it)));
        }
        Ok(found)
    }

    pub(super) fn list(&self, own_paths: &[PathBuf]) -> Result<Footprint> {
        let texts = |paths: &[PathBuf]| paths.iter().map(|it| text(it)).collect();
        let mut found = Footprint {
            paths: texts(own_paths),
            set_aside: texts(&self.set_aside_in(&self.home)?),
            ..Footprint::default()
        };
        for folder in self.recorded(Mark::Data)? {
            let kept = paths::set_aside_beside(&folder)?
                .into_iter()
                .filter(|it| !self.has_own_name(it));
            found.set_aside_elsewhere.extend(kept.map(|it| text(&it)));
        }
        for mark in [Mark::Data, Mark::File] {
            self.recorded(mark)?
                .iter()
                .try_for_each(|path| self.foresee(mark, path, &mut found))?;
        }
        // A host that runs labs needs the packages that it has installed for them.
        if !self.home.join("lab").exists() {
            found.packages = paths::read(&self.home.join("packages"))?
                .split_whitespace()
                .map(str::to_owned)
                .collect();
        }
        found.paths.sort();
        Ok(found)
    }

    fn foresee(&self, mark: Mark, path: &Path, found: &mut Footprint) -> Result<()> {
        if let Some(why) = self.removal_obstacle(mark, path)? {
            found.blocked.push(format!("{}: {why}", path.display()));
            return Ok(());
        }
        let fate = self.fate(mark, path)?;
        found.kept.extend(self.reason_to_keep(fate, path)?);
        if fate == Fate::Delete && paths::exists(path) && !self.has_own_name(path) {
            found.paths.push(text(path));
        }
        if fate != Fate::Leave
            && (self.has_original(path)?
                || self.is_recorded(Mark::Moved, path)? && paths::exists(&before_ordeal(path)))
        {
            found.restored.push(text(path));
        }
        Ok(())
    }

    fn is_taken(&self, path: &Path) -> Result<bool> {
        Ok(paths::exists(path)
            && (!path.is_dir() || self.mounts.is_mounted(path) || has_content(path)?))
    }

    /// A path without any proof comes from a release that took none.
    fn fate(&self, mark: Mark, path: &Path) -> Result<Fate> {
        let earlier_waits =
            self.is_recorded(Mark::Moved, path)? && has_content(&before_ordeal(path))?;
        let is_in_the_way = if mark == Mark::Data {
            earlier_waits
        } else {
            self.differs_from_original(path)?
        };
        Ok(
            if !paths::exists(path)
                || self.is_ours(path)?
                || earlier_waits && !self.is_taken(path)?
            {
                Fate::Delete
            } else if is_in_the_way && self.proof(path)?.is_none() && !self.mounts.is_mounted(path)
            {
                Fate::Move
            } else {
                Fate::Leave
            },
        )
    }

    fn reason_to_keep(&self, fate: Fate, path: &Path) -> Result<Option<String>> {
        let doubt = || self.doubt(path).map(Option::unwrap_or_default);
        Ok(match fate {
            Fate::Move => Some(format!(
                "{} as {}: {}",
                path.display(),
                free_name(path)?.display(),
                doubt()?
            )),
            // A path in a data folder shares the fate of that folder.
            Fate::Leave if self.folders_around(path)?.is_empty() => {
                Some(format!("{}: {}", path.display(), doubt()?))
            }
            _ => None,
        })
    }

    pub(super) fn remove(&self, stage: RemovalStage) -> Result<Footprint> {
        let mut done = Footprint::default();
        match stage {
            RemovalStage::Recorded => self.undo_all(&mut done)?,
            RemovalStage::SetAside => {
                for path in self.set_aside_in(&self.home)? {
                    ensure!(
                        self.mounts.below(&path).next().is_none(),
                        "{}: a file system is mounted below it",
                        path.display()
                    );
                    self.delete_folder(&path)?;
                }
            }
            RemovalStage::OwnFolders => {
                ensure!(
                    paths::size(&self.file()) == 0,
                    "another command has deployed to this host meanwhile"
                );
                ["footprint", "originals", "proofs", "daemons"]
                    .iter()
                    .try_for_each(|it| paths::remove_tree(&self.home.join(it)))?;
                if !self.home.join("lab").exists() {
                    paths::remove(&self.home.join("packages"))?;
                }
                self.own_paths()?
                    .iter()
                    .try_for_each(|it| self.delete_own(it, &mut done))?;
                // It stays if it has other files.
                let _ = fs::remove_dir("/opt/ordeal");
            }
        }
        Ok(done)
    }

    /// Undoes the ledger from its end. Each line is dropped once it is undone, so that a second attempt never deletes what the
    /// first has restored.
    fn undo_all(&self, done: &mut Footprint) -> Result<()> {
        let mut lines = paths::lines(&self.file())?;
        while let Some(line) = lines.pop() {
            let entry = Mark::parse(&line);
            if let Some((mark, path)) = &entry {
                self.undo(*mark, path, done)
                    .with_context(|| format!("cannot remove {}", path.display()))?;
            }
            if !done.blocked.is_empty() {
                break;
            }
            paths::replace_lines(&self.file(), 0o600, &lines)?;
            if let Some((Mark::Data | Mark::File, path)) = &entry {
                paths::remove(&self.proof_file(path)?)?;
            }
        }
        Ok(())
    }

    fn undo(&self, mark: Mark, path: &Path, done: &mut Footprint) -> Result<()> {
        let earlier = &if mark == Mark::Moved {
            before_ordeal(path)
        } else {
            self.original(path)
        };
        match mark {
            Mark::Data | Mark::File => return self.clear(mark, path, done),
            Mark::Moved | Mark::Saved if !paths::exists(earlier) => {}
            Mark::Moved | Mark::Saved if !self.is_taken(path)? => {
                paths::rename(earlier, path)?;
                done.restored.push(text(path));
            }
            Mark::Moved => done.kept.push(format!(
                "{}: {} is in use",
                earlier.display(),
                path.display()
            )),
            Mark::Saved => {
                if !(path.is_dir() && earlier.is_dir()) && self.differs_from_original(path)? {
                    let to = free_name(path)?;
                    paths::rename(earlier, &to)?;
                    done.kept.push(format!(
                        "{}: it is the original of {}",
                        to.display(),
                        path.display()
                    ));
                }
            }
            Mark::User => {
                let user = &text(path);
                if tools::run(&["id", "--", user]).is_ok()
                    && tools::run(&["userdel", "--", user]).is_err()
                {
                    done.kept.push(format!("the user {user}: it is in use"));
                }
            }
            // It stays if it has other files.
            Mark::Parent => _ = fs::remove_dir(path),
        }
        Ok(())
    }

    fn clear(&self, mark: Mark, path: &Path, done: &mut Footprint) -> Result<()> {
        let fate = self.fate(mark, path)?;
        let user = || {
            (mark == Mark::Data && fate != Fate::Leave)
                .then(|| in_use(path))
                .flatten()
        };
        if let Some(why) = self.removal_obstacle(mark, path)?.or_else(user) {
            done.blocked.push(format!("{}: {why}", path.display()));
            return Ok(());
        }
        done.kept.extend(self.reason_to_keep(fate, path)?);
        match fate {
            Fate::Delete if mark == Mark::Data => self.delete_folder(path),
            Fate::Delete => paths::remove(path),
            Fate::Move => paths::rename(path, &free_name(path)?),
            Fate::Leave => Ok(()),
        }
    }

    /// Deletes a path of Ordeal's own, but nothing on other mounts, no lab that runs on this host, and no data that was set aside.
    pub(super) fn delete_own(&self, path: &Path, done: &mut Footprint) -> Result<()> {
        let spared = [
            volatile("lab"),
            self.home.join("lab"),
            self.home.join("packages"),
        ];
        if spared.iter().any(|it| it == path) || path.starts_with(&self.home) && is_set_aside(path)
        {
            return Ok(());
        }
        if !path.is_dir() {
            paths::remove(path)?;
        } else if self.mounts.is_mounted(path) || path.is_symlink() {
            if path != self.home && has_content(path)? {
                done.kept
                    .push(format!("{}: it is a link or a mount point", path.display()));
            }
        } else if path == self.home
            || path == volatile("")
            || self.mounts.below(path).next().is_some()
            || !self.set_aside_in(path)?.is_empty()
        {
            paths::entries(path)?
                .iter()
                .try_for_each(|it| self.delete_own(it, done))?;
            // It stays if something in it does.
            let _ = fs::remove_dir(path);
        } else {
            paths::remove_tree(path)?;
        }
        Ok(())
    }
}
