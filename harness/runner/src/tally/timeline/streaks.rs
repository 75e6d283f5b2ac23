//! The details of writes that keep failing: their errors, and their keys.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use super::spans::{Spans, join};
use super::{IDLE_NS, Silence};
use crate::tally::measurement::{Access, Measurement};

/// The details of a shorter streak are dropped.
const LONG_NS: u64 = 1_000_000_000;

const STREAKS_MAX: usize = 10_000;
const KEYS_MAX: usize = 1_000;
const ERRORS_MAX: usize = 8;

/// A key that is seldom written can fail a few times in a row by chance.
const KEY_FAILURES_MIN: u64 = 20;

type ErrorCounts = BTreeMap<String, u64>;

fn count_error(errors: &mut ErrorCounts, error: &str) {
    if let Some(count) = errors.get_mut(error) {
        *count += 1;
    } else if errors.len() < ERRORS_MAX {
        errors.insert(error.to_owned(), 1);
    }
}

/// The errors between two successful writes.
#[derive(Debug, Clone, Default)]
pub(super) struct WriteErrors {
    last_success_ns: u64,
    since_last_success: ErrorCounts,
    /// By the time of the success that has ended them.
    ended: BTreeMap<u64, ErrorCounts>,
}

impl WriteErrors {
    /// `failure` has the error of a write, unless it has succeeded.
    pub(super) fn add(&mut self, time_ns: u64, failure: Option<&str>) {
        if let Some(error) = failure {
            return count_error(&mut self.since_last_success, error);
        }

        let errors = std::mem::take(&mut self.since_last_success);
        if time_ns >= self.last_success_ns + LONG_NS
            && !errors.is_empty()
            && self.ended.len() < STREAKS_MAX
        {
            self.ended.insert(time_ns, errors);
        }
        self.last_success_ns = self.last_success_ns.max(time_ns);
    }

    /// The errors before the success at a time, or else since the last one.
    pub(super) fn until(&self, success_ns: Option<u64>) -> ErrorCounts {
        let Some(success_ns) = success_ns else {
            return self.since_last_success.clone();
        };
        // Of two successes at nearly the same time, the later may have been reported first.
        let mut nearby = self.ended.range(success_ns..success_ns + LONG_NS);
        nearby
            .next()
            .map_or_else(ErrorCounts::new, |(_, errors)| errors.clone())
    }
}

/// The writes of one key since its last success.
#[derive(Debug, Clone, Default)]
struct KeyStreak {
    period: Range<u64>,
    failures: u64,
    errors: ErrorCounts,
    /// By node.
    waits: BTreeMap<usize, Spans>,
}

impl KeyStreak {
    fn add_failure(&mut self, call: &Range<u64>, node: usize, error: &str) {
        // The call may have begun before the key's last success.
        let wait = call.start.max(self.period.start).min(call.end)..call.end;
        self.waits.entry(node).or_default().add(wait, &[]);
        self.period.end = self.period.end.max(call.end);
        self.failures += 1;
        count_error(&mut self.errors, error);
    }

    /// False if the failures can be chance, or can come from replicas that take no writes.
    fn is_due_to_key(&self, last_writer: Option<usize>) -> bool {
        self.failures >= KEY_FAILURES_MIN
            && self.period.end - self.period.start >= LONG_NS
            && last_writer.is_some_and(|node| self.waits.contains_key(&node))
    }

    fn silence(&self, is_open: bool) -> Silence {
        let asked = self
            .waits
            .iter()
            .map(|(node, waits)| (*node, join(waits.within(&self.period), IDLE_NS)));
        Silence {
            period: self.period.clone(),
            is_open,
            asked: asked.collect(),
            errors: self.errors.clone(),
        }
    }
}

/// The keys whose writes keep failing.
#[derive(Debug, Clone, Default)]
pub(super) struct FailingKeys {
    /// By workload and key.
    failing: HashMap<(usize, String), KeyStreak>,
    ended: Vec<(String, Silence)>,
    /// The node that was called for the latest successful write.
    last_writer: Option<usize>,
}

impl FailingKeys {
    /// `failure` has the error of a write, unless it has succeeded.
    pub(super) fn add(
        &mut self,
        call: &Range<u64>,
        key: Option<&str>,
        failure: Option<&str>,
        op: &Measurement,
    ) {
        match (key, failure) {
            (Some(key), None) if !self.failing.is_empty() => self.end_streak(op.workload, key),
            // A conditional write can fail for its own reasons.
            (Some(key), Some(error)) if op.access == Access::Write => {
                if let Some(streak) = self.streak(op.workload, key, call.end) {
                    streak.add_failure(call, op.node, error);
                }
            }
            _ => {}
        }

        if failure.is_none() {
            self.last_writer = Some(op.node);
        }
    }

    fn end_streak(&mut self, workload: usize, key: &str) {
        if let Some(streak) = self.failing.remove(&(workload, key.to_owned()))
            && streak.is_due_to_key(self.last_writer)
            && self.ended.len() < STREAKS_MAX
        {
            self.ended.push((key.to_owned(), streak.silence(false)));
        }
    }

    /// The streak of a key, which begins now unless it has one. None if too many keys are failing.
    fn streak(&mut self, workload: usize, key: &str, now_ns: u64) -> Option<&mut KeyStreak> {
        let id = (workload, key.to_owned());
        if self.failing.len() >= KEYS_MAX && !self.failing.contains_key(&id) {
            // Workloads retire their keys, so many streaks never end.
            self.failing.retain(|_, streak| {
                streak.failures >= KEY_FAILURES_MIN || now_ns <= streak.period.end + IDLE_NS
            });
            if self.failing.len() >= KEYS_MAX {
                return None;
            }
        }

        Some(self.failing.entry(id).or_insert_with(|| KeyStreak {
            period: now_ns..now_ns,
            ..KeyStreak::default()
        }))
    }

    /// The long streaks, in order of their keys.
    pub(super) fn silences(&self) -> Vec<(String, Silence)> {
        let open = self
            .failing
            .iter()
            .filter(|(_, streak)| streak.is_due_to_key(self.last_writer))
            .map(|((_, key), streak)| (key.clone(), streak.silence(true)));

        let mut all: Vec<_> = self.ended.iter().cloned().chain(open).collect();
        all.sort_by_key(|(key, silence)| (key.clone(), silence.period.start));
        all
    }
}
