//! The clients in this process. Their programs start before the clock of the run does.

use std::num::NonZero;
use std::path::Path;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use ordeal_system::Client;
use ordeal_system::generator::Slot;
use tokio::sync::watch;

use super::worker::{Following, Sink, Worker, run_workers};
use crate::runner::plan::Plan;

/// The final reads may take this long, or a quarter of the run if that is more.
const FINAL_READS_TIME: Duration = Duration::from_secs(30);

/// How many programs start at the same time, per processor.
const STARTS_PER_PROCESSOR: usize = 2;

/// Creates a worker for each client of each workload. Fails if a client program does not answer a
/// first operation, or answers in the wrong format. `logs` is the folder for the programs' stderr.
/// With `client_hosts`, only the share of the host with the index `host` is created.
pub(in crate::runner) async fn start(plan: &Plan, host: usize, logs: &Path) -> Result<Vec<Worker>> {
    std::fs::create_dir_all(logs).with_context(|| format!("cannot create {}", logs.display()))?;
    let hosts = plan.loaded.playbook.client_hosts.len().max(1);
    let mut clients = Vec::new();
    let nodes = plan.system.nodes.iter();
    let nodes: Arc<[Arc<str>]> = nodes.map(|node| node.name.as_str().into()).collect();
    for planned in plan.loads() {
        let load = planned.load;
        let client = Client::new(&plan.system, load.kind.name(), &load.with, logs)
            .map_err(anyhow::Error::msg)?;
        // Consecutive clients use different nodes, so that each host calls as many nodes as it can.
        let is_own = |slot: &Slot| {
            let Slot { number, of } = planned.context(*slot).slot;
            number * hosts / of == host
        };
        for slot in planned.slots().filter(is_own) {
            let node = slot.number % nodes.len();
            let worker = Worker {
                process: slot.number as u64,
                processes: slot.of as u64,
                home: node,
                node,
                nodes: Arc::clone(&nodes),
                following: if load.follow_leader {
                    Following::Ready
                } else {
                    Following::Never
                },
                connection: client.connect(slot.number, node),
                workload: planned.number,
                kind: load.kind,
                rest: plan.system.definition.client.rest.0,
                generator: load.kind.generator(planned.context(slot)),
                pace: planned.pace(slot),
                left: planned.operations(slot),
            };
            clients.push((worker, load.kind.trial(planned.context(slot))));
        }
    }
    let processors = available_parallelism().map_or(1, NonZero::get);
    stream::iter(clients)
        .map(async |(mut worker, trial)| {
            // Without a program, one client shows whether the system file is right.
            let is_tried = worker.connection.is_program() || worker.process == 0;
            if is_tried {
                worker.start(&trial).await?;
            }
            Ok(worker)
        })
        .buffered(STARTS_PER_PROCESSOR * processors)
        .try_collect()
        .await
        .map_err(|why: String| anyhow::Error::msg(why))
}

/// Runs the final reads, and closes the workers' connections.
pub(super) async fn final_reads(plan: &Plan, mut workers: Vec<Worker>, sink: Arc<dyn Sink>) {
    for planned in plan.loads() {
        let own = workers
            .iter_mut()
            .filter(|it| it.workload == planned.number);
        let own: Vec<&mut Worker> = own.collect();
        let invoked = own.iter().map(|it| planned.operations(it.slot()) - it.left);
        let invoked = invoked.max().unwrap_or(0);
        let contexts: Vec<_> = own.iter().map(|it| planned.context(it.slot())).collect();
        let generators = planned.load.kind.final_reads(&contexts, invoked);
        for (worker, generator) in own.into_iter().zip(generators) {
            worker.generator = generator;
            worker.pace = None;
            worker.left = u64::MAX;
        }
    }
    let (stop, stopped) = watch::channel(false);
    let limit = FINAL_READS_TIME.max(plan.loaded.playbook.time.total().0 / 4);
    let deadline = tokio::spawn(async move {
        tokio::time::sleep(limit).await;
        stop.send_replace(true);
    });
    let mut workers = run_workers(workers, sink, stopped).await;
    deadline.abort();
    for worker in &mut workers {
        worker.connection.close().await;
    }
}
