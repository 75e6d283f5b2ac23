//! A recorded run: the calls of all nodes and the clients' operations, in one order.
//!
//! The nodes of a lab share a clock, so the calls before any moment are a state that the cluster was in.

use std::collections::HashMap;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result};
use ordeal_agent::crash::{self, Change, Cut, Effect, Recording, State};
use ordeal_agent::{Call, Pattern, Source};
use ordeal_checker::history::{Op, Process, Type, segments};
use ordeal_playbook::CallEvent;
use ordeal_runner::rebuilt::Crash;
use ordeal_runner::{Plan, calls};
use ordeal_store::RunFolder;
use ordeal_store::record::{Part, RunRecord};
use ordeal_store::verdict::{FaultRecord, Results};
use ordeal_system::generator::Invocation;

/// How far back to look for a rare call, from which a frequent one can be counted.
const ANCHOR_DISTANCE_MAX: usize = 12;

#[derive(Default)]
pub(super) struct Timeline {
    pub(super) nodes: Vec<String>,
    pub(super) recordings: Vec<Recording>,
    /// The calls before the final reads.
    pub(super) steps: Vec<Step>,
    /// The lines of the clients.
    pub(super) lines: Vec<Op>,
    /// The operations that have changed something, in the order of their answers.
    pub(super) writes: Vec<Write>,
    /// Why states cannot be rebuilt from the recordings.
    pub(super) flaw: Option<String>,
    parts: Vec<Part>,
    faults: Vec<FaultRecord>,
    /// The beginning of the history on the clock of each node, since 1970.
    began_ns: Vec<i64>,
}

/// One call.
pub(super) struct Step {
    pub(super) node: usize,
    /// Its index in the node's recording.
    pub(super) change: usize,
    /// In the history. It is negative in the first start.
    pub(super) time_ns: i64,
    pub(super) call: Call,
    /// Its path from the data folder on, with `*` for all that differs between runs.
    pub(super) pattern: String,
}

/// An acknowledged operation that is not read-only.
pub(super) struct Write {
    pub(super) sent_ns: i64,
    /// The index of its answer among the lines.
    pub(super) answer: usize,
}

/// How a real run finds a recorded call again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lookup {
    /// The count of a frequent call differs between runs, so it begins at a rare call shortly before.
    Anchored,
    /// By its count since the first start.
    Counted,
    /// Any such call that follows one like the call before it.
    Alike,
}

/// A part of the recorded run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    FirstStart,
    /// Has the time since the clients began.
    Work(Duration),
    /// The faults with `from` have begun: the kill, and then the clean stop. Has the index of the latest.
    End(usize),
}

/// Replaces the words of a path that are numbers or random names.
fn pattern(path: &str) -> String {
    let is_random = |word: &str| {
        let has = |test: fn(&char) -> bool| word.chars().skip(1).any(|it| test(&it));
        word.chars().any(|it| it.is_ascii_digit())
            || (word.len() >= 6 && has(char::is_ascii_uppercase) && has(char::is_ascii_lowercase))
            || (word.len() >= 8 && word.chars().all(|it| it.is_ascii_hexdigit()))
    };
    let pieces = path
        .split_inclusive(|it: char| !it.is_alphanumeric())
        .map(|piece| {
            let word = piece.trim_end_matches(|it: char| !it.is_alphanumeric());
            if is_random(word) {
                format!("*{}", &piece[word.len()..])
            } else {
                piece.to_owned()
            }
        });
    pieces.collect()
}

/// Splits a path before the name of its data folder.
fn split<'a>(recording: &Recording, path: &'a str) -> (&'a str, &'a str) {
    let folder = recording
        .folders
        .iter()
        .map(Path::new)
        .find(|it| Path::new(path).starts_with(it));
    let above = folder
        .and_then(Path::parent)
        .and_then(Path::to_str)
        .map_or(0, |it| it.len() + 1);
    path.split_at_checked(above).unwrap_or(("", path))
}

fn writes(lines: &[Op], parts: &[Part], plan: &Plan) -> Vec<Write> {
    let (mut sent, mut writes) = (HashMap::new(), Vec::new());
    for (answer, op) in lines.iter().enumerate() {
        let Some(call) = sent.insert(op.process, op).filter(|_| op.type_ == Type::Ok) else {
            continue;
        };
        let invocation = Invocation {
            f: call.f.clone().into(),
            key: None,
            value: call.value.clone(),
        };
        let mut loads = parts.iter().zip(&plan.loaded.playbook.workloads);
        if loads.any(|(part, load)| part.has(op.process) && !load.kind.is_read_only(&invocation)) {
            writes.push(Write {
                sent_ns: call.time.cast_signed(),
                answer,
            });
        }
    }
    writes
}

