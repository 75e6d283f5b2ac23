//! The acts that bring a situation about, and strike in it.

use std::ops::RangeInclusive;

use anyhow::Result;
use ordeal_nemesis::Target;
use ordeal_playbook::{Cue, Until, When};
use rand::seq::IndexedRandom;
use rand::{Rng, RngExt};

use super::super::OVERLAP;
use super::super::templates::{Cause, Role, Situation, Template};
use super::{Acts, DOWN, LASTS, millis};

/// The least and the most time for which a fault waits for its situation, in seconds.
const WAITS: (f64, f64) = (1.5, 8.0);

/// The fewest and the most crashes of a [walk](super::Calls::walk).
const WALK: RangeInclusive<usize> = 4..=8;

/// A node that misses what the others do.
pub(super) struct Absent<'a> {
    absence: &'a Template,
    victim: Target,
    /// The seconds from the last entry until its return.
    rest: f64,
}

impl<'a, R: Rng> Acts<'a, R> {
    /// A situation and a fault, preferably a pair that has been rare.
    fn cell(&mut self) -> Option<(&'a Situation, &'a Template)> {
        let is_possible = |it: &&Situation| match it.after {
            Cause::Start => self.entries.is_empty(),
            Cause::Absence | Cause::AbsentLeader => self.nodes > 1,
            Cause::Nothing | Cause::Crash => true,
        };
        let mut cells = Vec::new();
        for situation in self.situations.iter().filter(is_possible) {
            // Nothing that lasts can begin before the clients do.
            let roles: &[Role] = match situation.after {
                Cause::Start => &[Role::Crash],
                _ => &[Role::Crash, Role::Absence, Role::Error],
            };
            let templates = self.templates.iter().filter(|it| roles.contains(&it.role));
            cells.extend(templates.map(|template| (situation, *template)));
        }
        // A crash leaves work half done. Other faults mostly delay it.
        let weight = |(it, template): &(&Situation, &Template)| {
            let worth = if template.role == Role::Absence {
                0.4
            } else {
                1.0
            };
            worth * it.worth.unwrap_or(1.0) * self.guide.weight(&it.name, template.kind())
        };
        cells.choose_weighted(self.random, weight).ok().copied()
    }

    pub(super) fn aimed(&mut self) -> Option<f64> {
        let (situation, strike) = self.cell()?;
        let (victim, mut when) = (self.node(), When::cued(Cue::Previous));
        let patience = (3.0 * self.recovery()).clamp(WAITS.0, WAITS.1);
        let (mut before, mut wait) = (0.0, patience);
        match situation.after {
            Cause::Nothing => when = When::after_recovery(),
            Cause::Start => (when, wait) = (When::cued(Cue::Start), WAITS.1),
            Cause::Crash => {
                let (crash, seconds) = (self.template(&[Role::Crash])?, self.time(0.1, 1.0));
                self.add(crash, &victim, seconds, When::after_recovery());
                when.watch = Some(victim);
                wait += seconds;
            }
            Cause::AbsentLeader => {
                let (absence, leader) = (self.template(&DOWN)?, self.leader());
                let seconds = self.time(1.0, 5.0);
                self.add(absence, &leader, seconds, When::after_recovery());
                wait += seconds;
            }
            Cause::Absence => {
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
                    when.watch = Some(victim);
                }
                // A node that is only cut off goes on calling its disk.
                if situation.log.is_none() && absence.role != Role::Crash {
                    when.at = vec![millis(rest)];
                } else {
                    wait += rest;
                }
            }
        }
        when.within = Some(millis(wait));
        let is_wide = strike.role == Role::Crash && self.random.random_bool(0.25);
        let target = if is_wide { Target::All } else { Target::There };
        let has_prelude = when.follows();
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
                when = When {
                    within: Some(millis(patience)),
                    watch: when.watch,
                    ..When::cued(Cue::Previous)
                };
            }
            match moment {
                Ok(event) => {
                    when.after = Some(event);
                    self.add(strike, &target, seconds, when.clone());
                }
                Err(mistake) => self.entries.push(Err(mistake)),
            }
            if turn == 0 {
                self.aim(&situation.name, has_prelude);
            }
            before += seconds + self.recovery() / 2.0;
        }
        Some(before)
    }

    /// One event for each turn of a fault.
    fn moments(&mut self, situation: &Situation, is_repeated: bool) -> Vec<Result<Until>> {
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
            0..5 => self.template(&[Role::Crash]),
            5 => self.inner(absence).filter(|it| it.role != Role::Strain),
            _ => None,
        };
        let of_victim = self.template(&[Role::Strain]).or(self.background);
        let of_victim =
            of_victim.filter(|it| it.kind() != absence.kind() && self.random.random_bool(0.6));
        self.add(absence, &victim, seconds, When::after_recovery());
        let mut rest = seconds;
        for template in [of_others, of_victim].into_iter().flatten() {
            let delay = rest * self.random.random_range(0.4..0.7);
            rest -= delay;
            let (target, lasts) = match template.role {
                Role::Strain | Role::Background => (victim.clone(), rest + self.time(2.0, 6.0)),
                _ => (self.all_but(&victim), self.time(0.05, 0.3)),
            };
            let when = When::after_previous(millis(delay));
            self.add(template, &target, lasts, when);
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
