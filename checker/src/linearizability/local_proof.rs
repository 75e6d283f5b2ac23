//! Proves that a search will never get past an operation, without trying all the choices before it.
//!
//! A search that is stuck deep in a long history goes back through every earlier choice, which takes far longer than it took
//! to get there. But the cause is usually close. So the history is [cut](super::shrink) at a recent operation that
//! resets the state. If the few operations after the cut have no order, the whole history has none.

use super::search;
use super::shrink::{self, Core};
use super::state_space::{Answer, StateSpace, TimedOp};
use crate::budget::{BudgetTracker, Meter};

/// The cuts that are tried, counted back from the latest possible one.
const DISTANCES: [usize; 8] = [0, 1, 2, 4, 8, 16, 32, 64];

/// The operations from a cut to a return have no order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LocalProof {
    /// The operation that resets the state.
    pub(crate) cut: u32,
    /// The operation that cannot take effect before it returns.
    pub(crate) stuck: u32,
}

impl LocalProof {
    /// None if no cut shows within the meter's steps that `stuck` is impossible.
    pub(crate) fn find(
        space: &mut dyn StateSpace,
        operations: &[TimedOp],
        stuck: u32,
        meter: &mut Meter<'_>,
    ) -> Option<LocalProof> {
        let prefix = shrink::prefix(space, operations, operations[stuck as usize].ret);
        let latest_first = prefix.iter().rev();
        let resets = latest_first.filter(|(_, it)| !it.is_open() && space.resets(it.class));
        let resets: Vec<u32> = resets.map(|&(number, _)| number).collect();

        for &cut in DISTANCES
            .iter()
            .filter_map(|&distance| resets.get(distance))
        {
            let later = shrink::after_cut(space, operations, &prefix, cut);
            let later: Vec<TimedOp> = later.into_iter().map(|(_, it)| it).collect();
            match search::search(space, &later, meter) {
                Ok(Answer::Stuck(_)) => return Some(LocalProof { cut, stuck }),
                Ok(Answer::Linearizable(_)) => {}
                // An earlier cut would take longer still.
                Err(_exhausted) => break,
            }
        }
        None
    }

    /// The fewest operations after the cut that have no order.
    pub(crate) fn shrunk(
        self,
        space: &mut dyn StateSpace,
        operations: &[TimedOp],
        tracker: &BudgetTracker,
    ) -> Core {
        let prefix = shrink::prefix(space, operations, operations[self.stuck as usize].ret);
        let later = shrink::after_cut(space, operations, &prefix, self.cut);
        shrink::shrink_after_cut(space, operations, later, self.cut, tracker)
    }
}
