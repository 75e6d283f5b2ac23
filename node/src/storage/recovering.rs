//! Marks a data directory while `ordeal-node recover` changes it. Until the command has finished,
//! groups and snapshots of two histories lie side by side.

use super::error::StorageError;
use super::file::sync_dir;
use std::fs::{self, File};
use std::path::Path;

pub(super) const MARK: &str = "recovering";

pub(crate) fn is_recovering(dir: &Path) -> Result<bool, StorageError> {
    let mark = dir.join(MARK);
    mark.try_exists()
        .map_err(|e| StorageError::io("read", &mark, e))
}

pub(crate) fn begin_recovery(dir: &Path) -> Result<(), StorageError> {
    let mark = dir.join(MARK);
    File::create(&mark).map_err(|e| StorageError::io("create", &mark, e))?;
    sync_dir(dir)
}

pub(crate) fn finish_recovery(dir: &Path) -> Result<(), StorageError> {
    let mark = dir.join(MARK);
    fs::remove_file(&mark).map_err(|e| StorageError::io("remove", &mark, e))?;
    sync_dir(dir)
}
