//! Bounds on the time of a run, for a host that has a clock of its own.
//!
//! The host asks for the time at `sent`, and has the answer `T` at `received`, both on its own
//! monotonic clock. The run's clock showed `T` at some moment in between. If the rates of the clocks
//! differ by at most `ρ`, then at any later local time `t` the run's clock is within
//!
//! ```text
//! earliest(t) = T + (t - received)(1 - ρ)        latest(t) = T + (t - sent)(1 + ρ)
//! ```
//!
//! This holds for every round trip, so the best bound of each kind is kept. Nothing is averaged, and
//! the two directions need not be equally fast.
//!
//! An invocation is recorded at `earliest` and a completion at `latest`. The process then waits until
//! `earliest` has passed its completion, like the commit wait of Spanner. So each recorded interval
//! contains the real one, and the intervals of a process do not overlap. A client with an exact clock
//! and a slower network could have recorded the same history. Hence a violation in it is real, under
//! any model. Conversely, if one operation ended at least twice the uncertainty before another began,
//! the history has them in that order. To rule out violations among closer operations, the checker
//! is given the [`Uncertainty`](ordeal_checker::Uncertainty), and narrows the intervals by it.
//!
//! A single host can record completions at `earliest` too, without a wait. That bound never
//! decreases, so the history has the exact order.

use std::time::Duration;

/// `1/ρ`. NTP changes the rate of each of the two clocks by at most 500 parts per million.
const DRIFT_DIVISOR: u64 = 1_000;

/// All times are in nanoseconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct RoundTrip {
    pub(super) sent: u64,
    pub(super) answer: u64,
    pub(super) received: u64,
}

/// The round trips that give the best bounds. Local times must not decrease from call to call.
#[derive(Debug)]
pub(super) struct Clock {
    lower: RoundTrip,
    upper: RoundTrip,
}

impl Clock {
    pub(super) fn new(trip: RoundTrip) -> Clock {
        Clock {
            lower: trip,
            upper: trip,
        }
    }

    pub(super) fn earliest(&self, local: u64) -> u64 {
        let elapsed = local - self.lower.received;
        self.lower.answer + elapsed - elapsed.div_ceil(DRIFT_DIVISOR)
    }

    pub(super) fn latest(&self, local: u64) -> u64 {
        let elapsed = local - self.upper.sent;
        self.upper.answer + elapsed + elapsed.div_ceil(DRIFT_DIVISOR)
    }

    pub(super) fn uncertainty(&self, local: u64) -> Duration {
        Duration::from_nanos(self.latest(local) - self.earliest(local))
    }

    /// The time until the run's clock has certainly passed `latest(local)`.
    pub(super) fn wait(&self, local: u64) -> Duration {
        let uncertainty = self.latest(local) - self.earliest(local);
        Duration::from_nanos(uncertainty + 2 * uncertainty.div_ceil(DRIFT_DIVISOR))
    }

