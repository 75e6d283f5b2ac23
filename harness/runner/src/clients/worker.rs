//! Executes the operations that generators produce, and records them.
//!
//! Each worker is a task that executes one operation at a time, as one logical process. If the
//! outcome of an operation is unknown, it may still take effect later. The worker then continues
//! with a new process number.
//!
//! A client program that gives a malformed answer ends the run: its answers must not count as the
//! system's. So does one that crashes all the time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ordeal_checker::history::{Process, Type};
use ordeal_system::generator::{Completion, Generator, Invocation, Pace, Slot};
use ordeal_system::turns::next_turn;
use ordeal_system::workload::{Kind, Shared};
use ordeal_system::{Answer, ClientFailure, Connection, Outcome};
use serde_json::Value;
use tokio::sync::{SetOnce, watch};
use tokio::task::JoinSet;

use super::key_leaders::KeyLeaders;
use crate::recorder::{Line, Recorder};
use crate::tally::{Access, Counts, Measurement, Tally};

/// A client of the system under test.
#[derive(Debug)]
pub(crate) struct Worker {
    /// Number of the current process.
    pub process: u64,
    /// Number of workers. A new process number is the old one plus this.
    pub processes: u64,
    /// Index of the node that this worker belongs to.
    pub home: usize,
    /// Index of the node that it calls. Differs from `home` while it follows the leader.
    pub node: usize,
    /// The names of all nodes.
    pub nodes: Arc<[Arc<str>]>,
    /// The indexes of the nodes that serve clients, in ascending order.
    pub servers: Arc<[usize]>,
    /// Which node to call after one has refused an operation.
    pub(crate) following: Following,
    pub(super) key_leaders: KeyLeaders,
    pub(crate) connection: Connection,
    /// Index of the workload.
    pub workload: usize,
    /// The kind of the workload, which determines the format of the answers.
    pub kind: Kind,
    /// Pause after the node was unavailable.
    pub rest: Duration,
    pub generator: Box<dyn Generator>,
    /// The state that it shares with the other workers of its workload.
    pub shared: Shared,
    /// Schedule of the operations. None means a closed loop.
    pub pace: Option<Pace>,
    /// Number of operations left to invoke.
    pub left: u64,
}

/// A worker's reaction when its node refuses operations because it is not the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Following {
    /// It stays with its node.
    Never,
    /// The client follows the leader. No node has refused an operation yet.
    Ready,
    /// The client follows the leader, and tries another node if it gets no answer.
    Active {
        /// How many operations in a row have failed.
        failures: u32,
        /// The node that it last tried without being sent there.
        guessed: usize,
    },
}

/// The server after the last guess, other than the one that has just failed.
///
/// The guesses go round. If all nodes send a client back to a leader that does not answer, each of them is thus asked,
/// and only then is a stall proven.
fn next_guess(servers: &[usize], guessed: usize, failed: usize) -> usize {
    let later = servers.iter().filter(|server| **server > guessed);
    let mut in_turn = later.chain(servers).copied();
    in_turn.find(|server| *server != failed).unwrap_or(failed)
}

/// How many operations in a row a node may fail before the worker looks for another leader.
const FAILURES_MAX: u32 = 5;

/// After the final heal, a client whose operations have all failed for this long gets a new connection, so
/// that the system is not blamed for a broken one. The time doubles with each.
const RECONNECT_AFTER: Duration = Duration::from_secs(2);

const SILENCE_POLL: Duration = Duration::from_millis(10);

/// The usual words of clients for a condition that does not hold.
const UNMET: [&str; 4] = ["mismatch", "held", "not-held", "empty"];

