//! Finds a smallest cycle of each shape.
//!
//! An automaton reads the edges of a path and accepts cycles of one shape: it counts
//! anti-dependencies, and remembers whether two were adjacent and whether there was a read
//! dependency or a step within a process. The search is breadth first in the product of graph and
//! automaton, from every node of a component, to a depth that grows. So the first cycle found is a
//! smallest one.
//!
//! Real time needs no edges here. If a cycle had two steps in real time, a before b and c before d,
//! then a would also precede d or c precede b, as these are intervals, and one step could be left
//! out. So a smallest cycle has one such step: it is a path of other edges from a transaction to
//! one that ended before the first began.

use std::collections::VecDeque;

use hashbrown::HashMap;

use super::components::Components;
use super::{EdgeKind, EdgeKinds, Graph};
use crate::budget::{Exhausted, Meter};
use crate::transactions::anomaly::{ExtraOrder, Shape};
use crate::transactions::table::Table;

/// A cycle of transactions, each with the edge to the next one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cycle {
    pub(crate) steps: Vec<(u32, EdgeKind)>,
    /// False if the search ended before it ruled out a shorter one.
    pub(crate) smallest: bool,
}

/// The kind of cycle to search for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pattern {
    pub(crate) shape: Shape,
    pub(crate) order: ExtraOrder,
}

/// The state of the automaton after a path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct PathState {
    /// The last edge. Kinds that make no difference are stored as `Ww`.
    last: Option<EdgeKind>,
    /// The number of anti-dependencies, at most 2.
    rw_count: u8,
    starts_with_rw: bool,
    has_adjacent_rw: bool,
    seen: EdgeKinds,
}

impl Pattern {
    /// The edges that a cycle of this pattern may use.
    pub(crate) fn edge_kinds(self) -> EdgeKinds {
        let data = match self.shape {
            Shape::G0 => EdgeKinds::WW,
            Shape::G1c => EdgeKinds::WW_WR,
            Shape::GSingle | Shape::GNonadjacent | Shape::G2Item => EdgeKinds::DATA,
        };
        match self.order {
            ExtraOrder::None => data,
            ExtraOrder::Process => data.with(EdgeKinds::PROCESS),
            ExtraOrder::Realtime => data.with(EdgeKinds::REALTIME),
        }
    }

    fn fewest_transactions(self) -> u32 {
        match self.shape {
            // Two anti-dependencies, and another edge after each.
            Shape::GNonadjacent => 4,
            Shape::G0 | Shape::G1c | Shape::GSingle | Shape::G2Item => 2,
        }
    }

    /// The state after one more edge. None if no cycle of this pattern continues like this.
    fn step(self, state: PathState, edge: EdgeKind) -> Option<PathState> {
        let mut next = PathState {
            last: Some(EdgeKind::Ww),
            ..state
        };
        match edge {
            EdgeKind::Relay => return Some(state),
            EdgeKind::Realtime => return None,
            EdgeKind::Process if self.order != ExtraOrder::Process => return None,
            EdgeKind::Process => {
                next.last = Some(edge);
                next.seen = state.seen.with(EdgeKinds::PROCESS);
            }
            EdgeKind::Rw => {
                let is_adjacent = state.last == Some(EdgeKind::Rw);
                match self.shape {
                    Shape::G0 | Shape::G1c => return None,
                    Shape::GSingle if state.rw_count > 0 => return None,
                    Shape::GNonadjacent if is_adjacent => return None,
                    _ => {}
                }
                next.last = Some(edge);
                next.rw_count = (state.rw_count + 1).min(2);
                next.has_adjacent_rw |= is_adjacent;
                next.starts_with_rw |= state.last.is_none();
            }
            EdgeKind::Wr => match self.shape {
                Shape::G0 => return None,
                Shape::G1c => next.seen = state.seen.with(EdgeKinds::WR),
                _ => {}
            },
            EdgeKind::Ww => {}
        }
        Some(next)
    }

    /// True if a path is a cycle of this pattern. It is `closed` if it returned to its start, so
    /// that its last edge and its first are adjacent.
    fn accepts(self, state: PathState, closed: bool) -> bool {
        let ends_with_rw = state.last == Some(EdgeKind::Rw);
        let has_adjacent_rw =
            state.has_adjacent_rw || (closed && state.starts_with_rw && ends_with_rw);
        let has_shape = match self.shape {
            Shape::G0 => true,
            Shape::G1c => state.seen.contains(EdgeKind::Wr),
            Shape::GSingle => state.rw_count == 1,
            Shape::GNonadjacent => state.rw_count == 2 && !has_adjacent_rw,
            Shape::G2Item => state.rw_count == 2 && has_adjacent_rw,
        };
        has_shape && (self.order != ExtraOrder::Process || state.seen.contains(EdgeKind::Process))
    }
}

pub(crate) struct CycleSearch<'a> {
    pub(crate) graph: &'a Graph,
    pub(crate) table: &'a Table,
    pub(crate) pattern: Pattern,
    /// Counts the edges followed.
    pub(crate) meter: Meter<'a>,
}

/// The search visits all starts to one depth, then to the next. The last is unlimited.
const DEPTHS: [u32; 7] = [2, 3, 4, 5, 8, 16, u32::MAX];

