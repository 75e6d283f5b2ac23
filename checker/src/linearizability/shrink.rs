//! Reduces an invalid history to the few operations that make it invalid.
//!
//! An operation cannot simply be removed: without a write, the reads of its value become invalid,
//! and that would prove nothing. So an operation is *weakened* first: its outcome is taken as
//! unknown. If the history is invalid even so, it is invalid whatever this operation did, and the
//! operation is removed unless others need it. Reads can be removed at once, because a valid
//! history stays valid without them.
//!
//! If values repeat, every earlier write of a value stays needed. Those are removed by a *cut* at an
//! acknowledged operation that resets the state: whatever ended before it began has no effect on
//! what comes after it. That operation is never weakened afterwards.
//!
//! The proof ends at the first return that no order allows. So every proof includes that operation:
//! weakening others cannot shift the blame to a later one, which only seems wrong in its light.
//!
//! Removes halves, quarters and so on, as in delta debugging (Zeller and Hildebrandt, 2002).

use std::time::Duration;

use super::state_space::{Answer, StateSpace, TimedOp};
use super::{frontier, search};
use crate::budget::{BudgetTracker, Meter};
use crate::objects::Effect;
use crate::objects::register::NEVER;
use crate::sort::Sort;

/// The limit of each attempt.
const ATTEMPT_STEPS: u64 = 200_000;

/// The limit of the second search.
const CONFIRMATION_STEPS: u64 = 2_000_000;

/// A longer prefix is only tried with the fast paths: a search for an earlier violation in it takes
/// longer than the rest of the proof.
const SEARCHED_MAX: usize = 10_000;

/// Proofs of this many operations are short enough to read.
const SHORT: usize = 8;

/// The time for a proof without a cut, which is easier to follow.
const UNCUT_TIME: Duration = Duration::from_secs(1);

/// Such a proof is only sought among this many operations. Halving more takes far longer than the check.
const UNCUT_MAX: usize = 200;

/// The operations that remain, each with its number. Those that were weakened have no return.
pub(crate) type Core = Vec<(u32, TimedOp)>;

/// The minimal proof without a cut, for tests of [`halve`].
#[cfg(test)]
pub(crate) fn shrink(
    space: &mut dyn StateSpace,
    operations: &[TimedOp],
    near: &[u32],
    tracker: &BudgetTracker,
) -> Core {
    let core = first_core(space, operations, near, tracker);
    halve(space, core, None, tracker)
}

/// Reduces a history, starting from the operations in `near`. If a long proof was cut, also returns the
/// operation at which it was.
pub(crate) fn shrink_and_cut(
    space: &mut dyn StateSpace,
    operations: &[TimedOp],
    near: &[u32],
    tracker: &BudgetTracker,
) -> (Core, Option<TimedOp>) {
    let core = first_core(space, operations, near, tracker);
    let core = if core.len() <= UNCUT_MAX {
        halve(space, core, None, &tracker.with_timeout(UNCUT_TIME))
    } else {
        core
    };
    let is_long = core.len() > SHORT;
    let cut = is_long.then(|| latest_cut(space, operations, &core, tracker));
    let Some((reset, later)) = cut.flatten() else {
        let core = halve(space, core, None, tracker);
        let plainer = without_timeouts(space, operations, &core, tracker);
        return (plainer.unwrap_or(core), None);
    };
    let core = shrink_after_cut(space, operations, later, reset, tracker);
    (core, Some(operations[reset as usize]))
}

/// Reduces the invalid operations that are left after a cut at the one with the number `cut`.
pub(super) fn shrink_after_cut(
    space: &mut dyn StateSpace,
    operations: &[TimedOp],
    later: Core,
    cut: u32,
    tracker: &BudgetTracker,
) -> Core {
    let mut core = halve(space, later, Some(cut), tracker);
    add_source(space, operations, &mut core, operations[cut as usize]);
    core
}

/// If a proof has operations of unknown outcome: one for the same last answer that has none, and at most its length.
fn without_timeouts(
    space: &mut dyn StateSpace,
    operations: &[TimedOp],
    core: &Core,
    tracker: &BudgetTracker,
) -> Option<Core> {
    let has_timeouts = |core: &Core| core.iter().any(|it| operations[it.0 as usize].is_open());
    let ended = core.iter().filter(|(_, it)| !it.is_open());
    let &(number, last) = ended
        .max_by_key(|(_, it)| it.ret)
        .filter(|_| core.len() <= SHORT && has_timeouts(core))?;
    let earlier = prefix(space, operations, last.ret);
    let other = around(space, &earlier, &[number], tracker)?;
    Some(halve(space, other, Some(number), tracker))
        .filter(|it| it.len() <= core.len() && !has_timeouts(it))
}