/// Receives the operations of workers.
pub(crate) trait Sink: Send + Sync {
    /// Called before the request is sent. Returns the time of the invocation.
    fn invoke(&self, line: Line<'_>) -> u64;

    /// Makes sure that the invocations up to a time are in the history even if this process is killed.
    fn flush(&self, _time_ns: u64) {}

    /// Returns how long the process must wait before its next operation.
    fn complete(&self, line: Line<'_>, measurement: Measurement) -> Duration;

    fn fail(&self, failure: ClientFailure);

    /// True once all faults are healed.
    fn is_healed(&self) -> bool;

    /// True if a client whose write has succeeded goes on at once, whatever its rate.
    fn is_hurried(&self) -> bool {
        false
    }

    /// True while the clients of a node must begin no operation.
    fn is_silenced(&self, _node: &str) -> bool {
        false
    }

    /// True if further operations are pointless.
    fn has_failed(&self) -> bool {
        false
    }
}

/// The history and the counts of a run.
#[derive(Debug)]
pub(crate) struct Recording {
    pub recorder: Arc<Recorder>,
    pub(crate) tally: Arc<Tally>,
    /// Set by the first client that failed permanently. All workers stop then.
    pub failure: SetOnce<String>,
}

impl Recording {
    pub(crate) fn new(recorder: &Arc<Recorder>, tally: &Arc<Tally>) -> Arc<Recording> {
        Arc::new(Recording {
            recorder: Arc::clone(recorder),
            tally: Arc::clone(tally),
            failure: SetOnce::new(),
        })
    }
}

impl Sink for Recording {
    fn invoke(&self, line: Line<'_>) -> u64 {
        self.recorder.record(line)
    }

    fn flush(&self, time_ns: u64) {
        self.recorder.flush(time_ns);
    }

    fn complete(&self, line: Line<'_>, measurement: Measurement) -> Duration {
        let time_ns = self.recorder.record(line);
        self.tally.count(time_ns, line, measurement);
        Duration::ZERO
    }

    fn fail(&self, failure: ClientFailure) {
        let why = match failure {
            ClientFailure::Invalid(why) => why,
            ClientFailure::Ended(why) if self.tally.client_ended() => {
                format!("client programs exit too often; most recently, {why}")
            }
            ClientFailure::Ended(_) => return,
        };
        // Only the first failure is kept.
        let _ = self.failure.set(why);
    }

    fn is_healed(&self) -> bool {
        self.tally.read(Counts::is_healed)
    }

    fn is_hurried(&self) -> bool {
        self.tally.read(Counts::is_hurried)
    }

    fn is_silenced(&self, node: &str) -> bool {
        self.tally.read(|it| it.is_silenced(node))
    }

    fn has_failed(&self) -> bool {
        self.failure.initialized() || self.recorder.error().is_some()
    }
}

/// Runs workers until they have no operations left or must stop, and returns them. Pending
/// operations are always completed, because their outcomes belong in the history.
pub(crate) async fn run_workers(
    workers: Vec<Worker>,
    sink: Arc<dyn Sink>,
    stop: watch::Receiver<bool>,
) -> Vec<Worker> {
    run_workers_since(Instant::now(), workers, sink, stop).await
}

/// Like [`run_workers`], with the time from which their paces count.
pub(super) async fn run_workers_since(
    start: Instant,
    workers: Vec<Worker>,
    sink: Arc<dyn Sink>,
    stop: watch::Receiver<bool>,
) -> Vec<Worker> {
    let mut tasks = JoinSet::new();
    for worker in workers {
        tasks.spawn(worker.run(Arc::clone(&sink), stop.clone(), start));
    }
    tasks.join_all().await
}

impl Worker {
    /// The position of this worker among all workers of the run.
    pub(crate) fn slot(&self) -> Slot {
        Slot {
            number: (self.process % self.processes) as usize,
            of: self.processes as usize,
        }
    }

    /// Starts the client, and tries it with an operation that is not recorded, if there is one.
    pub(crate) async fn start(&mut self, trial: Option<&Invocation>) -> Result<(), String> {
        let Some(trial) = trial else {
            let name = self.kind.name();
            let launched = self.connection.launch().await;
            return launched.map_err(|why| {
                format!("the client of the workload `{name}` cannot be started: {why}")
            });
        };
        match self.connection.start(self.process, trial).await {
            Ok(answer) => self.result(trial, &answer).map(drop),
            Err(ClientFailure::Ended(why) | ClientFailure::Invalid(why)) => {
                Err(self.describe_failure(trial, &why))
            }
        }
    }

    /// The value to record for an operation: its result if it succeeded, otherwise its argument.
    fn result<'a>(
        &self,
        invocation: &'a Invocation,
        answer: &'a Answer,
    ) -> Result<&'a Value, String> {
        if answer.outcome != Outcome::Ok {
            return Ok(&invocation.value);
        }
        let result = self.kind.result(invocation, answer.value.as_ref());
        result.map_err(|expected| {
            let got = match &answer.value {
                Some(value) => format!("the value {value}"),
                None => "no value".to_owned(),
            };
            self.describe_failure(
                invocation,
                &format!("it answered with {got}; expected {expected}"),
            )
        })
    }

