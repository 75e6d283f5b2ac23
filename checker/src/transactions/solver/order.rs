//! A topological order of a graph to which edges are added, and from which the latest are removed.
//!
//! An edge that agrees with the order costs nothing. Otherwise two searches take turns between its
//! ends, one for the descendants of its target and one for the ancestors of its source. If they
//! meet, the edge closes a cycle. If not, the set that is complete first moves past the other end.

use std::collections::VecDeque;

use super::problem::Edge;
use crate::transactions::rows::Rows;

const NONE: u32 = u32::MAX;
const FORWARD: usize = 0;
const BACKWARD: usize = 1;

/// The points in an order that respects the edges. None if these have a cycle.
pub(super) fn sorted(successors: &Rows) -> Option<Vec<u32>> {
    let points = 0..successors.len() as u32;
    let mut waiting = vec![0_u32; successors.len()];
    for &next in points.clone().flat_map(|point| successors.row(point)) {
        waiting[next as usize] += 1;
    }
    let mut order = Vec::with_capacity(successors.len());
    order.extend(points.filter(|&point| waiting[point as usize] == 0));
    let mut done = 0;
    while let Some(&point) = order.get(done) {
        done += 1;
        for &next in successors.row(point) {
            waiting[next as usize] -= 1;
            if waiting[next as usize] == 0 {
                order.push(next);
            }
        }
    }
    (done == successors.len()).then_some(order)
}

pub(super) struct Order {
    points: Vec<u32>,
    /// By point.
    positions: Vec<u32>,
    /// By direction: the edges that are never removed.
    fixed: [Rows; 2],
    added: Vec<Added>,
    /// By direction and point: the start of a linked list of added edges.
    latest: [Vec<u32>; 2],
    /// By point: the last search that reached it.
    marks: Vec<u64>,
    search: u64,
    /// By direction: the points that the current search reached.
    reached: [Vec<u32>; 2],
    /// By point: the point before it on a path, and the label of the edge between them.
    came_from: Vec<(u32, u32)>,
    /// The first position that changed since [`Order::take_unchanged`].
    unchanged: usize,
    /// Edges followed and points moved.
    pub(super) steps: u64,
}

/// An added edge. Both arrays are indexed by direction.
struct Added {
    leads_to: [u32; 2],
    earlier: [u32; 2],
    label: u32,
}

impl Order {
    /// The label of an edge that is left out of cycles' descriptions.
    pub(super) const UNLABELLED: u32 = NONE;

    /// `points` must respect the edges.
    pub(super) fn new(points: Vec<u32>, successors: Rows, predecessors: Rows) -> Self {
        let count = points.len();
        let mut positions = vec![0; count];
        for (position, &point) in (0..).zip(&points) {
            positions[point as usize] = position;
        }
        Self {
            points,
            positions,
            fixed: [successors, predecessors],
            added: Vec::new(),
            latest: [vec![NONE; count], vec![NONE; count]],
            marks: vec![0; count],
            search: 0,
            reached: [Vec::new(), Vec::new()],
            came_from: vec![(0, 0); count],
            unchanged: 0,
            steps: 0,
        }
    }

    pub(super) fn points(&self) -> &[u32] {
        &self.points
    }

    pub(super) fn position(&self, point: u32) -> u32 {
        self.positions[point as usize]
    }

    /// How far the source of an edge is behind its target. 0 if the order respects the edge.
    pub(super) fn distance(&self, (from, to): Edge) -> u32 {
        self.position(from).saturating_sub(self.position(to))
    }

    /// The number of points at the beginning that have not moved since the last call.
    pub(super) fn take_unchanged(&mut self) -> usize {
        std::mem::replace(&mut self.unchanged, self.points.len())
    }

    pub(super) fn added_count(&self) -> usize {
        self.added.len()
    }

    /// Adds an edge. If it would close a cycle, returns the labels of the cycle's other edges.
    pub(super) fn insert(&mut self, (from, to): Edge, label: u32) -> Result<(), Vec<u32>> {
        if self.distance((from, to)) > 0 {
            match self.smaller_side(from, to) {
                Some(direction) => self.move_reached(direction, from, to),
                None => return Err(self.labels_of_path(to, from)),
            }
        }
        let number = self.added.len() as u32;
        let earlier = [(FORWARD, from), (BACKWARD, to)].map(|(direction, point)| {
            std::mem::replace(&mut self.latest[direction][point as usize], number)
        });
        self.added.push(Added {
            leads_to: [to, from],
            earlier,
            label,
        });
        Ok(())
    }

