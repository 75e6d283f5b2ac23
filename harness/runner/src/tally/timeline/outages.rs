//! The queries about times without answers.
//!
//! An *outage* is a time in which clients kept waiting, and no operation succeeded. The reads and the writes of each workload
//! and of each group have their own, so that operations which always succeed hide nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use ordeal_store::verdict::{OperationKind, OutageRecord};

use super::spans::{RESOLUTION_NS, hull, join};
use super::{IDLE_NS, Silence, Timeline, Track, TrackId};
use crate::tally::measurement::Access;

const ALL_TIME: Range<u64> = 0..u64::MAX;

impl TrackId {
    fn kind(&self) -> OperationKind {
        match self.traffic.access {
            Access::Read => OperationKind::Reads,
            Access::Write | Access::Conditional => OperationKind::Writes,
        }
    }
}

/// A time between two successes in which clients have waited.
struct Interruption {
    /// From the first wait until the next success, or else until the end of the last wait.
    period: Range<u64>,
    /// The parts of it in which they kept waiting.
    outages: Vec<Range<u64>>,
    is_open: bool,
}

/// The interruptions of some tracks together, in order of time.
fn interruptions(tracks: &[&Track]) -> Vec<Interruption> {
    let successes = join(
        tracks.iter().flat_map(|it| it.successes.within(&ALL_TIME)),
        0,
    );
    let waits = join(tracks.iter().flat_map(|it| it.waits.within(&ALL_TIME)), 0);
    let starts = std::iter::once(0).chain(successes.iter().map(|it| it.end));
    let ends = successes.iter().map(|it| Some(it.start)).chain([None]);

    let mut found = Vec::new();
    for (start_ns, success_ns) in starts.zip(ends) {
        let end_ns = success_ns.unwrap_or(u64::MAX);
        let first = waits.partition_point(|wait| wait.end <= start_ns);
        let between = waits[first..]
            .iter()
            .take_while(|wait| wait.start < end_ns)
            .map(|wait| wait.start.max(start_ns)..wait.end.min(end_ns));

        // The success ends the last outage, unless the clients had given up long before.
        let mut outages = join(between.chain(success_ns.map(|it| it..it)), IDLE_NS);
        let period = hull(outages.iter().cloned());
        outages.retain(|outage| outage.end - outage.start >= RESOLUTION_NS);
        if let Some(period) = period.filter(|it| it.end - it.start >= RESOLUTION_NS) {
            found.push(Interruption {
                period,
                outages,
                is_open: success_ns.is_none(),
            });
        }
    }
    found
}

impl Timeline {
    fn writes(&self, group: Option<usize>) -> impl Iterator<Item = &Track> {
        let all = self.tracks(group);
        all.filter(|(id, _)| id.kind() == OperationKind::Writes)
            .map(|(_, track)| track)
    }

    /// The outages of each workload, in the whole cluster and in each group.
    pub(crate) fn outages(&self) -> Vec<OutageRecord> {
        let mut found = Vec::new();
        for group in std::iter::once(None).chain(self.groups().map(Some)) {
            let mut alike: BTreeMap<_, Vec<&Track>> = BTreeMap::new();
            for (id, track) in self.tracks(group) {
                let tracks = alike.entry((id.traffic.workload, id.kind())).or_default();
                tracks.push(track);
            }

            for ((_, kind), tracks) in alike {
                for interruption in interruptions(&tracks) {
                    // Clients stop asking a group when its keys are retired.
                    let lasts =
                        interruption.is_open && self.last_ns <= interruption.period.end + IDLE_NS;
                    found.extend(interruption.outages.iter().map(|outage| OutageRecord {
                        kind,
                        from_ns: outage.start,
                        until_ns: outage.end,
                        has_ended: !(lasts && outage.end == interruption.period.end),
                    }));
                }
            }
        }
        found
    }

    /// The times between the first operation and the last in which no client asked anything, if they are longer than `pause_ns`.
    pub(crate) fn unasked(&self, pause_ns: u64) -> Vec<Range<u64>> {
        let activity = self.tracks(None).flat_map(|(_, it)| it.activity(&ALL_TIME));
        let active = join(activity, pause_ns);
        active
            .windows(2)
            .map(|two| two[0].end..two[1].start)
            .collect()
    }

