//! Splits a history by key.
//!
//! Linearizability is local (Herlihy and Wing, 1990): a history is linearizable if and only if the
//! operations on each object are.
//!
//! Chunks of the history are sorted by key in parallel, each small enough for the cache of a core.
//! The operations on a key are then pieces of these chunks, which are put together when the key is
//! decided. Keys are numbered in the order of their first operations, whatever the number of
//! threads.

use std::borrow::Cow;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::context::{Context, DecodeError};
use crate::history::{Call, ValueId};
use crate::parallel;
use crate::sort::counting_sort;

/// The decoded calls of a history by key, each in order of invocation.
pub(crate) struct Partition<T> {
    keys: Vec<ValueId>,
    chunks: Vec<Chunk<T>>,
    /// The pieces of all keys, one key after the other.
    pieces: Vec<Piece>,
    /// The start of each key's pieces, and the end of the last one's.
    piece_starts: Vec<u32>,
}

/// The items of one key in one chunk.
#[derive(Clone, Copy, Default)]
struct Piece {
    chunk: u32,
    start: u32,
    end: u32,
}

/// A part of the history, sorted by key.
struct Chunk<T> {
    /// Each key with the end of its items.
    keys: Vec<(ValueId, u32)>,
    items: Vec<T>,
}

impl<T: Copy + Send + Sync> Partition<T> {
    /// Calls for which `decode` returns none are left out. If keys do not matter, all calls belong
    /// to the key null.
    pub(crate) fn new(
        context: &Context,
        decode: impl Fn(Call) -> Result<Option<T>, String> + Sync,
    ) -> Result<Self, DecodeError> {
        let (history, calls, tracker) = (context.history, context.calls, context.tracker);
        let by_key = context.options.by_key;
        tracker.reserve(calls.memory_bytes())?;
        let key_of = |call: &Call| {
            if by_key {
                history.key_column()[call.invoke as usize]
            } else {
                ValueId::NULL
            }
        };
        let sort = |sorter: &mut Sorter<T>, number: usize| {
            let calls = &calls.parts()[number];
            tracker.check()?;
            tracker.reserve(calls.len() * size_of::<T>())?;
            let chunk = sorter.sort(calls, key_of, &decode);
            chunk.map_err(DecodeError::Unexpected)
        };
        let chunks = parallel::map_with(calls.parts().len(), &sort);
        // Reports the first error in the order of the history.
        let chunks = chunks.into_iter().collect::<Result<Vec<_>, _>>()?;
        Ok(Partition::join(chunks))
    }

    fn join(chunks: Vec<Chunk<T>>) -> Self {
        let mut numbers: HashMap<ValueId, u32, FixedState> = HashMap::default();
        let mut keys = Vec::new();
        let (mut pieces, mut key_numbers) = (Vec::new(), Vec::new());
        for (chunk, number) in chunks.iter().zip(0..) {
            let mut start = 0;
            for &(key, end) in &chunk.keys {
                key_numbers.push(*numbers.entry(key).or_insert_with(|| {
                    keys.push(key);
                    keys.len() as u32 - 1
                }));
                pieces.push(Piece {
                    chunk: number,
                    start,
                    end,
                });
                start = end;
            }
        }
        if keys.len() == 1 && chunks.len() > 1 {
            // With a single key, joins its pieces once instead of on every access.
            let mut items = Vec::with_capacity(chunks.iter().map(|it| it.items.len()).sum());
            for chunk in chunks {
                items.extend(chunk.items);
            }
            let keys = vec![(keys[0], items.len() as u32)];
            return Partition::join(vec![Chunk { keys, items }]);
        }
        let (pieces, piece_starts) = counting_sort(&pieces, &key_numbers, keys.len());
        Partition {
            keys,
            chunks,
            pieces,
            piece_starts,
        }
    }

    pub(crate) fn keys(&self) -> &[ValueId] {
        &self.keys
    }

    /// The items of the key with this number.
    pub(crate) fn items(&self, key: usize) -> Cow<'_, [T]> {
        let pieces = self.piece_starts[key] as usize..self.piece_starts[key + 1] as usize;
        let items = |piece: &Piece| {
            &self.chunks[piece.chunk as usize].items[piece.start as usize..piece.end as usize]
        };
        match &self.pieces[pieces] {
            [only] => Cow::Borrowed(items(only)),
            pieces => Cow::Owned(pieces.iter().map(items).collect::<Vec<_>>().concat()),
        }
    }
}

/// Sorts chunks by key. Its buffers are used for one chunk after the other.
struct Sorter<T> {
    numbers: HashMap<ValueId, u32, FixedState>,
    items: Vec<T>,
    /// The number of each item's key.
    key_numbers: Vec<u32>,
}

impl<T> Default for Sorter<T> {
    fn default() -> Self {
        Sorter {
            numbers: HashMap::default(),
            items: Vec::new(),
            key_numbers: Vec::new(),
        }
    }
}

impl<T: Copy> Sorter<T> {
    fn sort(
        &mut self,
        calls: &[Call],
        key_of: impl Fn(&Call) -> ValueId,
        decode: impl Fn(Call) -> Result<Option<T>, String>,
    ) -> Result<Chunk<T>, String> {
        self.numbers.clear();
        self.items.clear();
        self.items.reserve(calls.len());
        self.key_numbers.clear();
        self.key_numbers.reserve(calls.len());
        let mut keys: Vec<ValueId> = Vec::new();
        let mut number = 0;
        for call in calls {
            let Some(item) = decode(*call)? else { continue };
            let key = key_of(call);
            if keys.get(number as usize) != Some(&key) {
                number = *self.numbers.entry(key).or_insert_with(|| {
                    keys.push(key);
                    keys.len() as u32 - 1
                });
            }
            self.key_numbers.push(number);
            self.items.push(item);
        }
        if let [only] = keys[..] {
            let items = std::mem::take(&mut self.items);
            let keys = vec![(only, items.len() as u32)];
            return Ok(Chunk { keys, items });
        }
        let (items, starts) = counting_sort(&self.items, &self.key_numbers, keys.len());
        let keys = keys.into_iter().zip(starts.into_iter().skip(1)).collect();
        Ok(Chunk { keys, items })
    }
}
