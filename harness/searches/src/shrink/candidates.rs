//! The plans that may fail like a run, and are smaller or more likely to.

use std::ops::Range;
use std::time::Duration;

use ordeal_launch::launcher::changed;
use ordeal_playbook::{Cast, Cue, FaultEntry, Playbook};
use ordeal_review::report::many;
use ordeal_runner::Plan;
use ordeal_store::RunFolder;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{FaultRecord, Results};
use ordeal_yaml::units::{Count, Span};

/// A shortened run continues for this long after the first symptom. Its faults begin no earlier than this.
const MARGIN: Duration = Duration::from_secs(1);

/// How often the faults of a rare failure are repeated in one run.
const REPETITIONS: u32 = 5;

/// The time between two repetitions of faults with `at`.
const CALM: Duration = Duration::from_secs(3);

/// A run that failed. The `entry` of each of its turns refers to `plan`.
#[derive(Debug, Clone)]
pub(super) struct Failing {
    pub(super) folder: RunFolder,
    pub(super) plan: Plan,
    pub(super) results: Results,
    pub(super) failure: Failure,
}

pub(super) struct Candidate {
    /// `without fault 2`
    pub(super) what: String,
    pub(super) plan: Plan,
}

impl Failing {
    fn candidate(
        &self,
        what: impl Into<String>,
        change: impl FnOnce(&mut Playbook),
    ) -> Option<Candidate> {
        let plan = changed(&self.plan, |playbook| {
            change(playbook);
            round_times(playbook);
        })?;
        let same = changed(&self.plan, round_times)?;
        (plan.loaded.source.text != same.loaded.source.text).then(|| Candidate {
            what: what.into(),
            plan,
        })
    }

    /// The time to allow a fault with `at` for its event: twice the longest wait in this run.
    fn event_wait(&self) -> Duration {
        let turns = self.results.faults.iter().flat_map(|it| &it.settled);
        let waits = turns.filter_map(|it| it.at_ns.checked_sub(it.due_ns?));
        2 * Duration::from_nanos(waits.max().unwrap_or(0))
    }

    /// Keeps the last acts before the first symptom, and the time from just before them until just after it.
    fn keep_end(&self, playbook: &mut Playbook, acts: usize) {
        let symptom = self
            .failure
            .proven_after(&self.results)
            .unwrap_or(Duration::MAX);
        let struck = struck_until(&self.results.faults, symptom);
        playbook.faults.keep(|at| struck.contains(&at));
        let cues: Vec<Cue> = playbook
            .faults
            .iter()
            .map(|it| it.when.from.unwrap_or(Cue::Recovery))
            .collect();
        let kept = last_acts(&cues, cues.len().saturating_sub(1), acts).unwrap_or_default();
        playbook.faults.keep(|at| kept.contains(&at));

        let Playbook { time, faults, .. } = playbook;
        if faults.is_empty() {
            time.during.0 += std::mem::take(&mut time.before.0);
        }
        let enough = symptom.saturating_add(MARGIN).saturating_sub(time.before.0);
        if enough < (time.during.0 + time.after.0).saturating_sub(MARGIN) {
            time.after = Span(
                enough
                    .saturating_sub(time.during.0)
                    .max(time.after.0.min(MARGIN)),
            );
            time.during = Span(enough.min(time.during.0));
        }
        if let Some(span) = timed_span(faults, self.event_wait()).filter(|_| acts < usize::MAX) {
            let idle = span.start.saturating_sub(MARGIN);
            time.during.0 = time.during.0.min(span.end + MARGIN).saturating_sub(idle);
            for at in faults
                .iter_mut()
                .filter(|it| it.when.from.is_none())
                .flat_map(|it| &mut it.when.at)
            {
                at.0 = at.0.saturating_sub(idle);
            }
        }
    }

    /// Only the faults that struck the nodes that have failed, before they did. They name their nodes, because
    /// without the other faults, another node would be the leader.
    pub(super) fn on_failed_nodes(&self) -> Option<Candidate> {
        let (nodes, mut turns) = (
            self.failure.nodes(&self.results),
            self.results.faults.clone(),
        );
        turns.retain(|it| it.targets.iter().any(|node| nodes.contains(node)));
        let symptom = self.failure.proven_after(&self.results);
        let struck = struck_until(&turns, symptom.unwrap_or(Duration::MAX));
        let what = format!("with only the faults on {}", nodes.join(", "));
        let candidate = self.candidate(what, |playbook| {
            for (at, entry) in playbook.faults.iter_mut().enumerate() {
                let turn = turns.iter().find(|turn| turn.entry == Some(at));
                if let Some(settled) = turn.and_then(|turn| turn.settled.as_ref()) {
                    let named = FaultEntry {
                        fault: settled.fault.clone(),
                        ..entry.clone()
                    };
                    // Its trigger must stay on the same node as the fault.
                    if !entry.fault.targets_there() && !Cast::is_needed_by(&named) {
                        *entry = named;
                    }
                }
            }
            playbook.faults.keep(|at| struck.contains(&at));
        });
        candidate.filter(|_| (1..self.plan.loaded.playbook.faults.len()).contains(&struck.len()))
    }

