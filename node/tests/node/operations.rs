//! Operations of clients.

use serde_json::json;

use crate::cluster::{Cluster, assert_fails};

#[tokio::test]
async fn every_node_accepts_writes_and_reads() {
    let cluster = Cluster::start(3, &[]).await;
    for writer in 1..=3 {
        cluster.put(writer, "k", json!({"by": writer})).await;
        for reader in 1..=3 {
            assert_eq!(cluster.get(reader, "k").await, Some(json!({"by": writer})));
        }
    }
    for mode in ["index", "lease", "follower"] {
        let path = format!("/kv/k?read={mode}");
        let read = async |_| cluster.send(2, "GET", &path, None).await;
        let (_, (status, body)) = cluster.with_stable_leader(read).await;
        assert_eq!((status, &body["value"]), (200, &json!({"by": 3})), "{mode}");
    }
    cluster.retry(1, "DELETE", "/kv/k", None).await;
    assert_eq!(cluster.get(3, "k").await, None);
}

#[tokio::test]
async fn a_cluster_works_without_any_optimisation() {
    let off = [
        "--no-batching",
        "--no-pipelining",
        "--no-parallel-append",
        "--no-async-apply",
        "--no-pre-vote",
    ];
    let mut cluster = Cluster::start(3, &off).await;
    cluster.put(1, "k", "before").await;
    let leader = cluster.leader().await;
    cluster.kill(leader);
    let other = leader % 3 + 1;
    assert_eq!(cluster.get(other, "k").await, Some(json!("before")));
    cluster.put(other, "k", "after").await;
    cluster.start_node(leader);
    assert_eq!(cluster.get(leader, "k").await, Some(json!("after")));
}

#[tokio::test]
async fn each_write_has_a_greater_index_and_revision() {
    let cluster = Cluster::start(1, &[]).await;
    let first = cluster.put(1, "a", 1).await;
    let second = cluster.put(1, "b", 1).await;
    assert!(second["index"].as_u64() > first["index"].as_u64());
    assert!(second["revision"].as_u64() > first["revision"].as_u64());
    let (_, read) = cluster.send(1, "GET", "/kv/b", None).await;
    assert_eq!(read["revision"], second["revision"]);
}

#[tokio::test]
async fn a_failed_compare_and_set_returns_the_actual_value() {
    let cluster = Cluster::start(1, &[]).await;
    let cas = |body| cluster.post(1, "/kv/a%2Fb/cas", body);
    assert_eq!(cas(json!({"expect": null, "value": 1})).await.0, 200);
    let (status, body) = cas(json!({"expect": 2, "value": 3})).await;
    assert_eq!((status, &body["error"]["code"]), (409, &json!("mismatch")));
    assert_eq!(body["error"]["actual"], json!(1));
    assert_eq!(body["error"]["definite"], json!(true));
    assert_eq!(cas(json!({"expect": 1, "value": null})).await.0, 200);
    assert_eq!(cluster.get(1, "a%2Fb").await, None);
}

#[tokio::test]
async fn raw_bytes_are_returned_unchanged() {
    let cluster = Cluster::start(1, &[]).await;
    let bytes = vec![0u8, 255, 34, 10];
    let put = cluster.request(1, "PUT", "/kv/raw").body(bytes.clone());
    assert_eq!(put.send().await.unwrap().status(), 200);
    let get = cluster.request(1, "GET", "/kv/raw");
    let get = get.header("accept", "application/octet-stream");
    let answer = get.send().await.unwrap();
    assert!(answer.headers().contains_key("ordeal-index"));
    assert!(answer.headers().contains_key("ordeal-revision"));
    assert_eq!(answer.bytes().await.unwrap(), bytes);
    assert_eq!(
        cluster.get(1, "raw").await,
        Some(json!({"hex": "00ff220a"}))
    );
}

