//! Decides objects without a search, in near-linear time, if their operations allow it.
//!
//! A fast path only makes claims that can be verified. *Valid* comes with a linearization, which is
//! replayed. *Invalid* comes with a contradiction between a few operations, or with a proof that
//! the search for one can start from. Everything else is left to the search.
//!
//! Time is divided into *gaps*, the intervals between neighbouring invocations and returns. Within
//! a gap operations can take effect in any order. So an operation has a first and a last gap in
//! which it can take effect, and the algorithms here work on these numbers.

mod counter;
mod kv;
mod lease;
mod log;
mod queue;
mod set;

use serde_json::Value;

use super::evidence::{Contradiction, Evidence};
use super::replay::replay;
use super::state_space::TimedOp;
use crate::budget::{Exhausted, Meter};
use crate::objects::Specification;

/// Applies operations to an object. Returns false if one is impossible.
type Replayer<'a, Op> = Box<dyn FnMut(&Op) -> bool + 'a>;

/// A fast path for objects with this type of operations.
pub(crate) trait FastPath<Op: Clone>: Sync {
    /// Decides an object, given the operations in order of invocation, and the `Op` of each class.
    ///
    /// An operation of unknown outcome may have an answer here, when an explanation is being
    /// reduced. If it took effect, it got this answer.
    fn decide(&self, operations: &[TimedOp], ops: &[Op], meter: &mut Meter<'_>) -> Outcome;

    /// Decodes an answer from its JSON text, if that is faster than parsing it first. The buffer is
    /// used for one answer after the other.
    fn decode_list(&self, _f: &str, _text: &[u8], _buffer: &mut Vec<u32>) -> Option<Op> {
        None
    }

    /// Reduces the answer of an operation to some elements, given as JSON.
    fn reduce(&self, op: &Op, _elements: &[Value]) -> Op {
        op.clone()
    }

    /// Applies operations to a new object, if there is a faster way than [`Specification::apply`].
    fn replayer(&self) -> Option<Replayer<'_, Op>> {
        None
    }
}

/// A linearization of the object, or the reason why none was found.
pub(crate) type Outcome = Result<Vec<u32>, NoOrder>;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NoOrder {
    Invalid(Evidence),
    /// Only a search can decide.
    Undecided,
}

impl From<Contradiction> for NoOrder {
    fn from(contradiction: Contradiction) -> Self {
        NoOrder::Invalid(Evidence::Contradiction(contradiction))
    }
}

/// If the budget ran out, the search will report it.
impl From<Exhausted> for NoOrder {
    fn from(_: Exhausted) -> Self {
        NoOrder::Undecided
    }
}

/// Decides an object, and replays the order if it is valid.
pub(crate) fn decide<M: Specification>(
    model: &M,
    fast_path: &dyn FastPath<M::Op>,
    operations: &[TimedOp],
    ops: &[M::Op],
    meter: &mut Meter<'_>,
) -> Outcome {
    let order = fast_path.decide(operations, ops, meter)?;
    let mut state = model.initial();
    let apply = |op: &M::Op| model.apply(&mut state, op);
    let mut apply = fast_path.replayer().unwrap_or_else(|| Box::new(apply));
    let mut round = 0;
    let apply = |class: u32| {
        round += 1;
        meter.tracker().check_round(round).is_ok() && apply(&ops[class as usize])
    };
    replay(operations, &order, apply).map_err(|_| NoOrder::Undecided)?;
    Ok(order)
}

/// True if the object is linearizable. None if that takes a search.
pub(crate) fn is_valid(outcome: &Outcome) -> Option<bool> {
    (*outcome != Err(NoOrder::Undecided)).then_some(outcome.is_ok())
}

/// No gap. Sorts after all gaps.
const NO_GAP: u32 = u32::MAX;

/// The first and the last gap in which each operation can take effect.
#[derive(Clone)]
struct Gaps {
    first: Vec<u32>,
    last: Vec<u32>,
    /// The number of gaps.
    len: u32,
}

impl Gaps {
    fn new(operations: &[TimedOp]) -> Self {
        let mut events: Vec<u64> = Vec::with_capacity(operations.len() * 2);
        for (number, it) in operations.iter().enumerate() {
            events.push(u64::from(it.invoke) << 32 | number as u64);
            if !it.is_open() {
                events.push(u64::from(it.ret) << 32 | number as u64);
            }
        }
        events.sort_unstable();
        let mut first = vec![0; operations.len()];
        let mut last = vec![events.len() as u32; operations.len()];
        for (gap, event) in (0..).zip(&events) {
            let (position, number) = ((event >> 32) as u32, *event as u32 as usize);
            if operations[number].invoke == position {
                first[number] = gap;
            } else {
                // The gap before its return.
                last[number] = gap - 1;
            }
        }
        Gaps {
            first,
            last,
            len: events.len() as u32 + 1,
        }
    }
}

/// Finds free gaps in almost constant time: a disjoint-set forest in which each occupied gap points
/// to a later one.
struct FreeGaps {
    next: Vec<u32>,
}

impl FreeGaps {
    fn new(len: u32) -> Self {
        FreeGaps {
            next: (0..=len).collect(),
        }
    }

    /// The first free gap from this one on.
    fn find(&mut self, gap: u32) -> u32 {
        let mut root = gap;
        while self.next[root as usize] != root {
            root = self.next[root as usize];
        }
        let mut at = gap;
        while at != root {
            at = std::mem::replace(&mut self.next[at as usize], root);
        }
        root
    }

    /// Occupies the gaps from `start` to before `end`.
    fn occupy(&mut self, start: u32, end: u32) {
        let mut gap = self.find(start.min(end));
        while gap < end {
            self.next[gap as usize] = gap + 1;
            gap = self.find(gap + 1);
        }
    }
}

/// Removes items for as long as the rest still fails: halves, quarters and so on. The cost of an
/// attempt is the number of items left; stops when the sum exceeds the limit.
fn minimize<T: Clone>(items: Vec<T>, fails: impl Fn(&[T]) -> bool) -> Vec<T> {
    const COST_MAX: usize = 2_000_000;
    let (mut left, mut cost) = (items, 0);
    let mut chunk = left.len() / 2;
    while chunk > 0 {
        let before = left.len();
        let mut end = left.len();
        while end > 0 && cost + left.len() <= COST_MAX {
            cost += left.len();
            let start = end.saturating_sub(chunk);
            let fewer = [&left[..start], &left[end.min(left.len())..]].concat();
            if fails(&fewer) {
                left = fewer;
            }
            end = start.min(left.len());
        }
        if left.len() == before || chunk > 1 {
            chunk /= 2;
        }
    }
    left
}
