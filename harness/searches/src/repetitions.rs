//! The loop that repeats a run, for `shrink`, `explain`, `bisect` and `retest`. A failure that depends on timing shows only now and
//! then, so each of their answers rests on several runs.

use std::sync::Mutex;

use anyhow::Result;
use ordeal_launch::launcher::FinishedRun;
use ordeal_launch::trials::{Outcome, Pool, Source};
use ordeal_runner::Plan;

/// What makes further runs needless.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Enough {
    /// Nothing: all runs are made, to measure a rate.
    Never,
    /// One run fails, or this many pass.
    Passes(u32),
    /// This many fail.
    Failures(u32),
}

/// How many runs had each outcome.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) failed: u32,
    pub(crate) passed: u32,
    pub(crate) undecided: u32,
    /// These were cut short, and say nothing about the rate.
    pub(crate) interrupted: u32,
}

impl Counts {
    /// The runs that were not cut short.
    pub(crate) fn whole(self) -> u32 {
        self.failed + self.passed + self.undecided
    }

    fn add(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Failed => self.failed += 1,
            Outcome::Passed => self.passed += 1,
            Outcome::Undecided(_) => self.undecided += 1,
            Outcome::Interrupted => self.interrupted += 1,
        }
    }
}

#[derive(Default)]
struct Series {
    begun: u32,
    counts: Counts,
}

impl Series {
    /// False if the runs in progress may already be enough.
    fn needs_more(&self, enough: Enough) -> bool {
        let Counts {
            failed,
            passed,
            interrupted,
            ..
        } = self.counts;
        let running = self.begun - self.counts.whole() - interrupted;
        match enough {
            Enough::Never => true,
            Enough::Passes(needed) => failed == 0 && passed + running < needed,
            Enough::Failures(needed) => failed + running < needed,
        }
    }
}

/// Makes up to `runs_max` runs side by side, and has `judge` say what each proves, one at a time.
pub(crate) fn repeat(
    pool: &Pool,
    runs_max: u32,
    enough: Enough,
    mut plan: impl FnMut() -> Result<Plan>,
    judge: impl FnMut(&FinishedRun) -> Result<Outcome> + Send,
) -> Result<Counts> {
    let series = Mutex::new(Series::default());
    let series = || series.lock().expect("no run panics");
    let judge = Mutex::new(judge);

    let has_task = || {
        let series = series();
        series.begun < runs_max && series.needs_more(enough)
    };
    let draw = || {
        series().begun += 1;
        plan().map(Some)
    };
    pool.each(Source::Repeat, has_task, draw, |launcher, plan| {
        let run = launcher.run(plan)?;
        let outcome = judge.lock().expect("no run panics")(&run)?;
        series().counts.add(&outcome);
        Ok(())
    })?;
    let counts = series().counts;
    Ok(counts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_run_begins_that_those_in_progress_may_make_needless() {
        let after = |begun, failed, passed, undecided| Series {
            begun,
            counts: Counts {
                failed,
                passed,
                undecided,
                interrupted: 0,
            },
        };
        assert!(after(2, 0, 1, 0).needs_more(Enough::Passes(3)));
        assert!(!after(3, 0, 1, 0).needs_more(Enough::Passes(3)));
        assert!(after(3, 0, 2, 1).needs_more(Enough::Passes(3)));
        assert!(!after(1, 1, 0, 0).needs_more(Enough::Passes(3)));
        assert!(after(5, 1, 4, 0).needs_more(Enough::Failures(2)));
        assert!(!after(6, 1, 4, 0).needs_more(Enough::Failures(2)));
    }
}
