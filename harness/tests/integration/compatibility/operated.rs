//! A cluster that an earlier release has deployed is recognised as it is.

use serde_json::json;

use super::fixtures::{FIFTH, FOURTH, SIXTH, THIRD};
use crate::support::{Lab, Run, assert_contains, built, finish, repository, wait_until};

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

#[test]
fn a_cluster_that_a_run_has_set_aside_comes_back() {
    let Some(lab) = Lab::of_root("displaced", 1) else {
        return;
    };
    unpack(&lab, "n1", &format!("{SIXTH}/displaced.tar.gz"));
    let status = lab.ordeal("cluster status").exits(0).stdout;
    assert_contains(&status, &["cluster bring-back"]);

    // Only the data of a run may be replaced.
    let marks = "/var/lib/ordeal/clusters/tested";
    lab.exec("n1", &["mv", marks, "/tmp/marks"]).exits(0);
    let refused = lab.ordeal("cluster bring-back").exits(1).stderr;
    assert_contains(&refused, &["has data that is not a test run's"]);
    lab.exec("n1", &["mv", "/tmp/marks", marks]).exits(0);

    let refused = lab
        .ordeal("uninstall --yes --delete-set-aside")
        .exits(1)
        .stderr;
    assert_contains(&refused, &["data.set-aside.1", "--force"]);

    lab.ordeal("cluster bring-back --dry-run").exits(0);
    assert_eq!(
        lab.json("cluster bring-back"),
        json!({"hosts": {"n1": ["/var/lib/ordeal/data"]}})
    );
    lab.ordeal("cluster bring-back").exits(1);
    lab.ordeal("cluster start").exits(0);
    wait_until("the key is back", || {
        lab.ordeal("kv get before").attempt().stdout == "1\n"
    });
}

#[test]
fn an_open_cluster_is_closed_under_load_without_losing_its_quorum() {
    let Some(lab) = Lab::of_root("closing", 4) else {
        return;
    };
    for node in ["n1", "n3", "n4"] {
        unpack(&lab, node, &format!("{SIXTH}/operated/{node}.tar.gz"));
    }
    lab.ordeal("cluster start n1 n3 n4").exits(0);
    record_this_build(&lab);
    wait_until("the cluster is healthy", || {
        lab.ordeal("cluster health").attempt().code == Some(0)
    });

    let mut closing = lab.ordeal("cluster secure").start();
    let mut acknowledged = Vec::new();
    while closing.try_wait().unwrap().is_none() {
        let key = format!("load-{}", acknowledged.len());
        if lab.ordeal(&format!("kv put {key} 1")).attempt().code == Some(0) {
            acknowledged.push(key);
        }
    }
    assert_contains(&finish(closing).exits(0).stdout, &["the cluster is closed"]);

    let keys = lab.ordeal("kv range --limit 1000").exits(0).stdout;
    assert!(!acknowledged.is_empty());
    for key in acknowledged
        .iter()
        .map(String::as_str)
        .chain(["before", "after"])
    {
        assert_contains(&keys, &[&format!("{key}\t")]);
    }
    assert_eq!(
        lab.json("cluster record")["protection"],
        "TLS and an admin token"
    );
    for node in ["n1", "n3", "n4"] {
        assert!(lab.exec_ok(node, &["pgrep", "-f", "tls-cert.*admin-toke[n]"]));
    }
    lab.ordeal("cluster health").exits(0);
}

/// Gives a host the files of a fixture, and this build of the node.
fn unpack(lab: &Lab, node: &str, archive: &str) {
    let files = std::fs::read(repository("harness/tests/fixtures").join(archive)).unwrap();
    lab.with_control(async |_, control| {
        let session = control.host(node);
        let tar = ordeal_control::Call::new(["tar", "-C", "/", "-xzf", "-"]);
        session.run_with(tar.stdin(files)).await.unwrap();
        let program = built("ordeal-node");
        session
            .upload(&program, "/var/lib/ordeal/bin/ordeal-node", 0o755)
            .await
            .unwrap();
    });
}

/// A record that has the digest of the program rightly reports the one from [`unpack`] as foreign.
fn record_this_build(lab: &Lab) {
    wait_until("the cluster has a leader", || {
        lab.ordeal("kv get before").attempt().code == Some(0)
    });
    lab.ordeal("cluster upgrade --watch 0s")
        .arg("--binary")
        .arg(built("ordeal-node"))
        .exits(0);
}

/// The cluster has the port 7001 and the voters n1, n3 and n4. n2 was removed, and still has its data.
fn operate(commit: &str) {
    let Some(lab) = Lab::of_root("operated", 5) else {
        return;
    };
    let program = built("ordeal-node");
    for node in ["n1", "n2", "n3", "n4"] {
        unpack(&lab, node, &format!("{commit}/operated/{node}.tar.gz"));
    }
    lab.ordeal("cluster deploy").exits(1);
    lab.ordeal("cluster start").exits(0);
    if commit == SIXTH {
        record_this_build(&lab);
    }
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
