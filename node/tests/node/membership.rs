//! Membership changes and leadership transfers.

use rustix::process::{Signal, kill_process};
use serde_json::{Value as Json, json};

use crate::cluster::{Cluster, assert_fails, eventually};

async fn change(cluster: &Cluster, changes: Json) {
    change_with(cluster, json!({"changes": changes})).await;
}

/// Retries a membership change until it is made. If the response to an earlier attempt was lost,
/// the change may be rejected because it was already made.
async fn change_with(cluster: &Cluster, body: Json) {
    let mut lost = false;
    // The change may have removed the node that was asked.
    let mut nodes = [1, 2, 3].into_iter().cycle();
    eventually("the membership change succeeds", async || {
        let body = Some(body.clone());
        let answer = cluster
            .try_send(nodes.next()?, "POST", "/members", body, &[])
            .await;
        let (status, answer) = answer?;
        let error = &answer["error"];
        lost |= error["definite"] == false;
        let rejected_with = |text| error["message"].as_str().unwrap_or("").contains(text);
        let already_made =
            lost && (rejected_with("already a member") || rejected_with("not a member"));
        (status == 200 || already_made).then_some(())
    })
    .await;
}

/// Retries a leadership transfer, which may fail on a busy machine.
async fn transfer(cluster: &Cluster, id: u64, body: Json) {
    cluster.retry(id, "POST", "/transfer", Some(body)).await;
}

#[tokio::test]
async fn a_learner_is_promoted_demoted_and_removed() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.put(1, "a", 1).await;
    cluster.join(4);
    let member = cluster.member(4);
    change(&cluster, json!([{"add_learner": member}])).await;
    cluster.wait_for(4, "role", "learner").await;
    assert_eq!(cluster.get(4, "a").await, Some(json!(1)));
    change(&cluster, json!([{"promote": 4}])).await;
    cluster.wait_for_voters(1, &[1, 2, 3, 4]).await;
    change(&cluster, json!([{"demote": 4}])).await;
    cluster.wait_for_voters(1, &[1, 2, 3]).await;
    change(&cluster, json!([{"remove": 4}])).await;
    cluster
        .wait_for_status(1, "node 4 is removed", |status| {
            status["groups"][0]["configuration"]["learners"] == json!([])
                && status["members"].as_array().unwrap().len() == 3
        })
        .await;
}

#[tokio::test]
async fn several_voters_are_replaced_in_one_change() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.put(1, "a", 1).await;
    let leader = cluster.leader().await;
    let leaving: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    cluster.join(4);
    cluster.join(5);
    let changes = json!([
        {"add_voter": cluster.member(4)}, {"add_voter": cluster.member(5)},
        {"remove": leaving[0]}, {"remove": leaving[1]},
    ]);
    change(&cluster, changes).await;
    cluster.wait_for_voters(4, &[leader, 4, 5]).await;
    for id in leaving {
        cluster.kill(id);
    }
    cluster.put(4, "a", 2).await;
    assert_eq!(cluster.get(5, "a").await, Some(json!(2)));
}

#[tokio::test]
async fn leadership_is_transferred_on_request() {
    let cluster = Cluster::start(3, &[]).await;
    cluster.put(1, "a", 1).await;
    let to = cluster.leader().await % 3 + 1;
    transfer(&cluster, 1, json!({"to": to})).await;
    cluster.wait_for(1, "leader", to).await;
    let to_non_member = async |_| cluster.post(1, "/transfer", json!({"to": 9})).await;
    let (_, answer) = cluster.with_stable_leader(to_non_member).await;
    assert_fails(&answer, 409, "refused");
}

#[tokio::test]
async fn leadership_is_refused_to_a_learner_and_to_a_dead_voter() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.join(4);
    change(&cluster, json!([{"add_learner": cluster.member(4)}])).await;
    cluster.wait_for(4, "configuration/learners", [4]).await;
    assert_fails(
        &cluster.post(4, "/campaign", json!({})).await,
        409,
        "refused",
    );

    cluster.kill(3);
    let is_noticed = |status: &Json| status["groups"][0]["progress"][1]["active"] == false;
    let to_dead_voter = async |leader| {
        cluster
            .wait_for_status(leader, "node 3 is silent", is_noticed)
            .await;
        cluster.post(leader, "/transfer", json!({"to": 3})).await
    };
    let (_, answer) = cluster.with_stable_leader(to_dead_voter).await;
    assert_fails(&answer, 409, "refused");
}

