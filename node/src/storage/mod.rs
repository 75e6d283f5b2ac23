//! The data directory of a node: one log for all groups, and snapshots.
//!
//! ```text
//! DIR/identity.json             cluster, node, incarnation and lineage
//! DIR/next-lineage              present while the members agree on a lineage
//! DIR/floors                    what was committed before the node joined
//! DIR/groups                    the number of groups
//! DIR/rebuilding                present if the data was set aside, in DIR/old-NUMBER
//! DIR/recovering                present until `ordeal-node recover` has finished
//! DIR/backup-of                 in a backup: the identity of the node that it was taken from
//! DIR/lock                      locked by the process that uses the directory
//! DIR/log/SEQUENCE.wal          log segments; SEQUENCE.spare are kept to be overwritten
//! DIR/log/synced                how far the log was synced
//! DIR/snapshots/GROUP-INDEX-TERM.snap
//! ```
//!
//! All data is checksummed. After a crash, incomplete writes are removed, since they were never
//! acknowledged. If acknowledged data cannot be read any more, the node refuses to start.

mod backup;
mod error;
mod file;
mod floors;
mod identity;
mod inspect;
mod rebuilding;
mod recovering;
mod snapshot;
mod wal;

#[cfg(test)]
mod tests;

pub(crate) use backup::{BackupLayout, is_backup};
pub(crate) use floors::{Commits, Floors};
pub(crate) use identity::{
    DirectoryLock, Identity, claim_groups, read_next_lineage, write_next_lineage,
};
pub(crate) use inspect::{Inspection, inspect, log_end};
pub(crate) use rebuilding::{finish_rebuilding, set_aside};
pub(crate) use recovering::{begin_recovery, finish_recovery, is_recovering};
pub(crate) use snapshot::{IncomingSnapshot, Snapshots};
pub(crate) use wal::disk::{Disk, IgnoreSyncErrors, RealDisk, SkipSync};
pub(crate) use wal::{Append, Wal, WalOptions};

use crate::encoding::GroupId;
use error::StorageError;
use raft::Restored;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use wal::recovery::{self, RecoveryReport};
use wal::segment;

/// An open data directory.
#[derive(Debug)]
pub(crate) struct Storage {
    pub(crate) identity: Identity,
    /// The node's data was set aside, so that it is rebuilt from the others.
    pub(crate) is_rebuilding: bool,
    pub(crate) floors: Floors,
    pub(crate) wal: Wal,
    pub(crate) snapshots: Snapshots,
    /// Contents of the log, for the groups that have written to it.
    pub(crate) restored: BTreeMap<GroupId, Restored>,
    pub(crate) report: RecoveryReport,
    pub(crate) lock: DirectoryLock,
}

impl Storage {
    /// For the bug `partial-snapshot-fatal`.
    pub(crate) fn has_partial_snapshot(dir: &Path) -> bool {
        let has = |kind| file::list_files(&snapshots_dir(dir), kind).is_ok_and(|it| !it.is_empty());
        // Its own, or one that it was receiving.
        has("new") || has("part")
    }

    /// Opens or creates a data directory: recovers the log and starts its thread.
    pub(crate) fn open(
        dir: &Path,
        cluster: &str,
        node: u64,
        options: WalOptions,
    ) -> Result<Storage, StorageError> {
        let log_dir = log_dir(dir);
        fs::create_dir_all(&log_dir).map_err(|e| StorageError::io("create", &log_dir, e))?;
        let lock = DirectoryLock::acquire(dir)?;
        let mut identity = Identity::claim(dir, cluster, node)?;
        if identity.lineage.is_some() && segment::list(&log_dir)?.0.is_empty() {
            // The votes were lost with the log, so the peers must treat this as a new disk.
            identity.incarnation = rand::random();
            identity.write(dir)?;
        }
        let floors = Floors::read(dir)?;
        let snapshots = Snapshots::open(&snapshots_dir(dir))?;
        file::sync_dir(dir)?;
        let recovered = recovery::recover(&log_dir, |_, _, _| {})?;
        snapshots.require(&recovered.restored)?;
        let wal = Wal::start(&log_dir, &recovered.end, recovered.records, options)?;
        Ok(Storage {
            identity,
            is_rebuilding: rebuilding::is_marked(dir),
            floors,
            wal,
            snapshots,
            restored: recovered.restored,
            report: recovered.report,
            lock,
        })
    }
}

fn log_dir(dir: &Path) -> PathBuf {
    dir.join("log")
}

fn snapshots_dir(dir: &Path) -> PathBuf {
    dir.join("snapshots")
}
