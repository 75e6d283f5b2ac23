//! Throughput of puts by the number of groups and cores.

use crate::client::http::Http;
use crate::client::{Client, Outcome};
use crate::cluster::Cluster;
use crate::figure::{Figure, connect_all};
use crate::load::{self, Operation};
use crate::{Options, table};
use anyhow::{Result, ensure};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::time::{Duration, Instant};
use tokio::time::sleep;

pub(crate) async fn run(options: &Options, groups: &[u32]) -> Result<()> {
    let cores = std::thread::available_parallelism()?.get();
    let rows: Vec<(u32, usize)> = groups.iter().map(|&count| (count, cores)).collect();
    compare(options, "puts by groups", &rows).await?;
    if cores <= 2 {
        println!("\nputs by cores: skipped: needs more than 2 cores, but {cores} are available");
        return Ok(());
    }
    // Three groups give each node one to lead.
    let counts = (1..=cores).filter(|count| count.is_power_of_two() || *count == cores);
    let rows: Vec<(u32, usize)> = counts.map(|count| (3, count)).collect();
    compare(options, "puts by cores", &rows).await
}

/// Prints a table. Each row has a number of groups, and of cores that nodes and clients share.
async fn compare(options: &Options, title: &str, rows: &[(u32, usize)]) -> Result<()> {
    let allowed = sched_getaffinity(None)?;
    let name = |(groups, cores): &(u32, usize)| format!("groups: {groups}, cores: {cores}");
    let cell = async |&(groups, cores): &(u32, usize), clients| {
        let mut chosen = CpuSet::new();
        let available = (0..CpuSet::MAX_CPU).filter(|&id| allowed.is_set(id));
        for id in available.take(cores) {
            chosen.set(id);
        }
        // The clients run on this thread, and the nodes inherit its cores.
        sched_setaffinity(None, &chosen)?;
        puts(options, groups, clients).await
    };
    let measured = table::run(options, title, rows, name, cell).await?;
    for row in measured.iter().skip(1) {
        table::print_ratios(row, &measured[0], "rate", |it| it.measured.rate());
    }
    sched_setaffinity(None, &allowed)?;
    Ok(())
}

async fn puts(options: &Options, groups: u32, clients: usize) -> Result<Figure> {
    let cluster = options.start_with(&[&format!("--groups={groups}")])?;
    let started = Instant::now();
    let leaders = loop {
        match balanced_leaders(&cluster).await {
            Ok(leaders) => break leaders,
            Err(error) if started.elapsed() > Duration::from_secs(45) => return Err(error),
            Err(_) => sleep(Duration::from_millis(50)).await,
        }
    };
    let mut routed = Vec::new();
    for _ in 0..clients {
        let nodes = connect_all((1..=3).map(|id| cluster.address(id)), Http::connect).await?;
        let leaders = leaders.clone();
        routed.push(Routed { nodes, leaders });
    }
    let (before, plan) = (cluster.processor_time(), options.plan(Operation::Put));
    let measured = load::run(routed, plan).await?;
    Ok(Figure::new(&cluster, before, plan, measured))
}

/// The leader of each group. Fails while the nodes are still electing or moving leaders.
async fn balanced_leaders(cluster: &Cluster) -> Result<Vec<usize>> {
    let leaders = cluster.group_leaders().await?;
    let mut counts = [1, 2, 3].map(|id| leaders.iter().filter(|it| **it == id).count());
    counts.sort_unstable();
    ensure!(counts[2] - counts[0] <= 1, "unbalanced leaders: {counts:?}");
    Ok(leaders)
}

/// A client that sends each request to the leader of its key's group, so that none is forwarded.
struct Routed {
    nodes: Vec<Http>,
    leaders: Vec<usize>,
}

impl Routed {
    fn leader_of(&mut self, key: u64) -> &mut Http {
        let hash = crc32c::crc32c(format!("key{key:08}").as_bytes());
        let id = self.leaders[hash as usize % self.leaders.len()];
        &mut self.nodes[id - 1]
    }
}

impl Client for Routed {
    async fn put(&mut self, key: u64, value: &[u8]) -> Result<Outcome> {
        self.leader_of(key).put(key, value).await
    }

    async fn get(&mut self, key: u64, mode: &str) -> Result<Outcome> {
        self.leader_of(key).get(key, mode).await
    }
}
