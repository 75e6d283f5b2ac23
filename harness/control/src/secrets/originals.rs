//! The originals of masked playbooks and system files, so that their runs can be repeated.
//!
//! A store gets copied and published, so they are in the user's own state folder. A value from a file or a variable is
//! not even there: it is read again. An original is deleted once its run is gone.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Once;

use serde::{Deserialize, Serialize};
use tracing::warn;

use super::forms;
use super::given::{self, Origin};
use super::known::Known;
use crate::digest::sha256;
use crate::user_state;

#[derive(Debug, Serialize, Deserialize)]
struct Original {
    /// The masked file.
    copy: PathBuf,
    /// The digest of that file. The original does not stand for a copy that somebody has edited.
    copy_digest: String,
    text: Vec<Part>,
    /// The secrets in the text whose names it no longer has.
    substituted: Vec<Vec<Part>>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Part {
    Text(String),
    Given {
        origin: Origin,
        digest: String,
        /// An index into [`forms::quoted`].
        form: usize,
    },
}

/// Takes the values of files and variables out of a text.
fn split(text: &str) -> Vec<Part> {
    let mut values: Vec<(String, Origin)> = given::all().into_iter().collect();
    // One may contain another.
    values.sort_by_key(|(value, _)| std::cmp::Reverse(value.len()));
    split_at(text, &values)
}

fn split_at(text: &str, values: &[(String, Origin)]) -> Vec<Part> {
    for (value, origin) in values {
        for (form, spelling) in forms::quoted(value).iter().enumerate() {
            let Some((before, after)) = text.split_once(spelling) else {
                continue;
            };
            let mut parts = split_at(before, values);
            parts.push(Part::Given {
                origin: origin.clone(),
                digest: sha256(value.as_bytes()),
                form,
            });
            parts.extend(split_at(after, values));
            return parts;
        }
    }
    vec![Part::Text(text.to_owned())]
}

impl Part {
    fn read(&self) -> Result<String, String> {
        match self {
            Self::Text(text) => Ok(text.clone()),
            Self::Given { origin, .. } if !origin.can_be_read_again() => {
                Err(format!("{origin} cannot be read again"))
            }
            Self::Given {
                origin,
                digest,
                form,
            } => {
                let value = origin.read()?;
                let spelling = forms::quoted(&value).into_iter().nth(*form);
                spelling
                    .filter(|_| sha256(value.as_bytes()) == *digest)
                    .ok_or_else(|| format!("{origin} has another value than in the run"))
            }
        }
    }
}

fn join(parts: &[Part]) -> Result<String, String> {
    parts.iter().map(Part::read).collect()
}

fn folder() -> io::Result<PathBuf> {
    let state = user_state::folder();
    let state = state.ok_or_else(|| io::Error::other("neither XDG_STATE_HOME nor HOME is set"))?;
    Ok(state.join("originals"))
}

fn file_of(copy: &Path) -> io::Result<PathBuf> {
    let copy = copy.canonicalize()?;
    Ok(folder()?.join(sha256(copy.as_os_str().as_encoded_bytes())))
}

fn read(file: &Path) -> io::Result<Original> {
    Ok(serde_json::from_slice(&fs::read(file)?)?)
}

/// Keeps the text that the file `copy` had before it was masked. The run does not need it, so a failure is a warning.
pub fn keep(copy: &Path, text: &str) {
    static PRUNING: Once = Once::new();

    // YAML indents the lines of such a value, which could then not be taken out.
    if given::all().keys().any(|value| value.contains('\n')) {
        return;
    }
    if let Err(error) = write(copy, text) {
        warn!(%error, "cannot keep the secrets of the run, so it cannot be replayed");
        return;
    }
    PRUNING.call_once(|| {
        if let Err(error) = prune() {
            warn!(%error, "cannot delete the secrets of runs that are gone");
        }
    });
}

fn write(copy: &Path, text: &str) -> io::Result<()> {
    let substituted = Known::read().substituted().clone();
    let occurring = substituted.iter().filter(|secret| {
        let spellings = forms::quoted(secret);
        spellings.iter().any(|spelling| text.contains(spelling))
    });
    // A password in a given URL would be kept by itself.
    let is_inside_given = |secret: &String| {
        let mut values = given::all().into_keys();
        values.find(|value| value.contains(secret))
    };
    let secrets = occurring.map(|secret| is_inside_given(secret).unwrap_or_else(|| secret.clone()));
    let original = Original {
        copy: copy.canonicalize()?,
        copy_digest: sha256(&fs::read(copy)?),
        text: split(text),
        substituted: secrets.map(|secret| split(&secret)).collect(),
    };

    let folder = folder()?;
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&folder)?;
    // Only its owner can read a temporary file.
    let mut new = tempfile::NamedTempFile::new_in(&folder)?;
    new.write_all(&serde_json::to_vec(&original)?)?;
    new.persist(file_of(copy)?)?;
    Ok(())
}

fn prune() -> io::Result<()> {
    for entry in fs::read_dir(folder()?)? {
        let entry = entry?;
        // Another command is writing it.
        if entry.file_name().as_encoded_bytes().starts_with(b".") {
            continue;
        }
        let pruned = read(&entry.path()).and_then(|original| {
            if original.copy.try_exists()? {
                return Ok(());
            }
            fs::remove_file(entry.path())
        });
        match pruned {
            // Another command has deleted it.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            pruned => pruned?,
        }
    }
    Ok(())
}

/// The text that a file had before it was masked, or why that is unknown. Masks its secrets from now on.
pub fn recall(copy: &Path) -> Result<String, String> {
    let failed = |error: io::Error| match error.kind() {
        ErrorKind::NotFound => "this account has not kept them".to_owned(),
        _ => error.to_string(),
    };
    let original = file_of(copy).and_then(|file| read(&file)).map_err(failed)?;
    if sha256(&fs::read(copy).map_err(failed)?) != original.copy_digest {
        return Err(format!("{} was edited", copy.display()));
    }

    for parts in &original.substituted {
        let secret = join(parts)?;
        for password in super::rule::passwords_in(&secret) {
            Known::change().add_substituted(&password);
        }
        Known::change().add_substituted(&secret);
    }
    join(&original.text)
}
