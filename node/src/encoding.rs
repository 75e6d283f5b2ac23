//! Binary encoding of Raft's types, shared by the log and the connections between peers.
//!
//! Later versions of this program must be able to read it, so the format is written by hand and not
//! derived from the types. Integers are LEB128 varints and byte strings are length-prefixed.
//! Decoding never allocates more than the length of the input.

use bytes::Bytes;
use raft::{Configuration, Entry, HardState, Index, NodeId, Payload, SnapshotMeta, Term};
use std::collections::{BTreeMap, BTreeSet};

/// Identifies a Raft group of the node; groups are numbered from 0.
pub(crate) type GroupId = u32;

/// The bytes cannot be decoded. Names the part that is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed {0}")]
pub(crate) struct Malformed(pub(crate) &'static str);

/// Appends an integer as a LEB128 varint of 1 to 10 bytes.
pub(crate) fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Appends a flag, followed by the integer if there is one.
pub(crate) fn put_optional(out: &mut Vec<u8>, value: Option<u64>) {
    out.push(u8::from(value.is_some()));
    if let Some(value) = value {
        put_varint(out, value);
    }
}

/// Appends a length-prefixed byte string.
pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Decodes a buffer. The byte strings it returns share the buffer.
#[derive(Clone, Debug)]
pub(crate) struct Reader {
    bytes: Bytes,
    at: usize,
}

impl Reader {
    pub(crate) fn new(bytes: Bytes) -> Reader {
        Reader { bytes, at: 0 }
    }

    /// Number of unread bytes.
    pub(crate) fn remaining(&self) -> usize {
        self.bytes.len() - self.at
    }

    /// Fails if there are unread bytes, so that every value has only one encoding.
    pub(crate) fn finish(&self) -> Result<(), Malformed> {
        if self.remaining() == 0 {
            Ok(())
        } else {
            Err(Malformed("trailing bytes"))
        }
    }

    pub(crate) fn byte(&mut self) -> Result<u8, Malformed> {
        let byte = *self.bytes.get(self.at).ok_or(Malformed("end of bytes"))?;
        self.at += 1;
        Ok(byte)
    }

    pub(crate) fn flag(&mut self) -> Result<bool, Malformed> {
        match self.byte()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(Malformed("flag")),
        }
    }

    pub(crate) fn varint(&mut self) -> Result<u64, Malformed> {
        let mut value = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            if shift == 63 && byte > 1 {
                return Err(Malformed("varint"));
            }
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(Malformed("varint"))
    }

    pub(crate) fn optional(&mut self) -> Result<Option<u64>, Malformed> {
        self.flag()?.then(|| self.varint()).transpose()
    }

    /// Reads the number of items that follow, each of at least `item_len_min` bytes. Fails if they
    /// do not fit into the rest of the buffer.
    pub(crate) fn count(&mut self, item_len_min: usize) -> Result<usize, Malformed> {
        let count = self.varint()?;
        if count > (self.remaining() / item_len_min.max(1)) as u64 {
            return Err(Malformed("count"));
        }
        Ok(count as usize)
    }

    /// Reads a length-prefixed byte string.
    pub(crate) fn bytes(&mut self) -> Result<Bytes, Malformed> {
        let len = self.count(1)?;
        let bytes = self.bytes.slice(self.at..self.at + len);
        self.at += len;
        Ok(bytes)
    }

    /// Reads the rest of the buffer.
    pub(crate) fn rest(&mut self) -> Bytes {
        let bytes = self.bytes.slice(self.at..);
        self.at = self.bytes.len();
        bytes
    }
}

pub(crate) fn put_hard_state(out: &mut Vec<u8>, hard_state: HardState) {
    put_varint(out, hard_state.term);
    put_optional(out, hard_state.vote);
}

pub(crate) fn hard_state(reader: &mut Reader) -> Result<HardState, Malformed> {
    let term = reader.varint()?;
    let vote = reader.optional()?;
    Ok(HardState { term, vote })
}

const EMPTY: u8 = 0;
const COMMAND: u8 = 1;
const CONFIGURATION: u8 = 2;

/// Maximum size of an entry without its command: term, kind and length.
const ENTRY_OVERHEAD_MAX: usize = 10 + 1 + 10;

