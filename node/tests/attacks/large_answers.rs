//! Small requests that ask for enormous answers.

use bytes::Bytes;
use futures::future::join_all;
use http::Request;
use serde_json::json;
use tokio::net::TcpStream;

use crate::cluster::{Cluster, assert_fails};

const MIB: usize = 1 << 20;

/// Stores `count` values of almost 1 MiB, the maximum, under `large/0`, `large/1` and so on.
async fn put_large_values(cluster: &Cluster, count: usize) {
    for at in 0..count {
        let value = json!("x".repeat(MIB - 100));
        cluster.put(1, &format!("large%2F{at}"), value).await;
    }
}

#[tokio::test]
async fn a_transaction_that_reads_too_much_is_refused_without_effect() {
    let cluster = Cluster::start(3, &[]).await;
    put_large_values(&cluster, 1).await;
    let leader = cluster.leader().await;
    let mut ops = vec![json!({"f": "w", "key": "w", "value": 1})];
    ops.resize(1000, json!({"f": "r", "key": "large/0"}));
    for id in 1..=3 {
        let answer = cluster.post(id, "/txn", json!({"ops": ops})).await;
        assert_fails(&answer, 409, "transaction_too_large");
        assert_eq!(cluster.get(id, "w").await, None);
    }
    assert_eq!(cluster.leader().await, leader);
}

#[tokio::test]
async fn large_values_are_listed_in_several_pages() {
    let cluster = Cluster::start(1, &["--groups", "2"]).await;
    put_large_values(&cluster, 10).await;
    let (mut found, mut after) = (Vec::new(), String::new());
    loop {
        let path = format!("/kv?prefix=large&after={after}");
        let (_, page) = cluster.send(1, "GET", &path, None).await;
        let items = page["items"].as_array().unwrap();
        assert!((1..=4).contains(&items.len()), "{}", items.len());
        let keys = items.iter().map(|item| item["key"].as_str().unwrap());
        found.extend(keys.map(str::to_owned));
        after.clone_from(found.last().unwrap());
        if page["more"] == json!(false) {
            break;
        }
    }
    let expected: Vec<String> = (0..10).map(|at| format!("large/{at}")).collect();
    assert_eq!(found, expected);
}

#[tokio::test]
async fn escapes_count_towards_the_size_limit_of_a_page() {
    let cluster = Cluster::start(1, &[]).await;
    for at in 0..3 {
        let url = format!("http://{}/kv/escaped%2F{at}", cluster.node(1).http);
        let put = reqwest::Client::new().put(url).body(vec![1; MIB / 2]);
        assert_eq!(put.send().await.unwrap().status(), 200);
    }
    // Each control character takes six bytes.
    let (_, page) = cluster.send(1, "GET", "/kv?prefix=escaped", None).await;
    let items = page["items"].as_array().unwrap();
    assert_eq!((items.len(), &page["more"]), (1, &json!(true)));
}

#[tokio::test]
async fn followers_forward_the_largest_answers() {
    let cluster = Cluster::start(3, &[]).await;
    put_large_values(&cluster, 1).await;
    let ops = vec![json!({"f": "r", "key": "large/0"}); 4];
    for id in 1..=3 {
        let body = Some(json!({"ops": ops}));
        let (status, body) = cluster.send(id, "POST", "/txn", body).await;
        let results = body["results"].as_array().map(Vec::len);
        assert_eq!((status, results), (200, Some(4)));
    }
}

#[tokio::test]
async fn errors_do_not_quote_large_values() {
    let cluster = Cluster::start(3, &[]).await;
    put_large_values(&cluster, 1).await;
    let cas = json!({"expect": 1, "value": 2});
    for id in 1..=3 {
        let (status, body) = cluster.post(id, "/kv/large%2F0/cas", cas.clone()).await;
        let actual = body["error"]["actual"].as_str().map(str::len);
        assert_eq!((status, actual), (409, None));
    }
    let unknown_field = json!({"x".repeat(MIB / 2): 1});
    let (status, body) = cluster.post(1, "/txn", unknown_field).await;
    assert_eq!(status, 400);
    assert!(body.to_string().len() < 2_000);
}

#[tokio::test]
async fn clients_that_do_not_read_their_answers_cannot_exhaust_memory() {
    const CONNECTIONS: usize = 40;
    const REQUESTS: usize = 150;
    let cluster = Cluster::start(1, &[]).await;
    put_large_values(&cluster, 4).await;
    cluster.put(1, "short", json!("x".repeat(60_000))).await;
    let greedy = join_all((0..CONNECTIONS).map(async |at| {
        let socket = TcpStream::connect(&cluster.node(1).http).await.unwrap();
        let (client, connection) = h2::client::Builder::new()
            .initial_window_size(0)
            .handshake::<_, Bytes>(socket)
            .await
            .unwrap();
        let path = ["/kv/short", "/kv?prefix=large"][at % 2];
        let answers = join_all((0..REQUESTS).map(|_| {
            let request = Request::get(format!("http://n{path}")).body(()).unwrap();
            client.clone().send_request(request, true).unwrap().0
        }));
        tokio::spawn(connection);
        // Waits for the heads only. Dropping an answer would cancel it and free its memory.
        answers.await
    }))
    .await;
    // The connections are closed, so that others get answers of the same lengths.
    for key in ["short", "large%2F0"] {
        assert!(cluster.get(1, key).await.is_some());
    }
    // The attack must fill the 256 MiB that the node allows for answers.
    let peak = cluster.peak_memory(1) >> 20;
    assert!((200..500).contains(&peak), "{peak} MiB");
    drop(greedy);
}