#[tokio::test]
async fn a_range_is_read_page_by_page() {
    let cluster = Cluster::start(1, &["--groups", "4"]).await;
    for number in 0..25 {
        cluster.put(1, &format!("p%2F{number:02}"), number).await;
    }
    cluster.put(1, "q", "outside").await;
    let (mut seen, mut after) = (Vec::new(), String::new());
    loop {
        let path = format!(
            "/kv?prefix=p%2F&limit=7&after={}",
            after.replace('/', "%2F")
        );
        let (status, page) = cluster.send(1, "GET", &path, None).await;
        assert_eq!(status, 200);
        let items = page["items"].as_array().unwrap();
        seen.extend(items.iter().map(|item| item["value"].as_u64().unwrap()));
        if page["more"] == false {
            break;
        }
        after = items.last().unwrap()["key"].as_str().unwrap().to_owned();
    }
    assert_eq!(seen, (0..25).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_transaction_is_atomic_within_a_group_and_rejected_across_groups() {
    let cluster = Cluster::start(1, &["--groups", "8"]).await;
    let txn = |keys: [&str; 2]| {
        let ops = json!([
            {"f": "append", "key": keys[0], "value": 1},
            {"f": "r", "key": keys[1]},
        ]);
        cluster.post(1, "/txn", json!({"ops": ops}))
    };
    let (status, body) = txn(["x", "x"]).await;
    assert_eq!(status, 200, "{body}");
    assert_eq!(
        body["results"][1],
        json!({"f": "r", "key": "x", "value": [1]})
    );
    let mut crossed = 0;
    for other in ["a", "b", "c", "d", "e"] {
        let (status, body) = txn(["x", other]).await;
        if status == 400 {
            assert_eq!(body["error"]["code"], "cross_group");
            assert_eq!(body["error"]["definite"], true);
            crossed += 1;
        }
    }
    assert!(
        crossed > 0,
        "not all of six keys belong to one of eight groups"
    );
}

#[tokio::test]
async fn a_lease_has_one_owner_and_its_token_increases() {
    let cluster = Cluster::start(1, &[]).await;
    let call = |verb, body| cluster.post(1, verb, body);
    let (status, first) = call("/lease/l/acquire", json!({"owner": "a", "ttl_ms": 60000})).await;
    assert_eq!(status, 200);
    let answer = call("/lease/l/acquire", json!({"owner": "b", "ttl_ms": 60000})).await;
    assert_fails(&answer, 409, "held");
    let body = json!({"owner": "a", "token": first["token"]});
    assert_eq!(call("/lease/l/renew", body.clone()).await.0, 200);
    assert_eq!(call("/lease/l/release", body.clone()).await.0, 200);
    let (_, second) = call("/lease/l/acquire", json!({"owner": "b", "ttl_ms": 60000})).await;
    assert!(second["token"].as_u64() > first["token"].as_u64());
    let answer = call("/lease/l/renew", body).await;
    assert_fails(&answer, 409, "lease_lost");
}

#[tokio::test]
async fn a_request_that_must_not_be_forwarded_gets_the_leaders_address() {
    let cluster = Cluster::start(3, &[]).await;
    let no_forward = [("ordeal-forward", "no".to_owned())];
    let request = async |leader: u64, method, path| {
        let follower = leader % 3 + 1;
        let body = (method == "PUT").then(|| json!(1));
        cluster
            .wait_for_status(follower, "it knows a leader", |it| !it["leader"].is_null())
            .await;
        let answer = cluster
            .try_send(follower, method, path, body, &no_forward)
            .await;
        answer.unwrap()
    };
    for method in ["PUT", "GET", "DELETE"] {
        let scenario = async |leader| request(leader, method, "/kv/k").await;
        let (leader, answer) = cluster.with_stable_leader(scenario).await;
        assert_fails(&answer, 421, "not_leader");
        let expected = json!({"id": leader, "http": cluster.node(leader).http});
        assert_eq!(answer.1["error"]["leader"], expected, "{method}");
    }
    let read = async |leader| request(leader, "GET", "/kv/k?read=follower").await;
    assert_eq!(
        cluster.with_stable_leader(read).await.1.0,
        404,
        "a follower serves follower reads itself"
    );
}

#[tokio::test]
async fn without_a_quorum_reads_fail_definitely_and_writes_indefinitely() {
    // With the long election timeout, the leader does not step down before the operations time out.
    let flags = ["--timeout-ms", "700", "--election-ticks", "200"];
    let mut cluster = Cluster::start(3, &flags).await;
    cluster.put(1, "k", "old").await;
    let leader = cluster.leader().await;
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.kill(id);
    }
    // The leader does not know yet that it has lost its quorum.
    let (status, body) = cluster.put_once(leader, "k", json!("new")).await;
    assert_eq!(status, 504, "{body}");
    assert_eq!(body["error"]["definite"], false, "{body}");
    let answer = cluster.send(leader, "GET", "/kv/k", None).await;
    assert_fails(&answer, 503, "unavailable");
    let (status, body) = cluster.send(leader, "GET", "/kv/k?read=stale", None).await;
    assert_eq!((status, &body["value"]), (200, &json!("old")));
    // After it has stepped down, it knows that it cannot propose.
    cluster
        .wait_for_status(leader, "it steps down", |status| status["role"] != "leader")
        .await;
    let answer = cluster.put_once(leader, "k", json!("newer")).await;
    assert_fails(&answer, 503, "unavailable");
}