/// Appends contiguous entries. Only the first index is encoded.
pub(crate) fn put_entries(out: &mut Vec<u8>, entries: &[Entry]) {
    put_varint(out, entries.first().map_or(0, |entry| entry.index));
    put_varint(out, entries.len() as u64);
    for (offset, entry) in entries.iter().enumerate() {
        assert_eq!(
            entry.index,
            entries[0].index + offset as u64,
            "entries must be contiguous"
        );
        put_varint(out, entry.term);
        match &entry.payload {
            Payload::Empty => out.push(EMPTY),
            Payload::Command(command) => {
                out.push(COMMAND);
                put_bytes(out, command);
            }
            Payload::Configuration(configuration) => {
                out.push(CONFIGURATION);
                put_configuration(out, configuration);
            }
        }
    }
}

/// Reads entries. Their commands share the reader's buffer.
pub(crate) fn entries(reader: &mut Reader) -> Result<Vec<Entry>, Malformed> {
    let first: Index = reader.varint()?;
    let count = reader.count(2)?;
    if first == 0 && count > 0 || first.checked_add(count as u64).is_none() {
        return Err(Malformed("entry index"));
    }
    let mut entries = Vec::with_capacity(count.min(4096));
    for offset in 0..count as u64 {
        let term: Term = reader.varint()?;
        let payload = match reader.byte()? {
            EMPTY => Payload::Empty,
            COMMAND => Payload::Command(reader.bytes()?),
            CONFIGURATION => Payload::Configuration(Box::new(configuration(reader)?)),
            _ => return Err(Malformed("entry kind")),
        };
        entries.push(Entry {
            index: first + offset,
            term,
            payload,
        });
    }
    Ok(entries)
}

/// Copies commands of at least `len_min` bytes out of the buffer that they were read from, which
/// they would otherwise keep in memory.
pub(crate) fn copy_commands(entries: &mut [Entry], len_min: usize) {
    for entry in entries {
        if let Payload::Command(command) = &mut entry.payload
            && command.len() >= len_min
        {
            *command = Bytes::copy_from_slice(command);
        }
    }
}

/// Upper bound of an entry's encoded size.
pub(crate) fn entry_len(entry: &Entry) -> usize {
    ENTRY_OVERHEAD_MAX
        + match &entry.payload {
            Payload::Empty => 0,
            Payload::Command(command) => command.len(),
            Payload::Configuration(configuration) => {
                let members = configuration.voters.len()
                    + configuration.outgoing.len()
                    + configuration.learners.len()
                    + configuration.learners_next.len()
                    + configuration.joining.len();
                let context: usize = configuration
                    .context
                    .values()
                    .map(|value| value.len() + 20)
                    .sum();
                64 + members * 10 + context
            }
        }
}

pub(crate) fn put_configuration(out: &mut Vec<u8>, configuration: &Configuration) {
    let Configuration {
        voters,
        outgoing,
        learners,
        learners_next,
        joining,
        auto_leave,
        context,
    } = configuration;
    for ids in [voters, outgoing, learners, learners_next, joining] {
        put_varint(out, ids.len() as u64);
        for &id in ids {
            put_varint(out, id);
        }
    }
    out.push(u8::from(*auto_leave));
    put_varint(out, context.len() as u64);
    for (&id, value) in context {
        put_varint(out, id);
        put_bytes(out, value);
    }
}

pub(crate) fn configuration(reader: &mut Reader) -> Result<Configuration, Malformed> {
    let mut ids = || -> Result<BTreeSet<NodeId>, Malformed> {
        let count = reader.count(1)?;
        (0..count).map(|_| reader.varint()).collect()
    };
    let (voters, outgoing, learners) = (ids()?, ids()?, ids()?);
    let (learners_next, joining) = (ids()?, ids()?);
    let auto_leave = reader.flag()?;
    let mut context = BTreeMap::new();
    for _ in 0..reader.count(2)? {
        let id = reader.varint()?;
        // Copied, since a configuration would otherwise keep the whole buffer in memory.
        let value = Bytes::copy_from_slice(&reader.bytes()?);
        context.insert(id, value);
    }
    Ok(Configuration {
        voters,
        outgoing,
        learners,
        learners_next,
        joining,
        auto_leave,
        context,
    })
}

pub(crate) fn put_snapshot_meta(out: &mut Vec<u8>, meta: &SnapshotMeta) {
    put_varint(out, meta.index);
    put_varint(out, meta.term);
    put_configuration(out, &meta.configuration);
}

pub(crate) fn snapshot_meta(reader: &mut Reader) -> Result<SnapshotMeta, Malformed> {
    let (index, term) = (reader.varint()?, reader.varint()?);
    Ok(SnapshotMeta {
        index,
        term,
        configuration: configuration(reader)?,
    })
}
