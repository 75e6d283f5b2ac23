//! Full and failing disks.

use std::collections::VecDeque;
use std::io::Write;
use std::process::Command;

use serde_json::json;

use crate::cluster::{Cluster, assert_fails, eventually};

/// Enough for one segment of the log, but not for two.
const SMALL_DISK: &str = r#"mount -t tmpfs -o size=24m disk "$DATA""#;
/// A file system on a loop device whose file is in memory, so that it can be made to fail.
const LOOP_DISK: &str = r#"mkdir -p "$DATA.back" && mount -t tmpfs -o size=80m back "$DATA.back" &&
    truncate -s 64m "$DATA.back/disk" && mkfs.ext4 -q "$DATA.back/disk" &&
    mount -o loop "$DATA.back/disk" "$DATA""#;
/// Makes all writes to a [`LOOP_DISK`] fail by removing the space behind it. Retries, because
/// pending writes of the kernel may take up the space again.
const BREAK_DISK: &str = r#"cd "$DATA.back" && echo >full
    for _ in $(seq 1000); do
        truncate -s 0 disk && mount -o remount,size=4k "$DATA.back" 2>/dev/null && exit
    done
    exit 1"#;

/// A wrapper that mounts a disk at `$DATA` in a new mount namespace.
fn with_own_disk(mount: &str) -> Vec<String> {
    let script = format!(r#"mkdir -p "$DATA" && {mount} && exec "$@""#);
    let words = ["unshare", "--mount", "sh", "-c", &script, "sh"];
    words.map(String::from).into()
}

/// Runs a script in the mount namespace of a node.
fn run_in_namespace(cluster: &Cluster, id: u64, script: &str) {
    let pid = cluster.pid(id).as_raw_nonzero().to_string();
    let status = Command::new("nsenter")
        .args(["--mount", "--target", &pid, "sh", "-c", script])
        .env("DATA", &cluster.node(id).data)
        .status();
    assert!(status.unwrap().success());
}

#[tokio::test]
async fn a_full_disk_rejects_writes_definitely_until_there_is_space() {
    if !rustix::process::geteuid().is_root() {
        return skip("full disk: mounting one requires root");
    }
    let mut cluster = Cluster::new(1, &[]);
    cluster.wrapper = with_own_disk(SMALL_DISK);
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
    run_in_namespace(&cluster, 1, r#"mount -o remount,size=100m "$DATA""#);
    cluster.put(1, "k", 2).await;
    assert_eq!(cluster.get(1, "k").await, Some(json!(2)));
}

#[tokio::test]
async fn a_full_disk_is_freed_by_deleting_again_and_again() {
    if !rustix::process::geteuid().is_root() {
        return skip("full disk: mounting one requires root");
    }
    for groups in ["--groups=1", "--groups=5"] {
        let mut cluster = Cluster::new(1, &[groups, "--segment-bytes=1048576"]);
        cluster.wrapper = with_own_disk(SMALL_DISK);
        cluster.start_node(1);
        cluster.retry(1, "GET", "/ready", None).await;
        let value = json!("x".repeat(100_000));
        let mut stored = VecDeque::new();

        // In all, this writes more than the disk holds.
        let mut keys = (0..).map(|number| format!("k{number}"));
        for _ in 0..6 {
            for key in keys.by_ref() {
                let answer = cluster.put_once(1, &key, value.clone()).await;
                if answer.1["error"]["code"] == "disk_full" {
                    break;
                }
                stored.push_back(key);
            }
            for key in stored.drain(..stored.len() / 2) {
                cluster
                    .retry(1, "DELETE", &format!("/kv/{key}"), None)
                    .await;
            }
            for key in keys.by_ref().take(30) {
                cluster.put(1, &key, value.clone()).await;
                stored.push_back(key);
            }
        }
        assert_eq!(cluster.get(1, &stored[0]).await, Some(value));
    }
}

#[tokio::test]
async fn a_node_with_a_failing_disk_stops_and_the_others_continue() {
    let mut cluster = Cluster::new(3, &[]);
    cluster.wrapper = with_own_disk(LOOP_DISK);
    let trial = Command::new("env")
        .args(&cluster.wrapper)
        .arg("true")
        .env("DATA", cluster.node(1).data.with_file_name("trial"))
        .output()
        .unwrap();
    if !trial.status.success() {
        let reason = String::from_utf8_lossy(&trial.stderr);
        return skip(&format!("failing disk: cannot create one: {reason}"));
    }
    (1..=3).for_each(|id| cluster.start_node(id));
    cluster.put(1, "k", "before").await;
    let leader = cluster.leader().await;
    run_in_namespace(&cluster, leader, BREAK_DISK);
    // The leader cannot complete this write, but the others can complete the next one without it.
    let (value, no_forward) = (Some(json!("during")), [("ordeal-forward", "no".to_owned())]);
    let answer = cluster
        .try_send(leader, "PUT", "/kv/k", value, &no_forward)
        .await;
    assert_ne!(answer.map(|(status, _)| status), Some(200));
    let other = leader % 3 + 1;
    cluster.put(other, "k", "after").await;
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
    let thread = std::thread::current();
    let test = thread.name().unwrap_or_default();
    let _ = writeln!(std::io::stdout(), "SKIPPED {test}: {reason}");
}
