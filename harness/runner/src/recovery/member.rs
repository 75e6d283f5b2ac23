//! One member on its way back after the faults: is it ready, and does its daemon need another start?

use std::time::{Duration, Instant};

use ordeal_system::Node;

use super::pace::Pace;
use crate::Deployed;

/// A daemon that had to be started again must keep running for this long.
const PROBATION: Duration = Duration::from_secs(5);

/// The pause before the second start of a daemon. It doubles with each start.
const RESTART_PAUSE: Duration = Duration::from_secs(1);
const RESTART_PAUSE_MAX: Duration = Duration::from_secs(16);

/// A daemon that has exited after this many starts keeps exiting, however much work each start is.
const RESTARTS_MIN: u32 = 3;

/// How often a host is asked if a daemon that is starting has exited. That costs much more than a probe.
const SUPERVISION_INTERVAL: Duration = Duration::from_millis(700);

/// What a member owes after the faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Duty {
    Serve,
    /// A learner only has to run: many systems do not let it serve.
    Run,
    /// It may stay down. It still gets one start and its time, so that the final reads test its data.
    Excused,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum State {
    Ready,
    /// Has the answer to the last probe.
    Unready(String),
    Exited,
    /// Its host does not answer, or a command failed there.
    Unreachable(String),
}

#[derive(Debug)]
pub(super) struct Member<'a> {
    pub(super) node: &'a Node,
    /// Its position among all nodes.
    pub(super) index: usize,
    pub(super) duty: Duty,
    /// None before the first probe.
    pub(super) state: Option<State>,
    pub(super) restarts: u32,
    restarted: Option<Instant>,
    supervised: Instant,
    pub(super) pace: Pace,
}

impl<'a> Member<'a> {
    pub(super) fn new(node: &'a Node, index: usize, duty: Duty) -> Self {
        Self {
            node,
            index,
            duty,
            state: None,
            restarts: 0,
            restarted: None,
            supervised: Instant::now(),
            pace: Pace::default(),
        }
    }

    pub(super) fn is_ready(&self) -> bool {
        self.state == Some(State::Ready)
    }

    pub(super) fn is_on_probation(&self) -> bool {
        self.restarted.is_some_and(|at| at.elapsed() < PROBATION)
    }

    /// True if waiting longer cannot change anything.
    pub(super) fn is_settled(&self) -> bool {
        match self.state {
            Some(State::Ready) => !self.is_on_probation(),
            Some(State::Exited) => self.duty == Duty::Excused && self.restarts > 0,
            _ => false,
        }
    }

    pub(super) fn keeps_exiting(&self) -> bool {
        self.restarts >= RESTARTS_MIN && !(self.is_ready() && self.is_settled())
    }

    /// True if it has just been seen to exit, after enough starts.
    pub(super) fn has_failed_enough_starts(&self) -> bool {
        match self.state {
            Some(State::Exited) => self.restarts >= RESTARTS_MIN,
            // A daemon that is slow to fail is started again as soon as its exit is seen.
            None => self.restarts > RESTARTS_MIN,
            _ => false,
        }
    }

    /// Starts the daemon if it has exited on its own, as a supervisor would. Returns true if it had.
    pub(super) async fn supervise(&mut self, deployed: &Deployed, may_start: bool) -> bool {
        self.supervised = Instant::now();
        let supervising = async {
            if !deployed.deployment.has_exited(self.node).await? {
                return anyhow::Ok(false);
            }
            let pause = RESTART_PAUSE * (1 << self.restarts.saturating_sub(1).min(8));
            let is_due = self
                .restarted
                .is_none_or(|at| at.elapsed() >= pause.min(RESTART_PAUSE_MAX));
            self.state = Some(State::Exited);
            if may_start && is_due && !self.is_settled() {
                deployed.deployment.revive(self.node).await?;
                (self.restarts, self.restarted) = (self.restarts + 1, Some(Instant::now()));
                self.state = None;
            }
            Ok(true)
        };
        supervising.await.unwrap_or_else(|error| {
            self.state = Some(State::Unreachable(format!("{error:#}")));
            true
        })
    }

    /// Finds its state. With `is_suspect`, even a node that passes its probe may have exited.
    pub(super) async fn look(&mut self, deployed: &Deployed, is_suspect: bool, may_start: bool) {
        let has_failed = !self.is_ready() && (self.state.is_some() || self.restarts > 0);
        let answer = match self.duty {
            Duty::Run => Ok(()),
            Duty::Serve | Duty::Excused => deployed.probes.ask_ready(self.node).await,
        };
        let may_have_exited =
            answer.is_err() || is_suspect || self.restarts > 0 || self.duty == Duty::Run;
        let is_starting = answer.is_err() && matches!(self.state, Some(State::Unready(_)));
        let is_due = !is_starting || self.supervised.elapsed() >= SUPERVISION_INTERVAL;
        if may_have_exited && is_due && self.supervise(deployed, may_start).await {
            return;
        }
        if has_failed && answer.is_ok() {
            deployed.tally.became_ready(self.index);
        }
        self.state = Some(answer.map_or_else(State::Unready, |()| State::Ready));
    }

    pub(super) async fn sample(&mut self, deployed: &Deployed) {
        if self.pace.is_due(Instant::now()) {
            self.sample_now(deployed).await;
        }
    }

    pub(super) async fn sample_now(&mut self, deployed: &Deployed) {
        match deployed.deployment.activity(self.node).await {
            Ok(activity) => self.pace.add(Instant::now(), activity),
            Err(error) => self.state = Some(State::Unreachable(error.to_string())),
        }
    }
}
