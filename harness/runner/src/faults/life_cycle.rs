//! The life cycle of every turn of a fault: wait for its cue and its event, install, hold, heal.
//!
//! Each turn has a task of its own, so that nothing delays it at its event, and so that it can strike while
//! the daemons start for the first time.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures::future::OptionFuture;
use ordeal_nemesis::{Fault, Healed, Installed, NemesisError};
use ordeal_playbook::{Cast, Cue, Until};
use ordeal_store::verdict::{FaultRecord, Settled, Trigger, TurnOutcome};
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio::time::{sleep, timeout};

use super::ballast::Sending;
use super::board::{Board, Closed, Stage, Turn};
use super::conditions::{Condition, Conditions, POLL_INTERVAL};
use super::events::Watch;
use super::launchers::Launchers;
use super::{chain, effects};
use crate::checks::stalls;
use crate::recorder::Recorder;

/// What all turns of a run share.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) conditions: Conditions,
    pub(super) board: watch::Sender<Board>,
    /// Set when the history begins.
    pub(super) recorder: OnceLock<Arc<Recorder>>,
    pub(super) launchers: OnceLock<Launchers>,
    /// Turns of the timetable hold it to install and to heal, so that slow hosts do not change their order.
    pub(super) order: Mutex<()>,
    pub(super) cast: Mutex<Option<Cast>>,
    /// With `hold_faults`: how long a fault must last to prove a stall.
    pub(super) time_to_prove_stall: Option<Duration>,
}

impl Shared {
    pub(super) async fn wait(&self, is_met: impl FnMut(&Board) -> bool) {
        // Never fails, because this is a sender.
        let _ = self.board.subscribe().wait_for(is_met).await;
    }

    pub(super) fn enter(&self, at: usize, stage: Stage) {
        self.board.send_modify(|it| it.turns[at].stage = stage);
    }

    /// Notes an error of the harness, if there is one.
    pub(super) fn fail(&self, error: Option<String>) {
        self.board.send_modify(|it| it.errors.extend(error));
    }

    /// Changes the record of a turn.
    pub(super) fn record<T>(
        &self,
        at: usize,
        change: impl FnOnce(&mut FaultRecord, Option<&Recorder>) -> T,
    ) -> T {
        let (recorder, mut result) = (self.recorder.get().map(|it| &**it), None);
        self.board.send_modify(|board| {
            let record = board.record(at, recorder.map_or(0, Recorder::now_ns));
            result = Some(change(record, recorder));
        });
        result.expect("the change was made")
    }

    /// Begins to watch the nodes, if the turn waits for an event.
    pub(super) async fn watch(&self, turn: &Turn) -> Result<Option<Watch>, NemesisError> {
        let Turn { entry, seed, .. } = turn;
        let Some(event) = entry.when.event() else {
            return Ok(None);
        };
        let freeze = entry.freezes_at_event();
        let watching = self
            .conditions
            .events
            .watch(event, &entry.when, *seed, freeze);
        watching.await.map(Some)
    }
}

/// One turn on its way.
pub(super) struct LifeCycle<'a> {
    shared: &'a Shared,
    /// Its index on the board.
    at: usize,
    turn: Turn,
    /// The time of the timetable at which it began.
    due: Duration,
}

impl<'a> LifeCycle<'a> {
    pub(super) fn new(shared: &'a Shared, at: usize) -> Self {
        let turn = shared.board.borrow().turns[at].clone();
        let due = shared.board.borrow().clock();
        LifeCycle {
            shared,
            at,
            turn,
            due,
        }
    }

    /// `watch` is the wait for its event, if that has begun.
    pub(super) async fn run(mut self, mut watch: Option<Watch>) {
        let mut struck = None;
        if self.await_cue().await
            && self.take_parts().await
            && let Some(event) = self.await_event(&mut watch).await
        {
            let watched = watch.as_ref().and_then(|it| it.drawn.clone());
            self.let_arm(Cue::BeforePrevious, Stage::Due).await;
            struck = self.install(event, watched).await;
        }
        if let Some(watch) = watch {
            let error = self.shared.conditions.events.end(watch).await.err();
            let error = error.map(|it| chain("cannot remove a trigger", &it));
            self.shared.fail(error);
        }
        if let Some((installed, until)) = struck {
            self.shared.enter(self.at, Stage::Installed);
            let (when, tally) = (&self.turn.entry.when, &self.shared.conditions.events.tally);
            if let (true, Some(Until::Writes(count))) = (when.hurry, &when.until) {
                tally.hurry(*count);
            }
            let traffic = self.begin_traffic(&installed);
            let order = self.hold(&installed, until).await;
            if when.hurry {
                tally.hurry(0);
            }
            self.let_arm(Cue::BeforeHeal, Stage::Ending).await;
            let affected = self.end_traffic(&installed, traffic).await;
            self.heal(installed, affected, order).await;
        }
    }

