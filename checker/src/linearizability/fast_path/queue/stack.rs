//! Stacks whose elements are unique, in O(n log n).
//!
//! # Method
//!
//! An element that was taken after its put had returned is surely present in between: this is its
//! *core*. All others can be put and taken at one moment and do not affect anything.
//!
//! In a stack, the times in which elements are present are nested or disjoint. So among elements
//! whose cores overlap, directly or through others, one lies below all others: it is put before the
//! first core begins, and taken after the last has ended. Any element that can do so may be the
//! bottom: an order with another bottom turns into one with this bottom if its presence is
//! extended, and the others are cut down to the time of the cores. If no element can, these
//! elements contradict each other. Without the bottom, the remaining cores may split into groups,
//! which are handled in the same way. So an order is found if and only if there is one.
//!
//! Takes of unknown outcome: if a group has no bottom, but an element that nobody is known to have
//! taken, the first such element must have been taken. It gets the next take of unknown outcome.
//! This choice may be wrong, so failure then proves nothing.
//!
//! Removing elements one by one is the approach of Lee and Mathur (*Efficient Decrease-and-Conquer
//! Linearizability Monitoring*, 2025).

use std::ops::Range;

use super::super::{FreeGaps, Gaps, minimize};
use super::elements::Element;
use crate::sort::Sort;

/// An element that is surely present for some time, by its gaps.
#[derive(Clone, Copy)]
struct Core {
    /// The number of the element.
    number: usize,
    first_put: u32,
    start: u32,
    end: u32,
    last_take: u32,
    take: Option<u32>,
}

/// Places the elements, lower ones first. If there is no order, returns elements that contradict
/// each other. Spare takes are assigned to elements that need them.
pub(super) fn place<'a>(
    gaps: &Gaps,
    elements: &[Element<'a>],
    spare_takes: &[u32],
) -> Result<Vec<Element<'a>>, Vec<Element<'a>>> {
    let mut placed = elements.to_vec();
    let mut cores = Vec::new();
    for (number, it) in placed.iter_mut().enumerate() {
        let (first_take, last_take) = it.take.map_or((gaps.len, gaps.len), |take| {
            (gaps.first[take as usize], gaps.last[take as usize])
        });
        let put = it.put as usize;
        let core = Core {
            number,
            first_put: gaps.first[put],
            start: gaps.last[put],
            end: first_take,
            last_take,
            take: it.take,
        };
        if core.start < core.end {
            cores.push(core);
        } else {
            it.put_gap = core.first_put.max(core.end);
            it.take_gap = it.put_gap;
        }
    }
    let spare_takes = spare_takes.iter();
    let spare_takes = spare_takes.map(|&take| (gaps.first[take as usize], take));
    let nested = nest(&cores, spare_takes).map_err(|group| {
        let group = minimize(group, |cores| nest(cores, std::iter::empty()).is_err());
        let numbers = group.iter().map(|core| core.number);
        numbers.map(|it| elements[it]).collect::<Vec<_>>()
    })?;
    let mut order = Vec::with_capacity(elements.len());
    for (core, put_gap, take_gap) in nested {
        let it = &mut placed[core.number];
        (it.take, it.put_gap, it.take_gap) = (core.take, put_gap, take_gap);
        if put_gap < take_gap {
            order.push(*it);
        }
    }
    order.extend(placed.iter().filter(|it| it.put_gap == it.take_gap));
    Ok(order)
}

/// The cores from the bottom up, each with the gaps in which it is put and taken. If a group has no
/// bottom, returns the group. Each spare take comes with its first gap.
fn nest(
    cores: &[Core],
    mut spare_takes: impl Iterator<Item = (u32, u32)>,
) -> Result<Vec<(Core, u32, u32)>, Vec<Core>> {
    let mut cores = cores.to_vec();
    cores.order_by_number(|core| core.start);
    let mut ends = LastEnd::new(&cores);
    let mut left = FreeGaps::new(cores.len() as u32);
    let mut nested = Vec::with_capacity(cores.len());
    let mut work: Vec<Range<usize>> = std::iter::once(0..cores.len()).collect();
    while let Some(range) = work.pop() {
        let first = left.find(range.start as u32) as usize;
        if first >= range.end {
            continue;
        }
        // The group of the first core. No core is left before it.
        let (mut group_end, mut last) = (first + 1, first);
        loop {
            let end = cores[last].end;
            let overlapping = cores.partition_point(|core| core.start < end);
            if overlapping.min(range.end) <= group_end {
                break;
            }
            group_end = overlapping.min(range.end);
            last = ends.last_before(group_end).expect("the group has a core");
        }
        let (start, end) = (cores[first].start, cores[last].end);
        work.push(group_end..range.end);
        work.push(first..group_end);
        let group = (first..group_end).filter(|&it| ends.contains(it));
        let is_bottom = |&it: &usize| cores[it].first_put <= start && cores[it].last_take >= end;
        let mut candidates = [first, last].into_iter().chain(group.clone());
        let removed = if let Some(bottom) = candidates.find(is_bottom) {
            nested.push((cores[bottom], start, end));
            bottom
        } else {
            let group: Vec<usize> = group.collect();
            let untaken = group.iter().find(|&&it| cores[it].take.is_none());
            let (Some(&untaken), Some((first_gap, take))) = (untaken, spare_takes.next()) else {
                return Err(group.into_iter().map(|it| cores[it]).collect());
            };
            let core = &mut cores[untaken];
            (core.take, core.end) = (Some(take), first_gap);
            if core.start < core.end {
                ends.set(untaken, Some((first_gap, untaken)));
                continue;
            }
            nested.push((*core, core.start, core.start));
            untaken
        };
        ends.set(removed, None);
        left.occupy(removed as u32, removed as u32 + 1);
    }
    Ok(nested)
}

/// Finds the core that ends last among the first ones: a segment tree of maxima.
struct LastEnd {
    /// The number of leaves.
    leaves: usize,
    /// The end and the number of the last core below each node.
    tree: Vec<Option<(u32, usize)>>,
}

impl LastEnd {
    fn new(cores: &[Core]) -> Self {
        let leaves = (cores.len() + 1).next_power_of_two();
        let mut tree = vec![None; leaves * 2];
        for (number, core) in cores.iter().enumerate() {
            tree[leaves + number] = Some((core.end, number));
        }
        for node in (1..leaves).rev() {
            tree[node] = tree[node * 2].max(tree[node * 2 + 1]);
        }
        LastEnd { leaves, tree }
    }

    fn contains(&self, number: usize) -> bool {
        self.tree[self.leaves + number].is_some()
    }

    fn set(&mut self, number: usize, end: Option<(u32, usize)>) {
        let mut node = self.leaves + number;
        self.tree[node] = end;
        while node > 1 {
            node /= 2;
            self.tree[node] = self.tree[node * 2].max(self.tree[node * 2 + 1]);
        }
    }

    fn last_before(&self, number: usize) -> Option<usize> {
        let (mut node, mut best) = (self.leaves + number, None);
        while node > 1 {
            if node % 2 == 1 {
                best = best.max(self.tree[node - 1]);
            }
            node /= 2;
        }
        best.map(|(_, number)| number)
    }
}