impl Timeline {
    /// Without `is_lab`, the nodes have clocks of their own.
    pub(super) fn read(run: &RunFolder, plan: &Plan, is_lab: bool) -> Result<Timeline> {
        let (record, results): (RunRecord, Results) =
            (run.read_json("run.json")?, run.read_json("results.json")?);
        let hosts = record.cluster["hosts"].as_array().into_iter().flatten();
        let names = hosts.filter_map(|host| host["name"].as_str().map(str::to_owned));
        let nodes: Vec<String> = names.take(plan.system.nodes.len()).collect();
        let began = record
            .history_began
            .as_deref()
            .context("the recorded run has no history")?;
        let began_ns = humantime::parse_rfc3339(began)?
            .duration_since(UNIX_EPOCH)?
            .as_nanos() as i64;
        let offset_ns = |node| {
            record
                .clock_offsets_ms
                .get(node)
                .filter(|_| !is_lab)
                .map_or(0, |ms| *ms as i64 * 1_000_000)
        };
        let text = std::fs::read_to_string(run.file(segments::FILE))?;
        let mut lines: Vec<Op> = text
            .lines()
            .skip(1)
            .map(serde_json::from_str)
            .collect::<Result<_, _>>()?;
        lines.retain(|op| op.process != Process::Nemesis);
        let (mut recordings, mut flaw) = (Vec::new(), None);
        for node in &nodes {
            let (recording, difference) = calls::read(run, node)?;
            let is_mapped = |it: &&Change| {
                matches!(
                    it.effect,
                    Effect::Write {
                        is_mapped: true,
                        ..
                    }
                )
            };
            let mapped = recording
                .changes
                .iter()
                .find(is_mapped)
                .map(|it| it.paths.concat());
            let mapped = mapped.map(|path| format!("{node} writes {path} through a memory map"));
            let differs =
                difference.map(|path| format!("{path} on {node} differs from its recorded calls"));
            flaw = flaw.or(mapped).or(differs);
            recordings.push(recording);
        }
        let timeline = Timeline {
            began_ns: nodes
                .iter()
                .map(|node| began_ns + offset_ns(node))
                .collect(),
            flaw: flaw.or((!is_lab).then(|| "the cluster is not a lab".to_owned())),
            parts: record.parts.clone(),
            faults: results
                .faults
                .into_iter()
                .filter(|it| it.is_effective() && (it.restarts_daemon() || it.kind == "chore"))
                .collect(),
            writes: writes(&lines, &record.parts, plan),
            nodes,
            lines,
            ..Timeline::default()
        };
        Ok(timeline.with_calls(recordings, record.phases.final_reads_ns().unwrap_or(0)))
    }

    /// Adds the calls before a time of the history.
    pub(super) fn with_calls(mut self, recordings: Vec<Recording>, end_ns: u64) -> Timeline {
        self.began_ns.resize(recordings.len(), 0);
        for (node, recording) in recordings.iter().enumerate() {
            for (at, change) in recording.changes.iter().enumerate() {
                let time_ns = change.time_ns.cast_signed() - self.began_ns[node];
                if let (Some(call), Some(path), true) = (
                    change.call,
                    change.paths.first(),
                    time_ns < end_ns.cast_signed(),
                ) {
                    let pattern = pattern(split(recording, path).1);
                    self.steps.push(Step {
                        node,
                        change: at,
                        time_ns,
                        call,
                        pattern,
                    });
                }
            }
        }
        self.steps.sort_by_key(|step| step.time_ns);
        Timeline { recordings, ..self }
    }

    pub(super) fn change(&self, step: usize) -> &Change {
        let step = &self.steps[step];
        &self.recordings[step.node].changes[step.change]
    }

    /// The paths of a call, from the data folder on.
    pub(super) fn paths(&self, step: usize) -> Vec<&str> {
        let recording = &self.recordings[self.steps[step].node];
        self.change(step)
            .paths
            .iter()
            .map(|it| split(recording, it).1)
            .collect()
    }

    /// A pattern for the whole paths of the files like that of a call. For a rename, that is the new name.
    pub(super) fn files(&self, step: usize) -> String {
        let path = self.change(step).paths.last().map_or("", String::as_str);
        let (above, own) = split(&self.recordings[self.steps[step].node], path);
        format!("{above}{}", pattern(own))
    }

