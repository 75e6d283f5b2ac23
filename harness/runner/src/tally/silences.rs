//! The periods in which clients asked, and got no answer: for the writes and the reads of the cluster and of each group,
//! and for the writes of each key.
//!
//! The memory grows with the number of these periods, and not with that of the operations.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ops::Range;

use super::measurement::{Access, Measurement, is_our_error};
use ordeal_system::Outcome;

/// A shorter wait for an answer is latency.
const SILENCE_NS_MIN: u64 = 100_000_000;

/// A pause of this length between its operations ends the period in which a node is asked.
const IDLE_NS: u64 = 5_000_000_000;

/// Only silences of at least this length are kept once there are [`KEPT_MAX`], and for single keys.
const LONG_NS: u64 = 1_000_000_000;
const KEPT_MAX: usize = 10_000;
const KEYS_MAX: usize = 1_000;
const INTERVALS_MAX: usize = 1_000;
const ERRORS_MAX: usize = 8;

/// A key that is seldom written can fail a few times in a row by chance.
const KEY_FAILURES_MIN: u64 = 20;

#[derive(Debug, Clone, Default)]
pub(crate) struct Silence {
    pub(crate) period: Range<u64>,
    /// True if no answer has ended it.
    pub(crate) is_open: bool,
    /// By the index of the node: the periods in which it kept failing these operations.
    pub(crate) asked: BTreeMap<usize, Vec<Range<u64>>>,
    pub(crate) failures: u64,
    pub(crate) errors: BTreeMap<String, u64>,
    /// For each node whose last period can still grow, the end of its last operation of any kind.
    active_ns: BTreeMap<usize, u64>,
    /// For each node, the latest period in which it has failed one read after the other.
    failed_reads: BTreeMap<usize, Range<u64>>,
}

impl Silence {
    fn new(from_ns: u64) -> Silence {
        Silence {
            period: from_ns..from_ns,
            is_open: true,
            ..Silence::default()
        }
    }

    pub(crate) fn length_ns(&self) -> u64 {
        self.period.end - self.period.start
    }

    /// Notes any operation on a node.
    fn keep_active(&mut self, node: usize, during: &Range<u64>) {
        match self.active_ns.get_mut(&node) {
            Some(last_ns) if during.start <= *last_ns + IDLE_NS => {
                *last_ns = during.end.max(*last_ns);
            }
            _ => _ = self.active_ns.remove(&node),
        }
    }

    /// A client that waits for a read cannot write. So reads that fail right before or after a write that the node
    /// has failed belong to its period. Call this after [`keep_active`](Self::keep_active).
    fn note_read(&mut self, node: usize, during: Range<u64>, has_failed: bool) {
        let earlier = self.failed_reads.remove(&node);
        if !has_failed {
            return;
        }
        let earlier = earlier.filter(|it| during.start <= it.end + IDLE_NS);
        let reads = earlier.map_or(during.start, |it| it.start.min(during.start))..during.end;
        let last = self.asked.get_mut(&node).and_then(|it| it.last_mut());
        if let Some(last) =
            last.filter(|it| self.active_ns.contains_key(&node) && reads.start <= it.end + IDLE_NS)
        {
            last.end = last.end.max(reads.end);
        }
        self.failed_reads.insert(node, reads);
    }

    /// Notes that a client has waited for a node.
    fn add_wait(&mut self, node: usize, during: Range<u64>) {
        self.keep_active(node, &during);
        self.period = self.period.start.min(during.start)..self.period.end.max(during.end);
        let periods = self.asked.entry(node).or_default();
        match (self.active_ns.insert(node, during.end), periods.last_mut()) {
            (Some(_), Some(last)) => *last = last.start.min(during.start)..last.end.max(during.end),
            _ => periods.push(during),
        }
    }

    fn add_failure(&mut self, node: usize, during: Range<u64>, error: &str) {
        let reads = self.failed_reads.get(&node);
        let reads = reads.filter(|it| during.start <= it.end + IDLE_NS);
        let since_ns = reads.map_or(during.start, |it| it.start.max(self.period.start));
        self.add_wait(node, since_ns.min(during.start)..during.end);
        self.failures += 1;
        if let Some(count) = self.errors.get_mut(error) {
            *count += 1;
        } else if self.errors.len() < ERRORS_MAX {
            self.errors.insert(error.to_owned(), 1);
        }
    }
}

