//! The steps of an operator's command: their locks, and what a signal does to them.
//!
//! A command is either in a step or at rest. At rest, a signal ends it at once. In a step, the first
//! signal lets the step finish, and a second one abandons it. Either way, the command says what state
//! it left and which command continues.
//!
//! A command checks the quorum and acts under one lock on the hosts. `restart`, `upgrade` and the changes of
//! members release this lock between two nodes and while a learner catches up, and check again before they
//! continue. Only one of `restart`, `upgrade`, `wipe`, `backup`, `recover`, `deploy` and `members` runs at a
//! time; a second one is refused, except that a backup waits.

use std::cell::RefCell;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use ordeal_control::Control;
use ordeal_control::lock::{ClusterLock, LockError, Use};
use ordeal_control::signals;
use ordeal_control::stderr::note;
use ordeal_store::exit::{Refused, Unfinished};
use tokio::sync::SetOnce;

/// How long a command waits for the step of another one.
const TURN_TIMEOUT: Duration = Duration::from_secs(120);

/// A longer wait is announced.
const SILENT_WAIT: Duration = Duration::from_secs(2);

/// Signals within this time count as one: `timeout` signals both a process and its group.
const SAME_SIGNAL: Duration = Duration::from_millis(500);

/// The progress of a command.
#[derive(Debug)]
pub struct Steps(RefCell<State>);

#[derive(Debug)]
struct State {
    /// The step in progress, such as "the restart of n2". None at rest.
    step: Option<String>,
    /// What the command leaves behind if it ends now, and which command continues.
    left: String,
    has_begun: bool,
    /// The first signal, and when it arrived.
    signal: Arc<SetOnce<(&'static str, Instant)>>,
}

impl Default for Steps {
    fn default() -> Self {
        Self(RefCell::new(State {
            step: None,
            left: "nothing was changed".into(),
            has_begun: false,
            signal: Arc::default(),
        }))
    }
}

impl Steps {
    /// Begins a step. `left` is the state after it is abandoned, with the command that continues.
    pub fn begin(&self, step: String, left: String) {
        let mut state = self.0.borrow_mut();
        (state.step, state.left, state.has_begun) = (Some(step), left, true);
    }

    /// Ends a step, and fails if a signal has arrived during it. `left` is the state now, with the
    /// command that continues.
    pub fn rest(&self, left: String) -> anyhow::Result<()> {
        let mut state = self.0.borrow_mut();
        (state.step, state.left) = (None, left);
        let signal = state.signal.get().copied();
        drop(state);
        signal.map_or(Ok(()), |(signal, _)| Err(self.interrupted(signal)))
    }

    /// False as long as the command has certainly changed nothing.
    pub fn has_begun(&self) -> bool {
        self.0.borrow().has_begun
    }

    /// True if a signal waits for the end of the step.
    pub fn is_interrupted(&self) -> bool {
        self.0.borrow().signal.initialized()
    }

    /// Waits for the first signal.
    pub(crate) async fn interruption(&self) {
        let signal = Arc::clone(&self.0.borrow().signal);
        signal.wait().await;
    }

    fn unfinished(&self, why: impl std::fmt::Display) -> anyhow::Error {
        Unfinished(format!("{why:#}; {}", self.0.borrow().left)).into()
    }

    /// The error for a step that is no longer safe.
    pub fn stopped(&self, why: &str) -> anyhow::Error {
        if self.has_begun() {
            return self.unfinished(format_args!("stopped, because {why}"));
        }
        Refused(format!("refused: {why}")).into()
    }

    fn interrupted(&self, signal: &str) -> anyhow::Error {
        self.unfinished(format_args!("interrupted by {signal}"))
    }

    /// Executes a command, and handles the signals that arrive meanwhile.
    pub(crate) async fn supervise<T>(
        &self,
        command: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let (mut signals, mut command) = (signals::listen(), pin!(command));
        loop {
            let signal = tokio::select! {
                biased;
                Some(signal) = signals.recv() => signal,
                done = &mut command => return done.map_err(|error| self.explain(error)),
            };
            let (step, first) = {
                let state = self.0.borrow();
                (state.step.clone(), state.signal.get().copied())
            };
            match (step, first) {
                (Some(step), None) => {
                    let _ = self.0.borrow().signal.set((signal, Instant::now()));
                    note(format_args!(
                        "{signal}: finishing {step}; press Ctrl-C again to abandon it"
                    ));
                }
                // A terminal that closes can send SIGHUP several times.
                (Some(_), Some((_, at))) if signal == "SIGHUP" || at.elapsed() < SAME_SIGNAL => {}
                _ => return Err(self.interrupted(signal)),
            }
        }
    }

    /// Adds the state to the error of an interrupted step: Ctrl-C also ends the `ssh` of a jump host.
    fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        if self.is_interrupted() && !error.is::<Unfinished>() {
            return self.unfinished(error);
        }
        error
    }

    /// Waits for the steps of other commands, and locks the cluster for a check and its action.
    pub async fn turn(&self, control: &Arc<Control>, purpose: Use) -> anyhow::Result<ClusterLock> {
        self.lock_within(control, purpose, TURN_TIMEOUT).await
    }

    /// Locks the cluster as soon as no other command is in the way.
    pub(crate) async fn lock_within(
        &self,
        control: &Arc<Control>,
        purpose: Use,
        limit: Duration,
    ) -> anyhow::Result<ClusterLock> {
        let (start, mut is_announced) = (Instant::now(), false);
        loop {
            match ClusterLock::try_acquire(control, purpose).await {
                Ok(lock) => return Ok(lock),
                Err(LockError::InUse { holder, .. }) if start.elapsed() < limit => {
                    if !is_announced && start.elapsed() > SILENT_WAIT {
                        note(format_args!("waiting for {holder}"));
                        is_announced = true;
                    }
                }
                Err(error) if self.has_begun() => return Err(self.unfinished(anyhow!(error))),
                Err(error) => return Err(error.into()),
            }
            // At random, because commands that reach different hosts can refuse each other.
            tokio::time::sleep(Duration::from_millis(rand::random_range(50..250))).await;
        }
    }
}
