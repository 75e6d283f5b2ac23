//! Queues, stacks and priority queues whose elements are unique, in O(n log n).
//!
//! An element is *present* from the moment when it is put until it is taken. It is put as late and
//! taken as early as possible, so that it affects as few others as possible. Operations that found
//! the object empty take effect when no element is present. The order in which elements must leave
//! is the subject of [`fifo`], [`stack`] and [`priority`].
//!
//! A take of unknown outcome may have removed any element, or none. For queues there is a best
//! assignment. For the others, these takes are assigned to the elements that must have left first;
//! if that does not lead to an order, the fast path leaves the object undecided. A valid history
//! stays valid without any of its elements, so contradictions between elements that others have
//! taken hold in any case.

mod elements;
mod fifo;
mod priority;
mod stack;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde_json::Value;

use super::{FastPath, FreeGaps, Gaps, NO_GAP, NoOrder, Outcome, Replayer};
use crate::budget::Meter;
use crate::linearizability::evidence::Contradiction;
use crate::linearizability::state_space::TimedOp;
use crate::objects::queue::{Discipline, Priority, Queue, QueueOp, Taken};
use crate::sort::Sort;
use elements::{Element, empty_gaps, never_empty, pair};

impl FastPath<QueueOp> for Queue {
    fn decide(&self, operations: &[TimedOp], ops: &[QueueOp], _meter: &mut Meter<'_>) -> Outcome {
        let discipline = self.0;
        let gaps = Gaps::new(operations);
        let mut elements = pair(operations, ops)?;
        let takes = |taken: Taken| -> Vec<u32> {
            let op = QueueOp::Take(taken);
            let numbers = 0..operations.len() as u32;
            let has_answer = |&it: &u32| ops[operations[it as usize].class as usize] == op;
            numbers.filter(has_answer).collect()
        };
        let (found_empty, unknown) = (takes(Taken::Nothing), takes(Taken::Unknown));
        if discipline == Discipline::Queue {
            let (gaps, placed) = fifo::place(&gaps, &elements, &found_empty, &unknown)?;
            return write_order(discipline, &gaps, &placed, &found_empty);
        }
        if discipline == Discipline::Priority && has_equal_priorities(&elements) {
            return Err(NoOrder::Undecided);
        }
        let mut certain = elements.clone();
        certain.retain(|it| it.take.is_some() || unknown.is_empty());
        if let Err((number, cover)) = empty_gaps(&gaps, &certain, &found_empty) {
            return Err(never_empty(number, &cover).into());
        }
        let place = |elements, spare_takes| match discipline {
            Discipline::Priority => priority::place(&gaps, elements),
            Discipline::Queue | Discipline::Stack => stack::place(&gaps, elements, spare_takes),
        };
        let placed = match place(&certain, &[]) {
            Ok(placed) if unknown.is_empty() => placed,
            Ok(_) => {
                let spare =
                    assign_unknown_takes(discipline, &gaps, &mut elements, &found_empty, &unknown);
                place(&elements, spare).map_err(|_| NoOrder::Undecided)?
            }
            Err(conflict) => {
                let operations: Vec<u32> = conflict.iter().flat_map(Element::operations).collect();
                return Err(Contradiction::from(operations).into());
            }
        };
        write_order(discipline, &gaps, &placed, &found_empty)
    }

    /// Inserting into a long sorted queue would take linear time.
    fn replayer(&self) -> Option<Replayer<'_, QueueOp>> {
        if self.0 != Discipline::Priority {
            return None;
        }
        let mut queue: BTreeSet<Priority<Value>> = BTreeSet::new();
        Some(Box::new(move |op| match op {
            QueueOp::Put(value) => queue.insert(Priority(value.clone())),
            QueueOp::Take(taken) => taken.matches(queue.pop_first().as_ref().map(|it| &it.0)),
        }))
    }
}

