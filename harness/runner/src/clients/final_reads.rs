//! The final reads: every object is read through every member.
//!
//! Each node has a queue of reads. A worker begins with that of its own node, and then helps with the
//! others. A read that lacks acknowledged writes is repeated until the workload's time to converge is
//! over, and a queue is drained for as long as items come out. A node that refuses reads or keeps failing
//! is left alone, unless it has recovered: its errors must be shown to last. Reads that have succeeded
//! nowhere are tried again on all nodes.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use futures::future::join_all;
use ordeal_system::workload::{FinalRead, Progress};
use ordeal_system::{ClientFailure, Outcome};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::sleep;

use super::catch_up;
use super::worker::{Sink, Worker};
use crate::plan::{Plan, PlannedLoad};

/// After the time to converge, the final reads may take this long, or a quarter of the run if that
/// is more. They also go on for this long after the first complete read of any object, so that many
/// objects are all read.
const TIME_MAX: Duration = Duration::from_secs(30);

/// A node is left alone after this many failures in a row. It may still be recovering before that.
const FAILURES_MAX: u32 = 10;

/// A refusal that names no leader counts as this many failures. There may be an election.
const FAILURES_PER_REFUSAL: u32 = 4;

/// Reads that have succeeded nowhere get at least this many rounds.
const ROUNDS_MIN: u32 = 3;

/// The pause after a first failure. It doubles with each one.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// A node that has recovered may fail its reads for the time in which it must become ready, but for at
/// least and at most this long.
const PATIENCE: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(60));

/// With several client hosts, none knows which items a queue still has. Any item then counts as progress,
/// for this long.
const BLIND_DRAIN_MAX: Duration = Duration::from_secs(600);

/// The nodes to read through, by their indexes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Sources {
    pub(crate) members: Vec<usize>,
    /// Those that have served since the final heal.
    pub(crate) recovered: Vec<usize>,
}

/// Runs the final reads, and closes the workers' connections.
pub(crate) async fn run(plan: &Plan, mut workers: Vec<Worker>, sources: &Sources, sink: &dyn Sink) {
    read(plan, &mut workers, sources, sink).await;
    for worker in &mut workers {
        worker.connection.close().await;
    }
}

/// Reads everything back. Returns false if some object could not be read through any node.
pub(crate) async fn read(
    plan: &Plan,
    workers: &mut [Worker],
    sources: &Sources,
    sink: &dyn Sink,
) -> bool {
    catch_up::run(plan, workers, &sources.members, sink).await;
    workers.sort_by_key(|worker| worker.workload);
    let loads = plan.loads();
    let teams = workers.chunk_by_mut(|one, other| one.workload == other.workload);
    let reading = teams.map(|team| read_all(plan, loads[team[0].workload], team, sources, sink));
    join_all(reading)
        .await
        .into_iter()
        .all(|has_read_all| has_read_all)
}

/// The final reads of one workload.
async fn read_all(
    plan: &Plan,
    planned: PlannedLoad<'_>,
    workers: &mut [Worker],
    sources: &Sources,
    sink: &dyn Sink,
) -> bool {
    let playbook = &plan.loaded.playbook;
    let context = planned.context(workers[0].slot(), &workers[0].shared);
    if let Err(why) = planned.load.kind.prepare_final_reads(context).await {
        sink.fail(ClientFailure::Invalid(why));
        return false;
    }
    let reads = planned.load.kind.final_reads(context);
    let started = Instant::now();
    let converge = planned.load.converge();
    let patience = plan
        .system
        .definition
        .ready
        .within
        .0
        .clamp(PATIENCE.0, PATIENCE.1);
    let reader = Reader {
        state: Mutex::new(State {
            rounds: 0,
            queues: Vec::new(),
            unread: (0..reads.len()).collect(),
            converged: started + converge,
            limit: started + converge.max(patience) + TIME_MAX.max(playbook.time.total().0 / 4),
        }),
        reads,
        sink,
        started,
        converge,
        recovered: &sources.recovered,
        patient_until: started + patience,
        knows_all_writes: playbook.client_hosts.len() <= 1,
    };
    for round in 1.. {
        reader.fill_queues(&sources.members, workers.len());
        join_all(workers.iter_mut().map(|worker| reader.work(worker))).await;
        let has_tried = round >= ROUNDS_MIN && Instant::now() >= reader.lock().converged;
        let has_read_all = reader.lock().unread.is_empty();
        if has_read_all || has_tried || reader.must_stop() {
            break;
        }
        sleep(PAUSE_MAX).await;
    }
    reader.lock().unread.is_empty()
}

struct Reader<'a> {
    reads: Vec<FinalRead>,
    state: Mutex<State>,
    sink: &'a dyn Sink,
    started: Instant,
    converge: Duration,
    /// The nodes that are not left alone before `patient_until`.
    recovered: &'a [usize],
    patient_until: Instant,
    /// False if other client hosts have written, too. No read is known to be complete then.
    knows_all_writes: bool,
}

struct State {
    /// How often the queues have been filled.
    rounds: u32,
    queues: Vec<Queue>,
    /// The reads that have not reached their end through any node.
    unread: BTreeSet<usize>,
    /// A read that begins after this is not repeated.
    converged: Instant,
    limit: Instant,
}

impl State {
    /// Notes that a queue with a backlog has given up another item.
    fn has_drained(&mut self, converge: Duration, now: Instant) {
        self.converged = now + converge;
        self.limit = self.limit.max(self.converged + TIME_MAX);
    }

    /// Notes a read that has reached its end through the node of a queue.
    fn has_read(&mut self, number: usize, queue: usize, now: Instant) {
        if self.unread.remove(&number) {
            self.limit = self.limit.max(now + TIME_MAX);
        }
        self.queues[queue].failures = 0;
    }
}

