//! Clients that open connections and never complete a request.

use std::time::Duration;

use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::cluster::{Cluster, eventually};

const HALF_A_HEAD: &[u8] = b"GET /kv/k HTTP/1.1\r\nhost: node\r\nx-more: ";

/// Opens connections that send half of a request's head.
async fn open_unfinished(cluster: &Cluster, id: u64, count: usize) -> Vec<TcpStream> {
    let mut unfinished = Vec::new();
    for _ in 0..count {
        let mut socket = TcpStream::connect(&cluster.node(id).http).await.unwrap();
        // The node may already have closed it.
        let _ = socket.write_all(HALF_A_HEAD).await;
        unfinished.push(socket);
    }
    unfinished
}

#[tokio::test]
async fn an_unfinished_request_times_out() {
    let cluster = Cluster::start(1, &["--timeout-ms", "300"]).await;
    let mut socket = open_unfinished(&cluster, 1, 1).await.remove(0);
    let mut answer = Vec::new();
    // A reset also closes the connection.
    let _ = timeout(Duration::from_secs(20), socket.read_to_end(&mut answer))
        .await
        .expect("closed");
}

#[tokio::test]
async fn unfinished_requests_do_not_keep_clients_out() {
    // The attacker and the client have the same address. No request times out during the test.
    let flags = ["--connections-max", "64", "--timeout-ms", "25000"];
    let cluster = Cluster::start(1, &flags).await;
    let mut attackers = Vec::new();
    for value in 0..5 {
        attackers.extend(open_unfinished(&cluster, 1, 100).await);
        // A new connection, since the previous one may have been closed to make room.
        let client = reqwest::Client::new();
        let url = format!("http://{}/kv/k", cluster.node(1).http);
        let answer = client.put(url).json(&json!(value)).send();
        let answer = timeout(Duration::from_secs(10), answer).await;
        let answer = answer.expect("the client is not kept out");
        assert_eq!(answer.unwrap().status(), 200);
    }
}

#[tokio::test]
async fn requests_in_progress_are_not_closed_to_make_room() {
    let flags = ["--connections-max", "8", "--timeout-ms", "2000"];
    let flags = [&flags[..], &["--election-ticks", "300"]].concat();
    let cluster = Cluster::start(3, &flags).await;
    let leader = cluster.leader().await;
    let followers = (1..=3).filter(|id| *id != leader);
    followers.for_each(|id| cluster.freeze(id));
    let write = cluster.put_once(leader, "k", json!(1));
    let attack = open_unfinished(&cluster, leader, 100);
    let ((status, body), _attackers) = tokio::join!(write, attack);
    assert_eq!((status, &body["error"]["code"]), (504, &json!("timeout")));
}

#[tokio::test]
async fn clients_cannot_use_up_the_file_descriptors() {
    let mut cluster = Cluster::new(1, &["--timeout-ms", "25000"]);
    cluster.wrapper = vec!["prlimit".into(), "--nofile=256".into()];
    cluster.start_node(1);
    cluster.put(1, "k", 1).await;
    let _attackers = open_unfinished(&cluster, 1, 300).await;
    // A new connection is accepted after all those of the attacker.
    let url = format!("http://{}/snapshot", cluster.node(1).http);
    let snapshot = reqwest::Client::new().post(url).json(&json!({})).send();
    assert_eq!(snapshot.await.unwrap().status(), 200);
    assert!(!cluster.log(1).contains("Too many open files"));
}

#[tokio::test]
async fn unfinished_bodies_cannot_fill_the_memory() {
    let cluster = Cluster::start(1, &["--timeout-ms", "60000"]).await;
    let mut request =
        b"PUT /kv/k HTTP/1.1\r\nhost: node\r\ncontent-length: 1000000\r\n\r\n".to_vec();
    request.resize(1_000_000, b'x');
    let mut attackers = Vec::new();
    for _ in 0..600 {
        let mut socket = TcpStream::connect(&cluster.node(1).http).await.unwrap();
        // The node may refuse the rest.
        let _ = socket.write_all(&request).await;
        attackers.push(socket);
    }
    cluster.put(1, "k", 1).await;
    let peak = cluster.peak_memory(1) >> 20;
    assert!(peak < 450, "{peak} MiB");
}

#[tokio::test]
async fn a_large_request_that_does_not_get_its_turn_is_refused_and_keeps_its_connection() {
    // No write can finish, and the leader stays until the first ones have timed out.
    let cluster = Cluster::start(3, &["--timeout-ms=5000", "--election-ticks=600"]).await;
    let leader = cluster.leader().await;
    let followers = (1..=3).filter(|id| *id != leader);
    followers.for_each(|id| cluster.freeze(id));

    let mut put = b"PUT /kv/k HTTP/1.1\r\ncontent-length: 1000000\r\n\r\n".to_vec();
    put.resize(put.len() + 1_000_000, b'x');
    let status_of = async |socket: &mut TcpStream, request: &[u8]| {
        socket.write_all(request).await.ok()?;
        let mut response = Vec::new();
        while !response.trim_ascii_end().ends_with(b"}") {
            socket
                .read_buf(&mut response)
                .await
                .ok()
                .filter(|len| *len > 0)?;
        }
        Some(String::from_utf8_lossy(&response[9..12]).into_owned())
    };
    let clients = (0..100).map(async |_| {
        let mut socket = TcpStream::connect(&cluster.node(leader).http).await.ok()?;
        let first = status_of(&mut socket, &put).await?;
        let second = status_of(&mut socket, b"GET /health HTTP/1.1\r\n\r\n").await?;
        Some([first, second])
    });

    // Twice 16 bodies can get a turn in that time. A busy machine may lose some of the others.
    let answers = futures::future::join_all(clients).await;
    let refused = answers.iter().flatten().filter(|it| *it == &["503", "200"]);
    assert!(refused.count() > 20, "{answers:?}");
}

#[tokio::test]
async fn a_stopping_node_answers_requests_in_progress_but_does_not_wait_forever() {
    let mut cluster = Cluster::start(1, &["--timeout-ms", "600000"]).await;
    let address = cluster.node(1).http.clone();
    let head = b"PUT /kv/k HTTP/1.1\r\nexpect: 100-continue\r\ncontent-length: 1\r\n\r\n";
    let mut clients = Vec::new();
    for _ in 0..2 {
        let mut client = TcpStream::connect(&address).await.unwrap();
        client.write_all(head).await.unwrap();
        // The node asks for the body once it handles the request.
        client.read_u8().await.unwrap();
        clients.push(client);
    }
    // The second client never sends its body.
    let finish_first = async {
        eventually("the port is closed", async || {
            TcpStream::connect(&address).await.err()
        })
        .await;
        clients[0].write_all(b"1").await.unwrap();
        let mut response = String::new();
        clients[0].read_to_string(&mut response).await.unwrap();
        response
    };
    let (exit, response) = tokio::join!(cluster.stop(1), finish_first);
    assert!(exit.success());
    assert!(response.contains("the node is stopping"), "{response}");
}
