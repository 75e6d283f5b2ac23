//! The queries about recovery: which nodes serve reads and writes again after the faults.
//!
//! A node is only expected to do what nodes did before. If one failed all its writes while no fault had
//! begun, the system has replicas that take none, and it is enough that some node does. A node that
//! refers its clients to the leader serves them, as long as some node answers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Timeline, Track, TrackId, Traffic};
use crate::tally::measurement::{Access, is_our_error};

/// Failures prove something once there are this many, over this long. If the harness itself is stalled,
/// all its requests time out together.
const FAILURES_MIN: u64 = 3;
const FAILING_NS_MIN: u64 = 5_000_000_000;

/// After this many writes, a read of the whole object may time out on a sound system.
const WRITES_OF_LARGE_OBJECT: u64 = 10_000;

/// Which nodes must serve, and since when. The times are [marks](Timeline::mark).
#[derive(Debug, Default, Clone)]
pub(crate) struct Expectations {
    /// The nodes that are no members at the start.
    pub(crate) spare: BTreeSet<usize>,
    pub(crate) first_fault_ns: Option<u64>,
    /// The end of the latest heal.
    pub(crate) healed_ns: Option<u64>,
    /// The nodes that need not serve after it.
    pub(crate) exempt: BTreeSet<usize>,
    /// For each node that was not ready at once, when it became so. Its earlier failures do not count.
    pub(crate) ready_ns: BTreeMap<usize, u64>,
}

impl Expectations {
    /// Begins a recovery. A fault with `from: recovery` is followed by another.
    pub(crate) fn heal(&mut self, mark_ns: u64) {
        self.first_fault_ns.get_or_insert(mark_ns);
        self.healed_ns = Some(mark_ns);
        self.exempt.clear();
        self.ready_ns.clear();
    }
}

/// Operations that have all failed since the latest heal, and are still being tried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Unserved {
    /// None if no node serves them.
    pub node: Option<usize>,
    /// The number of the group, if only its keys are affected.
    pub(crate) group: Option<usize>,
    pub workload: usize,
    pub access: Access,
    pub failures: u64,
    pub(crate) last_ns: u64,
    /// The last error, and whether it was a timeout.
    pub error: String,
    pub has_timed_out: bool,
    /// False while the failures are too few, or too old, to blame the system.
    pub is_proven: bool,
    /// True if the cause can be the client, or the size of the data.
    pub(crate) has_other_cause: bool,
}

/// What a timeline shows about the time since the latest heal.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Service<'a> {
    pub(crate) timeline: &'a Timeline,
    pub(crate) expected: &'a Expectations,
}

/// Some traffic in one group or in all, and through one node or through all.
#[derive(Debug, Clone, Copy)]
struct Scope {
    traffic: Traffic,
    group: Option<usize>,
    node: Option<usize>,
}

/// The failures of a scope since the heal.
struct Failures<'a> {
    count: u64,
    first_ns: u64,
    last_ns: u64,
    /// The track with the last one.
    latest: &'a Track,
}

impl<'a> Service<'a> {
    fn healed_ns(self) -> u64 {
        self.expected.healed_ns.unwrap_or(u64::MAX)
    }

    fn tracks(self, scope: Scope) -> impl Iterator<Item = (&'a TrackId, &'a Track)> {
        self.tracks_of_workload(scope)
            .filter(move |(id, _)| id.traffic == scope.traffic)
    }

    /// The tracks of a scope, with any kind of access.
    fn tracks_of_workload(self, scope: Scope) -> impl Iterator<Item = (&'a TrackId, &'a Track)> {
        self.timeline.tracks(scope.group).filter(move |(id, _)| {
            id.traffic.workload == scope.traffic.workload
                && scope.node.is_none_or(|node| node == id.node)
        })
    }

    /// A scope for each traffic of a group, through all nodes.
    fn scopes(self, group: Option<usize>) -> impl Iterator<Item = Scope> {
        let all = self.timeline.tracks(group).map(|(id, _)| id.traffic);
        all.collect::<BTreeSet<_>>()
            .into_iter()
            .map(move |traffic| Scope {
                traffic,
                group,
                node: None,
            })
    }

