//! The pages that sum up many runs.

use std::path::Path;

use anyhow::{Context, Result};
use ordeal_control::secrets;
use ordeal_store::exit::Exit;

/// The verdict of an experiment, by its exit code.
pub(super) fn verdict(exit: Exit) -> &'static str {
    match exit {
        Exit::Valid => "valid",
        Exit::Invalid => "invalid",
        _ => "unknown",
    }
}

/// Writes a text without its secrets.
pub(super) fn write(path: &Path, text: &str) -> Result<()> {
    // A browser may read the file meanwhile.
    let partial = path.with_extension(format!("{}.new", std::process::id()));
    let written = std::fs::write(&partial, secrets::mask(text).as_bytes())
        .and_then(|()| std::fs::rename(&partial, path));
    ordeal_store::hand_over(path);
    written.with_context(|| format!("cannot write {}", path.display()))
}
