//! The configurations that a search has visited.

use std::hash::BuildHasher;

use super::bit_set::BitSet;
use super::{Care, Search, StateSpace};
use crate::budget::{table_bytes, vec_bytes};

pub(super) struct Visited<const N: usize> {
    /// The event, the state, the open operations that had taken effect, and whether the next move
    /// had to use the state.
    key: (u32, u32, BitSet<N>, bool),
    /// See [`Open::hidden`](super::Open::hidden).
    hidden: u32,
    /// Its range in the shared list of use counts of unknown classes.
    used: std::ops::Range<u32>,
}

impl<S: StateSpace + ?Sized, const N: usize> Search<'_, S, N> {
    /// True if this configuration was visited before, or one that subsumes it. Otherwise records
    /// it.
    pub(super) fn was_visited(&mut self) -> bool {
        let now = &self.now;
        let key = (now.event, now.state, now.taken, now.must_use_state);
        let (visited, visited_used, used) = (&self.visited, &self.visited_used, &self.used);
        let (hasher, hidden) = (&self.hasher, self.open.hidden);
        let hash = hasher.hash_one(key);
        let can_do_all = |&number: &u32| {
            let other = &visited[number as usize];
            let mut other_used =
                visited_used[other.used.start as usize..other.used.end as usize].iter();
            other.key == key
                && other.hidden >= hidden
                && other_used.all(|&(class, count)| used[class as usize] >= count)
        };
        if self.table.find(hash, can_do_all).is_some() {
            return true;
        }
        let start = visited_used.len() as u32;
        let used = self
            .unknown_classes
            .iter()
            .filter(|_| self.care == Care::Exact);
        let used = used.map(|&class| (class, self.used[class as usize]));
        self.visited_used
            .extend(used.filter(|&(_, count)| count > 0));
        let number = self.visited.len() as u32;
        self.visited.push(Visited {
            key,
            hidden,
            used: start..self.visited_used.len() as u32,
        });
        let visited = &self.visited;
        let hash_of = |&number: &u32| hasher.hash_one(visited[number as usize].key);
        self.table.insert_unique(hash, number, hash_of);
        false
    }

    /// The memory that is held, or will be after the next growth.
    pub(super) fn memory_bytes(&self) -> usize {
        let table = &self.table;
        vec_bytes(&self.visited, 1)
            + vec_bytes(&self.visited_used, 1)
            + vec_bytes(&self.choices, 1)
            + vec_bytes(&self.candidates, 1)
            + vec_bytes(&self.moves, 1)
            + table_bytes(table.len() + 1, table.capacity(), table.allocation_size())
            + self.space.memory_bytes()
    }
}