impl CycleSearch<'_> {
    /// Finds a smallest cycle of the pattern within a component, given by its nodes.
    pub(crate) fn run(
        &mut self,
        components: &Components,
        members: &[u32],
    ) -> Result<Option<Cycle>, Exhausted> {
        let txns = members.iter().filter(|&&node| node < self.graph.txns);
        let txns: Vec<u32> = txns.copied().collect();
        let mut paths = Paths::default();
        // There is no cycle with fewer transactions.
        let mut fewest = self.pattern.fewest_transactions();
        for depth in DEPTHS {
            if depth < fewest {
                continue;
            }
            let mut best: Option<Cycle> = None;
            for &start in &txns {
                let shorter = best.as_ref().map(|best| best.steps.len() as u32 - 1);
                let limit = shorter.unwrap_or(depth);
                if limit < fewest {
                    break;
                }
                match self.cycle_through(start, limit, components, &mut paths) {
                    Ok(None) => {}
                    Ok(Some(steps)) => {
                        let smallest = true;
                        best = Some(Cycle { steps, smallest });
                    }
                    Err(exhausted) => {
                        let smallest = false;
                        let best = best.map(|best| Cycle { smallest, ..best });
                        return best.map(Some).ok_or(exhausted);
                    }
                }
            }
            if best.is_some() || depth as usize >= members.len() {
                return Ok(best);
            }
            fewest = depth.saturating_add(1);
        }
        Ok(None)
    }

    /// A shortest cycle through `start` with at most `limit` transactions.
    fn cycle_through(
        &mut self,
        start: u32,
        limit: u32,
        components: &Components,
        paths: &mut Paths,
    ) -> Result<Option<Vec<(u32, EdgeKind)>>, Exhausted> {
        let realtime = self.pattern.order == ExtraOrder::Realtime;
        let limit = limit.saturating_sub(u32::from(realtime));
        let origin = (start, PathState::default());
        paths.start_at(origin);
        let Paths { previous, queue } = paths;
        while let Some((at, length)) = queue.pop_front() {
            let (node, path) = at;
            if previous.get(&at).is_some_and(|(.., best)| *best < length) {
                continue;
            }
            for (edge, to) in self.graph.edges(node) {
                self.meter.step()?;
                if !components.same(start, to) {
                    continue;
                }
                let Some(next_path) = self.pattern.step(path, edge) else {
                    continue;
                };
                // Relays and consecutive steps within a process add nothing to the length.
                let is_free = edge == EdgeKind::Relay
                    || (edge == EdgeKind::Process && path.last == Some(edge));
                let length = length + u32::from(!is_free);
                let next = (to, next_path);
                let is_known = |(.., best): &(State, EdgeKind, u32)| *best <= length;
                if length > limit || previous.get(&next).is_some_and(is_known) {
                    continue;
                }
                if to == start && (realtime || !self.pattern.accepts(next_path, true)) {
                    continue;
                }
                previous.insert(next, (at, edge, length));
                let closing = if to == start {
                    None
                } else if realtime
                    && self.ends_before(to, start)
                    && self.pattern.accepts(next_path, false)
                {
                    Some(EdgeKind::Realtime)
                } else {
                    if is_free {
                        queue.push_front((next, length));
                    } else {
                        queue.push_back((next, length));
                    }
                    continue;
                };
                if let Some(steps) = trace_back(origin, next, previous, closing) {
                    return Ok(Some(steps));
                }
            }
        }
        Ok(None)
    }

    fn ends_before(&self, one: u32, other: u32) -> bool {
        one < self.graph.txns && self.table.completed(one) < self.table.invoked(other)
    }
}

/// A node, and the state of the automaton on arrival.
type State = (u32, PathState);
/// How each state was reached first: the previous state, the edge, and the length of the path.
type Previous = HashMap<State, (State, EdgeKind, u32)>;

/// The paths from one start. Their memory serves the next start too.
#[derive(Default)]
struct Paths {
    previous: Previous,
    /// The states to go on from, each with the length of its path.
    queue: VecDeque<(State, u32)>,
}

impl Paths {
    fn start_at(&mut self, origin: State) {
        // Clearing a table takes as long as it is large.
        let states = self.previous.len();
        self.previous.clear();
        self.previous.shrink_to(4 * states);

        self.queue.clear();
        self.queue.push_back((origin, 0));
    }
}

/// The transactions on the path to `last`. None if it visits one twice: then it is two cycles, and
/// each of them is found separately.
fn trace_back(
    origin: State,
    last: State,
    previous: &Previous,
    closing: Option<EdgeKind>,
) -> Option<Vec<(u32, EdgeKind)>> {
    let mut steps: Vec<(u32, EdgeKind)> = closing.map(|edge| (last.0, edge)).into_iter().collect();
    let mut at = last;
    while at != origin {
        let (before, edge, _) = previous[&at];
        at = before;
        if edge == EdgeKind::Relay {
            continue;
        }
        if edge == EdgeKind::Process && steps.last().is_some_and(|(_, after)| *after == edge) {
            steps.pop(); // consecutive steps within a process are one step
        }
        steps.push((before.0, edge));
    }
    steps.reverse();
    let mut nodes: Vec<u32> = steps.iter().map(|(node, _)| *node).collect();
    nodes.sort_unstable();
    let is_simple = nodes.windows(2).all(|pair| pair[0] != pair[1]);
    is_simple.then_some(steps)
}
