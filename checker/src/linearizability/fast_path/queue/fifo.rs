//! Queues whose elements are unique: always decided, in O(n log n).
//!
//! # Method
//!
//! *Order.* Element x must leave before y if x was put, or taken, entirely before y. An order that
//! respects this is found by removing, again and again, an element that no remaining element must
//! precede. If there is none, let a be the remaining element whose put returned first, and b the
//! one whose take returned first. Then a was put entirely before b, and b was taken entirely before
//! a, which is a contradiction, whatever else happened.
//!
//! *Empty queue.* An operation that found the queue empty takes effect in a gap in which no element
//! is surely present. Any such gap will do, and becomes a *cut*: elements whose put had returned by
//! then leave before it, the others come after it. No element after the cut has to precede one
//! before it: the put and the take of an element before the cut had both been invoked by then, so
//! everything that was put, or taken, entirely before it is before the cut, too. So the cuts divide
//! the queue into independent queues.
//!
//! *Takes of unknown outcome* are assigned to elements that nobody is known to have taken: the
//! element whose put returned first gets the take that was invoked first, and so on. No other
//! assignment does better. If an element must have left before a certain moment, so must those
//! whose puts returned earlier, and these takes are the earliest.
//!
//! The order is due to Henzinger, Sezgin and Vafeiadis (*Aspect-Oriented Linearizability
//! Proofs*, 2013), the cuts to Bouajjani, Emmi, Enea and Hamza (*On Reducing Linearizability to
//! State Reachability*, 2015), and the removal to Lee and Mathur (*Efficient Decrease-and-Conquer
//! Linearizability Monitoring*, 2025).

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::super::{Gaps, NO_GAP};
use super::elements::{Element, empty_gaps, never_empty};
use crate::linearizability::evidence::Contradiction;
use crate::sort::Sort;

/// Places the elements, in the order in which they leave. Each gap is divided into two, so that a
/// cut fits between them. The gaps that are returned keep each operation on its side of the cuts.
pub(super) fn place<'a>(
    gaps: &Gaps,
    elements: &[Element<'a>],
    found_empty: &[u32],
    unknown_takes: &[u32],
) -> Result<(Gaps, Vec<Element<'a>>), Contradiction> {
    let queue = Fifo::new(gaps, elements, unknown_takes);
    let half_gaps = queue.cut(found_empty)?;
    match sort(&half_gaps, &queue.elements) {
        Ok(order) => {
            let placed = place_in_order(&half_gaps, order);
            Ok((half_gaps, placed))
        }
        Err(pair) => {
            // Cuts do not cause contradictions, so there is one without them, too.
            let pair = sort(&queue.gaps, &queue.elements).err().unwrap_or(pair);
            Err(queue.wrong_order(&pair))
        }
    }
}

struct Fifo<'a, 'u> {
    /// An element is not taken before it is put.
    gaps: Gaps,
    /// First those that are known to have been taken. Then the others, by the return of their puts.
    elements: Vec<Element<'a>>,
    known: usize,
    unknown_takes: &'u [u32],
}