    /// The times longer than `length_ns` in which one group, or else the whole cluster, took no write of any workload.
    pub(crate) fn silences(&self, group: Option<usize>, length_ns: u64) -> Vec<Silence> {
        let all = interruptions(&self.writes(group).collect::<Vec<_>>()).into_iter();
        let long = all.filter(|it| it.period.end - it.period.start > length_ns);
        long.map(
            |Interruption {
                 period, is_open, ..
             }| {
                let success_ns = (!is_open).then_some(period.end);
                let errors = self.write_errors.get(&group);
                Silence {
                    asked: self.asked(group, &period),
                    errors: errors.map(|it| it.until(success_ns)).unwrap_or_default(),
                    period,
                    is_open,
                }
            },
        )
        .collect()
    }

    /// The long times in which the writes of single keys kept failing, in order of the keys.
    pub(crate) fn silences_of_keys(&self) -> Vec<(String, Silence)> {
        self.keys.silences()
    }

    /// For each node, the parts of a silence in which clients kept waiting for its writes.
    fn asked(
        &self,
        group: Option<usize>,
        silence: &Range<u64>,
    ) -> BTreeMap<usize, Vec<Range<u64>>> {
        let nodes: BTreeSet<usize> = self.tracks(group).map(|(id, _)| id.node).collect();
        let each = nodes.into_iter().map(|node| {
            let mut own = NodeTracks::default();
            for (id, track) in self.tracks(group).filter(|(id, _)| id.node == node) {
                match id.kind() {
                    OperationKind::Reads => own.reads.push(track),
                    OperationKind::Writes => own.writes.push(track),
                }
            }
            (node, own.asked(silence))
        });
        each.filter(|(_, periods)| !periods.is_empty()).collect()
    }

    /// The time of the last successful write of one group, or else of the cluster.
    pub(crate) fn last_write_ns(&self, group: Option<usize>) -> u64 {
        let each = self.writes(group).filter_map(|it| it.successes.last_ns());
        each.max().unwrap_or(0)
    }

    /// The time since that write in which clients have waited for another.
    pub(crate) fn current_silence(&self, group: Option<usize>) -> Option<Range<u64>> {
        let since = self.last_write_ns(group) + 1..u64::MAX;
        hull(self.writes(group).flat_map(|it| it.waits.within(&since)))
    }

    /// The time of the last successful write, or an earlier one since which those of some group keep failing.
    pub(crate) fn last_progress_ns(&self) -> u64 {
        self.groups()
            .filter_map(|group| self.current_silence(Some(group)))
            .filter(|silence| self.last_ns <= silence.end + IDLE_NS)
            .map(|silence| silence.start)
            .fold(self.last_write_ns(None), u64::min)
    }
}

#[derive(Default)]
struct NodeTracks<'a> {
    reads: Vec<&'a Track>,
    writes: Vec<&'a Track>,
}

impl NodeTracks<'_> {
    /// A node is asked from one failed write to the next, as long as its clients stay with it.
    fn asked(&self, silence: &Range<u64>) -> Vec<Range<u64>> {
        let all = self.reads.iter().chain(&self.writes);
        let visits = join(all.flat_map(|it| it.activity(silence)), IDLE_NS);
        let parts = visits
            .iter()
            .flat_map(|visit| self.between_neutral_answers(visit));
        let periods = parts.filter_map(|part| {
            let waits = self.writes.iter().flat_map(|it| it.waits.within(&part));
            let waited = hull(waits.filter(|wait| !wait.is_empty()))?;
            Some(self.with_failed_reads(waited, &part))
        });
        periods.collect()
    }

    /// A node that declines a write may have committed its answer. So such answers divide the time in which it fails.
    fn between_neutral_answers(&self, period: &Range<u64>) -> Vec<Range<u64>> {
        let answers = join(
            self.writes.iter().flat_map(|it| it.neutral.within(period)),
            0,
        );
        let starts = std::iter::once(period.start).chain(answers.iter().map(|it| it.end));
        let ends = answers.iter().map(|it| it.start).chain([period.end]);
        starts.zip(ends).map(|(start, end)| start..end).collect()
    }

    /// A client that waits for a read cannot write. So the reads that fail right before and after the writes belong to them.
    fn with_failed_reads(&self, writes: Range<u64>, limits: &Range<u64>) -> Range<u64> {
        let before = limits.start..writes.start;
        let after = writes.end..limits.end;
        let served = |period| {
            self.reads
                .iter()
                .flat_map(move |it| it.successes.within(period))
        };
        let from_ns = served(&before)
            .map(|it| it.end)
            .max()
            .unwrap_or(limits.start);
        let until_ns = served(&after)
            .map(|it| it.start)
            .min()
            .unwrap_or(limits.end);

        let reach = from_ns..until_ns;
        let reads = self.reads.iter().flat_map(|it| it.waits.within(&reach));
        reads.fold(writes, |all, read| {
            all.start.min(read.start)..all.end.max(read.end)
        })
    }
}