#[tokio::test]
async fn a_leader_hands_over_although_sighup_follows_sigterm() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    // Both signals are pending when the node continues.
    for signal in [Signal::STOP, Signal::TERM, Signal::HUP, Signal::CONT] {
        kill_process(cluster.pid(leader), signal).unwrap();
    }
    assert!(cluster.wait_for_exit(leader).await.success());
    assert!(cluster.log(leader).contains("stopping"));
}

#[tokio::test]
async fn a_new_member_cannot_have_the_address_of_another() {
    for groups in ["--groups=1", "--groups=3"] {
        let cluster = Cluster::start(1, &[groups]).await;
        for field in ["peer", "http"] {
            let mut copy = json!({"id": 9, "peer": "127.0.0.1:1", "http": "127.0.0.1:2"});
            copy[field] = cluster.member(1)[field].clone();
            let body = json!({"changes": [{"add_learner": copy}]});
            let answer = cluster.post(1, "/members?force=true", body).await;
            assert_fails(&answer, 409, "refused");
        }
    }
}

#[tokio::test]
async fn a_change_that_loses_the_quorum_needs_force() {
    for groups in ["--groups=1", "--groups=3"] {
        let mut cluster = Cluster::start(1, &[groups, "--timeout-ms=1000"]).await;
        cluster.join(2);
        cluster.kill(2);
        let body = json!({"changes": [{"add_voter": cluster.member(2)}]});
        let answer = cluster.post(1, "/members", body.clone()).await;
        assert_fails(&answer, 409, "refused");
        cluster.put(1, "k", 1).await;

        let (status, answer) = cluster.post(1, "/members?force=true", body).await;
        assert_eq!(status, 504, "{answer}");
        cluster.start_node_with(2, &["--join"]);
        cluster.wait_for_voters(2, &[1, 2]).await;
    }
}

#[tokio::test]
async fn a_live_voter_is_not_removed_while_the_quorum_needs_it() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.kill(3);
    let remove = async |_| {
        cluster
            .post(1, "/members", json!({"changes": [{"remove": 2}]}))
            .await
    };
    cluster.put(1, "k", 1).await;
    let (_, answer) = cluster.with_stable_leader(remove).await;
    assert_fails(&answer, 409, "refused");
    change(&cluster, json!([{"remove": 3}])).await;
}

#[tokio::test]
async fn a_node_that_lost_its_disk_does_not_vote_until_it_is_readmitted() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.put(1, "a", 1).await;
    let leader = cluster.leader().await;
    let lost = leader % 3 + 1;
    cluster.wait_for_registration(lost).await;
    cluster.kill(lost);
    std::fs::remove_dir_all(&cluster.node(lost).data).unwrap();
    cluster.start_node(lost);
    cluster.wait_for(lost, "wiped", true).await;
    assert_eq!(
        cluster.get(lost, "a").await,
        Some(json!(1)),
        "it replicates"
    );
    let leader = cluster.leader().await;
    assert_ne!(leader, lost, "elected without having been readmitted");
    let other = 6 - leader - lost;
    // Without the leader, the remaining voter and the wiped node must not form a majority.
    cluster.kill(leader);
    for _ in 0..20 {
        let (status, _) = cluster.send(other, "PUT", "/kv/a", Some(json!(2))).await;
        assert_ne!(status, 200, "elected by a node without a vote");
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    cluster.start_node(leader);
    change(&cluster, json!([{"readmit": lost}])).await;
    cluster.wait_for(lost, "wiped", false).await;
    cluster.kill(leader);
    cluster.put(other, "a", 3).await;
    assert_eq!(cluster.get(lost, "a").await, Some(json!(3)));
}

