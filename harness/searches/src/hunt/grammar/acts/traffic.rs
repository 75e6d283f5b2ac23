//! The acts in which the clients or an administrator make a fault worse: a burst as a node goes, silence as it returns, and
//! requests that concern it while it is away.

use std::ops::RangeInclusive;

use ordeal_nemesis::{Fault, Target};
use ordeal_playbook::{Cue, FaultEntry, When};
use rand::seq::IndexedRandom;
use rand::{Rng, RngExt};

use super::super::OVERLAP;
use super::super::templates::{Role, Template};
use super::{Acts, DOWN, millis};

/// How often an administrator asks while a node is away. One who gets no answer asks again.
const REQUESTS: RangeInclusive<usize> = 2..=3;

/// The share of these requests' acts in which the leader is cut off too.
const LEADER_GOES: f64 = 0.8;

impl<'a, R: Rng> Acts<'a, R> {
    pub(super) fn of_traffic(&mut self, role: Role) -> Option<&'a Template> {
        let fitting: Vec<_> = self.traffic.iter().filter(|it| it.role == role).collect();
        fitting.choose(self.random).map(|it| **it)
    }

    /// A node goes in the middle of a burst, with much work that nobody else knows of. It returns to silent clients, so
    /// that no further write helps it to catch up.
    pub(super) fn interrupted(&mut self) -> Option<f64> {
        let (absence, victim) = (self.absence()?, self.leader());
        let (away, quiet) = (self.time(1.5, 4.0), self.time(1.0, 3.0));

        let mut when = When::after_recovery();
        if let Some(burst) = self.of_traffic(Role::Burst) {
            let lead = self.time(0.05, 0.3);
            self.add(burst, &victim, lead + away / 2.0, when);
            when = When::after_previous(millis(lead));
        }
        self.add(absence, &victim, away, when);

        let silence = When::cued(Cue::BeforeHeal).lasting(millis(quiet));
        let silence = FaultEntry::new(Fault::silence(Target::All), silence);
        self.entries.push(Ok(silence));
        Some(away + quiet)
    }

    /// An administrator does not know that a node is away, and asks for something that needs it. Often the leader is then cut off
    /// with these requests still open. It keeps its memory, and must be able to lead again.
    pub(super) fn meddling(&mut self) -> Option<f64> {
        let request = self.of_traffic(Role::Blind)?;
        let absence = self.template(&DOWN)?;
        let victim = self.node();
        // Retries back off, so only a long absence finds the others asleep.
        let away = self.time(6.0, 16.0);
        self.add(absence, &victim, away, When::after_recovery());

        // The requests may also come when it is back, but has not caught up.
        let mut delay = away * self.random.random_range(0.5..1.1);
        let mut seconds = delay;
        for _ in 0..self.random.random_range(REQUESTS) {
            self.add(request, &victim, 0.0, When::after_previous(millis(delay)));
            delay = self.time(0.05, 0.5);
            seconds += delay;
        }

        let outage = self.template(&[Role::Absence]);
        if let Some(outage) = outage.filter(|_| self.random.random_bool(LEADER_GOES)) {
            let (leader, lasts) = (self.leader(), self.time(1.0, 3.0));
            // Not `previous`, which would wait for the answer to the last request.
            let when = When::cued(Cue::BeforePrevious);
            self.add(outage, &leader, lasts, when);
            self.aim(OVERLAP, true);
            seconds += lasts + self.lead_in_turn(request);
        }
        Some(seconds.max(away))
    }

    /// Each node leads once, with whatever is stuck in its memory. Returns how many seconds that takes.
    fn lead_in_turn(&mut self, transfer: &Template) -> f64 {
        for name in self.names {
            self.add(transfer, &Target::node(name), 0.0, When::after_recovery());
        }
        self.recovery()
    }
}
