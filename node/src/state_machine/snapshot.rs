//! Serialization of the state for snapshots.
//!
//! The format is a header, and for each table its length and length-prefixed records in key order.
//! So only a few records are in memory besides the state itself. Checksums are added by `storage`.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::io::{self, Read, Write};
use std::ops::Range;
use std::sync::mpsc::channel;
use std::thread;

use imbl::OrdMap;
use ring::digest::{Context, SHA256};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::State;
use super::session::{Session, Sessions};

/// Version of the format. Older versions remain readable.
const VERSION: u32 = 1;
/// A longer record indicates damage; nothing is allocated for it.
const RECORD_LEN_MAX: u32 = 256 << 20;
/// Records are decoded in batches of about this length.
const BATCH_LEN: usize = 512 << 10;
/// More threads would only wait for the one that reads.
const DECODERS_MAX: usize = 4;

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

    /// The number of bytes that [`write_to`](Self::write_to) writes.
    pub(crate) fn encoded_len(&self) -> u64 {
        let mut len = 0;
        self.visit_bytes(|bytes| len += bytes.len() as u64);
        len
    }

    fn visit_bytes(&self, visit: impl FnMut(&[u8])) {
        self.write_to(&mut Visitor(visit))
            .expect("a state in memory can be written to memory");
    }

    /// The SHA-256 of everything that a snapshot contains, in hexadecimal. Expired leases are left
    /// out, since a snapshot of an older version has some that other replicas have removed.
    pub(crate) fn hash(&self) -> String {
        let mut state = self.clone();
        state.remove_expired_leases();
        let mut hasher = Context::new(&SHA256);
        state.visit_bytes(|bytes| hasher.update(bytes));
        let mut text = String::new();
        for byte in hasher.finish().as_ref() {
            let _ = write!(text, "{byte:02x}");
        }
        text
    }

    pub(crate) fn read_from(input: &mut impl Read) -> Result<State, SnapshotError> {
        let version = u32::from_le_bytes(read_array(input)?);
        if version > VERSION {
            return Err(SnapshotError::Newer(version));
        }
        let (applied, clock_ms, revision) = read_record(input)?;
        let sessions = read_sessions(input)?;
        let incarnations = read_map(input)?;
        let leases = read_map(input)?;
        let records: OrdMap<super::Key, super::Record> = read_map(input)?;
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

struct Visitor<F>(F);

impl<F: FnMut(&[u8])> Write for Visitor<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0(bytes);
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

fn read_sessions(input: &mut impl Read) -> Result<Sessions, SnapshotError> {
    let mut sessions = Sessions {
        cleaned_ms: read_record(input)?,
        ..Sessions::default()
    };
    let mut values = BTreeSet::new();
    for _ in 0..u64::from_le_bytes(read_array(input)?) {
        let (id, mut session): (u64, Session) = read_record(input)?;
        session.share_values(&mut values);
        sessions.insert(id, session);
    }
    Ok(sessions)
}

/// Decodes a long table on several threads, because most of the time goes to the page faults of its
/// values' memory.
fn read_map<K, V>(input: &mut impl Read) -> Result<OrdMap<K, V>, SnapshotError>
where
    K: DeserializeOwned + Ord + Clone + Send,
    V: DeserializeOwned + Clone + Send,
{
    let mut left = u64::from_le_bytes(read_array(input)?);
    let mut batch = Batch::default();
    batch.read(input, &mut left)?;
    let mut map: OrdMap<K, V> = batch.decode::<(K, V)>()?.into_iter().collect();
    if left == 0 {
        return Ok(map);
    }
    let threads = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        let start = |_| {
            let ((batches, received), (decoded, results)) = (channel::<Batch>(), channel());
            scope.spawn(move || {
                let mut batches = received.into_iter();
                batches.try_for_each(|it| decoded.send((it.decode::<(K, V)>(), it)).ok())
            });
            (batches, results)
        };
        let decoders: Vec<_> = (0..threads.min(DECODERS_MAX)).map(start).collect();
        // Each has a second batch waiting. The results are taken in the order of the file.
        let (mut turns, mut pending) = (decoders.iter().cycle(), VecDeque::new());
        loop {
            while left > 0 && pending.len() < 2 * decoders.len() {
                batch.read(input, &mut left)?;
                let (batches, results) = turns.next().expect("there is a decoder");
                let sent = batches.send(std::mem::take(&mut batch));
                sent.expect("decoders do not panic");
                pending.push_back(results);
            }
            let Some(results) = pending.pop_front() else {
                return Ok(map);
            };
            let (entries, used) = results.recv().expect("decoders do not panic");
            map.extend(entries?);
            batch = used;
        }
    })
}

/// Records that are not decoded yet.
#[derive(Default)]
struct Batch {
    bytes: Vec<u8>,
    records: Vec<Range<usize>>,
}

impl Batch {
    /// Replaces the records by some of the `left` that follow in the input.
    fn read(&mut self, input: &mut impl Read, left: &mut u64) -> Result<(), SnapshotError> {
        self.bytes.clear();
        self.records.clear();
        while *left > 0 && self.bytes.len() + self.records.len() < BATCH_LEN {
            let start = self.bytes.len();
            append_record(input, &mut self.bytes)?;
            self.records.push(start..self.bytes.len());
            *left -= 1;
        }
        Ok(())
    }

    fn decode<T: DeserializeOwned>(&self) -> postcard::Result<Vec<T>> {
        let records = self.records.iter().map(|it| &self.bytes[it.clone()]);
        records.map(postcard::from_bytes).collect()
    }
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

fn read_record<T: DeserializeOwned>(input: &mut impl Read) -> Result<T, SnapshotError> {
    let mut bytes = Vec::new();
    append_record(input, &mut bytes)?;
    Ok(postcard::from_bytes(&bytes)?)
}

fn append_record(input: &mut impl Read, bytes: &mut Vec<u8>) -> Result<(), SnapshotError> {
    let length = u32::from_le_bytes(read_array(input)?);
    if length > RECORD_LEN_MAX {
        return Err(SnapshotError::Oversized(length));
    }
    if input.take(u64::from(length)).read_to_end(bytes)? < length as usize {
        return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
    }
    Ok(())
}

fn read_array<const N: usize>(input: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    input.read_exact(&mut bytes)?;
    Ok(bytes)
}
