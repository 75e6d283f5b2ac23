//! All turns of a run's faults: begins them, waits for them, and ends them.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures::FutureExt;
use ordeal_nemesis::{Fault, NemesisError, Target};
use ordeal_playbook::{Cue, While};
use ordeal_store::verdict::{FaultRecord, Outage};
use ordeal_system::generator;
use rand::RngExt;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::board::{Board, Closed, Stage, Turn};
use super::conditions::Conditions;
use super::events::Watch;
use super::launchers::Launchers;
use super::life_cycle::{LifeCycle, Shared};
use super::{chain, effects};
use crate::plan::{DEFAULT_DURATION, Plan};
use crate::recorder::Recorder;

#[derive(Debug)]
pub(crate) struct Turns {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

impl Turns {
    /// Has the turns of the entries with `from`. The timetable adds the others when they are due.
    pub(super) fn new(plan: &Plan, conditions: Conditions) -> Turns {
        let mut board = Board::default();
        let entries = plan.loaded.playbook.faults.iter().enumerate();
        let entries: Vec<_> = entries
            .filter(|(_, entry)| entry.when.from.is_some())
            .collect();
        let acts = entries.chunk_by(|_, next| next.1.when.follows());
        let turns = acts.flat_map(|act| act.repeat(act[0].1.when.times.unwrap_or(1) as usize));
        for (at, (index, entry)) in turns.enumerate() {
            let seed = generator::random(plan.seed, "single-turn", at as u64).random();
            let lasts = entry.when.lasts.map_or(DEFAULT_DURATION, |lasts| {
                let (mean, jitter) = (lasts.mean.0, lasts.jitter.0);
                let mut random = generator::random(seed, "lasts", 0);
                random.random_range(mean.saturating_sub(jitter)..=mean + jitter)
            });
            board.turns.push(Turn::new(index, entry, seed, lasts));
            effects::record_skipped(board.record(at, 0), "its moment never came", None);
        }
        let promise = plan.loaded.playbook.expect.available.as_ref();
        // A write only counts as failed when it has timed out, and each node must have failed one at both ends.
        let margin = 2 * plan.system.definition.client.timeout.0 + Duration::from_secs(2);
        let shared = Shared {
            time_to_prove_stall: promise
                .filter(|it| it.hold_faults && it.during == Some(While::Majority))
                .map(|it| it.within.0 + margin),
            conditions,
            board: watch::Sender::new(board),
            recorder: OnceLock::new(),
            launchers: OnceLock::new(),
            order: Mutex::default(),
            cast: Mutex::default(),
        };
        Turns {
            shared: Arc::new(shared),
            tasks: JoinSet::new(),
        }
    }

    fn spawn(&mut self, at: usize, watch: Option<Watch>) {
        let shared = Arc::clone(&self.shared);
        self.tasks.spawn(async move {
            let running = AssertUnwindSafe(LifeCycle::new(&shared, at).run(watch));
            let has_panicked = running.catch_unwind().await.is_err();
            shared.fail(has_panicked.then(|| "a fault panicked; see stderr".into()));
            shared.enter(at, Stage::Over);
        });
    }

    /// Must be called before the daemons start. Returns when their calls are being watched.
    pub(crate) async fn begin(&mut self) -> Result<(), NemesisError> {
        let turns = self.shared.board.borrow().turns.clone();
        for (at, turn) in turns.iter().enumerate() {
            let mut watch = None;
            if turn.entry.when.from == Some(Cue::Start) {
                watch = self.shared.watch(turn).await?;
            }
            self.spawn(at, watch);
        }
        Ok(())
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

    /// Skips the turns that have not struck, and heals the others.
    pub(super) async fn end(&mut self) {
        let shared = &self.shared;
        shared.board.send_modify(|it| it.closed = Closed::All);
        std::mem::take(&mut self.tasks).join_all().await;
        for error in shared.conditions.finish().await {
            shared.fail(Some(chain("cannot wait for an event", &error)));
        }
        shared
            .board
            .send_modify(|it| effects::unsettle_idle_turns(&mut it.records));
    }
}

/// For the timetable.
impl Turns {
    pub(super) fn start_clock(&self) {
        self.shared
            .board
            .send_modify(|it| it.zero = Some(Instant::now()));
    }

    /// True while the hosts install or heal one of its faults.
    pub(super) fn is_acting(&self) -> bool {
        self.shared.order.try_lock().is_err()
    }

    fn add(&self, turn: Turn) -> usize {
        let at = self.shared.board.borrow().turns.len();
        self.shared.board.send_modify(|it| it.turns.push(turn));
        at
    }

    /// Begins a turn, and waits until it has reached a stage. Returns its place on the board.
    async fn begin_and_await(&mut self, turn: Turn, awaited: Stage) -> usize {
        let at = self.add(turn);
        self.spawn(at, None);
        self.shared.wait(|it| it.turns[at].stage >= awaited).await;
        at
    }

    /// Begins a turn, and returns when the next one may begin. A turn with an event has then been armed, so
    /// that it cannot miss an event that the next fault causes.
    pub(super) async fn take(&mut self, turn: Turn) {
        let awaited = if turn.entry.when.event().is_some() {
            Stage::Armed
        } else if turn.entry.fault.installs_in_background() {
            Stage::Striking
        } else if turn.entry.fault.is_instant() {
            Stage::Over
        } else {
            Stage::Installed
        };
        self.begin_and_await(turn, awaited).await;
    }