    /// A call without what differs between runs: `rename data/*.tmp`.
    pub(super) fn name(&self, step: usize) -> String {
        let step = &self.steps[step];
        format!("{} {}", Source::Call(step.call), step.pattern)
    }

    /// The same without the folders, so that it is equal for all tables or streams: `rename *.tmp`.
    fn short_name(&self, step: usize) -> String {
        let Step { call, pattern, .. } = &self.steps[step];
        format!(
            "{} {}",
            Source::Call(*call),
            pattern.rsplit('/').next().unwrap_or(pattern)
        )
    }

    /// Identifies a call as the cause of a failure. A write after a truncation differs from one into a new file.
    pub(super) fn culprit(&self, step: usize) -> String {
        let earlier = std::iter::successors(self.previous(step), |it| self.previous(*it));
        let is_same_file = |it: &usize| self.change(*it).paths == self.change(step).paths;
        let before = earlier.take(ANCHOR_DISTANCE_MAX).find(is_same_file);
        let follows_truncation = before.is_some_and(|it| self.steps[it].call == Call::Truncate);
        format!("{} {follows_truncation}", self.short_name(step))
    }

    /// The call of the same node before a call.
    pub(super) fn previous(&self, step: usize) -> Option<usize> {
        (0..step).rfind(|it| self.steps[*it].node == self.steps[step].node)
    }

    /// True for the second part of a write that the kernel has split. A crash before it is one in the middle of
    /// the daemon's call.
    pub(super) fn is_rest(&self, step: usize) -> bool {
        let before = self.previous(step).map(|it| &self.change(it).effect);
        matches!((before, &self.change(step).effect),
            (Some(Effect::Write { file, bytes, .. }), Effect::Write { file: own, bytes: rest, .. })
                if file == own && crash::is_rest(bytes, rest.start))
    }

    /// The number of lines before a call.
    pub(super) fn lines_before(&self, step: usize) -> usize {
        self.lines
            .partition_point(|op| op.time.cast_signed() < self.steps[step].time_ns)
    }

    /// The number of changes that a node had made before a call of any node.
    pub(super) fn changes_before(&self, step: usize, node: usize) -> usize {
        match &self.steps[step] {
            own if own.node == node => own.change,
            other => self.changes_until(other.time_ns, node),
        }
    }

    /// The number of changes that a node had made before a time of the history.
    pub(super) fn changes_until(&self, time_ns: i64, node: usize) -> usize {
        let changes = &self.recordings[node].changes;
        changes.partition_point(|it| it.time_ns.cast_signed() < time_ns + self.began_ns[node])
    }

