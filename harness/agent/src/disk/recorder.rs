//! Writes a [`Recording`](crate::crash::Recording).

use std::collections::HashMap;
use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail};

use super::{Inode, ROOT};
use crate::crash::{Access, Change, Effect, Header, Id, Kind, Name};
use crate::{Call, xattrs};

const CHANGES_MAX: usize = 100_000;
const MEBIBYTES_MAX: usize = 256;

/// Existing files are read in pieces of this size. Those that only have zeros take no space.
const PIECE_BYTES: u64 = 64 << 10;

pub(super) struct Recorder {
    file: File,
    /// Inode numbers are used again, and these are not.
    ids: HashMap<Inode, Id>,
    next_id: Id,
    changes: usize,
    bytes: usize,
    /// Why the recording has ended.
    failure: Option<String>,
}

pub(super) fn access(metadata: &Metadata) -> Access {
    Access {
        mode: metadata.mode() & 0o7777,
        uid: metadata.uid(),
        gid: metadata.gid(),
    }
}

impl Recorder {
    /// Begins with the present contents of the folders.
    pub(super) fn start(path: &str, folders: &[String]) -> Result<Recorder> {
        let file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path);
        let mut file = file.with_context(|| format!("cannot create {path}"))?;
        writeln!(file, "{}", serde_json::to_string(&Header::new(folders))?)?;
        let roots = (0..folders.len()).map(|mount| ((mount, ROOT), mount));
        let mut recorder = Recorder {
            file,
            ids: roots.collect(),
            next_id: folders.len(),
            changes: 0,
            bytes: 0,
            failure: None,
        };
        for (mount, folder) in folders.iter().enumerate() {
            let copied = recorder.copy((mount, ROOT), Path::new(folder));
            copied.with_context(|| format!("cannot record {folder}"))?;
        }
        recorder.sync_all();
        recorder.check()?;
        Ok(recorder)
    }

    fn copy(&mut self, folder: Inode, path: &Path) -> io::Result<()> {
        self.copy_xattrs(folder, path)?;
        for entry in fs::read_dir(path)? {
            let (entry, mount) = (entry?, folder.0);
            let (path, metadata) = (entry.path(), entry.metadata()?);
            let (inode, name) = (
                (mount, metadata.ino()),
                self.name(folder, &entry.file_name()),
            );
            if metadata.is_file() && self.ids.contains_key(&inode) {
                let file = self.id(inode);
                self.record(None, Vec::new(), Effect::Link { name, file }, &[]);
                continue;
            }
            let created = self.created(name, mount, &path)?;
            self.record(None, Vec::new(), created, &[]);
            if metadata.is_dir() {
                self.copy(inode, &path)?;
            } else if metadata.is_file() {
                self.copy_xattrs(inode, &path)?;
                let (content, length) = (File::open(&path)?, metadata.len());
                for offset in (0..length).step_by(PIECE_BYTES as usize) {
                    let mut piece = vec![0; PIECE_BYTES.min(length - offset) as usize];
                    content.read_exact_at(&mut piece, offset)?;
                    let written = Effect::write(self.id(inode), offset, &piece, false);
                    self.record(None, Vec::new(), written, &piece);
                }
            }
        }
        Ok(())
    }

    fn copy_xattrs(&mut self, inode: Inode, path: &Path) -> io::Result<()> {
        let (file, all) = (self.id(inode), xattrs::read(path)?);
        if !all.is_empty() {
            self.record(None, Vec::new(), Effect::Xattrs { file, all }, &[]);
        }
        Ok(())
    }

    /// A file that was put there behind the mount gets an ID without a name. The comparison notices that.
    pub(super) fn id(&self, inode: Inode) -> Id {
        self.ids.get(&inode).copied().unwrap_or(Id::MAX)
    }

    pub(super) fn name(&self, folder: Inode, name: &std::ffi::OsStr) -> Name {
        (self.id(folder), name.to_string_lossy().into_owned())
    }

    /// Gives a new file its ID.
    pub(super) fn new_id(&mut self, inode: Inode) -> Id {
        self.ids.insert(inode, self.next_id);
        self.next_id += 1;
        self.next_id - 1
    }

    pub(super) fn created(&mut self, name: Name, mount: usize, path: &Path) -> io::Result<Effect> {
        let metadata = fs::symlink_metadata(path)?;
        let kind = match metadata.file_type() {
            it if it.is_file() => Kind::File,
            it if it.is_dir() => Kind::Folder,
            it if it.is_symlink() => Kind::Link(fs::read_link(path)?.to_string_lossy().into()),
            _ => Kind::Special,
        };
        Ok(Effect::Create {
            name,
            file: self.new_id((mount, metadata.ino())),
            kind,
            access: access(&metadata),
        })
    }

    /// `data` is that of a write.
    pub(super) fn record(
        &mut self,
        call: Option<Call>,
        paths: Vec<String>,
        effect: Effect,
        data: &[u8],
    ) {
        if self.failure.is_some() {
            return;
        }
        let data = &data[..effect.stored_bytes()];
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let change = Change {
            time_ns: now.unwrap_or_default().as_nanos() as u64,
            call,
            paths,
            effect,
        };
        let mut bytes = serde_json::to_vec(&change).expect("a change is plain data");
        bytes.push(b'\n');
        bytes.extend_from_slice(data);
        self.changes += 1;
        self.bytes += bytes.len();
        self.failure = if self.changes > CHANGES_MAX || self.bytes > MEBIBYTES_MAX << 20 {
            Some(format!(
                "a recording can have at most {CHANGES_MAX} changes and {MEBIBYTES_MAX} MiB; make the \
                 server write less, for example with smaller log segments"
            ))
        } else {
            let written = self.file.write_all(&bytes);
            written
                .err()
                .map(|error| format!("cannot write the recording: {error}"))
        };
    }

    pub(super) fn sync_all(&mut self) {
        self.record(None, Vec::new(), Effect::SyncAll, &[]);
    }

    pub(super) fn check(&self) -> Result<()> {
        match &self.failure {
            Some(why) => bail!("{why}"),
            None => Ok(()),
        }
    }
}
