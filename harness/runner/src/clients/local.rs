//! The clients in this process. Their programs start before the clock of the run does.

use std::num::NonZero;
use std::path::Path;
use std::sync::Arc;
use std::thread::available_parallelism;

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use ordeal_system::Client;
use ordeal_system::generator::{Invocation, Slot};
use ordeal_system::workload::Shared;

use super::worker::{Following, Worker};
use crate::plan::Plan;

/// How many programs start at the same time, per processor.
const STARTS_PER_PROCESSOR: usize = 2;

/// Creates a worker for each client of each workload. Fails if a client program does not answer a
/// first operation, or answers in the wrong format. `logs` is the folder for the programs' stderr.
/// With `client_hosts`, only the share of the host with the index `host` is created.
pub(crate) async fn start(plan: &Plan, host: usize, logs: &Path) -> Result<Vec<Worker>> {
    let workers = workers(plan, &clients(plan, logs)?, host, logs).await?;
    let processors = available_parallelism().map_or(1, NonZero::get);
    stream::iter(workers)
        .map(async |(mut worker, trial)| {
            // Without a program, one client shows whether the system file is right.
            let is_tried = worker.connection.is_program() || worker.process == 0;
            if is_tried {
                worker.start(trial.as_ref()).await?;
            }
            Ok(worker)
        })
        .buffered(STARTS_PER_PROCESSOR * processors)
        .try_collect()
        .await
        .map_err(|why: String| anyhow::Error::msg(why))
}

/// The client of each workload.
pub(crate) fn clients(plan: &Plan, logs: &Path) -> Result<Vec<Client>> {
    std::fs::create_dir_all(logs).with_context(|| format!("cannot create {}", logs.display()))?;
    if plan.loaded.playbook.faults.disturb_clients() {
        plan.system.gate.enable();
    }
    let loads = plan.loaded.playbook.workloads.iter();
    let clients = loads.map(|load| Client::new(&plan.system, load.kind.name(), &load.with, logs));
    clients
        .collect::<Result<_, _>>()
        .map_err(anyhow::Error::msg)
}

/// New workers that have sent nothing yet, each with an operation to try it with.
pub(crate) async fn workers(
    plan: &Plan,
    clients: &[Client],
    host: usize,
    logs: &Path,
) -> Result<Vec<(Worker, Option<Invocation>)>> {
    let hosts = plan.loaded.playbook.client_hosts.len().max(1);
    let servers: Arc<[usize]> = plan.system.servers().into();
    let mut workers = Vec::new();
    let nodes = plan.system.nodes.iter();
    let nodes: Arc<[Arc<str>]> = nodes.map(|node| node.name.as_str().into()).collect();
    for (planned, client) in plan.loads().into_iter().zip(clients) {
        let load = planned.load;
        let shared = Shared::default();
        if let Some(slot) = planned.slots().next() {
            let started = load.kind.start(planned.context(slot, &shared), logs).await;
            started.map_err(anyhow::Error::msg)?;
        }
        // Consecutive clients use different nodes, so that each host calls as many nodes as it can.
        let is_own = |slot: &Slot| {
            let Slot { number, of } = planned.own_slot(*slot);
            number * hosts / of == host
        };
        for slot in planned.slots().filter(is_own) {
            let node = servers[slot.number % servers.len()];
            let worker = Worker {
                process: slot.number as u64,
                processes: slot.of as u64,
                home: node,
                node,
                nodes: Arc::clone(&nodes),
                servers: Arc::clone(&servers),
                following: if load.follow_leader {
                    Following::Ready
                } else {
                    Following::Never
                },
                key_leaders: super::key_leaders::KeyLeaders::default(),
                connection: client.connect(slot.number, node),
                workload: planned.number,
                kind: load.kind,
                rest: plan.system.definition.client.rest.0,
                generator: load.kind.generator(planned.context(slot, &shared)),
                shared: shared.clone(),
                pace: planned.pace(slot),
                left: planned.operations(slot),
            };
            workers.push((worker, load.kind.trial(planned.context(slot, &shared))));
        }
    }
    Ok(workers)
}
