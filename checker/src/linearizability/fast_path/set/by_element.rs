//! Sets from which elements are removed, decided element by element.
//!
//! # Method
//!
//! The presence of each element is a separate object: `add` and `remove` write it, and `contains`
//! reads it. So if nobody reads the whole set, locality applies (Herlihy and Wing, 1990): the set
//! is linearizable if and only if each element is. A search decides an element quickly, because few
//! operations on it overlap.
//!
//! A read of the whole set reads every element. If the history of one element is invalid with these
//! reads, so is that of the set. If all are valid, the elements may still disagree on when a read
//! took effect. So each read is pinned to one moment, the latest at which it takes effect for any
//! element. If all elements are valid with these pins, the set is. If not, other pins may work, and
//! the whole set has to be searched.
//!
//! That search would try the operations of unknown outcome on all elements at every step. So it first gets
//! a [guess](super::guessed): only those that the orders of the elements needed, each between its neighbours there.

use std::time::Duration;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::super::{NoOrder, Outcome};
use super::guessed::{self, Span};
use super::impossible_read;
use crate::budget::{BudgetTracker, Meter};
use crate::linearizability::evidence::Contradiction;
use crate::linearizability::search;
use crate::linearizability::shrink::shrink_and_cut;
use crate::linearizability::state_space::{Answer, NumberedStates, RegisterStates, TimedOp};
use crate::objects::register::{Action, NEVER, Operation};
use crate::objects::set::{Set, SetOp};
use crate::sort::Sort;

const ABSENT: u32 = 0;
const PRESENT: u32 = 1;

/// The limit of each search is this many steps, and some for each of its operations.
const STEPS: u64 = 100_000;
const STEPS_PER_OPERATION: u64 = 20;
/// The time for shortening a proof. With timeouts it may need all operations on its element.
const PROOF_TIME: Duration = Duration::from_secs(1);
/// The limit of the number of elements times the number of reads of the whole set.
const ELEMENT_READS_MAX: usize = 4_000_000;

/// The operations on one element.
type Actions = Vec<(u32, Action)>;

pub(super) fn decide(
    set: &Set,
    operations: &[TimedOp],
    ops: &[SetOp],
    meter: &mut Meter<'_>,
) -> Outcome {
    let mut elements: HashMap<u32, Actions, FixedState> = HashMap::default();
    let mut reads: Vec<(u32, &[u32])> = Vec::new();
    for (number, it) in (0..).zip(operations) {
        let (element, action) = match &ops[it.class as usize] {
            SetOp::Read(elements) => {
                reads.push((number, elements));
                continue;
            }
            SetOp::Add(element, changed) => (element, change(ABSENT, PRESENT, *changed)),
            SetOp::Remove(element, changed) => (element, change(PRESENT, ABSENT, *changed)),
            SetOp::Contains(element, is_present) => (element, Action::Read((*is_present).into())),
        };
        elements.entry(*element).or_default().push((number, action));
    }
    for (number, read) in &reads {
        let is_known = |element| elements.contains_key(&element);
        if let Some(contradiction) = impossible_read(set, *number, read, is_known) {
            return Err(contradiction.into());
        }
    }
    if elements.len().saturating_mul(reads.len()) > ELEMENT_READS_MAX {
        return Err(NoOrder::Undecided);
    }
    let mut elements: Vec<(u32, Actions)> = elements.into_iter().collect();
    elements.order_by(|&(element, _)| set.members.text(element));
    let elements = ByElement {
        set,
        elements,
        reads,
        tracker: meter.tracker(),
    };
    let spans: Vec<Span> = operations.iter().map(|it| (it.invoke, it.ret)).collect();
    let orders = elements.place(&spans, PROOF_TIME)?;
    let pinned = if elements.reads.is_empty() {
        Ok(orders.placed)
    } else {
        elements.place_with_pins(spans, &orders.moments)
    };
    match pinned {
        Ok(mut placed) => {
            placed.order_by(|it| *it);
            Ok(placed.into_iter().map(|(.., number)| number).collect())
        }
        Err(_) if operations.iter().any(TimedOp::is_open) => {
            let mut space = NumberedStates::new(set, ops);
            let steps = steps_for(operations);
            guessed::search(
                &mut space,
                operations,
                &orders.timeouts,
                elements.tracker,
                steps,
            )
        }
        Err(undecided) => Err(undecided),
    }
}

fn steps_for(operations: &[TimedOp]) -> u64 {
    STEPS + STEPS_PER_OPERATION * operations.len() as u64
}

/// The moment at which an operation takes effect, the number of its element, its place in the order
/// of that element, and its number. Sorting these gives the order of all operations.
type Placed = (u32, usize, usize, u32);

/// The orders of all elements, each found by itself.
struct Orders {
    /// All operations except for reads of the whole set.
    placed: Vec<Placed>,
    /// By operation: the latest moment at which it takes effect for any element.
    moments: Vec<u32>,
    /// The operations of unknown outcome that take effect, each with the time that its neighbours leave it.
    timeouts: Vec<(u32, Span)>,
}

