//! The states that a crash can leave on a disk.
//!
//! The file system can record all changes to the data folders. [`Recording::survival`] says which of them
//! outlast a crash at each point, [`image`] rebuilds the folders from these, and [`rebuilder`] starts the
//! daemon on the result.

mod image;
mod journal;
mod ranges;
mod rebuilder;
mod survival;

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};

use crate::Call;
pub(crate) use image::compare;
pub(crate) use journal::{Event, Journal, Named, Pending, Slot};
pub(crate) use ranges::Ranges;
pub(crate) use rebuilder::serve;
pub use rebuilder::{Launch, Request, Status};
pub use survival::{Cut, Survival};

/// The kernel copies a write page by page, and a kill can end it after each.
const PAGE_BYTES: u64 = 4096;

/// A file or a folder, for as long as a recording lasts. The data folders have the first numbers.
pub type Id = usize;

/// A folder, and a name in it.
pub type Name = (Id, String);

/// All changes to the data folders of one node, beginning with those that create their first contents.
///
/// Its file has a line of JSON with its version and the folders, and then one for each change. The line of a write is
/// followed by its data.
#[derive(Debug, Default)]
pub struct Recording {
    pub folders: Vec<String>,
    pub changes: Vec<Change>,
    /// For each change, the position of its data in the file.
    positions: Vec<usize>,
    /// Its power cuts keep the unsynced data of resized files.
    pub is_of_version_1: bool,
}

/// The first line of a recording.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Header {
    Version1(Vec<String>),
    Numbered { version: u32, folders: Vec<String> },
}

impl Header {
    const VERSION: u32 = 2;

    pub(crate) fn new(folders: &[String]) -> Header {
        Header::Numbered {
            version: Header::VERSION,
            folders: folders.to_vec(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// Since 1970. The change is complete at this time, and its caller does not know it yet.
    pub time_ns: u64,
    /// None if triggers and faults do not see it.
    pub call: Option<Call>,
    /// Two for a rename.
    pub paths: Vec<String>,
    pub effect: Effect,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    Create {
        name: Name,
        file: Id,
        kind: Kind,
        access: Access,
    },
    /// A new file without a name, from `O_TMPFILE`.
    CreateUnnamed {
        file: Id,
        access: Access,
    },
    Link {
        name: Name,
        file: Id,
    },
    Remove {
        name: Name,
    },
    Rename {
        from: Name,
        to: Name,
        file: Id,
        replaced: Option<Id>,
        is_exchange: bool,
    },
    Write {
        file: Id,
        bytes: Range<u64>,
        /// Zeros are not stored.
        is_zeros: bool,
        /// True if it comes from a shared memory map. The daemon has then changed the file earlier.
        is_mapped: bool,
    },
    Resize {
        file: Id,
        length: u64,
    },
    Allocate {
        file: Id,
        allocation: Allocation,
    },
    Access {
        file: Id,
        access: Access,
    },
    /// The extended attributes that a file has now.
    Xattrs {
        file: Id,
        all: BTreeMap<String, Vec<u8>>,
    },
    /// A file's times were set. They are not rebuilt.
    Touch {
        file: Id,
    },
    /// A file is closed after it was emptied.
    Close {
        file: Id,
    },
    Sync {
        file: Id,
        /// True for `fdatasync`.
        #[serde(default)]
        is_data_only: bool,
    },
    SyncAll,
    /// The call has failed, or had nothing to do.
    Nothing,
}

/// A call of `fallocate`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Allocation {
    pub bytes: Range<u64>,
    pub space: Space,
    /// The file has at least this length on the disk afterwards.
    pub length_min: u64,
}

/// What an [`Allocation`] makes of its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Space {
    /// They keep their contents.
    Reserved,
    Zeroed,
    /// They become a hole.
    Freed,
}

impl Allocation {
    /// The bytes that become zeros.
    pub(crate) fn cleared(&self) -> Range<u64> {
        if self.space == Space::Reserved {
            0..0
        } else {
            self.bytes.clone()
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    File,
    Folder,
    /// A symbolic link, with its target.
    Link(String),
    /// A socket, a pipe or a device. It is not rebuilt.
    Special,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Access {
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
}

/// A crash of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The number of changes that were complete.
    pub changes: usize,
    /// True if the next change is a write that has written its [`first_page`].
    pub is_mid_write: bool,
    /// None if only the daemon was killed.
    pub cut: Option<Cut>,
}

/// The number of bytes that a write puts into its first page, if it spans several.
pub fn first_page(offset: u64, length: u64) -> Option<u64> {
    Some(PAGE_BYTES - offset % PAGE_BYTES).filter(|bytes| *bytes < length)
}

/// True if a write at an offset is the rest of the one before. The kernel passes an append that crosses the end
/// of a page to FUSE in two parts.
pub fn is_rest(before: &Range<u64>, offset: u64) -> bool {
    before.end == offset
        && offset.is_multiple_of(PAGE_BYTES)
        && !before.start.is_multiple_of(PAGE_BYTES)
}

impl Effect {
    pub(crate) fn write(file: Id, offset: u64, data: &[u8], is_mapped: bool) -> Effect {
        const ZEROS: [u8; PAGE_BYTES as usize] = [0; PAGE_BYTES as usize];
        Effect::Write {
            file,
            bytes: offset..offset + data.len() as u64,
            is_zeros: data.chunks(ZEROS.len()).all(|it| *it == ZEROS[..it.len()]),
            is_mapped,
        }
    }

    /// The size of the data that follows it in a recording.
    pub(crate) fn stored_bytes(&self) -> usize {
        match self {
            Effect::Write {
                bytes,
                is_zeros: false,
                ..
            } => bytes.end.saturating_sub(bytes.start) as usize,
            _ => 0,
        }
    }

    /// True if the folders look different afterwards.
    pub fn is_visible(&self) -> bool {
        match self {
            Effect::Allocate { allocation, .. } => {
                allocation.length_min > 0 || allocation.space != Space::Reserved
            }
            Effect::CreateUnnamed { .. }
            | Effect::Touch { .. }
            | Effect::Close { .. }
            | Effect::Sync { .. }
            | Effect::SyncAll
            | Effect::Nothing => false,
            _ => true,
        }
    }

    /// True for a write that a kill can cut short.
    pub fn spans_pages(&self) -> bool {
        matches!(self, Effect::Write { bytes, .. }
            if first_page(bytes.start, bytes.end.saturating_sub(bytes.start)).is_some())
    }
}

impl Recording {
    /// Reads the contents of a recording's file.
    pub fn parse(file: &[u8]) -> Result<Recording> {
        let line = |start: usize| {
            let rest = file.get(start..)?;
            Some(&rest[..=rest.iter().position(|byte| *byte == b'\n')?])
        };
        let header = line(0).context("the recording is empty")?;
        let (folders, is_of_version_1) =
            match serde_json::from_slice(header).context("this is not a recording")? {
                Header::Version1(folders) => (folders, true),
                Header::Numbered {
                    version: Header::VERSION,
                    folders,
                } => (folders, false),
                Header::Numbered { version, .. } => {
                    bail!("the recording has version {version}; upgrade Ordeal")
                }
            };
        let mut recording = Recording {
            folders,
            is_of_version_1,
            ..Recording::default()
        };
        let mut at = header.len();
        while at != file.len() {
            let line = line(at).context("the recording is cut short")?;
            let change: Change =
                serde_json::from_slice(line).context("the recording is damaged")?;
            recording.positions.push(at + line.len());
            at = (at + line.len()).saturating_add(change.effect.stored_bytes());
            recording.changes.push(change);
        }
        Ok(recording)
    }
}
