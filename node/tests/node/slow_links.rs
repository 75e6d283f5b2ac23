//! Links that are slower than the default timeouts allow for.

use std::time::Duration;

use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use crate::cluster::Cluster;

/// One-way delay. A round trip takes longer than the maximum election timeout below, but less than
/// the minimum that `--timeouts auto` can increase it to.
const DELAY: Duration = Duration::from_millis(400);
const TICKS: [&str; 4] = ["--heartbeat-ticks", "5", "--election-ticks", "36"];

#[tokio::test]
async fn adaptive_timeouts_elect_a_stable_leader_where_fixed_ones_do_not() {
    let mut cluster = Cluster::with_proxies(3, &TICKS, delay_connections);
    (1..=3).for_each(|id| cluster.start_node(id));
    // A candidate starts the next election before it gets the votes.
    cluster
        .wait_for_status(1, "repeated elections", |status| {
            status["term"].as_u64() >= Some(4)
        })
        .await;
    (1..=3).for_each(|id| cluster.kill(id));

    cluster.add_flags(&["--timeouts", "auto"]);
    (1..=3).for_each(|id| cluster.start_node(id));
    cluster.put(1, "k", 0).await;
    let leader = cluster.leader().await;
    let before = cluster.status(leader).await;
    for number in 1..=3 {
        cluster.put(1 + number % 3, "k", number).await;
    }
    assert_eq!(cluster.get(2, "k").await, Some(json!(3)));
    let status = cluster.status(leader).await;
    // On a busy machine the disk may stall, so that the leader hands over once.
    let elections = status["term"].as_u64().unwrap() - before["term"].as_u64().unwrap();
    assert!(elections <= 1, "{elections} more elections");
}

#[tokio::test]
async fn a_majority_that_lost_its_disks_waits_for_a_slow_survivor() {
    let mut cluster = Cluster::with_proxies(3, &["--timeouts", "auto"], delay_connections);
    let lost = [2, 3];
    for id in lost {
        // Only the links to node 1 stay slow.
        cluster.move_peer_address(id);
    }
    (1..=3).for_each(|id| cluster.start_node(id));
    for id in lost {
        cluster.wait_for_registration(id).await;
    }
    cluster.put(2, "k", 1).await;
    assert_eq!(cluster.get(1, "k").await, Some(json!(1)));
    for id in lost {
        cluster.kill(id);
        std::fs::remove_dir_all(&cluster.node(id).data).unwrap();
    }
    for id in lost {
        cluster.start_node(id);
    }
    for id in lost {
        cluster.wait_for(id, "wiped", true).await;
    }
}

/// Forwards accepted connections to an address, with a delay in each direction.
async fn delay_connections(listener: std::net::TcpListener, to: String) {
    listener.set_nonblocking(true).unwrap();
    let listener = TcpListener::from_std(listener).unwrap();
    loop {
        let (client, _) = listener.accept().await.unwrap();
        let to = to.clone();
        tokio::spawn(async move {
            // Wait until the node listens: if the connection failed, the peer might try an address
            // without a delay.
            let target = loop {
                match TcpStream::connect(&to).await {
                    Ok(target) => break target,
                    Err(_) => sleep(Duration::from_millis(20)).await,
                }
            };
            let (client_read, client_write) = client.into_split();
            let (target_read, target_write) = target.into_split();
            tokio::spawn(delay(target_read, client_write));
            delay(client_read, target_write).await;
        });
    }
}

/// Forwards one direction of a connection. Any amount of data may be in transit.
async fn delay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
    let (sender, mut in_transit) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let mut bytes = vec![0; 64 << 10];
        while let Ok(len @ 1..) = from.read(&mut bytes).await {
            let _ = sender.send((Instant::now() + DELAY, bytes[..len].to_vec()));
        }
    });
    while let Some((arrival, bytes)) = in_transit.recv().await {
        sleep_until(arrival).await;
        if to.write_all(&bytes).await.is_err() {
            return;
        }
    }
}
