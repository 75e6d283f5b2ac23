//! Plans when each fault starts and ends. The plan is fixed by the seed before the run.

use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// The schedule of one entry in a playbook's list of faults.
#[derive(Debug, Clone, Default)]
pub struct Schedule {
    /// Mean and jitter of the interval, for a repeated fault.
    pub every: Option<(Duration, Duration)>,
    /// Fixed start times.
    pub at: Vec<Duration>,
    /// Mean and jitter of the duration.
    pub lasts: (Duration, Duration),
    /// The probability that a due fault is injected.
    pub chance: f64,
    /// The maximum number of faults.
    pub times: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedFault {
    /// The index of its schedule.
    pub entry: usize,
    /// The start time, relative to the start of the fault phase.
    pub at: Duration,
    pub until: Duration,
    /// Determines the choice of targets.
    pub seed: u64,
}

/// Plans all faults of a run with duration `lasts`, with at most `at_once` active at a time.
///
/// A fault with a fixed start time is skipped if it would exceed the limit. A repeated fault is
/// delayed instead, and its next interval starts then, so that no schedule starves another.
pub fn plan(
    schedules: &[Schedule],
    lasts: Duration,
    at_once: usize,
    seed: u64,
) -> Vec<PlannedFault> {
    let mut planners: Vec<Planner<'_>> = schedules
        .iter()
        .enumerate()
        .map(|(entry, schedule)| Planner::new(entry, schedule, seed))
        .collect();
    let mut planned = Vec::new();
    for planner in &mut planners {
        for at in planner.schedule.at.clone() {
            planner.take(at, lasts, at_once, &mut planned, false);
        }
    }
    while let Some(planner) = planners
        .iter_mut()
        .filter(|planner| planner.next < lasts)
        .min_by_key(|planner| planner.next)
    {
        let at = planner.next;
        planner.take(at, lasts, at_once, &mut planned, true);
    }
    planned.sort_by_key(|due| (due.at, due.entry));
    planned
}

/// The planning state of one schedule.
struct Planner<'a> {
    entry: usize,
    schedule: &'a Schedule,
    random: ChaCha8Rng,
    /// The next due time. `Duration::MAX` if there is none.
    next: Duration,
    count: u32,
}

impl<'a> Planner<'a> {
    fn new(entry: usize, schedule: &'a Schedule, seed: u64) -> Planner<'a> {
        let mut random = super::random(seed, "faults", entry as u64);
        // The first interval is shortened at random, so that not all schedules start together.
        let next = schedule.every.map_or(Duration::MAX, |every| {
            vary(every, &mut random).mul_f64(random.random_range(0.2..=1.0))
        });
        Planner {
            entry,
            schedule,
            random,
            next,
            count: 0,
        }
    }

    /// Plans the fault that is due now. It may be delayed or skipped.
    fn take(
        &mut self,
        due: Duration,
        lasts: Duration,
        at_once: usize,
        planned: &mut Vec<PlannedFault>,
        may_wait: bool,
    ) {
        let duration = vary(self.schedule.lasts, &mut self.random);
        let seed = self.random.random();
        let happens = self.schedule.chance >= 1.0 || self.random.random_bool(self.schedule.chance);
        let mut at = due;
        while let Some(free) = busy_until(planned, at, at + duration, at_once) {
            if !may_wait {
                return;
            }
            at = free;
        }
        if let Some(every) = self.schedule.every.filter(|_| may_wait) {
            let wait = vary(every, &mut self.random).max(Duration::from_millis(1));
            self.next = at.saturating_add(wait);
        }
        if happens && self.count < self.schedule.times && at < lasts {
            self.count += 1;
            planned.push(PlannedFault {
                entry: self.entry,
                at,
                until: (at + duration).min(lasts),
                seed,
            });
        }
    }
}

/// The time when the first overlapping fault ends, or `None` if another fault fits in this
/// interval.
fn busy_until(
    planned: &[PlannedFault],
    from: Duration,
    to: Duration,
    at_once: usize,
) -> Option<Duration> {
    let mut ends: Vec<Duration> = planned
        .iter()
        .filter(|p| p.at < to && from < p.until)
        .map(|p| p.until)
        .collect();
    ends.sort_unstable();
    (ends.len() >= at_once).then(|| ends[0])
}

fn vary((mean, jitter): (Duration, Duration), random: &mut ChaCha8Rng) -> Duration {
    if jitter.is_zero() {
        return mean;
    }
    random.random_range(mean.saturating_sub(jitter)..=mean + jitter)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn every(mean: u64, lasts: u64) -> Schedule {
        Schedule {
            every: Some((seconds(mean), seconds(mean / 2))),
            lasts: (seconds(lasts), Duration::ZERO),
            chance: 1.0,
            times: u32::MAX,
            ..Schedule::default()
        }
    }

    #[test]
    fn a_fault_at_a_fixed_time_is_skipped_if_another_one_is_active() {
        let schedule = Schedule {
            at: vec![Duration::ZERO, Duration::from_secs(1)],
            lasts: (Duration::from_secs(5), Duration::ZERO),
            chance: 1.0,
            times: 2,
            every: None,
        };
        assert_eq!(plan(&[schedule], Duration::from_secs(9), 1, 1).len(), 1);
    }

    #[test]
    fn the_plan_depends_only_on_the_seed() {
        let schedules = [every(10, 4), every(8, 3)];
        let plan = |seed| super::plan(&schedules, seconds(120), 1, seed);
        assert_eq!(plan(1), plan(1));
        assert_ne!(plan(1), plan(2));
    }

    #[test]
    fn the_limit_holds_and_no_fault_outlives_the_run() {
        for seed in 0..50 {
            let schedules = [every(3, 4), every(2, 3), every(5, 5)];
            let plan = plan(&schedules, seconds(60), 2, seed);
            assert!(plan.len() > 2, "seed {seed}: {plan:?}");
            for due in &plan {
                let active = plan
                    .iter()
                    .filter(|p| p.at <= due.at && due.at < p.until)
                    .count();
                assert!(active <= 2, "seed {seed}: {plan:?}");
                assert!(due.until <= seconds(60));
            }
        }
    }

    #[test]
    fn no_schedule_is_starved() {
        for seed in 0..50 {
            let plan = plan(
                &[every(7, 2), every(7, 2), every(7, 3)],
                seconds(20),
                1,
                seed,
            );
            for entry in 0..3 {
                assert!(
                    plan.iter().any(|due| due.entry == entry),
                    "seed {seed}: {plan:?}"
                );
            }
        }
    }

    #[test]
    fn a_fault_with_a_fixed_time_takes_precedence() {
        let scripted = Schedule {
            at: vec![seconds(10)],
            lasts: (seconds(5), Duration::ZERO),
            every: None,
            ..every(1, 1)
        };
        for seed in 0..50 {
            let plan = plan(&[every(4, 4), scripted.clone()], seconds(30), 1, seed);
            assert!(
                plan.iter()
                    .any(|due| due.entry == 1 && due.at == seconds(10)),
                "seed {seed}"
            );
        }
    }
}
