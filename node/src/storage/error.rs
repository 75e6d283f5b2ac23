//! Errors of the data directory, with advice on what to do about them.

use std::io;
use std::path::{Path, PathBuf};

/// The place and the kind of a corruption.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Damage {
    pub(crate) path: PathBuf,
    pub(crate) offset: u64,
    pub(crate) what: &'static str,
}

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
        "{} is damaged at offset {}: {}. The damaged data was acknowledged, so it cannot be \
         removed; run `ordeal-node rebuild` on the data directory to rebuild this node from the \
         others",
        .0.path.display(), .0.offset, .0.what
    )]
    Damaged(Damage),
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
        StorageError::Damaged(Damage {
            path: path.to_owned(),
            offset,
            what,
        })
    }

    /// True if the disk is full, which is temporary.
    pub(crate) fn is_full(&self) -> bool {
        matches!(self, StorageError::Io { source, .. }
            if matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
    }
}
