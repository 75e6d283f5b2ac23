//! The acts in which a fault strikes while another lasts, or before the system has recovered from it.

use std::ops::RangeInclusive;

use ordeal_nemesis::Target;
use ordeal_playbook::When;
use rand::seq::{IndexedRandom, index};
use rand::{Rng, RngExt};

use super::super::OVERLAP;
use super::super::shape::magnitude;
use super::super::templates::Role;
use super::{Acts, DOWN, LASTS, millis};

/// The most turns of a fault that is repeated.
const TURNS_MAX: usize = 6;

/// The fewest and the most faults of a storm.
const STORM: RangeInclusive<usize> = 5..=10;

const LASTING: [Role; 4] = [Role::Crash, Role::Absence, Role::Strain, Role::Error];

impl<R: Rng> Acts<'_, R> {
    pub(super) fn nested(&mut self) -> Option<f64> {
        let outer = self.template(if self.nodes == 1 {
            &LASTING[1..]
        } else {
            &LASTING
        })?;
        let (mut inner, seconds) = (self.inner(outer)?, self.time(1.0, 8.0));
        let target = match outer.role {
            Role::Crash => self.node(),
            _ => self.target(outer),
        };
        self.add(outer, &target, seconds, When::after_recovery());
        let is_named = matches!(target, Target::Names(_));
        let (mut now, mut end) = (0.0, seconds);
        for _ in 0..self.random.random_range(1..=2) {
            let delay = (seconds - now) * magnitude(0.02, 0.9, self.random);
            let on = match self.random.random_range(0..4) {
                0 | 1 if outer.role != Role::Crash && !(DOWN.contains(&outer.role) && is_named) => {
                    target.clone()
                }
                0..3 if is_named && self.nodes > 1 => self.all_but(&target),
                _ => self.target(inner),
            };
            let lasts = self.length(inner, &on);
            self.add(inner, &on, lasts, When::after_previous(millis(delay)));
            self.aim(OVERLAP, true);
            now += delay;
            end = end.max(now + lasts);
            inner = self.inner(outer)?;
        }
        Some(end)
    }

    /// A race is won only now and then, and some damage needs several leaders in a row. The episode's background fault
    /// lasts throughout, and widens the races.
    pub(super) fn repeated(&mut self) -> Option<f64> {
        let template = self.template(&DOWN)?;
        let target = self.target(template);
        let (mut turns, mut seconds) = (Vec::new(), 0.0);
        while turns.len() < 2 || (turns.len() < TURNS_MAX && seconds < LASTS.1) {
            let lasts = self.length(template, &target).min(2.0 * self.unit);
            let calm = self.time(1.2, 2.5);
            turns.push((calm, lasts));
            seconds += calm + lasts;
        }
        let (mut is_first, mut busy) = (!self.add_background(seconds), 0.0);
        for (calm, lasts) in turns {
            self.add(template, &target, lasts, cue(&mut is_first, busy + calm));
            busy = lasts;
        }
        Some(seconds)
    }

    /// Two nodes miss different stretches, and the leader goes before both are back. So a node that has only just
    /// caught up may lead, and have to serve the other one.
    pub(super) fn staggered(&mut self) -> Option<f64> {
        let (absence, crash) = (self.absence()?, self.template(&DOWN)?);
        let pair = index::sample(self.random, self.nodes, 2);
        let [first, mut second] = [0, 1].map(|at| Target::node(&self.names[pair.index(at)]));
        if self.random.random_bool(0.5) {
            second = self.leader();
        }
        let [ahead, away, back, rest] =
            [(0.2, 2.0), (1.0, 4.0), (1.0, 3.0), (0.5, 3.0)].map(|(from, to)| self.time(from, to));
        let seconds = ahead + away + back + rest;
        self.add(absence, &first, seconds, When::after_recovery());
        self.add(absence, &second, away, When::after_previous(millis(ahead)));
        self.aim(OVERLAP, true);
        let (leader, lasts) = (self.leader(), rest + self.time(0.5, 2.0));
        self.add(
            crash,
            &leader,
            lasts,
            When::after_previous(millis(away + back)),
        );
        self.aim(OVERLAP, true);
        Some(seconds)
    }

    /// Nodes go and return before the cluster has recovered, so each majority differs from the one before.
    pub(super) fn storm(&mut self) -> Option<f64> {
        // When each node is back.
        let (mut back, mut turns, mut now) = (vec![0.0; self.nodes], Vec::new(), 0.0);
        for _ in 0..self.random.random_range(STORM) {
            let (template, mut delay) = (self.absence()?, self.time(0.2, 1.5));
            let up = |time: f64| {
                (0..back.len())
                    .filter(|at| back[*at] <= time)
                    .collect::<Vec<_>>()
            };
            while 2 * up(now + delay).len() <= self.nodes {
                delay += self.time(0.5, 1.5);
            }
            now += delay;
            let (victim, lasts) = (*up(now).choose(self.random)?, self.time(0.3, 3.0));
            let overlaps = up(now).len() < self.nodes;
            back[victim] = now + lasts;
            let target = if turns.is_empty() {
                self.leader()
            } else {
                Target::node(&self.names[victim])
            };
            turns.push((template, target, delay, lasts, overlaps));
        }
        let seconds = back.into_iter().fold(now, f64::max);
        let mut is_first = !self.add_background(seconds);
        for (template, target, delay, lasts, overlaps) in turns {
            self.add(template, &target, lasts, cue(&mut is_first, delay));
            if overlaps {
                self.aim(OVERLAP, true);
            }
        }
        Some(seconds)
    }

    /// Begins an act with the episode's background fault. Returns false if there is none.
    fn add_background(&mut self, seconds: f64) -> bool {
        if let Some(background) = self.background {
            self.add(background, &Target::All, seconds, When::after_recovery());
        }
        self.background.is_some()
    }
}

/// The moment of the next entry of an act.
fn cue(is_first: &mut bool, delay: f64) -> When {
    if std::mem::take(is_first) {
        When::after_recovery()
    } else {
        When::after_previous(millis(delay))
    }
}