    /// Carries out the faults that change what the clients send. The nemesis has only chosen their nodes.
    fn begin_traffic(&self, installed: &Installed) -> Option<Sending> {
        let events = &self.shared.conditions.events;
        match &installed.settled {
            Fault::Silence(_) => events.tally.silence(installed.id, &installed.targets),
            Fault::Ballast(ballast) => {
                match Sending::start(ballast, &installed.targets, &events.system, self.turn.seed) {
                    Ok(sending) => return Some(sending),
                    Err(why) => self
                        .shared
                        .fail(Some(format!("cannot send ballast: {why}"))),
                }
            }
            _ => {}
        }
        None
    }

    /// Returns the number of writes, if the fault has sent any.
    async fn end_traffic(&self, installed: &Installed, sending: Option<Sending>) -> Option<u64> {
        if let Fault::Silence(_) = installed.settled {
            let tally = &self.shared.conditions.events.tally;
            tally.silence(installed.id, &[]);
        }
        OptionFuture::from(sending.map(Sending::stop)).await
    }

    /// Gives the turns with a cue the time to watch their nodes.
    async fn let_arm(&self, cue: Cue, stage: Stage) {
        if self.shared.board.borrow().is_held_up(self.at, cue) {
            self.shared.enter(self.at, stage);
            self.shared.wait(|it| !it.is_held_up(self.at, cue)).await;
        }
    }

    /// Puts nodes in the place of the parts in its entry. Returns false if the turn is skipped.
    async fn take_parts(&mut self) -> bool {
        let (shared, entry) = (self.shared, &mut self.turn.entry);
        if !entry.when.recast && !Cast::is_needed_by(entry) {
            return true;
        }
        let mut current = shared.cast.lock().await;
        let named = shared
            .conditions
            .events
            .group(entry.when.group.as_ref(), false);
        let named = match named.await {
            Ok(group) => group.map(|it| it.name),
            Err(error) => {
                shared.fail(shared.record(self.at, |it, recorder| {
                    effects::record_failure(it, &error, recorder)
                }));
                return false;
            }
        };
        let is_kept = |cast: &Cast| {
            !entry.when.recast && (named.is_none() || cast.group.is_none() || named == cast.group)
        };
        let cast = match current.take().filter(is_kept) {
            None => shared.conditions.cast(entry.when.group.as_ref()).await,
            cast => cast,
        };
        let Some(cast) = cast else {
            shared.record(self.at, |it, recorder| {
                effects::record_skipped(it, "no node reported a leader", recorder);
            });
            return false;
        };
        if entry.when.recast {
            shared.record(self.at, |it, _| it.parts.clone_from(&cast.parts));
        }
        let filled = current.insert(cast).fill(entry).map(|it| *entry = it);
        if filled.is_none() {
            shared.record(self.at, |it, recorder| {
                effects::record_skipped(it, "no node has its part", recorder);
            });
        }
        filled.is_some()
    }

    /// Runs something unless the turn must end first. A turn of the timetable must end at `timed`.
    async fn unless<T>(&self, timed: Closed, work: impl Future<Output = T>) -> Option<T> {
        let own = if self.turn.is_timed() {
            timed
        } else {
            Closed::All
        };
        tokio::select! {
            biased;
            () = self.shared.wait(|it| it.closed >= own) => None,
            done = work => Some(done),
        }
    }

