//! Decides whether a path belongs to Ordeal.
//!
//! The ledger only says where Ordeal has been. What is there now is Ordeal's if it matches the proof that was taken when Ordeal
//! wrote it. A proof is a file with the line `data|file|log SINCE IDENTITY`. Nothing in a data folder is older than SINCE.

use std::collections::BTreeSet;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::Result;

use crate::requests::files::sha256;
use crate::requests::host::mounts::Mounts;
use crate::requests::host::{paths, tools};

/// A line of the ledger is this word in lower case, and a path without symbolic links before its last name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mark {
    Data,
    File,
    /// A folder that was created for these.
    Parent,
    /// A folder that was renamed to `PATH.before-ordeal`.
    Moved,
    /// A file or an empty folder with a copy among the originals.
    Saved,
    /// In place of a path, an account that was created.
    User,
}

impl Mark {
    fn line(self, path: &Path) -> String {
        format!("{self:?} ").to_lowercase() + &paths::text(path)
    }

    pub(super) fn parse(line: &str) -> Option<(Self, PathBuf)> {
        let all = [
            Self::Data,
            Self::File,
            Self::Parent,
            Self::Moved,
            Self::Saved,
            Self::User,
        ];
        all.into_iter()
            .find_map(|mark| Some((mark, line.strip_prefix(&mark.line(Path::new("")))?.into())))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathKind {
    Data,
    File,
    /// A file that a daemon appends to.
    Log,
}

pub(super) struct Proof {
    kind: PathKind,
    pub(super) since: Duration,
    identity: String,
}

pub(super) struct Ledger {
    /// Ordeal's own folder.
    pub(super) home: PathBuf,
    pub(super) mounts: Mounts,
}

pub(super) fn before_ordeal(folder: &Path) -> PathBuf {
    paths::suffixed(folder, ".before-ordeal")
}

/// True for a folder with more than an empty `lost+found`.
pub(super) fn has_content(folder: &Path) -> Result<bool> {
    Ok(!paths::contents(folder)?.is_empty()
        || !paths::entries(&folder.join("lost+found"))?.is_empty())
}

pub(super) fn modified(file: &Metadata) -> Duration {
    Duration::new(file.mtime().max(0) as u64, file.mtime_nsec() as u32)
}

/// None if the file system does not know when a file was created.
pub(super) fn birth(file: &Metadata) -> Option<Duration> {
    file.created()
        .ok()?
        .duration_since(SystemTime::UNIX_EPOCH)
        .ok()
        .filter(|it| it.as_secs() > 0)
}

fn seconds(time: Duration) -> String {
    format!("{}.{:09}", time.as_secs(), time.subsec_nanos())
}

/// The generation tells apart two files that get the same inode.
fn inode_identity(path: &Path, file: &Metadata) -> String {
    let listed = tools::run(&["lsattr", "-vd", "--", &paths::text(path)]).unwrap_or_default();
    format!(
        "{}-{}",
        file.ino(),
        listed.split(' ').next().unwrap_or_default()
    )
}

/// A word that changes when a folder or a log is replaced, and when another file is changed.
fn identity(kind: PathKind, path: &Path) -> Result<String> {
    Ok(
        match paths::optional(path.symlink_metadata()).map_err(paths::cannot("examine", path))? {
            None => "none".into(),
            Some(file) if kind == PathKind::File => {
                format!("{}-{}-{}", file.ino(), file.len(), seconds(modified(&file)))
            }
            Some(file) => birth(&file).map_or_else(|| inode_identity(path, &file), seconds),
        },
    )
}

impl Proof {
    fn fits(&self, path: &Path) -> Result<bool> {
        // Release 0.2 knew no creation times if the host's `stat` was old.
        let by_inode = || {
            path.symlink_metadata()
                .is_ok_and(|it| inode_identity(path, &it) == self.identity)
        };
        Ok(identity(self.kind, path)? == self.identity
            || self.kind != PathKind::File && self.identity.contains('-') && by_inode())
    }
}

/// True if something in a folder was created before a time. A hard link is not the only name of its file.
fn has_older(folder: &Path, since: Duration) -> Result<bool> {
    let mut inside = paths::walk(folder)?
        .into_iter()
        .skip(1)
        .filter(|it| it.0 != folder.join("lost+found"));
    Ok(inside.any(|(_, it)| {
        (it.is_dir() || it.nlink() == 1) && birth(&it).is_some_and(|birth| birth < since)
    }))
}

fn files_in(folder: &Path) -> Result<BTreeSet<(PathBuf, u64, Duration)>> {
    let folder = &paths::resolve(folder)?;
    let files = paths::walk(folder)?.into_iter().filter(|it| it.1.is_file());
    files
        .map(|(path, file)| {
            Ok((
                path.strip_prefix(folder)?.to_owned(),
                file.len(),
                modified(&file),
            ))
        })
        .collect()
}

impl Ledger {
    pub(super) fn open(home: PathBuf) -> Result<Self> {
        Ok(Self {
            home,
            mounts: Mounts::read()?,
        })
    }

    pub(super) fn file(&self) -> PathBuf {
        self.home.join("footprint")
    }

    pub(super) fn recorded(&self, mark: Mark) -> Result<Vec<PathBuf>> {
        Ok(paths::read(&self.file())?
            .lines()
            .filter_map(Mark::parse)
            .filter(|it| it.0 == mark)
            .map(|it| it.1)
            .collect())
    }

    pub(super) fn is_recorded(&self, mark: Mark, path: &Path) -> Result<bool> {
        Ok(paths::lines(&self.file())?.contains(&mark.line(path)))
    }

    pub(super) fn record(&self, mark: Mark, path: &Path) -> Result<()> {
        if self.is_recorded(mark, path)? {
            Ok(())
        } else {
            paths::append(&self.file(), &(mark.line(path) + "\n"))
        }
    }

    pub(super) fn unrecord(&self, mark: Mark, path: &Path) -> Result<()> {
        let (own, others): (Vec<String>, Vec<String>) = paths::lines(&self.file())?
            .into_iter()
            .partition(|it| *it == mark.line(path));
        if own.is_empty() {
            Ok(())
        } else {
            paths::replace_lines(&self.file(), 0o600, &others)
        }
    }

    pub(super) fn original(&self, path: &Path) -> PathBuf {
        paths::suffixed(&self.home.join("originals"), &paths::text(path))
    }

    pub(super) fn has_original(&self, path: &Path) -> Result<bool> {
        Ok(self.is_recorded(Mark::Saved, path)? && paths::exists(&self.original(path)))
    }

    /// What cannot be read counts as different.
    pub(super) fn differs_from_original(&self, path: &Path) -> Result<bool> {
        let content = |it: &Path| {
            it.read_link()
                .or_else(|_| sha256(&mut std::fs::File::open(it)?).map(PathBuf::from))
                .ok()
        };
        Ok(self.has_original(path)?
            && content(path).is_none_or(|it| Some(it) != content(&self.original(path))))
    }

    pub(super) fn proof_file(&self, path: &Path) -> Result<PathBuf> {
        Ok(self
            .home
            .join("proofs")
            .join(&sha256(&mut path.as_os_str().as_encoded_bytes())?[..32]))
    }

    pub(super) fn proof(&self, path: &Path) -> Result<Option<Proof>> {
        let parse = |line: &str| {
            let mut words = line.split_whitespace();
            let (kind, (whole, fraction)) = (words.next()?, words.next()?.split_once('.')?);
            Some(Proof {
                kind: [PathKind::Data, PathKind::File, PathKind::Log]
                    .into_iter()
                    .find(|it| format!("{it:?}").eq_ignore_ascii_case(kind))?,
                since: Duration::new(
                    whole.parse().ok()?,
                    format!("{fraction:0<9.9}").parse().ok()?,
                ),
                identity: words.next()?.into(),
            })
        };
        Ok(parse(&paths::read(&self.proof_file(path)?)?))
    }

    pub(super) fn prove(&self, kind: PathKind, path: &Path, since: Duration) -> Result<()> {
        paths::replace(
            &self.proof_file(path)?,
            0o644,
            &format!("{kind:?} {} {}\n", seconds(since), identity(kind, path)?).to_lowercase(),
        )
    }

    /// The injector mounts its file system only on a data folder that was just emptied.
    pub(super) fn is_injected(&self, path: &Path) -> bool {
        self.mounts
            .0
            .iter()
            .any(|it| it.is_layer() && it.place == path)
    }

    /// Why a path may be somebody else's, unless its own proof holds.
    pub(super) fn doubt(&self, path: &Path) -> Result<Option<&'static str>> {
        let earlier = &before_ordeal(path);
        Ok(match self.proof(path)? {
            _ if self.is_injected(path) => None,
            None => Some("nothing proves that Ordeal wrote it"),
            Some(proof) if !proof.fits(path)? => {
                Some("it was changed or replaced after Ordeal wrote it")
            }
            Some(proof) if proof.kind != PathKind::Data || !has_content(path)? => None,
            Some(proof) if has_older(path, proof.since)? => Some("older files were moved into it"),
            _ if self.has_only_leftovers(path)? == Some(false) => {
                Some("files were added or changed after the last run")
            }
            _ if self.is_recorded(Mark::Moved, path)?
                && !(has_content(earlier)? && files_in(path)?.is_disjoint(&files_in(earlier)?)) =>
            {
                Some("its earlier files may have been put back")
            }
            _ => None,
        })
    }

    pub(super) fn has_own_name(&self, path: &Path) -> bool {
        let is_log = |name: &str| [".log", ".log.trace"].iter().any(|it| name.ends_with(it));
        path != self.home && path.starts_with(&self.home)
            || paths::text(path)
                .strip_prefix("/var/log/ordeal-")
                .is_some_and(is_log)
    }

    /// The recorded data folders that contain a path.
    pub(super) fn folders_around(&self, path: &Path) -> Result<Vec<PathBuf>> {
        Ok(self
            .recorded(Mark::Data)?
            .into_iter()
            .filter(|it| it != path && path.starts_with(it))
            .collect())
    }

    pub(super) fn is_in_own_folder(&self, path: &Path) -> Result<bool> {
        self.folders_around(path)?
            .iter()
            .try_fold(false, |found, it| Ok(found || self.doubt(it)?.is_none()))
    }

    pub(super) fn is_ours(&self, path: &Path) -> Result<bool> {
        Ok(
            self.has_own_name(path)
                || self.doubt(path)?.is_none()
                || self.is_in_own_folder(path)?,
        )
    }

    /// A mount point, such as that of the injector's file system, can only be emptied.
    pub(super) fn delete_folder(&self, folder: &Path) -> Result<()> {
        if self.mounts.is_mounted(folder) {
            paths::empty_folder(folder)
        } else {
            paths::remove_tree(folder)
        }
    }
}

/// An unused name beside a path. Ordeal never uses such a path again.
pub(super) fn free_name(path: &Path) -> Result<PathBuf> {
    for number in 1..u32::MAX {
        let name = paths::suffixed(path, &format!(".set-aside.{number}"));
        if paths::optional(name.symlink_metadata())
            .map_err(paths::cannot("examine", &name))?
            .is_none()
        {
            return Ok(name);
        }
    }
    anyhow::bail!("no name beside {} is free", path.display())
}
