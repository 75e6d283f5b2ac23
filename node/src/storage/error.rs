//! Errors of the data directory, with advice on what to do about them.

use std::io;
use std::path::{Path, PathBuf};

#[derive(Debug, thiserror::Error)]
pub(crate) enum StorageError {
    #[error("cannot {action} {}", path.display())]
    Io {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error(
        "{} is held by another process; stop it first, or use another data directory",
        path.display()
    )]
    Locked { path: PathBuf },
    #[error(
        "{} belongs to node {found_id} of cluster {found_cluster:?}, not to node {id} of cluster \
         {cluster:?}; each node needs its own data directory",
        path.display()
    )]
    Foreign {
        path: PathBuf,
        found_id: u64,
        found_cluster: String,
        id: u64,
        cluster: String,
    },
    #[error(
        "{} has format version {found}, but this program supports versions up to {supported}; \
         upgrade it",
        path.display()
    )]
    Newer {
        path: PathBuf,
        found: u32,
        supported: u32,
    },
    /// Removing the damaged data would forget votes or entries that the cluster relies on.
    #[error(
        "{} is damaged at offset {offset}: {what}. The damaged data was acknowledged, so it cannot \
         be removed; run `ordeal-node rebuild` on the data directory to rebuild this node from the \
         others",
        path.display()
    )]
    Damaged {
        path: PathBuf,
        offset: u64,
        what: &'static str,
    },
    #[error(
        "{} is missing, although it contained acknowledged data; run `ordeal-node rebuild` on the \
         data directory to rebuild this node from the others",
        path.display()
    )]
    Missing { path: PathBuf },
    #[error("a log record of {len} bytes exceeds the maximum of {max} bytes")]
    TooLarge { len: usize, max: usize },
    #[error("log closed while the disk was full")]
    ClosedWhileFull,
}

impl StorageError {
    pub(crate) fn io(action: &'static str, path: &Path, source: io::Error) -> StorageError {
        StorageError::Io {
            action,
            path: path.to_owned(),
            source,
        }
    }

    pub(crate) fn damaged(path: &Path, offset: u64, what: &'static str) -> StorageError {
        let path = path.to_owned();
        StorageError::Damaged { path, offset, what }
    }

    /// Fails if a file has a newer format than this program can read.
    pub(crate) fn check_version(path: &Path, found: u32, supported: u32) -> Result<(), Self> {
        if found <= supported {
            return Ok(());
        }
        Err(StorageError::Newer {
            path: path.to_owned(),
            found,
            supported,
        })
    }

    /// True if the disk is full, which is temporary.
    pub(crate) fn is_full(&self) -> bool {
        matches!(self, StorageError::Io { source, .. }
            if matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
    }
}
