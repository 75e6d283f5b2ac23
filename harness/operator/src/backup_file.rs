//! The file of a backup.
//!
//! It is a gzip file with two members. The first is empty, and its comment is
//! `ordeal backup VERSION DIGEST MANIFEST`. The second is a tar archive of the node's data folder, or of
//! what `backup.save` of its system file has written. So `tar -xzf` unpacks a backup like any other archive.
//!
//! From version 3 on, the manifest has the record of the cluster. A backup of version 1 has only the archive, and its manifest is a second file, `FILE.json`.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use ordeal_agent::requests::files;
use ordeal_control::digest::sha256;
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use crate::record::Record;

/// A program that only knows version 2 would restore a cluster without its protection.
const VERSION: u32 = 3;

/// The header of a gzip member with a comment (RFC 1952), and the first words of the comment.
const START: &[u8] = b"\x1f\x8b\x08\x10\0\0\0\0\0\x03ordeal backup ";

/// What follows the zero that ends the comment: an empty block, its checksum and its length.
const EMPTY_CONTENT: &[u8] = b"\x03\0\0\0\0\0\0\0\0\0";

const COMMENT_BYTES_MAX: u64 = 16 << 20;

/// The description of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub cluster: String,
    /// The identity of that cluster. A restored one gets another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lineage: Option<String>,
    /// The system whose `backup.save` has made the copy. None for the data folder of `ordeal-node`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system: Option<String>,
    /// The node that was copied.
    pub node: u64,
    /// Each group's commit index when the backup began.
    pub committed: Vec<(u64, u64)>,
    /// The node's version.
    pub version: String,
    pub taken: String,
    /// The size of the file. In the manifest inside the file, that of the archive.
    pub bytes: u64,
    /// The digest of the same bytes.
    pub sha256: String,
    /// The record of a deployed cluster. It has secrets, so it is only written to the file, and never shown.
    #[serde(skip)]
    pub(crate) record: Option<Box<Record>>,
}

/// A manifest as the file has it.
#[derive(Serialize, Deserialize)]
struct StoredManifest {
    #[serde(flatten)]
    manifest: Manifest,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    record: Option<Box<Record>>,
}

impl Manifest {
    /// The id that the restored node must have, because it is part of the data.
    pub(crate) fn bound_id(&self) -> Option<u64> {
        self.system.is_none().then_some(self.node)
    }

    /// The same, with the size and the digest of a file from an offset on.
    fn describing(&self, mut file: &File, offset: u64) -> io::Result<Self> {
        file.seek(SeekFrom::Start(offset))?;
        Ok(Self {
            sha256: files::sha256(&mut file)?,
            bytes: file.stream_position()? - offset,
            ..self.clone()
        })
    }

    /// The first member of the file. Its length does not depend on the archive, so it can be written last.
    fn header(&self) -> io::Result<Vec<u8>> {
        let longest = Self {
            bytes: u64::MAX,
            sha256: sha256(&[]),
            ..self.clone()
        };
        let encode = |mut manifest: Self| {
            let record = manifest.record.take();
            serde_json::to_vec(&StoredManifest { manifest, record })
        };
        let mut json = encode(self.clone())?;
        json.resize(encode(longest)?.len(), b' ');
        let words = format!("{VERSION} {} ", digest_of(VERSION, &json));
        Ok([START, words.as_bytes(), &json, b"\0", EMPTY_CONTENT].concat())
    }
}

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("cannot read {}", file.display())]
    Unreadable { file: PathBuf, source: io::Error },
    #[error("{} is not a backup: {why}", file.display())]
    Foreign { file: PathBuf, why: String },
    #[error("{} is a backup of version {version}; use a newer ordeal", file.display())]
    Newer { file: PathBuf, version: u32 },
    #[error("{} is damaged: {why}", file.display())]
    Damaged { file: PathBuf, why: &'static str },
}

/// A backup whose digest is correct.
#[derive(Debug)]
pub struct Backup {
    content: File,
    archive_offset: u64,
    pub manifest: Manifest,
}

