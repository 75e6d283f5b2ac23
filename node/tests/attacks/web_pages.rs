//! Foreign web pages that send requests through the browser of somebody who can reach a node.

use serde_json::{Value as Json, json};

use crate::cluster::Cluster;

/// Sends a POST request like a browser, and returns its status and error code.
async fn post(cluster: &Cluster, path: &str, headers: &[(&str, &str)]) -> (u16, Json) {
    let body = json!({"changes": [{"demote": 2}], "to": 2}).to_string();
    let mut request = cluster.request(1, "POST", path).body(body);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let answer = request.send().await.unwrap();
    let status = answer.status().as_u16();
    let body: Json = answer.json().await.unwrap();
    (status, body["error"]["code"].clone())
}

#[tokio::test]
async fn a_foreign_page_cannot_change_the_cluster() {
    let cluster = Cluster::start(3, &[]).await;
    let foreign = ("origin", "https://example.com");
    let json_type = ("content-type", "application/json");
    for path in ["/members", "/transfer", "/campaign", "/snapshot"] {
        // Requests that a browser sends without a CORS preflight, with and without the page's
        // origin.
        let text = ("content-type", "text/plain");
        let answer = post(&cluster, path, &[text]).await;
        assert_eq!(answer, (415, json!("unsupported_media_type")), "{path}");
        let answer = post(&cluster, path, &[text, foreign]).await;
        assert_eq!(answer, (403, json!("foreign_origin")), "{path}");
        let rebound = ("host", "rebound.example.net");
        let answer = post(&cluster, path, &[json_type, rebound]).await;
        assert_eq!(answer, (403, json!("unknown_host")), "{path}");
    }
    let answer = post(&cluster, "/txn", &[foreign]).await;
    assert_eq!(answer, (403, json!("foreign_origin")));
    let (_, members) = cluster.send(1, "GET", "/members", None).await;
    let members = members["members"].as_array().unwrap();
    assert!(members.iter().all(|member| member["kind"] == "voter"));
}

#[tokio::test]
async fn a_configured_proxy_may_forward_pages_of_its_own() {
    let cluster = Cluster::start(1, &["--http-name", "db.example.com"]).await;
    let request = cluster.request(1, "PUT", "/kv/k").json(&json!(1));
    let request = request
        .header("host", "db.example.com")
        .header("origin", "https://db.example.com");
    assert_eq!(request.send().await.unwrap().status(), 200);
}
