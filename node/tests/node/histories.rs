//! Nodes whose data belongs to different histories of a cluster, or is damaged.

use std::os::unix::fs::FileExt;

use serde_json::{Value as Json, json};

use crate::cluster::{Cluster, assert_fails};

async fn lineage(cluster: &Cluster, id: u64) -> Json {
    cluster.status(id).await["lineage"].clone()
}

#[tokio::test]
async fn a_recovered_node_and_the_others_form_two_clusters_until_the_others_join_it() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.put(1, "k", "before").await;
    assert_eq!(cluster.get(1, "k").await, Some(json!("before")));
    let first = lineage(&cluster, 1).await;
    assert_eq!(lineage(&cluster, 2).await, first);

    // An operator recovers node 1, although the others still run.
    cluster.kill(1);
    assert!(cluster.maintain("recover", 1, &["--yes"]).0);
    cluster.start_node(1);
    cluster.put(1, "k", "new").await;
    cluster.put(2, "k", "old").await;
    let refused = |by: u64| {
        cluster.wait_for_status(by, "a refused peer", |status| {
            !status["refused_peers"].as_array().unwrap().is_empty()
        })
    };
    assert_eq!(refused(2).await["refused_peers"][0]["id"], 1);
    refused(1).await;
    assert!(cluster.log(2).contains("data of another history"));
    assert_ne!(lineage(&cluster, 1).await, first);
    assert_eq!(cluster.get(1, "k").await, Some(json!("new")));
    assert_eq!(cluster.get(3, "k").await, Some(json!("old")));
    let change = json!({"changes": [{"join": cluster.member(2)}]});
    let answer = cluster.post(1, "/members", change.clone()).await;
    assert_fails(&answer, 409, "refused");

    // Node 2 gives up its old data, and joins node 1 although node 3 still knows it.
    cluster.kill(2);
    // Until it notices that it is alone, node 3 would take the empty node back.
    cluster
        .wait_for_status(3, "it does not lead", |status| {
            status["groups"][0]["leader"] != 3
        })
        .await;
    std::fs::remove_dir_all(&cluster.node(2).data).unwrap();
    cluster.start_node_with(2, &["--join"]);
    cluster.retry(1, "POST", "/members", Some(change)).await;
    cluster.wait_for_voters(1, &[1, 2]).await;
    assert_eq!(lineage(&cluster, 2).await, lineage(&cluster, 1).await);
    assert_eq!(cluster.get(2, "k").await, Some(json!("new")));
    // It votes: node 1 cannot commit anything alone.
    cluster.put(1, "k", "newer").await;
}

#[tokio::test]
async fn empty_nodes_do_not_bootstrap_a_second_cluster_after_a_recovery() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.put(1, "k", 1).await;
    assert_eq!(cluster.get(1, "k").await, Some(json!(1)));
    (1..=3).for_each(|id| cluster.kill(id));
    assert!(cluster.maintain("recover", 1, &["--yes"]).0);
    cluster.start_node(1);
    cluster.put(1, "k", 2).await;
    for id in 2..=3 {
        std::fs::remove_dir_all(&cluster.node(id).data).unwrap();
        cluster.start_node(id);
    }
    for id in 2..=3 {
        cluster.wait_for_log(id, "add it with").await;
    }
    assert_eq!(lineage(&cluster, 2).await, Json::Null);
}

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

    let (changed, text) = cluster.maintain("rebuild", 3, &[]);
    assert!(!changed && text.contains("--yes"), "{text}");
    assert!(cluster.maintain("rebuild", 3, &["--yes"]).0);
    cluster.start_node(3);
    assert_eq!(cluster.get(3, "k").await, Some(json!("acknowledged")));
    cluster.wait_for(3, "wiped", false).await;
    let other = 1 + cluster.leader().await % 2;
    cluster.kill(other);
    cluster.put(3, "k", "with node 3's vote").await;
}
