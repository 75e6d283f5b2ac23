//! The timeline of service: when each node was asked, and when it answered.
//!
//! This is a run's only account of whether the system serves. It has a *track* for each group, workload, kind of access and
//! node, and each completed operation is added to it once. All else is a query that changes nothing:
//!
//! - [`outages`] finds the times without answers, for the figures of a run and for its stalls;
//! - [`unserved`] finds what still fails after the faults, for the recovery and for the rebuilt states of a sweep.
//!
//! A track keeps [`spans`] of time, and not operations. Its size depends on the number of its pauses, and the short ones are
//! forgotten when there are many.

mod outages;
mod spans;
mod streaks;
#[cfg(test)]
pub(crate) mod tests;
mod unserved;

use std::collections::BTreeMap;
use std::ops::Range;

use ordeal_system::Outcome;

use super::measurement::{Access, Measurement, is_our_error};
use spans::{RESOLUTION_NS, Spans, join};
use streaks::{FailingKeys, WriteErrors};
pub(crate) use unserved::{Expectations, Service, Unserved};

/// After a pause of this length between their operations, clients have stopped asking.
const IDLE_NS: u64 = 5_000_000_000;

/// Times are nanoseconds since the start of the run. Nodes are given by their indexes, and groups by their numbers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Timeline {
    /// By group. None has the operations whose group is not known.
    tracks: BTreeMap<Option<usize>, BTreeMap<TrackId, Track>>,
    /// For each node, when its own clients were served, wherever they had moved.
    served_clients: BTreeMap<usize, Spans>,
    /// By group. None stands for the whole cluster.
    write_errors: BTreeMap<Option<usize>, WriteErrors>,
    keys: FailingKeys,
    /// The times since which queries must count exactly.
    marks: Vec<u64>,
    /// The end of the latest operation.
    last_ns: u64,
}

/// The operations of one workload with one kind of access.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Traffic {
    workload: usize,
    access: Access,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TrackId {
    traffic: Traffic,
    node: usize,
}

/// Some traffic of one node.
#[derive(Debug, Clone, Default)]
struct Track {
    /// The ends of the operations that succeeded here, whichever node the client had called.
    successes: Spans,
    /// The ends of those that were sent here and failed, or that the node refused.
    failures: Spans,
    /// The ends of those that show neither that the system works, nor that it does not: their condition did not hold, or
    /// the client has failed.
    neutral: Spans,
    /// The whole time of the operations that the system failed, or answered slowly.
    waits: Spans,
    /// The operations that were sent here: all, those that succeeded, those that succeeded or were rightly declined, and
    /// those that the node refused because it is not the leader.
    called: Calls,
    succeeded: Calls,
    answered: Calls,
    refused: Calls,
    last_error: String,
    has_timed_out: bool,
}

/// The bounds of some operations.
#[derive(Debug, Clone, Default)]
struct Calls {
    count: u64,
    first_end_ns: Option<u64>,
    last_end_ns: Option<u64>,
    last_start_ns: Option<u64>,
}

impl Calls {
    fn add(&mut self, call: &Range<u64>) {
        self.count += 1;
        self.first_end_ns = Some(self.first_end_ns.map_or(call.end, |it| it.min(call.end)));
        self.last_end_ns = self.last_end_ns.max(Some(call.end));
        self.last_start_ns = self.last_start_ns.max(Some(call.start));
    }

    fn any_ended_before(&self, time_ns: u64) -> bool {
        self.first_end_ns.is_some_and(|end_ns| end_ns < time_ns)
    }

    fn any_began_since(&self, time_ns: u64) -> bool {
        self.last_start_ns >= Some(time_ns)
    }
}

/// A time between two successful writes in which clients waited for one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Silence {
    pub(crate) period: Range<u64>,
    /// True if no success has ended it.
    pub(crate) is_open: bool,
    /// For each node, the periods in which clients kept waiting for it.
    pub(crate) asked: BTreeMap<usize, Vec<Range<u64>>>,
    /// The errors of the writes, each with its count.
    pub(crate) errors: BTreeMap<String, u64>,
}

impl Silence {
    pub(crate) fn length_ns(&self) -> u64 {
        self.period.end - self.period.start
    }

    /// The same silence if asking any node had been asking all, and pauses of up to `pause_ns` did not count.
    pub(crate) fn as_if_all_were_asked(&self, node_count: usize, pause_ns: u64) -> Silence {
        let periods = join(self.asked.values().flatten().cloned(), pause_ns);
        Silence {
            asked: (0..node_count)
                .map(|node| (node, periods.clone()))
                .collect(),
            ..self.clone()
        }
    }
}

