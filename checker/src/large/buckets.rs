//! Operations on disk, grouped by the hash of their keys.
//!
//! All buckets share one temporary file, which has no name and so never outlives the process.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use super::router::{Route, Router};
use crate::budget::Exhausted;
use crate::history::formats::blocks::{self, Block};
use crate::history::{Extent, History, ReadError};
use crate::parallel;

/// Each level of buckets uses one byte of the hash.
const COUNT: usize = 256;

/// The maximum number of buckets that are loaded in parallel.
const LOADED_MAX: usize = 8;

/// The history of a bucket and the bytes that all loaded buckets hold, or the reason why it was not
/// loaded.
pub(super) type Loaded = Result<(History, usize), String>;

pub(super) struct Buckets {
    all: Vec<Bucket>,
    file: Mutex<File>,
    folder: PathBuf,
    /// The memory that loaded buckets may take. Only a single key may take more.
    bytes_max: usize,
    level: usize,
}

#[derive(Default)]
struct Bucket {
    unwritten: Block,
    /// The positions of its blocks in the file.
    blocks: Vec<Range<u64>>,
    ops: usize,
    encoded_bytes: usize,
    first_hash: Option<u64>,
    has_several_keys: bool,
}

impl Bucket {
    fn flush(&mut self, file: &mut File) -> io::Result<()> {
        self.encoded_bytes += self.unwritten.bytes();
        let start = file.stream_position()?;
        let written = self.unwritten.flush(file);
        written
            .map_err(|error| io::Error::other(format!("cannot write a temporary file: {error}")))?;
        self.blocks.push(start..file.stream_position()?);
        Ok(())
    }

    /// An estimate of its size as a history.
    fn memory_bytes(&self) -> usize {
        self.ops * 32 + self.encoded_bytes
    }
}

impl Buckets {
    pub(super) fn new(folder: &Path, bytes_max: usize) -> io::Result<Self> {
        Ok(Buckets {
            all: (0..COUNT).map(|_| Bucket::default()).collect(),
            file: Mutex::new(tempfile::tempfile_in(folder).or_else(|_| tempfile::tempfile())?),
            folder: folder.to_owned(),
            bytes_max,
            level: 0,
        })
    }

    pub(super) fn ops(&self) -> usize {
        self.all.iter().map(|bucket| bucket.ops).sum()
    }

    /// Adds the next ops.
    pub(super) fn add(&mut self, part: &History, routes: &[Route]) -> io::Result<()> {
        let block_bytes = (self.bytes_max / COUNT / 4).clamp(1 << 10, 1 << 17);
        let file = self.file.get_mut().unwrap_or_else(PoisonError::into_inner);
        for &(row, hash) in routes {
            let bucket = &mut self.all[usize::from(hash.to_le_bytes()[self.level])];
            bucket.has_several_keys |= *bucket.first_hash.get_or_insert(hash) != hash;
            bucket.ops += 1;
            bucket.unwritten.push(part, row);
            if bucket.unwritten.bytes() >= block_bytes {
                bucket.flush(file)?;
            }
        }
        Ok(())
    }

    /// Calls `each` with each bucket, until the deadline.
    pub(super) fn visit(
        mut self,
        key_bytes_max: usize,
        deadline: Option<Instant>,
        each: &mut dyn FnMut(Loaded),
    ) -> Result<(), ReadError> {
        self.all.retain(|bucket| bucket.ops > 0);
        let file = self.file.get_mut().unwrap_or_else(PoisonError::into_inner);
        for bucket in &mut self.all {
            bucket.flush(file)?;
            bucket.unwritten = Block::default();
        }
        let mut rest = self.all.as_slice();
        while let Some(bucket) = rest.first() {
            let count = count_fitting(rest, self.bytes_max.min(key_bytes_max)).max(1);
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                each(Err(Exhausted::Time.into()));
            } else if bucket.memory_bytes() > self.bytes_max && bucket.has_several_keys {
                self.split(bucket)?.visit(key_bytes_max, deadline, each)?;
            } else if bucket.memory_bytes() > key_bytes_max {
                let (key, ops) = (self.load(&bucket.blocks[..1])?.op(0).key, bucket.ops);
                each(Err(format!(
                    "the {ops} ops of key {key} exceed the memory budget; raise it, or use more keys"
                )));
            } else {
                let loaded = parallel::map(count, &|number| self.load(&rest[number].blocks));
                let loaded = loaded.into_iter().collect::<Result<Vec<History>, _>>()?;
                let held: usize = loaded.iter().map(History::memory_bytes).sum();
                for history in loaded {
                    each(Ok((history, held)));
                }
            }
            rest = &rest[count..];
        }
        Ok(())
    }

    fn split(&self, bucket: &Bucket) -> Result<Buckets, ReadError> {
        let mut smaller = Buckets::new(&self.folder, self.bytes_max)?;
        smaller.level = self.level + 1;
        let mut router = Router::default();
        for block in bucket.blocks.chunks(1) {
            let part = self.load(block)?;
            let rows: Vec<Route> = (0..part.len())
                .map(|row| router.route(&part, row))
                .collect();
            smaller.add(&part, &rows)?;
        }
        Ok(smaller)
    }

    fn load(&self, positions: &[Range<u64>]) -> Result<History, ReadError> {
        let (mut history, mut bytes) = (History::new(), Vec::<u8>::new());
        history.extent = Extent::SomeKeys;
        for block in positions {
            bytes.resize((block.end - block.start) as usize, 0);
            let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
            file.seek(SeekFrom::Start(block.start))?;
            file.read_exact(&mut bytes)?;
            drop(file);
            blocks::read(&mut bytes.as_slice(), &mut history)?;
        }
        Ok(history)
    }
}

/// The number of leading buckets that may be loaded together.
fn count_fitting(buckets: &[Bucket], bytes_max: usize) -> usize {
    let mut bytes = 0;
    let fitting = buckets.iter().take(LOADED_MAX).take_while(|bucket| {
        bytes += bucket.memory_bytes();
        bytes <= bytes_max
    });
    fitting.count()
}
