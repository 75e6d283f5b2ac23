//! Rebuilds the data folders as a crash would have left them.
//!
//! All states share the data of the recording. Zeros become holes, and a file is only written again if it
//! differs from the last state, or if the daemon has changed it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, BufRead, BufReader};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result};
use rustix::fs::FallocateFlags;

use super::{Access, Effect, Id, Kind, Recording, State, first_page};
use crate::xattrs::{self, Xattrs};

/// Writes that follow each other are joined up to this size.
const JOINED_BYTES_MAX: usize = 1 << 20;

pub(super) struct Images {
    pub(super) recording: Recording,
    file: Vec<u8>,
    /// The regular files as they were last written.
    written: HashMap<PathBuf, (Contents, Stamp)>,
}

/// The writes, resizes and allocations of a file, by their positions in the recording, and whether the last one is cut short.
type Contents = (Vec<usize>, bool);

/// What changes when a daemon changes a file. Its time of modification is one from the recording.
type Stamp = (u64, u64, u64, i64, i64, u32, u32, u32);

fn stamp(it: &Metadata) -> Stamp {
    (
        it.ino(),
        it.len(),
        it.nlink(),
        it.mtime(),
        it.mtime_nsec(),
        it.mode(),
        it.uid(),
        it.gid(),
    )
}

/// The files of a state.
#[derive(Default)]
struct Tree<'a> {
    names: BTreeMap<Id, BTreeMap<&'a str, Id>>,
    files: HashMap<Id, (&'a Kind, Access)>,
    contents: HashMap<Id, Contents>,
    xattrs: HashMap<Id, &'a Xattrs>,
}

impl<'a> Tree<'a> {
    fn of(recording: &'a Recording, state: State) -> Tree<'a> {
        let (mut tree, survival) = (Tree::default(), recording.survival(state.cut));
        let begun = state.changes + usize::from(state.is_mid_write);
        for (at, change) in recording.changes.iter().enumerate().take(begun) {
            if let Effect::Create {
                file, kind, access, ..
            } = &change.effect
            {
                tree.files.insert(*file, (kind, *access));
            }
            if at == state.changes || survival.keeps(at, state.changes) {
                tree.apply(at, &change.effect, at == state.changes);
            }
        }
        tree
    }

    fn link(&mut self, (folder, name): &'a (Id, String), file: Option<Id>) {
        let names = self.names.entry(*folder).or_default();
        match file {
            Some(file) => names.insert(name, file),
            None => names.remove(name.as_str()),
        };
    }

    fn apply(&mut self, at: usize, effect: &'a Effect, is_cut_short: bool) {
        match effect {
            Effect::Create { name, file, .. } | Effect::Link { name, file } => {
                self.link(name, Some(*file));
            }
            Effect::Remove { name } => self.link(name, None),
            Effect::Rename {
                from,
                to,
                file,
                replaced,
                is_exchange,
            } => {
                self.link(from, replaced.filter(|_| *is_exchange));
                self.link(to, Some(*file));
            }
            Effect::Write { file, .. }
            | Effect::Resize { file, .. }
            | Effect::Allocate { file, .. } => {
                let contents = self.contents.entry(*file).or_default();
                contents.0.push(at);
                contents.1 = is_cut_short;
            }
            Effect::Access { file, access } => {
                self.files.entry(*file).and_modify(|it| it.1 = *access);
            }
            Effect::CreateUnnamed { file, access } => {
                _ = self.files.insert(*file, (&Kind::File, *access));
            }
            Effect::Xattrs { file, all } => _ = self.xattrs.insert(*file, all),
            Effect::Touch { .. }
            | Effect::Close { .. }
            | Effect::Sync { .. }
            | Effect::SyncAll
            | Effect::Nothing => {}
        }
    }
}

/// One restoration of the folders.
struct Pass<'a> {
    images: &'a Images,
    tree: &'a Tree<'a>,
    written: HashMap<PathBuf, (Contents, Stamp)>,
    /// The first path of each file, for hard links.
    paths: HashMap<Id, PathBuf>,
}

impl Images {
    pub(super) fn read(path: &str) -> Result<Images> {
        let file = fs::read(path).with_context(|| format!("cannot read {path}"))?;
        Ok(Images {
            recording: Recording::parse(&file)?,
            file,
            written: HashMap::new(),
        })
    }