impl Backup {
    pub fn read(file: &Path) -> Result<Self, BackupError> {
        let unreadable = |source| BackupError::Unreadable {
            file: file.to_owned(),
            source,
        };
        let content = File::open(file).map_err(unreadable)?;
        let header = read_header(&content).map_err(unreadable)?;
        let (recorded, archive_offset) = match header.strip_prefix(START) {
            Some(rest) => (parse_header(file, rest)?, header.len() as u64),
            None => (separate_manifest(file)?, 0),
        };
        let found = recorded
            .describing(&content, archive_offset)
            .map_err(unreadable)?;
        if found.sha256 != recorded.sha256 {
            let (file, why) = (file.to_owned(), "its digest differs from the recorded one");
            return Err(BackupError::Damaged { file, why });
        }
        Ok(Self {
            manifest: recorded.describing(&content, 0).map_err(unreadable)?,
            content,
            archive_offset,
        })
    }

    /// The file at the start of the archive, as `tar -czf` packs it. All results share one position.
    pub(crate) fn archive(&self) -> io::Result<File> {
        let mut file = self.content.try_clone()?;
        file.seek(SeekFrom::Start(self.archive_offset))?;
        Ok(file)
    }
}

/// The bytes that are the first member, if the file begins with [`START`].
fn read_header(file: &File) -> io::Result<Vec<u8>> {
    let input = &mut BufReader::new(file);
    let mut header = Vec::new();
    input.take(START.len() as u64).read_to_end(&mut header)?;
    input.take(COMMENT_BYTES_MAX).read_until(0, &mut header)?;
    input
        .take(EMPTY_CONTENT.len() as u64)
        .read_to_end(&mut header)?;
    Ok(header)
}

/// `rest` follows [`START`].
fn parse_header(file: &Path, rest: &[u8]) -> Result<Manifest, BackupError> {
    let damaged = || BackupError::Damaged {
        file: file.to_owned(),
        why: "its manifest cannot be read",
    };
    let end = rest.iter().position(|byte| *byte == 0);
    let (comment, rest) = rest.split_at(end.ok_or_else(damaged)?);
    let comment = str::from_utf8(comment).map_err(|_| damaged())?;
    let mut words = comment.splitn(3, ' ');
    let version = words
        .next()
        .unwrap_or_default()
        .parse()
        .map_err(|_| damaged())?;
    if version > VERSION {
        let file = file.to_owned();
        return Err(BackupError::Newer { file, version });
    }

    let (digest, json) = words.next().zip(words.next()).ok_or_else(damaged)?;
    if version < 2 || digest != digest_of(version, json.as_bytes()) || &rest[1..] != EMPTY_CONTENT {
        return Err(damaged());
    }
    let StoredManifest { manifest, record } = serde_json::from_str(json).map_err(|_| damaged())?;
    Ok(Manifest { record, ..manifest })
}

/// From version 3 on, the digest of a manifest also covers the version.
fn digest_of(version: u32, json: &[u8]) -> String {
    match version {
        2 => sha256(json),
        _ => sha256(&[version.to_string().as_bytes(), json].concat()),
    }
}

fn manifest_file(file: &Path) -> PathBuf {
    with_suffix(file, ".json")
}

/// The place to which a backup moves when a new one takes its name.
pub(crate) fn previous(file: &Path) -> PathBuf {
    with_suffix(file, ".previous")
}

fn with_suffix(file: &Path, suffix: &str) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// The manifest of a backup of version 1.
fn separate_manifest(file: &Path) -> Result<Manifest, BackupError> {
    let beside = manifest_file(file);
    let text = fs::read(&beside).map_err(|error| error.to_string());
    let manifest = text.and_then(|text| serde_json::from_slice(&text).map_err(|it| it.to_string()));
    manifest.map_err(|why| BackupError::Foreign {
        file: file.to_owned(),
        why: format!(
            "it has no manifest, and {} is not a manifest: {why}",
            beside.display()
        ),
    })
}

/// A backup that is being written. Its file appears when it is complete, and only its owner can read it.
#[derive(Debug)]
pub(crate) struct NewBackup {
    file: PathBuf,
    temporary: NamedTempFile,
}

impl NewBackup {
    pub(crate) fn create(file: &Path) -> io::Result<Self> {
        if file.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        let file = std::path::absolute(file)?;
        let temporary = NamedTempFile::new_in(file.parent().unwrap_or(&file))?;
        Ok(Self { file, temporary })
    }

