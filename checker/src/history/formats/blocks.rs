//! The compact format: columns, in blocks that are compressed with zstd.
//!
//! A file is [`MAGIC`] and any number of blocks. A block is its length as four little-endian bytes,
//! their complement, and a zstd frame with a checksum. Each block can be read by itself, so a
//! truncated file is a prefix of its history.
//!
//! A frame has ten columns, each preceded by its length. All numbers are LEB128.
//!
//! | column | for each op |
//! | --- | --- |
//! | flags | the type; plus 4 with an error, 8 with a node, 16 with a revision, 32 without real time |
//! | index, time | the difference from the previous op of the block, modulo 2^64 |
//! | process | its number; 2^32 - 1 for the nemesis |
//! | f | the length and the name |
//! | key, value, error, node | 0 for null; 2n + 1 for an integer n ≥ 0; or twice a length, and JSON |
//! | revision | the number |

use std::io::{self, Read};

use super::scan::Scanner;
use crate::history::{History, ReadError, Type, ValueId, Values};

pub(crate) const MAGIC: &[u8] = b"ordeal blocks 1\n";

/// The maximum size of a block, compressed or not.
const BYTES_MAX: usize = 1 << 29;

const HAS_ERROR: u8 = 4;
const HAS_NODE: u8 = 8;
const HAS_REVISION: u8 = 16;
const NO_REAL_TIME: u8 = 32;

/// A block that is being filled.
#[derive(Default)]
pub(crate) struct Block {
    columns: [Vec<u8>; 10],
    index: u64,
    time: u64,
}

impl Block {
    /// The size without compression.
    pub(crate) fn bytes(&self) -> usize {
        self.columns.iter().map(Vec::len).sum()
    }

    pub(crate) fn push(&mut self, history: &History, row: usize) {
        let [
            flags,
            index,
            time,
            process,
            f,
            key,
            value,
            error,
            node,
            revision,
        ] = &mut self.columns;
        let (op, op_index, values) = (history.row(row), history.index(row), history.values());
        put_number(index, op_index.wrapping_sub(self.index));
        put_number(time, op.time.wrapping_sub(self.time));
        (self.index, self.time) = (op_index, op.time);
        put_number(process, op.process.raw().into());
        put_bytes(f, op.f.as_bytes());
        put_value(key, values, op.key);
        put_value(value, values, op.value);
        let mut bits = op.type_ as u8;
        if let Some(id) = history.error_id(row) {
            bits |= HAS_ERROR;
            put_value(error, values, id);
        }
        if let Some(id) = history.node(row) {
            bits |= HAS_NODE;
            put_value(node, values, id);
        }
        if let Some(number) = history.revision(row) {
            bits |= HAS_REVISION;
            put_number(revision, number);
        }
        if history.is_without_real_time() {
            bits |= NO_REAL_TIME;
        }
        flags.push(bits);
    }

    /// Writes the block and empties it.
    pub(crate) fn flush(&mut self, output: &mut dyn io::Write) -> io::Result<()> {
        let mut plain = Vec::with_capacity(self.bytes() + self.columns.len() * size_of::<u64>());
        for column in &mut self.columns {
            put_bytes(&mut plain, column);
            column.clear();
        }
        (self.index, self.time) = (0, 0);
        let mut compressor = zstd::bulk::Compressor::new(1)?;
        compressor.include_checksum(true)?;
        let frame = compressor.compress(&plain)?;
        let length = frame.len() as u32;
        output.write_all([length, !length].map(u32::to_le_bytes).as_flattened())?;
        output.write_all(&frame)
    }
}

/// Writes all ops of a history as blocks.
pub(crate) fn write(history: &History, output: &mut dyn io::Write) -> io::Result<()> {
    const BLOCK_BYTES: usize = 1 << 20;
    let mut block = Block::default();
    for row in 0..history.len() {
        block.push(history, row);
        if block.bytes() >= BLOCK_BYTES || row + 1 == history.len() {
            block.flush(output)?;
        }
    }
    Ok(())
}

fn put_number(column: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        column.push(number as u8 | 0x80);
        number >>= 7;
    }
    column.push(number as u8);
}

fn put_bytes(column: &mut Vec<u8>, bytes: &[u8]) {
    put_number(column, bytes.len() as u64);
    column.extend_from_slice(bytes);
}

fn put_value(column: &mut Vec<u8>, values: &Values, id: ValueId) {
    let mut put_json = |json: &[u8]| {
        put_number(column, json.len() as u64 * 2);
        column.extend_from_slice(json);
    };
    match id.small_integer() {
        Some(integer @ 0..) => put_number(column, integer as u64 * 2 + 1),
        Some(negative) => put_json(negative.to_string().as_bytes()),
        None if id.is_null() => column.push(0),
        None => put_json(values.json_bytes(id).unwrap_or_default()),
    }
}

