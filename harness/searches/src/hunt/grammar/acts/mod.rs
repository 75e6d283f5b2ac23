//! The faults of an episode. They come in *acts*, and each act begins when the system has recovered from the
//! one before.
//!
//! An act is one fault, a lasting one during which others strike, the same fault again and again, a storm, a [change](changes) of
//! members and its way back, a fault that waits for a situation together with those that bring the situation about, an
//! absence that [traffic] makes worse, a strike with its [sequel](sequels), or a transfer of some [size].

mod aimed;
mod changes;
mod overlapping;
mod sequels;
mod size;
mod traffic;

use std::time::Duration;

use anyhow::Result;
use ordeal_nemesis::Target;
use ordeal_playbook::{FaultEntry, When};
use ordeal_yaml::units::Span;
use rand::seq::IndexedRandom;
use rand::{Rng, RngExt};
use serde_json::Value;

use super::moments::Calls;
use super::shape::magnitude;
use super::templates::{Role, Situation, Template};
use super::{Aim, Guide};
pub(super) use sequels::Sequel;

/// The time for the acts of an episode, or this number of recoveries if that is longer.
const LENGTH: (Duration, u32) = (Duration::from_secs(16), 8);

/// The shortest and the longest fault, in seconds.
const LASTS: (f64, f64) = (0.05, 15.0);

/// A recovery is a start, an election and a catch-up. An act may have the pace of one of these parts, but its unit is
/// not made shorter than this, in seconds.
const PARTS: (f64, f64) = (3.0, 1.0);

const DOWN: [Role; 2] = [Role::Crash, Role::Absence];

#[derive(Clone, Copy)]
pub(super) enum Act {
    Single,
    Aimed,
    Repeated,
    Nested,
    Lagging,
    Storm,
    Staggered,
    Interrupted,
    Meddling,
    Aftermath(Sequel),
    LateAnswers,
    Overtaken,
    /// Only the basics have it: several workloads at once could fill the links by themselves.
    LargeWrites,
    SlowReturn,
}

/// How often each act is drawn, in clusters of one node, of two, of three or four, and of more.
const WEIGHTS: [(Act, [u32; 4]); 15] = [
    (Act::Single, [6, 6, 1, 1]),
    (Act::Aimed, [5, 6, 7, 7]),
    (Act::Repeated, [4, 4, 2, 2]),
    (Act::Nested, [6, 4, 2, 1]),
    (Act::Lagging, [0, 2, 2, 2]),
    (Act::Storm, [0, 0, 3, 3]),
    (Act::Staggered, [0, 0, 1, 3]),
    (Act::Interrupted, [0, 0, 3, 3]),
    (Act::Meddling, [0, 0, 2, 2]),
    (Act::Aftermath(Sequel::ReturnsAlone), [0, 2, 2, 2]),
    (Act::Aftermath(Sequel::LeaderGoes), [0, 1, 1, 1]),
    (Act::Aftermath(Sequel::VictimLeads), [0, 1, 1, 1]),
    (Act::LateAnswers, [0, 0, 2, 2]),
    (Act::Overtaken, [0, 0, 1, 1]),
    (Act::SlowReturn, [0, 0, 1, 1]),
];

impl Act {
    fn draw(nodes: usize, random: &mut impl Rng) -> Act {
        let column = match nodes {
            0 | 1 => 0,
            2 => 1,
            3 | 4 => 2,
            _ => 3,
        };
        let row = WEIGHTS.choose_weighted(random, |(_, weights)| weights[column]);
        row.expect("each column has a weight").0
    }
}

pub(super) struct Acts<'a, R> {
    /// The few that this episode uses.
    pub(super) templates: Vec<&'a Template>,
    /// The [traffic](Role::TRAFFIC) that this episode uses. Only some acts have them.
    pub(super) traffic: Vec<&'a Template>,
    pub(super) background: Option<&'a Template>,
    pub(super) situations: &'a [Situation],
    pub(super) calls: &'a Calls,
    pub(super) nodes: usize,
    pub(super) names: &'a [String],
    pub(super) has_leader: bool,
    /// True if the system says how far a member lags behind.
    pub(super) reports_lag: bool,
    /// A member that stands still for this long has been left behind.
    pub(super) patience: Duration,
    pub(super) guide: &'a dyn Guide,
    pub(super) random: &'a mut R,
    /// The seconds of which the times of the current act are multiples.
    pub(super) unit: f64,
    /// An error is a mistake in a template, and fails the whole draw.
    pub(super) entries: Vec<Result<FaultEntry>>,
    /// The faults of the templates that have an entry in this episode.
    pub(super) used: Vec<Value>,
    pub(super) aims: Vec<Aim>,
}

