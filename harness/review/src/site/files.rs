//! The files of a store that are served as they are: logs, and the pages of hunts whose values are missing.

use std::fs;
use std::path::Path;

use ordeal_store::{hunts, sweeps};

/// A store can come from elsewhere, so its files may run no script and load nothing.
pub(super) const POLICY: &str = "sandbox; default-src 'none'; style-src 'unsafe-inline'";

/// The pages of the hunts and sweeps, by their paths in the store.
pub(super) fn searches(store: &Path) -> Vec<String> {
    let sweeps = sweeps::folders(store)
        .filter_map(|it| Some(format!("{}/report.html", it.file_name()?.to_str()?)));
    hunts::pages(store).chain(sweeps).collect()
}

fn is_plain(file: &Path) -> bool {
    file.symlink_metadata().is_ok_and(|it| it.is_file())
}

/// None for a link, which could lead out of the store.
pub(super) fn read(file: &Path) -> Option<String> {
    let bytes = is_plain(file).then(|| fs::read(file))?.ok()?;
    Some(String::from_utf8_lossy(&bytes).into())
}
