//! Operations on files and folders. Their errors name the path.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use walkdir::WalkDir;

use super::mounts::Mounts;
use super::{poll, tools};

/// As in the kernel.
const LINKS_MAX: u32 = 40;

pub(crate) fn cannot<'a>(
    verb: &'a str,
    path: &'a Path,
) -> impl Fn(io::Error) -> anyhow::Error + 'a {
    move |error| anyhow::Error::new(error).context(format!("cannot {verb} {}", path.display()))
}

/// Turns the error about a missing file into `None`.
pub(crate) fn optional<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        result => result.map(Some),
    }
}

pub(crate) fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

pub(crate) fn name(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

pub(crate) fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

pub(crate) fn suffixed(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

pub(crate) fn random_name() -> String {
    format!("{:016x}", rand::random::<u64>())
}

/// True also for a link that leads nowhere, and for a path that cannot be examined.
pub(crate) fn exists(path: &Path) -> bool {
    !matches!(optional(path.symlink_metadata()), Ok(None))
}

/// Zero for a missing file.
pub(crate) fn size(path: &Path) -> u64 {
    path.metadata().map_or(0, |it| it.len())
}

/// Empty for a missing file.
pub(crate) fn read(path: &Path) -> Result<String> {
    let bytes = optional(fs::read(path)).map_err(cannot("read", path))?;
    Ok(String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned())
}

pub(crate) fn lines(path: &Path) -> Result<Vec<String>> {
    Ok(read(path)?
        .split_terminator('\n')
        .map(str::to_owned)
        .collect())
}

/// In the order of their names. Empty for a missing folder.
pub(crate) fn entries(folder: &Path) -> Result<Vec<PathBuf>> {
    let entries = optional(fs::read_dir(folder)).map_err(cannot("list", folder))?;
    let paths = entries.into_iter().flatten().map(|it| Ok(it?.path()));
    let mut paths = paths
        .collect::<io::Result<Vec<_>>>()
        .map_err(cannot("list", folder))?;
    paths.sort();
    Ok(paths)
}

/// The entries whose names match `PREFIX*SUFFIX`.
pub(crate) fn matching(folder: &Path, prefix: &str, suffix: &str) -> Result<Vec<PathBuf>> {
    let mut paths = entries(folder)?;
    paths.retain(|it| {
        name(it)
            .strip_prefix(prefix)
            .is_some_and(|rest| rest.ends_with(suffix))
    });
    Ok(paths)
}

/// The entries but `lost+found`.
pub(crate) fn contents(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut paths = entries(folder)?;
    paths.retain(|it| !it.ends_with("lost+found"));
    Ok(paths)
}

/// A path and all below it on the same file system, without following links. Leaves out what vanishes meanwhile.
pub(crate) fn walk(top: &Path) -> Result<Vec<(PathBuf, fs::Metadata)>> {
    let mut found = Vec::new();
    for entry in WalkDir::new(top)
        .follow_root_links(false)
        .same_file_system(true)
    {
        let entry = entry.and_then(|it| Ok((it.path().to_owned(), it.metadata()?)));
        found.extend(optional(entry.map_err(io::Error::from)).map_err(cannot("list", top))?);
    }
    Ok(found)
}

/// The absolute path without symbolic links. It need not exist.
pub(crate) fn resolve(path: &Path) -> Result<PathBuf> {
    fn follow(real: &mut PathBuf, path: &Path, links: &mut u32) -> Result<()> {
        for part in path.components() {
            match part {
                Component::CurDir => {}
                Component::ParentDir => _ = real.pop(),
                part => real.push(part),
            }
            if let Ok(target) = real.read_link() {
                *links += 1;
                ensure!(
                    *links <= LINKS_MAX,
                    "cannot resolve {}: too many symbolic links",
                    real.display()
                );
                real.pop();
                follow(real, &target, links)?;
            }
        }
        Ok(())
    }
    let mut real = PathBuf::from("/");
    follow(&mut real, &super::from_login(path), &mut 0)?;
    Ok(real)
}

pub(crate) fn create_folder(folder: &Path) -> Result<()> {
    fs::create_dir_all(folder).map_err(cannot("create", folder))
}

/// Its parents get the usual mode.
pub(crate) fn create_private_folder(folder: &Path) -> Result<()> {
    create_folder(parent(folder))?;
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(folder)
        .map_err(cannot("create", folder))
}

pub(crate) fn set_mode(path: &Path, mode: u32) -> Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode))
        .map_err(cannot("change the mode of", path))
}

