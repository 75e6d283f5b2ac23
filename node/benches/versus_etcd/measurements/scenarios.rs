//! Measurements of single scenarios: fixed rates, many groups, failover.

use crate::Options;
use crate::client::http::Http;
use crate::client::{Client, Outcome};
use crate::cluster::{Cluster, System, disk_usage};
use crate::figure::{Protocol, measure};
use crate::load::{Operation, Plan};
use anyhow::{Result, bail};
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// Number of clients of an open loop.
const OPEN_CLIENTS: usize = 256;

/// Measures latencies at a fixed rate.
pub(crate) async fn open(options: &Options, rate: f64) -> Result<()> {
    for system in [System::Ordeal, System::Etcd] {
        let cluster = Cluster::start(&options.recipe(system))?;
        let leader = cluster.leader().await?;
        let plan = Plan {
            rate: Some(rate),
            ..options.plan(Operation::Put)
        };
        let figure = measure(
            &cluster,
            Protocol::of(system),
            &[leader],
            OPEN_CLIENTS,
            plan,
        )
        .await?;
        let m = figure.measured;
        println!(
            "{}: {:.0} of {rate:.0} puts/s, p50 {:.2} ms, p99 {:.2} ms, p99.9 {:.2} ms",
            system.name(),
            m.rate(),
            m.quantile_ms(0.5),
            m.quantile_ms(0.99),
            m.quantile_ms(0.999),
        );
    }
    Ok(())
}

/// Measures how long many groups take to elect their leaders, and what they cost when idle.
pub(crate) async fn groups(options: &Options, count: u32) -> Result<()> {
    let started = Instant::now();
    let cluster = options.start_with(&[&format!("--groups={count}")])?;
    let elected = loop {
        let leaders = cluster.group_leaders().await;
        if leaders.is_ok_and(|leaders| leaders.len() == count as usize) {
            break started.elapsed();
        }
        if started.elapsed() > Duration::from_secs(60) {
            bail!("some groups have no leader after a minute");
        }
        sleep(Duration::from_millis(50)).await;
    };
    println!(
        "{count} groups of three nodes elected their leaders in {:.2} s",
        elected.as_secs_f64()
    );
    sleep(Duration::from_secs(5)).await;
    let (before, started) = (cluster.processor_time(), Instant::now());
    sleep(Duration::from_secs_f64(options.seconds.max(10.0))).await;
    let used = cluster.processor_time().saturating_sub(before);
    let used = used.as_secs_f64() / started.elapsed().as_secs_f64();
    println!("idle: {:.2}% of a core per node", used / 3.0 * 100.0);
    println!(
        "memory per node: {:?} MiB",
        cluster.memory().iter().map(|b| b >> 20).collect::<Vec<_>>()
    );
    Ok(())
}

/// Kills the leader repeatedly, and measures the time until another node accepts a write.
pub(crate) async fn failover(options: &Options) -> Result<()> {
    let kills = options.rounds.max(10);
    let mut took = Vec::new();
    let mut cluster = Cluster::start(&options.recipe(System::Ordeal))?;
    for round in 0..kills {
        let leader = cluster.leader().await?;
        let other = leader % 3 + 1;
        let mut client = Http::connect(cluster.address(other)).await?;
        while client.put(0, b"before").await? != Outcome::Done {
            sleep(Duration::from_millis(10)).await;
        }
        cluster.kill(leader)?;
        let killed = Instant::now();
        // A request that hangs is abandoned together with its connection.
        let (key, limit) = (round as u64, Duration::from_millis(100));
        while !matches!(
            timeout(limit, client.put(key, b"after")).await,
            Ok(Ok(Outcome::Done))
        ) {
            client = Http::connect(cluster.address(other)).await?;
            sleep(Duration::from_millis(2)).await;
        }
        took.push(killed.elapsed().as_millis());
        cluster.start_node(leader)?;
        sleep(Duration::from_secs(2)).await;
    }
    took.sort_unstable();
    println!(
        "failover: {kills} kills of the leader, time to the next successful write: p50 {} ms, min {} ms, max {} ms",
        took[took.len() / 2],
        took[0],
        took[took.len() - 1]
    );
    Ok(())
}

/// Runs a long load at a fixed rate. Memory and disk usage rise until the next snapshot and fall
/// with it, so their minimum and maximum in each tenth of the run are reported.
pub(crate) async fn soak(options: &Options, rate: f64) -> Result<()> {
    const PARTS: u32 = 10;
    let cluster = Cluster::start(&options.recipe(System::Ordeal))?;
    let through = [cluster.leader().await?];
    let plan = Plan {
        rate: Some(rate),
        measured: Duration::from_secs_f64(options.seconds) / PARTS,
        ..options.plan(Operation::Put)
    };
    for part in 1..=PARTS {
        let mut used: [Usage; 3] = Default::default();
        let load = measure(&cluster, Protocol::Http1, &through, OPEN_CLIENTS, plan);
        let m = tokio::select! {
            figure = load => figure?.measured,
            () = watch(&cluster, &mut used) => unreachable!("it never ends"),
        };
        let each = used.map(|it| format!("{} and {}", range_mib(&it.memory), range_mib(&it.disk)));
        let each = each.join(", ");
        println!(
            "{part}/{PARTS}: {:.0} puts/s, p99 {:.2} ms{}; memory and disk in MiB: {each}",
            m.rate(),
            m.quantile_ms(0.99),
            m.refusals(),
        );
    }
    Ok(())
}

/// Samples of a node's memory and disk usage in bytes.
#[derive(Default)]
struct Usage {
    memory: Vec<u64>,
    disk: Vec<u64>,
}

fn range_mib(samples: &[u64]) -> String {
    let mib = |bytes: Option<&u64>| bytes.map_or(0, |bytes| bytes >> 20);
    format!(
        "{}-{}",
        mib(samples.iter().min()),
        mib(samples.iter().max())
    )
}

/// Takes a sample every half second.
async fn watch(cluster: &Cluster, used: &mut [Usage; 3]) {
    loop {
        for (id, (usage, memory)) in (1..).zip(used.iter_mut().zip(cluster.memory())) {
            usage.memory.push(memory);
            usage.disk.push(disk_usage(&cluster.data(id)));
        }
        sleep(Duration::from_millis(500)).await;
    }
}