    /// Removes all added edges but the first `count`. The order stays as it is.
    pub(super) fn truncate(&mut self, count: usize) {
        for edge in self.added.drain(count..).rev() {
            for direction in [FORWARD, BACKWARD] {
                let point = edge.leads_to[1 - direction];
                self.latest[direction][point as usize] = edge.earlier[direction];
            }
        }
    }

    /// The direction whose search completed first. None if `to` leads to `from`.
    fn smaller_side(&mut self, from: u32, to: u32) -> Option<usize> {
        self.search += 2;
        let window = self.position(to)..=self.position(from);
        for (direction, point) in [(FORWARD, to), (BACKWARD, from)] {
            self.reached[direction].clear();
            self.reached[direction].push(point);
            self.marks[point as usize] = self.search + direction as u64;
        }
        for done in 0.. {
            for direction in [FORWARD, BACKWARD] {
                let Some(&point) = self.reached[direction].get(done) else {
                    return Some(direction);
                };
                let (fixed, latest) = (&self.fixed[direction], &self.latest[direction]);
                for (next, _) in neighbours(fixed, latest, &self.added, direction, point) {
                    self.steps += 1;
                    if !window.contains(&self.positions[next as usize]) {
                        continue;
                    }
                    let (mark, own) = (self.marks[next as usize], self.search + direction as u64);
                    if mark < self.search {
                        self.marks[next as usize] = own;
                        self.reached[direction].push(next);
                    } else if mark != own {
                        return None;
                    }
                }
            }
        }
        unreachable!("a search reaches each point at most once")
    }

    /// Moves the descendants of `to` behind `from`, or the ancestors of `from` before `to`.
    fn move_reached(&mut self, direction: usize, from: u32, to: u32) {
        let (first, last) = (self.position(to) as usize, self.position(from) as usize);
        let own = self.search + direction as u64;
        let later = &mut self.reached[direction];
        later.clear();
        let mut next = first;
        for at in first..=last {
            let point = self.points[at];
            if (self.marks[point as usize] == own) == (direction == FORWARD) {
                later.push(point);
            } else {
                self.points[next] = point;
                next += 1;
            }
        }
        self.points[next..=last].copy_from_slice(later);
        for at in first..=last {
            self.positions[self.points[at] as usize] = at as u32;
        }
        self.unchanged = self.unchanged.min(first);
        self.steps += (last - first) as u64;
    }

    /// The labels on a path that has as few of them as possible.
    fn labels_of_path(&mut self, start: u32, goal: u32) -> Vec<u32> {
        self.search += 2;
        let bound = self.position(goal);
        let mut queue = VecDeque::from([(start, NONE, NONE)]);
        loop {
            let (point, previous, label) = queue.pop_front().expect("there is a path");
            if std::mem::replace(&mut self.marks[point as usize], self.search) == self.search {
                continue;
            }
            self.came_from[point as usize] = (previous, label);
            if point == goal {
                break;
            }
            let (fixed, latest) = (&self.fixed[FORWARD], &self.latest[FORWARD]);
            for (next, label) in neighbours(fixed, latest, &self.added, FORWARD, point) {
                self.steps += 1;
                if self.positions[next as usize] > bound || self.marks[next as usize] == self.search
                {
                    continue;
                }
                match label {
                    Self::UNLABELLED => queue.push_front((next, point, label)),
                    _ => queue.push_back((next, point, label)),
                }
            }
        }
        let back = |&(point, _): &(u32, u32)| self.came_from.get(point as usize).copied();
        let labels = std::iter::successors(Some((goal, NONE)), back).map(|(_, label)| label);
        labels.filter(|&label| label != Self::UNLABELLED).collect()
    }

    /// Bytes of memory held.
    pub(super) fn memory(&self) -> usize {
        const POINT_BYTES: usize = 40;
        POINT_BYTES * self.points.len()
            + self.fixed.iter().map(Rows::memory).sum::<usize>()
            + self.added.capacity() * size_of::<Added>()
    }
}

/// The points one edge away, each with the edge's label.
fn neighbours<'a>(
    fixed: &'a Rows,
    latest: &[u32],
    added: &'a [Added],
    direction: usize,
    point: u32,
) -> impl Iterator<Item = (u32, u32)> + use<'a> {
    let earlier = move |edge: &&'a Added| added.get(edge.earlier[direction] as usize);
    let added = std::iter::successors(added.get(latest[point as usize] as usize), earlier);
    let fixed = fixed.row(point).iter();
    let fixed = fixed.map(|&next| (next, Order::UNLABELLED));
    fixed.chain(added.map(move |edge| (edge.leads_to[direction], edge.label)))
}
