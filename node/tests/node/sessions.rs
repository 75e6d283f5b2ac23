//! Sessions: retries take effect once, also across crashes, snapshots and changes of leader.

use serde_json::{Value as Json, json};

use crate::cluster::{Cluster, assert_fails, eventually, in_session};

async fn add(cluster: &Cluster, node: u64, session: &Json, sequence: u64) -> Json {
    let headers = in_session(session, sequence);
    let body = json!({"ops": [{"f": "add", "key": "n", "value": 1}]});
    eventually("the write succeeds", async || {
        let (status, answer) = cluster
            .try_send(node, "POST", "/txn", Some(body.clone()), &headers)
            .await?;
        (status == 200).then_some(answer)
    })
    .await
}

#[tokio::test]
async fn a_retry_gets_the_first_answer_after_restarts_and_snapshots() {
    let mut cluster = Cluster::start(3, &["--snapshot-entries", "5"]).await;
    let session = &cluster.retry(1, "POST", "/sessions", None).await["session"];
    let first = add(&cluster, 1, session, 1).await;
    assert_eq!(add(&cluster, 2, session, 1).await, first);
    for number in 0..20 {
        cluster.put(1, "filler", number).await;
    }
    cluster.crash_and_restart_all();
    cluster.leader().await;
    assert_eq!(add(&cluster, 3, session, 1).await["index"], first["index"]);
    add(&cluster, 3, session, 2).await;
    assert_eq!(cluster.get(1, "n").await, Some(json!(2)));
}

#[tokio::test]
async fn an_unknown_session_is_rejected() {
    let cluster = Cluster::start(1, &[]).await;
    let headers = in_session(&json!(4711), 1);
    let answer = cluster
        .try_send(1, "PUT", "/kv/k", Some(json!(1)), &headers)
        .await
        .unwrap();
    assert_fails(&answer, 410, "session_expired");
    assert_eq!(cluster.get(1, "k").await, None);
}

#[tokio::test]
async fn a_session_is_valid_in_every_group() {
    let cluster = Cluster::start(1, &["--groups", "3"]).await;
    let session = &cluster.retry(1, "POST", "/sessions", None).await["session"];
    for sequence in 1..=9 {
        let headers = in_session(session, sequence);
        let path = format!("/kv/key{sequence}");
        let answer = cluster
            .try_send(1, "PUT", &path, Some(json!(1)), &headers)
            .await;
        assert_eq!(answer.unwrap().0, 200);
    }
    let (status, _) = cluster
        .send(1, "POST", &format!("/sessions/{session}/keepalive"), None)
        .await;
    assert_eq!(status, 200);
}

#[tokio::test]
async fn the_answers_in_sessions_are_limited_in_bytes() {
    let cluster = Cluster::start(2, &[]).await;
    cluster.put(1, "long", "x".repeat(60_000)).await;
    let body = json!({"ops": [{"f": "r", "key": "long"}]});
    let read = async |session: &Json, sequence| {
        let headers = in_session(session, sequence);
        cluster
            .try_send(1, "POST", "/txn", Some(body.clone()), &headers)
            .await
            .unwrap()
    };
    // Together, the answers have 19 MB.
    let mut sessions = Vec::new();
    for _ in 0..10 {
        let session = cluster.retry(1, "POST", "/sessions", None).await["session"].clone();
        for sequence in 1..=32 {
            eventually("a read", async || {
                (read(&session, sequence).await.0 == 200).then_some(())
            })
            .await;
        }
        sessions.push(session);
    }

    eventually("the oldest answer is forgotten", async || {
        let (_, answer) = read(&sessions[0], 1).await;
        (answer["error"]["code"] == "sequence_forgotten").then_some(())
    })
    .await;
    eventually("the latest is kept", async || {
        (read(&sessions[9], 32).await.0 == 200).then_some(())
    })
    .await;
}
