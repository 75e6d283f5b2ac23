//! Nodes whose data belongs to different histories of a cluster.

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
    assert!(cluster.run_offline("recover", 1, &["--yes"]).0);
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
    assert!(cluster.run_offline("recover", 1, &["--yes"]).0);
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