/// The smallest invalid part of a history that can be found in a few attempts.
fn first_core(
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
    let mut near = near.to_vec();
    end_at_first_violation(space, &mut core, &mut near, tracker);
    if let Some(related) = space.related(operations, &near) {
        let mut fewer = core.clone();
        fewer.retain(|(number, _)| related.binary_search(number).is_ok());
        if is_linearizable(space, &fewer, tracker) == Some(false) {
            core = fewer;
        }
    }
    if core.len() > 4 * SHORT {
        core = around(space, &core, &near, tracker).unwrap_or(core);
    }
    // The whole history may have been too long to decide in one attempt.
    end_at_first_violation(space, &mut core, &mut near, tracker);
    core
}

/// If a proof ends with a read: replaces it by the earliest one with the same answer that follows the same operations.
pub(super) fn take_earliest_read(space: &dyn StateSpace, operations: &[TimedOp], core: &mut Core) {
    let ended = core.iter().copied().filter(|(_, it)| !it.is_open());
    let last = ended.clone().max_by_key(|(_, it)| it.ret);
    let Some((number, read)) = last.filter(|(_, it)| space.effect(it.class) == Effect::Observes)
    else {
        return;
    };
    let after = ended
        .map(|(_, it)| it.ret)
        .filter(|&ret| ret < read.invoke)
        .max();
    let is_same =
        |it: &TimedOp| it.class == read.class && Some(it.invoke) > after && it.ret < read.ret;
    let same = (0..)
        .zip(operations.iter().copied())
        .filter(|(_, it)| is_same(it));
    if let Some(earliest) = same.min_by_key(|(_, it)| it.ret) {
        core.retain(|it| it.0 != number && it.0 != earliest.0);
        core.insert(core.partition_point(|it| it.0 < earliest.0), earliest);
    }
}

/// Ends an invalid history at the earliest return at which it is found invalid. If that shortens it,
/// adds the returning operation to `near`.
pub(super) fn end_at_first_violation(
    space: &mut dyn StateSpace,
    core: &mut Core,
    near: &mut Vec<u32>,
    tracker: &BudgetTracker,
) {
    let ended = core.iter().filter(|(_, it)| !it.is_open());
    let mut returns: Vec<(u32, u32)> = ended.map(|(number, it)| (it.ret, *number)).collect();
    returns.sort_unstable();
    // Gallops back from the end, where the violation usually is, and then bisects.
    let (mut low, mut invalid, mut stride) = (0, returns.len().saturating_sub(1), 1_usize);
    while low < invalid && tracker.check().is_ok() {
        let at = invalid.saturating_sub(stride).max(low.midpoint(invalid));
        let shorter = until(space, core.iter().copied(), returns[at].0);
        let found = if shorter.len() > SEARCHED_MAX {
            let operations: Vec<TimedOp> = shorter.iter().map(|&(_, it)| it).collect();
            space.decide(&operations, &mut Meter::new(tracker, ATTEMPT_STEPS))
        } else {
            is_linearizable(space, &shorter, tracker)
        };
        if found == Some(false) {
            (*core, invalid) = (shorter, at);
        } else {
            low = at + 1;
        }
        stride = stride.saturating_mul(2);
    }
    if invalid + 1 < returns.len() {
        near.push(returns[invalid].1);
    }
}

