//! The format of a backup: a tar archive of a data directory that exists on no disk. It has a
//! snapshot of each group, and a log that names only these snapshots.
//!
//! The archive lacks the node's votes and its latest entries. So it has a mark, with which a node
//! refuses to start until `ordeal-node recover` has given the directory another identity.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use raft::{HardState, SnapshotMeta};

use super::error::StorageError;
use super::identity::{self, Identity};
use super::snapshot::{self, Encoder};
use super::wal::{Append, segment};
use super::{log_dir, snapshots_dir};
use crate::encoding::GroupId;

const MARK: &str = "backup-of";
const BLOCK_LEN: u64 = 512;
/// Two empty blocks end an archive.
const END: [u8; 2 * BLOCK_LEN as usize] = [0; _];

/// True for an unpacked backup that has not been recovered.
pub(crate) fn is_backup(dir: &Path) -> Result<bool, StorageError> {
    let path = dir.join(MARK);
    match fs::read(&path) {
        Ok(mark) => Ok(Identity::read(dir)?.is_some_and(|own| own.encode() == mark)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(StorageError::io("read", &path, error)),
    }
}

/// The files of a backup.
#[derive(Debug)]
pub(crate) struct BackupLayout {
    small_files: [(PathBuf, Vec<u8>); 4],
    /// The snapshot of each group, and the length of its file.
    snapshots: Vec<(SnapshotMeta, u64)>,
}

impl BackupLayout {
    /// `states` has the position and the length of each group's state.
    pub(crate) fn new(identity: &Identity, states: Vec<(SnapshotMeta, u64)>) -> Self {
        let mut records = Vec::new();
        let mut snapshots = Vec::new();
        for (group, (meta, state_len)) in (0..).zip(states) {
            let append = Append {
                hard_state: Some(HardState {
                    term: meta.term,
                    vote: None,
                }),
                ..Append::installed(meta.clone())
            };
            append.records(group, &mut records);
            let len = snapshot::encoded_len(group, &meta, state_len);
            snapshots.push((meta, len));
        }
        let top = Path::new("");
        let small_files = [
            (MARK.into(), identity.encode()),
            (identity::path(top), identity.encode()),
            (identity::GROUPS.into(), snapshots.len().to_string().into()),
            (
                segment::path(&log_dir(top), 1),
                segment::encode_first(&records),
            ),
        ];
        Self {
            small_files,
            snapshots,
        }
    }

    pub(crate) fn archive_len(&self) -> u64 {
        let small = self.small_files.iter().map(|(_, bytes)| bytes.len() as u64);
        let files = small.chain(self.snapshots.iter().map(|(_, len)| *len));
        let entries = files.map(|len| BLOCK_LEN + len.next_multiple_of(BLOCK_LEN));
        entries.sum::<u64>() + END.len() as u64
    }

    /// Calls `write_state` for each group in order.
    pub(crate) fn write<W: Write>(
        &self,
        out: &mut W,
        mut write_state: impl FnMut(GroupId, &mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        for (path, bytes) in &self.small_files {
            append(out, path, bytes.len() as u64, |out| out.write_all(bytes))?;
        }
        for (group, (meta, len)) in (0..).zip(&self.snapshots) {
            let name = snapshot::file_name(group, meta.index, meta.term);
            append(out, &snapshots_dir(Path::new("")).join(name), *len, |out| {
                let mut encoder = Encoder::new(out);
                encoder.begin(group, meta)?;
                write_state(group, &mut encoder)?;
                encoder.end()
            })?;
        }
        out.write_all(&END)?;
        out.flush()
    }
}

/// Adds a file to an archive. `tar::Builder` needs to read the contents, or to seek in the output.
fn append<W: Write>(
    out: &mut W,
    path: &Path,
    len: u64,
    write_contents: impl FnOnce(&mut W) -> io::Result<()>,
) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_path(path)?;
    header.set_size(len);
    header.set_mode(0o600);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
    header.set_cksum();
    out.write_all(header.as_bytes())?;
    write_contents(out)?;
    out.write_all(&END[..(len.next_multiple_of(BLOCK_LEN) - len) as usize])
}