    /// Waits for the moment in `from`. Returns false if it never comes.
    async fn await_cue(&self) -> bool {
        let (shared, at, when) = (self.shared, self.at, &self.turn.entry.when);
        let waiting = async {
            let has_come = match when.from {
                None | Some(Cue::Start) => return true,
                Some(Cue::Previous) => {
                    shared
                        .wait(|it| it.turns[it.previous(at)].stage >= Stage::Installed)
                        .await;
                    let board = shared.board.borrow();
                    board.has_struck(&board.turns[board.previous(at)])
                }
                Some(cue @ (Cue::BeforePrevious | Cue::BeforeHeal)) => {
                    let stage = if cue == Cue::BeforeHeal {
                        Stage::Ending
                    } else {
                        Stage::Due
                    };
                    let previous = shared.board.borrow().previous(at);
                    shared.wait(|it| it.turns[previous].stage >= stage).await;
                    shared.board.borrow().turns[previous].stage == stage
                }
                Some(Cue::Recovery) => {
                    shared.wait(|it| it.turns[at].stage >= Stage::Cued).await;
                    shared.board.borrow().turns[at].stage < Stage::Over
                }
            };
            if has_come {
                sleep(when.at.first().copied().unwrap_or_default().0).await;
            }
            has_come
        };
        self.unless(Closed::All, waiting).await == Some(true)
    }

    /// Waits for the event in `after`, if there is one. Returns None if the turn is skipped.
    async fn await_event(
        &self,
        watch: &mut Option<Watch>,
    ) -> Option<Result<Option<Trigger>, NemesisError>> {
        if watch.is_none() {
            match self.shared.watch(&self.turn).await {
                Ok(begun) => *watch = begun,
                Err(error) => return Some(Err(error)),
            }
        }
        let when = &self.turn.entry.when;
        let (Some(watch), Some(after)) = (watch, &when.after) else {
            return Some(Ok(None));
        };
        self.shared.enter(self.at, Stage::Armed);
        let limit = when.within.map_or(Duration::MAX, |it| it.0);
        let waiting = self.unless(Closed::Waiting, timeout(limit, &mut watch.event));
        let event = waiting.await.and_then(Result::ok);
        if event.is_none() {
            let why = format!("condition never met: {after}");
            self.shared.record(self.at, |it, recorder| {
                effects::record_skipped(it, &why, recorder);
            });
        }
        event.map(|it| it.map(Some))
    }

