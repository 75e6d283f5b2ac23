//! Pauses the clients during a fault with `read_back`. They then read everything before they go on, so that
//! no later write can hide what the fault has done.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ordeal_system::{Members, Probes};
use tokio::sync::watch;

use super::final_reads::{self, Sources};
use super::worker::{Sink, Worker, run_workers_since};
use crate::faults::board::Board;
use crate::plan::Plan;

/// How often the nodes are asked if they are ready again.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) struct Pauses {
    pub(crate) plan: Plan,
    pub(crate) probes: Arc<Probes>,
    /// None if the members stay the same.
    pub(crate) changing: Option<Arc<Members>>,
    pub(crate) turns: watch::Receiver<Board>,
}

impl Pauses {
    /// Runs workers until they have no operations left or must stop, and returns them.
    pub(super) async fn run(
        mut self,
        mut workers: Vec<Worker>,
        sink: Arc<dyn Sink>,
        mut stop: watch::Receiver<bool>,
    ) -> Vec<Worker> {
        let mut start = Instant::now();
        let (mut handled, lasts) = self.turns.borrow().read_backs();
        handled -= usize::from(lasts);
        loop {
            let (halt, halted) = watch::channel(false);
            let halting = async {
                tokio::select! {
                    _ = stop.wait_for(|stop| *stop) => {}
                    Ok(_) = self.turns.wait_for(|it| it.read_backs().0 > handled) => {}
                }
                halt.send_replace(true);
                std::future::pending().await
            };
            workers = tokio::select! {
                workers = run_workers_since(start, workers, Arc::clone(&sink), halted) => workers,
                never = halting => never,
            };
            let paused = Instant::now();
            if !*halt.borrow() || *stop.borrow() {
                return workers;
            }
            let stopped = async { drop(stop.wait_for(|stop| *stop).await) };
            let mut members;
            (handled, members) = tokio::select! {
                ready = self.until_ready() => ready,
                () = stopped => return workers,
            };
            members.retain(|at| self.plan.system.servers().contains(at));
            let sources = Sources {
                members,
                recovered: Vec::new(),
            };
            final_reads::read(&self.plan, &mut workers, &sources, &*sink).await;
            for worker in &mut workers {
                worker.reconnect().await;
            }
            start += paused.elapsed();
        }
    }

    /// The positions of the voters. None while the system does not say who they are.
    async fn voters(&self) -> Option<Vec<usize>> {
        let nodes = &self.plan.system.nodes;
        let Some(members) = &self.changing else {
            return Some((0..nodes.len()).filter(|at| !nodes[*at].joins).collect());
        };
        let voters = members.configuration().await?.voters;
        Some(
            (0..nodes.len())
                .filter(|at| voters.contains(&nodes[*at].name))
                .collect(),
        )
    }

    /// Waits until the faults are over and the voters are ready. Returns the number of these faults so far, and the voters.
    async fn until_ready(&self) -> (usize, Vec<usize>) {
        loop {
            let (struck, lasts) = self.turns.borrow().read_backs();
            if !lasts && let Some(voters) = self.voters().await {
                let mut is_ready = true;
                for at in &voters {
                    is_ready = is_ready && self.probes.is_ready(&self.plan.system.nodes[*at]).await;
                }
                if is_ready {
                    return (struck, voters);
                }
            }
            tokio::time::sleep(PROBE_INTERVAL).await;
        }
    }
}
