//! Tells what a run has left in a data folder from what was put there later.
//!
//! When its daemons have stopped, a run lists the files of each data folder. The next claim of the folder deletes that list.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::ledger::{Ledger, modified};
use crate::requests::host::paths;

/// One line for each file and folder inside. Inodes are left out, because not every file system keeps them over a reboot.
fn listing(folder: &Path) -> Result<BTreeSet<String>> {
    let mut lines = BTreeSet::new();
    for (path, file) in paths::walk(folder)?.into_iter().skip(1) {
        let name = path.as_os_str().as_encoded_bytes().escape_ascii();
        if file.is_dir() {
            lines.insert(format!("{name}/"));
        } else {
            lines.insert(format!("{name} {} {:?}", file.len(), modified(&file)));
        }
    }
    Ok(lines)
}

impl Ledger {
    fn leftovers_file(&self, folder: &Path) -> Result<PathBuf> {
        Ok(paths::suffixed(&self.proof_file(folder)?, ".left"))
    }

    pub(super) fn list_leftovers(&self, folder: &Path) -> Result<()> {
        let lines: Vec<String> = listing(folder)?.into_iter().collect();
        paths::replace_lines(&self.leftovers_file(folder)?, 0o600, &lines)
    }

    pub(super) fn forget_leftovers(&self, folder: &Path) -> Result<()> {
        paths::remove(&self.leftovers_file(folder)?)
    }

    /// True if a run has left all that a folder has. None if no run has listed it, as when the last one was killed.
    pub(super) fn has_only_leftovers(&self, folder: &Path) -> Result<Option<bool>> {
        let file = self.leftovers_file(folder)?;
        if !paths::exists(&file) {
            return Ok(None);
        }
        let listed: BTreeSet<String> = paths::lines(&file)?.into_iter().collect();
        Ok(Some(listing(folder)?.is_subset(&listed)))
    }
}
