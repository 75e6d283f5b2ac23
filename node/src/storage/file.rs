//! File operations that the log, the snapshots and the identity share.

use super::error::StorageError;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The files with an extension in a directory, sorted by name.
pub(super) fn list_files(dir: &Path, extension: &str) -> Result<Vec<PathBuf>, StorageError> {
    let read = || -> io::Result<Vec<PathBuf>> {
        fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect()
    };
    let mut paths = read().map_err(|e| StorageError::io("list", dir, e))?;
    paths.retain(|path| path.extension().is_some_and(|found| found == extension));
    paths.sort_unstable();
    Ok(paths)
}

/// Opens a file for reading and writing, and keeps its contents if it exists.
pub(super) fn open_or_create(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.read(true).write(true).create(true).truncate(false);
    options.open(path)
}

pub(super) fn file_len(file: &File, path: &Path) -> Result<u64, StorageError> {
    let len = file.metadata().map(|metadata| metadata.len());
    len.map_err(|e| StorageError::io("read the length of", path, e))
}

/// Syncs a directory, so that created, renamed and deleted files survive a crash.
pub(super) fn sync_dir(dir: &Path) -> Result<(), StorageError> {
    let sync = || File::open(dir)?.sync_all();
    sync().map_err(|e| StorageError::io("sync", dir, e))
}