/// Removes or weakens ever smaller ranges of operations, except for the operation `kept`.
fn halve(
    space: &mut dyn StateSpace,
    mut core: Core,
    kept: Option<u32>,
    tracker: &BudgetTracker,
) -> Core {
    let mut chunk = core.len().div_ceil(2);
    while chunk > 0 && tracker.check().is_ok() {
        let before = core.len();
        let mut end = core.len();
        while end > 0 && tracker.check().is_ok() {
            let start = end.saturating_sub(chunk);
            let is_dropped = |at, number| (start..end).contains(&at) && Some(number) != kept;
            if let Some(fewer) = without(space, &core, &is_dropped)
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

/// Tries the operations in `near` with only the few that ended last, at first only writes. Halving
/// can miss such a proof, because a history with many weakened operations is hard to decide.
fn around(
    space: &mut dyn StateSpace,
    core: &Core,
    near: &[u32],
    tracker: &BudgetTracker,
) -> Option<Core> {
    let mut ended: Core = core
        .iter()
        .copied()
        .filter(|(_, it)| !it.is_open())
        .collect();
    ended.order_by_number(|(_, it)| it.ret);
    for count in [1, 2, 4, 16, 64] {
        for only_resets in [true, false] {
            let others = ended.iter().rev().filter(|(number, it)| {
                !near.contains(number) && (!only_resets || space.resets(it.class))
            });
            let mut kept: Vec<u32> = others.take(count).map(|(number, _)| *number).collect();
            kept.extend(near);
            let fewer = without(space, core, &|_, number| !kept.contains(&number))?;
            if is_linearizable(space, &fewer, tracker) == Some(false) {
                return Some(fewer);
            }
        }
    }
    None
}

/// A late operation that resets the state, and the invalid rest of the history after a cut at it.
fn latest_cut(
    space: &mut dyn StateSpace,
    operations: &[TimedOp],
    core: &Core,
    tracker: &BudgetTracker,
) -> Option<(u32, Core)> {
    let resets = core.iter().rev().copied();
    let resets: Core = resets
        .filter(|(_, it)| !it.is_open() && space.resets(it.class))
        .collect();
    let mut at = 0;
    while let Some(&(number, _)) = resets.get(at).filter(|_| tracker.check().is_ok()) {
        let later = after_cut(space, operations, core, number);
        if later.len() < core.len() && is_linearizable(space, &later, tracker) == Some(false) {
            return Some((number, later));
        }
        at += 1 + at / 8;
    }
    None
}

/// What is left of some operations after a cut at the one with the number `cut`.
pub(super) fn after_cut(
    space: &dyn StateSpace,
    operations: &[TimedOp],
    core: &Core,
    cut: u32,
) -> Core {
    let reset = operations[cut as usize];
    let mut later = core.clone();
    later.retain(|(other, _)| operations[*other as usize].ret > reset.invoke);

    // Those that may precede the reset must not depend on anything that was cut off.
    let overwrites = |it: TimedOp| space.effect(it.class) == Effect::Overwrites;
    let depends = |at: usize, other| {
        let (_, it) = later[at];
        other != cut && it.invoke < reset.ret && !(overwrites(it) && overwrites(reset))
    };
    without(space, &later, &depends).unwrap_or(later)
}

/// Adds the last write before a cut whose value the last operation saw. The proof does not need it,
/// but without it a stale value would look as if nobody had written it.
fn add_source(space: &mut dyn StateSpace, operations: &[TimedOp], core: &mut Core, reset: TimedOp) {
    let ended = core.iter().map(|&(_, it)| it).filter(|it| !it.is_open());
    let Some(last) = ended.max_by_key(|it| it.ret) else {
        return;
    };
    let initial = space.initial();
    if space.effect(reset.class) != Effect::Overwrites || space.step(initial, last.class).is_some()
    {
        return;
    }
    let is_source = |it: &TimedOp| {
        it.ret < reset.invoke
            && space.effect(it.class) == Effect::Overwrites
            && space
                .step(initial, it.class)
                .is_some_and(|state| space.step(state, last.class).is_some())
    };
    if let Some(number) = operations.iter().rposition(is_source) {
        let at = core.partition_point(|(other, _)| (*other as usize) < number);
        core.insert(at, (number as u32, operations[number]));
    }
}

/// The operations up to a position. The outcome of those that return later is unknown.
pub(super) fn prefix(space: &dyn StateSpace, operations: &[TimedOp], end: u32) -> Core {
    until(space, (0..).zip(operations.iter().copied()), end)
}

/// Like [`prefix`], for operations that have their numbers.
fn until(space: &dyn StateSpace, all: impl Iterator<Item = (u32, TimedOp)>, end: u32) -> Core {
    let mut core: Core = all.take_while(|(_, it)| it.invoke <= end).collect();
    for (_, operation) in &mut core {
        if operation.ret > end {
            operation.ret = NEVER;
        }
    }
    core.retain(|(_, it)| !it.is_open() || space.effect(it.class) != Effect::Observes);
    core
}

/// Removes the reads among some operations, and weakens the others. `is_dropped` takes the position
/// and the number of an operation. None if that changes nothing.
pub(super) fn without(
    space: &dyn StateSpace,
    core: &Core,
    is_dropped: &dyn Fn(usize, u32) -> bool,
) -> Option<Core> {
    let mut is_changed = false;
    let mut weaker = Core::with_capacity(core.len());
    for (at, &(number, it)) in core.iter().enumerate() {
        if !is_dropped(at, number) {
            weaker.push((number, it));
            continue;
        }
        is_changed |= !it.is_open();
        if space.effect(it.class) != Effect::Observes {
            weaker.push((number, TimedOp { ret: NEVER, ..it }));
        }
    }
    // Nobody can observe an operation that begins after the last return.
    let returns = weaker.iter().map(|(_, it)| it.ret);
    let end = returns.filter(|&ret| ret != NEVER).max().unwrap_or(0);
    weaker.retain(|(_, it)| it.invoke < end);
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
    // Each step tries every operation of unknown outcome. With dozens of them, no number of steps suffices.
    let unknown = operations.iter().filter(|it| it.is_open()).count() as u64;
    let steps = CONFIRMATION_STEPS / (1 + unknown * unknown / 16);
    let mut meter = Meter::new(tracker, steps);
    let answer = frontier::search(space, &operations, &mut meter).ok()?;
    Some(matches!(answer, Answer::Stuck(_)))
}