    /// Replaces the contents of one folder for each that was recorded.
    pub(super) fn restore(&mut self, state: State, folders: &[impl AsRef<Path>]) -> Result<()> {
        let tree = Tree::of(&self.recording, state);
        let mut pass = Pass {
            images: self,
            tree: &tree,
            written: HashMap::new(),
            paths: HashMap::new(),
        };
        for (id, folder) in folders.iter().map(AsRef::as_ref).enumerate() {
            let restored = fs::create_dir_all(folder).and_then(|()| pass.folder(id, folder));
            restored.with_context(|| format!("cannot rebuild {}", folder.display()))?;
        }
        self.written = pass.written;
        Ok(())
    }

    fn write(&self, path: &Path, (changes, is_cut_short): &Contents) -> io::Result<File> {
        let file = File::create_new(path)?;
        let clear = |bytes: Range<u64>, length: u64| {
            let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
            match bytes.end.min(length).saturating_sub(bytes.start) {
                0 => Ok(()),
                count => rustix::fs::fallocate(&file, hole, bytes.start, count),
            }
        };
        // Data that has yet to be written, and its offset.
        let (mut joined, mut start, mut length) = (Vec::new(), 0, 0);
        for at in changes {
            let effect = &self.recording.changes[*at].effect;
            let mut bytes = match effect {
                Effect::Write { bytes, .. } => bytes.clone(),
                _ => 0..0,
            };
            if *is_cut_short && Some(at) == changes.last() {
                let whole = bytes.end - bytes.start;
                bytes.end = bytes.start + first_page(bytes.start, whole).unwrap_or(whole);
            }
            let follows = effect.stored_bytes() > 0 && bytes.start == start + joined.len() as u64;
            if !follows || joined.len() > JOINED_BYTES_MAX {
                file.write_all_at(&joined, start)?;
                joined.clear();
                start = bytes.start;
            }
            match effect {
                Effect::Resize { length: new, .. } => {
                    file.set_len(*new)?;
                    length = *new;
                }
                Effect::Allocate { allocation, .. } => {
                    clear(allocation.cleared(), length)?;
                    length = length.max(allocation.length_min);
                }
                Effect::Write { is_zeros: true, .. } => clear(bytes.clone(), length)?,
                Effect::Write {
                    is_zeros: false, ..
                } => {
                    let data = &self.file[self.recording.positions[*at]..];
                    joined.extend_from_slice(&data[..(bytes.end - bytes.start) as usize]);
                }
                _ => {}
            }
            length = length.max(bytes.end);
        }
        file.write_all_at(&joined, start)?;
        file.set_len(length)?;
        let last = &self.recording.changes[changes.last().copied().unwrap_or(0)];
        file.set_modified(UNIX_EPOCH + Duration::from_nanos(last.time_ns))?;
        Ok(file)
    }
}