    /// Lets an operator take a turn. The timetable and its faults stand still meanwhile.
    pub(super) async fn take_by_hand(&self, turn: Turn, step: impl AsyncFnOnce(&mut FaultRecord)) {
        let shared = &self.shared;
        let _order = shared.order.lock().await;
        let (at, began) = (self.add(turn), Instant::now());
        shared.conditions.events.tally.fault_begins();
        let mut record = shared.record(at, |it, _| it.clone());
        step(&mut record).await;
        shared.record(at, |it, _| *it = record);
        shared
            .board
            .send_modify(|it| it.zero = it.zero.map(|zero| zero + began.elapsed()));
        shared.enter(at, Stage::Over);
    }

    pub(super) fn skip(&self, turn: Turn, reason: &str) {
        let at = self.add(turn);
        self.shared.record(at, |it, recorder| {
            effects::record_skipped(it, reason, recorder);
        });
        self.shared.enter(at, Stage::Over);
    }

    /// Skips the turns that still wait for their event, and heals the others once all are installed.
    pub(crate) async fn end_timed(&self) {
        let shared = &self.shared;
        for (closed, stage) in [
            (Closed::Waiting, Stage::Installed),
            (Closed::Timed, Stage::Over),
        ] {
            shared.board.send_modify(|it| it.closed = closed);
            shared
                .wait(|it| it.timed().all(|turn| turn.stage >= stage))
                .await;
        }
    }
}

/// For a nemesis program.
impl Turns {
    pub(super) fn fail(&self, error: String) {
        self.shared.fail(Some(error));
    }

    /// Begins a turn, and waits until its outcome is known. Returns its place on the board, and its record.
    pub(super) async fn take_whole(&mut self, turn: Turn) -> (usize, FaultRecord) {
        let awaited = if turn.entry.fault.is_instant() {
            Stage::Over
        } else {
            Stage::Installed
        };
        let at = self.begin_and_await(turn, awaited).await;
        (at, self.shared.record(at, |it, _| it.clone()))
    }

    /// Heals a turn, unless it is over.
    pub(super) async fn release(&self, at: usize) -> FaultRecord {
        let shared = &self.shared;
        shared
            .board
            .send_modify(|it| it.turns[at].is_released = true);
        shared.wait(|it| it.turns[at].stage == Stage::Over).await;
        shared.record(at, |it, _| it.clone())
    }

    /// The record of a turn that is not over.
    pub(super) fn lasting(&self, at: usize) -> Option<FaultRecord> {
        let stage = self.shared.board.borrow().turns[at].stage;
        (stage < Stage::Over).then(|| self.shared.record(at, |it, _| it.clone()))
    }
}

/// For the turns with `from`.
impl Turns {
    pub(crate) fn cues(&self) -> Vec<Cue> {
        let board = self.shared.board.borrow();
        board
            .turns
            .iter()
            .map_while(|it| it.entry.when.from)
            .collect()
    }

    /// The number of turns that have struck.
    pub(crate) fn struck(&self) -> usize {
        self.shared.board.borrow().struck()
    }

    /// Waits until more than a number of turns have struck.
    pub(crate) async fn strike(&self, before: usize) {
        self.shared.wait(|it| it.struck() > before).await;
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

    /// Waits until all that is left of the first turns is a `silence` of all clients, which ends an act.
    pub(crate) async fn closing_silence(&self, turns: usize) {
        let is_closing = |turn: &Turn| {
            turn.entry.fault == Fault::silence(Target::All)
                && turn.stage == Stage::Installed
                && turn.follows_previous()
        };
        let is_all_that_is_left = |board: &Board| {
            let first = board.turns[..turns].iter();
            let mut left = first.filter(|turn| turn.stage < Stage::Over).peekable();
            left.peek().is_some() && left.all(is_closing)
        };
        self.shared.wait(is_all_that_is_left).await;
    }

    /// Begins a turn with `from: recovery`.
    pub(crate) fn cue(&self, at: usize) {
        self.shared.enter(at, Stage::Cued);
    }

    /// True if a turn begins a scene.
    pub(crate) fn recasts(&self, at: usize) -> bool {
        self.shared.board.borrow().turns[at].entry.when.recast
    }

    /// True if a turn is a restart that could free a member which earlier faults have left behind: one with `read_back`, or
    /// the last. Others are part of a sequence that silent clients would disturb. Any turn after an act with `silence` counts
    /// too, because that act was meant to leave a member without help.
    pub(crate) fn may_hide_lag(&self, at: usize) -> bool {
        let board = self.shared.board.borrow();
        let entry = &board.turns[at].entry;
        let restarts = matches!(
            FaultRecord::outage_of(entry.fault.kind()),
            Some(Outage::Down | Outage::Restart)
        );
        let is_last = board.turns[at + 1..]
            .iter()
            .all(|it| it.entry.when.from != Some(Cue::Recovery));
        let act_before = board.turns[..at].iter().rev();
        let follows_silence = act_before
            .take_while(|it| it.follows_previous())
            .any(|it| matches!(it.entry.fault, Fault::Silence(_)) && board.has_struck(it));
        follows_silence || restarts && (entry.when.read_back || is_last) && board.struck() > 0
    }

    /// Skips a turn with `from: recovery`, and those that follow from it.
    pub(crate) fn leave_out(&self, first: usize, why: &str) {
        self.shared.board.send_modify(|board| {
            let later = board.turns[first + 1..].iter();
            for at in first..=first + later.take_while(|it| it.follows_previous()).count() {
                board.turns[at].stage = Stage::Over;
                let record = board.record(at, 0);
                record.is_left_out = true;
                record.action = format!("skipped: {why}");
            }
        });
    }
}
