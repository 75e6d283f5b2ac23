//! The faults of an episode. They come in *acts*, and each act begins when the system has recovered from the
//! one before.
//!
//! An act is one fault, a lasting one during which others strike, the same fault again and again, a change of
//! members and its way back, or a fault that waits for a situation together with those that bring the situation about.

use std::ops::RangeInclusive;
use std::time::Duration;

use rand::seq::{IndexedRandom, index};
use rand::{Rng, RngExt};
use serde_json::{Value, json};

use super::moments::Calls;
use super::shape::magnitude;
use super::words::{Prelude, Role, Situation, Word};
use super::{Aim, Guide, MEMBERS, OVERLAP};

/// An episode ends with the act that takes it beyond this time, or this number of recoveries if that is longer.
const LENGTH: (Duration, f64) = (Duration::from_secs(30), 12.0);

/// The shortest and the longest fault, in seconds.
const LASTS: (f64, f64) = (0.05, 15.0);

/// The least and the most time for which a fault waits for its situation, in seconds.
const WAITS: (f64, f64) = (1.5, 8.0);

/// The most turns of a fault that is repeated.
const TURNS_MAX: usize = 6;

/// The fewest and the most crashes of a [walk](Calls::walk).
const WALK: RangeInclusive<usize> = 4..=8;

const DOWN: [Role; 2] = [Role::Crash, Role::Absence];
const LASTING: [Role; 4] = [Role::Crash, Role::Absence, Role::Strain, Role::Error];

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
    pub(super) entries: Vec<Value>,
    /// The faults of the words that have an entry.
    pub(super) used: Vec<Value>,
    pub(super) aims: Vec<Aim>,
}

/// A node that misses what the others do.
struct Absent<'a> {
    absence: &'a Word,
    victim: Value,
    /// The seconds from the last entry until its return.
    rest: f64,
}

fn millis(seconds: f64) -> Value {
    format!("{}ms", (seconds * 1000.0).round().max(1.0)).into()
}

