//! Changes of the members in a cluster with several groups.

use serde_json::{Value as Json, json};

use crate::cluster::{Cluster, assert_fails, eventually};

const GROUPS: usize = 12;

/// Three voters, and a fourth node that waits to be added.
async fn cluster_with_spare() -> Cluster {
    let groups = format!("--groups={GROUPS}");
    let mut cluster = Cluster::start(3, &[&groups, "--timeout-ms=2000"]).await;
    cluster.join(4);
    cluster
}

/// Waits until a node sees these voters, and no other members, in every group.
async fn wait_until_settled(cluster: &Cluster, id: u64, voters: &[u64]) {
    let is_settled = |status: &Json| {
        status["membership"]["changing"] == false && status["membership"]["voters"] == json!(voters)
    };
    let status = cluster
        .wait_for_status(id, "settled members", is_settled)
        .await;
    for group in status["groups"].as_array().unwrap() {
        assert_eq!(group["configuration"]["voters"], json!(voters));
        assert_eq!(group["configuration"]["learners"], json!([]));
    }
}

/// Makes a change of one group, whose answer may be lost on a busy machine.
async fn change_group(cluster: &Cluster, group: usize, change: Json) {
    let members = async || cluster.status(1).await["groups"][group]["configuration"].clone();
    let before = members().await;
    eventually("the group changes", async || {
        let body = json!({"group": group, "changes": [change]});
        cluster.post(1, "/members?force=true", body).await;
        (members().await != before).then_some(())
    })
    .await;
}

/// Leaves the last group with the voters 1 and 2, and kills node 2. The other groups go on.
async fn stop_last_group(cluster: &mut Cluster) {
    change_group(cluster, GROUPS - 1, json!({"demote": 3})).await;
    cluster.kill(2);
}

/// Requests a change until the cluster has accepted it, and expects that it cannot be finished.
async fn begin(cluster: &Cluster, method: &str, path: &str, body: Option<Json>) -> Json {
    eventually("the change is accepted", async || {
        let (status, answer) = cluster.send(1, method, path, body.clone()).await;
        assert_ne!(status, 200);
        let summary = answer["error"].get("membership")?;
        assert_eq!((status, &answer["error"]["definite"]), (504, &json!(false)));
        Some(summary.clone())
    })
    .await
}

#[tokio::test]
async fn an_accepted_change_reaches_all_groups_although_every_node_restarts() {
    let mut cluster = cluster_with_spare().await;
    stop_last_group(&mut cluster).await;
    let body = json!({"changes": [{"add_voter": cluster.member(4)}, {"remove": 1}]});
    let summary = begin(&cluster, "POST", "/members", Some(body.clone())).await;
    assert_eq!(summary["changing"], true);
    assert_eq!(summary["target"]["voters"], json!([2, 3, 4]));
    assert_eq!(summary["groups"], GROUPS);
    assert_ne!(summary["groups_done"], GROUPS);

    // The same request waits, and single groups cannot be changed meanwhile.
    begin(&cluster, "POST", "/members", Some(body)).await;
    let single = json!({"group": 0, "changes": [{"remove": 2}]});
    assert_fails(&cluster.post(1, "/members", single).await, 409, "refused");
    let (_, page) = cluster.send(1, "GET", "/kv?read=stale", None).await;
    assert_eq!(page["items"], json!([]), "clients do not see the change");

    (1..=4).for_each(|id| cluster.kill(id));
    (1..=4).for_each(|id| cluster.start_node_with(id, &["--join"]));
    wait_until_settled(&cluster, 4, &[2, 3, 4]).await;
}

#[tokio::test]
async fn an_unfinished_change_is_taken_back() {
    let mut cluster = cluster_with_spare().await;
    stop_last_group(&mut cluster).await;
    let body = json!({"changes": [{"add_voter": cluster.member(4)}]});
    begin(&cluster, "POST", "/members", Some(body)).await;
    let has_begun = |status: &Json| status["membership"]["learners"] == json!([3, 4]);
    cluster
        .wait_for_status(1, "node 4 is in some groups", has_begun)
        .await;

    let summary = begin(&cluster, "DELETE", "/members/change", None).await;
    assert_eq!(
        summary["target"],
        json!({"voters": [1, 2, 3], "learners": []})
    );
    cluster.start_node_with(2, &["--join"]);
    wait_until_settled(&cluster, 1, &[1, 2, 3]).await;
    let again = cluster.send(1, "DELETE", "/members/change", None).await;
    assert_fails(&again, 409, "refused");
}

#[tokio::test]
async fn a_request_finishes_a_change_that_only_some_groups_have() {
    let cluster = cluster_with_spare().await;
    let add = json!({"add_voter": cluster.member(4)});
    for group in 0..3 {
        change_group(&cluster, group, add.clone()).await;
    }
    let summary = &cluster.status(1).await["membership"];
    assert_eq!(summary["voters"], json!([1, 2, 3]));
    assert_eq!(summary["learners"], json!([4]));
    assert_eq!(summary["changing"], true);
    let voter_sets = json!([
        {"voters": [1, 2, 3], "groups": GROUPS - 3},
        {"voters": [1, 2, 3, 4], "groups": 3},
    ]);
    assert_eq!(summary["voter_sets"], voter_sets);

    cluster.post(1, "/members", json!({"changes": [add]})).await;
    wait_until_settled(&cluster, 4, &[1, 2, 3, 4]).await;
}

#[tokio::test]
async fn the_only_member_replaces_itself_and_learns_that_the_change_is_finished() {
    let mut cluster = Cluster::start(1, &["--groups=5", "--timeout-ms=20000"]).await;
    cluster.put(1, "k", 1).await;
    cluster.join(2);
    cluster.retry(2, "GET", "/health", None).await;

    let body = json!({"changes": [{"add_voter": cluster.member(2)}, {"remove": 1}]});
    let (status, answer) = cluster.post(1, "/members", body).await;
    assert_eq!(status, 200, "{answer}");
    cluster.kill(1);
    wait_until_settled(&cluster, 2, &[2]).await;
    assert_eq!(cluster.get(2, "k").await, Some(json!(1)));
}