    fn describe_failure(&self, invocation: &Invocation, why: &str) -> String {
        let Invocation { f, key, value } = invocation;
        let on_key = key.as_ref().map(|key| format!(" on {key}"));
        let (on_key, node) = (on_key.unwrap_or_default(), &self.nodes[self.node]);
        format!(
            "the client of the workload `{}` on {node} failed at `{f} {value}`{on_key}: {why}",
            self.kind.name()
        )
    }

    async fn run(
        mut self,
        sink: Arc<dyn Sink>,
        mut stop: watch::Receiver<bool>,
        start: Instant,
    ) -> Worker {
        let (mut failing_since, mut patience) = (None, RECONNECT_AFTER);
        let mut has_written = false;
        while self.left > 0 && !*stop.borrow_and_update() && !sink.has_failed() {
            let mut due = self
                .pace
                .as_mut()
                .filter(|_| !(has_written && sink.is_hurried()))
                .map(|pace| start + Duration::from_nanos(pace.take()));
            if let Some(due) = due
                && !sleep_until(due, &mut stop).await
            {
                break;
            }
            if sink.is_silenced(&self.nodes[self.node]) {
                self.keep_silent(&*sink, &mut stop).await;
                continue;
            }
            if let Some(preparing) = self.generator.prepare()
                && let Err(why) = preparing.await
            {
                sink.fail(ClientFailure::Invalid(why));
                break;
            }
            // Only now, so that it uses the keys that the other workers use.
            let Some(invocation) = self.generator.next() else {
                break;
            };
            let pause = self.generator.pause();
            if !pause.is_zero() {
                self.pace.iter_mut().for_each(|pace| pace.postpone(pause));
                due = due.map(|due| due + pause);
                if !sleep_until(Instant::now() + pause, &mut stop).await {
                    break;
                }
            }
            self.left -= 1;
            self.turn_to_leader_of(&invocation);
            let answer = self.operate(&invocation, due, &*sink).await;
            has_written = answer.outcome == Outcome::Ok && !self.kind.is_read_only(&invocation);
            self.report(&invocation, &answer);
            let called = self.node;
            let has_leader = self.follow_leader(&answer).await;
            self.note_leader_of(&invocation, called, &answer);
            if !self.is_failure(&invocation, &answer) || !sink.is_healed() {
                failing_since = None;
            } else if failing_since.get_or_insert_with(Instant::now).elapsed() >= patience {
                self.connection.move_to(self.node).await;
                (failing_since, patience) = (None, patience * 2);
            }
            if answer.unavailable && !has_leader && due.is_none() {
                sleep_until(Instant::now() + self.rest, &mut stop).await;
            }
        }
        self
    }

    /// Waits until a silence ends. The operations that were due meanwhile are not made up for.
    async fn keep_silent(&mut self, sink: &dyn Sink, stop: &mut watch::Receiver<bool>) {
        let began = Instant::now();
        while sink.is_silenced(&self.nodes[self.node])
            && sleep_until(Instant::now() + SILENCE_POLL, stop).await
        {}
        if let Some(pace) = &mut self.pace {
            pace.postpone(began.elapsed());
        }
    }

