//! Reads the pieces of a long text on several threads.
//!
//! No thread outlives a call: a process that joins a user namespace may have only one.

use std::thread;

use crate::budget::threads_max;

pub(super) const PIECE_BYTES: usize = 1 << 20;
/// More threads would only wait for the one that reads.
const THREADS_MAX: usize = 8;

/// The number of bytes that keep all threads busy.
pub(super) fn batch_bytes() -> usize {
    PIECE_BYTES * THREADS_MAX.min(threads_max())
}

/// Splits a text after line breaks, and gives the pieces to `take` in their order. Meanwhile other threads `scan`
/// all pieces but the first.
pub(super) fn read<'a, Scanned: Send, Error>(
    mut bytes: &'a [u8],
    piece_bytes: usize,
    scan: impl Fn(&[u8]) -> Scanned + Sync,
    mut take: impl FnMut(&'a [u8], Option<Scanned>) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut pieces = std::iter::from_fn(|| {
        let beyond = bytes.get(piece_bytes..).unwrap_or_default();
        let end = memchr::memchr(b'\n', beyond).map_or(bytes.len(), |at| piece_bytes + at + 1);
        bytes.split_off(..end).filter(|piece| !piece.is_empty())
    });
    thread::scope(|scope| {
        let (first, scan) = (pieces.next().unwrap_or_default(), &scan);
        let start = |piece| thread::Builder::new().spawn_scoped(scope, move || scan(piece));
        let others: Vec<_> = pieces.map(|piece| (piece, start(piece).ok())).collect();
        take(first, None)?;
        others.into_iter().try_for_each(|(piece, helper)| {
            take(
                piece,
                helper.map(|it| it.join().expect("a scan does not panic")),
            )
        })
    })
}
