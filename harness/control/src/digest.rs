//! SHA-256 digests in hexadecimal.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek};
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use ordeal_agent::requests::files;

/// The SHA-256 digest of `bytes`, formatted like the output of `sha256sum`.
pub fn sha256(mut bytes: &[u8]) -> String {
    files::sha256(&mut bytes).expect("reading memory cannot fail")
}

/// Opens a file, and returns its digest. This process reads a large file only once, unless it changes.
pub fn open(path: &Path) -> io::Result<(File, String)> {
    static KNOWN: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
    let (mut file, mut known) = (
        File::open(path)?,
        KNOWN.lock().unwrap_or_else(PoisonError::into_inner),
    );
    let stamp = files::stamp(&file.metadata()?);
    let digest = stamp
        .as_ref()
        .and_then(|it| known.get(it).cloned())
        .map_or_else(|| files::sha256(&mut file), Ok)?;
    known.extend(stamp.map(|it| (it, digest.clone())));
    file.rewind()?;
    Ok((file, digest))
}
