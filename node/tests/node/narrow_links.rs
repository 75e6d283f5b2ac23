//! Links on which a value or a snapshot takes longer than an election timeout.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, sleep, sleep_until};

use crate::cluster::{Cluster, eventually};

const BYTES_PER_SECOND: f64 = 300_000.0;

/// How the connections to a node share its link.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sharing {
    InTurns,
    /// As in a router with a large buffer: all data waits for what was sent before.
    OneQueue,
}

/// Three nodes that are not started yet. All connections to a node share one narrow link.
fn narrow_cluster(sharing: Sharing) -> Cluster {
    let proxy = |listener, to| limit_connections(listener, to, sharing);
    let mut cluster = Cluster::with_proxies(3, &[], proxy);
    cluster.add_flags(&["--timeout-ms=20000"]);
    cluster
}

/// Writes a value that needs three seconds for a link. Returns true if there was an election meanwhile.
async fn large_write_causes_election(cluster: &Cluster) -> bool {
    cluster.put(1, "k", 0).await;
    let leader = cluster.leader().await;
    let term = cluster.status(leader).await["term"].clone();
    let (status, _) = cluster
        .put_once(leader, "k", json!("x".repeat(900_000)))
        .await;
    status != 200 || cluster.status(leader).await["term"] != term
}

#[tokio::test]
async fn a_large_value_does_not_depose_the_leader() {
    for sharing in [Sharing::InTurns, Sharing::OneQueue] {
        let mut cluster = narrow_cluster(sharing);
        (1..=3).for_each(|id| cluster.start_node(id));
        // A busy machine can cause an election too, but not every time.
        eventually("a large write without an election", async || {
            (!large_write_causes_election(&cluster).await).then_some(())
        })
        .await;
    }
}

/// Starts node 3 after the others have compacted their logs. Its transfer outlasts many snapshots.
async fn start_late_follower(cluster: &mut Cluster) {
    cluster.add_flags(&["--snapshot-entries=10", "--keep-entries=2"]);
    for id in 1..=2 {
        // Only the link to node 3 stays narrow.
        cluster.move_peer_address(id);
    }
    (1..=2).for_each(|id| cluster.start_node(id));
    for number in 0..30 {
        cluster
            .put(1, &format!("k{number}"), "x".repeat(20_000))
            .await;
    }
    cluster.start_node(3);
}

#[tokio::test]
async fn a_follower_catches_up_while_the_leader_writes_newer_snapshots() {
    let mut cluster = narrow_cluster(Sharing::InTurns);
    start_late_follower(&mut cluster).await;
    let mut earlier_write = u64::MAX;
    eventually("node 3 has applied the previous write", async || {
        let write = cluster.put(1, "counter", 1).await["index"].as_u64()?;
        let (_, status) = cluster.try_send(3, "GET", "/status", None, &[]).await?;
        let previous = std::mem::replace(&mut earlier_write, write);
        (status["applied"].as_u64()? >= previous).then_some(())
    })
    .await;
    assert!(cluster.log(3).contains("snapshot installed"));
}

/// Forwards accepted connections to an address. They share a link on the way there.
async fn limit_connections(listener: std::net::TcpListener, to: String, sharing: Sharing) {
    listener.set_nonblocking(true).unwrap();
    let listener = TcpListener::from_std(listener).unwrap();
    let link = Arc::new(Mutex::new(Instant::now()));
    loop {
        let (client, _) = listener.accept().await.unwrap();
        let (to, link) = (to.clone(), Arc::clone(&link));
        tokio::spawn(async move {
            // If the connection failed, the peer might try an address without a limit.
            let target = loop {
                match TcpStream::connect(&to).await {
                    Ok(target) => break target,
                    Err(_) => sleep(Duration::from_millis(20)).await,
                }
            };
            target.set_nodelay(true).unwrap();
            let (client_read, mut client_write) = client.into_split();
            let (mut target_read, target_write) = target.into_split();
            tokio::spawn(async move { tokio::io::copy(&mut target_read, &mut client_write).await });
            limit(client_read, target_write, &link, sharing).await;
        });
    }
}

/// `link` has the time at which it will have sent everything that is queued.
async fn limit(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    link: &Mutex<Instant>,
    sharing: Sharing,
) {
    let (sender, mut queue) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
    tokio::spawn(async move {
        while let Some((arrival, bytes)) = queue.recv().await {
            sleep_until(arrival).await;
            to.write_all(&bytes).await?;
        }
        std::io::Result::Ok(())
    });
    let mut bytes = vec![0; 8 << 10];
    while let Ok(len @ 1..) = from.read(&mut bytes).await {
        let mut free_at = link.lock().await;
        let arrival =
            Instant::now().max(*free_at) + Duration::from_secs_f64(len as f64 / BYTES_PER_SECOND);
        *free_at = arrival;
        drop(free_at);
        if sender.send((arrival, bytes[..len].to_vec())).is_err() {
            return;
        }
        if sharing == Sharing::InTurns {
            sleep_until(arrival).await;
        }
    }
}

#[cfg(feature = "bugs")]
mod bugs {
    use super::*;

    #[tokio::test]
    async fn a_large_value_deposes_a_leader_whose_heartbeats_wait_behind_it() {
        let mut cluster = narrow_cluster(Sharing::InTurns);
        cluster.plant("heartbeats-behind-data");
        (1..=3).for_each(|id| cluster.start_node(id));
        assert!(large_write_causes_election(&cluster).await);
    }

    #[tokio::test]
    async fn transfers_fail_again_and_again_if_the_leader_deletes_their_snapshots() {
        let mut cluster = narrow_cluster(Sharing::InTurns);
        cluster.plant("sent-snapshot-deleted");
        start_late_follower(&mut cluster).await;
        eventually("two transfers fail", async || {
            cluster.put(1, "counter", 1).await;
            let logs = cluster.log(1) + &cluster.log(2);
            (logs.matches("No such file").count() >= 2).then_some(())
        })
        .await;
    }
}
