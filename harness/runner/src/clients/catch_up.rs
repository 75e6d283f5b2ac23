//! Before the final reads, each client finishes its own work: a watcher waits for its last events.
//!
//! It keeps its connection for this, so that a stream which has silently stalled is noticed.

use std::time::{Duration, Instant};

use futures::future::join_all;
use ordeal_system::Outcome;
use ordeal_system::generator::CatchUp;
use tokio::time::sleep;

use super::worker::{Sink, Worker};
use crate::plan::Plan;

/// A client gives up after the time to converge, once this many operations in a row have failed.
const FAILURES_MAX: u32 = 10;

/// A client gives up this long after twice the time to converge, even if it still gets answers.
const TIME_MAX: Duration = Duration::from_secs(30);

/// The pause after an operation is this share of the time so far, and at most [`PAUSE_MAX`].
const PAUSE_DIVISOR: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// `members` has indexes of nodes. The clients of other nodes are left out.
pub(super) async fn run(plan: &Plan, workers: &mut [Worker], members: &[usize], sink: &dyn Sink) {
    let playbook = &plan.loaded.playbook;
    let knows_all_writes = playbook.client_hosts.len() <= 1;
    let workers = workers.iter_mut().filter(|it| members.contains(&it.node));
    let all = workers.map(|worker| {
        let converge = playbook.workloads[worker.workload].converge();
        work(worker, converge, knows_all_writes, sink)
    });
    join_all(all).await;
}

async fn work(worker: &mut Worker, converge: Duration, knows_all_writes: bool, sink: &dyn Sink) {
    let (started, mut failures, mut begins) = (Instant::now(), 0, true);
    loop {
        let elapsed = started.elapsed();
        let gives_up = failures >= FAILURES_MAX && elapsed >= converge;
        if gives_up || elapsed >= 2 * converge + TIME_MAX || sink.has_failed() {
            return;
        }
        let stage = CatchUp {
            begins: std::mem::take(&mut begins),
            elapsed,
            knows_all_writes,
        };
        let Some(invocation) = worker.generator.catch_up(stage) else {
            return;
        };
        let answer = worker.operate(&invocation, None, sink).await;
        worker.report(&invocation, &answer);
        worker.follow_leader(&answer).await;
        failures = if answer.outcome == Outcome::Ok {
            0
        } else {
            failures + 1
        };
        sleep((elapsed / PAUSE_DIVISOR).min(PAUSE_MAX)).await;
    }
}
