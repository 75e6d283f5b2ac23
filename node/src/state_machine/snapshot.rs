//! Serialization of the state for snapshots.
//!
//! The format is a header, and for each table its length and length-prefixed records in key order.
//! So at most one record is in memory besides the state itself. Checksums are added by `storage`.

use std::fmt::Write as _;
use std::io::{self, Read, Write};

use imbl::OrdMap;
use ring::digest::{Context, SHA256};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::State;
use super::session::Sessions;

/// Version of the format. Older versions remain readable.
const VERSION: u32 = 1;
/// A longer record indicates damage; nothing is allocated for it.
const RECORD_LEN_MAX: u32 = 256 << 20;

#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotError {
    #[error("cannot read or write the snapshot")]
    Io(#[from] io::Error),
    #[error("cannot decode a record of the snapshot")]
    Record(#[from] postcard::Error),
    #[error(
        "the snapshot has format version {0}, but this node supports versions up to {VERSION}; \
         upgrade the node"
    )]
    Newer(u32),
    #[error("a record of the snapshot claims a length of {0} bytes")]
    Oversized(u32),
}

impl State {
    pub(crate) fn write_to(&self, out: &mut impl Write) -> Result<(), SnapshotError> {
        out.write_all(&VERSION.to_le_bytes())?;
        let mut scratch = Vec::new();
        let header = (self.applied, self.clock_ms, self.revision);
        write_record(out, &mut scratch, &header)?;
        write_record(out, &mut scratch, &self.sessions.cleaned_ms)?;
        write_map(out, &mut scratch, &self.sessions.open)?;
        write_map(out, &mut scratch, &self.incarnations)?;
        write_map(out, &mut scratch, &self.leases)?;
        write_map(out, &mut scratch, &self.records)?;
        Ok(())
    }

    /// The SHA-256 of everything that a snapshot contains, in hexadecimal. Expired leases are left
    /// out, since a snapshot of an older version has some that other replicas have removed.
    pub(crate) fn hash(&self) -> String {
        let mut state = self.clone();
        state.remove_expired_leases();
        let mut hasher = Hasher(Context::new(&SHA256));
        state
            .write_to(&mut hasher)
            .expect("a state in memory can be written to memory");
        let mut text = String::new();
        for byte in hasher.0.finish().as_ref() {
            let _ = write!(text, "{byte:02x}");
        }
        text
    }

    pub(crate) fn read_from(input: &mut impl Read) -> Result<State, SnapshotError> {
        let version = u32::from_le_bytes(read_array(input)?);
        if version > VERSION {
            return Err(SnapshotError::Newer(version));
        }
        let mut scratch = Vec::new();
        let (applied, clock_ms, revision) = read_record(input, &mut scratch)?;
        let cleaned_ms = read_record(input, &mut scratch)?;
        let sessions = Sessions {
            cleaned_ms,
            open: read_map(input, &mut scratch)?,
        };
        let incarnations = read_map(input, &mut scratch)?;
        let leases = read_map(input, &mut scratch)?;
        let records: OrdMap<super::Key, super::Record> = read_map(input, &mut scratch)?;
        let size_bytes = records
            .iter()
            .map(|(key, record)| (key.len() + record.value.bytes().len()) as u64)
            .sum();
        Ok(State {
            applied,
            clock_ms,
            revision,
            size_bytes,
            records,
            leases,
            sessions,
            incarnations,
            ..State::default()
        })
    }
}

struct Hasher(Context);

impl Write for Hasher {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn write_map<K: Serialize + Ord, V: Serialize>(
    out: &mut impl Write,
    scratch: &mut Vec<u8>,
    map: &OrdMap<K, V>,
) -> Result<(), SnapshotError> {
    out.write_all(&(map.len() as u64).to_le_bytes())?;
    map.iter()
        .try_for_each(|entry| write_record(out, scratch, &entry))
}

fn read_map<K, V>(
    input: &mut impl Read,
    scratch: &mut Vec<u8>,
) -> Result<OrdMap<K, V>, SnapshotError>
where
    K: DeserializeOwned + Ord + Clone,
    V: DeserializeOwned + Clone,
{
    (0..u64::from_le_bytes(read_array(input)?))
        .map(|_| read_record(input, scratch))
        .collect()
}

fn write_record<T: Serialize>(
    out: &mut impl Write,
    scratch: &mut Vec<u8>,
    record: &T,
) -> Result<(), SnapshotError> {
    scratch.clear();
    postcard::to_io(record, &mut *scratch)?;
    out.write_all(&(scratch.len() as u32).to_le_bytes())?;
    out.write_all(scratch)?;
    Ok(())
}

fn read_record<T: DeserializeOwned>(
    input: &mut impl Read,
    scratch: &mut Vec<u8>,
) -> Result<T, SnapshotError> {
    let length = u32::from_le_bytes(read_array(input)?);
    if length > RECORD_LEN_MAX {
        return Err(SnapshotError::Oversized(length));
    }
    scratch.clear();
    if input.take(u64::from(length)).read_to_end(scratch)? < length as usize {
        return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
    }
    Ok(postcard::from_bytes(scratch)?)
}

fn read_array<const N: usize>(input: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    input.read_exact(&mut bytes)?;
    Ok(bytes)
}
