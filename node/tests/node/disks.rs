//! Full and failing disks.

use std::io::Write;

use serde_json::json;

use crate::cluster::{Cluster, assert_fails, eventually};

#[tokio::test]
async fn a_full_disk_rejects_writes_definitely_until_there_is_space() {
    if !rustix::process::geteuid().is_root() {
        return skip("full disk: mounting one requires root");
    }
    let mut cluster = Cluster::new(1, &[]);
    // Enough for one segment of the log, but not for two.
    cluster.use_small_disks("24m");
    cluster.start_node(1);
    cluster.leader().await;
    let answer = eventually("a write is rejected", async || {
        let answer = cluster
            .try_send(1, "PUT", "/kv/k", Some(json!(1)), &[])
            .await?;
        (answer.0 != 200).then_some(answer)
    })
    .await;
    assert_fails(&answer, 503, "disk_full");
    assert!(cluster.log(1).contains("the disk is full"));
    cluster.resize_disk(1, "100m");
    cluster.put(1, "k", json!(2)).await;
    assert_eq!(cluster.get(1, "k").await, Some(json!(2)));
}

#[tokio::test]
async fn a_node_with_a_failing_disk_stops_and_the_others_continue() {
    let mut cluster = Cluster::new(3, &[]);
    if let Err(reason) = cluster.use_failing_disks() {
        return skip(&format!("failing disk: cannot create one: {reason}"));
    }
    (1..=3).for_each(|id| cluster.start_node(id));
    cluster.put(1, "k", json!("before")).await;
    let leader = cluster.leader().await;
    cluster.break_disk(leader);
    // The leader cannot complete this write, but the others can complete the next one without it.
    let (value, no_forward) = (Some(json!("during")), [("ordeal-forward", "no".to_owned())]);
    let answer = cluster
        .try_send(leader, "PUT", "/kv/k", value, &no_forward)
        .await;
    assert_ne!(answer.map(|(status, _)| status), Some(200));
    let other = leader % 3 + 1;
    cluster.put(other, "k", json!("after")).await;
    assert_eq!(cluster.wait_for_exit(leader).await.code(), Some(74));
    let log = cluster.log(leader);
    assert!(log.contains("log write failed"), "{log}");
    // After a while the file system becomes read-only, so that the write fails and not the sync.
    let errors = ["cannot sync", "cannot write"];
    assert!(errors.iter().any(|error| log.contains(error)), "{log}");
    assert_eq!(cluster.get(other, "k").await, Some(json!("after")));
}

/// Reports a skipped test. Written directly to stdout, because the test runner would hide the
/// output of `println!`, and `cargo verify` lists these lines.
fn skip(reason: &str) {
    let _ = writeln!(std::io::stdout(), "SKIPPED {reason}");
}