    /// Tightens the bounds. Fails if the round trip contradicts them.
    pub(super) fn update(&mut self, trip: RoundTrip) -> Result<(), &'static str> {
        let (new, now) = (Clock::new(trip), trip.received);
        if new.earliest(now) > self.latest(now) || new.latest(now) < self.earliest(now) {
            return Err(
                "its clock jumped, or drifts by more than 0.1%; was the machine suspended?",
            );
        }
        if new.earliest(now) > self.earliest(now) {
            self.lower = trip;
        }
        if new.latest(now) < self.latest(now) {
            self.upper = trip;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ordeal_checker::history::{Process, ReadOptions, Type, read_file};
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::recorder::{Line, Recorder};

    /// A host with one client: the offset and rate of its clock, and for each operation the two
    /// delays of the round trip before it, and its duration.
    type Host = (u64, u64, Vec<[u64; 3]>);

    /// Records the operations of a host, with the real time as each line's value. Returns the largest
    /// uncertainty.
    fn record(recorder: &Recorder, number: usize, (offset, rate_ppm, delays): &Host) -> u64 {
        let (mut now, mut clock, mut uncertainty) = (*offset, None, 0);
        let real = |local: u64| (local - offset) * rate_ppm / 1_000_000;
        let insert = |time_ns, kind, local| {
            let process = Process::Client(number as u32);
            recorder.insert(
                time_ns,
                Line::of(process, kind, "read", &real(local).into()),
            );
        };
        for [there, back, duration] in delays {
            let trip = RoundTrip {
                sent: now,
                answer: real(now + there),
                received: now + there + back,
            };
            let clock = clock.get_or_insert(Clock::new(trip));
            clock.update(trip).unwrap();
            now = trip.received;
            recorder.advance(number, clock.earliest(now));
            insert(clock.earliest(now), Type::Invoke, now);
            now += duration;
            insert(clock.latest(now), Type::Ok, now);
            uncertainty = uncertainty.max(clock.latest(now) - clock.earliest(now));
            now += clock.wait(now).as_nanos() as u64;
        }
        recorder.advance(number, u64::MAX);
        uncertainty
    }

    /// Compares the recorded order of every pair of operations with the real one.
    fn assert_real_order(hosts: &[Host]) {
        let folder = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(folder.path(), std::time::Instant::now()).unwrap();
        let recorder = recorder.merging(hosts.len());
        let uncertainties = (0..hosts.len()).map(|at| record(&recorder, at, &hosts[at]));
        let uncertainty = uncertainties.max().unwrap();
        let history = read_file(folder.path(), ReadOptions::default()).unwrap();
        let calls = history.calls().expect("each process keeps its order");
        assert_eq!(
            calls.len(),
            hosts.iter().map(|it| it.2.len()).sum::<usize>()
        );
        let real = |row: u32| history.op(row as usize).value.as_u64().unwrap();
        for one in calls.iter() {
            for other in calls.iter() {
                let (ended, began) = (real(one.complete), real(other.invoke));
                if one.complete < other.invoke {
                    assert!(ended <= began, "an order was invented");
                } else {
                    assert!(began <= ended + 2 * uncertainty, "an order was lost");
                }
            }
        }
    }

    proptest! {
        #[test]
        fn a_merged_history_has_the_real_order_up_to_the_uncertainty(
            hosts in vec(
                (0..1_u64 << 50, 999_000..=1_001_000_u64, vec([0..90_000_u64, 0..9_000, 0..200_000], 1..12)),
                2..5,
            ),
        ) {
            assert_real_order(&hosts);
        }

        #[test]
        fn the_bounds_hold_for_any_offset_drift_and_delays(
            offset in 0..1_u64 << 50,
            rate_ppm in 999_000..=1_001_000_u64,
            delays in vec([0..50_000_000_u64, 0..5_000_000, 0..90_000_000], 1..50),
        ) {
            let real = |local: u64| offset + local * rate_ppm / 1_000_000;
            let mut now = 0;
            let mut clock = None;
            let mut earliest = 0;
            for [there, back, idle] in delays {
                let trip = RoundTrip { sent: now, answer: real(now + there), received: now + there + back };
                let clock = clock.get_or_insert(Clock::new(trip));
                prop_assert_eq!(clock.update(trip), Ok(()));
                prop_assert!(clock.earliest(trip.received) >= earliest);
                now = trip.received + idle;
                earliest = clock.earliest(now);
                prop_assert!((earliest..=clock.latest(now)).contains(&real(now)));
                let after_wait = now + clock.wait(now).as_nanos() as u64;
                prop_assert!(clock.earliest(after_wait) >= clock.latest(now));
            }
        }
    }

    #[test]
    fn a_clock_that_jumps_is_noticed() {
        let trip = |sent, answer| RoundTrip {
            sent,
            answer,
            received: sent + 100,
        };
        let mut clock = Clock::new(trip(0, 5_000));
        assert!(clock.update(trip(1_000, 6_200)).is_err());
        assert!(clock.update(trip(1_000, 5_800)).is_err());
        assert!(clock.update(trip(1_000, 6_050)).is_ok());
    }
}
