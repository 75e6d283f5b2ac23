//! Reads, writes and deletes files.

use std::fmt::Write as _;
use std::fs::{File, Metadata};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::host::paths::{self, cannot, optional};
use super::host::{self, from_login};
use super::wire::CHUNK_BYTES;
use crate::requests::{Effect, Exchange, Request};

/// The digest of a smaller file is not remembered: it could be rewritten within one tick of the file system's clock.
const REMEMBERED_BYTES_MIN: u64 = 256 << 10;

/// As `sha256sum` prints it.
pub fn sha256(source: &mut dyn Read) -> io::Result<String> {
    let (mut source, mut hasher) = (BufReader::with_capacity(CHUNK_BYTES, source), Sha256::new());
    while let chunk @ [_, ..] = source.fill_buf()? {
        let length = chunk.len();
        hasher.update(chunk);
        source.consume(length);
    }
    Ok(hasher
        .finalize()
        .iter()
        .fold(String::new(), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        }))
}

/// A text that changes whenever a file does. None if the file is too small for that to be certain.
pub fn stamp(file: &Metadata) -> Option<String> {
    let stamp = || {
        format!(
            "{}-{}-{}-{}.{} ",
            file.dev(),
            file.ino(),
            file.len(),
            file.ctime(),
            file.ctime_nsec()
        )
    };
    (file.len() >= REMEMBERED_BYTES_MIN).then(stamp)
}

fn memory_of(path: &Path) -> io::Result<PathBuf> {
    Ok(host::volatile("digests").join(sha256(&mut path.as_os_str().as_encoded_bytes())?))
}

fn remember(path: &Path, metadata: &Metadata, digest: &str) {
    if let (Some(stamp), Ok(memory)) = (stamp(metadata), memory_of(path)) {
        // Without it, the file is read again.
        let _ = paths::replace(&memory, 0o600, &(stamp + digest));
    }
}

/// The SHA-256 digest and the mode of a regular file. An unchanged file is not read again.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DigestFile {
    pub path: PathBuf,
}

impl Request for DigestFile {
    type Reply = Option<(String, u32)>;
    const NAME: &str = "digest";
    const EFFECT: Effect = Effect::None;
    const LIMIT: Duration = Duration::from_secs(300);

    fn apply(self, _: &Exchange) -> Result<Option<(String, u32)>> {
        let path = &from_login(&self.path);
        let Some(metadata) = path.metadata().ok().filter(Metadata::is_file) else {
            return Ok(None);
        };
        let (remembered, mode) = (paths::read(&memory_of(path)?)?, metadata.mode() & 0o7777);
        if let Some(digest) = stamp(&metadata).and_then(|it| remembered.strip_prefix(&it)) {
            return Ok(Some((digest.to_owned(), mode)));
        }
        let digest = File::open(path)
            .and_then(|mut it| sha256(&mut it))
            .map_err(cannot("read", path))?;
        remember(path, &metadata, &digest);
        Ok(Some((digest, mode)))
    }
}

/// Replaces a file with the request's input, if all of that arrives. Creates missing folders.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WriteFile {
    pub path: PathBuf,
    pub mode: u32,
    /// The digest of the input, if the harness knows it.
    pub digest: Option<String>,
}

impl Request for WriteFile {
    type Reply = ();
    const NAME: &str = "write";
    const EFFECT: Effect = Effect::Once;
    const LIMIT: Duration = Duration::from_secs(300);

    fn apply(self, exchange: &Exchange) -> Result<()> {
        let path = &from_login(&self.path);
        paths::replace_with(path, self.mode, &mut |file| exchange.copy_input(file))?;
        if let Some(digest) = self.digest {
            remember(path, &path.metadata()?, &digest);
        }
        Ok(())
    }
}

/// A part of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Extent {
    Whole,
    Range { offset: u64, bytes: u64 },
    LastBytes(u64),
    LastLines(usize),
}

impl Extent {
    /// None for a missing file.
    pub(super) fn open(self, path: &Path) -> Result<Option<io::Take<File>>> {
        let opened = File::open(from_login(path)).and_then(|mut file| {
            let size = file.metadata()?.len();
            let (offset, bytes) = match self {
                Self::Whole => (0, u64::MAX),
                Self::Range { offset, bytes } => (offset, bytes),
                Self::LastBytes(bytes) => (size.saturating_sub(bytes), bytes),
                Self::LastLines(lines) => {
                    start_of_last_lines(&mut file, size, lines).map(|it| (it, size - it))?
                }
            };
            file.seek(SeekFrom::Start(offset))?;
            Ok(file.take(bytes))
        });
        optional(opened).map_err(cannot("read", path))
    }
}

fn start_of_last_lines(file: &mut File, size: u64, mut lines: usize) -> io::Result<u64> {
    if lines == 0 {
        return Ok(size);
    }
    // The last byte begins no line.
    let mut end = size.saturating_sub(1);
    while end > 0 {
        let (start, mut chunk) = (end.saturating_sub(8192), Vec::new());
        file.seek(SeekFrom::Start(start))?;
        file.take(end - start).read_to_end(&mut chunk)?;
        for (at, _) in chunk.iter().enumerate().rev().filter(|it| *it.1 == b'\n') {
            lines -= 1;
            if lines == 0 {
                return Ok(start + at as u64 + 1);
            }
        }
        end = start;
    }
    Ok(0)
}

/// Sends a part of a file as the request's output. Replies false if the file is missing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReadFile {
    pub path: PathBuf,
    pub extent: Extent,
}

impl Request for ReadFile {
    type Reply = bool;
    const NAME: &str = "read";
    const EFFECT: Effect = Effect::None;
    const LIMIT: Duration = Duration::from_secs(300);

