//! The input of the solver: reads and writes of keys, and edges that must hold.

use crate::sort::Sort;
use crate::transactions::rows::Pairs;

pub(crate) type Edge = (u32, u32);

/// Maps nodes to *points*, which the solver orders. For serializability a node is one point. For
/// snapshot isolation it is two: its start, at which it reads, and its commit, at which it writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Points {
    pub(crate) has_snapshots: bool,
}

impl Points {
    pub(crate) fn start(self, node: u32) -> u32 {
        node << u32::from(self.has_snapshots)
    }

    pub(crate) fn commit(self, node: u32) -> u32 {
        self.start(node) + u32::from(self.has_snapshots)
    }

    pub(crate) fn node(self, point: u32) -> u32 {
        point >> u32::from(self.has_snapshots)
    }

    /// The edge for "`a` commits before `b` starts".
    pub(crate) fn before(self, a: u32, b: u32) -> Edge {
        (self.commit(a), self.start(b))
    }

    /// The edge for "`a` starts before `b` commits".
    pub(crate) fn anti_dependency(self, a: u32, b: u32) -> Edge {
        (self.start(a), self.commit(b))
    }
}

/// The last write of a node to a key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Write {
    pub(crate) node: u32,
    pub(crate) key: u32,
    pub(crate) value: u32,
}

/// The value of a key before its first write. A write may have this value too.
pub(crate) const INITIAL_VALUE: u32 = u32::MAX;

/// A read of the state at the start of a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Read {
    pub(crate) node: u32,
    pub(crate) key: u32,
    pub(crate) value: u32,
    /// The node whose write it observed, [`INITIAL`] or [`AMBIGUOUS`].
    pub(crate) source: u32,
}

/// The source of a read that precedes all writes of its key.
pub(crate) const INITIAL: u32 = u32::MAX;
/// The source of a read that may have observed any write of its value.
pub(crate) const AMBIGUOUS: u32 = u32::MAX - 1;

/// The time of a node that may have taken effect at any time.
pub(crate) const NO_TIME: u32 = u32::MAX;

/// A solution is an order of all points that respects the edges, in which each read returns the last
/// value committed before its start, and in which no two writers of a key overlap.
#[derive(Clone, Debug)]
pub(crate) struct Problem {
    pub(crate) points: Points,
    pub(crate) nodes: u32,
    pub(crate) keys: usize,
    /// Between points. Those from a source to its reader, and from a start to its commit, are implied.
    pub(crate) edges: Pairs,
    /// Pairs of nodes: the first commits before the second starts. They form disjoint paths.
    pub(crate) sessions: Pairs,
    /// Sorted by node.
    pub(crate) writes: Vec<Write>,
    /// Sorted by node.
    pub(crate) reads: Vec<Read>,
    /// By node: a guess of when it took effect. It only affects the speed.
    pub(crate) times: Vec<u32>,
}

impl Problem {
    pub(super) fn point_count(&self) -> usize {
        self.points.start(self.nodes) as usize
    }

    /// The edges within nodes and sessions. They form disjoint paths.
    pub(super) fn paths(&self) -> impl Iterator<Item = Edge> {
        let points = self.points;
        let nodes = 0..if points.has_snapshots { self.nodes } else { 0 };
        let within = nodes.map(move |node| points.anti_dependency(node, node));
        within.chain(self.sessions.iter().map(move |&(a, b)| points.before(a, b)))
    }

    /// Adds helper nodes and edges, so that each node with a time precedes those that are more than
    /// `places` later in the order of times. A node with a read that is staler than that is left free.
    pub(super) fn assume_window(&mut self, places: u32) {
        const HELPERS_PER_WINDOW: usize = 8;
        let mut timed: Vec<u32> = (0..self.nodes).collect();
        timed.retain(|&node| self.times[node as usize] != NO_TIME);
        timed.order_by_number(|&node| self.times[node as usize]);
        let is_stale = self.stale_readers(&timed, places);
        timed.retain(|&node| !is_stale[node as usize]);

        let size = (places as usize).div_ceil(HELPERS_PER_WINDOW);
        let (blocks, first) = (timed.chunks(size), self.nodes);
        let later_blocks = blocks.clone().skip(1 + places as usize / size);
        for (earlier, later) in blocks.zip(later_blocks) {
            let (points, helper) = (self.points, self.nodes);
            self.nodes += 1;
            self.times.push(NO_TIME);
            self.sessions
                .extend((helper > first).then(|| (helper - 1, helper)));
            self.edges
                .extend(earlier.iter().map(|&it| points.before(it, helper)));
            self.edges
                .extend(later.iter().map(|&it| points.before(helper, it)));
        }
    }

    /// By node: true if a window would put another write between one of its reads and the source. `timed`
    /// are the nodes in the order of their times.
    fn stale_readers(&self, timed: &[u32], places: u32) -> Vec<bool> {
        let mut place_of = vec![None; self.nodes as usize];
        for (place, &node) in (0_u32..).zip(timed) {
            place_of[node as usize] = Some(place);
        }

        // Each write as its key and its place.
        let key_and_place = |write: &Write| Some((write.key, place_of[write.node as usize]?));
        let mut writes: Vec<(u32, u32)> = self.writes.iter().filter_map(key_and_place).collect();
        writes.sort_unstable();

        let misses_a_write = |read: &Read| {
            let earliest = match read.source {
                AMBIGUOUS => return None,
                INITIAL => 0,
                source => place_of[source as usize]?.saturating_add(places + 1),
            };
            let latest = place_of[read.node as usize]?.checked_sub(places + 1)?;
            let first = writes.get(writes.partition_point(|it| *it < (read.key, earliest)))?;
            Some(*first <= (read.key, latest))
        };
        let mut is_stale = vec![false; self.nodes as usize];
        for read in &self.reads {
            is_stale[read.node as usize] |= misses_a_write(read) == Some(true);
        }
        is_stale
    }

    /// Removes the edges, and returns them with the implied ones.
    pub(super) fn take_edges(&mut self) -> Pairs {
        let mut edges = std::mem::take(&mut self.edges);
        edges.extend(self.paths());
        let known = self.reads.iter().filter(|read| read.source < AMBIGUOUS);
        edges.extend(known.map(|read| self.points.before(read.source, read.node)));
        edges
    }

    /// Bytes of memory held.
    pub(super) fn memory(&self) -> usize {
        size_of::<Edge>() * (self.edges.capacity() + self.sessions.capacity())
            + size_of::<Write>() * self.writes.capacity()
            + size_of::<Read>() * self.reads.capacity()
            + size_of::<u32>() * self.times.capacity()
    }
}
