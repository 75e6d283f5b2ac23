//! What a hunt has reached: which situations occurred, and which faults struck in each. It steers the next
//! episodes towards what is missing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ordeal_launch::launcher::FinishedRun;
use ordeal_nemesis::Outage;
use ordeal_playbook::{Cue, Playbook};
use ordeal_store::verdict::{AssertionKind, FaultRecord};
use serde::{Deserialize, Serialize};

use super::grammar::{Guide, Outline, Situation};

/// The time to recover until one has been measured, and its limits.
const RECOVERY: [Duration; 3] = [
    Duration::from_secs(1),
    Duration::from_millis(500),
    Duration::from_secs(4),
];

/// What one run has reached.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Reached {
    nodes: usize,
    /// For each situation that was looked for, whether it occurred.
    situations: BTreeMap<String, bool>,
    /// Each fault that was aimed: the situation, its kind, and whether it struck.
    aims: Vec<(String, String, bool)>,
    /// The times from the end of a crash until the system took writes again.
    recoveries_ms: Vec<u64>,
    /// The number of episodes that began after the first.
    #[serde(default)]
    further_episodes: usize,
    /// True for a run that has only its final restart.
    #[serde(default)]
    has_no_episode: bool,
    /// The time before the history and after the last fault.
    #[serde(default)]
    overhead_ms: Option<u64>,
}

impl Reached {
    /// `lines` has one line of each kind from the logs.
    pub(super) fn of(
        playbook: &Playbook,
        ran: &FinishedRun,
        situations: &[Situation],
        Outline { starts, end, aims }: &Outline,
        lines: &[String],
        took: Duration,
    ) -> Reached {
        let results = ran.report.results();
        let effective = |entry: usize| {
            let mut turns = results.faults.iter();
            turns.find(|it| it.entry == Some(entry) && it.is_effective())
        };
        let struck = || results.faults.iter().filter(|it| it.is_effective());
        let last_entry = struck()
            .filter_map(|it| it.entry)
            .filter(|it| it < end)
            .max();
        let last_end = struck()
            .filter_map(|it| it.end_ns)
            .max()
            .map(Duration::from_nanos);
        let further = starts.iter().skip(1).filter(|it| Some(**it) <= last_entry);
        let mut reached = Reached {
            nodes: playbook.nodes,
            has_no_episode: *end == 0,
            further_episodes: further.count(),
            overhead_ms: last_end.map(|it| took.saturating_sub(it).as_millis() as u64),
            ..Reached::default()
        };
        let mut logged = BTreeSet::new();
        for Situation { name, log, .. } in situations {
            let pattern = log
                .as_deref()
                .and_then(|it| regex_lite::Regex::new(it).ok());
            logged.extend(pattern.is_some().then_some(name));
            reached.note(
                name,
                pattern.is_some_and(|it| lines.iter().any(|line| it.is_match(line))),
            );
        }
        // A run that ends early has not waited for its later situations.
        for aim in aims
            .iter()
            .filter(|it| it.entry <= last_entry.map_or(0, |last| last + 1))
        {
            let has_struck = effective(aim.entry).is_some();
            let was_set_up = aim.has_prelude
                && !logged.contains(&aim.situation)
                && effective(aim.entry - 1).is_some();
            reached.note(&aim.situation, has_struck || was_set_up);
            let kind = playbook.faults[aim.entry].fault.kind().to_owned();
            reached.aims.push((aim.situation.clone(), kind, has_struck));
        }
        for assertion in &results.assertions {
            if matches!(
                assertion.kind,
                AssertionKind::Sometimes | AssertionKind::Reachable
            ) {
                reached.note(
                    &format!("sometimes: {}", assertion.message),
                    assertion.first_true.is_some(),
                );
            }
        }
        let is_crash = |it: &&FaultRecord| FaultRecord::outage_of(&it.kind) == Some(Outage::Down);
        for (at, entry) in playbook.faults.iter().enumerate().skip(1) {
            let is_prompt = entry.when.from == Some(Cue::Recovery) && entry.when.after.is_none();
            let ends = (0..at)
                .filter_map(effective)
                .filter(|it| it.end_ns.is_some());
            let crash = ends.max_by_key(|it| it.end_ns).filter(is_crash);
            if let Some((crash, next)) = crash.zip(effective(at)).filter(|_| is_prompt) {
                let nanos = next
                    .start_ns
                    .saturating_sub(crash.end_ns.unwrap_or_default());
                reached.recoveries_ms.push(nanos / 1_000_000);
                reached.note("crash-recovery", true);
            }
        }
        reached
    }

    fn note(&mut self, situation: &str, has_occurred: bool) {
        *self.situations.entry(situation.to_owned()).or_default() |= has_occurred;
    }
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Reach {
    pub(super) situations: BTreeMap<String, Row>,
    /// The number of generated episodes that have begun.
    pub(super) episodes: usize,
    #[serde(skip)]
    recoveries: Times,
    #[serde(skip)]
    overheads: Times,
}

/// Milliseconds in ascending order, by the size of the cluster.
#[derive(Debug, Default)]
struct Times(BTreeMap<usize, Vec<u64>>);

impl Times {
    fn add(&mut self, nodes: usize, millis: impl IntoIterator<Item = u64>) {
        let all = self.0.entry(nodes).or_default();
        all.extend(millis);
        all.sort_unstable();
    }

