//! Tells a daemon that is slow from one that is dead, by the work that its threads do.

use std::fmt;
use std::time::{Duration, Instant};

use ordeal_control::daemon::Activity;

/// A daemon that runs, or could run, for this share of the time is working.
const WORKING_SHARE: f64 = 0.1;

/// A daemon that waits for a processor for this share of the time, or for a disk at half of the samples,
/// is slowed down by its machine.
const STARVED_SHARE: f64 = 0.2;

/// The shortest time between two samples.
const INTERVAL: Duration = Duration::from_secs(1);

/// The samples of one node's daemons.
#[derive(Debug, Default)]
pub(super) struct Pace {
    last: Option<(Instant, Activity)>,
    /// The last sign of work, or the first sample.
    worked: Option<Instant>,
    observed: Duration,
    ran: Duration,
    waited: Duration,
    samples: u32,
    blocked_samples: u32,
}

impl Pace {
    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.last.is_none_or(|(at, _)| now - at >= INTERVAL)
    }

    pub(super) fn add(&mut self, now: Instant, activity: Activity) {
        self.samples += 1;
        self.blocked_samples += u32::from(activity.blocked > 0);
        let Some((at, earlier)) = self.last.replace((now, activity)) else {
            self.worked = Some(now);
            return;
        };
        // The sums decrease when threads end.
        let ran = Duration::from_millis(activity.run_ms.saturating_sub(earlier.run_ms));
        let waited = Duration::from_millis(activity.wait_ms.saturating_sub(earlier.wait_ms));
        self.observed += now - at;
        self.ran += ran;
        self.waited += waited;
        if ran + waited >= (now - at).mul_f64(WORKING_SHARE)
            || activity.blocked > 0
            || activity.log_digest != earlier.log_digest
        {
            self.worked = Some(now);
        }
    }

    /// True if a sample has shown work since a time.
    pub(super) fn has_worked_since(&self, time: Instant) -> bool {
        self.worked.is_some_and(|worked| worked > time)
    }

    /// True unless the samples show that it has done nothing for some time.
    pub(super) fn may_be_working(&self, time: Duration) -> bool {
        let times = self.last.zip(self.worked);
        times.is_none_or(|((sampled, _), worked)| sampled - worked < time)
    }

    pub(super) fn is_starved(&self) -> bool {
        self.samples > 1
            && (self.waited >= self.observed.mul_f64(STARVED_SHARE) || self.waits_for_disk())
    }

    fn waits_for_disk(&self) -> bool {
        2 * self.blocked_samples >= self.samples
    }

    /// The least time for which nothing held it up. The waits of its threads add up, although they may overlap.
    pub(super) fn unhindered(&self) -> Duration {
        if self.waits_for_disk() {
            return Duration::ZERO;
        }
        self.observed.saturating_sub(self.waited)
    }
}

impl fmt::Display for Pace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [observed, ran, waited] =
            [self.observed, self.ran, self.waited].map(|it| it.as_secs_f64());
        write!(f, "ran for {ran:.1} s of {observed:.0} s, and ")?;
        if self.waits_for_disk() {
            return f.write_str("mostly waited for its disk");
        }
        write!(f, "its threads waited {waited:.1} s for a processor")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The samples of a daemon that does this in each of ten seconds.
    fn samples(run_ms: u64, wait_ms: u64, blocked: u64, log_digest: u64) -> Pace {
        let (start, mut pace) = (Instant::now(), Pace::default());
        for second in 0..10 {
            let [run_ms, wait_ms, log_digest] = [run_ms, wait_ms, log_digest].map(|it| it * second);
            let activity = Activity {
                run_ms,
                wait_ms,
                blocked,
                log_digest,
            };
            pace.add(start + Duration::from_secs(second), activity);
        }
        pace
    }

    /// Whether it may be working, and is starved.
    fn pace(run_ms: u64, wait_ms: u64, blocked: u64, log_digest: u64) -> (bool, bool) {
        let pace = samples(run_ms, wait_ms, blocked, log_digest);
        (
            pace.may_be_working(Duration::from_secs(5)),
            pace.is_starved(),
        )
    }

    #[test]
    fn a_daemon_that_hangs_differs_from_one_that_works_and_from_one_that_waits_for_its_machine() {
        assert_eq!(pace(2, 10, 0, 0), (false, false));
        assert_eq!(pace(900, 20, 0, 0), (true, false));
        assert_eq!(pace(2, 10, 0, 80), (true, false));
        assert_eq!(pace(200, 800, 0, 0), (true, true));
        assert_eq!(pace(2, 10, 1, 0), (true, true));
    }

    #[test]
    fn only_time_without_any_wait_counts_as_unhindered() {
        let millis = |wait_ms, blocked| samples(100, wait_ms, blocked, 0).unhindered().as_millis();
        assert_eq!([millis(0, 0), millis(400, 0)], [9000, 5400]);
        assert_eq!([millis(3000, 0), millis(0, 1)], [0, 0]);
    }
}