    /// Divides a scope by its nodes.
    fn by_node(self, scope: Scope) -> impl Iterator<Item = Scope> {
        let nodes: BTreeSet<usize> = self.tracks(scope).map(|(id, _)| id.node).collect();
        nodes.into_iter().map(move |node| Scope {
            node: Some(node),
            ..scope
        })
    }

    /// True if a node has answered any operation since the heal.
    pub(crate) fn has_answered(self, node: usize) -> bool {
        let mut tracks = self.timeline.tracks(None);
        tracks
            .any(|(id, track)| id.node == node && track.answered.any_began_since(self.healed_ns()))
    }

    /// True if any write has succeeded since the heal.
    pub(crate) fn has_taken_a_write(self) -> bool {
        self.timeline.last_write_ns(None) >= self.healed_ns()
    }

    /// The time from the heal until the clients of each of some nodes were served. None if those of one never were.
    pub(crate) fn time_to_serve(self, nodes: impl Iterator<Item = usize>) -> Option<Duration> {
        let healed_ns = self.expected.healed_ns?;
        let mut last_ns = healed_ns;
        for node in nodes {
            let served = self.timeline.served_clients.get(&node)?;
            last_ns = last_ns.max(served.since(healed_ns).first()?.start_ns);
        }
        Some(Duration::from_nanos(last_ns - healed_ns))
    }

    /// True if a node, or else the cluster, must serve the traffic of a scope.
    fn is_expected(self, scope: Scope) -> bool {
        let has_worked = |track: &Track| track.succeeded.any_ended_before(self.healed_ns());
        let everywhere = Scope {
            node: None,
            ..scope
        };
        if !self.tracks(everywhere).any(|(_, track)| has_worked(track)) {
            return false;
        }
        let Some(node) = scope.node else {
            return true;
        };

        // Reads can be too rare for each node to have had one.
        let is_alike =
            |id: &TrackId| id.traffic == scope.traffic || scope.traffic.access == Access::Read;
        let mut own = self.tracks_of_workload(scope);
        !self.expected.exempt.contains(&node)
            && own.any(|(id, track)| is_alike(id) && has_worked(track))
            && !self.by_node(everywhere).any(|it| self.fails_by_design(it))
    }

    /// True if a member has failed all operations of a scope before the first fault.
    fn fails_by_design(self, scope: Scope) -> bool {
        let fault_ns = self.expected.first_fault_ns.unwrap_or(u64::MAX);
        let mut was_called = false;
        for (id, track) in self.tracks(scope) {
            if self.expected.spare.contains(&id.node)
                || track.answered.any_ended_before(fault_ns)
                || track.refused.any_ended_before(fault_ns)
            {
                return false;
            }
            was_called |= track.called.any_ended_before(fault_ns);
        }
        was_called
    }

