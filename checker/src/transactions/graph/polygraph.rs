//! Orders nodes under edges that must hold and choices between two alternatives.
//!
//! Deciding whether some combination of choices leaves no cycle is NP-complete
//! (Papadimitriou 1979). Real histories are easier: nearly every choice follows from an order that
//! respects the edges. So a topological order is maintained while edges are added and removed
//! (Pearce and Kelly, *A Dynamic Topological Sort Algorithm for Directed Acyclic Graphs*, 2006). An
//! edge that agrees with it costs nothing, and each choice is made as the order suggests. A
//! conflict is a cycle, and the choices whose edges are on it caused it: the search jumps back to
//! the latest of them (Prosser, *Hybrid Algorithms for the Constraint Satisfaction Problem*, 1993)
//! instead of the previous one.

use super::components::Components;
use crate::budget::{Exhausted, Meter};
use crate::transactions::rows::{Pairs, Rows};

pub(crate) type Edge = (u32, u32);

/// The choices, in an order in which neighbours are likely to affect each other.
pub(crate) trait Choices {
    fn len(&self) -> usize;

    /// Calls `each` with the edges of one of the two alternatives.
    fn edges(&self, choice: usize, second: bool, each: &mut dyn FnMut(Edge));
}

/// Finds an order of the nodes below `nodes` that respects all edges and one alternative of each
/// choice, if there is one. The meter counts the edges followed.
pub(crate) fn solve(
    nodes: usize,
    edges: Pairs,
    choices: &impl Choices,
    meter: Meter,
) -> Result<Option<Vec<u32>>, Exhausted> {
    let Some(order) = TopologicalOrder::new(nodes, edges, meter)? else {
        return Ok(None);
    };
    let mut search = Search {
        order,
        choices,
        decisions: Vec::new(),
        edges: Vec::new(),
    };
    Ok(search.run()?.then(|| search.order.nodes()))
}

/// The earlier decisions that cause a conflict, sorted.
type Causes = Vec<u32>;

/// A choice that was made. Its number is its position among the decisions.
struct Decision {
    second: bool,
    /// The number of edges added before it.
    edges: usize,
    /// If the other alternative is impossible: the earlier decisions that cause this.
    forced_by: Option<Box<[u32]>>,
}

struct Search<'a, C> {
    order: TopologicalOrder<'a>,
    choices: &'a C,
    decisions: Vec<Decision>,
    /// The edges of the current alternative.
    edges: Vec<Edge>,
}

impl<C: Choices> Search<'_, C> {
    /// Returns whether there is an order.
    fn run(&mut self) -> Result<bool, Exhausted> {
        while self.decisions.len() < self.choices.len() {
            let second = self.agreement(true) > self.agreement(false);
            let Err(mut causes) = self.decide(second, None)? else {
                continue;
            };
            let Err(more) = self.decide(!second, Some(&causes))? else {
                continue;
            };
            merge(&mut causes, more);
            if !self.backjump(causes)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// How many more edges of an alternative agree with the current order than disagree.
    fn agreement(&self, second: bool) -> i64 {
        let mut agreement = 0;
        let choice = self.decisions.len();
        self.choices.edges(choice, second, &mut |(from, to)| {
            let agrees = self.order.is_before(from, to);
            agreement += if agrees { 1 } else { -1 };
        });
        agreement
    }

    /// Takes an alternative of the next choice. If that closes a cycle, returns the causes.
    fn decide(
        &mut self,
        second: bool,
        forced_by: Option<&Causes>,
    ) -> Result<Result<(), Causes>, Exhausted> {
        let edge_count = self.order.edge_count();
        let edges = &mut self.edges;
        edges.clear();
        let choice = self.decisions.len();
        self.choices
            .edges(choice, second, &mut |edge| edges.push(edge));
        for &(from, to) in &self.edges {
            if !self.order.insert(from, to)? {
                let on_cycle = self.order.last_path(to, from);
                self.order.truncate(edge_count);
                let earlier = on_cycle.into_iter().filter(|edge| *edge < edge_count);
                let decision = |edge| self.decisions.partition_point(|it| it.edges <= edge) - 1;
                let mut causes: Causes = earlier.map(|edge| decision(edge) as u32).collect();
                causes.sort_unstable();
                causes.dedup();
                return Ok(Err(causes));
            }
        }
        self.decisions.push(Decision {
            second,
            edges: edge_count,
            forced_by: forced_by.map(|causes| causes.as_slice().into()),
        });
        Ok(Ok(()))
    }

    /// Reverts decisions up to the latest cause whose other alternative is possible, and takes
    /// that. Returns false if there is none.
    fn backjump(&mut self, mut causes: Causes) -> Result<bool, Exhausted> {
        while let Some(latest) = causes.pop() {
            let Decision {
                second,
                edges,
                forced_by,
            } = self.decisions.swap_remove(latest as usize);
            self.decisions.truncate(latest as usize);
            self.order.truncate(edges);
            match forced_by {
                Some(earlier) => merge(&mut causes, earlier.into_vec()),
                None => match self.decide(!second, Some(&causes))? {
                    Ok(()) => return Ok(true),
                    Err(more) => merge(&mut causes, more),
                },
            }
        }
        Ok(false)
    }
}

fn merge(causes: &mut Causes, more: Causes) {
    causes.extend(more);
    causes.sort_unstable();
    causes.dedup();
}

/// No node, or no edge.
const NONE: u32 = u32::MAX;

/// A topological order of a graph whose latest edges can be removed.
struct TopologicalOrder<'a> {
    /// By node.
    position: Vec<u32>,
    /// The initial edges.
    successors: Rows,
    predecessors: Rows,
    /// Edges added later. Those out of a node and those into it are linked lists.
    added: Vec<AddedEdge>,
    last_out: Vec<u32>,
    last_in: Vec<u32>,
    /// By node: the last search that visited it, and the node and the added edge it came from.
    visited: Vec<u32>,
    came_from: Vec<(u32, u32)>,
    search: u32,
    meter: Meter<'a>,
}

