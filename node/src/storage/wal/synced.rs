//! The record of how far the log was synced.
//!
//! After each sync of the log, and before any write in it is acknowledged, the number of the synced
//! batch is written to a file of its own. So after a crash of the process, damage in the last batch
//! cannot be mistaken for a write that was never completed.
//!
//! The file itself is synced only once the log has been idle for a while, since a second sync for
//! each batch would double the cost of a write. After a power failure it can therefore be out of
//! date. Only the last batch is then in doubt: every earlier one is followed by a later one.

use super::disk::Disk;
use crate::storage::error::StorageError;
use crate::storage::file::open_or_create;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// `batch u64 | crc32c of that u32`. Written within one disk sector, so it cannot be torn.
const LEN: usize = 12;

#[derive(Debug)]
pub(super) struct SyncedMark {
    file: File,
    path: PathBuf,
    /// The file has changed since it was synced.
    pub(super) is_unsynced: bool,
}

fn path(log_dir: &Path) -> PathBuf {
    log_dir.join("synced")
}

/// The number of the last batch known to be synced; 0 if there is no valid record.
pub(super) fn read(log_dir: &Path) -> u64 {
    let bytes = fs::read(path(log_dir)).unwrap_or_default();
    match bytes.split_first_chunk::<8>() {
        Some((batch, sum)) if crc32c::crc32c(batch).to_le_bytes() == sum => {
            u64::from_le_bytes(*batch)
        }
        _ => 0,
    }
}

impl SyncedMark {
    /// Fills a new file with zeros, which are no valid record, so that a later write needs no free space.
    pub(super) fn open(log_dir: &Path) -> Result<SyncedMark, StorageError> {
        let path = path(log_dir);
        let open = || -> io::Result<File> {
            let file = open_or_create(&path)?;
            if file.metadata()?.len() == 0 {
                file.write_all_at(&[0; LEN], 0)?;
            }
            Ok(file)
        };
        Ok(SyncedMark {
            file: open().map_err(|e| StorageError::io("open", &path, e))?,
            path,
            is_unsynced: false,
        })
    }

    pub(super) fn set(&mut self, disk: &dyn Disk, batch: u64) -> Result<(), StorageError> {
        let mut bytes = [0; LEN];
        bytes[..8].copy_from_slice(&batch.to_le_bytes());
        let sum = crc32c::crc32c(&bytes[..8]);
        bytes[8..].copy_from_slice(&sum.to_le_bytes());
        self.is_unsynced = true;
        disk.mark_synced(&self.file, &bytes)
            .map_err(|e| StorageError::io("write", &self.path, e))
    }

    pub(super) fn sync(&mut self, disk: &dyn Disk) -> Result<(), StorageError> {
        if std::mem::take(&mut self.is_unsynced) {
            let synced = disk.sync(&self.file);
            synced.map_err(|e| StorageError::io("sync", &self.path, e))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_file_has_its_space_and_an_old_one_keeps_its_record() {
        let dir = tempfile::tempdir().unwrap();
        SyncedMark::open(dir.path()).unwrap();
        assert_eq!(fs::read(path(dir.path())).unwrap().len(), LEN);
        assert_eq!(read(dir.path()), 0);

        let batch = 7_u64.to_le_bytes();
        let record = [&batch[..], &crc32c::crc32c(&batch).to_le_bytes()].concat();
        fs::write(path(dir.path()), record).unwrap();
        SyncedMark::open(dir.path()).unwrap();
        assert_eq!(read(dir.path()), 7);
    }
}
