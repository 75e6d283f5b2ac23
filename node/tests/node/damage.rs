//! Nodes whose last write is torn or damaged.

use std::os::unix::fs::FileExt;

use serde_json::{Value as Json, json};

use crate::cluster::Cluster;

/// Flips a bit in the last batch of a node's log.
fn damage_last_write(cluster: &Cluster, id: u64) {
    let path = cluster.node(id).data.join("log/0000000000000001.wal");
    let bytes = std::fs::read(&path).unwrap();
    let last = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    let file = std::fs::File::options().write(true).open(&path).unwrap();
    file.write_all_at(&[bytes[last] ^ 1], last as u64).unwrap();
}

#[tokio::test]
async fn a_leader_is_elected_after_a_power_failure_that_tore_the_last_write_of_every_node() {
    let mut cluster = Cluster::start(3, &[]).await;
    for value in 1..=20 {
        cluster.put(1, "k", json!(value)).await;
    }
    (1..=3).for_each(|id| cluster.kill(id));
    for id in 1..=3 {
        damage_last_write(&cluster, id);
        // Written, but not synced when the power failed.
        std::fs::remove_file(cluster.node(id).data.join("log/synced")).unwrap();
    }
    (1..=3).for_each(|id| cluster.start_node(id));
    let kept = cluster.get(1, "k").await;
    assert!(
        kept == Some(json!(19)) || kept == Some(json!(20)),
        "{kept:?}"
    );
    cluster.put(2, "k", "new").await;
}

#[tokio::test]
async fn entries_that_a_follower_lost_in_a_power_failure_are_sent_again() {
    let mut cluster = Cluster::start(3, &[]).await;
    for value in 1..=20 {
        cluster.put(1, "k", json!(value)).await;
    }
    let leader = cluster.leader().await;
    let [follower, other] = [1 + leader % 3, 1 + (leader + 1) % 3];
    let status = cluster.status(leader).await;
    let has_all = |it: &Json| it["commit"].as_u64() >= status["commit"].as_u64();
    cluster
        .wait_for_status(follower, "all entries", has_all)
        .await;
    cluster.kill(follower);
    damage_last_write(&cluster, follower);
    std::fs::remove_file(cluster.node(follower).data.join("log/synced")).unwrap();
    cluster.start_node(follower);
    cluster
        .wait_for_status(follower, "all entries", has_all)
        .await;
    cluster.kill(other);
    cluster.put(leader, "k", "with the follower's vote").await;
}

#[tokio::test]
async fn a_flipped_bit_in_the_last_write_is_reported_and_the_node_rebuilt_with_one_command() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.put(1, "k", 1).await;
    // Registered with the cluster, so that nothing is written after the next write.
    for id in 1..=3 {
        cluster.wait_for_registration(id).await;
    }
    cluster.put(1, "k", "acknowledged").await;
    assert_eq!(cluster.get(3, "k").await, Some(json!("acknowledged")));
    cluster.kill(3);
    damage_last_write(&cluster, 3);
    cluster.start_node(3);
    assert!(!cluster.wait_for_exit(3).await.success());
    let log = cluster.log(3);
    assert!(log.contains("is damaged at offset") && log.contains("ordeal-node rebuild"));

    let (changed, text) = cluster.run_offline("rebuild", 3, &[]);
    assert!(!changed && text.contains("--yes"), "{text}");
    assert!(cluster.run_offline("rebuild", 3, &["--yes"]).0);
    cluster.start_node(3);
    assert_eq!(cluster.get(3, "k").await, Some(json!("acknowledged")));
    cluster.wait_for(3, "wiped", false).await;
    let other = 1 + cluster.leader().await % 2;
    cluster.kill(other);
    cluster.put(3, "k", "with node 3's vote").await;
}
