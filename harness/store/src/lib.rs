//! The store keeps a folder for each run: `store/<YYYYMMDDTHHMMSS>-<playbook>`.
//!
//! This crate is internal to `ordeal`: any release may change its API.

#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the output is closed"
)]

pub mod checking;
mod commit;
pub mod exit;
pub mod hunts;
pub mod logs;
pub mod record;
mod secrecy;
pub mod sweeps;
pub mod verdict;
pub mod version;

use std::collections::HashMap;
use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, Result, bail};
pub use commit::{commit, set_commit};
use ordeal_checker::history::segments;
use ordeal_control::digest::sha256;
pub use ordeal_control::secrets::MASK;
use ordeal_control::{journal, secrets};
use rustix::fs::Mode;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The folder for files that several runs have in common. The runs have hard links to them.
const SHARED: &str = ".files";

/// The folder of a run.
#[derive(Debug, Clone)]
pub struct RunFolder {
    path: PathBuf,
    /// Locked while the run is in progress, and released however the process ends.
    _lock: Option<Arc<File>>,
}

impl RunFolder {
    /// Creates a folder for a new run.
    pub fn create(store: &Path, playbook: &str) -> Result<RunFolder> {
        fs::create_dir_all(store)
            .with_context(|| format!("cannot create the store {}", store.display()))?;
        keep_private();
        remove_unshared(&store.join(SHARED));
        let mut stamp = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
        stamp.retain(|c| c.is_ascii_digit() || c == 'T');
        for attempt in 1..100 {
            let name = match attempt {
                1 => format!("{stamp}-{playbook}"),
                _ => format!("{stamp}-{playbook}.{attempt}"),
            };
            let path = store.join(&name);
            match fs::create_dir(&path) {
                Ok(()) => {
                    let lock = File::open(&path).and_then(|folder| {
                        folder.lock()?;
                        Ok(Arc::new(folder))
                    });
                    // Not every file system has locks.
                    return Ok(RunFolder {
                        path,
                        _lock: lock.ok(),
                    });
                }
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                Err(error) => {
                    return Err(error).with_context(|| format!("cannot create {}", path.display()));
                }
            }
        }
        bail!(
            "cannot create a folder in {}: too many runs of {playbook} started in this second",
            store.display()
        )
    }

    /// Points the link `latest` at the run.
    pub fn make_latest(&self) -> Result<()> {
        let latest = self.path.with_file_name("latest");
        let new = latest.with_file_name(format!(".latest.{}", self.name()));
        std::os::unix::fs::symlink(self.name(), &new)
            .and_then(|()| fs::rename(&new, &latest))
            .with_context(|| format!("cannot update the link {}", latest.display()))
    }

    /// Opens a run by its path, its name, a unique part of its name, or `latest`.
    /// Refuses a run that a newer version has stored.
    pub fn open(store: &Path, name: &str) -> Result<RunFolder> {
        let run = Self::locate(store, name)?;
        version::check(&run.path)?;
        Ok(run)
    }

    fn locate(store: &Path, name: &str) -> Result<RunFolder> {
        if name.is_empty() {
            bail!("the name of the run is empty; run `ordeal runs` for a list");
        }
        for path in [store.join(name), PathBuf::from(name)] {
            if path.join("run.json").is_file() || segments::exists(&path) {
                let path = path.canonicalize()?;
                return Ok(RunFolder { path, _lock: None });
            }
        }
        let mut matching = sweeps::all_runs(store)?;
        matching.retain(|(own, _)| own.contains(name));
        // The many runs of a sweep must not make the name of another run ambiguous.
        if matching.iter().any(|(own, run)| *own == run.name()) {
            matching.retain(|(own, run)| *own == run.name());
        }
        match matching.len() {
            1 => Ok(matching.remove(0).1),
            0 => bail!(
                "no run in {} matches {name}; run `ordeal runs` for a list",
                store.display()
            ),
            many => bail!(
                "{many} runs in {} match {name}; use a longer part of the name",
                store.display()
            ),
        }
    }

