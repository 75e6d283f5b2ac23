//! Snapshot files.
//!
//! ```text
//! file   = "ORDEALSN" | version u32 | length u32 | group u32, meta | crc32c u32 | chunk* | end
//! chunk  = length u32 | crc32c u32 | bytes       (length > 0; the checksum includes the offset)
//! end    = 0 u32 | digest u32 | bytes in all chunks u64
//! ```
//!
//! A snapshot is written to a temporary file, synced, and renamed. The digest is the CRC32C of all
//! chunks' checksums. It identifies the contents, so that an interrupted transfer is resumed only
//! with the same file. A received file is verified completely before it is renamed.

use super::error::StorageError;
use super::file::{file_len, list_files, sync_dir};
use crate::encoding::{self, GroupId, Reader};
use bytes::Bytes;
use raft::{Index, Restored, SnapshotMeta, Term};
use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

const MAGIC: &[u8; 8] = b"ORDEALSN";
const FORMAT_VERSION: u32 = 1;
/// Length of all chunks but the last.
const CHUNK_LEN: usize = 256 << 10;
/// Bytes written between two syncs. The log's syncs wait behind them.
const SYNC_LEN: u64 = 4 << 20;
const END_LEN: u64 = 16;
/// A longer header indicates damage.
const HEADER_LEN_MAX: u32 = 1 << 24;

/// The directory of a node's snapshots.
#[derive(Clone, Debug)]
pub(crate) struct Snapshots {
    dir: PathBuf,
}

/// A complete snapshot file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Snapshot {
    pub(crate) path: PathBuf,
    pub(crate) group: GroupId,
    pub(crate) meta: SnapshotMeta,
    /// Length of the file.
    pub(crate) len: u64,
    /// Identifies the contents, together with the length.
    pub(crate) digest: u32,
}

impl Snapshots {
    /// Opens the directory, and deletes incomplete snapshots that a crash left behind.
    pub(crate) fn open(dir: &Path) -> Result<Snapshots, StorageError> {
        fs::create_dir_all(dir).map_err(|e| StorageError::io("create", dir, e))?;
        for path in list_files(dir, "new")? {
            fs::remove_file(&path).map_err(|e| StorageError::io("delete", &path, e))?;
        }
        Ok(Snapshots::at(dir))
    }

    /// Opens the directory without changing it.
    pub(crate) fn at(dir: &Path) -> Snapshots {
        Snapshots {
            dir: dir.to_owned(),
        }
    }

    /// Finds the snapshot of a log position. Only its header is verified.
    pub(crate) fn find(
        &self,
        group: GroupId,
        index: Index,
        term: Term,
    ) -> Result<Option<Snapshot>, StorageError> {
        let path = self.path(group, index, term);
        path.exists().then(|| Snapshot::open(&path)).transpose()
    }

    /// Fails if the log of a group starts after a snapshot that is missing.
    pub(crate) fn require(&self, groups: &BTreeMap<GroupId, Restored>) -> Result<(), StorageError> {
        for (&group, restored) in groups {
            if let Some(meta) = &restored.snapshot
                && self.find(group, meta.index, meta.term)?.is_none()
            {
                let path = self.path(group, meta.index, meta.term);
                let what = "the log starts after this snapshot, but it is missing";
                return Err(StorageError::damaged(&path, 0, what));
            }
        }
        Ok(())
    }

    /// The latest complete snapshot of a group. After a crash it may be newer than the log records.
    pub(crate) fn newest(&self, group: GroupId) -> Result<Option<Snapshot>, StorageError> {
        let mut paths = self.paths()?.into_iter();
        let newest = paths.rfind(|path| group_of(path) == Some(group));
        newest.as_deref().map(Snapshot::open).transpose()
    }

    /// All complete snapshots, sorted by group and index.
    pub(crate) fn paths(&self) -> Result<Vec<PathBuf>, StorageError> {
        list_files(&self.dir, "snap")
    }

    pub(crate) fn create(
        &self,
        group: GroupId,
        meta: &SnapshotMeta,
    ) -> Result<SnapshotWriter, StorageError> {
        SnapshotWriter::new(self.path(group, meta.index, meta.term), group, meta)
    }

    /// Starts or resumes receiving a snapshot with the given length and digest.
    pub(crate) fn receive(
        &self,
        group: GroupId,
        index: Index,
        term: Term,
        len: u64,
        digest: u32,
    ) -> Result<IncomingSnapshot, StorageError> {
        let target = self.path(group, index, term);
        let path = target.with_extension(format!("{len:x}-{digest:08x}.part"));
        let open = OpenOptions::new()
            .read(true)
            .append(true)
            .create(true)
            .open(&path);
        let file = open.map_err(|e| StorageError::io("open", &path, e))?;
        let mut offset = file_len(&file, &path)?;
        if offset > len {
            file.set_len(0)
                .map_err(|e| StorageError::io("truncate", &path, e))?;
            offset = 0;
        }
        Ok(IncomingSnapshot {
            file,
            path,
            target,
            group,
            len,
            offset,
        })
    }

