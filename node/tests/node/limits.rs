//! Limits on waiting requests, the size of the log, and invalid peers.

use futures::future::join_all;
use serde_json::{Value as Json, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cluster::Cluster;

#[tokio::test]
async fn requests_beyond_the_queue_limit_are_rejected_definitely() {
    // All requests arrive before the first one times out, and time out before the leader steps
    // down.
    let flags = ["--queue-max=4", "--timeout-ms=2000", "--election-ticks=300"];
    let cluster = Cluster::start(3, &flags).await;
    let leader = cluster.leader().await;
    (1..=3)
        .filter(|id| *id != leader)
        .for_each(|id| cluster.freeze(id));
    let writes = (0..12).map(|_| cluster.put_once(leader, "k", json!(1)));
    let answers = join_all(writes).await;
    let count = |status, code: &str, definite| {
        let same = |(found, body): &&(u16, Json)| {
            let error = &body["error"];
            *found == status && error["code"] == code && error["definite"] == definite
        };
        answers.iter().filter(same).count()
    };
    let (refused, unknown) = (count(503, "overloaded", true), count(504, "timeout", false));
    assert!((1..=4).contains(&unknown), "{answers:?}");
    assert_eq!(refused + unknown, 12, "{answers:?}");
}

#[tokio::test]
async fn a_slow_request_body_times_out() {
    let cluster = Cluster::start(1, &["--timeout-ms", "300"]).await;
    let mut client = TcpStream::connect(&cluster.node(1).http).await.unwrap();
    let half =
        b"PUT /kv/k HTTP/1.1\r\nhost: node\r\nconnection: close\r\ncontent-length: 6\r\n\r\n123";
    client.write_all(half).await.unwrap();
    let mut response = String::new();
    client.read_to_string(&mut response).await.unwrap();
    assert!(
        response.contains("slow_body") && response.contains("\"definite\":true"),
        "{response}"
    );
    assert_eq!(cluster.get(1, "k").await, None);
}

#[tokio::test]
async fn a_log_of_large_values_is_compacted_by_size() {
    let cluster = Cluster::start(1, &["--log-bytes-max", "100000"]).await;
    let value = "x".repeat(10_000);
    for _ in 0..60 {
        cluster.put(1, "k", json!(value)).await;
    }
    let entries = |status: &Json| {
        let group = &status["groups"][0];
        group["last_index"].as_u64().unwrap() - group["first_index"].as_u64().unwrap()
    };
    cluster
        .wait_for_status(1, "a snapshot of the last values", |status| {
            status["groups"][0]["snapshot_index"].as_u64() > Some(30) && entries(status) < 25
        })
        .await;
}

#[tokio::test]
async fn a_large_state_is_not_written_again_for_a_few_small_entries() {
    let cluster = Cluster::start(1, &["--log-bytes-max=1000", "--snapshot-entries=10"]).await;
    cluster.put(1, "large", json!("x".repeat(100_000))).await;
    let snapshot = |status: &Json| status["groups"][0]["snapshot_index"].as_u64();
    cluster
        .wait_for_status(1, "a snapshot", |status| snapshot(status) > Some(0))
        .await;
    for value in 0..60 {
        cluster.put(1, "k", json!(value)).await;
    }
    let (_, status) = cluster.send(1, "GET", "/status", None).await;
    assert!(snapshot(&status) < Some(10), "{status}");
}

#[tokio::test]
async fn a_peer_that_sends_garbage_is_disconnected_and_counted() {
    let cluster = Cluster::start(1, &[]).await;
    let mut peer = TcpStream::connect(&cluster.node(1).peer).await.unwrap();
    peer.write_all(&[0xff; 64]).await.unwrap();
    let mut response = Vec::new();
    // A reset also closes the connection.
    let _ = peer.read_to_end(&mut response).await;
    let (_, metrics) = cluster.send(1, "GET", "/metrics", None).await;
    let counted =
        |line: &str| line.starts_with("ordeal_peer_cut_off_total{") && line.ends_with(" 1");
    assert!(metrics.as_str().unwrap().lines().any(counted), "{metrics}");
}

/// On one thread, the engine applies up to 128 KiB itself and leaves more to another task.
#[tokio::test]
async fn concurrent_small_and_large_writes_are_applied_in_order() {
    for threads in ["--threads=1", "--threads=3"] {
        let cluster = &Cluster::start(3, &[threads, "--snapshot-entries=20"]).await;
        let clients = (0..4_u64).map(|client| async move {
            let key = format!("k{client}");
            for round in 0..12_u64 {
                let len = if round % 4 == client { 140_000 } else { 1 };
                let value = json!([round, "x".repeat(len)]);
                cluster.put(client % 3 + 1, &key, value).await;
                for id in 1..=3 {
                    assert_eq!(cluster.get(id, &key).await.unwrap()[0], round);
                }
            }
        });
        join_all(clients).await;
    }
}

#[tokio::test]
async fn a_burst_of_large_values_that_exceeds_the_memory_for_bodies_is_queued_and_not_refused() {
    const WRITES: usize = 160;
    let cluster = Cluster::start(1, &["--timeout-ms=120000"]).await;
    cluster.put(1, "k", json!(0)).await;

    let value = bytes::Bytes::from(vec![b'x'; 1_000_000]);
    let writes = (0..WRITES).map(async |_| {
        let request = cluster.request(1, "PUT", "/kv/k").body(value.clone());
        let patience = std::time::Duration::from_secs(120);
        request
            .timeout(patience)
            .send()
            .await
            .unwrap()
            .status()
            .as_u16()
    });
    assert_eq!(join_all(writes).await, [200; WRITES]);
}
