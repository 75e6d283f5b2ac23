//! The elements of a queue, a stack or a priority queue, and when each of them is present.

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use serde_json::Value;

use super::super::{FreeGaps, Gaps, NO_GAP, NoOrder};
use crate::linearizability::evidence::Contradiction;
use crate::linearizability::state_space::TimedOp;
use crate::objects::queue::{QueueOp, Taken};

/// An element and its two operations.
#[derive(Clone, Copy, Debug)]
pub(super) struct Element<'a> {
    pub(super) value: &'a Value,
    pub(super) put: u32,
    pub(super) take: Option<u32>,
    /// The gaps in which the operations take effect, once they are placed.
    pub(super) put_gap: u32,
    pub(super) take_gap: u32,
}

impl Element<'_> {
    pub(super) fn operations(&self) -> impl Iterator<Item = u32> + use<> {
        std::iter::once(self.put).chain(self.take)
    }

    /// The element is surely present after the first of these gaps and before the second.
    pub(super) fn surely_present(&self, gaps: &Gaps) -> (u32, u32) {
        let end = self.take.map_or(gaps.len, |take| gaps.first[take as usize]);
        (gaps.last[self.put as usize], end)
    }
}

/// Pairs the operations that put and take the same element. Undecided if an element was put twice.
pub(super) fn pair<'a>(
    operations: &[TimedOp],
    ops: &'a [QueueOp],
) -> Result<Vec<Element<'a>>, NoOrder> {
    let mut places: HashMap<&Value, usize, FixedState> = HashMap::default();
    let mut elements: Vec<Element<'a>> = Vec::new();
    for (number, it) in (0..).zip(operations) {
        let QueueOp::Put(value) = &ops[it.class as usize] else {
            continue;
        };
        if places.insert(value, elements.len()).is_some() {
            return Err(NoOrder::Undecided);
        }
        elements.push(Element {
            value,
            put: number,
            take: None,
            put_gap: NO_GAP,
            take_gap: NO_GAP,
        });
    }
    for (number, it) in (0..).zip(operations) {
        let QueueOp::Take(Taken::Element(value)) = &ops[it.class as usize] else {
            continue;
        };
        if it.is_open() {
            return Err(NoOrder::Undecided);
        }
        let contradiction = |operations, name, problem| {
            let reason = format!("{value} was {problem}");
            Err(Contradiction::new(operations, reason).named(name).into())
        };
        let Some(&at) = places.get(value) else {
            return contradiction(vec![number], "garbage-read", "taken but never added");
        };
        let element = &mut elements[at];
        let put = element.put;
        if let Some(other) = element.take.replace(number) {
            return contradiction(vec![put, number, other], "duplicate", "taken twice");
        }
        if it.ret < operations[put as usize].invoke {
            return contradiction(
                vec![put, number],
                "garbage-read",
                "taken before it was added",
            );
        }
    }
    // If the outcome of its put is unknown and nobody saw the element, the put may not have
    // happened.
    elements.retain(|it| it.take.is_some() || !operations[it.put as usize].is_open());
    Ok(elements)
}

/// For each operation that found the object empty, the first gap in which no element is surely
/// present. If there is none, returns the operation and elements that cover its time.
pub(super) fn empty_gaps<'a>(
    gaps: &Gaps,
    elements: &[Element<'a>],
    found_empty: &[u32],
) -> Result<Vec<u32>, (u32, Vec<Element<'a>>)> {
    let mut free = FreeGaps::new(gaps.len);
    for it in elements {
        let (start, end) = it.surely_present(gaps);
        free.occupy(start + 1, end);
    }
    let mut empty = Vec::with_capacity(found_empty.len());
    for &number in found_empty {
        let (mut gap, last) = (gaps.first[number as usize], gaps.last[number as usize]);
        let first_free = free.find(gap);
        if first_free <= last {
            empty.push(first_free);
            continue;
        }
        let mut cover = Vec::new();
        while gap <= last {
            let present = elements.iter().rev();
            let present = present.filter(|it| it.surely_present(gaps).0 < gap);
            let longest = present.max_by_key(|it| it.surely_present(gaps).1);
            let longest = longest.expect("the gap is occupied");
            cover.push(*longest);
            gap = longest.surely_present(gaps).1;
        }
        return Err((number, cover));
    }
    Ok(empty)
}

/// The contradiction of an operation that found the object empty with the elements that cover its
/// time.
pub(super) fn never_empty(number: u32, cover: &[Element<'_>]) -> Contradiction {
    let operations = cover.iter().flat_map(Element::operations).chain([number]);
    let operations = operations.collect();
    match cover {
        [only] if only.take.is_none() => {
            let fate = "had not been taken when the object was found empty";
            Contradiction::loss(operations, only.put, fate).named("lost-write")
        }
        _ => Contradiction::new(operations, "it was found empty while it had elements"),
    }
}
