//! Keeps the agent's program on a host.
//!
//! An agent that was just uploaded deletes its file, so that a command which only looks leaves nothing. It stays on the hosts
//! that Ordeal has deployed to.

use std::fs::{self, File};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result};

use super::host::{self, paths};
use super::{OWN_PROGRAM, PROGRAM_PATH};

static LACKS_FILE: AtomicBool = AtomicBool::new(false);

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
            std::io::copy(&mut File::open(OWN_PROGRAM)?, file)?;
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
