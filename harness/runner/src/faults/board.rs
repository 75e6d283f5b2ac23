//! How far each turn of a fault has come. Turns, the timetable and the clients wait for changes here.

use std::time::{Duration, Instant};

use ordeal_playbook::{Cue, FaultEntry};
use ordeal_store::verdict::FaultRecord;

#[derive(Debug, Default)]
pub(crate) struct Board {
    /// Those with `from` come first, in the order of the playbook.
    pub(super) turns: Vec<Turn>,
    /// Those of the turns with `from`, and then the others in the order in which they began.
    pub(super) records: Vec<FaultRecord>,
    /// The errors of the harness.
    pub(super) errors: Vec<String>,
    pub(super) closed: Closed,
    /// Time 0 of the timetable. It moves forward by the time spent waiting for an operator.
    pub(super) zero: Option<Instant>,
}

/// The turns that must end now. Each value includes those before it.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Closed {
    #[default]
    None,
    /// Those of the timetable that still wait for their event.
    Waiting,
    Timed,
    All,
}

#[derive(Debug, Clone)]
pub(super) struct Turn {
    /// The index of its entry in the playbook.
    pub(super) index: usize,
    pub(super) entry: FaultEntry,
    pub(super) seed: u64,
    pub(super) lasts: Duration,
    pub(super) stage: Stage,
    /// The time of the timetable at which it struck.
    pub(super) struck: Duration,
    /// The time of the timetable at which it ends if nothing is slow. None if that depends on a condition.
    pub(super) planned_end: Option<Duration>,
    /// True once a nemesis program has asked for its end.
    pub(super) is_released: bool,
    /// The index of its record, once it has one.
    record: Option<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Waiting,
    Cued,
    /// The nodes are being watched for its event.
    Armed,
    /// It waits for the turns with `from: before-previous` to be armed.
    Due,
    Striking,
    Installed,
    /// The same for those with `from: before-heal`.
    Ending,
    Over,
}

impl Turn {
    pub(super) fn new(index: usize, entry: &FaultEntry, seed: u64, lasts: Duration) -> Turn {
        Turn {
            index,
            entry: entry.clone(),
            seed,
            lasts,
            stage: Stage::Waiting,
            struck: Duration::ZERO,
            planned_end: None,
            is_released: false,
            record: None,
        }
    }

    /// True if the timetable begins it. Otherwise its `from` does.
    pub(super) fn is_timed(&self) -> bool {
        self.entry.when.from.is_none()
    }

    pub(super) fn follows_previous(&self) -> bool {
        self.entry.when.follows()
    }
}

impl Board {
    /// The time of the timetable.
    pub(super) fn clock(&self) -> Duration {
        self.zero.map(|it| it.elapsed()).unwrap_or_default()
    }

    /// The record of a turn. A new one begins at `now_ns`.
    pub(super) fn record(&mut self, at: usize, now_ns: u64) -> &mut FaultRecord {
        let turn = &mut self.turns[at];
        let id = *turn.record.get_or_insert(self.records.len());
        if id == self.records.len() {
            let mut record = FaultRecord::new(id as u64, turn.entry.fault.kind(), now_ns);
            (record.entry, record.planned) = (Some(turn.index), Some(turn.entry.fault.clone()));
            self.records.push(record);
        }
        &mut self.records[id]
    }

    pub(super) fn has_struck(&self, turn: &Turn) -> bool {
        turn.record.is_some_and(|it| self.records[it].has_struck())
    }

    /// True if a fault that was planned to be over by a time is not, because the hosts were slow to install or heal it.
    pub(super) fn is_behind(&self, time: Duration) -> bool {
        let mut unfinished = self.turns.iter().filter(|it| it.stage < Stage::Over);
        unfinished.any(|it| it.planned_end.is_some_and(|end| end <= time))
    }

    /// The turn that a turn follows.
    pub(super) fn previous(&self, at: usize) -> usize {
        let is_aside = |turn: &Turn| turn.entry.when.from.is_some_and(Cue::is_aside);
        self.turns[..at]
            .iter()
            .rposition(|it| !is_aside(it))
            .expect("checked when loaded")
    }

