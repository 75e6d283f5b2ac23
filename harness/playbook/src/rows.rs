//! The key `rows:` of a campaign: finds the files that it collects playbooks and runs from.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use ordeal_yaml::source::{Source, YamlError};

/// The keys that a file of rows may have. Any other would be lost when it is collected.
const KEYS: [&str; 4] = ["name", "about", "playbooks", "runs"];

/// Reads a file of rows.
pub(super) fn read(file: &Path) -> Result<Source, YamlError> {
    let source = Source::read(file)?;
    let keys: BTreeMap<String, ordeal_yaml::Value> = source.parse()?;
    if let Some(key) = keys.keys().find(|key| !KEYS.contains(&key.as_str())) {
        let message = format!(
            "cannot collect `{key}`: a file of rows has only `{}`",
            KEYS.join("`, `")
        );
        return Err(source.error(&[key.as_str().into()], message));
    }
    Ok(source)
}

/// The files that match a path relative to a folder, in the order of their names. A part `*` stands
/// for all entries of a folder but the hidden ones.
pub(super) fn files(folder: &Path, pattern: &str) -> Result<Vec<PathBuf>, String> {
    let mut paths = vec![Path::new(".").join(folder)];
    for part in Path::new(pattern) {
        if part == "*" {
            let folders = paths.iter().filter(|it| it.is_dir()).map(|folder| {
                entries(folder).map_err(|why| format!("cannot list {}: {why}", folder.display()))
            });
            paths = folders.collect::<Result<Vec<_>, _>>()?.concat();
        } else {
            for path in &mut paths {
                path.push(part);
            }
        }
    }
    // A file that cannot be examined stays, so that reading it fails.
    let is_absent = |error: io::Error| {
        use io::ErrorKind::{NotADirectory, NotFound};
        matches!(error.kind(), NotFound | NotADirectory)
    };
    paths.retain(|path| !path.symlink_metadata().is_err_and(is_absent));
    if paths.is_empty() {
        return Err(format!("no file matches `{pattern}`"));
    }
    Ok(paths)
}

fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if !entry.file_name().to_string_lossy().starts_with('.') {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}
