//! The faults of an episode. They come in *acts*, and each act begins when the system has recovered from the
//! one before.
//!
//! An act is one fault, a lasting one during which others strike, the same fault again and again, a storm, a change of
//! members and its way back, or a fault that waits for a situation together with those that bring the situation about.

mod aimed;
mod overlapping;

use std::time::Duration;

use rand::seq::IndexedRandom;
use rand::{Rng, RngExt};
use serde_json::{Value, json};

use super::moments::Calls;
use super::shape::magnitude;
use super::words::{Role, Situation, Word};
use super::{Aim, Guide, MEMBERS};

/// The time for the acts of an episode, or this number of recoveries if that is longer.
const LENGTH: (Duration, u32) = (Duration::from_secs(16), 8);

/// The shortest and the longest fault, in seconds.
const LASTS: (f64, f64) = (0.05, 15.0);

/// A recovery is a start, an election and a catch-up. An act may have the pace of one of these parts, but its unit is
/// not made shorter than this, in seconds.
const PARTS: (f64, f64) = (3.0, 1.0);

const DOWN: [Role; 2] = [Role::Crash, Role::Absence];

pub(super) struct Acts<'a, R> {
    /// The few that this episode uses.
    pub(super) words: Vec<&'a Word>,
    pub(super) weather: Option<&'a Word>,
    pub(super) situations: &'a [Situation],
    pub(super) calls: &'a Calls,
    pub(super) nodes: usize,
    pub(super) has_leader: bool,
    pub(super) guide: &'a dyn Guide,
    pub(super) random: &'a mut R,
    /// The seconds of which the times of the current act are multiples.
    pub(super) unit: f64,
    pub(super) entries: Vec<Value>,
    /// The faults of the words that have an entry in this episode.
    pub(super) used: Vec<Value>,
    pub(super) aims: Vec<Aim>,
}

/// An episode ends with the act that takes it beyond this time.
fn length(guide: &dyn Guide, nodes: usize) -> Duration {
    LENGTH.0.max(LENGTH.1 * guide.recovery(nodes))
}

fn millis(seconds: f64) -> Value {
    format!("{}ms", (seconds * 1000.0).round().max(1.0)).into()
}

impl<'a, R: Rng> Acts<'a, R> {
    pub(super) fn draw(&mut self) {
        let recovery = self.recovery();
        let shortest = (recovery / PARTS.0).max(PARTS.1).min(recovery);
        let mut left = length(self.guide, self.nodes).as_secs_f64();
        self.used.clear();
        while left > 0.0 {
            self.unit = magnitude(shortest, recovery, self.random);
            let seconds = match self.random.random_range(0..16) {
                0..5 => self.aimed(),
                6 if self.weather.is_some() => self.repeated(),
                7 | 8 if self.nodes > 1 => self.lagging(false).map(|it| it.1),
                9..12 if self.nodes > 2 => self.storm(),
                12 if self.nodes > 2 => self.staggered(),
                6 | 13 if self.nodes > 4 => self.staggered(),
                5 | 9..12 => self.repeated(),
                6..15 => self.nested(),
                _ => None,
            };
            left -= recovery + seconds.unwrap_or_else(|| self.single());
        }
        // The acts above mostly use crashes and absences.
        for word in self.words.clone() {
            if ![Role::Crash, Role::Own].contains(&word.role) && !self.used.contains(&word.fault) {
                self.alone(word);
            }
        }
    }

    /// Restarts the nodes, which brings hidden damage to light.
    pub(super) fn end(&mut self, crash: Option<&Word>) {
        if let Some(word) = crash {
            self.add(word, &json!("all"), LASTS.0, json!({"from": "recovery"}));
        }
    }

    /// The system's own faults may destroy data, so they come when there is most of it. The last one is repeated.
    pub(super) fn end_with_own(&mut self, own: &[&Word]) {
        let again = std::iter::repeat_n(own.last(), self.random.random_range(0..3));
        for word in own.iter().chain(again.flatten()) {
            self.alone(word);
        }
    }

    /// How long the system takes to start, elect and catch up.
    fn recovery(&self) -> f64 {
        self.guide.recovery(self.nodes).as_secs_f64()
    }

    fn time(&mut self, from: f64, to: f64) -> f64 {
        (self.unit * magnitude(from, to, self.random)).clamp(LASTS.0, LASTS.1)
    }