    fn apply(self, exchange: &Exchange) -> Result<bool> {
        let sent = self
            .extent
            .open(&self.path)?
            .map(|file| exchange.send_output(file));
        Ok(sent
            .transpose()
            .map_err(cannot("read", &self.path))?
            .is_some())
    }
}

/// The size of each path that exists.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MeasureFiles {
    pub paths: Vec<String>,
}

impl Request for MeasureFiles {
    type Reply = Vec<Option<u64>>;
    const NAME: &str = "measure";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Vec<Option<u64>>> {
        Ok(self
            .paths
            .iter()
            .map(|it| Some(from_login(it.as_ref()).metadata().ok()?.len()))
            .collect())
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FileChange {
    SetMode(u32),
    /// Deletes a file, if it exists.
    Remove,
    RemoveFolder,
    /// Makes it an empty folder with this mode.
    RenewFolder(u32),
    /// Moves a file there. It counts as written now.
    MoveTo(PathBuf),
    /// Syncs all files in a folder.
    Sync,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangeFile {
    pub path: PathBuf,
    pub change: FileChange,
}

impl Request for ChangeFile {
    type Reply = ();
    const NAME: &str = "change-file";
    const EFFECT: Effect = Effect::Once;
    const LIMIT: Duration = Duration::from_secs(600);

    fn apply(self, _: &Exchange) -> Result<()> {
        let path = &from_login(&self.path);
        match self.change {
            FileChange::SetMode(mode) => paths::set_mode(path, mode),
            FileChange::Remove => paths::remove(path),
            FileChange::RemoveFolder => paths::remove_tree(path),
            FileChange::RenewFolder(mode) => {
                paths::remove_tree(path)?;
                paths::create_private_folder(path)?;
                paths::set_mode(path, mode)
            }
            FileChange::MoveTo(target) => {
                let (target, now) = (&from_login(&target), std::time::SystemTime::now());
                File::open(path)
                    .and_then(|it| it.set_modified(now))
                    .map_err(cannot("move", path))?;
                paths::create_folder(paths::parent(target))?;
                paths::rename(path, target)
            }
            FileChange::Sync => paths::sync_tree(&paths::resolve(path)?),
        }
    }
}

/// Syncs the disks that have these paths or their parents. It leaves out the root disk, which takes minutes on a busy host,
/// and whose power no fault cuts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SyncDisks {
    pub paths: Vec<String>,
    /// Sync all disks instead.
    pub is_for_reset: bool,
}

impl Request for SyncDisks {
    type Reply = ();
    const NAME: &str = "sync";
    const EFFECT: Effect = Effect::Idempotent;
    const LIMIT: Duration = Duration::from_secs(600);

    fn apply(self, _: &Exchange) -> Result<()> {
        if self.is_for_reset {
            rustix::fs::sync();
            return Ok(());
        }
        let mut synced = vec![Path::new("/").metadata()?.dev()];
        // A data folder can be a mount point: of its disk, or of FUSE over its parent's disk.
        for place in self
            .paths
            .iter()
            .flat_map(|it| Path::new(it).ancestors().take(2))
        {
            if let Some(device) = place
                .metadata()
                .ok()
                .map(|it| it.dev())
                .filter(|it| !synced.contains(it))
            {
                paths::sync_file_system(place)?;
                synced.push(device);
            }
        }
        Ok(())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedFile {
    pub name: String,
    pub bytes: u64,
    /// The time since the last write.
    pub age: Duration,
}

/// The files of a folder that are not empty, in the order of their names.
pub fn list(folder: &Path) -> Result<Vec<ListedFile>> {
    folder.metadata().map_err(cannot("list", folder))?;
    let mut files = Vec::new();
    for path in paths::entries(folder)? {
        if let Some(file) =
            optional(path.symlink_metadata())?.filter(|it| it.is_file() && it.len() > 0)
        {
            files.push(ListedFile {
                name: paths::name(&path),
                bytes: file.len(),
                age: file.modified()?.elapsed().unwrap_or_default(),
            });
        }
    }
    Ok(files)
}

/// [Lists](list) a folder. If its files still have the `known` sizes, waits for a write first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WatchFolder {
    pub path: PathBuf,
    pub known: Vec<u64>,
    pub within: Duration,
}

impl Request for WatchFolder {
    type Reply = Vec<ListedFile>;
    const NAME: &str = "watch-folder";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Vec<ListedFile>> {
        // Without `inotify`, which has a limit for each user, the harness asks again soon.
        if !self.within.is_zero()
            && let Ok(changes) = inotify::init(CreateFlags::CLOEXEC)
            && inotify::add_watch(&changes, &self.path, WatchFlags::MODIFY).is_ok()
            && list(&self.path)?.iter().map(|it| it.bytes).eq(self.known)
        {
            ordeal_sys::wait_readable(changes.as_raw_fd(), self.within);
        }
        list(&self.path)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn the_last_lines_are_those_of_tail() {
        let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
        let (mut random, file) = (
            StdRng::seed_from_u64(seed),
            tempfile::NamedTempFile::new().unwrap(),
        );
        for _ in 0..60 {
            let lines = (0..random.random_range(0..6))
                .map(|_| "x".repeat([0, 1, 8191, 8192][random.random_range(0..4)]));
            std::fs::write(&file, lines.collect::<Vec<_>>().join("\n")).unwrap();
            let count = random.random_range(0..5_usize);
            let expected =
                host::tools::run(&["tail", "-n", &count.to_string(), &paths::text(file.path())])
                    .unwrap();
            let found = Extent::LastLines(count).open(file.path()).unwrap().unwrap();
            assert!(
                io::read_to_string(found).unwrap() == expected,
                "ORDEAL_SEED={seed}"
            );
        }
    }
}
