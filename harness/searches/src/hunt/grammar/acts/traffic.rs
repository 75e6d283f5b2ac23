//! The acts in which the clients or an administrator make a fault worse: a burst as a node goes, silence as it returns, and
//! requests that concern it while it is away.

use std::ops::RangeInclusive;

use ordeal_nemesis::{Fault, Target};
use ordeal_playbook::{Cast, Cue, FaultEntry, Until, When};
use rand::seq::IndexedRandom;
use rand::{Rng, RngExt};

use super::super::OVERLAP;
use super::super::shape::magnitude;
use super::super::templates::{Role, Template};
use super::{Acts, DOWN, millis, with_new_parts};

/// The fewest and the most writes that a node misses after a burst.
const MISSED_WRITES: (f64, f64) = (20.0, 120.0);

/// How often an administrator asks while a node is away. One who gets no answer asks again.
const REQUESTS: RangeInclusive<usize> = 3..=4;

/// About the time after which such a request is given up.
const REQUEST_SECONDS: f64 = 1.4;

/// The share of these requests' acts in which the node has crashed. It refuses connections at once, so the retries of the
/// others back off much sooner than if they time out.
const CRASHED: f64 = 0.75;

impl<'a, R: Rng> Acts<'a, R> {
    pub(super) fn of_traffic(&mut self, role: Role) -> Option<&'a Template> {
        let fitting: Vec<_> = self.traffic.iter().filter(|it| it.role == role).collect();
        fitting.choose(self.random).map(|it| **it)
    }

    /// A node goes in the middle of a burst, with much work that nobody else knows of. It returns to silent clients, so
    /// that no further write helps it to catch up.
    pub(super) fn interrupted(&mut self) -> Option<f64> {
        let (absence, victim) = (self.absence()?, self.leader());
        let away = self.time(4.0, 6.0);
        let quiet = self.time(0.5, 1.5);

        let mut when = When::after_recovery();
        if let Some(burst) = self.of_traffic(Role::Burst) {
            let lead = self.time(0.05, 0.3);
            let lasts = lead + self.time(0.6, 1.0);
            self.add(burst, &victim, lasts, when);
            when = When::after_previous(millis(lead));
        }

        // What it finds on its return depends on how far the others have come, and not on how long they took to elect.
        let (fewest, most) = MISSED_WRITES;
        when.until = Some(Until::Writes(magnitude(fewest, most, self.random) as u64));
        self.add(absence, &victim, away, when);

        let silence = When::cued(Cue::BeforeHeal).lasting(millis(quiet));
        let silence = FaultEntry::new(Fault::silence(Target::All), silence);
        self.entries.push(Ok(silence));
        Some(away + quiet)
    }

    /// An administrator does not know that a follower is away, and asks for something that needs it. The leader is then cut
    /// off with these requests still open. It keeps its memory, and must be able to lead again.
    pub(super) fn meddling(&mut self) -> Option<f64> {
        let request = self.of_traffic(Role::Blind)?;
        let outage = self.template(&[Role::Absence])?;
        let has_crashed = self.random.random_bool(CRASHED);
        let absence = self.template(if has_crashed { &[Role::Crash] } else { &DOWN })?;
        let victim = Target::node(Cast::FOLLOWER);
        let leader = Target::node(Cast::LEADER);

        // Retries back off, so only a long absence finds the others asleep. It returns while the leader is away.
        let unnoticed = self.time(4.0, 10.0);
        let lasts = self.time(1.5, 3.0);
        let requests = self.random.random_range(REQUESTS);
        let away = unnoticed + requests as f64 * REQUEST_SECONDS;
        self.add(absence, &victim, away, with_new_parts());

        self.add(
            request,
            &victim,
            0.0,
            When::after_previous(millis(unnoticed)),
        );
        for _ in 1..requests {
            self.add(request, &victim, 0.0, When::cued(Cue::Previous));
        }

        // Not `previous`, which would wait for the answer to the last request.
        self.add(outage, &leader, lasts, When::cued(Cue::BeforePrevious));
        self.aim(OVERLAP, true);

        self.add(request, &leader, 0.0, When::after_recovery());
        Some(away + lasts + self.recovery())
    }
}