struct Queue {
    node: usize,
    reads: VecDeque<usize>,
    /// The number of failures in a row.
    failures: u32,
}

impl Reader<'_> {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no reader panics")
    }

    fn must_stop(&self) -> bool {
        self.sink.has_failed() || Instant::now() >= self.lock().limit
    }

    fn fill_queues(&self, members: &[usize], workers: usize) {
        let mut state = self.lock();
        state.rounds += 1;
        let mut all = VecDeque::new();
        for &read in &state.unread {
            let helpers = workers.div_ceil(members.len().max(1));
            let copies = if self.reads[read].consumes() {
                helpers
            } else {
                1
            };
            all.extend(std::iter::repeat_n(read, copies));
        }
        let queue = |(at, &node): (usize, &usize)| {
            // Each node begins elsewhere, so that everything is read once as early as possible.
            let mut reads = all.clone();
            reads.rotate_left(at * all.len() / members.len());
            Queue {
                node,
                reads,
                failures: 0,
            }
        };
        state.queues = members.iter().enumerate().map(queue).collect();
    }

    /// The next read for a worker, with the index of its queue and its node.
    fn take(&self, home: usize) -> Option<(usize, usize, usize)> {
        let mut state = self.lock();
        let queues = state.queues.iter_mut().enumerate();
        let open = queues.filter(|(_, queue)| queue.failures < FAILURES_MAX);
        let open = open.filter(|(_, queue)| !queue.reads.is_empty());
        let (at, queue) = open.max_by_key(|(_, queue)| (queue.node == home, queue.reads.len()))?;
        Some((queue.reads.pop_front()?, at, queue.node))
    }

    async fn work(&self, worker: &mut Worker) {
        while !self.must_stop()
            && let Some((number, queue, node)) = self.take(worker.home)
        {
            let read = &self.reads[number];
            if worker.node != node || read.needs_new_client() {
                worker.begin_anew(node).await;
            }
            worker.home = node;
            let began = Instant::now();
            let pause = match self.attempt(worker, read).await {
                Ok(None) => continue,
                Ok(Some(progress)) => {
                    self.lock().has_read(number, queue, Instant::now());
                    let is_sure = self.knows_all_writes || !read.may_lag();
                    let converged = self.lock().converged;
                    if progress == Progress::Behind && began >= converged {
                        worker.shared.stop_removals();
                    }
                    if (progress == Progress::Complete && is_sure) || began >= converged {
                        continue;
                    }
                    let left = converged.saturating_duration_since(Instant::now());
                    (self.converge.saturating_sub(left) / 2)
                        .max(PAUSE_MIN * 10)
                        .min(left)
                }
                Err(weight) => {
                    let mut state = self.lock();
                    let failures = &mut state.queues[queue].failures;
                    *failures += weight;
                    let is_patient = self.recovered.contains(&node) && began < self.patient_until;
                    if is_patient && weight < FAILURES_PER_REFUSAL {
                        *failures = (*failures).min(FAILURES_MAX - 1);
                    }
                    if *failures >= FAILURES_MAX {
                        continue;
                    }
                    (PAUSE_MIN * (1 << *failures)).min(PAUSE_MAX)
                }
            };
            sleep(pause).await;
            self.lock().queues[queue].reads.push_back(number);
        }
    }

    /// Reads an object to its end. None if another node has it. An error says as how many failures it counts.
    async fn attempt(
        &self,
        worker: &mut Worker,
        read: &FinalRead,
    ) -> Result<Option<Progress>, u32> {
        let shared = worker.shared.clone();
        let mut reading = read.begin(&shared);
        // A queue that yields items is making progress, whatever happens next.
        let mut weight = 1;
        while !self.must_stop() {
            let answer = worker.operate(&reading.invocation(), None, self.sink).await;
            let is_empty = read.consumes() && answer.error.as_deref() == Some("empty");
            let result = match (answer.outcome, answer.refusal) {
                (Outcome::Ok, _) => answer.value.unwrap_or_default(),
                (Outcome::Fail, None) if is_empty => Value::Null,
                (_, Some(refusal)) if refusal.leader.is_some() => {
                    // If an object was left over, the node may lead another group.
                    return if self.lock().rounds > 1 {
                        Ok(None)
                    } else {
                        Err(FAILURES_MAX)
                    };
                }
                (_, Some(_)) => return Err(FAILURES_PER_REFUSAL),
                (_, None) => return Err(weight),
            };
            let is_blind = !self.knows_all_writes && self.started.elapsed() < BLIND_DRAIN_MAX;
            match reading.answered(&result) {
                Progress::More if !(read.consumes() && is_blind) => {}
                Progress::More | Progress::Drained => {
                    self.lock().has_drained(self.converge, Instant::now());
                }
                progress => return Ok(Some(progress)),
            }
            weight = u32::from(!read.consumes());
        }
        Err(FAILURES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_read_of_an_object_extends_the_limit() {
        let start = Instant::now();
        let mut state = State {
            rounds: 1,
            queues: vec![Queue {
                node: 0,
                reads: VecDeque::new(),
                failures: 0,
            }],
            unread: [0, 1].into(),
            converged: start,
            limit: start + TIME_MAX,
        };
        state.has_read(0, 0, start + TIME_MAX / 2);
        state.has_read(0, 0, start + TIME_MAX);
        assert_eq!(state.limit, start + TIME_MAX / 2 + TIME_MAX);
        state.has_read(1, 0, start + TIME_MAX);
        assert_eq!(state.limit, start + TIME_MAX * 2);
    }
}