    /// Faults that strike at once, not at an event. None if one of them needs the event to find its target.
    pub(super) fn without_triggers(&self) -> Option<Candidate> {
        self.candidate("without triggers", |playbook| {
            let whens = playbook.faults.iter_mut().map(|it| &mut it.when);
            for when in whens.filter(|it| it.event().is_some() && it.until.is_none()) {
                (when.after, when.watch, when.within) = (None, None, None);
            }
        })
    }

    /// The run without all that came after the first symptom, and with less and less left out before it.
    pub(super) fn ends(&self) -> Vec<Candidate> {
        distinct([1, 2, 4, 8, usize::MAX].into_iter().filter_map(|acts| {
            let candidate = self.candidate("", |it| self.keep_end(it, acts))?;
            let what = match candidate.plan.loaded.playbook.faults.len() {
                0 => "up to the first symptom".into(),
                count => format!(
                    "with only {} before the first symptom",
                    many(count, "fault")
                ),
            };
            Some(Candidate { what, ..candidate })
        }))
    }

    /// The last acts, again and again. The clients read everything back after each crash, before a write can repair it.
    pub(super) fn likelier(&self, acts: &[usize]) -> Vec<Candidate> {
        let what = if self.plan.loaded.playbook.faults.is_empty() {
            "in a longer run"
        } else {
            "with its last faults repeated"
        };
        distinct(acts.iter().filter_map(|acts| {
            self.candidate(what, |playbook| {
                if *acts < usize::MAX {
                    self.keep_end(playbook, *acts);
                }
                repeat(playbook, !self.failure.is_outage(), self.event_wait());
            })
        }))
    }

    pub(super) fn without(&self, gap: Range<usize>) -> Option<Candidate> {
        let what = match gap.len() {
            1 => format!("without fault {}", gap.end),
            _ => format!("without faults {} to {}", gap.start + 1, gap.end),
        };
        self.candidate(what, move |it| it.faults.keep(|at| !gap.contains(&at)))
    }

    /// The workload that has failed alone, or else the first.
    pub(super) fn lighter(&self) -> Vec<Candidate> {
        let loads = &self.plan.loaded.playbook.workloads;
        // The properties of the workloads come first.
        let own = self
            .results
            .properties
            .iter()
            .position(|it| self.failure.is_of(it));
        let load = own.and_then(|at| loads.get(at)).or(loads.first());
        Vec::from_iter(self.candidate("with one workload", |it| {
            it.workloads = Vec::from_iter(load.cloned());
        }))
    }

    pub(super) fn halved(&self) -> Vec<Candidate> {
        let Playbook {
            nodes, workloads, ..
        } = &self.plan.loaded.playbook;
        let half = |count: Count| Count::of((count.on(*nodes) / 2).max(1));
        let ops = self.results.figures.ops / workloads.len().max(1) as u64;
        // A lighter load that needs much longer to fail is no gain.
        let symptom = self.failure.proven_after(&self.results);
        let limit = symptom.map_or(Duration::MAX, |it| (it + MARGIN) * REPETITIONS);
        let lighter = |what, change: &dyn Fn(&mut Playbook)| {
            let candidate = self.candidate(what, change)?;
            let plan = changed(&candidate.plan, |playbook| {
                let time = &mut playbook.time;
                time.during.0 = limit.min(time.during.0 + std::mem::take(&mut time.before.0));
                round_times(playbook);
            })?;
            Some(Candidate { plan, ..candidate })
        };
        let clients = lighter("with half of the clients", &|playbook| {
            for load in playbook
                .workloads
                .iter_mut()
                .filter(|it| it.clients.on(*nodes) >= 4)
            {
                (load.clients, load.readers) = (half(load.clients), load.readers.map(half));
            }
        });
        let keys = lighter("with half of the keys", &|playbook| {
            for load in &mut playbook.workloads {
                load.keys = Some(load.keys.unwrap_or(load.kind.keys()) / 2)
                    .filter(|it| *it > 0)
                    .or(load.keys);
            }
        });
        let operations = lighter("with half of the operations", &|playbook| {
            for load in playbook.workloads.iter_mut().filter(|_| ops >= 20) {
                load.operations = Some(load.operations.unwrap_or(ops).min(ops) / 2);
            }
        });
        [clients, keys, operations]
            .into_iter()
            .flatten()
            .filter(|it| {
                it.plan
                    .loaded
                    .playbook
                    .workloads
                    .iter()
                    .all(|it| it.operations != Some(0))
            })
            .collect()
    }
}

