//! Reduces an invalid history to the few operations that make it invalid.
//!
//! An operation cannot simply be removed: without a write, the reads of its value become invalid,
//! and that would prove nothing. So an operation is *weakened* first: its outcome is taken as
//! unknown. If the history is invalid even so, it is invalid whatever this operation did, and the
//! operation is removed unless others need it. Reads can be removed at once, because a valid
//! history stays valid without them.
//!
//! Removes halves, quarters and so on, as in delta debugging (Zeller and Hildebrandt, 2002).

use super::state_space::{Answer, StateSpace, TimedOp};
use super::{frontier, search};
use crate::budget::{BudgetTracker, Meter};
use crate::objects::Effect;
use crate::objects::register::NEVER;

/// The limit of each attempt.
const ATTEMPT_STEPS: u64 = 200_000;

/// The operations that remain, each with its number. Those that were weakened have no return.
pub(crate) type Core = Vec<(u32, TimedOp)>;

/// Reduces a history, starting from the operations in `near`.
pub(crate) fn shrink(
    space: &mut dyn StateSpace,
    operations: &[TimedOp],
    near: &[u32],
    tracker: &BudgetTracker,
) -> Core {
    let ends = near.iter().map(|&number| {
        let operation = operations[number as usize];
        if operation.is_open() {
            operation.invoke
        } else {
            operation.ret
        }
    });
    let mut core = prefix(space, operations, ends.max().unwrap_or(NEVER));
    if is_linearizable(space, &core, tracker) == Some(true) {
        // One of them may have happened only because a later operation observed it.
        core = prefix(space, operations, NEVER);
    }
    if let Some(related) = space.related(operations, near) {
        let mut fewer = core.clone();
        fewer.retain(|(number, _)| related.binary_search(number).is_ok());
        if is_linearizable(space, &fewer, tracker) == Some(false) {
            core = fewer;
        }
    }
    let mut chunk = core.len().div_ceil(2);
    while chunk > 0 && tracker.check().is_ok() {
        let before = core.len();
        let mut end = core.len();
        while end > 0 && tracker.check().is_ok() {
            let start = end.saturating_sub(chunk);
            if let Some(fewer) = without(space, &core, start..end)
                && is_linearizable(space, &fewer, tracker) == Some(false)
            {
                core = fewer;
            }
            end = start.min(core.len());
        }
        if core.len() == before || chunk > 1 {
            chunk /= 2;
        }
    }
    core
}

/// The operations up to a position. The outcome of those that return later is unknown.
fn prefix(space: &dyn StateSpace, operations: &[TimedOp], end: u32) -> Core {
    let invoked = operations.iter().take_while(|it| it.invoke <= end);
    let mut core: Core = (0..).zip(invoked.copied()).collect();
    for (_, operation) in &mut core {
        if operation.ret > end {
            operation.ret = NEVER;
        }
    }
    core.retain(|(_, it)| !it.is_open() || space.effect(it.class) != Effect::Observes);
    core
}

/// Removes reads from a range of operations, and weakens the others. None if that changes nothing.
fn without(space: &dyn StateSpace, core: &Core, range: std::ops::Range<usize>) -> Option<Core> {
    let is_changed = core[range.clone()].iter().any(|(_, it)| !it.is_open());
    let mut weaker = core[..range.start].to_vec();
    for &(number, it) in &core[range.clone()] {
        if space.effect(it.class) != Effect::Observes {
            weaker.push((number, TimedOp { ret: NEVER, ..it }));
        }
    }
    weaker.extend(&core[range.end..]);
    space.remove_unneeded(&mut weaker);
    (is_changed || weaker.len() < core.len()).then_some(weaker)
}

/// True if the operations are linearizable. None if that takes too long to decide.
fn is_linearizable(
    space: &mut dyn StateSpace,
    core: &Core,
    tracker: &BudgetTracker,
) -> Option<bool> {
    let operations: Vec<TimedOp> = core.iter().map(|&(_, it)| it).collect();
    let mut meter = Meter::new(tracker, ATTEMPT_STEPS);
    space.decide(&operations, &mut meter).or_else(|| {
        let answer = search::search(space, &operations, &mut meter).ok()?;
        Some(matches!(answer, Answer::Linearizable(_)))
    })
}

/// True if the second search agrees that the operations are not linearizable. None if it does not
/// end.
pub(crate) fn is_confirmed(
    space: &mut dyn StateSpace,
    core: &Core,
    tracker: &BudgetTracker,
) -> Option<bool> {
    let operations: Vec<TimedOp> = core.iter().map(|&(_, it)| it).collect();
    let mut meter = Meter::new(tracker, ATTEMPT_STEPS * 10);
    let answer = frontier::search(space, &operations, &mut meter).ok()?;
    Some(matches!(answer, Answer::Stuck(_)))
}
