//! Values that come from a file or a variable, so that no command line shows them.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

static GIVEN: Mutex<BTreeMap<String, Origin>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Origin {
    File(PathBuf),
    Variable(String),
}

impl Origin {
    /// Reads the two sides of `NAME:file=PATH` or `NAME:env=VARIABLE`. Returns `NAME`, too.
    pub fn of_setting<'n>(name: &'n str, place: &str) -> Option<(&'n str, Self)> {
        match name.rsplit_once(':')? {
            (name, "file") => Some((name, Self::File(place.into()))),
            (name, "env") => Some((name, Self::Variable(place.into()))),
            _ => None,
        }
    }

    /// Reads the value, without the line break at the end of a file, and remembers where it is from.
    pub fn read(&self) -> Result<String, String> {
        let failed = |why: &dyn fmt::Display| format!("cannot read {self}: {why}");
        let (value, origin) = match self {
            Self::File(path) => {
                let path = std::path::absolute(path).map_err(|error| failed(&error))?;
                let text = std::fs::read_to_string(&path).map_err(|error| failed(&error))?;
                let value = text.trim_end_matches(['\n', '\r']).to_owned();
                (value, Self::File(path))
            }
            Self::Variable(name) => {
                // The error about invalid Unicode would quote the value.
                let value = std::env::var_os(name).ok_or_else(|| failed(&"it is not set"))?;
                let value = value
                    .into_string()
                    .map_err(|_| failed(&"it is not UTF-8"))?;
                (value, self.clone())
            }
        };
        // CI sets a secret that a job may not see to nothing.
        if value.is_empty() {
            return Err(failed(&"it is empty"));
        }

        GIVEN.lock().insert(value.clone(), origin);
        Ok(value)
    }

    /// False for a pipe, as in `<(command)`.
    pub(super) fn can_be_read_again(&self) -> bool {
        !matches!(self, Self::File(path) if path.starts_with("/dev") && !path.starts_with("/dev/shm") || path.starts_with("/proc"))
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "the file {}", path.display()),
            Self::Variable(name) => write!(f, "the variable {name}"),
        }
    }
}

/// True if a file or a variable has given this value.
pub(super) fn is_given(value: &str) -> bool {
    GIVEN.lock().contains_key(value)
}

pub(super) fn all() -> BTreeMap<String, Origin> {
    GIVEN.lock().clone()
}
