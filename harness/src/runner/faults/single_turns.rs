//! The faults with `from`. Each has a single turn, which a task of its own takes, outside the schedule.
//!
//! So such a fault can strike while the daemons start for the first time, or while they recover from another.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ordeal_nemesis::NemesisError;
use ordeal_system::generator;
use rand::RngExt;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::events::{Event, Events, Watch};
use super::launchers::Launchers;
use super::{chain, effects};
use crate::playbook::{Cue, FaultEntry};
use crate::runner::plan::{DEFAULT_DURATION, Plan};
use crate::runner::recorder::Recorder;
use crate::verdict::{FaultRecord, TurnOutcome};

#[derive(Debug)]
pub(crate) struct SingleTurns {
    shared: Arc<Shared>,
    tasks: JoinSet<Vec<String>>,
}

#[derive(Debug)]
struct Shared {
    events: Events,
    board: watch::Sender<Board>,
    /// Set when the history begins.
    recorder: OnceLock<Arc<Recorder>>,
    launchers: OnceLock<Launchers>,
}

/// How far each turn has come.
#[derive(Debug, Default)]
pub(crate) struct Board {
    turns: Vec<Turn>,
    /// True once no further turn may begin.
    is_closed: bool,
}

#[derive(Debug)]
struct Turn {
    entry: FaultEntry,
    seed: u64,
    stage: Stage,
    record: FaultRecord,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Waiting,
    Cued,
    /// Its event has happened.
    Striking,
    Installed,
    Over,
}

impl Board {
    /// The number of turns with `read_back` that have struck, and whether one of them still lasts.
    pub(crate) fn read_backs(&self) -> (usize, bool) {
        let turns = self.turns.iter();
        let mut struck = turns.filter(|it| it.entry.when.read_back && it.record.has_struck());
        (
            struck.clone().count(),
            struck.any(|it| it.stage < Stage::Over),
        )
    }

    /// True while a turn lasts, or is about to strike or to be skipped because of the one before it.
    fn is_busy(&self) -> bool {
        let has_begun = |at: usize| self.turns[at].stage >= Stage::Striking;
        let follows =
            |at: usize| self.turns[at].entry.when.from == Some(Cue::Previous) && has_begun(at - 1);
        let mut turns = self.turns.iter().enumerate();
        turns.any(|(at, it)| it.stage < Stage::Over && (has_begun(at) || follows(at)))
    }
}

impl SingleTurns {
    pub(super) fn new(plan: &Plan, events: Events) -> SingleTurns {
        let entries = plan.loaded.playbook.faults.iter().enumerate();
        let entries = entries.filter(|(_, entry)| entry.when.from.is_some());
        let turns = (0..).zip(entries).map(|(id, (index, entry))| {
            let mut record = FaultRecord::new(id, entry.fault.kind(), 0);
            (record.entry, record.planned) = (Some(index), Some(entry.fault.clone()));
            effects::record_skipped(&mut record, "its moment never came", None);
            Turn {
                entry: entry.clone(),
                seed: generator::random(plan.seed, "single-turn", id).random(),
                stage: Stage::Waiting,
                record,
            }
        });
        let board = Board {
            turns: turns.collect(),
            is_closed: false,
        };
        let shared = Shared {
            events,
            board: watch::Sender::new(board),
            recorder: OnceLock::new(),
            launchers: OnceLock::new(),
        };
        SingleTurns {
            shared: Arc::new(shared),
            tasks: JoinSet::new(),
        }
    }

    /// Must be called before the daemons start. Returns when their calls are being watched.
    pub(crate) async fn begin(&mut self) -> Result<(), NemesisError> {
        for (at, cue) in self.cues().into_iter().enumerate() {
            let (shared, mut watch) = (Arc::clone(&self.shared), None);
            if cue == Some(Cue::Start) {
                watch = shared.watch(at).await?;
            }
            self.tasks
                .spawn(async move { shared.take(at, watch).await });
        }
        Ok(())
    }

    /// The `from` of each turn.
    pub(crate) fn cues(&self) -> Vec<Option<Cue>> {
        let board = self.shared.board.borrow();
        board.turns.iter().map(|it| it.entry.when.from).collect()
    }

    pub(crate) fn set_recorder(&self, recorder: &Arc<Recorder>) {
        self.shared.recorder.get_or_init(|| Arc::clone(recorder));
    }

