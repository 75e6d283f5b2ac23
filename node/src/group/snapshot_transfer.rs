//! Sends a snapshot to a follower, and receives one, piece by piece.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join;
use raft::{SnapshotMeta, SnapshotRequest};
use tokio::task::spawn_blocking;

use super::GroupId;
use crate::storage::{IncomingSnapshot, Snapshots, Wal};
use crate::transport::{Request, Response, SnapshotPiece, Transport};

/// Bytes of the snapshot file sent in one request.
const PIECE_LEN_MIN: usize = 256 << 10;
const PIECE_LEN_MAX: usize = 4 << 20;
/// Pieces grow while they take less than this, since entries for the same node wait behind them.
const PIECE_TIME: Duration = Duration::from_millis(50);
/// Includes the follower's sync after the last piece.
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);

/// Sends the latest snapshot piece by piece, starting where the follower left off. While this node writes entries, it
/// pauses after each piece for as long as that took, to leave them half of the network and of both disks.
pub(super) async fn transfer(
    files: &Snapshots,
    transport: &Transport,
    wal: &Wal,
    group: GroupId,
    request: SnapshotRequest,
    reopens: bool,
) -> anyhow::Result<SnapshotMeta> {
    let opened = files.clone();
    let newest = move || {
        opened
            .newest(group)?
            .map(|snapshot| snapshot.send())
            .transpose()
    };
    let outgoing = spawn_blocking(newest).await??;
    let outgoing = outgoing
        .filter(|outgoing| outgoing.snapshot.meta.index >= request.min_index)
        .ok_or_else(|| anyhow::anyhow!("no snapshot is recent enough"))?;
    let outgoing = Arc::new(outgoing);
    let snapshot = &outgoing.snapshot;
    let outgoing = &outgoing;
    let read = |offset, len| async move {
        let file = if reopens {
            Arc::new(snapshot.send()?)
        } else {
            Arc::clone(outgoing)
        };
        anyhow::Ok(spawn_blocking(move || file.piece(offset, len)).await??)
    };

    // The first piece is empty, and asks the follower where to start.
    let mut offset = 0;
    let mut bytes = Bytes::new();
    let mut piece_len = PIECE_LEN_MIN;
    let mut entry_bytes = wal.entry_bytes();
    loop {
        let has_data = !bytes.is_empty();
        let next_offset = offset + bytes.len() as u64;
        let piece = Request::Snapshot(SnapshotPiece {
            group,
            leader_term: request.term,
            index: snapshot.meta.index,
            term: snapshot.meta.term,
            len: snapshot.len,
            digest: snapshot.digest,
            offset,
            bytes,
        });

        // The next piece is read while this one is under way.
        let sent = Instant::now();
        let sending = transport.request(request.to, &piece, PIECE_TIMEOUT);
        let (response, next_bytes) = join(sending, read(next_offset, piece_len)).await;
        let took = sent.elapsed();
        offset = match response? {
            Response::SnapshotWanted(offset) => offset,
            Response::SnapshotComplete => return Ok(snapshot.meta.clone()),
            Response::Refused(reason) => anyhow::bail!("refused: {reason}"),
            Response::Forward(_) => anyhow::bail!("unexpected response"),
        };
        bytes = if offset == next_offset {
            next_bytes?
        } else {
            read(offset, piece_len).await?
        };

        if has_data {
            piece_len = next_piece_len(piece_len, took);
        }
        let earlier_entry_bytes = std::mem::replace(&mut entry_bytes, wal.entry_bytes());
        if entry_bytes > earlier_entry_bytes {
            tokio::time::sleep(took).await;
        }
    }
}

fn next_piece_len(len: usize, took: Duration) -> usize {
    let next_len = if took < PIECE_TIME { len * 2 } else { len / 2 };
    next_len.clamp(PIECE_LEN_MIN, PIECE_LEN_MAX)
}

pub(super) enum Received {
    /// Up to this offset.
    Partly(u64),
    Completely(SnapshotMeta),
}

pub(super) fn write_piece(
    files: &Snapshots,
    incoming: &mut HashMap<GroupId, IncomingSnapshot>,
    piece: &SnapshotPiece,
) -> anyhow::Result<Received> {
    let group = piece.group;
    if let Some(snapshot) = files.find(group, piece.index, piece.term)? {
        return Ok(Received::Completely(snapshot.meta));
    }
    // An empty piece starts or resumes a transfer.
    let mut transfer = match incoming.remove(&group) {
        Some(transfer) if !piece.bytes.is_empty() => transfer,
        _ => files.receive(group, piece.index, piece.term, piece.len, piece.digest)?,
    };
    transfer.write(piece.offset, &piece.bytes)?;
    if transfer.is_complete() {
        return Ok(Received::Completely(transfer.finish()?.meta));
    }
    let offset = transfer.offset();
    incoming.insert(group, transfer);
    Ok(Received::Partly(offset))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_are_long_on_a_fast_link_and_become_short_again_when_it_slows_down() {
        let settled_len = |first_len, bytes_per_second: f64| {
            (0..10).fold(first_len, |len, _| {
                next_piece_len(len, Duration::from_secs_f64(len as f64 / bytes_per_second))
            })
        };
        assert_eq!(settled_len(PIECE_LEN_MIN, 1e9), PIECE_LEN_MAX);
        assert_eq!(settled_len(PIECE_LEN_MAX, 1e6), PIECE_LEN_MIN);
    }
}
