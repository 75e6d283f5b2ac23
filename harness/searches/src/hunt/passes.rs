//! The passes of a hunt, and how far the current one has come.
//!
//! The first has each fault alone, each scene once, and each [cell](crate::call_coverage). The second has each pair of a scene, a
//! step, a fault and a setting, and each class of the sweeps. The third has the remaining strikes.

use std::fmt;
use std::iter::Sum;
use std::time::Duration;

use ordeal_review::report::many;
use serde::Serialize;

/// What each kind of work costs, in about the seconds that one lab takes on a quick system. Only the ratios matter.
pub(super) const RUN: usize = 25;
pub(super) const REHEARSAL: usize = 12;
pub(super) const STRIKE: usize = 8;
pub(super) const REBUILT_STATE: usize = 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pass {
    First,
    Second,
    Third,
}

impl Pass {
    pub const ALL: [Pass; 3] = [Pass::First, Pass::Second, Pass::Third];
}

/// An amount of work.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct Effort {
    pub(super) done: usize,
    pub(super) left: usize,
}

impl Effort {
    pub(super) fn of(cost: usize, is_done: bool) -> Effort {
        let done = if is_done { cost } else { 0 };
        Effort {
            done,
            left: cost - done,
        }
    }
}

impl Sum for Effort {
    fn sum<I: Iterator<Item = Effort>>(all: I) -> Effort {
        all.fold(Effort::default(), |sum, it| Effort {
            done: sum.done + it.done,
            left: sum.left + it.left,
        })
    }
}

#[derive(Debug, Serialize)]
pub(super) struct PassProgress {
    pub(super) name: Pass,
    pub(super) percent: usize,
    /// At the pace of this command. Rehearsals and recordings can still add work.
    seconds_left: Option<u64>,
    /// The cells that have had their fault, and those whose calls did not occur again.
    pub(super) cells_covered: usize,
    pub(super) cells_missed: usize,
}

impl PassProgress {
    /// `since` has a time, and what was done that long ago.
    pub(super) fn new(
        name: Pass,
        Effort { done, left }: Effort,
        since: Option<(Duration, usize)>,
    ) -> Self {
        let estimate = |(time, before): (Duration, usize)| {
            (time.as_secs() * left as u64).checked_div(done.checked_sub(before)? as u64)
        };
        PassProgress {
            name,
            percent: (100 * done).checked_div(done + left).unwrap_or(100),
            seconds_left: since.and_then(estimate),
            cells_covered: 0,
            cells_missed: 0,
        }
    }
}

impl fmt::Display for PassProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, percent) = (self.name, self.percent);
        match self.seconds_left.map(|it| it.div_ceil(60).max(1) as usize) {
            _ if percent == 100 && self.cells_missed > 0 => {
                let (missed, all) = (self.cells_missed, self.cells_missed + self.cells_covered);
                write!(
                    f,
                    "{name:?} pass: done; {missed} of {all} faults at calls did not land."
                )
            }
            _ if percent == 100 => write!(f, "{name:?} pass: done."),
            Some(minutes @ ..120) => write!(
                f,
                "{name:?} pass: {percent}% done; the rest takes about {}.",
                many(minutes, "minute")
            ),
            Some(minutes) => write!(
                f,
                "{name:?} pass: {percent}% done; the rest takes about {} hours.",
                minutes / 60
            ),
            None => write!(f, "{name:?} pass: {percent}% done."),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_follows_the_pace_of_this_command() {
        let after = |done, left, before| {
            PassProgress::new(
                Pass::First,
                Effort { done, left },
                Some((Duration::from_secs(180), before)),
            )
            .to_string()
        };
        assert_eq!(
            after(62, 38, 43),
            "First pass: 62% done; the rest takes about 6 minutes."
        );
        assert_eq!(after(999, 1, 999), "First pass: 99% done.");
        assert_eq!(after(7, 0, 0), "First pass: done.");
    }
}
