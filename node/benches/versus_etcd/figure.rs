//! Runs one load on a cluster, and measures throughput, latency and processor time.

use crate::baseline::BaselineClient;
use crate::client::grpc::Grpc;
use crate::client::http::Http;
use crate::client::http2::Http2;
use crate::cluster::{Cluster, System};
use crate::load::{self, Measured, Plan};
use anyhow::Result;
use std::net::SocketAddr;
use std::time::Duration;

pub(crate) const CLIENTS_PER_CONNECTION: usize = 8;

/// A protocol and the system that is measured with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// The node, with a connection for each client.
    Http1,
    /// The node, with shared connections.
    Http2,
    /// The baseline, with a connection for each client.
    Baseline,
    /// etcd, with shared connections.
    Grpc,
}

impl Protocol {
    pub(crate) fn system(self) -> System {
        match self {
            Protocol::Http1 | Protocol::Http2 => System::Ordeal,
            Protocol::Baseline => System::Baseline,
            Protocol::Grpc => System::Etcd,
        }
    }

    /// The protocol for measurements that use only one per system.
    pub(crate) fn of(system: System) -> Protocol {
        match system {
            System::Ordeal => Protocol::Http1,
            System::Baseline => Protocol::Baseline,
            System::Etcd => Protocol::Grpc,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Protocol::Http1 => "ordeal, HTTP/1.1",
            Protocol::Http2 => "ordeal, HTTP/2",
            Protocol::Baseline => "baseline",
            Protocol::Grpc => "etcd",
        }
    }
}

pub(crate) struct Figure {
    pub(crate) measured: Measured,
    /// Processor time used by all nodes.
    pub(crate) processor: Duration,
}

impl Figure {
    /// `before` is the cluster's processor time at the start of the load.
    pub(crate) fn new(
        cluster: &Cluster,
        before: Duration,
        plan: Plan,
        measured: Measured,
    ) -> Figure {
        // Exclude the warm-up, whose requests cost as much as the measured ones.
        let share = plan.measured.as_secs_f64() / (plan.warm_up + plan.measured).as_secs_f64();
        let used = cluster.processor_time().saturating_sub(before);
        Figure {
            measured,
            processor: used.mul_f64(share),
        }
    }

    pub(crate) fn cell(&self) -> String {
        let m = &self.measured;
        let done = m.latency_us.len().max(1);
        format!(
            "{:.0}/s, p50 {:.2} ms, p99 {:.2} ms, {:.0} µs{}",
            m.rate(),
            m.quantile_ms(0.5),
            m.quantile_ms(0.99),
            self.processor.as_micros() as f64 / done as f64,
            m.refusals(),
        )
    }
}

/// Runs a load on a cluster. The clients are distributed over the nodes in `through`.
pub(crate) async fn measure(
    cluster: &Cluster,
    protocol: Protocol,
    through: &[usize],
    clients: usize,
    plan: Plan,
) -> Result<Figure> {
    let addresses = through.iter().map(|&id| cluster.address(id)).cycle();
    let own = addresses.clone().take(clients);
    let shared = addresses.take(clients.div_ceil(CLIENTS_PER_CONNECTION));
    let before = cluster.processor_time();
    let measured = match protocol {
        Protocol::Http1 => load::run(connect_all(own, Http::connect).await?, plan).await?,
        Protocol::Baseline => {
            load::run(connect_all(own, BaselineClient::connect).await?, plan).await?
        }
        Protocol::Http2 => {
            let connections = connect_all(shared, Http2::connect).await?;
            load::run(share_connections(&connections, clients), plan).await?
        }
        Protocol::Grpc => {
            let connections = connect_all(shared, Grpc::connect).await?;
            load::run(share_connections(&connections, clients), plan).await?
        }
    };
    Ok(Figure::new(cluster, before, plan, measured))
}

pub(crate) async fn connect_all<C>(
    addresses: impl Iterator<Item = SocketAddr>,
    connect: impl AsyncFn(SocketAddr) -> Result<C>,
) -> Result<Vec<C>> {
    let mut connections = Vec::new();
    for address in addresses {
        connections.push(connect(address).await?);
    }
    Ok(connections)
}

/// Distributes the clients over the connections.
pub(crate) fn share_connections<C: Clone>(connections: &[C], clients: usize) -> Vec<C> {
    connections.iter().cycle().take(clients).cloned().collect()
}