impl<'a, R: Rng> Acts<'a, R> {
    pub(super) fn draw(&mut self) {
        let unit = self.unit();
        let mut left = LENGTH.0.as_secs_f64().max(LENGTH.1 * unit);
        while left > 0.0 {
            let seconds = match self.random.random_range(0..15) {
                0..4 | 14 => self.aimed(),
                4 => self.repeated(),
                5 | 6 if self.weather.is_some() => self.repeated(),
                7 | 8 if self.nodes > 1 => self.lagging().map(|it| it.1),
                5 | 6 | 9 if self.nodes > 4 => self.staggered(),
                9 if self.nodes > 2 => self.staggered(),
                5..10 => self.nested(),
                10 | 11 => self.word(&[Role::Step]).map(|it| self.alone(it)),
                _ => None,
            };
            left -= unit + seconds.unwrap_or_else(|| self.single());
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

    /// How long the system takes to start, elect and catch up. All times are multiples of it.
    fn unit(&self) -> f64 {
        self.guide.recovery(self.nodes).as_secs_f64()
    }

    fn time(&mut self, from: f64, to: f64) -> f64 {
        (self.unit() * magnitude(from, to, self.random)).clamp(LASTS.0, LASTS.1)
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
            _ if self.nodes == 1 => json!("all"),
            0..4 => self.leader(),
            4..6 => self.node(),
            6 => json!("majority"),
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
    fn changed(&mut self, word: &Word) -> f64 {
        let (target, mut seconds) = (self.target(word), 0.0);
        for step in word.steps() {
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
            seconds += self.unit();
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

    fn nested(&mut self) -> Option<f64> {
        let outer = self.word(if self.nodes == 1 {
            &LASTING[1..]
        } else {
            &LASTING
        })?;
        let (mut inner, seconds) = (self.inner(outer)?, self.time(1.0, 8.0));
        let target = match outer.role {
            Role::Crash => self.node(),
            _ => self.target(outer),
        };
        self.add(outer, &target, seconds, json!({"from": "recovery"}));
        let (mut now, mut end) = (0.0, seconds);
        for _ in 0..self.random.random_range(1..=2) {
            let delay = (seconds - now) * magnitude(0.02, 0.9, self.random);
            let on = match self.random.random_range(0..4) {
                0 | 1
                    if outer.role != Role::Crash
                        && !(DOWN.contains(&outer.role) && target.is_array()) =>
                {
                    target.clone()
                }
                0..3 if target.is_array() && self.nodes > 1 => self.all_but(&target),
                _ => self.target(inner),
            };
            let lasts = self.length(inner, &on);
            self.add(
                inner,
                &on,
                lasts,
                json!({"from": "previous", "at": millis(delay)}),
            );
            self.aim(OVERLAP, true);
            now += delay;
            end = end.max(now + lasts);
            inner = self.inner(outer)?;
        }
        Some(end)
    }

    /// A race is won only now and then, and some damage needs several leaders in a row. The episode's weather
    /// lasts throughout, and widens the races.
    fn repeated(&mut self) -> Option<f64> {
        let word = self.word(&DOWN)?;
        let target = self.target(word);
        let (mut turns, mut seconds) = (Vec::new(), 0.0);
        while turns.len() < 2 || (turns.len() < TURNS_MAX && seconds < LASTS.1) {
            let lasts = self.length(word, &target).min(2.0 * self.unit());
            let calm = self.time(1.2, 2.5);
            turns.push((calm, lasts));
            seconds += calm + lasts;
        }
        let (mut when, mut busy) = (json!({"from": "recovery"}), 0.0);
        if let Some(weather) = self.weather {
            self.add(weather, &json!("all"), seconds, when.take());
        }
        for (calm, lasts) in turns {
            if when.is_null() {
                when = json!({"from": "previous", "at": millis(busy + calm)});
            }
            self.add(word, &target, lasts, when.take());
            busy = lasts;
        }
        Some(seconds)
    }

    /// Two nodes miss different stretches, and the leader goes before both are back. So a node that has only just
    /// caught up may lead, and have to serve the other one.
    fn staggered(&mut self) -> Option<f64> {
        let (absence, crash) = (self.absence()?, self.word(&DOWN)?);
        let pair = index::sample(self.random, self.nodes, 2);
        let [first, mut second] = [0, 1].map(|at| json!([format!("n{}", pair.index(at) + 1)]));
        if self.random.random_bool(0.5) {
            second = self.leader();
        }
        let [ahead, away, back, rest] =
            [(0.2, 2.0), (1.0, 4.0), (1.0, 3.0), (0.5, 3.0)].map(|(from, to)| self.time(from, to));
        let seconds = ahead + away + back + rest;
        self.add(absence, &first, seconds, json!({"from": "recovery"}));
        self.add(
            absence,
            &second,
            away,
            json!({"from": "previous", "at": millis(ahead)}),
        );
        self.aim(OVERLAP, true);
        let (leader, lasts) = (self.leader(), rest + self.time(0.5, 2.0));
        self.add(
            crash,
            &leader,
            lasts,
            json!({"from": "previous", "at": millis(away + back)}),
        );
        self.aim(OVERLAP, true);
        Some(seconds)
    }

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
            worth * self.guide.weight(&it.name, word.kind())
        };
        cells.choose_weighted(self.random, weight).ok().copied()
    }

    fn aimed(&mut self) -> Option<f64> {
        let (situation, strike) = self.cell()?;
        let (victim, mut when) = (self.node(), json!({"from": "previous"}));
        let patience = (3.0 * self.unit()).clamp(WAITS.0, WAITS.1);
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
                ) = self.lagging()?;
                before = seconds;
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
            before += seconds + self.unit() / 2.0;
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
    /// The node may be strained until after its return.
    fn lagging(&mut self) -> Option<(Absent<'a>, f64)> {
        let (absence, victim, seconds) = (self.absence()?, self.node(), self.time(4.0, 8.0));
        let of_others = match self.random.random_range(0..7) {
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
