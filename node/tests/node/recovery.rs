//! Crashes, restarts and snapshots.

use serde_json::{Value as Json, json};

use crate::cluster::{Cluster, assert_fails, in_session};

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
    let inspect = || {
        let (success, text) = cluster.run_offline("inspect", 1, &["--json"]);
        (success, serde_json::from_str::<Json>(&text).unwrap())
    };
    let (success, found) = inspect();
    assert!(success && found["damage"] == json!([]), "{found}");
    assert_eq!(found["identity"]["node"], 1);
    assert_eq!(found["groups"][0]["configuration"]["voters"], json!([1]));
    assert!(found["groups"][0]["last_index"].as_u64() > Some(1));

    let mut snapshots = std::fs::read_dir(cluster.node(1).data.join("snapshots")).unwrap();
    std::fs::write(snapshots.next().unwrap().unwrap().path(), "damaged").unwrap();
    let (success, found) = inspect();
    assert!(!success && found["damage"][0].is_string(), "{found}");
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
async fn a_copy_that_is_recovered_twice_repeats_no_number_and_replicates() {
    let mut cluster = Cluster::start(1, &["--groups=2"]).await;
    let (data, copy) = (cluster.node(1).data.clone(), tempfile::tempdir().unwrap());
    let copy_files = |from: &std::path::Path, to: &std::path::Path| {
        let mut cp = std::process::Command::new("cp");
        assert!(cp.arg("-aT").args([from, to]).status().unwrap().success());
    };
    // A session, a fencing token and a revision.
    let issue = async |cluster: &Cluster, lease: &str| {
        let owner = json!({"owner": "me", "ttl_ms": 60_000});
        let acquire = format!("/lease/{lease}/acquire");
        [
            &cluster.retry(1, "POST", "/sessions", None).await["session"],
            &cluster.retry(1, "POST", &acquire, Some(owner)).await["token"],
            &cluster.put(1, "k", lease).await["revision"],
        ]
        .map(|number| number.as_u64().unwrap())
    };
    let mut old = issue(&cluster, "copied").await;
    cluster.kill(1);
    copy_files(&data, copy.path());
    for _ in 0..2 {
        cluster.kill(1);
        std::fs::remove_dir_all(&data).unwrap();
        copy_files(copy.path(), &data);
        assert!(cluster.run_offline("recover", 1, &["--yes"]).0);
        cluster.start_node(1);
        cluster.retry(1, "GET", "/ready", None).await;
        assert_eq!(cluster.get(1, "k").await, Some(json!("copied")));
        let headers = in_session(&json!(old[0]), 1);
        let put = cluster.try_send(1, "PUT", "/kv/k", Some(json!(1)), &headers);
        assert_fails(&put.await.unwrap(), 410, "session_expired");
        let cas = json!({"revision": old[2], "value": 1});
        assert_fails(&cluster.post(1, "/kv/k/cas", cas).await, 409, "mismatch");
        let new = issue(&cluster, "new").await;
        assert!(new.iter().min() > old.iter().max(), "{old:?}, then {new:?}");
        old = new;
    }
    cluster.join(2);
    let join = json!({"changes": [{"join": cluster.member(2)}]});
    cluster.retry(1, "POST", "/members", Some(join)).await;
    cluster.wait_for_voters(2, &[1, 2]).await;
    let read = cluster.retry(2, "GET", "/kv/k?read=follower", None).await;
    assert_eq!(read["revision"], old[2]);
}

#[tokio::test]
async fn an_interrupted_recovery_must_be_repeated() {
    let mut cluster = Cluster::start(1, &[]).await;
    cluster.put(1, "k", 1).await;
    cluster.kill(1);
    std::fs::write(cluster.node(1).data.join("recovering"), "").unwrap();
    cluster.start_node(1);
    assert!(!cluster.wait_for_exit(1).await.success());
    assert!(cluster.log(1).contains("run `ordeal-node recover` again"));

    // The clock is behind this index.
    let above = 1_u64 << 52;
    let flags = ["--yes", "--above", &above.to_string()];
    let (success, text) = cluster.run_offline("recover", 1, &flags);
    assert!(success && text.contains("this clock is behind"), "{text}");
    cluster.start_node(1);
    assert_eq!(cluster.get(1, "k").await, Some(json!(1)));
    assert!(cluster.put(1, "k", 2).await["revision"].as_u64() > Some(above));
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
