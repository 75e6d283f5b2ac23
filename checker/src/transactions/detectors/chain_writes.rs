//! The writes to each key by chain, to find those that a reader depends on and its source does not.

use std::borrow::Cow;
use std::collections::VecDeque;

use smallvec::SmallVec;

use super::vector_clock::{Clock, Position};

/// With fewer chains for a key, all of them are looked at for each read.
const CHAINS_MANY: usize = 64;

/// Of so many writes to a key with many chains, one becomes a [`Landmark`].
const LANDMARK_EVERY: usize = 16;

/// The landmarks that are kept for a key.
const LANDMARKS_MAX: usize = 4;

/// The writes to one key.
#[derive(Default)]
pub(super) struct KeyWrites {
    /// In ascending order.
    chains: Vec<ChainWrites>,
    count: usize,
    landmarks: VecDeque<Landmark>,
}

/// The writes of a chain to one key: the position of each transaction, and its last version.
struct ChainWrites {
    chain: u32,
    versions: SmallVec<[(u32, u32); 2]>,
}

/// A recent write whose clock is kept. It stands for all the writes that it depends on, since they precede it anyway.
///
/// Without these, a read of a new process's first write would be constrained by the last write of every chain.
struct Landmark {
    position: Position,
    version: u32,
    clock: Clock,
}

impl KeyWrites {
    /// Adds the write of a transaction, whose clock includes itself. Returns how many bytes were allocated.
    pub(super) fn add(&mut self, position: Position, version: u32, clock: Option<&Clock>) -> usize {
        let (chain, in_chain) = position;
        let capacity = self.chains.capacity();
        let at = self.find(chain).unwrap_or_else(|at| {
            let versions = SmallVec::new();
            self.chains.insert(at, ChainWrites { chain, versions });
            at
        });
        let mut bytes = (self.chains.capacity() - capacity) * size_of::<ChainWrites>();

        let versions = &mut self.chains[at].versions;
        let capacity = versions.capacity();
        versions.push((in_chain, version));
        bytes += (versions.capacity() - capacity) * size_of::<(u32, u32)>();

        self.count += 1;
        let is_due = self.chains.len() >= CHAINS_MANY && self.count.is_multiple_of(LANDMARK_EVERY);
        if let Some(clock) = clock.filter(|_| is_due) {
            if self.landmarks.len() == LANDMARKS_MAX {
                self.landmarks.pop_front();
            } else {
                bytes += clock.memory();
            }
            self.landmarks.push_back(Landmark {
                position,
                version,
                clock: clock.clone(),
            });
        }
        bytes
    }

    fn find(&self, chain: u32) -> Result<usize, usize> {
        self.chains.binary_search_by_key(&chain, |it| it.chain)
    }

    /// Visits versions that a reader with this clock depends on. Each other such version precedes one of them, or is
    /// included in the clock of the `source`, which wrote what was read.
    pub(super) fn visit_latest(
        &self,
        reader: &Clock,
        source: Option<&Clock>,
        mut visit: impl FnMut(u32),
    ) {
        let Some(source) = source.filter(|_| self.chains.len() >= CHAINS_MANY) else {
            let chains = self.chains.iter();
            return chains
                .filter_map(|it| it.latest(reader, source))
                .for_each(visit);
        };

        let mut covered = Cow::Borrowed(source);
        for landmark in self.landmarks.iter().rev() {
            let (chain, in_chain) = landmark.position;
            if (covered.count(chain)..reader.count(chain)).contains(&in_chain) {
                visit(landmark.version);
                covered.to_mut().merge(&landmark.clock);
            }
        }

        for chain in reader.chains_ahead_of(&covered) {
            if let Ok(at) = self.find(chain)
                && let Some(version) = self.chains[at].latest(reader, Some(&covered))
            {
                visit(version);
            }
        }
    }
}

impl ChainWrites {
    /// Its last version that one clock includes, unless the other does too.
    fn latest(&self, reader: &Clock, covered: Option<&Clock>) -> Option<u32> {
        let count = reader.count(self.chain);
        let covered = covered.map_or(0, |clock| clock.count(self.chain));
        // Most chains ended long ago, and need no search.
        if count <= covered {
            return None;
        }

        let visible = self
            .versions
            .partition_point(|&(position, _)| position < count);
        let (position, version) = self.versions[visible.checked_sub(1)?];
        (position >= covered).then_some(version)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    /// A write, with all that it depends on as a clock and as a set. Both include itself.
    struct Write {
        clock: Clock,
        past: BTreeSet<u32>,
    }

    /// Depends on a few recent writes, or on none.
    fn successor(writes: &[Write], random: &mut StdRng) -> Write {
        let mut next = Write {
            clock: Clock::default(),
            past: BTreeSet::new(),
        };
        for _ in 0..random.random_range(0..5).min(writes.len()) {
            let earlier =
                &writes[random.random_range(writes.len().saturating_sub(30)..writes.len())];
            next.clock.merge(&earlier.clock);
            next.past.extend(&earlier.past);
        }
        next
    }

    #[test]
    fn the_visited_versions_stand_for_all_that_a_reader_depends_on() {
        let mut random = StdRng::seed_from_u64(crate::random::seed());
        let mut key = KeyWrites::default();
        let mut writes: Vec<Write> = Vec::new();
        // By chain: its last write, and its length.
        let mut chains: Vec<(u32, u32)> = Vec::new();
        let mut visits = 0;

        for version in 0..1_000 {
            let mut write = successor(&writes, &mut random);
            let continued = chains
                .iter()
                .rposition(|(last, _)| write.past.contains(last));
            let chain = continued
                .filter(|_| random.random_bool(0.5))
                .unwrap_or_else(|| {
                    chains.push((version, 0));
                    chains.len() - 1
                });
            let (_, length) = chains[chain];
            chains[chain] = (version, length + 1);
            write.clock.set(chain as u32, length + 1);
            write.past.insert(version);
            key.add((chain as u32, length), version, Some(&write.clock));
            writes.push(write);

            let source = writes.last().unwrap();
            let mut reader = successor(&writes, &mut random);
            reader.clock.merge(&source.clock);
            reader.past.extend(&source.past);

            let mut covered = source.past.clone();
            key.visit_latest(&reader.clock, Some(&source.clock), |visited| {
                covered.extend(&writes[visited as usize].past);
                visits += 1;
            });
            assert_eq!(covered, reader.past, "version {version}");
        }

        // Without landmarks, a fifth of the reads would visit half of the chains each.
        assert!(chains.len() > 4 * CHAINS_MANY);
        assert!(visits < 1_000 * chains.len() / 25, "{visits}");
    }
}