    fn median(&self, nodes: usize) -> Option<Duration> {
        let all = self.0.get(&nodes)?;
        all.get(all.len() / 2).copied().map(Duration::from_millis)
    }
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Row {
    /// The number of runs in which it occurred.
    runs: usize,
    /// For each kind of fault, the turns that struck in it.
    struck: BTreeMap<String, usize>,
    /// The turns that waited for it in vain.
    missed: usize,
}

impl Reach {
    /// The time that a run of the quickest size spends before and after its faults.
    pub(super) fn least_overhead(&self) -> Option<Duration> {
        let sizes = self.overheads.0.keys();
        sizes
            .filter_map(|nodes| self.overheads.median(*nodes))
            .min()
    }

    /// Names the situations that no log has shown. Only episodes look for all of them.
    pub(super) fn suggestion(&self, situations: &[Situation]) -> Option<String> {
        let is_logged = |name: &String| {
            situations
                .iter()
                .any(|it| it.name == *name && it.log.is_some())
        };
        let unseen = self
            .situations
            .iter()
            .filter(|it| it.1.runs == 0 && self.episodes > 0 && is_logged(it.0));
        let names = unseen
            .map(|it| it.0.clone())
            .reduce(|all, it| all + ", " + &it)?;
        Some(format!(
            "no log line was recognised as {names}: give the lines in `promises.situations`"
        ))
    }

    pub(super) fn add(&mut self, reached: Reached) {
        for (name, has_occurred) in reached.situations {
            self.situations.entry(name).or_default().runs += usize::from(has_occurred);
        }
        for (name, kind, has_struck) in reached.aims {
            let row = self.situations.entry(name).or_default();
            *if has_struck {
                row.struck.entry(kind).or_default()
            } else {
                &mut row.missed
            } += 1;
        }
        self.recoveries.add(reached.nodes, reached.recoveries_ms);
        self.overheads.add(reached.nodes, reached.overhead_ms);
        // The runs of playbooks have reached nothing, and have no size here.
        self.episodes +=
            usize::from(reached.nodes > 0 && !reached.has_no_episode) + reached.further_episodes;
    }
}

impl Guide for Reach {
    fn recovery(&self, nodes: usize) -> Duration {
        let median = self.recoveries.median(nodes);
        median.map_or(RECOVERY[0], |it| it.clamp(RECOVERY[1], RECOVERY[2]))
    }

    /// Empty cells come first, unless waiting for their situation has mostly been in vain.
    fn weight(&self, situation: &str, kind: &str) -> f64 {
        let Some(row) = self.situations.get(situation) else {
            return 1.0;
        };
        let struck = row.struck.values().sum::<usize>() as f64;
        let chance = (struck + 1.0) / (struck + row.missed as f64 + 1.0);
        let chance = if row.runs == 0 {
            chance * chance
        } else {
            chance
        };
        chance / (1.0 + row.struck.get(kind).copied().unwrap_or_default() as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn situation(name: &str, log: Option<&str>) -> [Situation; 1] {
        serde_json::from_value(serde_json::json!([{"name": name, "after": "nothing", "log": log}]))
            .unwrap()
    }

    #[test]
    fn only_episodes_show_that_a_situation_never_occurs() {
        let mut reach = Reach::default();
        reach.add(Reached {
            nodes: 3,
            situations: [("election".into(), false)].into(),
            has_no_episode: true,
            ..Reached::default()
        });
        assert!(
            reach
                .suggestion(&situation("election", Some("vote")))
                .is_none()
        );
    }

    #[test]
    fn empty_cells_are_preferred_and_named_but_not_waited_for_forever() {
        let mut reach = Reach::default();
        let aim = |name: &str, has_struck| (name.to_owned(), "kill".to_owned(), has_struck);
        for _ in 0..5 {
            reach.add(Reached {
                nodes: 3,
                situations: [("election".into(), true), ("snapshot-taken".into(), false)].into(),
                aims: vec![aim("election", true), aim("snapshot-taken", false)],
                recoveries_ms: vec![700, 2000, 9000],
                ..Reached::default()
            });
        }
        let (empty, full) = (
            reach.weight("election", "pause"),
            reach.weight("election", "kill"),
        );
        assert!(empty > full && full > reach.weight("snapshot-taken", "kill"));
        assert_eq!(reach.recovery(3), Duration::from_secs(2));
        assert_eq!(reach.situations["election"].struck["kill"], 5);
        let suggestion = |log| reach.suggestion(&situation("snapshot-taken", log));
        assert!(
            suggestion(Some("snapshot"))
                .unwrap()
                .contains("as snapshot-taken:")
        );
        assert_eq!(suggestion(None), None);
    }
}
