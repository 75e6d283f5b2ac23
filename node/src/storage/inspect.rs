//! Reads a data directory without changing it, for `ordeal-node inspect` and `recover`.

use super::error::StorageError;
use super::identity::Identity;
use super::snapshot::{Snapshot, Snapshots};
use super::wal::record::Record;
use super::wal::recovery::{self, RecordPosition, RecoveryReport};
use super::wal::segment;
use super::{log_dir, snapshots_dir};
use crate::encoding::GroupId;
use raft::{Position, Restored, SnapshotMeta};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

#[derive(Debug)]
pub(crate) struct SegmentReport {
    pub(crate) path: PathBuf,
    pub(crate) format_version: u32,
    /// Length of the file, which is allocated in advance.
    pub(crate) len: u64,
}

#[derive(Debug)]
pub(crate) struct SnapshotReport {
    pub(crate) path: PathBuf,
    pub(crate) verified: Result<(GroupId, SnapshotMeta), StorageError>,
}

/// The contents of a data directory.
#[derive(Debug)]
pub(crate) struct Inspection {
    pub(crate) identity: Option<Identity>,
    pub(crate) segments: Vec<SegmentReport>,
    /// The log's contents by group.
    pub(crate) log: Result<(BTreeMap<GroupId, Restored>, RecoveryReport), StorageError>,
    pub(crate) snapshots: Vec<SnapshotReport>,
}

impl Inspection {
    /// True if a node could start from the directory.
    pub(crate) fn is_valid(&self) -> bool {
        self.log.is_ok()
            && self
                .snapshots
                .iter()
                .all(|snapshot| snapshot.verified.is_ok())
    }
}

/// The last entry of a group's log, or else of its snapshot.
pub(crate) fn log_end(restored: &Restored) -> Position {
    let of_snapshot = restored.snapshot.iter().map(|meta| (meta.term, meta.index));
    let of_log = restored.entries.last().map(|last| (last.term, last.index));
    let (term, index) = of_snapshot.chain(of_log).max().unwrap_or_default();
    Position { index, term }
}

/// Reads a data directory, and calls `visit` for each record of the log in order.
pub(crate) fn inspect(
    dir: &Path,
    visit: impl FnMut(RecordPosition, GroupId, &Record),
) -> Result<Inspection, StorageError> {
    let log_dir = log_dir(dir);
    let segments = if log_dir.exists() {
        let (sequences, _) = segment::list(&log_dir)?;
        let reports = sequences
            .into_iter()
            .map(|sequence| report(&log_dir, sequence));
        reports.collect::<Result<_, _>>()?
    } else {
        Vec::new()
    };
    let files = Snapshots::at(&snapshots_dir(dir));
    let log = if segments.is_empty() {
        Ok((BTreeMap::new(), RecoveryReport::default()))
    } else {
        recovery::recover(&log_dir, visit).and_then(|recovered| {
            super::Floors::read(dir)?;
            files.require(&recovered.restored)?;
            Ok((recovered.restored, recovered.report))
        })
    };
    let mut snapshots = Vec::new();
    if snapshots_dir(dir).exists() {
        for path in files.paths()? {
            let verified = Snapshot::open(&path).and_then(|snapshot| {
                snapshot.verify()?;
                Ok((snapshot.group, snapshot.meta))
            });
            snapshots.push(SnapshotReport { path, verified });
        }
    }
    Ok(Inspection {
        identity: Identity::read(dir)?,
        segments,
        log,
        snapshots,
    })
}

fn report(log_dir: &Path, sequence: u64) -> Result<SegmentReport, StorageError> {
    let path = segment::path(log_dir, sequence);
    let bytes = fs::read(&path).map_err(|e| StorageError::io("read", &path, e))?;
    let format_version = segment::version(&bytes);
    Ok(SegmentReport {
        path,
        format_version,
        len: bytes.len() as u64,
    })
}