    /// Deletes the group's snapshots and incomplete transfers below an index.
    pub(crate) fn prune(&self, group: GroupId, keep_from: Index) -> Result<(), StorageError> {
        let mut paths = list_files(&self.dir, "snap")?;
        paths.extend(list_files(&self.dir, "part")?);
        for path in paths {
            if group_of(&path) == Some(group) && index_of(&path) < Some(keep_from) {
                fs::remove_file(&path).map_err(|e| StorageError::io("delete", &path, e))?;
            }
        }
        Ok(())
    }

    fn path(&self, group: GroupId, index: Index, term: Term) -> PathBuf {
        self.dir.join(file_name(group, index, term))
    }
}

pub(super) fn file_name(group: GroupId, index: Index, term: Term) -> String {
    format!("{group:08x}-{index:016x}-{term:016x}.snap")
}

fn group_of(path: &Path) -> Option<GroupId> {
    u32::from_str_radix(path.file_name()?.to_str()?.get(..8)?, 16).ok()
}

fn index_of(path: &Path) -> Option<Index> {
    u64::from_str_radix(path.file_name()?.to_str()?.get(9..25)?, 16).ok()
}

impl Snapshot {
    /// Opens a snapshot file and verifies its header.
    pub(crate) fn open(path: &Path) -> Result<Snapshot, StorageError> {
        let (snapshot, _) = Snapshot::open_file(path)?;
        Ok(snapshot)
    }

    fn open_file(path: &Path) -> Result<(Snapshot, File), StorageError> {
        let io = |e| StorageError::io("read", path, e);
        let damaged = |offset, what| Err(StorageError::damaged(path, offset, what));
        let mut file = File::open(path).map_err(io)?;
        let len = file.metadata().map_err(io)?.len();
        let mut head = [0; 16];
        if len < 16 + 4 + END_LEN {
            return damaged(len, "the file is too short");
        }
        file.read_exact(&mut head).map_err(io)?;
        if &head[..8] != MAGIC {
            return damaged(0, "not a snapshot");
        }
        let (found, header_len) = (word(&head[8..12]), word(&head[12..16]));
        StorageError::check_version(path, found, FORMAT_VERSION)?;
        if header_len > HEADER_LEN_MAX || 20 + u64::from(header_len) + END_LEN > len {
            return damaged(12, "invalid header length");
        }
        let mut header = vec![0; header_len as usize + 4];
        file.read_exact(&mut header).map_err(io)?;
        let (body, sum) = header.split_at(header_len as usize);
        if crc32c::crc32c_append(crc32c::crc32c(&head), body) != word(sum) {
            return damaged(16, "wrong header checksum");
        }
        let group = word(&body[..4.min(body.len())]);
        let mut reader = Reader::new(Bytes::copy_from_slice(&body[4.min(body.len())..]));
        let Ok(meta) = encoding::snapshot_meta(&mut reader) else {
            return damaged(16, "invalid header");
        };
        let mut end = [0; END_LEN as usize];
        file.read_exact_at(&mut end, len - END_LEN).map_err(io)?;
        if word(&end[..4]) != 0 {
            return damaged(len - END_LEN, "the end marker is missing");
        }
        let digest = word(&end[4..8]);
        let snapshot = Snapshot {
            path: path.to_owned(),
            group,
            meta,
            len,
            digest,
        };
        Ok((snapshot, file))
    }

    /// Opens the contents for reading. They are verified while they are read: damage is reported as
    /// an error of kind `InvalidData`.
    pub(crate) fn read(&self) -> Result<SnapshotReader, StorageError> {
        let (_, mut file) = Snapshot::open_file(&self.path)?;
        let at = file
            .stream_position()
            .map_err(|e| StorageError::io("read", &self.path, e))?;
        Ok(SnapshotReader {
            path: self.path.clone(),
            file,
            at,
            chunk: Vec::new(),
            position: 0,
            digest: 0,
            total: 0,
            ended: false,
        })
    }

    /// Opens the file to send it to another node.
    pub(crate) fn send(&self) -> Result<OutgoingSnapshot, StorageError> {
        let (snapshot, file) = Snapshot::open_file(&self.path)?;
        Ok(OutgoingSnapshot { snapshot, file })
    }

    /// Verifies the whole file.
    pub(crate) fn verify(&self) -> Result<(), StorageError> {
        io::copy(&mut self.read()?, &mut io::sink())
            .map(drop)
            .map_err(|e| StorageError::io("verify", &self.path, e))
    }
}

fn word(bytes: &[u8]) -> u32 {
    bytes
        .iter()
        .rev()
        .fold(0, |value, &byte| value << 8 | u32::from(byte))
}