/// An episode ends with the act that takes it beyond this time.
fn length(guide: &dyn Guide, nodes: usize) -> Duration {
    LENGTH.0.max(LENGTH.1 * guide.recovery(nodes))
}

fn millis(seconds: f64) -> Span {
    Span::millis((seconds * 1000.0).round().max(1.0) as u64)
}

/// The beginning of an act that names its nodes by their parts, such as `the-follower`.
fn with_new_parts() -> When {
    When {
        recast: true,
        ..When::after_recovery()
    }
}

impl<'a, R: Rng> Acts<'a, R> {
    pub(super) fn draw(&mut self) {
        let recovery = self.recovery();
        let mut left = length(self.guide, self.nodes).as_secs_f64();
        self.used.clear();
        while left > 0.0 {
            let act = Act::draw(self.nodes, self.random);
            let seconds = self.play(act).unwrap_or_else(|| self.single());
            left -= recovery + seconds;
        }

        // The acts above mostly use crashes and absences.
        for template in self.templates.clone() {
            if ![Role::Crash, Role::Own].contains(&template.role)
                && !self.used.contains(&template.fault)
            {
                self.alone(template);
            }
        }
    }

    /// Adds the entries of an act, and returns how many seconds it takes. None if the episode lacks a fault that it needs.
    pub(super) fn play(&mut self, act: Act) -> Option<f64> {
        let recovery = self.recovery();
        let shortest = (recovery / PARTS.0).max(PARTS.1).min(recovery);
        self.unit = magnitude(shortest, recovery, self.random);
        match act {
            Act::Single => Some(self.single()),
            Act::Aimed => self.aimed(),
            Act::Repeated => self.repeated(),
            Act::Nested => self.nested(),
            Act::Lagging => self.lagging(false).map(|(_, seconds)| seconds),
            Act::Storm => self.storm(),
            Act::Staggered => self.staggered(),
            Act::Interrupted => self.interrupted(),
            Act::Meddling => self.meddling(),
            Act::Aftermath(sequel) => self.aftermath(sequel),
            Act::LateAnswers => self.late_answers(),
            Act::Overtaken => self.overtaken(),
            Act::LargeWrites => self.large_writes(),
            Act::SlowReturn => self.slow_return(),
        }
    }

    /// Restarts the nodes, which brings hidden damage to light.
    pub(super) fn end(&mut self, crash: Option<&Template>) {
        if let Some(template) = crash {
            self.add(template, &Target::All, LASTS.0, When::after_recovery());
        }
    }

    /// The system's own faults may destroy data, so they come when there is most of it. The last one is repeated.
    pub(super) fn end_with_own(&mut self, own: &[&Template]) {
        let again = std::iter::repeat_n(own.last(), self.random.random_range(0..3));
        for template in own.iter().chain(again.flatten()) {
            self.alone(template);
        }
    }

    /// How long the system takes to start, elect and catch up.
    fn recovery(&self) -> f64 {
        self.guide.recovery(self.nodes).as_secs_f64()
    }

    fn time(&mut self, from: f64, to: f64) -> f64 {
        (self.unit * magnitude(from, to, self.random)).clamp(LASTS.0, LASTS.1)
    }