/// The silences of one kind of operation.
#[derive(Debug, Clone, Default)]
pub(crate) struct Series {
    last_answer_ns: u64,
    current: Option<Silence>,
    /// In order of time.
    ended: Vec<Silence>,
    /// The latest times between two answers that are long enough for a silence. Whether a client has waited in one is
    /// only known when its operation ends.
    intervals: VecDeque<Range<u64>>,
}

impl Series {
    /// The part of an operation that came after the last answer.
    fn unanswered(&self, op: &Measurement, time_ns: u64) -> Range<u64> {
        op.invoked_ns.max(self.last_answer_ns).min(time_ns)..time_ns
    }

    /// Adds the parts of an operation that came before the last answer. A quick operation can end a silence while those
    /// that have waited through it are still open.
    fn add_earlier_waits(&mut self, op: &Measurement) {
        let first = self.intervals.partition_point(|it| it.end <= op.invoked_ns);
        let least_ns = self.least_ns();
        for interval in self.intervals.range(first..) {
            let during = op.invoked_ns.max(interval.start)..interval.end;
            let index = self
                .ended
                .partition_point(|it| it.period.end <= interval.start);
            match self.ended.get_mut(index) {
                Some(silence) if silence.period.start < interval.end => {
                    silence.add_wait(op.node, during);
                }
                _ if during.end - during.start >= least_ns => {
                    let mut silence = Silence::new(during.start);
                    silence.add_wait(op.node, during);
                    silence.is_open = false;
                    self.ended.insert(index, silence);
                }
                _ => {}
            }
        }
    }

    /// The length from which a silence is kept.
    fn least_ns(&self) -> u64 {
        if self.ended.len() < KEPT_MAX {
            SILENCE_NS_MIN
        } else {
            LONG_NS
        }
    }

    fn fail(&mut self, time_ns: u64, op: &Measurement, error: &str) {
        self.add_earlier_waits(op);
        let during = self.unanswered(op, time_ns);
        let current = self
            .current
            .get_or_insert_with(|| Silence::new(during.start));
        current.add_failure(op.node, during, error);
    }

    fn answer(&mut self, time_ns: u64, op: &Measurement) {
        self.add_earlier_waits(op);
        let during = self.unanswered(op, time_ns);
        if time_ns >= self.last_answer_ns + SILENCE_NS_MIN {
            if self.intervals.len() == INTERVALS_MAX {
                self.intervals.pop_front();
            }
            self.intervals.push_back(self.last_answer_ns..time_ns);
        }
        self.last_answer_ns = self.last_answer_ns.max(time_ns);
        let is_slow = during.end - during.start >= SILENCE_NS_MIN;
        let Some(mut silence) = self
            .current
            .take()
            .or(is_slow.then(|| Silence::new(during.start)))
        else {
            return;
        };
        silence.add_wait(op.node, during);
        silence.is_open = false;
        if silence.length_ns() >= self.least_ns() {
            self.ended.push(silence);
        }
    }

