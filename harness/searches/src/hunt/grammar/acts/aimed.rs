//! The acts that bring a situation about, and strike in it.

use std::ops::RangeInclusive;

use rand::seq::IndexedRandom;
use rand::{Rng, RngExt};
use serde_json::{Value, json};

use super::super::OVERLAP;
use super::super::words::{Prelude, Role, Situation, Word};
use super::{Acts, DOWN, LASTS, millis};

/// The least and the most time for which a fault waits for its situation, in seconds.
const WAITS: (f64, f64) = (1.5, 8.0);

/// The fewest and the most crashes of a [walk](super::Calls::walk).
const WALK: RangeInclusive<usize> = 4..=8;

/// A node that misses what the others do.
pub(super) struct Absent<'a> {
    absence: &'a Word,
    victim: Value,
    /// The seconds from the last entry until its return.
    rest: f64,
}

impl<'a, R: Rng> Acts<'a, R> {
    /// A situation and a fault, preferably a pair that has been rare.
    fn cell(&mut self) -> Option<(&'a Situation, &'a Word)> {
        let is_possible = |it: &&Situation| match it.after {
            Prelude::Start => self.entries.is_empty(),
            Prelude::Absence | Prelude::AbsentLeader => self.nodes > 1,
            Prelude::Nothing | Prelude::Crash => true,
        };
        let mut cells = Vec::new();
        for situation in self.situations.iter().filter(is_possible) {
            // Nothing that lasts can begin before the clients do.
            let roles: &[Role] = match situation.after {
                Prelude::Start => &[Role::Crash],
                _ => &[Role::Crash, Role::Absence, Role::Error],
            };
            let words = self.words.iter().filter(|it| roles.contains(&it.role));
            cells.extend(words.map(|word| (situation, *word)));
        }
        // A crash leaves work half done. Other faults mostly delay it.
        let weight = |(it, word): &(&Situation, &Word)| {
            let worth = if word.role == Role::Absence { 0.4 } else { 1.0 };
            worth * it.worth.unwrap_or(1.0) * self.guide.weight(&it.name, word.kind())
        };
        cells.choose_weighted(self.random, weight).ok().copied()
    }

    pub(super) fn aimed(&mut self) -> Option<f64> {
        let (situation, strike) = self.cell()?;
        let (victim, mut when) = (self.node(), json!({"from": "previous"}));
        let patience = (3.0 * self.recovery()).clamp(WAITS.0, WAITS.1);
        let (mut before, mut wait) = (0.0, patience);
        match situation.after {
            Prelude::Nothing => when["from"] = "recovery".into(),
            Prelude::Start => (when["from"], wait) = ("start".into(), WAITS.1),
            Prelude::Crash => {
                let (crash, seconds) = (self.word(&[Role::Crash])?, self.time(0.1, 1.0));
                self.add(crash, &victim, seconds, json!({"from": "recovery"}));
                (when["watch"], wait) = (victim, wait + seconds);
            }
            Prelude::AbsentLeader => {
                let (absence, leader) = (self.word(&DOWN)?, self.leader());
                let seconds = self.time(1.0, 5.0);
                self.add(absence, &leader, seconds, json!({"from": "recovery"}));
                wait += seconds;
            }
            Prelude::Absence => {
                let (
                    Absent {
                        absence,
                        victim,
                        rest,
                    },
                    seconds,
                ) = self.lagging(situation.log.is_some())?;
                // The others must recover before the node can.
                (before, wait) = (seconds, (2.0 * patience).min(WAITS.1));
                if situation.log.is_none() || situation.files.is_some() {
                    when["watch"] = victim;
                }
                // A node that is only cut off goes on calling its disk.
                if situation.log.is_none() && absence.role != Role::Crash {
                    when["at"] = millis(rest);
                } else {
                    wait += rest;
                }
            }
        }
        when["within"] = millis(wait);
        let is_wide = strike.role == Role::Crash && self.random.random_bool(0.25);
        let target = json!(if is_wide { "all" } else { "there" });
        let (has_prelude, watched) = (when["from"] == "previous", when["watch"].clone());
        // A node that has crashed begins the same work again, so the next crash can strike elsewhere in it.
        let is_repeated = strike.role == Role::Crash && !is_wide && has_prelude;
        let moments = self.moments(situation, is_repeated);
        let turns = moments.len();
        for (turn, moment) in moments.into_iter().enumerate() {
            let seconds = if turns > 1 {
                LASTS.0
            } else {
                self.length(strike, &target)
            };
            if turn > 0 {
                when = json!({"from": "previous", "within": millis(patience)});
                if !watched.is_null() {
                    when["watch"] = watched.clone();
                }
            }
            when["after"] = moment;
            self.add(strike, &target, seconds, when.take());
            if turn == 0 {
                self.aim(&situation.name, has_prelude);
            }
            before += seconds + self.recovery() / 2.0;
        }
        Some(before)
    }

    /// One event for each turn of a fault.
    fn moments(&mut self, situation: &Situation, is_repeated: bool) -> Vec<Value> {
        let signs = situation.signs();
        if is_repeated && self.random.random_bool(0.7) {
            let turns = self.random.random_range(WALK);
            return self.calls.walk(signs, turns, self.random);
        }
        let turns = self
            .random
            .random_range(1..=if is_repeated { 3 } else { 1 });
        let moments = (0..turns).map(|_| self.calls.one(signs, self.random));
        moments.collect()
    }

    /// A node is absent. Meanwhile the others often restart, and so forget what they could have sent it from memory.
    /// With `must_forget`, they always do. The node may be strained until after its return.
    pub(super) fn lagging(&mut self, must_forget: bool) -> Option<(Absent<'a>, f64)> {
        let (absence, victim, seconds) = (self.absence()?, self.node(), self.time(4.0, 8.0));
        let of_others = match self.random.random_range(0..if must_forget { 5 } else { 7 }) {
            0..5 => self.word(&[Role::Crash]),
            5 => self.inner(absence).filter(|it| it.role != Role::Strain),
            _ => None,
        };
        let of_victim = self.word(&[Role::Strain]).or(self.weather);
        let of_victim =
            of_victim.filter(|it| it.kind() != absence.kind() && self.random.random_bool(0.6));
        self.add(absence, &victim, seconds, json!({"from": "recovery"}));
        let mut rest = seconds;
        for word in [of_others, of_victim].into_iter().flatten() {
            let delay = rest * self.random.random_range(0.4..0.7);
            rest -= delay;
            let (target, lasts) = match word.role {
                Role::Strain | Role::Weather => (victim.clone(), rest + self.time(2.0, 6.0)),
                _ => (self.all_but(&victim), self.time(0.05, 0.3)),
            };
            let when = json!({"from": "previous", "at": millis(delay)});
            self.add(word, &target, lasts, when);
            self.aim(OVERLAP, true);
        }
        Some((
            Absent {
                absence,
                victim,
                rest,
            },
            seconds,
        ))
    }
}