struct AddedEdge {
    from: u32,
    to: u32,
    previous_out: u32,
    previous_in: u32,
}

impl<'a> TopologicalOrder<'a> {
    /// None if the graph has a cycle.
    fn new(nodes: usize, edges: Pairs, meter: Meter<'a>) -> Result<Option<Self>, Exhausted> {
        let successors = Rows::new(nodes, &edges);
        let predecessors = Rows::transposed(nodes, &edges);
        drop(edges);
        let components = Components::of_rows(&successors, meter.tracker())?;
        if !components.is_empty() {
            return Ok(None);
        }
        let mut position = vec![0; nodes];
        for (at, node) in components.reverse_order.iter().rev().enumerate() {
            position[*node as usize] = at as u32;
        }
        Ok(Some(Self {
            position,
            successors,
            predecessors,
            added: Vec::new(),
            last_out: vec![NONE; nodes],
            last_in: vec![NONE; nodes],
            visited: vec![0; nodes],
            came_from: vec![(NONE, NONE); nodes],
            search: 0,
            meter,
        }))
    }

    /// The nodes in order.
    fn nodes(&self) -> Vec<u32> {
        let mut nodes = vec![0; self.position.len()];
        for (node, &position) in (0..).zip(&self.position) {
            nodes[position as usize] = node;
        }
        nodes
    }

    fn is_before(&self, a: u32, b: u32) -> bool {
        self.position[a as usize] < self.position[b as usize]
    }

    /// The number of edges added later.
    fn edge_count(&self) -> usize {
        self.added.len()
    }

    /// Adds an edge unless it closes a cycle. Returns whether it was added.
    fn insert(&mut self, from: u32, to: u32) -> Result<bool, Exhausted> {
        if !self.is_before(from, to) {
            let Some(after) = self.reachable(to, from, false)? else {
                return Ok(false);
            };
            let before = self.reachable(from, to, true)?;
            self.reorder(before.expect("there is no cycle"), after);
        }
        let edge = self.added.len() as u32;
        let previous_out = std::mem::replace(&mut self.last_out[from as usize], edge);
        let previous_in = std::mem::replace(&mut self.last_in[to as usize], edge);
        self.added.push(AddedEdge {
            from,
            to,
            previous_out,
            previous_in,
        });
        Ok(true)
    }

    /// Removes all added edges but the first `count`. The order remains valid.
    fn truncate(&mut self, count: usize) {
        for edge in self.added.drain(count..).rev() {
            self.last_out[edge.from as usize] = edge.previous_out;
            self.last_in[edge.to as usize] = edge.previous_in;
        }
    }

    /// All nodes reachable from `start` without passing the position of `goal`, or None if `goal`
    /// is reachable. If `backward`, edges are followed from their end to their start.
    fn reachable(
        &mut self,
        start: u32,
        goal: u32,
        backward: bool,
    ) -> Result<Option<Vec<u32>>, Exhausted> {
        self.search += 1;
        let bound = self.position[goal as usize];
        let mut found = vec![start];
        self.visited[start as usize] = self.search;
        let mut at = 0;
        while let Some(&node) = found.get(at) {
            if node == goal {
                return Ok(None);
            }
            at += 1;
            let (initial, last) = if backward {
                (&self.predecessors, &self.last_in)
            } else {
                (&self.successors, &self.last_out)
            };
            let mut next_added = last[node as usize];
            let added = std::iter::from_fn(|| {
                let (number, edge) = (next_added, self.added.get(next_added as usize)?);
                let (previous, other) = if backward {
                    (edge.previous_in, edge.from)
                } else {
                    (edge.previous_out, edge.to)
                };
                next_added = previous;
                Some((other, number))
            });
            let initial = initial.row(node).iter().map(|&next| (next, NONE));
            for (next, edge) in initial.chain(added) {
                self.meter.step()?;
                let position = self.position[next as usize];
                let is_inside = if backward {
                    position >= bound
                } else {
                    position <= bound
                };
                if is_inside && self.visited[next as usize] != self.search {
                    self.visited[next as usize] = self.search;
                    self.came_from[next as usize] = (node, edge);
                    found.push(next);
                }
            }
        }
        Ok(Some(found))
    }

