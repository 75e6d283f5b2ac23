//! Backups that a serving node streams.

use serde_json::json;

use crate::cluster::{Cluster, assert_fails, eventually};

async fn begin_backup(cluster: &Cluster, id: u64) -> reqwest::Response {
    eventually("the backup begins", async || {
        let request = cluster.request(id, "GET", "/backup");
        let response = request
            .timeout(std::time::Duration::from_secs(300))
            .send()
            .await
            .ok()?;
        (response.status() == 200).then_some(response)
    })
    .await
}

#[tokio::test]
async fn a_backup_has_the_writes_before_it_and_starts_only_as_a_new_cluster() {
    let mut cluster = Cluster::start(3, &["--groups", "2"]).await;
    cluster.kill(3);
    // More than the sockets can hold, so that the backup lasts until it is read.
    let large = "x".repeat(500_000);
    for key in 0..40 {
        cluster.put(1, &format!("k{key}"), &*large).await;
    }
    let backup = begin_backup(&cluster, 2).await;
    for key in 0..41 {
        cluster.put(2, &format!("k{key}"), "later").await;
    }
    let archive = backup.bytes().await.unwrap();

    (1..=2).for_each(|id| cluster.kill(id));
    let data = &cluster.node(2).data;
    std::fs::remove_dir_all(data).unwrap();
    tar::Archive::new(&archive[..]).unpack(data).unwrap();
    assert!(cluster.run_offline("inspect", 2, &[]).0);
    cluster.start_node(2);
    assert!(!cluster.wait_for_exit(2).await.success());
    assert!(cluster.log(2).contains("is a backup"));
    assert!(cluster.run_offline("recover", 2, &["--yes"]).0);
    cluster.start_node(2);
    // The entry is larger than the segments that the recovery has left.
    cluster.put(2, "new", &*large).await;
    cluster.kill(2);
    cluster.start_node(2);
    assert!(cluster.get(2, "new").await == Some(json!(large)));
    for key in 0..41 {
        let expected = (key < 40).then(|| json!(large));
        assert!(
            cluster.get(2, &format!("k{key}")).await == expected,
            "{key}"
        );
    }

    // A client that leaves blocks no later backup, and one that waits does not keep the node from stopping.
    drop(begin_backup(&cluster, 2).await);
    let unread = begin_backup(&cluster, 2).await;
    assert!(cluster.stop(2).await.success());
    assert!(unread.bytes().await.is_err());
    assert!(!cluster.log(2).contains("panicked"));
}

#[tokio::test]
async fn a_backup_needs_the_token_and_a_majority() {
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, "sesame").unwrap();
    let file = token.path().to_str().unwrap();
    let mut cluster =
        Cluster::start(2, &["--admin-token-file", file, "--timeout-ms", "1000"]).await;
    cluster.put(1, "a", 1).await;
    assert_fails(
        &cluster.send(1, "GET", "/backup", None).await,
        401,
        "unauthorized",
    );
    let status = async |cluster: &Cluster| {
        let request = cluster.request(1, "GET", "/backup").bearer_auth("sesame");
        request.send().await.unwrap().status()
    };
    eventually("a backup", async || {
        (status(&cluster).await == 200).then_some(())
    })
    .await;
    cluster.kill(2);
    assert_ne!(status(&cluster).await, 200);
}