    /// True if none has succeeded since a time, and the latest has ended after `asked_ns`.
    pub(crate) fn is_silent_since(&self, time_ns: u64, asked_ns: u64) -> bool {
        let failed_ns = self.current.as_ref().map_or(0, |it| it.period.end);
        self.last_answer_ns < time_ns && self.last_answer_ns.max(failed_ns) > asked_ns
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Silence> {
        self.ended.iter().chain(&self.current)
    }

    fn longest_ms(&self) -> f64 {
        self.all().map(Silence::length_ns).max().unwrap_or(0) as f64 / 1e6
    }

    /// The time from the start of a period until the end of the longest silence that overlaps it. Zero without one,
    /// and None if that silence has lasted beyond `end_ns`, and never ended.
    fn resumed_after_ms(&self, period: &Range<u64>, end_ns: u64) -> Option<f64> {
        let overlaps =
            |it: &&Silence| it.period.start <= period.end && period.start < it.period.end;
        let during = self
            .all()
            .filter(overlaps)
            .filter(|it| it.length_ns() >= SILENCE_NS_MIN);
        match during.max_by_key(|it| it.length_ns()) {
            Some(silence) if silence.is_open && silence.period.end >= end_ns => None,
            Some(silence) => Some((silence.period.end - period.start) as f64 / 1e6),
            None => Some(0.0),
        }
    }
}

/// The silences of the whole cluster, or of one group.
#[derive(Debug, Clone, Default)]
pub(crate) struct Scope {
    pub(crate) writes: Series,
    reads: Series,
}

impl Scope {
    /// A neutral answer neither shows that the system commits, nor that it does not.
    fn count(&mut self, time_ns: u64, error: &str, is_neutral: bool, op: &Measurement) {
        if let Some(silence) = &mut self.writes.current {
            silence.keep_active(op.node, &(op.invoked_ns..time_ns));
            if is_neutral && op.access != Access::Read {
                silence.active_ns.remove(&op.node);
                silence.failed_reads.remove(&op.node);
            } else if op.access == Access::Read {
                let has_failed = op.outcome != Outcome::Ok && !is_neutral;
                silence.note_read(op.node, op.invoked_ns..time_ns, has_failed);
            }
        }
        match (op.access, op.outcome) {
            _ if is_neutral => {}
            (Access::Read, Outcome::Ok) => self.reads.answer(time_ns, op),
            (Access::Read, _) => self.reads.fail(time_ns, op, error),
            (_, Outcome::Ok) => self.writes.answer(time_ns, op),
            _ => self.writes.fail(time_ns, op, error),
        }
    }