impl<'a, 'u> Fifo<'a, 'u> {
    fn new(gaps: &Gaps, elements: &[Element<'a>], unknown_takes: &'u [u32]) -> Self {
        let (mut elements, mut untaken): (Vec<Element<'a>>, Vec<Element<'a>>) =
            elements.iter().partition(|it| it.take.is_some());
        untaken.order_by_number(|it| gaps.last[it.put as usize]);
        for (it, &take) in untaken.iter_mut().zip(unknown_takes) {
            it.take = Some(take);
        }
        let known = elements.len();
        elements.append(&mut untaken);
        let mut gaps = gaps.clone();
        for it in &elements {
            if let Some(take) = it.take {
                let (put, take) = (it.put as usize, take as usize);
                gaps.last[put] = gaps.last[put].min(gaps.last[take]);
                gaps.first[take] = gaps.first[take].max(gaps.first[put]);
            }
        }
        Fifo {
            gaps,
            elements,
            known,
            unknown_takes,
        }
    }

    /// The operations of an element. If it depends on a take of unknown outcome, also those of all
    /// elements that were assigned one earlier.
    fn involved(&self, element: &Element<'_>) -> Vec<u32> {
        let assigned = &self.elements[self.known..];
        match assigned.iter().position(|it| it.put == element.put) {
            Some(rank) => {
                let puts = assigned[..=rank].iter().map(|it| it.put);
                let takes = self.unknown_takes.iter().take(rank).copied();
                puts.chain(takes).collect()
            }
            None => element.operations().collect(),
        }
    }

    /// The first element was put before the second, but taken after it.
    fn wrong_order(&self, pair: &[Element<'_>; 2]) -> Contradiction {
        let operations: Vec<u32> = pair.iter().flat_map(|it| self.involved(it)).collect();
        let [first, second] = pair.map(|it| it.value);
        if !self.unknown_takes.is_empty() {
            operations.into()
        } else if pair[0].take.is_none() {
            let fate = format!("had not been taken when {second} was, which was added later");
            Contradiction::loss(operations, pair[0].put, fate).named("out-of-order")
        } else {
            let reason = format!("{first} was added before {second}, but taken after it");
            Contradiction::new(operations, reason).named("out-of-order")
        }
    }

    fn cut(&self, found_empty: &[u32]) -> Result<Gaps, Contradiction> {
        let mut cuts =
            empty_gaps(&self.gaps, &self.elements, found_empty).map_err(|(number, cover)| {
                if self.unknown_takes.is_empty() {
                    return never_empty(number, &cover);
                }
                let involved = cover.iter().flat_map(|it| self.involved(it));
                Contradiction::from(involved.chain([number]).collect::<Vec<_>>())
            })?;
        let mut half_gaps = Gaps {
            first: self.gaps.first.iter().map(|&gap| gap * 2).collect(),
            last: self.gaps.last.iter().map(|&gap| gap * 2 + 1).collect(),
            len: self.gaps.len * 2,
        };
        for (&number, &cut) in found_empty.iter().zip(&cuts) {
            half_gaps.first[number as usize] = cut * 2;
            half_gaps.last[number as usize] = cut * 2;
        }
        cuts.sort_unstable();
        for it in &self.elements {
            let next = cuts.partition_point(|&cut| cut <= self.gaps.last[it.put as usize]);
            for number in it.operations() {
                let number = number as usize;
                if let Some(before) = cuts[..next].last() {
                    half_gaps.first[number] = half_gaps.first[number].max(before * 2 + 1);
                }
                if let Some(after) = cuts.get(next) {
                    half_gaps.last[number] = half_gaps.last[number].min(after * 2);
                }
            }
        }
        Ok(half_gaps)
    }
}

/// Places elements that are in order: each is put as late and taken as early as possible.
fn place_in_order<'a>(gaps: &Gaps, mut elements: Vec<Element<'a>>) -> Vec<Element<'a>> {
    let mut taken = 0;
    for it in &mut elements {
        if let Some(take) = it.take {
            taken = taken.max(gaps.first[take as usize]);
            it.take_gap = taken;
        }
    }
    let mut put = NO_GAP;
    for it in elements.iter_mut().rev() {
        put = put.min(gaps.last[it.put as usize]).min(it.take_gap);
        it.put_gap = put;
    }
    elements
}

/// Sorts the elements in an order in which they can leave. If there is none, returns a pair of
/// which the first was put before the second, and the second taken before the first.
fn sort<'a>(gaps: &Gaps, elements: &[Element<'a>]) -> Result<Vec<Element<'a>>, [Element<'a>; 2]> {
    // The first and last gaps of the puts, and of the takes.
    let spans = |it: &Element<'_>| {
        let span = |operation: Option<u32>| {
            operation.map_or((NO_GAP, NO_GAP), |it| {
                (gaps.first[it as usize], gaps.last[it as usize])
            })
        };
        [span(Some(it.put)), span(it.take)]
    };
    let sorted_by = |key: &dyn Fn(&Element<'_>) -> u32| {
        let mut numbers: Vec<usize> = (0..elements.len()).collect();
        numbers.order_by_number(|&number| key(&elements[number]));
        numbers
    };
    let mut by_first = [0, 1].map(|side| sorted_by(&|it| spans(it)[side].0).into_iter().peekable());
    let by_last = [0, 1].map(|side| sorted_by(&|it| spans(it)[side].1));
    // For each side, the place in `by_last` of the first element that is left.
    let mut next_last = [0_usize; 2];
    let mut is_removed = vec![false; elements.len()];
    // The number of sides (puts, takes) on which no element must precede this one.
    let mut free_sides = vec![0_u8; elements.len()];
    let mut removable = BinaryHeap::new();
    let mut order = Vec::with_capacity(elements.len());
    while order.len() < elements.len() {
        for side in [0, 1] {
            while is_removed[by_last[side][next_last[side]]] {
                next_last[side] += 1;
            }
            let earliest_end = spans(&elements[by_last[side][next_last[side]]])[side].1;
            let is_free = |&number: &usize| spans(&elements[number])[side].0 <= earliest_end;
            while let Some(number) = by_first[side].next_if(is_free) {
                free_sides[number] += 1;
                if free_sides[number] == 2 {
                    let [(_, put), (_, take)] = spans(&elements[number]);
                    removable.push(Reverse((take, put, number)));
                }
            }
        }
        let Some(Reverse((.., number))) = removable.pop() else {
            return Err([0, 1].map(|side| elements[by_last[side][next_last[side]]]));
        };
        is_removed[number] = true;
        order.push(elements[number]);
    }
    Ok(order)
}
