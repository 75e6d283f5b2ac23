//! Sets the contents of a data directory aside, so that the node can be rebuilt from the others.

use super::error::StorageError;
use super::file::sync_dir;
use super::identity::DirectoryLock;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// An empty file that marks a directory whose data was set aside, until the node is readmitted.
const MARK: &str = "rebuilding";

/// True if the data was set aside.
pub(super) fn is_marked(dir: &Path) -> bool {
    dir.join(MARK).exists()
}

/// Removes the mark. Otherwise this directory could readmit itself after it was replaced.
pub(crate) fn finish_rebuilding(dir: &Path) -> Result<(), StorageError> {
    let mark = dir.join(MARK);
    fs::remove_file(&mark).map_err(|e| StorageError::io("remove", &mark, e))?;
    sync_dir(dir)
}

/// Moves everything into a subfolder, and returns its path. Can be repeated if it was interrupted.
pub(crate) fn set_aside(dir: &Path) -> Result<PathBuf, StorageError> {
    let _lock = DirectoryLock::acquire(dir)?;
    let mark = dir.join(MARK);
    File::create(&mark).map_err(|e| StorageError::io("create", &mark, e))?;
    sync_dir(dir)?;
    let free = |number: &u32| !dir.join(format!("old-{number}")).exists();
    let number = (1..=u32::MAX).find(free).expect("a free number");
    let old = dir.join(format!("old-{number}"));
    fs::create_dir(&old).map_err(|e| StorageError::io("create", &old, e))?;
    for name in [
        "log",
        "snapshots",
        super::floors::FILE,
        super::recovering::MARK,
        "identity.json",
    ] {
        let path = dir.join(name);
        if path.exists() {
            fs::rename(&path, old.join(name)).map_err(|e| StorageError::io("move", &path, e))?;
        }
    }
    sync_dir(dir)?;
    Ok(old)
}