    fn turn_to_leader_of(&mut self, invocation: &Invocation) {
        let leader = invocation
            .key
            .as_ref()
            .and_then(|it| self.key_leaders.of(it));
        if let Some(leader) = leader.filter(|it| *it != self.node) {
            self.node = leader;
            self.connection.switch_to(leader);
        }
    }

    /// Call this after [`follow_leader`](Self::follow_leader), with the node that was `called`.
    fn note_leader_of(&mut self, invocation: &Invocation, called: usize, answer: &Answer) {
        let (Following::Active { .. }, Some(key)) = (self.following, &invocation.key) else {
            return;
        };
        if answer
            .refusal
            .is_some_and(|it| it.leader == Some(self.node))
            && called != self.node
        {
            self.key_leaders.note_referral(key, called, self.node);
        } else if called != self.node {
            self.key_leaders.forget(called);
        } else if answer.outcome == Outcome::Ok && !self.kind.is_read_only(invocation) {
            self.key_leaders.note_served(key, called);
        }
    }

    /// True for a failure that only says that the operation's condition did not hold.
    fn is_unmet(&self, invocation: &Invocation, answer: &Answer) -> bool {
        let (f, error) = (&*invocation.f, answer.error.as_deref());
        let is_plain = !answer.unavailable || error.is_some_and(|it| UNMET.contains(&it));
        answer.outcome == Outcome::Fail
            && (self.kind.expects(f, error) || (self.kind.is_conditional(f) && is_plain))
    }

    /// True if the node did not serve an operation, and did not refer to the leader either.
    fn is_failure(&self, invocation: &Invocation, answer: &Answer) -> bool {
        answer.unavailable && answer.refusal.is_none() && !self.is_unmet(invocation, answer)
    }

    /// Tells the generator the outcome of its operation.
    pub(crate) fn report(&mut self, invocation: &Invocation, answer: &Answer) {
        let has_result = self.kind.answer_format(&invocation.f).is_some();
        let result = answer.value.as_ref().filter(|_| has_result);
        let completion = match answer.outcome {
            Outcome::Ok => Completion::Ok(result.unwrap_or(&invocation.value)),
            Outcome::Fail => Completion::Fail,
            Outcome::Info => Completion::Info,
        };
        self.generator.completed(invocation, completion);
        if let (Outcome::Fail, Some(error)) = (answer.outcome, &answer.error) {
            self.generator.failed_with(invocation, error);
        }
    }

    /// Continues as a new process, with a new connection to a node.
    pub(super) async fn begin_anew(&mut self, node: usize) {
        self.node = node;
        self.process += self.processes;
        self.connection.move_to(node).await;
    }

    /// Continues as a new process, with a new connection to the node that it began with.
    pub(crate) async fn reconnect(&mut self) {
        self.home = self.servers[self.slot().number % self.servers.len()];
        self.begin_anew(self.home).await;
    }

