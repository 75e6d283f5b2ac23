//! Keeps the agent's program on a host.
//!
//! An agent that was just uploaded deletes its file, so that a command which only looks leaves nothing. It stays on the hosts
//! that Ordeal has deployed to.

use std::fs::{self, File};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};

use super::host::{self, paths};
use super::{OWN_PROGRAM, PROGRAM_PATH};

static LACKS_FILE: AtomicBool = AtomicBool::new(false);

/// The modification time of an installed agent. Any write changes it, so no login needs to hash the file.
const MODIFIED: Duration = Duration::from_secs(1_000_000_000);

/// Fills the file that becomes a host's agent.
pub fn copy(program: &mut File, file: &mut File) -> std::io::Result<()> {
    std::io::copy(program, file)?;
    file.set_modified(UNIX_EPOCH + MODIFIED)
}

pub(crate) fn require_unchanged() -> Result<()> {
    ensure!(
        fs::metadata(OWN_PROGRAM)?.modified()? == UNIX_EPOCH + MODIFIED,
        "this file is not as Ordeal has installed it"
    );
    Ok(())
}

pub(super) fn begin_without_file(upload: &str) -> Result<()> {
    fs::remove_file(upload).with_context(|| format!("cannot delete {upload}"))?;
    LACKS_FILE.store(true, Ordering::Relaxed);
    if host::lasting("footprint").exists() || host::is_lab() {
        install_if_possible();
    }
    Ok(())
}

/// On a full disk, the next connection uploads the agent again.
pub(super) fn install_if_possible() {
    let _ = install();
}

pub(super) fn install() -> Result<()> {
    if LACKS_FILE.load(Ordering::Relaxed) {
        paths::replace_with(Path::new(PROGRAM_PATH), 0o755, &mut |file| {
            copy(&mut File::open(OWN_PROGRAM)?, file)?;
            // The nodes of a lab never boot.
            if host::is_lab() {
                Ok(())
            } else {
                file.sync_all()
            }
        })?;
        LACKS_FILE.store(false, Ordering::Relaxed);
    }
    Ok(())
}
