//! Jepsen's binary files.
//!
//! `test.fressian` is one [`fressian`](super::fressian) map with the key `:history`. `test.jepsen`
//! consists of checksummed blocks, as documented in the namespace `jepsen.store.format`: an index
//! names the block of that map, which refers to the blocks of the history.

use hashbrown::HashMap;
use serde_json::Value;

use super::fields::{Names, Records};
use super::fressian::Parser;
use crate::budget::Limits;
use crate::history::{History, Mapping, ReadError, Unexpected};

const MAGIC: &[u8] = b"JEPSEN";

// The types of blocks.
const VALUE: usize = 2;
const PARTIAL_MAP: usize = 3;
const STREAM: usize = 4;
const BIG_VECTOR: usize = 5;

/// True if a file that begins like this is in one of these formats.
pub(crate) fn is_start(start: &[u8]) -> bool {
    start.starts_with(b"JEPSEN\0") || start.starts_with(b"\xc0")
}

pub(crate) fn read(bytes: &[u8], limits: Limits, mapping: &Mapping) -> Result<History, ReadError> {
    let mut file = File {
        bytes,
        offsets: HashMap::new(),
        history: History::new(),
        records: Records::new(mapping),
        limits,
    };
    let ops = if bytes.starts_with(MAGIC) {
        let root = file.read_index()?;
        file.find_history(root)?
    } else {
        match history_of(bytes, limits) {
            Err(ReadError::Binary(problem)) => {
                return Err(error(&format!(
                    "{problem} (early versions of Jepsen stored sets without their sizes)"
                )));
            }
            history => history?.unwrap_or_default(),
        }
    };
    match ops["block-ref"].as_u64() {
        Some(id) => file.push_blocks(id as usize)?,
        None => file.push_list(ops)?,
    }
    file.records.finish(&mut file.history)?;
    Ok(file.history)
}

fn error(problem: &str) -> ReadError {
    ReadError::Binary(format!(
        "cannot read Jepsen's test: {problem}; try history.edn or history.txt"
    ))
}

fn slice(bytes: &[u8], at: usize, length: usize) -> Result<&[u8], ReadError> {
    let found = bytes.get(at..).and_then(|rest| rest.get(..length));
    found.ok_or_else(|| error("the file is truncated"))
}

fn big_endian(bytes: &[u8], at: usize, length: usize) -> Result<usize, ReadError> {
    let bytes = slice(bytes, at, length)?.iter();
    Ok(bytes.fold(0, |sum, &byte| sum << 8 | usize::from(byte)))
}

/// The value of `:history` in a map.
fn history_of(map: &[u8], limits: Limits) -> Result<Option<Value>, ReadError> {
    let mut map = Parser::new(map, limits).next()?.unwrap_or_default();
    Ok(map.get_mut("history").map(Value::take))
}

struct File<'a> {
    bytes: &'a [u8],
    /// The offsets of unread blocks, by ID. Each is read once, so references cannot form a loop.
    offsets: HashMap<usize, usize>,
    history: History,
    records: Records,
    limits: Limits,
}

impl<'a> File<'a> {
    /// Returns the ID of the root block.
    fn read_index(&mut self) -> Result<usize, ReadError> {
        if big_endian(self.bytes, MAGIC.len(), 4)? > 1 {
            return Err(error("only versions 0 and 1 are supported"));
        }
        let (_, index) = self.block_at(big_endian(self.bytes, MAGIC.len() + 4, 8)?)?;
        let root = big_endian(index, 0, 4)?;
        for entry in index[4..].chunks(12) {
            self.offsets
                .insert(big_endian(entry, 0, 4)?, big_endian(entry, 4, 8)?);
        }
        Ok(root)
    }

    /// The type and the data of a block. Its header has a length, a checksum and the type.
    fn block_at(&self, offset: usize) -> Result<(usize, &'a [u8]), ReadError> {
        let block = slice(self.bytes, offset, big_endian(self.bytes, offset, 8)?)?;
        // The type has 16 bits, but takes 16 bytes.
        let (type_, data) = (slice(block, 12, 16)?, &block[28..]);
        let mut checksum = flate2::Crc::new();
        for part in [data, &block[..8], &[0; 4], type_] {
            checksum.update(part);
        }
        if checksum.sum() as usize != big_endian(block, 8, 4)? {
            return Err(error(&format!("wrong checksum at byte {offset}")));
        }
        Ok((big_endian(type_, 0, 2)?, data))
    }

    fn block(&mut self, id: usize) -> Result<(usize, &'a [u8]), ReadError> {
        self.limits.check()?;
        let offset = self.offsets.remove(&id);
        self.block_at(offset.ok_or_else(|| error("it has no history"))?)
    }

    /// Looks for the history in a map that may continue in other blocks.
    fn find_history(&mut self, mut id: usize) -> Result<Value, ReadError> {
        loop {
            let (type_, mut map) = self.block(id)?;
            if type_ == PARTIAL_MAP {
                (id, map) = (big_endian(map, 0, 4)?, &map[4..]);
            }
            if let Some(history) = history_of(map, self.limits)? {
                return Ok(history);
            }
        }
    }

    fn push_blocks(&mut self, id: usize) -> Result<(), ReadError> {
        let mut pending = vec![id];
        while let Some(id) = pending.pop() {
            let (type_, data) = self.block(id)?;
            let mut parser = Parser::new(data, self.limits);
            match type_ {
                VALUE => self.push_list(parser.next()?.unwrap_or_default())?,
                STREAM => {
                    while let Some(op) = parser.next()? {
                        self.push(op)?;
                    }
                }
                // A count, then the first index and the ID of each chunk.
                BIG_VECTOR => {
                    for chunk in data.get(8..).unwrap_or_default().chunks(12).rev() {
                        pending.push(big_endian(chunk, 8, 4)?);
                    }
                }
                _ => return Err(error(&format!("block {id} has the unknown type {type_}"))),
            }
        }
        Ok(())
    }

    fn push_list(&mut self, ops: Value) -> Result<(), ReadError> {
        let Value::Array(ops) = ops else {
            return Err(error("it has no history"));
        };
        ops.into_iter().try_for_each(|op| self.push(op))
    }

    fn push(&mut self, op: Value) -> Result<(), ReadError> {
        let row = self.history.len();
        self.records
            .push(&mut self.history, op, Names::Keywords, None)
            .map_err(|it| {
                let Unexpected { expected, found } = it;
                error(&format!("op {row}: expected {expected}, found {found}"))
            })
    }
}
