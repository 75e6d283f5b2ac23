//! Pauses the clients during a fault with `read_back`. They then read everything before they go on, so that
//! no later write can hide what the fault has done. They also pause while the run watches what the cluster does without them.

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

/// Clients need this long at most to end their operations, unless they are reading everything back.
const SILENCING_MAX: Duration = Duration::from_secs(15);

pub(crate) struct Pauses {
    pub(crate) plan: Plan,
    pub(crate) probes: Arc<Probes>,
    /// None if the members stay the same.
    pub(crate) changing: Option<Arc<Members>>,
    pub(crate) turns: watch::Receiver<Board>,
    pub(crate) requests: SilenceRequests,
}

/// The run's end of the line to its clients.
pub(crate) struct Silencer {
    is_wanted: watch::Sender<bool>,
    /// Closed when the clients have ended.
    is_silent: watch::Receiver<bool>,
    can_pause: bool,
}

/// The clients' end. They drop it when they end.
pub(crate) struct SilenceRequests {
    is_wanted: watch::Receiver<bool>,
    is_silent: watch::Sender<bool>,
}

/// The clients go on when this is dropped.
pub(crate) struct Silenced<'a>(&'a Silencer);

impl Silencer {
    pub(crate) fn new(plan: &Plan) -> (Silencer, SilenceRequests) {
        let (want, is_wanted) = watch::channel(false);
        let (confirm, is_silent) = watch::channel(false);
        let silencer = Silencer {
            is_wanted: want,
            is_silent,
            can_pause: plan.loaded.playbook.client_hosts.is_empty(),
        };
        (
            silencer,
            SilenceRequests {
                is_wanted,
                is_silent: confirm,
            },
        )
    }

    /// Waits until no operation is pending. None if the clients are on other hosts, where they cannot be paused, or if they
    /// do not stop in time.
    pub(crate) async fn silence(&self) -> Option<Silenced<'_>> {
        if !self.can_pause {
            return None;
        }
        self.is_wanted.send_replace(true);
        let silenced = Silenced(self);

        // Clients that have ended are silent, too.
        let mut is_silent = self.is_silent.clone();
        let confirmed =
            tokio::time::timeout(SILENCING_MAX, is_silent.wait_for(|is_silent| *is_silent));
        confirmed.await.is_ok().then_some(silenced)
    }
}

impl Drop for Silenced<'_> {
    fn drop(&mut self) {
        self.0.is_wanted.send_replace(false);
    }
}

impl SilenceRequests {
    /// Call this before the clients go on. It waits for as long as the run wants them silent.
    async fn keep_silent(&mut self) {
        self.is_silent.send_replace(false);
        if *self.is_wanted.borrow() {
            self.is_silent.send_replace(true);
            // The channel only closes when the run ends, which lifts the request as well.
            while *self.is_wanted.borrow_and_update() && self.is_wanted.changed().await.is_ok() {}
            self.is_silent.send_replace(false);
        }
    }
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
                    Ok(_) = self.requests.is_wanted.wait_for(|is_wanted| *is_wanted) => {}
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

            self.requests.keep_silent().await;
            if self.turns.borrow().read_backs().0 == handled {
                start += paused.elapsed();
                continue;
            }

            self.requests.is_silent.send_replace(true);
            let stopped = async { drop(stop.wait_for(|stop| *stop).await) };
            let mut members;
            (handled, members) = tokio::select! {
                ready = self.until_ready() => ready,
                () = stopped => return workers,
            };
            self.requests.keep_silent().await;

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