    fn template(&mut self, roles: &[Role]) -> Option<&'a Template> {
        let fitting = self.templates.iter().filter(|it| roles.contains(&it.role));
        let fitting: Vec<_> = fitting.collect();
        fitting.choose(self.random).map(|it| **it)
    }

    /// A node that is only cut off keeps its clients and its memory, which gives it more ways to go wrong.
    fn absence(&mut self) -> Option<&'a Template> {
        let alive = self
            .template(&[Role::Absence])
            .filter(|_| self.random.random_bool(0.5));
        alive.or_else(|| self.template(&DOWN))
    }

    fn node(&mut self) -> Target {
        Target::node(&self.names[self.random.random_range(1..=self.nodes) - 1])
    }

    fn leader(&mut self) -> Target {
        if self.has_leader && self.nodes > 1 {
            Target::Leader
        } else {
            self.node()
        }
    }

    fn all_but(&self, node: &Target) -> Target {
        let excluded = node.names();
        let others = self.names.iter().filter(|it| !excluded.contains(it));
        Target::Names(others.cloned().collect())
    }

    fn target(&mut self, template: &Template) -> Target {
        let is_single = !template.undo.is_empty() || template.kind() == "message";
        match self.random.random_range(0..if is_single { 6 } else { 10 }) {
            // `all` would leave out a node that is paused.
            _ if self.nodes == 1 => self.node(),
            0..4 => self.leader(),
            4..6 => self.node(),
            6 => Target::Majority,
            7 if self.has_leader => Target::Followers,
            _ if template.role == Role::Absence => self.leader(),
            _ => Target::All,
        }
    }

    fn add(&mut self, template: &Template, target: &Target, seconds: f64, mut when: When) {
        if ![Role::Step, Role::Blind].contains(&template.role) {
            when = when.lasting(millis(seconds));
        }
        // No client could work meanwhile.
        when.read_back =
            template.role == Role::Crash && (*target == Target::All || self.nodes == 1);
        let fault = template.on(target, self.names, self.random);
        self.entries.push(fault.map(|it| FaultEntry::new(it, when)));
        self.used.push(template.fault.clone());
    }

    fn aim(&mut self, situation: &str, has_prelude: bool) {
        self.aims.push(Aim {
            entry: self.entries.len() - 1,
            situation: situation.to_owned(),
            has_prelude,
        });
    }

    fn length(&mut self, template: &Template, target: &Target) -> f64 {
        match template.role {
            Role::Step => 0.0,
            Role::Crash if *target == Target::All || self.nodes == 1 => self.time(0.05, 0.3),
            Role::Crash | Role::Own => self.time(0.05, 3.0),
            _ if self.nodes == 1 => self.time(0.3, 2.0),
            // Sessions and leases outlast several elections.
            Role::Absence if self.random.random_bool(0.4) => self.time(6.0, 16.0),
            _ => self.time(0.5, 6.0),
        }
    }

    fn single(&mut self) -> f64 {
        // The other acts mostly use crashes.
        let weight = |it: &&Template| if it.role == Role::Crash { 1 } else { 4 };
        let template = *self
            .templates
            .choose_weighted(self.random, weight)
            .expect("an episode has a fault");
        self.alone(template)
    }

    fn alone(&mut self, template: &Template) -> f64 {
        if !template.undo.is_empty() {
            return self.changed(template);
        } else if template.role == Role::Fatal {
            return self.restarted(template).unwrap_or_default();
        }
        let target = self.target(template);
        let seconds = self.length(template, &target);
        self.add(template, &target, seconds, When::after_recovery());
        seconds
    }

    /// An error, and then the restart without which the system would not recover.
    fn restarted(&mut self, error: &Template) -> Option<f64> {
        let (crash, target) = (self.template(&[Role::Crash])?, self.target(error));
        let seconds = self.length(error, &target);
        self.add(error, &target, seconds, When::after_recovery());
        let delay = seconds + self.time(1.0, 3.0);
        let when = When::after_previous(millis(delay));
        self.add(crash, &Target::All, LASTS.0, when);
        Some(delay)
    }

    /// A fault that can strike while another lasts.
    fn inner(&mut self, outer: &Template) -> Option<&'a Template> {
        let fits = |it: &&&Template| {
            ![Role::Own, Role::Fatal].contains(&it.role)
                && it.undo.is_empty()
                && (it.role == Role::Crash || it.kind() != outer.kind())
        };
        let templates: Vec<_> = self.templates.iter().filter(fits).collect();
        templates.choose(self.random).map(|it| **it)
    }
}