/// Fails if the path exists, as a link that somebody else has put there would.
pub(crate) fn create_new(path: &Path) -> Result<File> {
    File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .map_err(cannot("create", path))
}

/// Only root can read a new file, because commands and logs may contain secrets.
pub(crate) fn open_to_append(path: &Path) -> Result<File> {
    if !parent(path).is_dir() {
        create_folder(parent(path))?;
    }
    File::options()
        .append(true)
        .create(true)
        .mode(0o600)
        .open(path)
        .map_err(cannot("open", path))
}

pub(crate) fn append(path: &Path, text: &str) -> Result<()> {
    open_to_append(path)?
        .write_all(text.as_bytes())
        .map_err(cannot("write", path))
}

/// Replaces a file in one step, even a program that is running.
pub(crate) fn replace_with(
    path: &Path,
    mode: u32,
    write: &mut dyn FnMut(&mut File) -> io::Result<()>,
) -> Result<()> {
    create_folder(parent(path))?;
    let new = parent(path).join(format!(".ordeal-new.{}", random_name()));
    let written = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&new)
        .and_then(|mut file| {
            file.set_permissions(Permissions::from_mode(mode))?;
            write(&mut file)
        });
    let renamed = written.and_then(|()| fs::rename(&new, path));
    renamed
        .inspect_err(|_| _ = fs::remove_file(&new))
        .map_err(cannot("write", path))
}

pub(crate) fn replace(path: &Path, mode: u32, text: &str) -> Result<()> {
    replace_with(path, mode, &mut |file| file.write_all(text.as_bytes()))
}

pub(crate) fn replace_lines(path: &Path, mode: u32, lines: &[String]) -> Result<()> {
    replace(
        path,
        mode,
        &lines.iter().flat_map(|it| [it, "\n"]).collect::<String>(),
    )
}

pub(crate) fn sync(path: &Path) -> Result<()> {
    File::open(path)
        .and_then(|it| it.sync_all())
        .map_err(cannot("sync", path))
}

/// Syncs each file and folder by itself, because `syncfs` does not reach FUSE.
pub(crate) fn sync_tree(top: &Path) -> Result<()> {
    walk(top)?
        .iter()
        .filter(|it| it.1.is_file() || it.1.is_dir())
        .try_for_each(|it| sync(&it.0))
}

pub(crate) fn sync_file_system(path: &Path) -> Result<()> {
    File::open(path)
        .and_then(|it| Ok(rustix::fs::syncfs(it)?))
        .map_err(cannot("sync the disk of", path))
}

pub(crate) fn free_bytes(path: &Path) -> Result<u64> {
    let disk = rustix::fs::statvfs(path)
        .map_err(io::Error::from)
        .map_err(cannot("examine the disk of", path))?;
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Also to another file system.
pub(crate) fn rename(from: &Path, to: &Path) -> Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == ErrorKind::CrossesDevices => {
            tools::run_long(&["mv", "-T", "--", &text(from), &text(to)])
        }
        renamed => renamed.map_err(cannot("move", from)),
    }
}

pub(crate) fn move_into(entries: &[PathBuf], folder: &Path) -> Result<()> {
    entries
        .iter()
        .try_for_each(|it| rename(it, &folder.join(it.file_name().unwrap_or_default())))
}

/// True for a name such as `data.set-aside.1`.
pub(crate) fn is_set_aside(path: &Path) -> bool {
    name(path)
        .split(".set-aside.")
        .skip(1)
        .any(|it| it.starts_with(|first: char| first.is_ascii_digit()))
}

