//! The format version of `run.json` and `results.json`.

use std::path::{Path, PathBuf};

use serde::Deserialize;

/// The version that this program writes. It changes when older programs would misread a run.
/// Added fields do not change it. Runs without the field `format` are of version 1 or 2.
pub const FORMAT: u32 = 2;

/// The files of a run that carry the version.
const FILES: [&str; 2] = ["run.json", "results.json"];

/// A run that a later release has stored.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot open {}: it has format {format}, and this version of ordeal reads formats up to \
     {FORMAT}; install a newer version",
    file.display()
)]
pub struct NewerFormat {
    file: PathBuf,
    format: u64,
}

/// The default of the field `format`.
pub(crate) fn unnumbered() -> u32 {
    2
}

/// Fails if `text` is that of a file in a newer format. Other problems are left to its reader.
pub(super) fn check_text(file: &Path, text: &[u8]) -> Result<(), NewerFormat> {
    #[derive(Deserialize)]
    struct Header {
        format: u64,
    }
    if !FILES.iter().any(|name| file.ends_with(name)) {
        return Ok(());
    }
    match serde_json::from_slice(text) {
        Ok(Header { format }) if format > FORMAT.into() => Err(NewerFormat {
            file: file.to_owned(),
            format,
        }),
        _ => Ok(()),
    }
}

/// Fails if a file of this run has a newer format.
pub fn check(run: &Path) -> Result<(), NewerFormat> {
    FILES.iter().try_for_each(|name| {
        let file = run.join(name);
        check_text(&file, &std::fs::read(&file).unwrap_or_default())
    })
}