    fn failures(self, scope: Scope) -> Option<Failures<'a>> {
        let of_tracks = self.tracks(scope).filter_map(|(id, track)| {
            let ready_ns = self.expected.ready_ns.get(&id.node).copied();
            let spans = track.failures.since(ready_ns.unwrap_or(self.healed_ns()));
            Some(Failures {
                count: spans.iter().map(|span| span.count).sum(),
                first_ns: spans.first()?.start_ns,
                last_ns: spans.last()?.end_ns,
                latest: track,
            })
        });
        of_tracks.reduce(|one, other| Failures {
            count: one.count + other.count,
            first_ns: one.first_ns.min(other.first_ns),
            ..if one.last_ns > other.last_ns {
                one
            } else {
                other
            }
        })
    }

    /// The traffic that keeps failing. A client that still calls a node reports back within `window`.
    pub(crate) fn unserved(self, now_ns: u64, window: Duration) -> Vec<Unserved> {
        let failing = |scope| self.failing(scope, now_ns, window);

        // The cluster is only named if no single node is to blame, and a group only if nothing else fails.
        let mut all = Vec::new();
        for scope in self.scopes(None) {
            let of_nodes: Vec<Unserved> = self.by_node(scope).filter_map(failing).collect();
            if of_nodes.is_empty() {
                all.extend(failing(scope));
            }
            all.extend(of_nodes);
        }
        if all.is_empty() {
            let groups = self.timeline.groups();
            all.extend(
                groups
                    .flat_map(|it| self.scopes(Some(it)))
                    .filter_map(failing),
            );
        }
        all
    }

    fn failing(self, scope: Scope, now_ns: u64, window: Duration) -> Option<Unserved> {
        let healed_ns = self.healed_ns();
        let serves = |track: &Track| {
            track.answered.any_began_since(healed_ns)
                || (scope.node.is_some() && track.refused.any_began_since(healed_ns))
        };
        if self.tracks(scope).any(|(_, track)| serves(track)) {
            return None;
        }
        let failures = self.failures(scope).filter(|_| self.is_expected(scope))?;

        // Clients may have moved to the leader, or may send this kind of operation only now and then.
        let is_recent =
            |time_ns: u64| Duration::from_nanos(now_ns.saturating_sub(time_ns)) <= window;
        let is_in_use = self
            .tracks_of_workload(scope)
            .any(|(_, track)| track.called.last_end_ns.is_some_and(is_recent));
        let is_rare = failures.count >= FAILURES_MIN
            && is_in_use
            && failures.last_ns >= healed_ns.midpoint(now_ns);
        if !is_recent(failures.last_ns) && !is_rare {
            return None;
        }

        let Track {
            last_error,
            has_timed_out,
            ..
        } = failures.latest;
        let may_be_too_large =
            scope.traffic.access == Access::Read && *has_timed_out && self.has_many_writes(scope);
        Some(Unserved {
            node: scope.node,
            group: scope.group,
            workload: scope.traffic.workload,
            access: scope.traffic.access,
            failures: failures.count,
            last_ns: failures.last_ns,
            error: last_error.clone(),
            has_timed_out: *has_timed_out,
            is_proven: failures.count >= FAILURES_MIN
                && failures.last_ns - failures.first_ns >= FAILING_NS_MIN
                && is_recent(failures.last_ns),
            has_other_cause: is_our_error(last_error) || may_be_too_large,
        })
    }

    fn has_many_writes(self, scope: Scope) -> bool {
        let tracks = self.tracks_of_workload(Scope {
            node: None,
            ..scope
        });
        let writes = tracks.filter(|(id, _)| id.traffic.access == Access::Write);
        writes.map(|(_, track)| track.succeeded.count).sum::<u64>() >= WRITES_OF_LARGE_OBJECT
    }

    /// The plainest writes of each workload: conditional ones only if it has no others.
    fn plainest_writes(self) -> impl Iterator<Item = Scope> {
        let mut workloads = BTreeSet::new();
        self.scopes(None).filter(move |scope| {
            scope.traffic.access != Access::Read && workloads.insert(scope.traffic.workload)
        })
    }

    fn is_untried(self, scope: Scope) -> bool {
        let mut tracks = self.tracks(scope);
        !tracks.any(|(_, track)| track.answered.any_began_since(self.healed_ns()))
            && self.failures(scope).is_none()
            && self.is_expected(scope)
    }

    /// True if a workload has not tried any write since the heal.
    pub(crate) fn awaits_any_write(self) -> bool {
        self.plainest_writes().any(|scope| self.is_untried(scope))
    }

    /// True if a node has had no write since the heal, although it had one within `window` before.
    pub(crate) fn awaits_write_on_a_node(self, window: Duration) -> bool {
        let is_recent =
            |end_ns: u64| Duration::from_nanos(self.healed_ns().saturating_sub(end_ns)) <= window;
        let was_written_to = |scope| {
            self.tracks(scope)
                .any(|(_, track)| track.called.last_end_ns.is_some_and(is_recent))
        };
        self.plainest_writes()
            .flat_map(|scope| self.by_node(scope))
            .any(|scope| self.is_untried(scope) && was_written_to(scope))
    }
}