fn has_equal_priorities(elements: &[Element<'_>]) -> bool {
    let mut priorities: Vec<Priority<&Value>> =
        elements.iter().map(|it| Priority(it.value)).collect();
    priorities.sort_unstable();
    priorities.windows(2).any(|pair| pair[0] == pair[1])
}

/// Assigns takes of unknown outcome to the elements that must have left: because an element was
/// taken that had to wait for them, or because nothing was left. The most urgent elements get the
/// earliest takes. Returns the takes that are left.
fn assign_unknown_takes<'u>(
    discipline: Discipline,
    gaps: &Gaps,
    elements: &mut [Element<'_>],
    found_empty: &[u32],
    unknown_takes: &'u [u32],
) -> &'u [u32] {
    let mut deadlines = Deadlines::new(gaps.len);
    for &number in found_empty {
        deadlines.add(gaps.first[number as usize], gaps.last[number as usize]);
    }
    // Elements that were taken come before those that they may have had to wait for.
    let mut order: Vec<usize> = (0..elements.len()).collect();
    if discipline == Discipline::Priority {
        order.order_by(|&it| {
            let it = &elements[it];
            (Reverse(Priority(it.value).sort_key()), it.take.is_none())
        });
    } else {
        order.order_by(|&it| {
            let (put, is_untaken) = (elements[it].put as usize, elements[it].take.is_none());
            let gap = if is_untaken {
                gaps.first[put]
            } else {
                gaps.last[put] + 1
            };
            (gap, is_untaken)
        });
    }
    let mut urgent = Vec::new();
    for number in order {
        let it = &elements[number];
        if let Some(take) = it.take.map(|it| it as usize) {
            deadlines.add(gaps.first[take], gaps.last[take]);
        } else if let Some(deadline) = deadlines.earliest_after(gaps.last[it.put as usize]) {
            urgent.push((deadline, number));
        }
    }
    urgent.sort_unstable();
    let assigned = urgent.len().min(unknown_takes.len());
    for ((_, number), &take) in urgent.into_iter().zip(unknown_takes) {
        elements[number].take = Some(take);
    }
    &unknown_takes[assigned..]
}

/// The last gaps of operations, by their first gaps: a binary indexed tree (Fenwick, 1994) of
/// minima, from the last gap to the first.
struct Deadlines {
    tree: Vec<u32>,
}

impl Deadlines {
    fn new(len: u32) -> Self {
        Deadlines {
            tree: vec![NO_GAP; len as usize + 2],
        }
    }

    fn add(&mut self, first: u32, last: u32) {
        let mut at = self.tree.len() - 1 - first as usize;
        while at < self.tree.len() {
            self.tree[at] = self.tree[at].min(last);
            at += at & at.wrapping_neg();
        }
    }

    /// The earliest last gap of the operations whose first gap comes after this one.
    fn earliest_after(&self, gap: u32) -> Option<u32> {
        let mut at = (self.tree.len() - 1).saturating_sub(gap as usize + 1);
        let mut earliest = NO_GAP;
        while at > 0 {
            earliest = earliest.min(self.tree[at]);
            at &= at - 1;
        }
        (earliest != NO_GAP).then_some(earliest)
    }
}

/// The order of all operations. Within a gap, elements that were present leave first. Then come
/// those that are put and taken at once, then operations that found nothing, then elements that
/// stay.
fn write_order(
    discipline: Discipline,
    gaps: &Gaps,
    elements: &[Element<'_>],
    found_empty: &[u32],
) -> Outcome {
    let mut empty = FreeGaps::new(gaps.len);
    let mut placed: Vec<(u32, u8, u32, u32)> = Vec::new();
    for (rank, it) in (0..).zip(elements) {
        let stays = it.put_gap < it.take_gap;
        placed.push((it.put_gap, if stays { 3 } else { 1 }, rank, it.put));
        if let Some(take) = it.take {
            let rank = match discipline {
                Discipline::Stack if stays => u32::MAX - rank,
                _ => rank,
            };
            placed.push((it.take_gap, u8::from(!stays), rank, take));
        }
        empty.occupy(it.put_gap + 1, it.take_gap.min(gaps.len));
    }
    for &number in found_empty {
        let gap = empty.find(gaps.first[number as usize]);
        if gap > gaps.last[number as usize] {
            return Err(NoOrder::Undecided);
        }
        placed.push((gap, 2, 0, number));
    }
    // The sort is stable, so an element is put before it is taken.
    placed.order_by(|&(gap, phase, rank, _)| (gap, phase, rank));
    Ok(placed.into_iter().map(|(.., number)| number).collect())
}
