//! Clients that misuse sessions.

use serde_json::json;

use crate::cluster::{Cluster, in_session};

#[tokio::test]
async fn a_sequence_number_that_is_reused_for_another_kind_of_request_is_refused() {
    let cluster = Cluster::start(1, &[]).await;
    let (_, opened) = cluster.send(1, "POST", "/sessions", None).await;
    let cas = ("/kv/k/cas", json!({"expect": null, "value": 1}));
    let txn = ("/txn", json!({"ops": [{"f": "r", "key": "k"}]}));
    let requests = [
        (1, &cas, 200),
        (1, &txn, 400),
        (2, &txn, 200),
        (2, &cas, 400),
    ];
    for (sequence, (path, body), status) in requests {
        let headers = in_session(&opened["session"], sequence);
        let answer = cluster.try_send(1, "POST", path, Some(body.clone()), &headers);
        assert_eq!(answer.await.unwrap().0, status);
    }
}