    pub(super) fn set_launchers(&self, launchers: Launchers) {
        self.shared.launchers.get_or_init(|| launchers);
    }

    pub(crate) fn board(&self) -> watch::Receiver<Board> {
        self.shared.board.subscribe()
    }

    pub(crate) fn records(&self) -> Vec<FaultRecord> {
        let board = self.shared.board.borrow();
        board.turns.iter().map(|it| it.record.clone()).collect()
    }

    /// The number of turns that have struck.
    pub(crate) fn struck(&self) -> usize {
        let board = self.shared.board.borrow();
        board
            .turns
            .iter()
            .filter(|it| it.record.has_struck())
            .count()
    }

    /// Waits until more than a number of turns have struck.
    pub(crate) async fn strike(&self, before: usize) {
        let has_more =
            |it: &Board| it.turns.iter().filter(|it| it.record.has_struck()).count() > before;
        self.shared.wait(has_more).await;
    }

    /// Waits until no turn lasts.
    pub(crate) async fn calm(&self) {
        self.shared.wait(|it| !it.is_busy()).await;
    }

    /// Waits until the first turns are over. Returns false if one has not struck within a time.
    pub(crate) async fn finish_first(&self, turns: usize, limit: Duration) -> bool {
        let are_over = |it: &Board| it.turns[..turns].iter().all(|it| it.stage == Stage::Over);
        if timeout(limit, self.shared.wait(are_over)).await.is_err() {
            self.calm().await;
        }
        are_over(&self.shared.board.borrow())
    }

    /// Begins a turn with `from: recovery`.
    pub(crate) fn cue(&self, at: usize) {
        self.shared.update(at, |turn| turn.stage = Stage::Cued);
    }

    /// Skips a turn with `from: recovery`, and those that follow from it.
    pub(crate) fn leave_out(&self, at: usize) {
        self.shared.board.send_modify(|board| {
            let follows = |_: &Turn, next: &Turn| next.entry.when.from == Some(Cue::Previous);
            for turn in board.turns[at..].chunk_by_mut(follows).take(1).flatten() {
                turn.stage = Stage::Over;
                turn.record.description = FaultRecord::LEFT_OUT.into();
            }
        });
    }

    /// Skips the turns that have not struck, and heals the others. Returns the errors of the harness.
    pub(super) async fn end(&mut self) -> Vec<String> {
        self.shared.board.send_modify(|it| it.is_closed = true);
        std::mem::take(&mut self.tasks).join_all().await.concat()
    }
}

impl Shared {
    async fn wait(&self, is_met: impl FnMut(&Board) -> bool) {
        // Never fails, because this is a sender.
        let _ = self.board.subscribe().wait_for(is_met).await;
    }

    fn update(&self, at: usize, change: impl FnOnce(&mut Turn)) {
        self.board.send_modify(|board| change(&mut board.turns[at]));
    }

    fn entry(&self, at: usize) -> (FaultEntry, u64) {
        let turn = &self.board.borrow().turns[at];
        (turn.entry.clone(), turn.seed)
    }

    fn recorder(&self) -> Option<&Recorder> {
        self.recorder.get().map(|it| &**it)
    }

    async fn watch(&self, at: usize) -> Result<Option<Watch>, NemesisError> {
        let (entry, seed) = self.entry(at);
        let Some(after) = &entry.when.after else {
            return Ok(None);
        };
        let (nodes, freeze) = (entry.when.watch.as_ref(), entry.freezes_at_event());
        self.events
            .watch(after, nodes, seed, freeze)
            .await
            .map(Some)
    }

