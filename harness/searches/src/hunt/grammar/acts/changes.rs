//! The acts in which the members change, and a fault meets the change.

use ordeal_nemesis::Target;
use ordeal_playbook::{Cue, When};
use rand::{Rng, RngExt};

use super::super::MEMBERS;
use super::super::shape::magnitude;
use super::super::templates::{Role, Template};
use super::{Acts, DOWN, LASTS, millis};

/// The share of the steps that begin while a node is absent. The others are struck.
const ABSENT_BEFORE: f64 = 0.25;

/// The share of the strikes that are meant to land in the middle of their step. The others follow it closely.
const MIDWAY: f64 = 0.5;

/// The share of the strikes on one node that have a [sequel](super::sequels).
const SEQUEL: f64 = 0.5;

/// The fewest and the most seconds from the beginning of a step on sluggish disks to its strike.
const INTERRUPTED_AFTER: (f64, f64) = (0.6, 1.5);

impl<R: Rng> Acts<'_, R> {
    /// The members change, and change back. Each configuration on the way must survive a fault too.
    pub(super) fn changed(&mut self, template: &Template) -> f64 {
        let target = self.target(template);
        let mut seconds = 0.0;
        for (number, step) in template.steps().enumerate() {
            if let Some(fault) = self.template(&DOWN).filter(|_| number > 0) {
                seconds += self.recovery() + self.alone(fault);
            }
            seconds += if self.random.random_bool(ABSENT_BEFORE) {
                self.step_during_absence(&step, &target)
            } else {
                self.struck_step(&step, &target)
            };
            seconds += self.recovery();
        }
        seconds
    }

    /// All members crash while they add the last node, so that none remembers to finish that. None if a fault is lacking.
    pub(in super::super) fn interrupted_growth(&mut self, add: &Template) -> Option<f64> {
        let crash = self.template(&[Role::Crash])?;
        let sluggish = self.of_traffic(Role::Sluggish)?;
        let newcomer = Target::node(self.names.last()?);
        let delay = self.begin_sluggish_step(sluggish, add, &newcomer);

        let when = When::after_previous(millis(delay));
        self.add(crash, &self.all_but(&newcomer), LASTS.0, when);
        Some(delay)
    }

    fn step_during_absence(&mut self, step: &Template, target: &Target) -> f64 {
        // Without a majority, nothing can change.
        let Some(absence) = self.absence().filter(|_| self.nodes > 3) else {
            self.add(step, target, 0.0, When::after_recovery());
            return 0.0;
        };
        let node = self.node();
        let lasts = self.time(3.0, 8.0);
        self.add(absence, &node, lasts, When::after_recovery());
        self.add(step, target, 0.0, When::after_previous(millis(lasts / 3.0)));
        lasts
    }

    fn struck_step(&mut self, step: &Template, target: &Target) -> f64 {
        let Some(strike) = self.template(&DOWN) else {
            self.add(step, target, 0.0, When::after_recovery());
            return 0.0;
        };
        let sluggish = self.of_traffic(Role::Sluggish);
        let sluggish =
            sluggish.filter(|it| it.kind() != strike.kind() && self.random.random_bool(MIDWAY));
        let delay = if let Some(sluggish) = sluggish {
            self.begin_sluggish_step(sluggish, step, target)
        } else {
            self.add(step, target, 0.0, When::after_recovery());
            self.time(0.02, 1.5)
        };

        let victims = self.target(strike);
        let lasts = self.length(strike, &victims);
        self.add(strike, &victims, lasts, When::after_previous(millis(delay)));
        self.aim(MEMBERS, true);

        let mut seconds = delay + lasts;
        if victims.names().len() == 1 && self.random.random_bool(SEQUEL) {
            seconds += self.any_sequel(&victims, lasts);
        }
        seconds
    }

    /// An entry that follows a step would wait for its end. So the step stands aside, and the strike follows the slow disks.
    /// Returns the seconds until that strike.
    fn begin_sluggish_step(
        &mut self,
        sluggish: &Template,
        step: &Template,
        target: &Target,
    ) -> f64 {
        let delay = magnitude(INTERRUPTED_AFTER.0, INTERRUPTED_AFTER.1, self.random);
        self.add(
            sluggish,
            &Target::All,
            delay + LASTS.0,
            When::after_recovery(),
        );
        self.add(step, target, 0.0, When::cued(Cue::BeforePrevious));
        delay
    }
}
