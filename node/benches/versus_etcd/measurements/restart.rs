//! Recovery time of a node with a large state, compared with its lower bound: reading the node's
//! files once. Both start without those files in the page cache.

use crate::Options;
use crate::client::http::Http;
use crate::client::{Client, Outcome};
use crate::cluster::{Cluster, System, disk_usage};
use crate::table::median_and_range;
use anyhow::{Context, Result, bail};
use rustix::fs::{Advice, fadvise};
use std::fs::File;
use std::io::Read;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// Number of clients that write the state.
const WRITERS: u64 = 32;
const RESTARTS: usize = 9;

/// Writes a large state once. Then repeatedly kills a node, which is a follower if there are
/// several, and measures the time until it is ready.
pub(crate) async fn run(options: &Options, bytes: u64, nodes: usize) -> Result<()> {
    let value = vec![7; 16 << 10];
    let keys = (bytes / value.len() as u64).max(1);
    let mut recipe = options.recipe(System::Ordeal);
    recipe.nodes = nodes;
    let mut cluster = Cluster::start(&recipe)?;
    let leader = cluster.leader().await?;
    let started = Instant::now();
    let writers = (0..WRITERS).map(|first| write_keys(&cluster, leader, first..keys, &value));
    futures::future::try_join_all(writers).await?;
    println!(
        "wrote {} MiB of values in {:.1} s: {}",
        bytes >> 20,
        started.elapsed().as_secs_f64(),
        usage(&cluster, leader)
    );
    // Enough for a disk that transfers 20 MB/s.
    let wait_max = Duration::from_secs(120 + bytes / 20_000_000);
    let id = leader % nodes + 1;
    let data = cluster.data(id);
    let settled = timeout(wait_max, wait_for_snapshot(&data)).await;
    settled.context("timed out waiting for the last snapshot")??;
    let last_key = format!("/kv/key{:08}?read=stale", keys - 1);
    let (mut restarts, mut limits, mut ratios) = (Vec::new(), Vec::new(), Vec::new());
    for round in 1..=RESTARTS {
        cluster.kill(id)?;
        let mut paths = files(&data.join("log"), "wal")?;
        paths.extend(files(&data.join("snapshots"), "snap")?);
        evict(&paths)?;
        let started = Instant::now();
        let mib = read_all(&paths)? >> 20;
        let limit = started.elapsed().as_secs_f64();

        evict(&paths)?;
        let started = Instant::now();
        cluster.start_node(id)?;
        let ready = timeout(wait_max, wait_until_ready(&mut cluster, id)).await;
        let mut node = ready.context("timed out waiting for the recovery")??;
        let took = started.elapsed().as_secs_f64();
        let found = node.json(&last_key).await;
        found.context("the node is ready, but lacks the last key")?;
        eprintln!(
            "{round}/{RESTARTS}: ready in {took:.2} s, {mib} MiB read in {limit:.2} s: {}",
            usage(&cluster, id)
        );
        restarts.push(took);
        limits.push(limit);
        ratios.push(took / limit);
    }
    println!("median of {RESTARTS} restarts: {}", usage(&cluster, id));
    let [restarts, limits, ratios] = [restarts, limits, ratios].map(median_and_range);
    println!("seconds until ready: {restarts}");
    println!("seconds to read the files once (limit): {limits}");
    println!("ratio: {ratios}");
    Ok(())
}

/// Waits until no snapshot is being written, and the files that the last one replaces are deleted.
async fn wait_for_snapshot(data: &Path) -> Result<()> {
    loop {
        let is_writing = !files(&data.join("snapshots"), "new")?.is_empty();
        let before = disk_usage(data);
        sleep(Duration::from_secs(3)).await;
        if !is_writing && disk_usage(data) == before {
            return Ok(());
        }
        eprintln!("waiting for a snapshot: {} MiB on disk", before >> 20);
    }
}

async fn wait_until_ready(cluster: &mut Cluster, id: usize) -> Result<Http> {
    loop {
        if let Ok(mut node) = Http::connect(cluster.address(id)).await
            && node.json("/ready").await.is_ok()
        {
            return Ok(node);
        }
        cluster.check_running(id)?;
        sleep(Duration::from_millis(20)).await;
    }
}

fn files(dir: &Path, extension: &str) -> Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(dir)?.flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|found| found == extension));
    paths.sort_unstable();
    Ok(paths)
}

/// Removes files from the page cache.
fn evict(paths: &[PathBuf]) -> Result<()> {
    for path in paths {
        fadvise(File::open(path)?, 0, None, Advice::DontNeed)?;
    }
    Ok(())
}

/// Reads files, and returns their total length.
fn read_all(paths: &[PathBuf]) -> Result<usize> {
    let (mut buffer, mut total) = (vec![0; 1 << 20], 0);
    for path in paths {
        let mut file = File::open(path)?;
        while let len @ 1.. = file.read(&mut buffer)? {
            total += len;
        }
    }
    Ok(total)
}

/// Writes one client's share of the keys, and shows the progress.
async fn write_keys(cluster: &Cluster, id: usize, keys: Range<u64>, value: &[u8]) -> Result<()> {
    let mut client = Http::connect(cluster.address(id)).await?;
    let (total, started) = (keys.end, Instant::now());
    for key in keys.step_by(WRITERS as usize) {
        let sent = Instant::now();
        while let Outcome::Refused(reason) = client.put(key, value).await? {
            if sent.elapsed() > Duration::from_secs(90) {
                bail!("a put was refused for 90 s: {reason}");
            }
            sleep(Duration::from_millis(10)).await;
        }
        if key.is_multiple_of(20_000) {
            let seconds = started.elapsed().as_secs();
            eprintln!("{seconds} s, {key} of {total} keys: {}", usage(cluster, id));
        }
    }
    Ok(())
}

fn usage(cluster: &Cluster, id: usize) -> String {
    let disk = disk_usage(&cluster.data(id)) >> 20;
    format!("{}, {disk} MiB on disk", cluster.describe_memory(id))
}