#[tokio::test]
async fn a_reused_id_gives_no_majority_to_a_node_that_missed_the_removal() {
    let mut cluster = Cluster::start(3, &[]).await;
    for id in 1..=3 {
        cluster.wait_for_registration(id).await;
        cluster
            .wait_for_status(id, "a lineage", |it| it["lineage"] != "0000000000000000")
            .await;
    }
    cluster.kill(3);
    change(&cluster, json!([{"remove": 3}])).await;
    change(&cluster, json!([{"remove": 2}])).await;
    cluster.put(1, "k", 1).await;
    cluster.kill(2);
    std::fs::remove_dir_all(&cluster.node(2).data).unwrap();
    cluster.start_node_with(2, &["--join"]);
    let floors = cluster.node(2).data.join("floors");
    eventually("node 2 has asked node 1", async || {
        floors.exists().then_some(())
    })
    .await;

    // For node 3, the voters are still 1, 2 and 3.
    cluster.kill(1);
    cluster.start_node(3);
    cluster.wait_for_voters(3, &[1, 2, 3]).await;
    for _ in 0..10 {
        cluster.post(3, "/campaign", json!({})).await;
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        assert_ne!(cluster.status(3).await["role"], "leader");
    }

    cluster.start_node(1);
    change(&cluster, json!([{"join": cluster.member(2)}])).await;
    cluster.wait_for_voters(2, &[1, 2]).await;
    transfer(&cluster, 1, json!({"to": 2})).await;
    assert_eq!(cluster.get(2, "k").await, Some(json!(1)));
}

#[tokio::test]
async fn a_joining_node_asks_a_peer_whether_it_lost_its_disk() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.wait_for_registration(3).await;
    for id in 1..=3 {
        cluster.kill(id);
    }
    std::fs::remove_dir_all(&cluster.node(3).data).unwrap();
    cluster.start_node_with(3, &["--join"]);
    // Longer than it waits for peers that do not answer.
    tokio::time::sleep(std::time::Duration::from_millis(1500)).await;
    // These answer before they have applied their logs.
    cluster.start_node(1);
    cluster.start_node(2);
    cluster.wait_for(3, "wiped", true).await;
}

#[tokio::test]
async fn a_node_with_priority_never_leads_only_on_request() {
    let mut cluster = Cluster::new(3, &[]);
    cluster.start_node_with(1, &["--priority", "never"]);
    cluster.start_node(2);
    cluster.start_node(3);
    let first = cluster.leader().await;
    assert_ne!(first, 1);
    cluster.kill(first);
    let second = cluster.leader().await;
    assert_ne!(second, 1);
    cluster.put(1, "k", 1).await;
    transfer(&cluster, second, json!({"to": 1})).await;
}

#[tokio::test]
async fn a_node_with_priority_never_stands_in_until_the_only_candidate_has_its_entries() {
    let mut cluster = Cluster::new(3, &[]);
    cluster.start_node(1);
    cluster.start_node_with(2, &["--priority", "never"]);
    cluster.start_node_with(3, &["--priority", "never"]);
    cluster.put(1, "k", 1).await;
    transfer(&cluster, 1, json!({"to": 2})).await;
    cluster.kill(1);
    cluster.put(2, "k", 2).await;
    cluster.kill(2);

    cluster.start_node(1);
    cluster.wait_for(1, "role", "leader").await;
    assert_eq!(cluster.get(1, "k").await, Some(json!(2)));
}

#[tokio::test]
async fn a_node_with_low_priority_leads_until_another_can() {
    let mut cluster = Cluster::new(3, &[]);
    cluster.start_node_with(1, &["--priority", "low"]);
    cluster.start_node_with(2, &["--priority", "never"]);
    cluster.put(2, "k", 1).await;
    assert_eq!(cluster.leader().await, 1);
    cluster.start_node(3);
    cluster.wait_for(3, "role", "leader").await;
    assert_eq!(cluster.get(2, "k").await, Some(json!(1)));
}

#[tokio::test]
async fn a_membership_change_applies_to_all_groups_or_to_one() {
    let mut cluster = Cluster::start(3, &["--groups", "3", "--no-rebalance"]).await;
    cluster.join(4);
    let learners = |status: &Json| -> Vec<Json> {
        let groups = status["groups"].as_array().unwrap().iter();
        let learners = groups.map(|group| group["configuration"]["learners"].clone());
        learners.collect()
    };
    change(&cluster, json!([{"add_learner": cluster.member(4)}])).await;
    cluster
        .wait_for_status(1, "a learner in every group", |status| {
            learners(status) == [json!([4]), json!([4]), json!([4])]
        })
        .await;
    change_with(&cluster, json!({"changes": [{"remove": 4}], "group": 1})).await;
    cluster
        .wait_for_status(1, "a learner in two groups", |status| {
            learners(status) == [json!([4]), json!([]), json!([4])]
        })
        .await;
}

