//! Measurements that compare systems, read modes and optimisations in tables.

use crate::cluster::{Cluster, System};
use crate::figure::{Figure, Protocol, measure};
use crate::load::{Operation, Plan};
use crate::{Options, table};
use anyhow::Result;
use std::time::Duration;

/// Starts a cluster and writes to random keys for one second. Returns it with its leader.
async fn start_filled(options: &Options, system: System) -> Result<(Cluster, usize)> {
    let cluster = Cluster::start(&options.recipe(system))?;
    let leader = cluster.leader().await?;
    let fill = Plan {
        warm_up: Duration::ZERO,
        measured: Duration::from_secs(1),
        ..options.plan(Operation::Put)
    };
    measure(&cluster, Protocol::of(system), &[leader], 64, fill).await?;
    Ok((cluster, leader))
}

/// Compares the node with etcd and, for puts, with the baseline, unless it is measured `alone`.
pub(crate) async fn compare(options: &Options, operation: Operation, alone: bool) -> Result<()> {
    let (title, others): (_, &[Protocol]) = match operation {
        Operation::Put => ("puts", &[Protocol::Baseline, Protocol::Grpc]),
        Operation::Get(_) => ("linearizable reads", &[Protocol::Grpc]),
    };
    let mut protocols = vec![Protocol::Http1, Protocol::Http2];
    if !alone {
        protocols.extend(others);
    }
    let cell = async |&protocol: &Protocol, clients| {
        let (cluster, leader) = start_filled(options, protocol.system()).await?;
        measure(
            &cluster,
            protocol,
            &[leader],
            clients,
            options.plan(operation),
        )
        .await
    };
    let rows = table::run(options, title, &protocols, |it| it.name().to_owned(), cell).await?;
    let row = |wanted| rows.get(protocols.iter().position(|protocol| *protocol == wanted)?);
    let rate = |figure: &Figure| figure.measured.rate();
    for ours in &rows[..2] {
        if let Some(etcd) = row(Protocol::Grpc) {
            table::print_ratios(ours, etcd, "rate", rate);
            table::print_ratios(ours, etcd, "p99", |it| it.measured.quantile_ms(0.99));
        }
        if let Some(baseline) = row(Protocol::Baseline) {
            table::print_ratios(ours, baseline, "rate", rate);
        }
    }
    Ok(())
}

/// Puts with all optimisations, with none, with only one, and with all but one.
pub(crate) async fn switches(options: &Options) -> Result<()> {
    const SWITCHES: [(&str, &str); 4] = [
        ("batching", "--no-batching"),
        ("pipelining", "--no-pipelining"),
        ("parallel append", "--no-parallel-append"),
        ("asynchronous apply", "--no-async-apply"),
    ];
    let all_off: Vec<&str> = SWITCHES.iter().map(|(_, off)| *off).collect();
    let mut variants = vec![("none".to_owned(), all_off.clone())];
    for (name, flag) in SWITCHES {
        let others = all_off.iter().copied().filter(|off| *off != flag).collect();
        variants.push((format!("{name} alone"), others));
    }
    for (name, flag) in SWITCHES {
        variants.push((format!("all but {name}"), vec![flag]));
    }
    variants.push(("all".to_owned(), Vec::new()));
    let cell = async |(_, flags): &(String, Vec<&str>), clients| {
        let cluster = options.start_with(flags)?;
        let (leader, plan) = (cluster.leader().await?, options.plan(Operation::Put));
        measure(&cluster, Protocol::Http1, &[leader], clients, plan).await
    };
    let title = "puts by optimisation";
    table::run(options, title, &variants, |(name, _)| name.clone(), cell).await?;
    Ok(())
}

pub(crate) async fn reads(options: &Options) -> Result<()> {
    let rows: [(System, &'static str, bool); 7] = [
        (System::Ordeal, "index", false),
        (System::Ordeal, "lease", false),
        (System::Ordeal, "follower", true),
        (System::Ordeal, "stale", true),
        (System::Etcd, "index", false),
        (System::Etcd, "index", true),
        (System::Etcd, "stale", true),
    ];
    let name = |(system, mode, spread): &(System, &str, bool)| {
        let through = if *spread { "all nodes" } else { "the leader" };
        format!("{} {mode} through {through}", system.name())
    };
    let cell = async |&(system, mode, spread): &(System, &'static str, bool), clients| {
        let (cluster, leader) = start_filled(options, system).await?;
        let through = if spread { vec![1, 2, 3] } else { vec![leader] };
        let plan = options.plan(Operation::Get(mode));
        measure(&cluster, Protocol::of(system), &through, clients, plan).await
    };
    table::run(options, "reads by mode", &rows, name, cell).await?;
    Ok(())
}
