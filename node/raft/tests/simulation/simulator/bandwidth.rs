//! Links with a limited bandwidth, on which messages wait for those before them.

use std::collections::BTreeMap;

use raft::{Body, Entry, NodeId};

/// The length of a message without entries.
const HEADER_BYTES: u64 = 16;

/// The properties of the link from each node to each other.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bandwidth {
    pub(crate) bytes_per_second: u64,
    /// The size of every snapshot.
    pub(crate) snapshot_bytes: u64,
    /// A deliberate mistake of the transport: heartbeats and votes wait behind entries.
    pub(crate) has_one_queue: bool,
}

impl Bandwidth {
    fn duration_us(self, bytes: u64) -> u64 {
        bytes * 1_000_000 / self.bytes_per_second
    }

    /// A transfer leaves half of the link to other traffic.
    pub(crate) fn snapshot_us(self) -> u64 {
        2 * self.duration_us(self.snapshot_bytes)
    }
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Connection {
    from: NodeId,
    to: NodeId,
    is_for_entries: bool,
}

/// The queues of all connections.
#[derive(Debug, Default)]
pub(crate) struct Queues {
    /// The time at which each will be empty.
    empty_at_us: BTreeMap<Connection, u64>,
    /// The size of all entries that were sent, with every copy.
    pub(crate) entry_bytes: u64,
}

impl Queues {
    /// Queues a message, and returns the time until its last byte is sent.
    pub(crate) fn add(
        &mut self,
        bandwidth: Bandwidth,
        from: NodeId,
        to: NodeId,
        body: &Body,
        now_us: u64,
    ) -> u64 {
        let entry_bytes = match body {
            Body::Append { entries, .. } => {
                entries.iter().map(Entry::size_bytes).sum::<usize>() as u64
            }
            _ => 0,
        };
        self.entry_bytes += entry_bytes;

        let connection = Connection {
            from,
            to,
            is_for_entries: body.is_replication() && !bandwidth.has_one_queue,
        };
        let empty_at_us = self.empty_at_us.entry(connection).or_default();
        *empty_at_us = now_us.max(*empty_at_us) + bandwidth.duration_us(HEADER_BYTES + entry_bytes);
        *empty_at_us - now_us
    }
}