struct ByElement<'a> {
    set: &'a Set,
    elements: Vec<(u32, Actions)>,
    /// The reads of the whole set.
    reads: Vec<(u32, &'a [u32])>,
    tracker: &'a BudgetTracker,
}

impl ByElement<'_> {
    /// Finds an order for each element by itself. If one has none, its proof is shortened for `proof_time`.
    fn place(&self, spans: &[Span], proof_time: Duration) -> Result<Orders, NoOrder> {
        let mut placed = Vec::with_capacity(spans.len());
        let mut moments = vec![0; spans.len()];
        let mut timeouts = Vec::new();
        for (at, (element, actions)) in (1..).zip(&self.elements) {
            let reads = self.reads.iter().map(|&(number, read)| {
                let is_present = read.binary_search(element).is_ok();
                (number, Action::Read(is_present.into()), true)
            });
            let own = actions.iter();
            let own = own.map(|&(number, action)| (number, action, false));
            let mut all: Vec<(u32, Action, bool)> = own.chain(reads).collect();
            all.order_by(|&(number, ..)| spans[number as usize]);
            let operation = |&(number, action, _): &(u32, Action, bool)| {
                let (invoke, ret) = spans[number as usize];
                Operation {
                    invoke,
                    ret,
                    action,
                }
            };
            let register: Vec<Operation> = all.iter().map(operation).collect();
            let (mut space, timed) = RegisterStates::new(&register, ABSENT);
            let mut meter = Meter::new(self.tracker, steps_for(&timed));
            let order = match search::search(&mut space, &timed, &mut meter)? {
                Answer::Linearizable(order) => order,
                Answer::Stuck(stuck) => {
                    let tracker = self.tracker.with_timeout(proof_time);
                    let (core, cut) = shrink_and_cut(&mut space, &timed, &[stuck], &tracker);
                    let number = |&(it, _): &(u32, TimedOp)| all[it as usize].0;
                    let proof = Contradiction {
                        operations: core.iter().map(number).collect(),
                        cut: core.iter().find(|(_, it)| Some(*it) == cut).map(number),
                        ..Contradiction::default()
                    };
                    return Err(proof.about(vec![self.set.members.value(*element)]).into());
                }
            };
            let mut moment = 0;
            for (place, &it) in order.iter().enumerate() {
                let (number, _, reads_all) = all[it as usize];
                moment = moment.max(spans[number as usize].0);
                if timed[it as usize].is_open() {
                    let mut returns = order[place..]
                        .iter()
                        .map(|&later| timed[later as usize].ret);
                    let deadline = returns.find(|&ret| ret != NEVER);
                    timeouts.push((number, (moment, deadline.unwrap_or(NEVER))));
                }
                let latest = &mut moments[number as usize];
                *latest = moment.max(*latest);
                if !reads_all {
                    placed.push((moment, at, place, number));
                }
            }
        }
        Ok(Orders {
            placed,
            moments,
            timeouts,
        })
    }

    /// Pins each read of the whole set to one moment, and finds an order for each element again.
    fn place_with_pins(
        &self,
        mut spans: Vec<Span>,
        moments: &[u32],
    ) -> Result<Vec<Placed>, NoOrder> {
        let numbers = self.reads.iter().map(|&(number, _)| number);
        let mut pins: Vec<(u32, u32)> = numbers.map(|it| (moments[it as usize], it)).collect();
        pins.order_by(|it| *it);
        let by_moment = pins.chunk_by(|one, other| one.0 == other.0);
        // Spreads all positions, so that the reads of one moment fit between two of them.
        let most = by_moment.clone().map(<[_]>::len).max().unwrap_or(0);
        let factor = u32::try_from(2 * most + 1).map_err(|_| NoOrder::Undecided)?;
        let positions = spans.iter().flat_map(|&(invoke, ret)| [invoke, ret]);
        let latest = positions.filter(|&it| it != NEVER).max().unwrap_or(0);
        if latest.saturating_add(1).checked_mul(factor).is_none() {
            return Err(NoOrder::Undecided);
        }
        for (invoke, ret) in &mut spans {
            *invoke *= factor;
            if *ret != NEVER {
                *ret *= factor;
            }
        }
        let mut placed = Vec::with_capacity(spans.len());
        for reads in by_moment {
            for (&(moment, number), nth) in reads.iter().zip(0..) {
                let start = moment * factor + 2 * nth + 1;
                spans[number as usize] = (start, start + 1);
                placed.push((start, 0, 0, number));
            }
        }
        let others = self
            .place(&spans, Duration::ZERO)
            .map_err(|_| NoOrder::Undecided)?;
        placed.extend(others.placed);
        Ok(placed)
    }
}

/// The action of an operation that sets the presence of an element, and may have answered whether
/// it changed.
fn change(before: u32, after: u32, changed: Option<bool>) -> Action {
    match changed {
        Some(true) => Action::Cas(before, after),
        Some(false) => Action::Read(after),
        None => Action::Write(after),
    }
}