    pub(crate) fn folder(&self) -> &Path {
        self.file.parent().unwrap_or(&self.file)
    }

    /// The place for the archive.
    pub(crate) fn begin(&self, manifest: &Manifest) -> io::Result<&File> {
        let mut file = self.temporary.as_file();
        file.seek(SeekFrom::Start(manifest.header()?.len() as u64))?;
        Ok(file)
    }

    /// Adds the manifest and syncs the file. Returns its temporary path.
    pub(crate) fn seal(&self, manifest: &Manifest) -> io::Result<&Path> {
        let file = self.temporary.as_file();
        let manifest = manifest.describing(file, manifest.header()?.len() as u64)?;
        file.write_all_at(&manifest.header()?, 0)?;
        file.sync_all()?;
        Ok(self.temporary.path())
    }

    /// Gives the sealed file its name. With `overwrite`, a backup that has this name becomes the [`previous`] one.
    pub(crate) fn publish(self, overwrite: bool) -> io::Result<()> {
        let folder = File::open(self.folder())?;
        if overwrite && self.file.exists() {
            let previous = previous(&self.file);
            let has_two_files = |file: &Path| file.exists() && separate_manifest(file).is_ok();
            if has_two_files(&self.file) {
                fs::rename(manifest_file(&self.file), manifest_file(&previous))?;
            } else if has_two_files(&previous) {
                fs::remove_file(manifest_file(&previous))?;
            }
            fs::rename(&self.file, previous)?;
        }
        self.temporary.persist_noclobber(&self.file)?;
        folder.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest() -> Manifest {
        let json = r#"{"cluster": "größe", "node": 2, "committed": [[0, 5]], "version": "0.1.0",
            "taken": "2026-01-01T00:00:00Z", "bytes": 3,
            "sha256": "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"}"#;
        serde_json::from_str(json).unwrap()
    }

    fn write(file: &Path, overwrite: bool) -> io::Result<()> {
        let new = NewBackup::create(file)?;
        io::Write::write_all(&mut new.begin(&manifest())?, b"abc")?;
        new.seal(&manifest())?;
        new.publish(overwrite)
    }

    #[test]
    fn every_changed_byte_and_every_truncation_is_noticed() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("b.tgz");
        write(&file, false).unwrap();
        let (content, backup) = (fs::read(&file).unwrap(), Backup::read(&file).unwrap());
        assert_eq!(
            io::read_to_string(backup.archive().unwrap()).unwrap(),
            "abc"
        );
        let expected = Manifest {
            bytes: content.len() as u64,
            sha256: sha256(&content),
            ..manifest()
        };
        assert_eq!(backup.manifest, expected);
        for at in 0..content.len() {
            let mut changed = content.clone();
            changed[at] ^= 1;
            for damaged in [&changed[..], &content[..at]] {
                fs::write(&file, damaged).unwrap();
                assert!(Backup::read(&file).is_err(), "byte {at}");
            }
        }
        fs::write(&file, [START, b"4 other\0"].concat()).unwrap();
        let error = Backup::read(&file).unwrap_err().to_string();
        assert!(error.contains("version 4; use a newer ordeal"), "{error}");
    }

    #[test]
    fn a_backup_of_two_files_is_read_and_only_replaced_on_request() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("b.tgz");
        fs::write(&file, b"abd").unwrap();
        assert!(matches!(
            Backup::read(&file),
            Err(BackupError::Foreign { .. })
        ));
        fs::write(
            manifest_file(&file),
            serde_json::to_vec(&manifest()).unwrap(),
        )
        .unwrap();
        assert!(matches!(
            Backup::read(&file),
            Err(BackupError::Damaged { .. })
        ));
        fs::write(&file, b"abc").unwrap();
        assert!(write(&file, false).is_err());
        assert_eq!(Backup::read(&file).unwrap().manifest, manifest());
        write(&file, true).unwrap();
        assert_eq!(Backup::read(&previous(&file)).unwrap().manifest, manifest());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 3);

        write(&file, true).unwrap();
        assert_eq!(fs::read(previous(&file)).unwrap(), fs::read(&file).unwrap());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    }
}
