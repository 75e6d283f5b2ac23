//! Ends work at a deadline by unwinding its stack.
//!
//! The checks of one-pass models are plain loops that cannot fail. All of them get their values from
//! one place, which looks at the clock for them.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use super::{Budget, BudgetTracker, Exhausted};

/// The work between two looks at the clock, in bytes of JSON: about a millisecond.
const CHECK_EVERY_BYTES: usize = 1 << 17;

/// The fixed cost of handling a value, in the same unit.
const VALUE_BYTES: usize = 16;

pub(crate) struct Interrupt {
    pub(crate) tracker: BudgetTracker,
    unchecked_bytes: Cell<usize>,
}

impl Interrupt {
    /// Starts now.
    pub(crate) fn new(budget: &Budget) -> Self {
        Interrupt {
            tracker: BudgetTracker::new(budget),
            unchecked_bytes: Cell::new(0),
        }
    }

    /// Counts the work for a value of this length. After the deadline, unwinds to [`catch`].
    pub(crate) fn count(&self, bytes: usize) {
        let unchecked = self.unchecked_bytes.get() + VALUE_BYTES + bytes;
        self.unchecked_bytes.set(unchecked % CHECK_EVERY_BYTES);
        // A program that aborts on panics gets a late verdict instead.
        if unchecked >= CHECK_EVERY_BYTES
            && cfg!(panic = "unwind")
            && let Err(exhausted) = self.tracker.check()
        {
            resume_unwind(Box::new(exhausted));
        }
    }
}

/// Fails if the work was interrupted. Whatever it has changed is then incomplete.
pub(crate) fn catch(work: impl FnOnce()) -> Result<(), Exhausted> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|payload| match payload.downcast::<Exhausted>() {
        Ok(exhausted) => *exhausted,
        Err(panic) => resume_unwind(panic),
    })
}
