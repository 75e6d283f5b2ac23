//! Leases, decided by their tokens.
//!
//! # Method
//!
//! Tokens grow, and a token can only be used until the next one is given out. So there is only one possible order:
//! by token, with each `acquire` before the uses of its token. A history is linearizable if and only if that order
//! respects real time. O(n log n).

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::{FastPath, NoOrder, Outcome};
use crate::budget::Meter;
use crate::linearizability::evidence::Contradiction;
use crate::linearizability::state_space::TimedOp;
use crate::objects::lock::{Lease, LeaseOp};
use crate::sort::Sort;

/// An operation's place in the only possible order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    token: u64,
    is_use: bool,
}

impl Place {
    fn of(op: &LeaseOp) -> Place {
        let (LeaseOp::Acquire(token) | LeaseOp::Use(token)) = *op;
        let is_use = matches!(op, LeaseOp::Use(_));
        Place { token, is_use }
    }
}

impl FastPath<LeaseOp> for Lease {
    fn decide(&self, operations: &[TimedOp], ops: &[LeaseOp], _meter: &mut Meter<'_>) -> Outcome {
        // An operation that may not have happened has no certain place.
        if operations.iter().any(TimedOp::is_open) {
            return Err(NoOrder::Undecided);
        }
        let places: Vec<Place> = operations
            .iter()
            .map(|it| Place::of(&ops[it.class as usize]))
            .collect();
        if let Some(contradiction) = first_contradiction(operations, &places) {
            return Err(contradiction.into());
        }

        // The uses of one token stay in the order of their invocations.
        let mut order: Vec<u32> = (0..operations.len() as u32).collect();
        order.order_by(|&number| (places[number as usize], number));
        Ok(order)
    }
}

/// The first operation to return that has no place, with those that show it.
fn first_contradiction(operations: &[TimedOp], places: &[Place]) -> Option<Contradiction> {
    let place = |number: u32| places[number as usize];
    let mut by_return: Vec<u32> = (0..operations.len() as u32).collect();
    by_return.order_by_number(|&number| operations[number as usize].ret);

    // For each token, the `acquire` that has returned it first.
    let mut grants: HashMap<u64, u32, FixedState> = HashMap::default();
    for &number in by_return.iter().filter(|&&it| !place(it).is_use) {
        grants.entry(place(number).token).or_insert(number);
    }

    // For each return so far, the operation with the latest place up to it.
    let mut latest: Vec<u32> = Vec::with_capacity(by_return.len());
    for &number in &by_return {
        let operation = operations[number as usize];
        let returned =
            by_return.partition_point(|&it| operations[it as usize].ret < operation.invoke);
        let ahead = latest[..returned]
            .last()
            .copied()
            .filter(|&it| place(it) > place(number));
        let grant = grants.get(&place(number).token).copied();

        let is_granted = grant.is_some_and(|it| operations[it as usize].invoke < operation.ret);
        if !is_granted {
            return Some(vec![number].into());
        }
        let is_second_grant = !place(number).is_use && grant != Some(number);
        if is_second_grant || ahead.is_some() {
            // A use is only legal with the `acquire` of its token.
            let grant_ahead = ahead.map(|it| grants[&place(it).token]);
            let ahead = ahead.filter(|_| {
                grant_ahead.is_some_and(|it| operations[it as usize].ret > operation.invoke)
            });
            let involved = [Some(number), grant, ahead, grant_ahead];
            return Some(involved.into_iter().flatten().collect::<Vec<u32>>().into());
        }

        let so_far = latest
            .last()
            .copied()
            .filter(|&it| place(it) > place(number));
        latest.push(so_far.unwrap_or(number));
    }
    None
}