fn distinct(candidates: impl Iterator<Item = Candidate>) -> Vec<Candidate> {
    let mut all: Vec<Candidate> = candidates.collect();
    all.dedup_by_key(|it| it.plan.loaded.source.text.clone());
    all
}

/// From the start of the first fault with `at` to the end of the last.
fn timed_span(faults: &[FaultEntry], event_wait: Duration) -> Option<Range<Duration>> {
    let timed = faults
        .iter()
        .map(|it| &it.when)
        .filter(|it| it.from.is_none());
    let turns = timed.flat_map(|when| {
        let wait = when.event().map_or(Duration::ZERO, |_| event_wait);
        let length = wait + when.lasts.unwrap_or_default().mean.0;
        when.at.iter().map(move |at| at.0..at.0 + length)
    });
    turns.reduce(|all, it| all.start.min(it.start)..all.end.max(it.end))
}

fn repeat(playbook: &mut Playbook, reads_back: bool, event_wait: Duration) {
    let period =
        timed_span(&playbook.faults, event_wait).map(|it| it.end.saturating_sub(it.start) + CALM);
    let is_repeated = playbook.faults.iter().any(|it| it.when.at.len() > 1);
    if playbook.faults.is_empty() {
        playbook.time.during.0 *= REPETITIONS;
    } else if let Some(period) = period.filter(|_| !is_repeated) {
        playbook.time.during.0 += period * (REPETITIONS - 1);
    }
    for FaultEntry { fault, when, .. } in playbook.faults.iter_mut() {
        match (when.from, period, &when.at[..]) {
            (None, Some(period), &[first]) => {
                when.at = (0..REPETITIONS)
                    .map(|it| Span(first.0 + period * it))
                    .collect();
            }
            (Some(Cue::Recovery), ..) => {
                when.times = Some(when.times.unwrap_or_default() + REPETITIONS);
            }
            _ => {}
        }
        let is_crash = FaultRecord::outage_of(fault.kind()) == Some(ordeal_nemesis::Outage::Down);
        // Paused clients would never meet a condition such as `writes`.
        when.read_back |= reads_back
            && is_crash
            && when.from.is_some()
            && when.until.is_none()
            && when.from != Some(Cue::Previous)
            && playbook.client_hosts.is_empty();
    }
}

/// A run records nanoseconds. Rounding up keeps the order, and each fault within `during`.
fn round_times(playbook: &mut Playbook) {
    let faults = playbook.faults.iter_mut().map(|it| &mut it.when);
    let spans = faults.flat_map(|it| {
        it.at
            .iter_mut()
            .chain(it.lasts.as_mut().map(|it| &mut it.mean))
    });
    for span in spans.chain([&mut playbook.time.during, &mut playbook.time.after]) {
        span.0 = Duration::from_millis(span.0.as_micros().div_ceil(10_000) as u64 * 10);
    }
}

/// The entries that may have had an effect by a time.
fn struck_until(records: &[FaultRecord], time: Duration) -> Vec<usize> {
    let struck = records.iter().filter(|it| it.may_have_acted());
    let earlier = struck.filter(|it| Duration::from_nanos(it.start_ns) <= time);
    earlier.filter_map(|it| it.entry).collect()
}

/// The entries of the last acts up to an entry. An act is a fault, and those that follow from it.
fn last_acts(cues: &[Cue], last: usize, acts: usize) -> Option<Range<usize>> {
    let starts = cues.get(..=last)?.iter().enumerate().rev();
    let (first, _) = starts.filter(|it| !it.1.follows()).take(acts).last()?;
    Some(first..last + 1)
}

#[cfg(test)]
mod tests {
    use super::Cue::{Previous, Recovery, Start};
    use super::*;
    use ordeal_store::verdict::{INVARIANTS, Property, Settled, TurnOutcome, Violation};
    use serde_json::{Value, json};

