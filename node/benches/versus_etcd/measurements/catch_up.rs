//! The time in which a new member gets a large state, compared with etcd.

use crate::Options;
use crate::client::grpc::Grpc;
use crate::client::http::Http;
use crate::client::{FullClient, Member, Outcome};
use crate::cluster::{Cluster, System};
use crate::table::median_and_range;
use anyhow::{Context, Result, bail};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

const VALUE_LEN: usize = 16 << 10;
/// Number of clients that write the state.
const WRITERS: u64 = 32;
/// Lets the nodes finish their snapshots. etcd also refuses a new member for its first five seconds.
const REST: Duration = Duration::from_secs(6);
const WAIT_MAX: Duration = Duration::from_secs(600);
const POLL_PAUSE: Duration = Duration::from_millis(20);

pub(crate) async fn run(options: &Options, bytes: u64) -> Result<()> {
    let keys = (bytes / VALUE_LEN as u64).max(1);
    let (mut ours, mut theirs, mut ratios) = (Vec::new(), Vec::new(), Vec::new());
    for round in 1..=options.rounds {
        let node = measure(options, System::Ordeal, keys, Http::connect).await?;
        let etcd = measure(options, System::Etcd, keys, Grpc::connect).await?;
        eprintln!(
            "{round}/{}: ordeal {node:.2} s, etcd {etcd:.2} s",
            options.rounds
        );
        ours.push(node);
        theirs.push(etcd);
        ratios.push(etcd / node);
    }

    println!("\nseconds until a new member has {} MB", bytes / 1_000_000);
    println!("ordeal: {}", median_and_range(ours));
    println!("etcd: {}", median_and_range(theirs));
    println!("etcd over ordeal: {}", median_and_range(ratios));
    Ok(())
}

/// Seconds from the request to add a learner until it has the key that was written last.
async fn measure<C: FullClient>(
    options: &Options,
    system: System,
    keys: u64,
    connect: impl AsyncFn(SocketAddr) -> Result<C>,
) -> Result<f64> {
    let mut cluster = Cluster::start(&options.recipe(system))?;
    let leader = cluster.address(cluster.leader().await?);
    let mut value = vec![0; VALUE_LEN];
    SmallRng::seed_from_u64(options.seed).fill(&mut value[..]);

    let writers = (0..WRITERS).map(async |first| {
        let share = (first..keys).step_by(WRITERS as usize);
        write(connect(leader).await?, share, &value).await
    });
    futures::future::try_join_all(writers).await?;
    let last_key = keys;
    write(connect(leader).await?, [last_key], &value).await?;
    sleep(REST).await;

    let id = cluster.reserve_node()?;
    let learner = Member {
        id,
        peer: cluster.peer_address(id),
        client: cluster.address(id),
    };
    let started = Instant::now();
    if let Outcome::Refused(reason) = connect(leader).await?.add_learner(learner).await? {
        bail!("{} refused the new member: {reason}", system.name());
    }
    cluster.start_node(id)?;

    // The learner refuses connections and requests while it starts.
    let has_last_key = async || connect(learner.client).await?.has_locally(last_key).await;
    let caught_up = async {
        while !matches!(has_last_key().await, Ok(true)) {
            cluster.check_running(id)?;
            sleep(POLL_PAUSE).await;
        }
        anyhow::Ok(())
    };
    let caught_up = timeout(WAIT_MAX, caught_up).await;
    caught_up.context("timed out waiting for the new member")??;
    Ok(started.elapsed().as_secs_f64())
}

/// Writes each key, and repeats a write that an overloaded node refuses.
async fn write(
    mut client: impl FullClient,
    keys: impl IntoIterator<Item = u64>,
    value: &[u8],
) -> Result<()> {
    for key in keys {
        let sent = Instant::now();
        while let Outcome::Refused(reason) = client.put(key, value).await? {
            if sent.elapsed() > WAIT_MAX {
                bail!("a put is still refused: {reason}");
            }
            sleep(POLL_PAUSE).await;
        }
    }
    Ok(())
}
