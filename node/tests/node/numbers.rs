//! Numbers are stored and compared exactly.

use crate::cluster::Cluster;

const LARGE: &str = "20000000000000000001";
/// As a float of 64 bits, this is the same as [`LARGE`].
const NEARBY: &str = "20000000000000000999";

/// Sends JSON as text, and returns the response as text: a parser would round the numbers.
async fn send(cluster: &Cluster, method: &str, path: &str, body: &str) -> String {
    let request = cluster.request(1, method, path).body(body.to_owned());
    let response = request.header("content-type", "application/json").send();
    response.await.unwrap().text().await.unwrap()
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part} is not in {text}");
}

#[tokio::test]
async fn every_kind_of_write_keeps_the_digits_of_numbers() {
    let cluster = Cluster::start(1, &[]).await;
    let value = format!(r#"{{"amount":12345678901234567.890,"id":{LARGE}}}"#);

    send(&cluster, "PUT", "/kv/put", &value).await;
    let cas = format!(r#"{{"expect":null,"value":{value}}}"#);
    send(&cluster, "POST", "/kv/cas/cas", &cas).await;
    let txn = format!(r#"{{"ops":[["w","w",{value}],["append","list",{value}]]}}"#);
    let echo = send(&cluster, "POST", "/txn", &txn).await;

    assert_eq!(echo.matches(&value).count(), 2, "{echo}");
    let page = send(&cluster, "GET", "/kv", "").await;
    assert_eq!(page.matches(&value).count(), 4, "{page}");
}

#[tokio::test]
async fn a_condition_holds_only_for_the_same_number() {
    let cluster = Cluster::start(1, &[]).await;
    for (stored, expected, holds) in [
        (LARGE, LARGE, true),
        (LARGE, NEARBY, false),
        ("0.1", "0.10000000000000001", false),
        ("[1.50,1e-7]", "[1.5,1e-07]", true),
    ] {
        let cas = ("/kv/k/cas", format!(r#"{{"expect":{expected},"value":0}}"#));
        let txn = ("/txn", format!(r#"{{"ops":[["compare","k",{expected}]]}}"#));
        for (path, body) in [cas, txn] {
            send(&cluster, "PUT", "/kv/k", stored).await;
            let answer = send(&cluster, "POST", path, &body).await;
            if holds {
                assert!(!answer.contains("error"), "{body}: {answer}");
            } else {
                assert_contains(&answer, &format!(r#""actual":{stored},"#));
            }
        }
    }
}

#[cfg(feature = "bugs")]
mod bugs {
    use super::*;

    #[tokio::test]
    async fn the_planted_bug_rounds_a_large_number() {
        let mut cluster = Cluster::new(1, &[]);
        cluster.plant("numbers-rounded");
        cluster.start_node(1);
        cluster.put(1, "k", 0).await;
        send(&cluster, "PUT", "/kv/k", LARGE).await;
        assert_contains(&send(&cluster, "GET", "/kv/k", "").await, "2e+19");
    }
}
