//! Invalid requests get a clear error and do not harm the node.

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use serde_json::{Value as Json, json};

use crate::cluster::{Cluster, assert_fails};

#[tokio::test]
async fn each_invalid_request_gets_its_error() {
    let cluster = Cluster::start(1, &["--body-bytes-max", "1000"]).await;
    let long = format!("/kv/{}", "k".repeat(5000));
    let large = json!("v".repeat(2000));
    let cases = [
        ("GET", "/nowhere", None, 404, "no_such_path"),
        ("PATCH", "/kv/k", None, 405, "method_not_allowed"),
        ("PUT", "/kv/k", Some(large), 413, "too_large"),
    ];
    for (method, path, body, status, code) in cases {
        assert_fails(&cluster.send(1, method, path, body).await, status, code);
    }
    for path in [
        "/kv/",
        &long,
        "/kv/%ff",
        "/kv/k?read=soon",
        "/kv?limit=many",
    ] {
        println!("GET {path}");
        let answer = cluster.send(1, "GET", path, None).await;
        assert_fails(&answer, 400, "bad_request");
    }
    for (path, body) in [
        ("/kv/k/cas", json!({"value": 1})),
        ("/kv/k", json!({})),
        ("/txn", json!({"ops": []})),
        ("/txn", json!({"ops": [{"f": "x", "key": "k"}]})),
        ("/lease/l/acquire", json!({"owner": "a"})),
        ("/lease/l/steal", json!({"owner": "a"})),
        ("/members", json!({"changes": [{"add": 1}]})),
        ("/transfer", json!({"to": 1, "group": 7})),
    ] {
        println!("POST {path} {body}");
        assert_fails(&cluster.post(1, path, body).await, 400, "bad_request");
    }
    let headers = [("ordeal-session", "1".to_owned())];
    let answer = cluster
        .try_send(1, "PUT", "/kv/k", Some(json!(1)), &headers)
        .await;
    assert_eq!(answer.unwrap().0, 400, "a session without a sequence");
}

#[tokio::test]
async fn a_request_with_an_unknown_condition_changes_nothing() {
    let cluster = Cluster::start(1, &[]).await;
    cluster.put(1, "k", "kept").await;
    let renewal = json!({"owner": "a", "token": 1, "ttl_ms": 5});
    for (method, path, body) in [
        ("DELETE", "/kv/k?revision=999", None),
        ("DELETE", "/kv/k", Some(json!({"revision": 999}))),
        ("PUT", "/kv/k?cas", Some(json!(1))),
        ("GET", "/kv?prefx=a", None),
        ("GET", "/kv?prefix", None),
        ("GET", "/kv/k?read=stale&read=index", None),
        ("POST", "/lease/l/acquire", Some(renewal.clone())),
        ("POST", "/lease/l/renew", Some(renewal)),
    ] {
        println!("{method} {path}");
        assert_fails(
            &cluster.send(1, method, path, body).await,
            400,
            "bad_request",
        );
    }
    for name in [
        "if-match",
        "if-none-match",
        "if-unmodified-since",
        "ordeal-revision",
    ] {
        let headers = [(name, "999".to_owned())];
        let answer = cluster.try_send(1, "PUT", "/kv/k", Some(json!(1)), &headers);
        assert_fails(&answer.await.unwrap(), 400, "bad_request");
    }
    assert_eq!(cluster.get(1, "k").await, Some(json!("kept")));
}

#[test]
fn random_requests_get_json_and_never_a_server_error() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let cluster = runtime.block_on(Cluster::start(1, &[]));
    let seed = std::env::var("ORDEAL_SEED")
        .ok()
        .and_then(|seed| seed.parse().ok());
    let seed: u64 =
        seed.unwrap_or_else(|| std::env::var_os("ORDEAL_LONG").map_or(1, |_| rand::random()));
    println!("ORDEAL_SEED={seed}");
    let mut runner = TestRunner::new(Config {
        cases: 300,
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(seed),
        ..Config::default()
    });
    let paths = [
        "/kv/k",
        "/kv/k/cas",
        "/kv",
        "/txn",
        "/lease/l/acquire",
        "/lease/l/renew",
        "/sessions/1/keepalive",
        "/members",
        "/transfer",
        "/snapshot",
    ];
    let input = (
        proptest::sample::select(vec!["GET", "PUT", "POST", "DELETE"]),
        proptest::sample::select(paths.to_vec()),
        "(\\?(read|limit|after|[a-z]{1,6})=[%&=a-z0-9]{0,8}){0,2}",
        proptest::sample::select(vec!["application/json", "text/plain"]),
        json_like(),
    );
    runner
        .run(&input, |(method, path, query, kind, body)| {
            let request = cluster.request(1, method, &format!("{path}{query}"));
            let answer = runtime.block_on(async {
                let request = request.header("content-type", kind).body(body);
                let answer = request.send().await.unwrap();
                (answer.status().as_u16(), answer.text().await.unwrap())
            });
            let json: Json = serde_json::from_str(&answer.1).expect("every response is JSON");
            if answer.0 >= 400 {
                prop_assert!(json["error"]["definite"].is_boolean(), "{}", answer.1);
            }
            prop_assert!(answer.0 < 500, "{}", answer.1);
            Ok(())
        })
        .unwrap();
}

/// Text that is valid or almost valid JSON, with plausible fields.
fn json_like() -> impl Strategy<Value = String> {
    let leaf = proptest::sample::select(vec![
        "null",
        "1",
        "-1",
        "\"k\"",
        "true",
        "[]",
        "{}",
        "1e99",
        "{\"f\":\"r\",\"key\":\"k\"}",
        "{\"f\":\"add\",\"key\":\"k\",\"value\":9223372036854775807}",
        "{\"demote\":1}",
    ]);
    let name = proptest::sample::select(vec![
        "expect", "value", "revision", "ops", "owner", "ttl_ms", "token", "changes", "to", "group",
    ]);
    proptest::collection::vec((name, leaf), 0..4).prop_flat_map(|fields| {
        let fields: Vec<String> = fields
            .into_iter()
            .map(|(name, value)| match name {
                "ops" | "changes" => format!("\"{name}\":[{value}]"),
                _ => format!("\"{name}\":{value}"),
            })
            .collect();
        let whole = format!("{{{}}}", fields.join(","));
        prop_oneof![4 => Just(whole.clone()), 1 => Just(whole[..whole.len() - 1].to_owned())]
    })
}