    /// The added edges on the path from `start` to `goal` that the last search found.
    fn last_path(&self, start: u32, goal: u32) -> Vec<usize> {
        let mut path = Vec::new();
        let mut at = goal;
        while at != start {
            let (previous, edge) = self.came_from[at as usize];
            if edge != NONE {
                path.push(edge as usize);
            }
            at = previous;
        }
        path
    }

    /// Puts all of `before` before all of `after`, in the positions that they hold together.
    fn reorder(&mut self, before: Vec<u32>, after: Vec<u32>) {
        let mut nodes: Vec<u32> = Vec::with_capacity(before.len() + after.len());
        for mut part in [before, after] {
            part.sort_unstable_by_key(|&node| self.position[node as usize]);
            nodes.extend(part);
        }
        let positions = nodes.iter().map(|&node| self.position[node as usize]);
        let mut positions: Vec<u32> = positions.collect();
        positions.sort_unstable();
        for (node, position) in nodes.into_iter().zip(positions) {
            self.position[node as usize] = position;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::BudgetTracker;

    /// The edges of both alternatives of each choice.
    type Alternatives = Vec<[Pairs; 2]>;

    impl Choices for Alternatives {
        fn len(&self) -> usize {
            self.as_slice().len()
        }

        fn edges(&self, choice: usize, second: bool, each: &mut dyn FnMut(Edge)) {
            let edges = &self[choice][usize::from(second)];
            edges.iter().copied().for_each(each);
        }
    }

    fn order(nodes: u32, edges: &[Edge], choices: &Alternatives) -> Option<Vec<u32>> {
        let budget = BudgetTracker::unlimited();
        let meter = Meter::new(&budget, 1_000_000);
        solve(nodes as usize, edges.to_vec(), choices, meter).expect("the steps suffice")
    }

    #[test]
    fn choices_leave_no_cycle() {
        // 0 before 1 before 2; 3 before or after 1; and 3 before 0 or 2 before 0.
        let edges = [(0, 1), (1, 2)];
        let choices = vec![[vec![(1, 3)], vec![(3, 1)]], [vec![(3, 0)], vec![(2, 0)]]];
        assert_eq!(order(4, &edges, &choices), Some(vec![3, 0, 1, 2]));
        let impossible = vec![[vec![(1, 0)], vec![(2, 0)]]];
        assert_eq!(order(3, &edges, &impossible), None);
        assert_eq!(order(3, &[(0, 1), (1, 0)], &vec![]), None);
    }

    #[test]
    fn an_order_is_found_exactly_when_some_combination_of_choices_has_one() {
        use rand::{RngExt, SeedableRng};
        let seed = crate::random::seed();
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(seed);
        let mut solved = [0; 2];
        for round in 0..3000 {
            let nodes = rng.random_range(3..8);
            let mut edge = || (rng.random_range(0..nodes), rng.random_range(0..nodes));
            let mut edges = |max: usize| -> Pairs {
                let edges = (0..max).map(|_| edge());
                edges.filter(|(from, to)| from != to).collect()
            };
            let required = edges(3);
            let choices: Alternatives = (0..7).map(|_| [edges(2), edges(2)]).collect();
            let has_order = |combination: u32| {
                let chosen = choices.iter().enumerate();
                let chosen = chosen.flat_map(|(at, it)| &it[(combination >> at & 1) as usize]);
                let all: Pairs = required.iter().chain(chosen).copied().collect();
                order(nodes, &all, &vec![]).is_some()
            };
            let expected = (0..1 << choices.len()).any(has_order);
            let found = order(nodes, &required, &choices);
            assert_eq!(found.is_some(), expected, "round {round}");
            if let Some(order) = found {
                let position = |node: u32| order.iter().position(|&other| other == node);
                let respects =
                    |edges: &Pairs| edges.iter().all(|(a, b)| position(*a) < position(*b));
                let mut choices = choices.iter();
                let respects_choices = choices.all(|it| respects(&it[0]) || respects(&it[1]));
                assert!(
                    respects(&required) && respects_choices,
                    "round {round}: {order:?}"
                );
            }
            solved[usize::from(expected)] += 1;
        }
        assert!(solved[0] > 300 && solved[1] > 300, "lopsided: {solved:?}");
    }
}