/// Appends the ops of the next block to a history. Returns false at the end of the input.
pub(crate) fn read(input: &mut dyn Read, history: &mut History) -> Result<bool, ReadError> {
    let damaged = || ReadError::Binary("a block of the history is damaged".into());
    let (mut header, mut frame) = (Vec::new(), Vec::new());
    input.take(8).read_to_end(&mut header)?;
    if let ([length, complement], _) = header.as_chunks() {
        let length = u32::from_le_bytes(*length);
        if length != !u32::from_le_bytes(*complement) || length as usize > BYTES_MAX {
            return Err(damaged());
        }
        if input.take(length.into()).read_to_end(&mut frame)? == length as usize {
            return decode(&frame, history).map(|()| true).ok_or_else(damaged);
        }
    }
    if !header.is_empty() {
        history.note_truncated("the last block");
    }
    Ok(false)
}

fn decode(frame: &[u8], history: &mut History) -> Option<()> {
    const OPS_MAX: usize = 1 << 20;
    const PROCESS_SLOTS: usize = 256;
    let size = zstd::zstd_safe::get_frame_content_size(frame).ok()??;
    let plain = zstd::bulk::decompress(frame, BYTES_MAX.min(size as usize)).ok()?;
    let mut rest = Column(&plain);
    let mut columns = [Column(&[]); 10];
    for column in &mut columns {
        *column = Column(rest.bytes()?);
    }
    let [
        flags,
        indexes,
        times,
        process,
        f,
        key,
        value,
        error,
        node,
        revision,
    ] = &mut columns;
    if flags.0.len() > OPS_MAX {
        return None;
    }
    let (mut index, mut time) = (0_u64, 0_u64);
    // A completion repeats much of its invocation, and comparing is faster than interning.
    let mut recent = vec![[Decoded::default(); 4]; PROCESS_SLOTS];
    for &bits in flags.0 {
        index = index.wrapping_add(indexes.number()?);
        time = time.wrapping_add(times.number()?);
        let process = u32::try_from(process.number()?).ok()?;
        let name = f.bytes()?;
        let known = history
            .functions()
            .iter()
            .position(|it| it.as_bytes() == name);
        let f = match known {
            Some(number) => number as u16,
            None => history.function(str::from_utf8(name).ok()?)?,
        };
        let [last_key, last_value, last_error, last_node] =
            &mut recent[process as usize % PROCESS_SLOTS];
        let key = key.value(history, last_key)?;
        let value = value.value(history, last_value)?;
        let row = history.push_row(
            time,
            process,
            Type::ALL[usize::from(bits & 3)],
            f,
            key,
            value,
        );
        history.set_index(row, index);
        if bits & HAS_ERROR != 0 {
            let error = error.value(history, last_error)?;
            history.set_error(row, error);
        }
        if bits & HAS_NODE != 0 {
            let node = node.value(history, last_node)?;
            history.set_node(row, node);
        }
        if bits & HAS_REVISION != 0 {
            history.set_revision(row, revision.number()?);
        }
        if bits & NO_REAL_TIME != 0 && !history.is_without_real_time() {
            history.set_without_real_time();
        }
    }
    Some(())
}

/// A value that was already interned.
#[derive(Clone, Copy, Default)]
struct Decoded<'a> {
    json: &'a [u8],
    id: ValueId,
}

/// The unread rest of a column.
#[derive(Clone, Copy)]
struct Column<'a>(&'a [u8]);

impl<'a> Column<'a> {
    fn number(&mut self) -> Option<u64> {
        let mut number = 0;
        for digit in 0..10 {
            let byte = *self.0.split_off_first()?;
            number |= u64::from(byte & 0x7f) << (7 * digit);
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.number()? as usize;
        self.0.split_off(..length)
    }

    fn value(&mut self, history: &mut History, last: &mut Decoded<'a>) -> Option<ValueId> {
        let values = history.values_mut();
        let json = match self.number()? {
            0 => return Some(ValueId::NULL),
            odd if odd % 2 == 1 => return Some(values.integer((odd / 2).cast_signed())),
            even => self.0.split_off(..even as usize / 2)?,
        };
        if json != last.json {
            let mut scanner = Scanner::new(json);
            let id = scanner.value(values, &mut Vec::new());
            let id = id.filter(|_| scanner.at_end().is_some());
            let id = id.or_else(|| Some(values.intern(&serde_json::from_slice(json).ok()?)))?;
            *last = Decoded { json, id };
        }
        Some(last.id)
    }
}
