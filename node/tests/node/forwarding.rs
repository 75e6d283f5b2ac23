//! Requests that were forwarded to a leader that fails.

use serde_json::json;

use crate::cluster::{Cluster, eventually};

#[tokio::test]
async fn a_request_to_a_frozen_leader_fails_when_another_node_leads() {
    // With a shorter timeout, the request would simply time out. The long election timeout gives
    // time to send the request before the followers notice that the leader is frozen.
    let cluster = Cluster::start(3, &["--timeout-ms", "25000", "--election-ticks", "200"]).await;
    let leader = cluster.leader().await;
    let follower = leader % 3 + 1;
    cluster.put(follower, "k", "old").await;
    cluster.freeze(leader);
    let (status, body) = cluster.put_once(follower, "k", json!("new")).await;
    assert_eq!(status, 504, "{body}");
    assert_eq!(body["error"]["definite"], false, "{body}");
    let message = body["error"]["message"].as_str().unwrap();
    assert!(message.contains("the answer was lost"), "{body}");
    cluster.put(follower, "k", "newer").await;
}

#[tokio::test]
async fn a_request_that_was_not_sent_to_a_dead_leader_is_sent_to_the_next() {
    // The long election timeout gives time to detect the broken connection. With an even longer one, the
    // follower waits through several elections, which do not need its vote.
    let mut cluster = Cluster::new(5, &["--timeout-ms", "25000"]);
    let follower = 5;
    for id in 1..follower {
        cluster.start_node_with(id, &["--election-ticks", "200"]);
    }
    cluster.start_node_with(
        follower,
        &["--priority", "never", "--election-ticks", "1000"],
    );
    let leader = cluster.leader().await;
    cluster.put(follower, "k", "old").await;
    for id in 1..follower {
        cluster.wait_for_registration(id).await;
    }
    let disconnects = |cluster: &Cluster| {
        let words = ["no connection", "lane=Urgent", &format!("peer={leader}")];
        let log = cluster.log(follower);
        let matches = |line: &&str| words.iter().all(|word| line.contains(word));
        log.lines().filter(matches).count()
    };
    let before = disconnects(&cluster);
    cluster.kill(leader);
    eventually("the follower detects the broken connection", async || {
        (disconnects(&cluster) > before).then_some(())
    })
    .await;
    let (status, body) = cluster.put_once(follower, "k", json!("new")).await;
    assert_eq!(status, 200, "{body}");
}
