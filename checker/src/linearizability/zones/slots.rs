//! Maps values to consecutive slots.

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use crate::objects::register::{Action, Operation};

/// Values are ids: either small integers, which have the top bit set, or interned values. Each kind
/// usually forms a dense range, so that a subtraction gives the slot. Otherwise a hash table is
/// used.
pub(super) enum Slots {
    Dense {
        interned_min: u32,
        interned_len: u32,
        integer_min: u32,
    },
    Hashed(HashMap<u32, u32, FixedState>),
}

const IS_INTEGER: u32 = 1 << 31;

impl Slots {
    /// Chooses a mapping for the values of a register. Also returns the expected number of slots.
    pub(super) fn new(operations: &[Operation], initial: u32) -> (Self, usize) {
        let mut ranges = [(u32::MAX, 0_u32); 2];
        let len = |(min, max): (u32, u32)| max.checked_sub(min).map_or(0, |it| it as usize + 1);
        let mut total = 0;
        let is_dense = operations.chunks(64).all(|batch| {
            each_value(batch, initial, |value| {
                let range = &mut ranges[usize::from(value & IS_INTEGER != 0)];
                *range = (range.0.min(value), range.1.max(value));
            });
            total = len(ranges[0]) + len(ranges[1]);
            total <= operations.len() * 4 + 1024
        });
        if is_dense && total > 0 {
            let slots = Slots::Dense {
                interned_min: ranges[0].0,
                interned_len: len(ranges[0]) as u32,
                integer_min: ranges[1].0,
            };
            return (slots, total);
        }
        // About half of the operations write a new value.
        let expected = operations.len() * 9 / 16;
        let map = HashMap::with_capacity_and_hasher(expected, FixedState::default());
        (Slots::Hashed(map), expected)
    }

    /// The slot of a value, which may be new.
    #[inline]
    pub(super) fn insert(&mut self, value: u32) -> usize {
        let Slots::Hashed(map) = self else {
            return self.of(value);
        };
        let next = map.len() as u32;
        *map.entry(value).or_insert(next) as usize
    }

    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            Slots::Dense { .. } => 0,
            Slots::Hashed(map) => map.allocation_size(),
        }
    }

    /// The slot of a value that was inserted.
    #[inline]
    pub(super) fn of(&self, value: u32) -> usize {
        match self {
            Slots::Dense { interned_min, .. } if value & IS_INTEGER == 0 => {
                (value - interned_min) as usize
            }
            Slots::Dense {
                interned_len,
                integer_min,
                ..
            } => (value - integer_min + interned_len) as usize,
            Slots::Hashed(map) => map[&value] as usize,
        }
    }
}

fn each_value(operations: &[Operation], initial: u32, mut visit: impl FnMut(u32)) {
    visit(initial);
    for operation in operations {
        match operation.action {
            Action::Read(value) | Action::Write(value) | Action::Differs(value) => visit(value),
            Action::Cas(old, new) => {
                visit(old);
                visit(new);
            }
        }
    }
}
