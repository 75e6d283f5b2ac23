//! Searches with a guess at what the operations of unknown outcome did: some succeeded at certain times, and the others failed.
//!
//! A guess only adds constraints, so an order that fits it is legal, and a failure proves nothing. In a long history, the
//! guess is wrong in a few places. It is then withdrawn for the operations just before the place where the search is stuck.

use std::collections::BTreeSet;

use super::super::{NoOrder, Outcome};
use crate::budget::{BudgetTracker, Meter};
use crate::linearizability::search::{Unfinished, search_or_suspect};
use crate::linearizability::state_space::{Answer, StateSpace, TimedOp};
use crate::sort::Sort;

/// The most searches. Each has more operations without a guess, and so takes longer.
const ATTEMPTS: usize = 8;

/// After a failure, the guess is withdrawn for so many that were invoked last, and for as many that it has placed last.
const WITHDRAWN: usize = 2;

/// The positions of an invocation and a return.
pub(super) type Span = (u32, u32);

/// `succeeded` has the operations that are guessed to have taken effect, each with its time. Each attempt may take `steps`.
pub(super) fn search(
    space: &mut dyn StateSpace,
    operations: &[TimedOp],
    succeeded: &[(u32, Span)],
    tracker: &BudgetTracker,
    steps: u64,
) -> Outcome {
    let mut guess = Guess {
        operations,
        succeeded: succeeded.to_vec(),
        withdrawn: BTreeSet::new(),
    };
    guess.succeeded.order_by_number(|&(_, (start, _))| start);

    for _ in 0..ATTEMPTS {
        let numbered = guess.history();
        let timed: Vec<TimedOp> = numbered.iter().map(|&(_, it)| it).collect();
        let stuck = match search_or_suspect(space, &timed, &mut Meter::new(tracker, steps)) {
            Ok(Answer::Linearizable(order)) => {
                let number = |at: u32| {
                    let (number, _) = numbered[at as usize];
                    number
                };
                return Ok(order.into_iter().map(number).collect());
            }
            Ok(Answer::Stuck(stuck)) => stuck,
            Err(Unfinished { cause, suspect }) => suspect.ok_or(cause)?,
        };
        tracker.check()?;

        if !guess.withdraw_before(timed[stuck as usize].ret) {
            break;
        }
    }
    Err(NoOrder::Undecided)
}

struct Guess<'a> {
    operations: &'a [TimedOp],
    /// In the order of their times.
    succeeded: Vec<(u32, Span)>,
    /// The operations whose outcome is left unknown.
    withdrawn: BTreeSet<u32>,
}

impl Guess<'_> {
    /// The operations if the guess is right, each with its number, by invocation.
    fn history(&self) -> Vec<(u32, TimedOp)> {
        let mut all: Vec<(u32, TimedOp)> = (0..).zip(self.operations.iter().copied()).collect();
        all.retain(|(number, it)| !it.is_open() || self.withdrawn.contains(number));

        for &(number, (invoke, ret)) in &self.succeeded {
            let class = self.operations[number as usize].class;
            all.push((number, TimedOp { invoke, ret, class }));
        }
        all.order_by_number(|(_, it)| it.invoke);
        all
    }

    /// False if nothing was left to withdraw before this position.
    fn withdraw_before(&mut self, position: u32) -> bool {
        let invoked = self.operations.partition_point(|it| it.invoke < position);
        let is_guessed = |number: &u32| {
            self.operations[*number as usize].is_open() && !self.withdrawn.contains(number)
        };
        let invoked_last = (0..invoked as u32).rev().filter(is_guessed).take(WITHDRAWN);

        let placed = self.succeeded.iter().rev();
        let placed = placed.filter(|(_, (start, _))| *start < position);
        let placed_last = placed.map(|&(number, _)| number).take(WITHDRAWN);

        let numbers: Vec<u32> = invoked_last.chain(placed_last).collect();
        self.succeeded
            .retain(|(number, _)| !numbers.contains(number));
        self.withdrawn.extend(&numbers);
        !numbers.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linearizability::state_space::RegisterStates;
    use crate::objects::register::{Action, NEVER, Operation};

    #[test]
    fn a_wrong_guess_is_withdrawn_but_an_impossible_read_stays_undecided() {
        let outcome = |read: u32, succeeded: &[(u32, Span)]| {
            let operations = [(0, NEVER, Action::Write(1)), (5, 6, Action::Read(read))];
            let operations = operations.map(|(invoke, ret, action)| Operation {
                invoke,
                ret,
                action,
            });
            let (mut space, timed) = RegisterStates::new(&operations, 0);
            search(
                &mut space,
                &timed,
                succeeded,
                &BudgetTracker::unlimited(),
                100,
            )
        };

        assert_eq!(outcome(1, &[]), Ok(vec![0, 1]));
        assert_eq!(outcome(0, &[(0, (1, 2))]), Ok(vec![1]));
        assert_eq!(outcome(2, &[]), Err(NoOrder::Undecided));
    }
}
