//! A cluster that an earlier release has deployed is recognised as it is.

use serde_json::json;

use super::fixtures::{FIFTH, FOURTH, SIXTH, THIRD};
use crate::support::{Lab, Run, built, repository, wait_until};

#[test]
fn a_cluster_without_a_record_is_operated_and_upgraded_with_nothing_lost() {
    operate(THIRD);
}

#[test]
fn a_cluster_with_a_record_is_operated_and_upgraded_with_nothing_lost() {
    operate(FOURTH);
    operate(FIFTH);
    operate(SIXTH);
}

/// The cluster has the port 7001 and the voters n1, n3 and n4. n2 was removed, and still has its data.
fn operate(commit: &str) {
    let Some(lab) = Lab::of_root("operated", 5) else {
        return;
    };
    let program = built("ordeal-node");
    lab.with_control(async |_, control| {
        for node in ["n1", "n2", "n3", "n4"] {
            let files = repository(&format!(
                "harness/tests/fixtures/{commit}/operated/{node}.tar.gz"
            ));
            let unpack = ordeal_control::Call::new(["tar", "-C", "/", "-xzf", "-"]);
            let session = control.host(node);
            session
                .run_with(unpack.stdin(std::fs::read(files).unwrap()))
                .await
                .unwrap();
            session
                .upload(&program, "/var/lib/ordeal/bin/ordeal-node", 0o755)
                .await
                .unwrap();
        }
    });
    lab.ordeal("cluster deploy").exits(1);
    lab.ordeal("cluster start").exits(0);
    wait_until("the cluster is healthy", || {
        lab.ordeal("cluster health").attempt().code == Some(0)
    });
    assert_eq!(
        lab.json("members list")["configuration"]["voters"],
        json!([1, 3, 4])
    );
    lab.ordeal("cluster stop n3 n4").exits(1);
    wait_until("the cluster has an identity", || {
        lab.exec_ok(
            "n1",
            &[
                "grep",
                "lineage.: [1-9]",
                "/var/lib/ordeal/data/identity.json",
            ],
        )
    });
    // The removed node has none, which is no split.
    lab.ordeal("cluster start n2").exits(0);
    assert!(
        !lab.ordeal("cluster health")
            .exits(0)
            .stdout
            .contains("system file has no")
    );

    lab.ordeal("cluster upgrade")
        .arg("--binary")
        .arg(&program)
        .exits(0);
    assert_eq!(
        lab.json("members set n1 n4 n5 --retire")["after"]["voters"],
        json!([1, 4, 5])
    );
    let keys = lab.ordeal("kv range --node n5").exits(0).stdout;
    assert_eq!(keys, "after\t2\nbefore\t1\n");
    assert!(lab.exec_ok("n2", &["test", "-e", "/var/lib/ordeal/data/identity.json"]));
}
