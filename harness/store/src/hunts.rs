//! The pages of the hunts in a store, and whether a hunt is running.

use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// The file names of the hunts' pages. A link could lead out of the store, and is left out.
pub fn pages(store: &Path) -> impl Iterator<Item = String> {
    let entries = fs::read_dir(store).into_iter().flatten().flatten();
    entries
        .filter(|it| it.file_type().is_ok_and(|it| it.is_file()))
        .filter(|it| it.path().extension().is_some_and(|it| it == "html"))
        .filter_map(|it| it.file_name().into_string().ok())
        .filter(|it| it.starts_with("hunt-"))
}

fn lock_file(page: &Path) -> PathBuf {
    let name = page.file_stem().unwrap_or_default().display();
    page.with_file_name(format!(".{name}.lock"))
}

/// The hunt with this page counts as running until the result is dropped, however the process ends. Its shards share the lock.
pub fn announce(page: &Path) -> Result<File> {
    let path = lock_file(page);
    let what = || format!("cannot lock {}", path.display());
    let mut options = File::options();
    let file = options.create(true).read(true).append(true).open(&path);
    let file = file.with_context(what)?;
    super::hand_over(&path);
    match file.lock_shared() {
        // Not every file system has locks.
        Err(error) if error.kind() == ErrorKind::Unsupported => {}
        locked => locked.with_context(what)?,
    }
    Ok(file)
}

pub fn is_running(page: &Path) -> bool {
    let lock = File::open(lock_file(page)).map(|file| file.try_lock());
    matches!(lock, Ok(Err(TryLockError::WouldBlock)))
}
