//! The secret that the nodes of a cluster share.

use crate::diagnostics::warnings::Warnings;
use parking_lot::RwLock;
use ring::hmac;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A shorter secret could be guessed from a recorded handshake.
const LEN_MIN: usize = 16;

#[derive(Debug, thiserror::Error)]
pub(crate) enum SecretError {
    #[error("cannot read it: {0}")]
    Io(#[from] io::Error),
    #[error("other users can read it; run `chmod 600` on it")]
    Exposed,
    #[error("each line must be a secret of at least {LEN_MIN} characters")]
    TooShort,
    #[error("it is empty")]
    Empty,
}

/// The secrets in a file, one per line. The first is used and all are accepted, so that a secret
/// can be replaced while the cluster runs. The file is read again for each connection.
#[derive(Debug)]
pub(crate) struct Secrets {
    file: Option<PathBuf>,
    keys: RwLock<Arc<[hmac::Key]>>,
    warnings: Warnings,
}

impl Secrets {
    /// Without a file the secret is empty, so any node without a secret is accepted.
    pub(crate) fn open(file: Option<&Path>) -> Result<Secrets, SecretError> {
        let keys = match file {
            Some(file) => read(file)?,
            None => [key("")].into(),
        };
        Ok(Secrets {
            file: file.map(Path::to_owned),
            keys: RwLock::new(keys),
            warnings: Warnings::default(),
        })
    }

    /// The current secrets, or the previous ones if the file is invalid.
    pub(super) fn keys(&self) -> Arc<[hmac::Key]> {
        if let Some(file) = &self.file {
            match read(file) {
                Ok(keys) => *self.keys.write() = keys,
                Err(error) => {
                    if let Some(similar) = self.warnings.due("secret") {
                        let file = file.display();
                        tracing::error!(similar, "{file}: {error}; using the previous secret");
                    }
                }
            }
        }
        Arc::clone(&self.keys.read())
    }
}

fn read(file: &Path) -> Result<Arc<[hmac::Key]>, SecretError> {
    if fs::metadata(file)?.permissions().mode() & 0o077 != 0 {
        return Err(SecretError::Exposed);
    }
    let text = fs::read_to_string(file)?;
    let secrets = text.lines().map(str::trim);
    let secrets: Vec<&str> = secrets.filter(|line| !line.is_empty()).collect();
    if secrets.is_empty() {
        return Err(SecretError::Empty);
    }
    if secrets.iter().any(|secret| secret.len() < LEN_MIN) {
        return Err(SecretError::TooShort);
    }
    Ok(secrets.into_iter().map(key).collect())
}

fn key(secret: &str) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes())
}
