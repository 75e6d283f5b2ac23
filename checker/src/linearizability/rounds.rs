//! Decides many objects within one budget, in rounds.
//!
//! Each round allows every undecided object ten times as many steps as the one before, so that an
//! object that is easily found invalid is not starved by a valid one that is hard to decide. The
//! result of a round depends on the steps only, not on the clock, the number of threads, or the
//! order of the objects, unless time or memory run out.

use super::evidence::Evidence;
use crate::budget::{BudgetTracker, Exhausted};
use crate::parallel;
use crate::report::Verdict;

/// The verdict on one object.
#[derive(Debug)]
pub(crate) enum Decision {
    /// It is linearizable: in this order, if one is known.
    Valid(Option<Vec<u32>>),
    Invalid(Evidence),
    Exhausted(Exhausted),
    /// Another object was found invalid first.
    Skipped,
}

impl Decision {
    pub(crate) fn verdict(&self) -> Verdict {
        match self {
            Decision::Valid(_) => Verdict::Valid,
            Decision::Invalid(_) => Verdict::Invalid,
            Decision::Exhausted(_) | Decision::Skipped => Verdict::Unknown,
        }
    }
}

/// The steps that each object may take in the first round.
pub(crate) const FIRST_STEPS: u64 = 50_000;
const GROWTH: u64 = 10;

/// Decides the objects by number. `decide` takes the number of an object and of the steps it may
/// take. Ends after the first round with an invalid object.
pub(crate) fn decide_all(
    count: usize,
    tracker: &BudgetTracker,
    decide: &(dyn Fn(usize, u64) -> Result<Decision, Exhausted> + Sync),
) -> Vec<Decision> {
    let mut decisions: Vec<Decision> = (0..count).map(|_| Decision::Skipped).collect();
    let mut undecided: Vec<usize> = (0..count).collect();
    let mut out_of_memory: Vec<usize> = Vec::new();
    let mut steps = FIRST_STEPS;
    let mut is_invalid = false;
    while !undecided.is_empty() && !is_invalid {
        let round = parallel::map(undecided.len(), &|at| {
            let number = undecided[at];
            (number, tracker.check().and_then(|()| decide(number, steps)))
        });
        undecided.clear();
        for (number, result) in round {
            match result {
                Ok(decision) => {
                    is_invalid |= decision.verdict() == Verdict::Invalid;
                    decisions[number] = decision;
                }
                Err(Exhausted::Steps) => undecided.push(number),
                Err(Exhausted::Memory) => out_of_memory.push(number),
                Err(exhausted) => decisions[number] = Decision::Exhausted(exhausted),
            }
        }
        steps = steps.saturating_mul(GROWTH);
    }
    if !is_invalid {
        // The memory may suffice for each of them alone.
        for number in out_of_memory {
            decisions[number] = decide(number, u64::MAX).unwrap_or_else(Decision::Exhausted);
        }
    }
    decisions
}