#[tokio::test]
async fn group_leaders_are_balanced_over_the_nodes_with_the_highest_priority() {
    let mut cluster = Cluster::new(4, &["--groups", "8"]);
    cluster.start_node(1);
    cluster.start_node(2);
    cluster.start_node_with(3, &["--priority", "low"]);
    cluster.start_node_with(4, &["--priority", "never"]);
    let leads = |count: usize| {
        move |status: &Json| {
            let groups = status["groups"].as_array().unwrap().iter();
            groups.filter(|group| group["role"] == "leader").count() == count
        }
    };
    for id in [1, 2] {
        cluster
            .wait_for_status(id, "it leads 4 groups", leads(4))
            .await;
    }
    // A node with low priority hands over the groups that it was asked to lead.
    transfer(&cluster, 1, json!({"to": 3, "group": 5})).await;
    for (id, count) in [(3, 0), (1, 4), (2, 4)] {
        let what = format!("it leads {count} groups again");
        cluster.wait_for_status(id, &what, leads(count)).await;
    }
}

#[tokio::test]
async fn balancing_does_not_undo_a_transfer_of_the_first_group() {
    let cluster = Cluster::start(2, &["--groups", "8"]).await;
    let leader_once_balanced = async || {
        let is_balanced = |status: &Json| {
            let groups = status["groups"].as_array().unwrap();
            let led_by = |id: u64| groups.iter().filter(|it| it["leader"] == id).count();
            (led_by(1), led_by(2)) == (4, 4)
        };
        cluster.wait_for_status(2, "balance", is_balanced).await;
        let status = cluster.wait_for_status(1, "balance", is_balanced).await;
        status["groups"][0]["leader"].as_u64().unwrap()
    };

    // On a busy machine, an election may move the group too.
    for _ in 0..5 {
        let other = 3 - leader_once_balanced().await;
        transfer(&cluster, 1, json!({"to": other, "group": 0})).await;
        if leader_once_balanced().await == other {
            return;
        }
    }
    panic!("the first group always went back");
}

#[tokio::test]
async fn a_joining_node_needs_no_addresses_of_peers() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.put(1, "a", 1).await;
    cluster.join(4);
    change(&cluster, json!([{"add_learner": cluster.member(4)}])).await;
    assert_eq!(cluster.get(4, "a").await, Some(json!(1)));
    // One of the addresses is dead, and another node listens at the other.
    let nobody = "1=127.0.0.1:1,127.0.0.1:2";
    let third = cluster.node(3);
    let wrong = format!("2={},{}", third.peer, third.http);
    cluster.join_with(5, &["--member", nobody, "--member", &wrong]);
    change(&cluster, json!([{"add_learner": cluster.member(5)}])).await;
    assert_eq!(cluster.get(5, "a").await, Some(json!(1)));
    // The new nodes also respond to the next leader.
    let old = cluster.leader().await;
    cluster.kill(old);
    let new = cluster.leader().await;
    cluster.put(new, "a", 2).await;
    assert_eq!(cluster.get(4, "a").await, Some(json!(2)));
    assert_eq!(cluster.get(5, "a").await, Some(json!(2)));
}

#[tokio::test]
async fn a_node_with_a_new_address_is_reached_after_it_connects() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.put(1, "a", 1).await;
    let leader = cluster.leader().await;
    let (moved, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    cluster.kill(moved);
    cluster.move_peer_address(moved);
    cluster.start_node(moved);
    // From now on the cluster needs the node for a quorum.
    cluster.kill(other);
    cluster.put(leader, "a", 2).await;
    assert_eq!(cluster.get(moved, "a").await, Some(json!(2)));
}

#[tokio::test]
async fn a_joining_node_becomes_a_voter_once_it_has_caught_up() {
    let mut cluster = Cluster::start(3, &["--snapshot-entries", "20", "--keep-entries", "2"]).await;
    for number in 0..60 {
        cluster.put(1, &format!("k{number}"), number).await;
    }
    cluster.join(4);
    let member = cluster.member(4);
    change(&cluster, json!([{"join": member}])).await;
    cluster.wait_for_voters(4, &[1, 2, 3, 4]).await;
    assert_eq!(cluster.get(4, "k7").await, Some(json!(7)));
    let (_, members) = cluster.send(1, "GET", "/members", None).await;
    let fourth = members["members"]
        .as_array()
        .unwrap()
        .iter()
        .find(|member| member["id"] == 4);
    assert_eq!(fourth.unwrap()["kind"], "voter");
    assert_eq!(fourth.unwrap()["http"], cluster.node(4).http);
}