    /// True if a turn must wait for another one with this cue to be armed, or to be installed if it has no event.
    pub(super) fn is_held_up(&self, at: usize, cue: Cue) -> bool {
        let mut aside = self.turns[at + 1..]
            .iter()
            .take_while(|it| it.entry.when.from.is_some_and(Cue::is_aside));
        let awaited = |it: &Turn| match &it.entry {
            entry if entry.when.after.is_some() => Stage::Armed,
            entry if entry.fault.installs_in_background() => Stage::Striking,
            _ => Stage::Installed,
        };
        aside.any(|it| it.entry.when.from == Some(cue) && it.stage < awaited(it))
            && self.previous(at + 1) == at
    }

    /// The number of turns that have struck.
    pub(super) fn struck(&self) -> usize {
        self.turns.iter().filter(|it| self.has_struck(it)).count()
    }

    /// The turns of the timetable that are not over.
    pub(super) fn timed(&self) -> impl Iterator<Item = &Turn> {
        let turns = self.turns.iter();
        turns.filter(|it| it.is_timed() && it.stage < Stage::Over)
    }

    /// The number of turns with `read_back` that have struck, and whether one of them still lasts.
    pub(crate) fn read_backs(&self) -> (usize, bool) {
        let turns = self.turns.iter();
        let mut struck = turns.filter(|it| it.entry.when.read_back && self.has_struck(it));
        (
            struck.clone().count(),
            struck.any(|it| it.stage < Stage::Over),
        )
    }

    /// True while a turn lasts, or is about to strike or to be skipped because of the one before it.
    pub(super) fn is_busy(&self) -> bool {
        let has_begun = |at: usize| self.turns[at].stage >= Stage::Striking;
        let follows = |at: usize| self.turns[at].follows_previous() && has_begun(self.previous(at));
        let mut turns = self.turns.iter().enumerate();
        turns.any(|(at, it)| it.stage < Stage::Over && (has_begun(at) || follows(at)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heal_waits_until_the_turn_before_it_is_armed_or_else_installed() {
        let is_held_up = |has_event: bool, stage| {
            let mut later = serde_json::json!({"kill": "all", "from": "before-heal"});
            if has_event {
                later["after"] = serde_json::json!({"log": "elected"});
            }
            let entries = [
                serde_json::json!({"partition": "one", "from": "recovery"}),
                later,
            ];
            let turns = entries.map(|entry| Turn {
                stage,
                ..Turn::new(
                    0,
                    &serde_json::from_value(entry).unwrap(),
                    0,
                    Duration::ZERO,
                )
            });
            let board = Board {
                turns: turns.into(),
                ..Board::default()
            };
            board.is_held_up(0, Cue::BeforeHeal)
        };
        assert!(is_held_up(true, Stage::Waiting) && !is_held_up(true, Stage::Armed));
        assert!(is_held_up(false, Stage::Striking) && !is_held_up(false, Stage::Installed));
    }

    #[test]
    fn the_timetable_is_behind_while_a_fault_outlasts_its_planned_end() {
        let is_behind = |stage, seconds| {
            let kill = serde_json::from_str(r#"{"kill": "one", "at": "1s"}"#).unwrap();
            let turn = Turn {
                stage,
                planned_end: Some(Duration::from_secs(2)),
                ..Turn::new(0, &kill, 0, Duration::from_secs(1))
            };
            let board = Board {
                turns: vec![turn],
                ..Board::default()
            };
            board.is_behind(Duration::from_secs(seconds))
        };
        assert!(is_behind(Stage::Installed, 2));
        assert!(!is_behind(Stage::Installed, 1) && !is_behind(Stage::Over, 2));
    }

    #[test]
    fn the_followers_of_a_skipped_turn_are_awaited_until_they_are_skipped_too() {
        let is_busy = |stages: [Stage; 2]| {
            let turns = ["recovery", "previous"].into_iter().zip(stages);
            let turns = turns.map(|(from, stage)| {
                let entry = serde_json::json!({"kill": "one", "from": from});
                let entry = serde_json::from_value(entry).unwrap();
                Turn {
                    stage,
                    ..Turn::new(0, &entry, 0, Duration::ZERO)
                }
            });
            Board {
                turns: turns.collect(),
                ..Board::default()
            }
            .is_busy()
        };
        assert!(is_busy([Stage::Over, Stage::Waiting]));
        assert!(!is_busy([Stage::Over, Stage::Over]));
        assert!(!is_busy([Stage::Cued, Stage::Waiting]));
    }
}
