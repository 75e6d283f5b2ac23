//! The identity of a data directory, and the lock that reserves it for one process.

use super::error::StorageError;
use super::file::{open_or_create, sync_dir};
use crate::lineage::Lineage;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Version of the directory's layout. Version 1 had neither a lineage nor a checksum.
const DIRECTORY_VERSION: u32 = 2;

/// The owner of a data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) cluster: String,
    pub(crate) node: u64,
    /// A random number. A node that returns with another incarnation has lost its disk, and with it
    /// its votes.
    pub(crate) incarnation: u64,
    /// `None` until the node has data.
    #[serde(default)]
    pub(crate) lineage: Option<Lineage>,
}

#[derive(Serialize, Deserialize)]
struct Versioned {
    version: u32,
    #[serde(flatten)]
    identity: Identity,
    /// CRC32C of the identity. Missing in version 1.
    #[serde(default)]
    checksum: u32,
}

pub(super) fn path(dir: &Path) -> PathBuf {
    dir.join("identity.json")
}

impl Identity {
    /// Returns `None` if the directory is new.
    pub(crate) fn read(dir: &Path) -> Result<Option<Identity>, StorageError> {
        #[derive(Deserialize)]
        struct Version {
            version: u32,
        }
        let path = path(dir);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(StorageError::io("read", &path, e)),
        };
        let invalid = |_| StorageError::damaged(&path, 0, "not an identity");
        let Version { version } = serde_json::from_slice(&text).map_err(invalid)?;
        StorageError::check_version(&path, version, DIRECTORY_VERSION)?;
        let Versioned {
            mut identity,
            checksum,
            ..
        } = serde_json::from_slice(&text).map_err(invalid)?;
        if version == 1 {
            identity.lineage = Some(Lineage::FIRST);
        } else if checksum != identity.checksum() {
            return Err(StorageError::damaged(&path, 0, "wrong checksum"));
        }
        Ok(Some(identity))
    }

    /// Checks that the directory belongs to this node, or claims a new one. Upgrades a directory of
    /// an older version.
    pub(crate) fn claim(dir: &Path, cluster: &str, node: u64) -> Result<Identity, StorageError> {
        let identity = match Identity::read(dir)? {
            Some(found) if found.cluster == cluster && found.node == node => found,
            Some(found) => {
                return Err(StorageError::Foreign {
                    path: path(dir),
                    found_id: found.node,
                    found_cluster: found.cluster,
                    id: node,
                    cluster: cluster.into(),
                });
            }
            None => Identity {
                cluster: cluster.into(),
                node,
                incarnation: rand::random(),
                lineage: None,
            },
        };
        identity.write(dir)?;
        Ok(identity)
    }

    /// The contents of its file.
    pub(super) fn encode(&self) -> Vec<u8> {
        let versioned = Versioned {
            version: DIRECTORY_VERSION,
            identity: self.clone(),
            checksum: self.checksum(),
        };
        serde_json::to_vec_pretty(&versioned).expect("an identity has a JSON form")
    }

    /// Replaces the identity in a data directory.
    pub(crate) fn write(&self, dir: &Path) -> Result<(), StorageError> {
        let text = self.encode();
        let path = path(dir);
        if fs::read(&path).is_ok_and(|existing| existing == text) {
            return Ok(());
        }
        replace(&path, &text)
    }

    fn checksum(&self) -> u32 {
        crc32c::crc32c(&serde_json::to_vec(self).expect("an identity has a JSON form"))
    }
}

/// The file with the number of groups.
pub(super) const GROUPS: &str = "groups";

/// Returns the number of groups that a directory's keys are spread over. Records `groups` if the
/// directory is new, or has no such record.
pub(crate) fn claim_groups(dir: &Path, groups: u32, is_new: bool) -> Result<u32, StorageError> {
    let path = dir.join(GROUPS);
    let recorded = fs::read_to_string(&path).ok().filter(|_| !is_new);
    match recorded.and_then(|text| text.parse().ok()) {
        Some(recorded) => Ok(recorded),
        None => replace(&path, groups.to_string().as_bytes()).map(|()| groups),
    }
}

/// The file with the lineage that the cluster is about to take.
const NEXT_LINEAGE: &str = "next-lineage";

pub(crate) fn read_next_lineage(dir: &Path) -> Option<Lineage> {
    fs::read_to_string(dir.join(NEXT_LINEAGE))
        .ok()?
        .parse()
        .ok()
}

/// `None` removes the file.
pub(crate) fn write_next_lineage(dir: &Path, next: Option<Lineage>) -> Result<(), StorageError> {
    let path = dir.join(NEXT_LINEAGE);
    match next {
        Some(next) => replace(&path, next.to_string().as_bytes()),
        None if path.exists() => {
            fs::remove_file(&path).map_err(|e| StorageError::io("remove", &path, e))
        }
        None => Ok(()),
    }
}

/// Replaces a file atomically: after a crash, either the old or the new contents are there.
pub(super) fn replace(path: &Path, bytes: &[u8]) -> Result<(), StorageError> {
    let temporary = path.with_extension("new");
    let write = || -> io::Result<()> {
        let mut file = File::create(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    };
    write().map_err(|e| StorageError::io("write", path, e))?;
    sync_dir(path.parent().expect("a file has a directory"))
}

/// Keeps other processes out of a data directory until it is dropped.
#[derive(Debug)]
pub(crate) struct DirectoryLock {
    _file: File,
}

impl DirectoryLock {
    pub(crate) fn acquire(dir: &Path) -> Result<DirectoryLock, StorageError> {
        let path = dir.join("lock");
        let file = open_or_create(&path).map_err(|e| StorageError::io("open", &path, e))?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(DirectoryLock { _file: file }),
            Err(rustix::io::Errno::WOULDBLOCK) => Err(StorageError::Locked { path }),
            Err(e) => Err(StorageError::io("lock", &path, e.into())),
        }
    }
}