    /// A crash of all nodes at a call.
    pub(super) fn crash(&self, step: usize, is_mid_write: bool, cut: Option<Cut>) -> Crash<'_> {
        let states = (0..self.recordings.len()).map(|node| State {
            changes: self.changes_before(step, node),
            is_mid_write: is_mid_write && node == self.steps[step].node,
            cut,
        });
        Crash {
            states: states.collect(),
            lines: &self.lines[..self.lines_before(step)],
            time: u64::try_from(self.steps[step].time_ns)
                .ok()
                .map(Duration::from_nanos),
        }
    }

    pub(super) fn stage(&self, step: usize) -> Stage {
        let Ok(time_ns) = u64::try_from(self.steps[step].time_ns) else {
            return Stage::FirstStart;
        };
        match self
            .faults
            .iter()
            .filter(|it| it.restarts_daemon() && it.start_ns <= time_ns)
            .count()
        {
            0 => Stage::Work(Duration::from_nanos(time_ns)),
            begun => Stage::End(begun - 1),
        }
    }

    /// The lines before the first restart.
    pub(super) fn calm_lines(&self) -> &[Op] {
        let restarts = self.faults.iter().filter(|it| it.restarts_daemon());
        let first_ns = restarts.map(|it| it.start_ns).min().unwrap_or(u64::MAX);
        &self.lines[..self.lines.partition_point(|op| op.time < first_ns)]
    }

    /// The longest time from a restart to the next operation that succeeded.
    pub(super) fn recovery(&self) -> Duration {
        let times = self
            .faults
            .iter()
            .filter(|it| it.restarts_daemon())
            .filter_map(|fault| {
                let end_ns = fault.end_ns?;
                let served = self
                    .lines
                    .iter()
                    .find(|op| op.time > end_ns && op.type_ == Type::Ok)?;
                Some(Duration::from_nanos(served.time - end_ns))
            });
        times.max().unwrap_or_default()
    }

    /// What the system was doing at a call: `during a purge of log`.
    pub(super) fn context(&self, step: usize) -> String {
        let Ok(time_ns) = u64::try_from(self.steps[step].time_ns) else {
            return "in the first start".into();
        };
        let before = &self.lines[..self.lines_before(step)];
        let served_ns = before
            .iter()
            .rfind(|op| op.type_ == Type::Ok)
            .map_or(0, |op| op.time);
        let lasts = |it: &&FaultRecord| {
            let end_ns = it.end_ns.unwrap_or(u64::MAX);
            it.start_ns <= time_ns
                && if it.restarts_daemon() {
                    served_ns <= end_ns
                } else {
                    time_ns <= end_ns
                }
        };
        match (self.faults.iter().find(lasts), before.last()) {
            (Some(fault), _) if fault.restarts_daemon() => {
                format!("in a restart by `{}`", fault.kind)
            }
            (Some(fault), _) => format!("in the chore `{}`", fault.chore().unwrap_or_default()),
            (None, Some(op)) if op.type_ == Type::Invoke => {
                format!("during {}", self.operation(op))
            }
            (None, Some(op)) => format!("after {}", self.operation(op)),
            (None, None) => "before the first operation".into(),
        }
    }

    /// The operation or the chore that a call belongs to, if there is one.
    pub(super) fn activity(&self, step: usize) -> Option<String> {
        let context = self.context(step);
        let is_known = ["during ", "in the chore "]
            .iter()
            .any(|it| context.starts_with(it));
        is_known.then_some(context)
    }

    /// `log.send`
    pub(super) fn operation(&self, op: &Op) -> String {
        let is_own = |part: &&Part| part.has(op.process);
        format!(
            "{}.{}",
            self.parts.iter().find(is_own).map_or("", |it| &it.kind),
            op.f
        )
    }

    /// The number of calls from `first` up to one that the event for this one matches.
    fn count(&self, first: usize, step: usize, is_mid_write: bool) -> usize {
        let own = &self.steps[step];
        let pattern = Pattern::of_files(&own.pattern).ok();
        let matches = |at: &usize| {
            let (other, change) = (&self.steps[*at], self.change(*at));
            (other.node, other.call) == (own.node, own.call)
                && (!is_mid_write || change.effect.spans_pages() || self.is_rest(*at))
                && pattern
                    .as_ref()
                    .is_some_and(|it| change.paths.iter().any(|path| it.matches(path)))
        };
        (first..=step).filter(matches).count()
    }

    /// The value of `after` for a call.
    pub(super) fn event(&self, step: usize, is_mid_write: bool, lookup: Lookup) -> CallEvent {
        let event = |first: usize, step: usize, is_mid_write: bool| {
            let Step { call, pattern, .. } = &self.steps[step];
            let event = if is_mid_write {
                CallEvent::mid_write(pattern)
            } else {
                CallEvent::of(*call, pattern)
            };
            event.nth(self.count(first, step, is_mid_write))
        };
        if let Some(previous) = self.previous(step).filter(|_| lookup == Lookup::Alike) {
            return event(previous, previous, false).then(event(step, step, is_mid_write));
        }
        let earlier = std::iter::successors(self.previous(step), |it| self.previous(*it));
        let earlier = earlier
            .take(ANCHOR_DISTANCE_MAX)
            .filter(|_| lookup == Lookup::Anchored);
        let rarest = earlier
            .map(|it| (self.count(0, it, false), it))
            .min_by_key(|it| it.0);
        match rarest.filter(|(count, _)| 2 * count < self.count(0, step, is_mid_write)) {
            Some((_, anchor)) => {
                event(0, anchor, false).then(event(anchor + 1, step, is_mid_write))
            }
            None => event(0, step, is_mid_write),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_leaves_out_what_differs_between_runs() {
        for (path, expected) in [
            (
                "db/wal/0000000000000000-000000000000002a.wal",
                "db/wal/*-*.wal",
            ),
            ("db/version-2/log.100000001", "db/version-*/log.*"),
            ("db/.tmpaXbYcZ", "db/.*"),
            ("db/MANIFEST", "db/MANIFEST"),
            ("db/größe/meta.inf", "db/größe/meta.inf"),
        ] {
            assert_eq!(pattern(path), expected);
            assert!(
                Pattern::of_files(expected)
                    .unwrap()
                    .matches(&format!("/var/{path}"))
            );
        }
    }
}