    /// A run in which n3 fails after 4.5 s. Each entry has one turn, a second after the one before, on the given node.
    fn failing(entries: &[(&str, &str)]) -> Failing {
        let faults: Vec<String> = entries
            .iter()
            .map(|it| format!("{{{}, from: recovery}}", it.0))
            .collect();
        let store = tempfile::tempdir().unwrap();
        let file = store.path().join("test.yaml");
        let head = "name: a\nsystem: raft-node\nnodes: 3\nworkloads: [{kind: register}]";
        std::fs::write(&file, format!("{head}\nfaults: [{}]", faults.join(", "))).unwrap();
        let plan = Plan::read(&file, &[].into(), Some(1)).unwrap();
        let violation = Violation {
            name: "vote-lost",
            nodes: vec!["n3".into()],
            time_ns: 4_500_000_000,
            ..Violation::default()
        };
        let mut results = Results::unfinished(false)
            .with_properties(vec![Property::observed(INVARIANTS, &[violation])]);
        for (at, (_, node)) in entries.iter().enumerate() {
            let fault = format!("{}: {node}", plan.loaded.playbook.faults[at].fault.kind());
            let mut turn = FaultRecord::example(
                &fault,
                &[node],
                at as u64..at as u64 + 1,
                TurnOutcome::Effective,
            );
            turn.entry = Some(at);
            turn.settled = turn.planned.clone().map(|fault| Settled {
                fault,
                at_ns: 0,
                lasts_ns: 0,
                due_ns: None,
                watched: None,
            });
            results.faults.push(turn);
        }
        Failing {
            folder: RunFolder::create(store.path(), "a").unwrap(),
            failure: Failure::of(&results).unwrap(),
            plan,
            results,
        }
    }

    fn faults(candidate: Option<Candidate>) -> Value {
        json!(candidate.map(|it| it.plan.loaded.playbook.faults))
    }

    #[test]
    fn the_faults_on_the_failed_node_are_tried_alone_and_on_that_node() {
        let entries = [
            ("kill: the-leader", "n1"),
            ("kill: the-follower", "n3"),
            ("stop: the-leader", "n2"),
            ("stop: the-follower", "n1"),
            ("stop: the-leader", "n3"),
            ("pause: n3", "n3"),
        ];
        assert_eq!(
            faults(failing(&entries).on_failed_nodes()),
            json!([{"kill": ["n3"], "from": "recovery"}, {"stop": ["n3"], "from": "recovery"}])
        );
        for none_or_all in [&entries[..1], &entries[1..2]] {
            assert!(failing(none_or_all).on_failed_nodes().is_none());
        }
    }

    #[test]
    fn a_fault_is_tried_without_its_trigger_unless_that_chooses_its_node() {
        let untriggered = |entry| faults(failing(&[(entry, "n3")]).without_triggers());
        assert_eq!(
            untriggered("kill: n3, after: {log: elected}, within: 3s"),
            json!([{"kill": ["n3"], "from": "recovery"}])
        );
        assert_eq!(
            untriggered("kill: there, after: {log: elected}"),
            Value::Null
        );
        assert_eq!(untriggered("kill: n3"), Value::Null);
    }

    #[test]
    fn the_last_acts_begin_at_a_fault_that_follows_no_other() {
        let cues = [
            Start, Recovery, Previous, Recovery, Previous, Previous, Recovery,
        ];
        let kept = [1, 2, usize::MAX].map(|acts| last_acts(&cues, 4, acts).unwrap());
        assert_eq!(kept, [3..5, 1..5, 0..5]);
        assert_eq!(last_acts(&cues, 7, 1), None);
    }

    #[test]
    fn a_rare_failure_gets_its_faults_again_and_is_read_back_after_each_crash() {
        let text = "{name: a, system: etcd, time: {during: 4s}, faults: [{pause: n1, at: 1s, for: 1s}, {kill: n2, from: recovery}]}";
        let mut playbook: Playbook = ordeal_yaml::parse(text).unwrap();
        repeat(&mut playbook, true, Duration::ZERO);
        let [timed, cued] = [0, 1].map(|at| &playbook.faults[at].when);
        assert_eq!(timed.at, [1, 5, 9, 13, 17].map(Span::seconds));
        assert_eq!(
            (cued.times, cued.read_back, playbook.time.during),
            (Some(5), true, Span::seconds(20))
        );
    }

    #[test]
    fn faults_that_were_skipped_or_came_after_the_proof_are_idle() {
        use ordeal_store::verdict::TurnOutcome::{Effective, Skipped, Uncertain};
        let turns = [
            (4, 9, Effective),
            (0, 1, Effective),
            (1, 0, Skipped),
            (2, 0, Skipped),
            (3, 2, Uncertain),
        ];
        let records = turns.map(|(entry, start_ns, outcome)| {
            let mut record = FaultRecord::new(0, "kill", start_ns);
            record.entry = Some(entry);
            record.set_outcome(outcome);
            record
        });
        assert_eq!(struck_until(&records, Duration::from_nanos(5)), [0, 3]);
    }
}
