//! The clients of a run. They run in this process, or on the playbook's `client_hosts`.
//!
//! Client hosts send their operations over SSH, and the recorder merges them by time. [`clock`] explains
//! what the result proves, although their clocks differ.

mod catch_up;
mod clock;
pub(super) mod final_reads;
mod host;
mod key_leaders;
pub(super) mod local;
pub(super) mod pauses;
mod protocol;
mod remote;
pub(super) mod worker;

use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use ordeal_control::Control;
use ordeal_control::cluster::Cluster;
use tokio::sync::watch;
use tokio::task::JoinSet;

pub use host::serve_as_worker;
pub(super) use protocol::FOLDER as WORKER_FOLDER;

use super::plan::Plan;
use final_reads::Sources;
use pauses::Pauses;
use remote::ClientHost;
use worker::{Recording, Sink, Worker};

pub(super) enum Clients {
    Local(Vec<Worker>),
    Remote(Vec<ClientHost>, Control),
}

impl Clients {
    /// Starts and tries the clients. `logs` is the folder for the stderr of local client programs.
    pub(super) async fn start(plan: &Plan, cluster: &Cluster, logs: &Path) -> Result<Clients> {
        let hosts = plan.client_hosts(cluster)?;
        if hosts.hosts.is_empty() {
            return Ok(Clients::Local(local::start(plan, 0, logs).await?));
        }
        let control = Control::connect(&hosts).await?;
        Ok(Clients::Remote(
            remote::start(plan, &control).await?,
            control,
        ))
    }

    /// Runs the workloads until they have no operations left, or `stop` becomes true.
    pub(super) async fn run(
        self,
        recording: Arc<Recording>,
        pauses: Pauses,
        stop: watch::Receiver<bool>,
    ) -> Clients {
        match self {
            Clients::Local(workers) => Clients::Local(pauses.run(workers, recording, stop).await),
            Clients::Remote(hosts, control) => {
                Clients::Remote(round(hosts, &recording, &stop).await, control)
            }
        }
    }

    /// Runs the final reads, and stops the clients.
    pub(super) async fn final_reads(
        self,
        plan: &Plan,
        sources: &Sources,
        recording: Arc<Recording>,
    ) {
        match self {
            Clients::Local(workers) => final_reads::run(plan, workers, sources, &*recording).await,
            Clients::Remote(..) if recording.has_failed() => {}
            Clients::Remote(mut hosts, _control) => {
                for host in &mut hosts {
                    host.sources.clone_from(sources);
                }
                let (_, never) = watch::channel(false);
                for host in round(hosts, &recording, &never).await {
                    recording.recorder.advance(host.index, u64::MAX);
                }
            }
        }
    }
}

/// Records a round of all hosts in parallel. Returns those that were not lost.
async fn round(
    hosts: Vec<ClientHost>,
    recording: &Arc<Recording>,
    stop: &watch::Receiver<bool>,
) -> Vec<ClientHost> {
    let mut tasks = JoinSet::new();
    for host in hosts {
        let (recording, stop) = (Arc::clone(recording), stop.clone());
        tasks.spawn(async move { host.round(&recording, stop).await });
    }
    tasks.join_all().await.into_iter().flatten().collect()
}
