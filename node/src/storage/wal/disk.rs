//! The disk operations of the log, behind a trait so that tests can simulate faults and crashes.

use super::segment;
use crate::storage::error::StorageError;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// The methods default to those of a real disk.
pub(crate) trait Disk: Send + Sync + 'static {
    /// Writes at an offset in a prepared segment.
    fn write(&self, file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
        file.write_all_at(bytes, offset)
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        file.sync_data()
    }

    /// Replaces the record of how far the log was synced. Need not be synced itself.
    fn mark_synced(&self, file: &File, mark: &[u8]) -> io::Result<()> {
        file.write_all_at(mark, 0)
    }

    /// See [`segment::prepare`].
    fn prepare(
        &self,
        dir: &Path,
        sequence: u64,
        len: u64,
        spare: Option<&Path>,
        allocation: segment::Allocation,
    ) -> Result<File, StorageError> {
        segment::prepare(dir, sequence, len, spare, allocation)
    }
}

pub(crate) struct RealDisk;

impl Disk for RealDisk {}

/// Never syncs: the bug `sync-skipped`.
pub(crate) struct SkipSync;

impl Disk for SkipSync {
    fn sync(&self, _: &File) -> io::Result<()> {
        Ok(())
    }

    fn mark_synced(&self, _: &File, _: &[u8]) -> io::Result<()> {
        Ok(())
    }
}

/// Treats failed syncs as successful: the bug `sync-error-ignored`.
pub(crate) struct IgnoreSyncErrors<D>(pub(crate) D);

impl<D: Disk> Disk for IgnoreSyncErrors<D> {
    fn sync(&self, file: &File) -> io::Result<()> {
        let _ = self.0.sync(file);
        Ok(())
    }

    fn mark_synced(&self, _: &File, _: &[u8]) -> io::Result<()> {
        Ok(())
    }
}