    fn word(&mut self, roles: &[Role]) -> Option<&'a Word> {
        let words = self.words.iter().filter(|it| roles.contains(&it.role));
        words.collect::<Vec<_>>().choose(self.random).map(|it| **it)
    }

    /// A node that is only cut off keeps its clients and its memory, which gives it more ways to go wrong.
    fn absence(&mut self) -> Option<&'a Word> {
        let alive = self
            .word(&[Role::Absence])
            .filter(|_| self.random.random_bool(0.5));
        alive.or_else(|| self.word(&DOWN))
    }

    fn node(&mut self) -> Value {
        json!([format!("n{}", self.random.random_range(1..=self.nodes))])
    }

    fn leader(&mut self) -> Value {
        if self.has_leader && self.nodes > 1 {
            json!("leader")
        } else {
            self.node()
        }
    }

    fn all_but(&self, node: &Value) -> Value {
        let names = (1..=self.nodes).map(|it| format!("n{it}"));
        names.filter(|it| node[0] != **it).collect()
    }

    fn target(&mut self, word: &Word) -> Value {
        let is_single = !word.undo.is_empty() || word.kind() == "message";
        match self.random.random_range(0..if is_single { 6 } else { 10 }) {
            // `all` would leave out a node that is paused.
            _ if self.nodes == 1 => self.node(),
            0..4 => self.leader(),
            4..6 => self.node(),
            6 => json!("majority"),
            7 if self.has_leader => json!("followers"),
            _ if word.role == Role::Absence => self.leader(),
            _ => json!("all"),
        }
    }

    fn add(&mut self, word: &Word, target: &Value, seconds: f64, mut entry: Value) {
        let fault = word.on(target, self.nodes, self.random);
        for (key, options) in fault.as_object().into_iter().flatten() {
            entry[key] = options.clone();
        }
        if word.role != Role::Step {
            entry["for"] = millis(seconds);
        }
        // No client could work meanwhile.
        if word.role == Role::Crash && (target == "all" || self.nodes == 1) {
            entry["read_back"] = true.into();
        }
        self.entries.push(entry);
        self.used.push(word.fault.clone());
    }

    fn aim(&mut self, situation: &str, has_prelude: bool) {
        self.aims.push(Aim {
            entry: self.entries.len() - 1,
            situation: situation.to_owned(),
            has_prelude,
        });
    }

    fn length(&mut self, word: &Word, target: &Value) -> f64 {
        match word.role {
            Role::Step => 0.0,
            Role::Crash if target == "all" || self.nodes == 1 => self.time(0.05, 0.3),
            Role::Crash | Role::Own => self.time(0.05, 3.0),
            _ if self.nodes == 1 => self.time(0.3, 2.0),
            // Sessions and leases outlast several elections.
            Role::Absence if self.random.random_bool(0.4) => self.time(6.0, 16.0),
            _ => self.time(0.5, 6.0),
        }
    }

    /// Each kind of act returns how long it takes.
    fn single(&mut self) -> f64 {
        // The other acts mostly use crashes.
        let weight = |it: &&Word| if it.role == Role::Crash { 1 } else { 4 };
        let word = *self
            .words
            .choose_weighted(self.random, weight)
            .expect("an episode has a fault");
        self.alone(word)
    }

    fn alone(&mut self, word: &Word) -> f64 {
        if !word.undo.is_empty() {
            return self.changed(word);
        } else if word.role == Role::Fatal {
            return self.restarted(word).unwrap_or_default();
        }
        let target = self.target(word);
        let seconds = self.length(word, &target);
        self.add(word, &target, seconds, json!({"from": "recovery"}));
        seconds
    }

    /// An error, and then the restart without which the system would not recover.
    fn restarted(&mut self, error: &Word) -> Option<f64> {
        let (crash, target) = (self.word(&[Role::Crash])?, self.target(error));
        let seconds = self.length(error, &target);
        self.add(error, &target, seconds, json!({"from": "recovery"}));
        let delay = seconds + self.time(1.0, 3.0);
        let when = json!({"from": "previous", "at": millis(delay)});
        self.add(crash, &json!("all"), LASTS.0, when);
        Some(delay)
    }

    /// The members change, and change back. Often a node is absent from before a step, or is struck during it.
    /// Each configuration on the way must survive a fault too.
    fn changed(&mut self, word: &Word) -> f64 {
        let (target, mut seconds) = (self.target(word), 0.0);
        for (number, step) in word.steps().enumerate() {
            if let Some(fault) = self.word(&DOWN).filter(|_| number > 0) {
                seconds += self.recovery() + self.alone(fault);
            }
            let strike = self.word(&DOWN).map(|it| (it, self.target(it)));
            let mut when = json!({"from": "recovery"});
            let order = self.random.random_range(0..4);
            // Without a majority, nothing can change.
            if let Some(absence) = self.absence().filter(|_| order == 0 && self.nodes > 3) {
                let (node, lasts) = (self.node(), self.time(3.0, 8.0));
                self.add(absence, &node, lasts, when);
                when = json!({"from": "previous", "at": millis(lasts / 3.0)});
                seconds += lasts;
            }
            self.add(&step, &target, 0.0, when);
            if let Some((strike, on)) = strike.filter(|_| order > 0) {
                let (delay, lasts) = (self.time(0.02, 1.5), self.length(strike, &on));
                let when = json!({"from": "previous", "at": millis(delay)});
                self.add(strike, &on, lasts, when);
                self.aim(MEMBERS, true);
                seconds += delay + lasts;
            }
            seconds += self.recovery();
        }
        seconds
    }

    /// A fault that can strike while another lasts.
    fn inner(&mut self, outer: &Word) -> Option<&'a Word> {
        let fits = |it: &&&Word| {
            ![Role::Own, Role::Fatal].contains(&it.role)
                && it.undo.is_empty()
                && (it.role == Role::Crash || it.kind() != outer.kind())
        };
        let words: Vec<_> = self.words.iter().filter(fits).collect();
        words.choose(self.random).map(|it| **it)
    }
}
