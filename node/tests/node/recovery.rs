//! Crashes, restarts and snapshots.

use serde_json::json;

use crate::cluster::Cluster;

#[tokio::test]
async fn acknowledged_writes_survive_a_crash_of_all_nodes() {
    let mut cluster = Cluster::start(3, &[]).await;
    for number in 0..30 {
        cluster
            .put(1 + number % 3, &format!("k{number}"), number)
            .await;
    }
    cluster.crash_and_restart_all();
    cluster.leader().await;
    for number in 0..30 {
        assert_eq!(
            cluster.get(2, &format!("k{number}")).await,
            Some(json!(number))
        );
    }
}

#[tokio::test]
async fn a_killed_leader_is_replaced_and_catches_up_after_a_restart() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.put(1, "a", 1).await;
    let old = cluster.leader().await;
    cluster.kill(old);
    let new = cluster.leader().await;
    assert_ne!(old, new);
    cluster.put(new, "a", 2).await;
    cluster.start_node(old);
    assert_eq!(cluster.get(old, "a").await, Some(json!(2)));
}

#[tokio::test]
async fn a_stopping_leader_transfers_leadership() {
    // The long election timeout rules out other elections.
    let mut cluster = Cluster::start(3, &["--election-ticks", "300"]).await;
    cluster.put(1, "a", 1).await;
    let old = cluster.leader().await;
    let term = cluster.status(old).await["term"].as_u64().unwrap();
    assert!(cluster.stop(old).await.success());
    assert!(cluster.log(old).contains("handing leadership over"));
    let new = cluster.leader().await;
    let status = cluster.status(new).await;
    assert_eq!(
        status["term"].as_u64(),
        Some(term + 1),
        "there is only one election"
    );
}

#[tokio::test]
async fn a_restart_from_a_snapshot_restores_everything() {
    let flags = ["--snapshot-entries", "20", "--keep-entries", "5"];
    let mut cluster = Cluster::start(3, &flags).await;
    for number in 0..100 {
        cluster.put(1, &format!("k{}", number % 10), number).await;
    }
    let status = cluster
        .wait_for_status(1, "a snapshot", |status| {
            status["groups"][0]["snapshot_index"].as_u64() >= Some(60)
        })
        .await;
    assert!(status["groups"][0]["first_index"].as_u64() > Some(30));
    cluster.crash_and_restart_all();
    cluster.leader().await;
    for number in 90..100 {
        assert_eq!(
            cluster.get(3, &format!("k{}", number % 10)).await,
            Some(json!(number))
        );
    }
}

#[tokio::test]
async fn a_follower_that_is_too_far_behind_gets_a_snapshot() {
    let flags = ["--snapshot-entries", "20", "--keep-entries", "2"];
    let mut cluster = Cluster::start(3, &flags).await;
    let leader = cluster.leader().await;
    let follower = leader % 3 + 1;
    cluster.kill(follower);
    for number in 0..100 {
        cluster.put(leader, &format!("k{number}"), number).await;
    }
    cluster.start_node(follower);
    cluster
        .wait_for_status(follower, "a snapshot", |status| {
            status["groups"][0]["snapshot_index"].as_u64() > Some(20)
                && status["applied"].as_u64() >= Some(100)
        })
        .await;
    for number in [0, 50, 99] {
        let path = format!("/kv/k{number}?read=follower");
        let read = async |_| cluster.send(follower, "GET", &path, None).await;
        let (_, (status, body)) = cluster.with_stable_leader(read).await;
        assert_eq!((status, &body["value"]), (200, &json!(number)));
    }
    // The installed snapshot survives a crash.
    cluster.kill(follower);
    cluster.start_node(follower);
    assert_eq!(cluster.get(follower, "k50").await, Some(json!(50)));
}

#[tokio::test]
async fn the_data_directory_of_another_node_is_rejected() {
    let mut cluster = Cluster::start(1, &[]).await;
    cluster.kill(1);
    let data = &cluster.node(1).data;
    std::fs::rename(data, data.with_file_name("data2")).unwrap();
    cluster.join(2);
    assert!(!cluster.wait_for_exit(2).await.success());
    assert!(cluster.log(2).contains("belongs to node 1"));
}

#[tokio::test]
async fn inspect_prints_the_contents_of_a_data_directory() {
    let mut cluster = Cluster::start(1, &[]).await;
    cluster.put(1, "a", 1).await;
    let (status, _) = cluster.post(1, "/snapshot", json!({})).await;
    assert_eq!(status, 200);
    assert!(cluster.stop(1).await.success());
    let (success, text) = cluster.run_offline("inspect", 1, &[]);
    assert!(success, "{text}");
    for part in [
        "node 1 of cluster",
        "checksums valid",
        "closed cleanly",
        "voters {1}",
    ] {
        assert!(text.contains(part), "{part:?} is missing in {text}");
    }
}

#[tokio::test]
async fn recover_makes_a_survivor_the_only_voter_after_confirmation() {
    let mut cluster = Cluster::start(3, &["--snapshot-entries", "5"]).await;
    for number in 0..12 {
        cluster.put(1, &format!("k{number}"), number).await;
    }
    assert_eq!(cluster.get(1, "k11").await, Some(json!(11)));
    (1..=3).for_each(|id| cluster.kill(id));
    let (success, text) = cluster.run_offline("recover", 1, &[]);
    assert!(
        !success && text.contains("What may be lost") && text.contains("--yes"),
        "{text}"
    );
    let (success, text) = cluster.run_offline("recover", 1, &["--yes"]);
    assert!(success, "{text}");
    cluster.start_node(1);
    cluster.put(1, "new", 1).await;
    assert_eq!(cluster.get(1, "k11").await, Some(json!(11)));
}

#[tokio::test]
async fn the_number_of_groups_cannot_grow() {
    let mut cluster = Cluster::start(1, &[]).await;
    cluster.put(1, "a", 1).await;
    cluster.kill(1);
    cluster.start_node_with(1, &["--groups", "2"]);
    assert!(!cluster.wait_for_exit(1).await.success());
    assert!(cluster.log(1).contains("start the node with --groups 1"));
}

#[tokio::test]
async fn a_node_that_lost_only_its_log_counts_as_wiped() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.wait_for_registration(1).await;
    cluster.kill(1);
    std::fs::remove_dir_all(cluster.node(1).data.join("log")).unwrap();
    cluster.start_node(1);
    cluster.wait_for(1, "wiped", true).await;
}