    async fn keep_order(&self, is_needed: bool) -> Option<MutexGuard<'a, ()>> {
        let is_needed = is_needed && self.turn.is_timed();
        OptionFuture::from(is_needed.then(|| self.shared.order.lock())).await
    }

    /// Returns the installed fault, and its `until`.
    async fn install(
        &self,
        event: Result<Option<Trigger>, NemesisError>,
        watched: Option<Vec<String>>,
    ) -> Option<(Installed, Option<Condition>)> {
        let (shared, at, Turn { entry, seed, .. }) = (self.shared, self.at, &self.turn);
        let events = &shared.conditions.events;
        let order = self.keep_order(entry.when.event().is_none()).await;
        // A change of members is slow, so other faults go on meanwhile.
        let _order = order.filter(|_| !entry.fault.installs_in_background());
        // Only writes during the fault count. Any other event may follow from it at once.
        let counts_writes = matches!(entry.when.until, Some(Until::Writes(_)));
        let await_end = || shared.conditions.until(&entry.when, *seed);
        let mut until = OptionFuture::from((!counts_writes).then(await_end)).await;
        events.tally.fault_begins();
        let struck = shared.board.borrow().clock();
        shared.board.send_modify(|board| {
            (board.turns[at].stage, board.turns[at].struck) = (Stage::Striking, struck);
        });
        shared.record(at, |it, recorder| {
            (it.start_ns, it.end_ns) = (recorder.map_or(0, Recorder::now_ns), None);
            it.set_outcome(TurnOutcome::Uncertain);
        });
        let trigger = event.as_ref().ok().cloned().flatten();
        let installing = async {
            let event = event?;
            let group = events.group(entry.when.group.as_ref(), entry.fault.needs_leader());
            let group = group.await?;
            shared.record(at, |it, _| {
                it.group = group.as_ref().map(|it| it.name.clone());
            });
            events
                .install(&entry.fault, event.as_ref(), group.as_ref(), *seed)
                .await
        };
        let result = installing.await;
        let attempted = match &result {
            Ok(installed) => Some(&installed.settled),
            Err(error) => error.attempt().map(|it| &it.settled),
        };
        let settled = attempted.cloned().map(|fault| Settled {
            fault,
            at_ns: struck.as_nanos() as u64,
            lasts_ns: self.turn.lasts.as_nanos() as u64,
            due_ns: (self.turn.is_timed() && entry.when.event().is_some())
                .then_some(self.due.as_nanos() as u64),
            watched,
        });
        shared.record(at, |it, _| it.settled = settled);
        let installed = result.map_err(|error| {
            shared.fail(shared.record(at, |it, recorder| {
                effects::record_failure(it, &error, recorder)
            }));
        });
        let installed = installed.ok()?;
        if until.is_none() {
            until = Some(await_end().await);
        }
        let survivors = match shared.launchers.get() {
            Some(launchers) => launchers.survivors(&installed, &events.probes).await,
            None => Vec::new(),
        };
        shared.record(at, |it, recorder| {
            it.trigger = trigger;
            effects::record_start(it, &installed, &survivors, recorder);
        });
        Some((installed, until.flatten()))
    }

    /// Waits until the time of the fault is over, its `until` holds, or the turn must end.
    async fn hold(
        &self,
        installed: &Installed,
        until: Option<Condition>,
    ) -> Option<MutexGuard<'a, ()>> {
        let (shared, lasts) = (self.shared, self.turn.lasts);
        if installed.is_over {
            return self.keep_order(true).await;
        }
        let (began, began_at) = (Instant::now(), shared.board.borrow().clock());
        // A partition lasts until its rules are gone. Removing them takes about as long as adding them.
        let lead = match self.turn.entry.fault {
            Fault::Partition(_) => installed.took.min(lasts / 2),
            _ => Duration::ZERO,
        };
        // The timetable stands still during a manual step.
        let held = || {
            if self.turn.is_timed() {
                shared.board.borrow().clock().saturating_sub(began_at) + lead
            } else {
                began.elapsed()
            }
        };
        let longest_pause = until.as_ref().map_or(lasts, |_| POLL_INTERVAL);
        let mut is_overdue = false;
        let order = loop {
            let left = lasts.saturating_sub(held());
            let pause = sleep(if is_overdue {
                POLL_INTERVAL
            } else {
                left.min(longest_pause)
            });
            let is_closed = tokio::select! {
                paused = self.unless(Closed::Timed, pause) => paused.is_none(),
                () = shared.wait(|it| it.turns[self.at].is_released) => true,
            };
            let order = self.keep_order(true).await;
            let is_met = OptionFuture::from(until.as_ref().map(|it| shared.conditions.is_met(it)));
            is_overdue = held() >= lasts;
            if is_closed
                || (is_overdue && !self.may_prove_stall(held()))
                || is_met.await == Some(true)
            {
                break order;
            }
        };
        let held = held().min(lasts);
        shared.record(self.at, |record, _| {
            if let Some(settled) = &mut record.settled {
                settled.lasts_ns = held.as_nanos() as u64;
            }
        });
        order
    }

    /// True if writes have stopped under this fault although a majority is connected. Healing it would hide the stall.
    fn may_prove_stall(&self, held: Duration) -> bool {
        /// A shorter fault is about its timing, and a shorter silence is an election.
        const LEAST: Duration = Duration::from_millis(1500);
        let (shared, events) = (self.shared, &self.shared.conditions.events);
        let Some((limit, recorder)) = shared.time_to_prove_stall.zip(shared.recorder.get()) else {
            return false;
        };
        if self.turn.lasts < LEAST || held >= limit {
            return false;
        }
        let now_ns = recorder.now_ns();
        let faults = shared.board.borrow().records.clone();
        let silent_ns = now_ns.saturating_sub(LEAST.as_nanos() as u64)..now_ns;
        events
            .tally
            .read(|counts| stalls::is_under_way(&events.system, &faults, counts, &silent_ns))
    }

    /// `affected` is set for a fault whose effect the hosts do not count.
    async fn heal(
        &self,
        installed: Installed,
        affected: Option<u64>,
        order: Option<MutexGuard<'_, ()>>,
    ) {
        let (shared, at) = (self.shared, self.at);
        let events = &shared.conditions.events;
        // A node that is down makes this question slow, so the turn does not wait for the answer.
        let asking = installed.leader.as_ref().map(|_| events.probes.leaders());
        let healing = async {
            let healed = events.nemesis.heal(installed.id).await;
            let healed = healed.map(|it| Healed {
                affected: it.affected.or(affected),
                ..it
            });
            shared
                .fail(shared.record(at, |it, recorder| effects::record_end(it, healed, recorder)));
            shared.enter(at, Stage::Over);
            drop(order);
        };
        let (leaders, ()) = tokio::join!(OptionFuture::from(asking), healing);
        if let Some((before, after)) = installed.leader.zip(leaders) {
            shared.record(at, |it, _| effects::record_leadership(it, before, after));
        }
    }
}
