//! Damages the files of a daemon. Nothing repairs them, so they must be inside the system's data folders.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};

use super::claims::require_running;
use super::undo::{UndoLog, UndoStep, lock_host};
use crate::requests::daemons::{DaemonSignal, Pidfile};
use crate::requests::host::mounts::Mounts;
use crate::requests::host::{paths, tools};
use crate::requests::unsupported;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DamagedFiles {
    pub daemon: PathBuf,
    /// A pattern of the shell.
    pub pattern: String,
    pub data_folders: Vec<String>,
}

/// One of the files that match and are not empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileChoice {
    Newest,
    Oldest,
    Largest,
    /// In the order of their names, round and round.
    Nth(u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileDamage {
    Truncate { bytes: u32 },
    Flip { position_per_mille: u32 },
}

impl DamagedFiles {
    fn matches(&self) -> Result<Vec<PathBuf>> {
        let expanded = tools::run(&["sh", "-c", r"IFS=; printf '%s\0' $0", &self.pattern])?;
        Ok(expanded
            .split_terminator('\0')
            .map(PathBuf::from)
            .filter(|it| paths::exists(it))
            .collect())
    }

    fn real_folders(&self) -> Result<Vec<PathBuf>> {
        self.data_folders
            .iter()
            .map(|it| paths::resolve(it.as_ref()))
            .collect()
    }

    /// Links, mounts, and patterns that match `..` can lead outside.
    fn check_inside(&self, path: &Path) -> Result<()> {
        ensure!(
            !path.is_symlink(),
            "cannot damage {}: it is a symbolic link; name its target",
            path.display()
        );
        let (real, mounts) = (paths::resolve(path)?, Mounts::read()?);
        let holds = |folder: &PathBuf| {
            real.starts_with(folder)
                && !mounts
                    .below(folder)
                    .any(|it| real.starts_with(it) || it.starts_with(&real))
        };
        ensure!(
            self.real_folders()?.iter().any(holds),
            "cannot damage {}: {} is outside the system's data folders, or has another mount",
            path.display(),
            real.display()
        );
        Ok(())
    }

    /// A backup that was made with `cp -l` shares its files.
    fn check_links(&self, path: &Path) -> Result<()> {
        let (file, mut inside) = (path.metadata()?, BTreeSet::new());
        for folder in self.real_folders()?.iter().filter(|_| file.nlink() > 1) {
            inside.extend(
                paths::walk(folder)?
                    .into_iter()
                    .filter(|it| (it.1.dev(), it.1.ino()) == (file.dev(), file.ino()))
                    .map(|it| it.0),
            );
        }
        ensure!(
            file.nlink() <= (inside.len() as u64).max(1),
            "cannot damage {}: it has a hard link outside the system's data folders",
            path.display()
        );
        Ok(())
    }

    fn choose(&self, choice: FileChoice) -> Result<PathBuf> {
        let files = self
            .matches()?
            .into_iter()
            .filter_map(|it| Some((it.metadata().ok()?, it)));
        let files: Vec<_> = files
            .filter(|it| it.0.is_file() && it.0.len() > 0)
            .collect();
        let chosen = match choice {
            FileChoice::Newest => files.iter().min_by_key(|it| Reverse(it.0.modified().ok())),
            FileChoice::Oldest => files.iter().max_by_key(|it| Reverse(it.0.modified().ok())),
            FileChoice::Largest => files.iter().min_by_key(|it| Reverse(it.0.len())),
            FileChoice::Nth(number) => files.get(number as usize % files.len().max(1)),
        };
        let path = &chosen
            .with_context(|| format!("no file matches {}, or all are empty", self.pattern))?
            .1;
        self.check_inside(path)?;
        self.check_links(path)?;
        Ok(path.clone())
    }

    /// Returns a description of the damage.
    pub(super) fn damage(
        &self,
        log: &UndoLog,
        choice: FileChoice,
        how: FileDamage,
    ) -> Result<String> {
        log.kill(&Pidfile::new(&self.daemon))?;
        let path = self.choose(choice)?;
        how.apply(&path)
            .with_context(|| format!("cannot damage {}", path.display()))
    }

    pub(super) fn wipe(&self, log: &UndoLog) -> Result<()> {
        let folders = || self.data_folders.iter().map(Path::new);
        folders().try_for_each(|it| self.check_inside(it))?;
        log.kill(&Pidfile::new(&self.daemon))?;
        folders().try_for_each(|it| paths::empty_folder(it).and_then(|()| paths::sync_tree(it)))
    }

    fn confined_matches(&self) -> Result<Vec<PathBuf>> {
        let all = self.matches()?;
        all.iter().try_for_each(|it| self.check_inside(it))?;
        Ok(all)
    }

    /// Copies the files while the daemon is paused, and restores them later after killing it.
    pub(super) fn roll_back(&self, log: &UndoLog, age: Duration) -> Result<()> {
        let (daemon, pattern) = (&Pidfile::new(&self.daemon), &self.pattern);
        let copy = PathBuf::from(format!("/var/tmp/ordeal-rollback.{}", log.id));
        require_running(daemon)?;
        let blocks: u64 = self
            .confined_matches()?
            .iter()
            .flat_map(|it| paths::walk(it))
            .flatten()
            .map(|it| it.1.blocks())
            .sum();
        if paths::free_bytes(paths::parent(&copy))? <= 2 * blocks * 512 {
            bail!(unsupported(format!(
                "a copy of {pattern} would take more than half of the free space in /var/tmp"
            )));
        }
        log.add(&UndoStep::Remove(copy.clone()))?;
        [UndoStep::Resume, UndoStep::Down]
            .into_iter()
            .try_for_each(|step: fn(_) -> _| log.add_for(daemon, step))?;
        daemon.signal(DaemonSignal::Pause)?;
        let names: Vec<String> = self
            .confined_matches()?
            .iter()
            .map(|it| paths::text(it))
            .collect();
        ensure!(!names.is_empty(), "cannot copy {pattern}: no file matches");
        paths::create_new(&copy)?;
        tools::run(&tools::words(
            &["tar", "--sparse", "-cPf", &paths::text(&copy), "--"],
            &names,
        ))
        .with_context(|| format!("cannot copy {pattern}"))?;
        log.release_pause(daemon)?;
        log.resume_unless_held(daemon)?;
        std::thread::sleep(age);

        let _turn = lock_host()?;
        daemon.kill()?;
        // Healing removes the copy, which is about to become the only one.
        let (current, archive) = (self.confined_matches()?, paths::suffixed(&copy, ".tar"));
        paths::rename(&copy, &archive)?;
        self.replace(&current, &archive).with_context(|| {
            format!(
                "cannot restore {pattern}; the data is saved in {}",
                archive.display()
            )
        })?;
        paths::remove(&archive)
    }

    fn replace(&self, current: &[PathBuf], archive: &Path) -> Result<()> {
        current.iter().try_for_each(|it| {
            if it.is_dir() {
                paths::empty_folder(it)
            } else {
                paths::remove(it)
            }
        })?;
        tools::run(&["tar", "-xPf", &paths::text(archive)])?;
        self.matches()?
            .iter()
            .try_for_each(|it| paths::sync_tree(it))
    }
}

impl FileDamage {
    fn apply(self, path: &Path) -> Result<String> {
        let file = File::options().read(true).write(true).open(path)?;
        let (size, path) = (file.metadata()?.len(), path.display());
        let description = match self {
            Self::Truncate { bytes } => {
                let left = size.saturating_sub(bytes.into());
                file.set_len(left)?;
                format!("{path} was cut from {size} to {left} bytes")
            }
            Self::Flip { position_per_mille } => {
                let (at, mut old, mut new) =
                    (size * u64::from(position_per_mille) / 1000, [0], [0]);
                file.read_exact_at(&mut old, at)?;
                file.write_all_at(&[old[0] ^ 4], at)?;
                file.read_exact_at(&mut new, at)?;
                ensure!(new[0] == old[0] ^ 4, "it did not change");
                format!("one bit of byte {at} of {size} was flipped in {path}")
            }
        };
        file.sync_data()?;
        Ok(description)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_a_file_that_is_wholly_inside_the_data_is_chosen() {
        let top = tempfile::tempdir().unwrap();
        let data = top.path().join("my data");
        for (name, text) in [
            ("a.wal", "1"),
            ("b.wal", "22"),
            ("c.wal", ""),
            ("shared", "1"),
            ("../outside", "1"),
        ] {
            paths::append(&data.join(name), text).unwrap();
        }
        fs::hard_link(data.join("shared"), top.path().join("backup")).unwrap();
        fs::hard_link(data.join("a.wal"), data.join("twin")).unwrap();
        std::os::unix::fs::symlink("..", data.join("up")).unwrap();
        let choose = |pattern: &str, choice| {
            let files = DamagedFiles {
                daemon: PathBuf::new(),
                pattern: paths::text(&data.join(pattern)),
                data_folders: vec![paths::text(&data)],
            };
            files
                .choose(choice)
                .map_or_else(|error| error.to_string(), |it| paths::name(&it))
        };
        assert_eq!(
            [FileChoice::Largest, FileChoice::Nth(2)].map(|it| choose("*.wal", it)),
            ["b.wal", "a.wal"]
        );
        for (pattern, refusal) in [
            ("shared", "hard link"),
            ("up/out*", "is outside"),
            ("c.*", "all are empty"),
            ("$(id)", "no file"),
        ] {
            assert!(
                choose(pattern, FileChoice::Newest).contains(refusal),
                "{pattern}"
            );
        }
    }
}