impl Timeline {
    /// Adds an operation that has ended at `time_ns`. Clients take their times before they report, so operations can arrive
    /// out of order.
    pub(super) fn add(
        &mut self,
        time_ns: u64,
        key: Option<&str>,
        error: Option<&str>,
        op: &Measurement,
    ) {
        let call = op.invoked_ns.min(time_ns)..time_ns;
        let error = error.unwrap_or("unknown error");
        let is_ok = op.outcome == Outcome::Ok;
        let is_neutral = !is_ok && (op.is_unmet || is_our_error(error));
        self.last_ns = self.last_ns.max(time_ns);
        self.add_for_clients(time_ns, op);

        let traffic = Traffic {
            workload: op.workload,
            access: op.access,
        };
        let track_of = |node| TrackId { traffic, node };
        let tracks = self.tracks.entry(op.group).or_default();
        let called = tracks.entry(track_of(op.node)).or_default();
        called.add_call(&call, op, error, is_neutral, &self.marks);
        if is_ok {
            // If the node is unknown, all that is certain is that the clients of the called one were served.
            let answering = tracks
                .entry(track_of(op.answered_by.unwrap_or(op.node)))
                .or_default();
            answering.successes.add(time_ns..time_ns, &self.marks);
        }

        // Spans do not tell errors and keys apart. Only those of writes that keep failing are of interest.
        if is_neutral || op.access == Access::Read {
            return;
        }
        let failure = (!is_ok).then_some(error);
        for group in std::iter::once(None).chain(op.group.map(Some)) {
            let errors = self.write_errors.entry(group).or_default();
            errors.add(time_ns, failure);
        }
        self.keys.add(&call, key, failure, op);
    }

    /// Notes only that the clients of a node were served. This is all that a final read adds.
    pub(super) fn add_for_clients(&mut self, time_ns: u64, op: &Measurement) {
        if op.outcome == Outcome::Ok || op.refused {
            let served = self.served_clients.entry(op.home).or_default();
            served.add(time_ns..time_ns, &self.marks);
        }
    }

    /// Returns a time that is later than all operations so far, and at least `time_ns`. Queries are exact from that time on.
    pub(super) fn mark(&mut self, time_ns: u64) -> u64 {
        let latest_mark_ns = self.marks.last().copied().unwrap_or(0);
        let mark_ns = time_ns.max(self.last_ns + 1).max(latest_mark_ns);
        self.marks.push(mark_ns);
        mark_ns
    }

    /// The groups that have had an operation.
    pub(crate) fn groups(&self) -> impl Iterator<Item = usize> {
        self.tracks.keys().flatten().copied()
    }

    /// The tracks of one group, or else of the whole cluster.
    fn tracks(&self, group: Option<usize>) -> impl Iterator<Item = (&TrackId, &Track)> + Clone {
        let groups = match group {
            Some(_) => self.tracks.range(group..=group),
            None => self.tracks.range(..),
        };
        groups.flat_map(|(_, tracks)| tracks)
    }

    /// True if an operation that was sent to a node has succeeded.
    pub(super) fn has_served(&self, node: usize) -> bool {
        self.tracks(None)
            .any(|(id, track)| id.node == node && track.succeeded.count > 0)
    }
}

impl Track {
    fn add_call(
        &mut self,
        call: &Range<u64>,
        op: &Measurement,
        error: &str,
        is_neutral: bool,
        marks: &[u64],
    ) {
        let is_ok = op.outcome == Outcome::Ok;
        let end = call.end..call.end;

        self.called.add(call);
        if is_ok {
            self.succeeded.add(call);
        }
        if op.is_refusal {
            self.refused.add(call);
        }

        if op.is_answered() {
            self.answered.add(call);
        } else {
            self.failures.add(end.clone(), marks);
            error.clone_into(&mut self.last_error);
            self.has_timed_out = op.has_timed_out(call.end);
        }

        if is_neutral {
            self.neutral.add(end, marks);
        } else if !is_ok || call.end - call.start >= RESOLUTION_NS {
            self.waits.add(call.clone(), marks);
        }
    }

    /// The parts of a period in which the node had operations of this traffic.
    fn activity(&self, period: &Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let ends = self
            .successes
            .within(period)
            .chain(self.neutral.within(period));
        ends.chain(self.waits.within(period))
    }
}
