//! The files in which a run records its history.
//!
//! A short run has only [`FILE`]. When that has grown large, it moves into [`FOLDER`] as the first of
//! numbered *segments*, so that nobody mistakes a part of the history for the whole:
//!
//! ```text
//! history/000001.blocks    compressed
//! history/000002.jsonl     complete, and being compressed
//! history/000003.jsonl     being written
//! ```
//!
//! A segment is synced before the next one is created, and its lines are deleted only after its blocks
//! are synced. So a crash at any moment leaves a prefix of the history, and a history can be read while
//! it is being recorded.
//!
//! An incomplete copy is refused: each segment but the last ends with an empty line, and the last one is
//! never compressed.

use std::fs::{self, File};
use std::io::{self, BufReader, Cursor, Read, Seek, SeekFrom, Write};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use crate::history::History;
use crate::history::formats::{blocks, jsonl};

/// The name of a history that has a single file.
pub const FILE: &str = "history.jsonl";

/// The name of the folder with the segments.
pub const FOLDER: &str = "history";

/// The last bytes of a complete segment.
const END: &[u8] = b"\n\n";

/// True if the folder of a run has a history.
pub fn exists(run: &Path) -> bool {
    run.join(FILE).is_file() || Segment::first(&run.join(FOLDER)).exists()
}

/// A numbered file with consecutive ops of a history.
#[derive(Clone, Debug)]
pub struct Segment {
    folder: PathBuf,
    number: u32,
}

impl Segment {
    pub(super) fn first(folder: &Path) -> Segment {
        Segment {
            folder: folder.to_owned(),
            number: 1,
        }
    }

    /// Turns the [`FILE`] of a run into its first segment.
    ///
    /// # Errors
    /// If the file cannot be moved.
    pub fn split_off(run: &Path) -> io::Result<Segment> {
        let first = Segment::first(&run.join(FOLDER));
        fs::create_dir(&first.folder)?;
        fs::rename(run.join(FILE), first.path("jsonl"))?;
        File::open(run)?.sync_all()?;
        Ok(first)
    }

    /// Completes and syncs this segment. Creates the next one, and returns its file for writing.
    ///
    /// # Errors
    /// If the file cannot be created.
    pub fn create_next(&self) -> io::Result<(Segment, File)> {
        let mut own = File::options().append(true).open(self.path("jsonl"))?;
        own.write_all(END)?;
        own.sync_data()?;
        let next = self.with_number(self.number + 1);
        let file = File::create_new(next.path("jsonl"))?;
        File::open(&self.folder)?.sync_all()?;
        Ok((next, file))
    }

    /// Replaces the lines of a complete segment with blocks.
    ///
    /// # Errors
    /// If reading or writing fails. The lines are kept then.
    pub fn compress(&self) -> io::Result<()> {
        let mut temporary = tempfile::NamedTempFile::new_in(&self.folder)?;
        let lines = File::open(self.path("jsonl"))?;
        // A temporary file is readable only by its owner.
        fs::set_permissions(temporary.path(), lines.metadata()?.permissions())?;
        temporary.write_all(blocks::MAGIC)?;
        encode(lines, &mut temporary)?;
        temporary.write_all(END)?;
        temporary.as_file().sync_all()?;
        temporary.persist(self.path("blocks"))?;
        File::open(&self.folder)?.sync_all()?;
        fs::remove_file(self.path("jsonl"))
    }

    fn with_number(&self, number: u32) -> Segment {
        Segment {
            number,
            ..self.clone()
        }
    }

    fn path(&self, extension: &str) -> PathBuf {
        self.folder.join(format!("{:06}.{extension}", self.number))
    }

    pub(super) fn exists(&self) -> bool {
        self.path("jsonl").is_file() || self.path("blocks").is_file()
    }

    /// The blocks of the segment. The lines are tried first: once they are gone, the blocks exist.
    fn open(&self, is_last: bool) -> io::Result<Box<dyn Read>> {
        if let Ok(mut lines) = File::open(self.path("jsonl")) {
            if !is_last {
                complete_length(&mut lines)?;
            }
            let mut blocks = Vec::new();
            encode(lines, &mut blocks)?;
            return Ok(Box::new(Cursor::new(blocks)));
        }
        let mut file = File::open(self.path("blocks"))?;
        let length = complete_length(&mut file)?;
        let mut blocks = file.take(length);
        blocks.read_exact(&mut [0; blocks::MAGIC.len()])?;
        Ok(Box::new(blocks))
    }
}

/// The length of a segment without its [`END`]. Fails if that is missing.
fn complete_length(file: &mut File) -> io::Result<u64> {
    let length = file.metadata()?.len().saturating_sub(END.len() as u64);
    let mut end = Vec::new();
    file.seek(SeekFrom::Start(length))?;
    file.read_to_end(&mut end)?;
    file.rewind()?;
    if end != END {
        return Err(io::Error::other("the file is truncated"));
    }
    Ok(length)
}

/// Converts lines to blocks.
fn encode(lines: File, output: &mut dyn Write) -> io::Result<()> {
    let mut lines = BufReader::with_capacity(4 << 20, lines);
    let mut reader = jsonl::Reader::default();
    loop {
        let mut part = History::new();
        let has_more = reader.advance(&mut lines, &mut part);
        blocks::write(&part, output)?;
        if !has_more.map_err(io::Error::other)? {
            return Ok(());
        }
    }
}

/// All segments in a folder as one stream of blocks, and its approximate length.
pub(super) fn open(folder: &Path) -> io::Result<(Box<dyn Read>, u64)> {
    /// Blocks are about this many times smaller than lines.
    const COMPRESSION: u64 = 12;
    // The last segment is chosen now. If one that is created later were read too, the lines that were
    // appended to its predecessor in the meantime would be missing.
    let (mut last, mut length) = ((1, false), 0);
    for entry in folder.read_dir()? {
        let entry = entry?;
        if let Some((stem, extension)) = entry.file_name().to_string_lossy().split_once('.')
            && let Ok(number) = stem.parse()
        {
            last = last.max((number, extension == "jsonl"));
            let bytes = entry.metadata().map_or(0, |it| it.len());
            length += bytes / if extension == "jsonl" { COMPRESSION } else { 1 };
        }
    }
    let (last, is_tail) = last;
    if !is_tail {
        return Err(io::Error::other(format!("segment {} is missing", last + 1)));
    }
    let stream = Stream {
        first: Segment::first(folder),
        unopened: 1..=last,
        current: Box::new(blocks::MAGIC),
    };
    Ok((Box::new(stream), length))
}

struct Stream {
    first: Segment,
    unopened: RangeInclusive<u32>,
    current: Box<dyn Read>,
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let length = self.current.read(buffer)?;
            if length > 0 || buffer.is_empty() {
                return Ok(length);
            }
            let Some(number) = self.unopened.next() else {
                return Ok(0);
            };
            let opened = self
                .first
                .with_number(number)
                .open(self.unopened.is_empty());
            self.current =
                opened.map_err(|error| io::Error::other(format!("segment {number}: {error}")))?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compression_keeps_the_permissions_of_a_segment() {
        let folder = tempfile::tempdir().unwrap();
        let segment = Segment::first(folder.path());
        let permissions = |extension| segment.path(extension).metadata().unwrap().permissions();
        fs::write(segment.path("jsonl"), END).unwrap();
        let before = permissions("jsonl");
        segment.compress().unwrap();
        assert_eq!(permissions("blocks"), before);
    }
}