    fn series(&self, access: Access) -> &Series {
        match access {
            Access::Read => &self.reads,
            Access::Write | Access::Conditional => &self.writes,
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Silences {
    pub(crate) cluster: Scope,
    /// By the number of the group.
    pub(crate) groups: BTreeMap<usize, Scope>,
    /// The keys whose last write has failed, by workload.
    failing: HashMap<(usize, String), Silence>,
    of_keys: Vec<(String, Silence)>,
    /// The node that acknowledged the last write.
    last_writer: Option<usize>,
    /// The end of the last operation.
    last_ns: u64,
}

impl Silences {
    pub(super) fn count(
        &mut self,
        time_ns: u64,
        key: Option<&str>,
        error: Option<&str>,
        op: &Measurement,
    ) {
        let error = error.unwrap_or("unknown error");
        let is_neutral = op.outcome != Outcome::Ok && (op.is_unmet || is_our_error(error));
        self.last_ns = time_ns;
        self.cluster.count(time_ns, error, is_neutral, op);
        if let Some(group) = op.group {
            let scope = self.groups.entry(group).or_default();
            scope.count(time_ns, error, is_neutral, op);
        }
        if is_neutral || op.access == Access::Read {
            return;
        }
        if let Some(key) = key {
            self.count_on_key(time_ns, key, error, op);
        }
        if op.outcome == Outcome::Ok {
            self.last_writer = Some(op.node);
        }
    }

    /// The longest silence of the cluster or of any group.
    pub(crate) fn longest_ms(&self, access: Access) -> f64 {
        let scopes = self.groups.values().chain([&self.cluster]);
        scopes
            .map(|it| it.series(access).longest_ms())
            .fold(0.0, f64::max)
    }

    /// The time from the start of a period until all groups served again. None if one never did.
    pub(crate) fn resumed_after_ms(&self, access: Access, period: &Range<u64>) -> Option<f64> {
        let of_cluster = self.cluster.series(access).resumed_after_ms(period, 0)?;
        // Clients may have stopped asking a group, because its keys were retired.
        let end_ns = self.last_ns.saturating_sub(IDLE_NS);
        self.groups.values().try_fold(of_cluster, |longest, group| {
            Some(longest.max(group.series(access).resumed_after_ms(period, end_ns)?))
        })
    }

    /// The time of the last acknowledged write, or an earlier one since which those of some group keep failing.
    pub(crate) fn last_write_ns(&self) -> u64 {
        let failing = self
            .groups
            .values()
            .filter_map(|it| it.writes.current.as_ref());
        let recent = failing.filter(|it| self.last_ns <= it.period.end + IDLE_NS);
        recent
            .map(|it| it.period.start)
            .fold(self.cluster.writes.last_answer_ns, u64::min)
    }

    fn count_on_key(&mut self, time_ns: u64, key: &str, error: &str, op: &Measurement) {
        let is_ok = op.outcome == Outcome::Ok;
        // A conditional write can fail for its own reasons.
        if (is_ok && self.failing.is_empty()) || (!is_ok && op.access != Access::Write) {
            return;
        }
        let id = (op.workload, key.to_owned());
        if is_ok {
            if let Some(silence) = self.failing.remove(&id).filter(|it| self.is_of_its_key(it))
                && self.of_keys.len() < KEPT_MAX
            {
                self.of_keys.push((
                    id.1,
                    Silence {
                        is_open: false,
                        ..silence
                    },
                ));
            }
            return;
        }
        if self.failing.len() >= KEYS_MAX && !self.failing.contains_key(&id) {
            let is_kept = |it: &Silence| {
                it.failures >= KEY_FAILURES_MIN || time_ns <= it.period.end + IDLE_NS
            };
            self.failing.retain(|_, silence| is_kept(silence));
            if self.failing.len() >= KEYS_MAX {
                return;
            }
        }
        // The first failure may have begun before the key's last success.
        let silence = self
            .failing
            .entry(id)
            .or_insert_with(|| Silence::new(time_ns));
        silence.add_failure(
            op.node,
            op.invoked_ns.max(silence.period.start).min(time_ns)..time_ns,
            error,
        );
    }

    /// False if the failures can be chance, or can come from replicas that take no writes.
    fn is_of_its_key(&self, silence: &Silence) -> bool {
        silence.failures >= KEY_FAILURES_MIN
            && silence.length_ns() >= LONG_NS
            && self
                .last_writer
                .is_some_and(|node| silence.asked.contains_key(&node))
    }

    /// The long silences of single keys, in order of their keys.
    pub(crate) fn of_keys(&self) -> Vec<(&str, &Silence)> {
        let open = self
            .failing
            .iter()
            .map(|((_, key), silence)| (key.as_str(), silence));
        let ended = self
            .of_keys
            .iter()
            .map(|(key, silence)| (key.as_str(), silence));
        let mut all: Vec<_> = ended
            .chain(open.filter(|it| self.is_of_its_key(it.1)))
            .collect();
        all.sort_by_key(|(key, silence)| (*key, silence.period.start));
        all
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;

    pub(crate) const SECOND: u64 = 1_000_000_000;

    /// Each node has a text with a character for each second, in which it gets five operations. `+` are writes of the
    /// key `a` that succeed, `-` fail, `u` do not meet their condition, `r` are reads, and `x` reads that fail. In `b`, the writes of the
    /// key `b` fail, and those of `a` succeed. `w` are writes that succeed after they have waited since the second 2.
    pub(crate) fn silences(nodes: &[&str]) -> Silences {
        silences_of(nodes, false)
    }

    /// If it `is_grouped`, the key `a` is in the group 0, and `b` in the group 1.
    pub(crate) fn silences_of(nodes: &[&str], is_grouped: bool) -> Silences {
        let mut silences = Silences::default();
        for tick in 0..5 * nodes[0].len() {
            let time_ns = tick as u64 * SECOND / 5;
            for (node, text) in nodes.iter().enumerate() {
                let mut count = |key, access, outcome, is_unmet| {
                    let op = Measurement {
                        is_unmet,
                        invoked_ns: match text.as_bytes()[tick / 5] {
                            b'w' => 2 * SECOND,
                            _ => time_ns,
                        },
                        group: is_grouped.then_some(usize::from(key == "b")),
                        ..Measurement::example(access, outcome, node, time_ns)
                    };
                    silences.count(
                        time_ns + 1,
                        Some(key),
                        (outcome != Outcome::Ok).then_some("timeout"),
                        &op,
                    );
                };
                match text.as_bytes()[tick / 5] {
                    b'+' | b'w' => count("a", Access::Write, Outcome::Ok, false),
                    b'-' => count("a", Access::Write, Outcome::Info, false),
                    b'u' => count("a", Access::Conditional, Outcome::Fail, true),
                    b'r' => count("a", Access::Read, Outcome::Ok, false),
                    b'x' => count("a", Access::Read, Outcome::Fail, false),
                    b'b' => {
                        count("a", Access::Write, Outcome::Ok, false);
                        count("b", Access::Write, Outcome::Fail, false);
                    }
                    _ => {}
                }
            }
        }
        silences
    }

    #[test]
    fn reads_do_not_end_a_silence_of_writes() {
        let all = silences(&["+---++", "rrrrrr"]);
        let longest = [Access::Write, Access::Read].map(|it| all.longest_ms(it).round() as u64);
        assert_eq!(longest, [3000, 0]);
        let resumed = |silences: &Silences, seconds: Range<u64>| {
            let period = seconds.start * SECOND..seconds.end * SECOND;
            silences
                .resumed_after_ms(Access::Write, &period)
                .map(f64::round)
        };
        assert_eq!(resumed(&all, 1..2), Some(3000.0));
        assert_eq!(resumed(&all, 5..6), Some(0.0));
        assert_eq!(resumed(&silences(&["+--"]), 1..1), None);
        assert_eq!(resumed(&silences(&["+bb"]), 1..1), Some(0.0));
        assert_eq!(resumed(&silences_of(&["+bb"], true), 1..1), None);
    }

    #[test]
    fn a_silence_lasts_from_the_first_wait_after_an_answer_until_the_next_answer() {
        for seed in 0..500 {
            let mut random = rand::rngs::StdRng::seed_from_u64(seed);
            let (mut series, mut ops, mut time_ns) = (Series::default(), Vec::new(), 0);
            for number in 0..40 {
                time_ns += random.random_range(1..3 * SILENCE_NS_MIN);
                let wait_ns_max = [1, 1, 1, 20][random.random_range(0..4)] * SILENCE_NS_MIN;
                let invoked_ns = time_ns.saturating_sub(random.random_range(0..wait_ns_max));
                let op = Measurement::example(Access::Write, Outcome::Ok, number % 3, invoked_ns);
                let is_answer = number == 39 || random.random_bool(0.7);
                if is_answer {
                    series.answer(time_ns, &op);
                } else {
                    series.fail(time_ns, &op, "timeout");
                }
                ops.push((invoked_ns..time_ns, is_answer));
            }
            let mut expected = Vec::new();
            let mut previous_ns = 0;
            for (answer, _) in ops.iter().filter(|it| it.1) {
                let waits = ops.iter().filter(|it| it.0.end > previous_ns);
                let start_ns = waits.map(|it| it.0.start).min().unwrap().max(previous_ns);
                if answer.end - start_ns >= SILENCE_NS_MIN {
                    expected.push(start_ns..answer.end);
                }
                previous_ns = answer.end;
            }
            let found: Vec<_> = series.all().map(|it| it.period.clone()).collect();
            assert_eq!(found, expected, "seed {seed}");
        }
    }

    #[test]
    fn a_node_is_asked_until_it_is_left_alone_or_answers() {
        for (seconds, periods) in [
            ("+-rrrrrrr-", 1),
            ("+-       -", 2),
            ("+--u--", 2),
            ("+-  -", 1),
        ] {
            let silences = silences(&[seconds]);
            let asked = &silences.cluster.writes.all().next().unwrap().asked[&0];
            assert_eq!(asked.len(), periods, "{seconds}");
        }
    }

    #[test]
    fn failed_reads_only_count_beside_a_failed_write() {
        for (seconds, expected) in [
            ("+xx-xx", Some(1..6)),
            ("+rr-rr", Some(3..4)),
            ("+xr-  ", Some(3..4)),
            ("+xxxxx", None),
        ] {
            let silences = silences(&["+-----", seconds]);
            let asked = silences.cluster.writes.all().next().unwrap().asked.get(&1);
            let asked = asked.map(|it| it[0].start / SECOND..it[0].end.div_ceil(SECOND));
            assert_eq!(asked, expected, "{seconds}");
        }
    }

    #[test]
    fn a_key_is_only_silent_if_it_fails_on_a_node_that_takes_writes() {
        assert_eq!(silences(&["+bbbbbb"]).of_keys()[0].0, "b");
        assert!(silences(&["+bb++++"]).of_keys().is_empty());
        assert!(silences(&["+bbbbbb", "+++++++"]).of_keys().is_empty());
    }
}