    /// Runs something unless the turns end first.
    async fn unless_closed<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.wait(|it| it.is_closed) => None,
            done = work => Some(done),
        }
    }

    /// Waits for the moment of a turn. Returns false if it never comes.
    async fn await_cue(&self, at: usize, entry: &FaultEntry) -> bool {
        match entry.when.from {
            Some(Cue::Previous) => {
                self.wait(|it| it.turns[at - 1].stage >= Stage::Installed)
                    .await;
                if !self.board.borrow().turns[at - 1].record.has_struck() {
                    return false;
                }
            }
            Some(Cue::Recovery) => {
                self.wait(|it| it.turns[at].stage >= Stage::Cued).await;
                if self.board.borrow().turns[at].stage == Stage::Over {
                    return false;
                }
            }
            Some(Cue::Start) | None => {}
        }
        sleep(entry.when.at.first().copied().unwrap_or_default().0).await;
        true
    }

    /// Takes a turn. `watch` is the wait for its event, if that has begun. Returns the errors of the harness.
    async fn take(&self, at: usize, mut watch: Option<Watch>) -> Vec<String> {
        let ((entry, _), mut errors) = (self.entry(at), Vec::new());
        let mut event = None;
        if self.unless_closed(self.await_cue(at, &entry)).await == Some(true) {
            let watching = async {
                if watch.is_none() {
                    watch = self.watch(at).await?;
                }
                let Some(watch) = &mut watch else {
                    return Ok(Some(None));
                };
                let limit = entry.when.within.map_or(Duration::MAX, |it| it.0);
                let event = self.unless_closed(timeout(limit, &mut watch.event)).await;
                Ok(event.and_then(Result::ok).transpose()?.map(Some))
            };
            event = watching.await.transpose();
        }
        let installed = match event {
            Some(event) => self.install(at, event, &mut errors).await,
            None => None,
        };
        if let Some(watch) = watch
            && let Err(error) = self.events.end(watch).await
        {
            errors.push(chain("cannot remove a trigger", &error));
        }
        if let Some((id, lasts)) = installed {
            self.update(at, |turn| turn.stage = Stage::Installed);
            self.unless_closed(sleep(lasts)).await;
            let healed = self.events.nemesis.heal(id).await;
            let recorder = self.recorder();
            self.update(at, |it| {
                errors.extend(effects::record_end(&mut it.record, healed, recorder));
            });
        }
        self.update(at, |turn| {
            turn.stage = Stage::Over;
            if let Some(after) = entry
                .when
                .after
                .as_ref()
                .filter(|_| turn.record.start_ns == 0 && !turn.record.has_struck())
                && !turn.record.is_left_out()
            {
                turn.record.description = format!("skipped: condition never met: {after}");
            }
        });
        errors
    }

    /// Returns the ID of the fault, and how long it lasts.
    async fn install(
        &self,
        at: usize,
        event: Result<Option<Event>, NemesisError>,
        errors: &mut Vec<String>,
    ) -> Option<(u64, Duration)> {
        let (entry, seed) = self.entry(at);
        self.events.tally.fault_begins();
        self.update(at, |turn| {
            (turn.stage, turn.record.end_ns) = (Stage::Striking, None);
            turn.record.start_ns = self.recorder().map_or(0, Recorder::now_ns);
            turn.record.set_outcome(TurnOutcome::Uncertain);
        });
        let installing = async { self.events.install(&entry.fault, event?, seed).await };
        let installed = match installing.await {
            Ok(installed) => installed,
            Err(error) => {
                let recorder = self.recorder();
                self.update(at, |it| {
                    errors.extend(effects::record_failure(&mut it.record, &error, recorder));
                });
                return None;
            }
        };
        let survivors = match self.launchers.get() {
            Some(launchers) => launchers.survivors(&installed, &self.events.probes).await,
            None => Vec::new(),
        };
        self.update(at, |it| {
            effects::record_start(&mut it.record, &installed, &survivors, self.recorder());
        });
        let lasts = match entry.when.lasts {
            _ if installed.is_over => Duration::ZERO,
            Some(lasts) => {
                let (mean, jitter) = (lasts.mean.0, lasts.jitter.0);
                let mut random = generator::random(seed, "lasts", 0);
                random.random_range(mean.saturating_sub(jitter)..=mean + jitter)
            }
            None => DEFAULT_DURATION,
        };
        Some((installed.id, lasts))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_followers_of_a_skipped_turn_are_awaited_until_they_are_skipped_too() {
        let is_busy = |stages: [Stage; 2]| {
            let turns = ["recovery", "previous"]
                .into_iter()
                .zip(stages)
                .map(|(from, stage)| {
                    let mut record = FaultRecord::new(0, "kill", 0);
                    effects::record_skipped(&mut record, "its moment never came", None);
                    let entry = serde_json::json!({"kill": "one", "from": from});
                    Turn {
                        entry: serde_json::from_value(entry).unwrap(),
                        seed: 0,
                        stage,
                        record,
                    }
                });
            Board {
                turns: turns.collect(),
                is_closed: false,
            }
            .is_busy()
        };
        assert!(is_busy([Stage::Over, Stage::Waiting]));
        assert!(!is_busy([Stage::Over, Stage::Over]));
        assert!(!is_busy([Stage::Cued, Stage::Waiting]));
    }
}