    /// Executes and records an operation. An answer in the wrong format has the outcome `info`.
    pub(super) async fn operate(
        &mut self,
        invocation: &Invocation,
        due: Option<Instant>,
        sink: &dyn Sink,
    ) -> Answer {
        let process = self.process;
        let node = &self.nodes[self.node];
        let line = |kind, value| Line {
            key: invocation.key.as_deref(),
            node: Some(node),
            ..Line::of(Process::Client(process as u32), kind, &invocation.f, value)
        };
        let start = due.unwrap_or_else(Instant::now);
        let time_ns = sink.invoke(line(Type::Invoke, &invocation.value));
        // Lets other workers record their invocations, so that a single flush writes them all.
        next_turn().await;
        sink.flush(time_ns);
        let answer = self.connection.call(process, invocation).await;
        let (outcome, value, error) = match self.result(invocation, &answer) {
            Ok(value) => (answer.outcome, value, answer.error.as_deref()),
            Err(why) => {
                sink.fail(ClientFailure::Invalid(why));
                (Outcome::Info, &invocation.value, Some("wrong-format"))
            }
        };
        let kind = match outcome {
            Outcome::Ok => Type::Ok,
            Outcome::Fail => Type::Fail,
            Outcome::Info => Type::Info,
        };
        let is_expected = outcome == Outcome::Fail && self.kind.expects(&invocation.f, error);
        let access = if self.kind.is_read_only(invocation) {
            Access::Read
        } else if is_expected || self.kind.is_conditional(&invocation.f) {
            Access::Conditional
        } else {
            Access::Write
        };
        let measurement = Measurement {
            workload: self.workload,
            node: self.node,
            answered_by: answer.answerer.index(self.node),
            group: None,
            home: self.home,
            access,
            has_result: access == Access::Read || self.kind.answer_format(&invocation.f).is_some(),
            is_unmet: self.is_unmet(invocation, &answer),
            outcome,
            // For a worker that stays with its node, a redirect is the best a follower can do.
            refused: self.following == Following::Never
                && answer.refusal.is_some_and(|it| it.leader.is_some()),
            is_refusal: answer.refusal.is_some(),
            invoked_ns: time_ns,
            latency: start.elapsed(),
        };
        let completed = Line {
            error,
            revision: answer.revision,
            node: Some(
                measurement
                    .answered_by
                    .map_or(ordeal_system::Answerer::UNKNOWN, |node| &self.nodes[node]),
            ),
            ..line(kind, value)
        };
        let wait = sink.complete(completed, measurement);
        if let Some(failure) = answer.client_failure.clone() {
            sink.fail(failure.map(|why| self.describe_failure(invocation, why)));
        }
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
        if outcome == Outcome::Info {
            self.process += self.processes;
        }
        Answer {
            outcome,
            unavailable: answer.unavailable && !is_expected,
            ..answer
        }
    }

    /// Moves to the leader after a refusal, and to another node if the leader does not answer. Returns
    /// true if it has just found a leader.
    pub(super) async fn follow_leader(&mut self, answer: &Answer) -> bool {
        let (failures, mut guessed) = match self.following {
            Following::Never => return false,
            Following::Ready if answer.refusal.is_none() => return false,
            Following::Ready => (0, self.node),
            Following::Active { failures, guessed } => (failures, guessed),
        };
        let is_refused = answer.refusal.is_some();
        let failures = if answer.unavailable { failures + 1 } else { 0 };
        let leader = answer.refusal.and_then(|refusal| refusal.leader);
        let leader = leader.filter(|leader| *leader != self.node && self.servers.contains(leader));
        let is_lost =
            answer.unavailable && (answer.outcome == Outcome::Info || failures > FAILURES_MAX);
        if is_refused || is_lost {
            if leader.is_none() {
                guessed = next_guess(&self.servers, guessed, self.node);
            }
            self.node = leader.unwrap_or(guessed);
            self.connection.move_to(self.node).await;
        }
        self.following = Following::Active { failures, guessed };

        // Otherwise nodes that name each other as the leader would be asked without a pause.
        leader.is_some() && failures <= 1
    }
}

/// Sleeps until a time. Returns false if the worker must stop first.
async fn sleep_until(until: Instant, stop: &mut watch::Receiver<bool>) -> bool {
    if until <= Instant::now() {
        return true;
    }
    tokio::select! {
        () = tokio::time::sleep_until(until.into()) => true,
        _ = stop.wait_for(|stop| *stop) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_is_always_sent_back_to_a_silent_leader_asks_each_other_node() {
        let (servers, leader) = ([0, 1, 2, 4], 2);
        let guesses = std::iter::successors(Some(leader), |guessed| {
            Some(next_guess(&servers, *guessed, leader))
        });
        assert_eq!(guesses.skip(1).take(5).collect::<Vec<_>>(), [4, 0, 1, 4, 0]);
        assert_eq!(next_guess(&[3], 3, 3), 3);
    }
}
