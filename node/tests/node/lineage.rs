//! Nodes whose data belongs to different histories of a cluster.

use serde_json::{Value as Json, json};

use crate::cluster::{Cluster, assert_fails, eventually};

async fn lineage(cluster: &Cluster, id: u64) -> Json {
    cluster.status(id).await["lineage"].clone()
}

const UNNAMED: &str = "0000000000000000";
const CHOSEN: &str = "00c0ffee00c0ffee";

/// Waits until these nodes have the same random lineage.
async fn agreed_lineage(cluster: &Cluster, ids: &[u64]) -> Json {
    let is_named = |status: &Json| status["lineage"].as_str().is_some_and(|it| it != UNNAMED);
    let first = cluster.wait_for_status(ids[0], "a lineage", is_named).await;
    for id in ids {
        let is_same = |status: &Json| status["lineage"] == first["lineage"];
        cluster
            .wait_for_status(*id, "the same lineage", is_same)
            .await;
    }
    first["lineage"].clone()
}

async fn wait_for_refusal(cluster: &Cluster, id: u64) {
    let refuses = |status: &Json| status["refused_peers"] != json!([]);
    cluster.wait_for_status(id, "a refused peer", refuses).await;
}

fn empty(cluster: &mut Cluster, id: u64) {
    cluster.kill(id);
    std::fs::remove_dir_all(&cluster.node(id).data).unwrap();
}

#[tokio::test]
async fn a_cluster_gets_its_identity_once_all_members_have_promised_it() {
    let mut cluster = Cluster::new(3, &[]);
    (1..=2).for_each(|id| cluster.start_node(id));
    cluster.put(1, "k", 1).await;
    let promise = cluster.node(2).data.join("next-lineage");
    let promised = eventually("a promise", async || std::fs::read_to_string(&promise).ok()).await;
    assert_eq!(lineage(&cluster, 1).await, UNNAMED);
    let identity = cluster.node(2).data.join("identity.json");
    let unnamed = std::fs::read(&identity).unwrap();
    cluster.start_node(3);
    assert_eq!(agreed_lineage(&cluster, &[1, 2, 3]).await, promised);

    // As if node 2 had crashed before the second phase. Only its promise lets it return.
    cluster.kill(2);
    std::fs::write(&identity, unnamed).unwrap();
    cluster.start_node(2);
    wait_for_refusal(&cluster, 2).await;
    cluster.kill(2);
    std::fs::write(&promise, &promised).unwrap();
    cluster.start_node(2);
    cluster.put(2, "k", 2).await;
    assert_eq!(lineage(&cluster, 2).await, promised);
}

#[tokio::test]
async fn emptied_founders_that_start_over_never_merge_with_the_survivor() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.put(1, "k", "old").await;
    assert_eq!(cluster.get(1, "k").await, Some(json!("old")));
    let first = agreed_lineage(&cluster, &[1, 2, 3]).await;
    cluster.kill(1);
    (2..=3).for_each(|id| empty(&mut cluster, id));
    (2..=3).for_each(|id| cluster.start_node(id));
    cluster.put(2, "k", "new").await;
    cluster.start_node(1);
    wait_for_refusal(&cluster, 1).await;
    assert_eq!(lineage(&cluster, 1).await, first);
    cluster.kill(1);
    assert!(cluster.run_offline("recover", 1, &["--yes"]).0);
    cluster.start_node(1);
    assert_eq!(cluster.get(1, "k").await, Some(json!("old")));
}

#[tokio::test]
async fn emptied_founders_wait_for_the_survivor_by_default() {
    let mut cluster = Cluster::new(3, &[]);
    cluster.founds = false;
    for id in 1..=3 {
        cluster.start_node_with(id, &["--format", "--lineage", CHOSEN]);
        assert!(cluster.wait_for_exit(id).await.success());
        cluster.start_node(id);
    }
    cluster.put(1, "k", "old").await;
    cluster.kill(1);
    (2..=3).for_each(|id| empty(&mut cluster, id));

    (2..=3).for_each(|id| cluster.start_node(id));
    cluster.wait_for_voters(2, &[]).await;
    let answer = cluster.put_once(2, "k", json!("new")).await;
    assert_fails(&answer, 503, "unavailable");
    assert_eq!(cluster.log(2).matches("to found a new cluster").count(), 1);

    assert!(cluster.run_offline("recover", 1, &["--yes"]).0);
    cluster.start_node(1);
    assert_eq!(cluster.get(1, "k").await, Some(json!("old")));
}

#[tokio::test]
async fn a_formatted_founder_returns_without_a_vote_to_members_that_it_never_knew() {
    let mut cluster = Cluster::new(1, &["--groups=2", "--no-rebalance"]);
    for is_first in [true, false] {
        cluster.start_node_with(1, &["--format", "--lineage", CHOSEN]);
        assert_eq!(cluster.wait_for_exit(1).await.success(), is_first);
    }
    cluster.start_node_with(1, &["--lineage", CHOSEN]);
    assert!(!cluster.wait_for_exit(1).await.success());
    cluster.start_alone(1, &["--join"]);
    cluster.put(1, "k", "old").await;
    cluster.wait_for_registration(1).await;
    for (id, voters) in [(2, json!([1, 2])), (3, json!([1, 2, 3]))] {
        cluster.join(id);
        let change = json!({"changes": [{"join": cluster.member(id)}]});
        cluster.retry(1, "POST", "/members", Some(change)).await;
        let has_joined = |status: &Json| {
            (0..2).all(|group| status["groups"][group]["configuration"]["voters"] == voters)
        };
        cluster.wait_for_status(id, "it votes", has_joined).await;
        cluster.wait_for_registration(id).await;
    }
    assert_eq!(agreed_lineage(&cluster, &[1, 2, 3]).await, CHOSEN);

    (2..=3).for_each(|id| cluster.kill(id));
    empty(&mut cluster, 1);
    cluster.start_alone(1, &["--join", "--lineage", CHOSEN]);
    cluster.wait_for_voters(1, &[]).await;
    assert_fails(
        &cluster.put_once(1, "k", json!("new")).await,
        503,
        "unavailable",
    );
    (2..=3).for_each(|id| cluster.start_alone(id, &["--join"]));
    cluster.wait_for(1, "wiped", true).await;
    assert_eq!(cluster.get(1, "k").await, Some(json!("old")));
}

#[tokio::test]
async fn an_empty_node_joins_no_other_cluster_than_the_named_one() {
    let mut cluster = Cluster::start(3, &[]).await;
    agreed_lineage(&cluster, &[1, 2, 3]).await;
    empty(&mut cluster, 3);
    cluster.start_node_with(3, &["--join", "--lineage", CHOSEN]);
    wait_for_refusal(&cluster, 3).await;
    cluster.put(1, "k", 1).await;
    assert_eq!(lineage(&cluster, 3).await, Json::Null);
}

#[tokio::test]
async fn a_recovered_node_and_the_others_form_two_clusters_until_the_others_join_it() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.put(1, "k", "before").await;
    assert_eq!(cluster.get(1, "k").await, Some(json!("before")));
    let first = agreed_lineage(&cluster, &[1, 2, 3]).await;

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