pub(crate) fn set_aside_beside(path: &Path) -> Result<Vec<PathBuf>> {
    Ok(
        matching(parent(path), &format!("{}.set-aside.", name(path)), "")?
            .into_iter()
            .filter(|it| is_set_aside(it))
            .collect(),
    )
}

/// With its owner, times and attributes.
pub(crate) fn copy(from: &Path, to: &Path) -> Result<()> {
    tools::run_long(&["cp", "-aT", "--", &text(from), &text(to)])
}

/// A missing file is no error.
pub(crate) fn remove(file: &Path) -> Result<()> {
    if !exists(file) {
        return Ok(());
    }
    optional(fs::remove_file(file))
        .map(drop)
        .map_err(cannot("delete", file))
}

/// Deletes nothing if another file system is at or below the path.
pub(crate) fn remove_tree(top: &Path) -> Result<()> {
    let Some(own) = top.symlink_metadata().ok().filter(fs::Metadata::is_dir) else {
        return remove(top);
    };
    let real = resolve(top)?;
    let mounted = Mounts::read()?
        .0
        .into_iter()
        .map(|it| it.place)
        .filter(|it| it.starts_with(&real) && exists(it));
    // A subvolume of btrfs is no mount.
    let subvolumes = walk(top)?
        .into_iter()
        .filter(|it| it.1.is_dir() && it.1.dev() != own.dev());
    if let Some(place) = mounted.chain(subvolumes.map(|it| it.0)).next() {
        bail!(
            "cannot delete {}: {} is another file system",
            top.display(),
            place.display()
        );
    }
    optional(fs::remove_dir_all(top))
        .map(drop)
        .map_err(cannot("delete", top))
}

pub(crate) fn empty_folder(folder: &Path) -> Result<()> {
    entries(folder)?.iter().try_for_each(|it| remove_tree(it))
}

/// Holds `flock` on a file. The kernel releases it if the process dies.
pub(crate) struct FileLock(pub(crate) File);

impl FileLock {
    pub(crate) fn exclusive(path: &Path) -> Result<Self> {
        let file = open_to_append(path)?;
        file.lock().map_err(cannot("lock", path))?;
        Ok(Self(file))
    }

    /// None if others hold it for longer than `limit`.
    pub(crate) fn within(file: File, is_shared: bool, limit: Duration) -> Option<Self> {
        let attempt = if is_shared {
            File::try_lock_shared
        } else {
            File::try_lock
        };
        poll(limit, || attempt(&file).is_ok()).then(|| Self(file))
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        // A child that has not started its program yet has the file open, too.
        let _ = self.0.unlock();
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom;

    use super::*;

    #[test]
    fn paths_are_resolved_as_realpath_does() {
        let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
        let (mut random, top) = (StdRng::seed_from_u64(seed), tempfile::tempdir().unwrap());
        create_folder(&top.path().join("a/b")).unwrap();
        for (link, target) in [
            ("x", "a/b"),
            ("a/x", "../y"),
            ("y", "none/c"),
            ("a/b/y", &text(top.path())),
        ] {
            std::os::unix::fs::symlink(target, top.path().join(link)).unwrap();
        }
        let mut part = || *["a", "b", "x", "y", "..", "."].choose(&mut random).unwrap();
        for _ in 0..100 {
            let path = top.path().join([(); 5].map(|()| part()).join("/"));
            let expected = tools::run(&["realpath", "-m", &text(&path)]).unwrap();
            assert_eq!(
                text(&resolve(&path).unwrap()),
                expected.trim(),
                "ORDEAL_SEED={seed}"
            );
        }
    }

    #[test]
    fn a_failed_write_leaves_the_old_file_and_no_other() {
        let top = tempfile::tempdir().unwrap();
        let path = top.path().join("file");
        replace(&path, 0o600, "old").unwrap();
        replace_with(&path, 0o600, &mut |file| {
            file.write_all(b"ne")
                .and(Err(ErrorKind::UnexpectedEof.into()))
        })
        .unwrap_err();
        assert_eq!(
            (read(&path).unwrap(), entries(top.path()).unwrap()),
            ("old".into(), vec![path])
        );
    }
}