    /// Deletes a run of the store, by its full name or `latest`. Never follows another link, and
    /// never leaves the store.
    pub fn delete(store: &Path, name: &str) -> Result<String> {
        let name = match name {
            "latest" => fs::read_link(store.join(name))
                .ok()
                .and_then(|target| target.to_str().map(str::to_owned))
                .unwrap_or_else(|| name.to_owned()),
            _ => name.trim_end_matches('/').to_owned(),
        };
        let Some(run) = find(store, &name) else {
            if sweeps::find_run(store, &name).is_some() {
                bail!("cannot delete {name}: its sweep needs it; delete the sweep's whole folder");
            }
            bail!(
                "no run in {} is called {name:?}; run `ordeal runs` for a list of full names",
                store.display()
            );
        };
        if is_running(&run.path) {
            bail!("cannot delete {name}: it is still running; stop it with Ctrl-C first");
        }
        fs::remove_dir_all(&run.path)
            .with_context(|| format!("cannot delete {}", run.path.display()))?;
        Ok(name)
    }

    pub fn name(&self) -> String {
        self.path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of a file in the folder.
    pub fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Writes a file atomically, with all secrets masked.
    pub fn write(&self, name: &str, content: &str) -> Result<()> {
        let file = self.file(name);
        let temporary = self.file(&format!(".{name}.new"));
        fs::write(&temporary, secrets::mask(content).as_bytes())
            .and_then(|()| fs::rename(&temporary, &file))
            .with_context(|| format!("cannot write {}", file.display()))
    }

    /// Copies a file into the folder. Runs of one store share the disk space of equal files.
    pub fn keep(&self, name: &Path, original: &Path) -> Result<()> {
        let file = self.path.join(name);
        // An existing file may be a hard link to the original. Copying onto it would empty both.
        if file.exists() {
            return Ok(());
        }
        let what = || format!("cannot copy {} into the run's folder", original.display());
        let digest = sha256(&fs::read(original).with_context(what)?);
        let shared = self.path.with_file_name(SHARED);
        for folder in [file.parent().unwrap_or(&self.path), &shared] {
            fs::create_dir_all(folder).with_context(what)?;
        }
        copy_shared(original, &file, &shared.join(digest)).with_context(what)
    }

    pub fn write_json(&self, name: &str, content: &impl Serialize) -> Result<()> {
        let mut text = serde_json::to_string_pretty(content)?;
        text.push('\n');
        self.write(name, &text)
    }

    /// Makes the run readable for the user who called `sudo`, if any.
    pub fn hand_over(&self) {
        hand_over(&self.path);
    }

    pub fn read_json<T: DeserializeOwned>(&self, name: &str) -> Result<T> {
        read_json(&self.file(name))
    }

    /// None for a run that has not ended.
    pub fn results(&self) -> Result<Option<verdict::Results>> {
        let file = self.file("results.json");
        file.try_exists()?.then(|| read_json(&file)).transpose()
    }
}

pub fn read_json<T: DeserializeOwned>(file: &Path) -> Result<T> {
    let text = fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    version::check_text(file, &text)?;
    serde_json::from_slice(&text).with_context(|| format!("cannot parse {}", file.display()))
}

/// True if a secret was taken out of a stored file.
pub fn is_masked(file: &Path) -> bool {
    fs::read_to_string(file).is_ok_and(|it| it.contains(MASK))
}

/// True if a run has no results yet, and the process that records it is alive.
pub fn is_running(run: &Path) -> bool {
    let is_locked = || {
        let lock = File::open(run).map(|folder| folder.try_lock_shared());
        matches!(lock, Ok(Err(TryLockError::WouldBlock)))
    };
    !run.join("results.json").exists() && is_locked()
}

/// From now on, only the owner can read what this process stores: runs contain logs and parameters
/// of the tested system.
pub fn keep_private() {
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
}

/// Gives a file or a folder to the user who called `sudo`, if any.
pub fn hand_over(path: &Path) {
    let [user, group] = ["SUDO_UID", "SUDO_GID"].map(std::env::var);
    if let (Ok(user), Ok(group)) = (user, group) {
        let mut chown = Command::new("chown");
        chown.args(["-R", "--", &format!("{user}:{group}")]);
        // If this fails, the user can still read it with `sudo`.
        let _ = chown.arg(path).status();
    }
}

/// Removes shared files whose runs have all been deleted.
fn remove_unshared(shared: &Path) {
    for entry in fs::read_dir(shared).into_iter().flatten().flatten() {
        if entry.metadata().is_ok_and(|it| it.nlink() == 1) {
            // Another run may have removed it.
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// The run with this full name. Never follows a link to a folder, and never leaves the store.
pub fn find(store: &Path, name: &str) -> Option<RunFolder> {
    let path = store.join(name);
    let is_plain = !name.is_empty() && !name.starts_with('.') && !name.contains('/');
    let is_run = is_plain && !path.is_symlink() && path.join("run.json").is_file();
    is_run.then_some(RunFolder { path, _lock: None })
}

/// Lists the runs of a store, oldest first.
pub fn list(store: &Path) -> Result<Vec<RunFolder>> {
    let entries = match fs::read_dir(store) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.with_context(|| format!("cannot read {}", store.display()))?,
    };
    let mut runs = Vec::new();
    for entry in entries {
        let entry = entry?;
        // Hidden folders are copies in progress.
        let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        if !is_hidden && entry.file_type()?.is_dir() && entry.path().join("run.json").is_file() {
            let path = entry.path();
            runs.push(RunFolder { path, _lock: None });
        }
    }
    runs.sort_by_cached_key(RunFolder::name);
    Ok(runs)
}

/// Copies the runs and sweeps of another store that are not in this one. Returns the number of runs.
///
/// Runs of two shards that started in the same second have the same name. The copy then gets a new
/// one.
pub fn merge(store: &Path, other: &Path) -> Result<usize> {
    if !other.is_dir() {
        bail!("there is no store at {}", other.display());
    }
    let merged = merge_runs(store, other)? + sweeps::merge(store, other)?;
    for page in hunts::pages(other).filter(|it| !store.join(it).exists()) {
        fs::copy(other.join(&page), store.join(&page))?;
    }
    Ok(merged)
}

fn merge_runs(store: &Path, other: &Path) -> Result<usize> {
    fs::create_dir_all(store)?;
    keep_private();
    let mut merged = 0;
    let mut digests = HashMap::new();
    for run in list(other)? {
        if is_running(run.path()) {
            continue;
        }
        let record = fs::read(run.file("run.json"))?;
        let Some(name) = free_name(store, &run.name(), &record) else {
            continue;
        };
        // Under a temporary name, so that an interrupted copy is not mistaken for a run.
        let temporary = store.join(format!(".{name}.new"));
        let _ = fs::remove_dir_all(&temporary);
        copy(run.path(), &temporary, &store.join(SHARED), &mut digests)
            .and_then(|()| fs::rename(&temporary, store.join(name)))
            .with_context(|| format!("cannot copy {}", run.path().display()))?;
        merged += 1;
    }
    Ok(merged)
}

/// A free name for a run, or None if the run is in the store already.
fn free_name(store: &Path, name: &str, record: &[u8]) -> Option<String> {
    let names = (2..).map(|number| format!("{name}.{number}"));
    for name in std::iter::once(name.to_owned()).chain(names) {
        match fs::read(store.join(&name).join("run.json")) {
            Ok(here) if here == record => return None,
            Ok(_) => {}
            Err(_) if store.join(&name).exists() => {}
            Err(_) => return Some(name),
        }
    }
    unreachable!("there is always a free number")
}

/// Files that runs share stay shared. `digests` has those that were seen before, by inode.
fn copy(
    from: &Path,
    to: &Path,
    shared: &Path,
    digests: &mut HashMap<u64, String>,
) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        // `ordeal heal` runs the commands in a journal, and the other store may be untrusted.
        if entry.file_name() == journal::FILE {
            continue;
        }
        let target = to.join(entry.file_name());
        let metadata = entry.metadata()?;
        let kind = metadata.file_type();
        if kind.is_dir() {
            copy(&entry.path(), &target, shared, digests)?;
        } else if kind.is_file() && metadata.nlink() > 1 {
            let digest = digests.entry(metadata.ino()).or_default();
            if digest.is_empty() {
                *digest = sha256(&fs::read(entry.path())?);
                fs::create_dir_all(shared)?;
            }
            copy_shared(&entry.path(), &target, &shared.join(digest))?;
        } else if kind.is_file() {
            // Links are left out: they may lead to any file of this machine.
            fs::copy(entry.path(), &target)?;
        }
    }
    Ok(())
}

/// Links `to` to the shared copy of a file, which is created if it does not exist.
fn copy_shared(from: &Path, to: &Path, shared: &Path) -> std::io::Result<()> {
    if fs::hard_link(shared, to).is_err() {
        fs::copy(from, to)?;
        // Not every file system has hard links.
        let _ = fs::hard_link(to, shared);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merging_copies_every_run_once_even_if_names_collide() {
        let stores: Vec<_> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
        for (number, store) in stores[1..].iter().enumerate() {
            let run = RunFolder::create(store.path(), "same").unwrap();
            let here = store.path().join("20261122T000000-same");
            fs::rename(run.path(), &here).unwrap();
            fs::write(here.join("run.json"), number.to_string()).unwrap();
            fs::write(here.join(journal::FILE), "").unwrap();
        }
        let all = stores[0].path();
        let merged = |from: usize| merge(all, stores[from].path()).unwrap();
        assert_eq!((merged(1), merged(2)), (1, 1));
        assert_eq!((merged(1), merged(2)), (0, 0), "they are here already");
        assert_eq!(list(all).unwrap().len(), 2);
        assert!(!list(all).unwrap()[0].file(journal::FILE).exists());
        assert!(merge(all, Path::new("/nowhere")).is_err());
    }

    #[test]
    fn only_finished_runs_of_the_store_can_be_deleted() {
        let top = tempfile::tempdir().unwrap();
        let (store, other) = (top.path().join("store"), top.path().join("other"));
        let [run, outside] = [&store, &other].map(|store| {
            let run = RunFolder::create(store, "quick").unwrap();
            run.write_json("run.json", &1).unwrap();
            run.make_latest().unwrap();
            run
        });
        std::os::unix::fs::symlink(outside.path(), store.join("link")).unwrap();
        let outside_path = outside.path().to_str().unwrap();
        let relative = format!("../other/{}", outside.name());
        let error = |name: &str| RunFolder::delete(&store, name).unwrap_err().to_string();
        for name in ["", ".", "..", "link", "quick", &relative, outside_path] {
            assert!(error(name).starts_with("no run in"), "{name:?}");
        }
        assert!(RunFolder::open(&store, "").is_err());
        assert!(run.path().exists() && outside.path().exists());
        assert!(error("latest").contains("still running"));
        run.write_json("results.json", &1).unwrap();
        assert_eq!(RunFolder::delete(&store, "latest").unwrap(), run.name());
        assert!(!run.path().exists() && outside.path().exists());
    }

    #[test]
    fn the_files_of_a_run_contain_no_secrets() {
        let store = tempfile::tempdir().unwrap();
        let run = RunFolder::create(store.path(), "quick").unwrap();
        secrets::add("a password");
        let record = serde_json::json!({"parameters": {"password": "a password"}});
        run.write_json("run.json", &record).unwrap();
        let stored: serde_json::Value = run.read_json("run.json").unwrap();
        assert_eq!(stored["parameters"]["password"], secrets::MASK);
    }

    #[test]
    fn only_the_owner_can_read_a_run() {
        use std::os::unix::fs::PermissionsExt as _;
        let store = tempfile::tempdir().unwrap();
        let run = RunFolder::create(store.path(), "quick").unwrap();
        run.write_json("run.json", &1).unwrap();
        fs::File::create(run.file("history.jsonl")).unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(run.path()), 0o700);
        assert_eq!(mode(&run.file("run.json")), 0o600);
        assert_eq!(mode(&run.file("history.jsonl")), 0o600);
    }

    #[test]
    fn runs_share_equal_files_until_the_last_run_is_deleted() {
        let store = tempfile::tempdir().unwrap();
        let original = store.path().join("server");
        fs::write(&original, "binary").unwrap();
        let run = || RunFolder::create(store.path(), "quick").unwrap();
        let runs = [run(), run()];
        let name = Path::new("systems/server");
        for run in &runs {
            run.keep(name, &original).unwrap();
            run.keep(name, &runs[0].path().join(name)).unwrap();
            assert_eq!(fs::read_to_string(run.path().join(name)).unwrap(), "binary");
        }
        let links = |run: &RunFolder| fs::metadata(run.path().join(name)).unwrap().nlink();
        assert_eq!(links(&runs[0]), 3, "two runs and the shared file");
        for run in runs {
            fs::remove_dir_all(run.path()).unwrap();
        }
        run();
        let shared = fs::read_dir(store.path().join(SHARED)).unwrap();
        assert_eq!(shared.count(), 0);
    }

    #[test]
    fn runs_of_the_same_second_get_separate_folders() {
        let store = tempfile::tempdir().unwrap();
        let first = RunFolder::create(store.path(), "quick").unwrap();
        let second = RunFolder::create(store.path(), "quick").unwrap();
        assert_ne!(first.path(), second.path());
        second.make_latest().unwrap();
        second.write_json("run.json", &1).unwrap();
        let latest = RunFolder::open(store.path(), "latest").unwrap();
        assert_eq!(latest.name(), second.name());
        assert_eq!(list(store.path()).unwrap().len(), 1);
        assert!(RunFolder::open(store.path(), "quicker").is_err());
    }
}