fn chunk_sum(offset: u64, bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&offset.to_le_bytes()), bytes)
}

fn header(group: GroupId, meta: &SnapshotMeta) -> Vec<u8> {
    let mut body = group.to_le_bytes().to_vec();
    encoding::put_snapshot_meta(&mut body, meta);
    let mut header = MAGIC.to_vec();
    header.extend_from_slice(&FORMAT_VERSION.to_le_bytes());
    header.extend_from_slice(&(body.len() as u32).to_le_bytes());
    header.extend_from_slice(&body);
    let sum = crc32c::crc32c(&header);
    header.extend_from_slice(&sum.to_le_bytes());
    header
}

/// The length of the file for contents of this length.
pub(super) fn encoded_len(group: GroupId, meta: &SnapshotMeta, contents_len: u64) -> u64 {
    let chunks = contents_len.div_ceil(CHUNK_LEN as u64);
    header(group, meta).len() as u64 + 8 * chunks + contents_len + END_LEN
}

/// Puts the contents of a snapshot into the format of its file.
#[derive(Debug)]
pub(super) struct Encoder<W> {
    out: W,
    at: u64,
    chunk: Vec<u8>,
    digest: u32,
    total: u64,
}

impl<W: Write> Encoder<W> {
    pub(super) fn new(out: W) -> Self {
        Encoder {
            out,
            at: 0,
            chunk: Vec::with_capacity(CHUNK_LEN),
            digest: 0,
            total: 0,
        }
    }

    pub(super) fn begin(&mut self, group: GroupId, meta: &SnapshotMeta) -> io::Result<()> {
        let header = header(group, meta);
        self.at = header.len() as u64;
        self.out.write_all(&header)
    }

    pub(super) fn end(&mut self) -> io::Result<()> {
        self.put_chunk()?;
        let mut end = 0u32.to_le_bytes().to_vec();
        end.extend_from_slice(&self.digest.to_le_bytes());
        end.extend_from_slice(&self.total.to_le_bytes());
        self.out.write_all(&end)
    }

    fn put_chunk(&mut self) -> io::Result<()> {
        if self.chunk.is_empty() {
            return Ok(());
        }
        let sum = chunk_sum(self.at, &self.chunk);
        let mut head = [0; 8];
        head[..4].copy_from_slice(&(self.chunk.len() as u32).to_le_bytes());
        head[4..].copy_from_slice(&sum.to_le_bytes());
        self.out.write_all(&head)?;
        self.out.write_all(&self.chunk)?;
        self.at += 8 + self.chunk.len() as u64;
        self.total += self.chunk.len() as u64;
        self.digest = crc32c::crc32c_append(self.digest, &sum.to_le_bytes());
        self.chunk.clear();
        Ok(())
    }
}

impl<W: Write> Write for Encoder<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.chunk.len() == CHUNK_LEN {
            self.put_chunk()?;
        }
        let len = bytes.len().min(CHUNK_LEN - self.chunk.len());
        self.chunk.extend_from_slice(&bytes[..len]);
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes a snapshot. The file only becomes visible with [`finish`](Self::finish).
#[derive(Debug)]
pub(crate) struct SnapshotWriter {
    /// Deleted on drop, unless the snapshot was finished.
    temporary: Option<PathBuf>,
    target: PathBuf,
    encoder: Encoder<File>,
}

impl SnapshotWriter {
    fn new(
        target: PathBuf,
        group: GroupId,
        meta: &SnapshotMeta,
    ) -> Result<SnapshotWriter, StorageError> {
        let temporary = target.with_extension("new");
        let io = |e| StorageError::io("write", &temporary, e);
        let mut writer = SnapshotWriter {
            temporary: Some(temporary.clone()),
            target,
            encoder: Encoder::new(File::create(&temporary).map_err(io)?),
        };
        writer.encoder.begin(group, meta).map_err(io)?;
        Ok(writer)
    }

    /// Syncs the snapshot and renames it to its final name.
    pub(crate) fn finish(mut self) -> Result<Snapshot, StorageError> {
        let temporary = self.temporary.clone().expect("not finished yet");
        let mut end = || -> io::Result<()> {
            self.encoder.end()?;
            self.encoder.out.sync_all()?;
            fs::rename(&temporary, &self.target)
        };
        end().map_err(|e| StorageError::io("write", &temporary, e))?;
        self.temporary = None;
        sync_dir(self.target.parent().expect("a file has a directory"))?;
        Snapshot::open(&self.target)
    }
}

impl Write for SnapshotWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let before = self.encoder.total;
        let len = self.encoder.write(bytes)?;
        if self.encoder.total / SYNC_LEN > before / SYNC_LEN {
            self.encoder.out.sync_data()?;
        }
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for SnapshotWriter {
    fn drop(&mut self) {
        if let Some(temporary) = &self.temporary {
            let _ = fs::remove_file(temporary);
        }
    }
}

