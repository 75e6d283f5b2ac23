//! Finds the secrets in the files that a run has copied, or that other programs have written.
//!
//! Only the process of the run knows the secrets, so no later command can do that.

use std::borrow::Cow;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use ordeal_checker::history::segments;
use ordeal_control::secrets;

use super::RunFolder;
use super::record::Setup;

const CHUNK_BYTES: u64 = 1 << 20;

/// Chunks overlap by this much, so that no secret is split.
const OVERLAP_BYTES: usize = 16 << 10;

fn has_secret(path: &Path, mask: fn(&str) -> Cow<'_, str>) -> io::Result<bool> {
    let (file, mut chunk) = (File::open(path)?, Vec::new());
    while (&file).take(CHUNK_BYTES).read_to_end(&mut chunk)? > 0 {
        if let Cow::Owned(_) = mask(&String::from_utf8_lossy(&chunk)) {
            return Ok(true);
        }
        chunk.drain(..chunk.len().saturating_sub(OVERLAP_BYTES));
    }
    Ok(false)
}

impl RunFolder {
    /// Writes a playbook or a system file without its secrets, which only this user can get back.
    pub fn write_yaml(&self, name: &Path, text: &str) -> Result<()> {
        let file = self.path.join(name);
        let masked = secrets::mask_yaml(text);
        fs::create_dir_all(file.parent().unwrap_or(&self.path))
            .and_then(|()| fs::write(&file, &masked))
            .with_context(|| format!("cannot write {}", file.display()))?;
        if masked != text {
            secrets::originals::keep(&file, text);
        }
        Ok(())
    }

    /// Masks the logs, and lists the other files with a secret in [`Setup::unmasked`].
    pub fn seal(&self) -> Result<()> {
        if !secrets::exist() {
            return Ok(());
        }
        let mut setup: Setup = self.read_json(Setup::FILE)?;
        let mut waiting = ["logs", "systems", segments::FILE]
            .map(PathBuf::from)
            .to_vec();
        while let Some(name) = waiting.pop() {
            let path = self.path.join(&name);
            let failed = || format!("cannot mask the secrets in {}", path.display());
            if path.is_dir() {
                for entry in fs::read_dir(&path).with_context(failed)? {
                    waiting.push(name.join(entry?.file_name()));
                }
            } else if !name.starts_with("logs") {
                if path.is_file() && has_secret(&path, secrets::mask).with_context(failed)? {
                    setup.unmasked.insert(name);
                }
            } else if path.is_file()
                && has_secret(&path, secrets::mask_foreign).with_context(failed)?
            {
                let log = fs::read(&path).with_context(failed)?;
                let log = String::from_utf8_lossy(&log);
                fs::write(&path, &*secrets::mask_foreign(&log)).with_context(failed)?;
            }
        }
        self.write_json(Setup::FILE, &setup)
    }
}