impl Pass<'_> {
    fn set_xattrs(&self, file: Id, path: &Path) -> io::Result<()> {
        xattrs::replace(
            path,
            self.tree
                .xattrs
                .get(&file)
                .copied()
                .unwrap_or(&Xattrs::new()),
        )
    }

    fn folder(&mut self, id: Id, path: &Path) -> io::Result<()> {
        self.set_xattrs(id, path)?;
        let (tree, mut present) = (self.tree, BTreeSet::new());
        let (no_names, no_contents) = (BTreeMap::new(), Contents::default());
        let names = tree.names.get(&id).unwrap_or(&no_names);
        let contents = |file: &Id| tree.contents.get(file).unwrap_or(&no_contents);
        for entry in fs::read_dir(path)? {
            let (entry, written) = (entry?, &self.images.written);
            let (path, metadata) = (entry.path(), entry.metadata()?);
            let file = entry.file_name().to_str().and_then(|it| names.get(it));
            let is_right = file.is_some_and(|file| match tree.files.get(file) {
                Some((Kind::Folder, _)) => metadata.is_dir(),
                Some((Kind::File, _)) => written.get(&path).is_some_and(|(old, stamped)| {
                    old == contents(file) && *stamped == stamp(&metadata) && metadata.nlink() == 1
                }),
                _ => false,
            });
            if is_right {
                present.insert(path);
            } else if metadata.is_dir() {
                fs::remove_dir_all(path)?;
            } else {
                fs::remove_file(path)?;
            }
        }
        for (name, file) in names {
            let path = path.join(name);
            let Some((kind, access)) = tree.files.get(file) else {
                continue;
            };
            match (kind, present.contains(&path), self.paths.get(file)) {
                (Kind::Special, ..) | (Kind::Folder, _, Some(_)) => continue,
                (_, is_present, Some(first)) => {
                    if is_present {
                        fs::remove_file(&path)?;
                    }
                    fs::hard_link(first, &path)?;
                    continue;
                }
                (_, true, None) => {}
                (Kind::Folder, ..) => fs::create_dir(&path)?,
                (Kind::File, ..) => drop(self.images.write(&path, contents(file))?),
                (Kind::Link(target), ..) => symlink(target, &path)?,
            }
            self.paths.insert(*file, path.clone());
            lchown(&path, Some(access.uid), Some(access.gid))?;
            if !matches!(kind, Kind::Link(_)) {
                fs::set_permissions(&path, Permissions::from_mode(access.mode))?;
            }
            if **kind == Kind::Folder {
                self.folder(*file, &path)?;
            } else if **kind == Kind::File {
                self.set_xattrs(*file, &path)?;
                let stamp = stamp(&fs::metadata(&path)?);
                self.written.insert(path, (contents(file).clone(), stamp));
            }
        }
        Ok(())
    }
}

/// Prints the first path at which the real folders differ from the end of their recording.
pub(crate) fn compare(recording: &str) -> Result<()> {
    let mut images = Images::read(recording)?;
    let (real, top) = (
        images.recording.folders.clone(),
        format!("{recording}.rebuilt"),
    );
    let rebuilt: Vec<String> = (0..real.len()).map(|at| format!("{top}/{at}")).collect();
    let end = State {
        changes: images.recording.changes.len(),
        is_mid_write: false,
        cut: None,
    };
    let private = fs::DirBuilder::new().mode(0o700).create(&top);
    private.with_context(|| format!("cannot create {top}"))?;
    images.restore(end, &rebuilt)?;
    let mut pairs = real.iter().zip(&rebuilt);
    let found =
        pairs.find_map(|(real, rebuilt)| difference(real.as_ref(), rebuilt.as_ref()).transpose());
    fs::remove_dir_all(&top)?;
    if let Some(path) = found.transpose()? {
        println!("{}", path.display());
    }
    Ok(())
}

fn difference(real: &Path, rebuilt: &Path) -> io::Result<Option<PathBuf>> {
    let kind = |path: &Path| {
        let kind = fs::symlink_metadata(path).ok()?.file_type();
        Some(kind).filter(|it| it.is_file() || it.is_dir() || it.is_symlink())
    };
    let is_same = match kind(real) {
        own if own != kind(rebuilt) => false,
        Some(it) if it.is_dir() => {
            let entries = fs::read_dir(real)?.chain(fs::read_dir(rebuilt)?);
            let names = entries.map(|entry| Ok(entry?.file_name()));
            for name in names.collect::<io::Result<BTreeSet<_>>>()? {
                if let Some(found) = difference(&real.join(&name), &rebuilt.join(&name))? {
                    return Ok(Some(found));
                }
            }
            true
        }
        Some(it) if it.is_file() => has_same_contents(real, rebuilt)?,
        Some(_) => fs::read_link(real)? == fs::read_link(rebuilt)?,
        None => true,
    };
    Ok((!is_same).then(|| real.to_owned()))
}

fn has_same_contents(one: &Path, other: &Path) -> io::Result<bool> {
    let open = |path| File::open(path).map(|it| BufReader::with_capacity(JOINED_BYTES_MAX, it));
    let (mut one, mut other) = (open(one)?, open(other)?);
    loop {
        let (left, right) = (one.fill_buf()?, other.fill_buf()?);
        let common = left.len().min(right.len());
        if common == 0 || left[..common] != right[..common] {
            return Ok(left.is_empty() && right.is_empty());
        }
        one.consume(common);
        other.consume(common);
    }
}