/// Reads the contents of a snapshot and verifies them.
#[derive(Debug)]
pub(crate) struct SnapshotReader {
    path: PathBuf,
    file: File,
    at: u64,
    chunk: Vec<u8>,
    /// Position in `chunk`.
    position: usize,
    digest: u32,
    total: u64,
    ended: bool,
}

impl SnapshotReader {
    fn next_chunk(&mut self) -> io::Result<()> {
        let mut head = [0; 8];
        self.file.read_exact(&mut head)?;
        let (len, sum) = (word(&head[..4]) as usize, word(&head[4..]));
        if len == 0 {
            let mut total = [0; 8];
            self.file.read_exact(&mut total)?;
            if sum != self.digest || u64::from_le_bytes(total) != self.total {
                return Err(self.damaged("wrong digest"));
            }
            if self.file.read(&mut [0])? != 0 {
                return Err(self.damaged("data after the end marker"));
            }
            self.ended = true;
            self.chunk.clear();
        } else {
            if len > CHUNK_LEN {
                return Err(self.damaged("invalid chunk length"));
            }
            self.chunk.resize(len, 0);
            self.file.read_exact(&mut self.chunk)?;
            if chunk_sum(self.at, &self.chunk) != sum {
                return Err(self.damaged("wrong chunk checksum"));
            }
            self.at += 8 + len as u64;
            self.total += len as u64;
            self.digest = crc32c::crc32c_append(self.digest, &sum.to_le_bytes());
        }
        self.position = 0;
        Ok(())
    }

    fn damaged(&self, what: &'static str) -> io::Error {
        let error = StorageError::damaged(&self.path, self.at, what);
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

impl Read for SnapshotReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.position == self.chunk.len() && !self.ended {
            self.next_chunk()?;
        }
        let len = out.len().min(self.chunk.len() - self.position);
        out[..len].copy_from_slice(&self.chunk[self.position..self.position + len]);
        self.position += len;
        Ok(len)
    }
}

/// A snapshot that is being sent to another node. Its file is open, so it stays readable when a newer
/// snapshot replaces it.
#[derive(Debug)]
pub(crate) struct OutgoingSnapshot {
    pub(crate) snapshot: Snapshot,
    file: File,
}

impl OutgoingSnapshot {
    /// Reads a piece of the file. The last piece is shorter.
    pub(crate) fn piece(&self, offset: u64, len_max: usize) -> Result<Bytes, StorageError> {
        let len = self.snapshot.len.saturating_sub(offset).min(len_max as u64);
        let mut piece = vec![0; len as usize];
        let read = self.file.read_exact_at(&mut piece, offset);
        read.map_err(|e| StorageError::io("read", &self.snapshot.path, e))?;
        Ok(piece.into())
    }
}

/// A snapshot that is being received from another node.
#[derive(Debug)]
pub(crate) struct IncomingSnapshot {
    file: File,
    path: PathBuf,
    target: PathBuf,
    group: GroupId,
    len: u64,
    offset: u64,
}

impl IncomingSnapshot {
    /// The offset to continue at.
    pub(crate) fn offset(&self) -> u64 {
        self.offset
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.offset == self.len
    }

    /// Appends a piece of the file. A piece that does not start at the current offset, or exceeds
    /// the length of the file, is ignored.
    pub(crate) fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<(), StorageError> {
        if offset == self.offset && bytes.len() as u64 <= self.len - self.offset {
            let written = self.file.write_all(bytes);
            written.map_err(|e| StorageError::io("write", &self.path, e))?;
            self.offset += bytes.len() as u64;
            if self.offset / SYNC_LEN > offset / SYNC_LEN {
                let synced = self.file.sync_data();
                synced.map_err(|e| StorageError::io("sync", &self.path, e))?;
            }
        }
        Ok(())
    }

    /// Verifies the file, syncs it and renames it to its final name. An invalid file is deleted, so
    /// that the transfer starts from the beginning.
    pub(crate) fn finish(self) -> Result<Snapshot, StorageError> {
        let io = |e| StorageError::io("complete", &self.path, e);
        self.file.sync_all().map_err(io)?;
        let verified = Snapshot::open(&self.path).and_then(|snapshot| {
            snapshot.verify()?;
            Ok(snapshot.group == self.group)
        });
        if !matches!(verified, Ok(true)) {
            let _ = fs::remove_file(&self.path);
            verified?;
            let what = "it belongs to another group";
            return Err(StorageError::damaged(&self.path, 16, what));
        }
        fs::rename(&self.path, &self.target).map_err(io)?;
        sync_dir(self.target.parent().expect("a file has a directory"))?;
        Snapshot::open(&self.target)
    }
}
