//! What no plan can foresee, and the ways back from it.

use crate::support::{Lab, Run, assert_contains, built, skip, wait_until};

#[test]
fn a_kill_that_stops_all_commits_is_undone() {
    let Some(lab) = Lab::deployed("undone", 3) else {
        return;
    };
    lab.ordeal("members transfer n1").exits(0);
    // These two would wait for hours before they elect another leader.
    lab.ordeal(r#"cluster configure n2 n3 --set flags=["--election-ticks=1000000"]"#)
        .exits(0);
    let killed = lab.ordeal("cluster kill n1").exits(3);
    assert_contains(
        &killed.stderr,
        &["does not work without n1", "the kill was undone"],
    );
    assert!(lab.exec_ok("n1", &["pgrep", "ordeal-node"]));
}

#[test]
fn replicas_that_differ_are_critical() {
    if !built("ordeal-node-bugs").is_file() {
        return skip("ordeal-node-bugs is not built");
    }
    let Some(lab) = Lab::up("differ", 2) else {
        return;
    };
    lab.ordeal(r#"cluster deploy --set binary=ordeal-node-bugs --set bugs=["local-clock"]"#)
        .exits(0);
    lab.ordeal("kv put a 1").exits(0);
    wait_until("both are at one position", || {
        let health = lab.ordeal("cluster health").attempt();
        health.code == Some(2) && health.stdout.contains("the replicas differ")
    });
}

#[test]
fn a_cluster_that_is_down_is_upgraded_and_only_founded_again_on_request() {
    let Some(lab) = Lab::up("down", 1) else {
        return;
    };
    let sh = |script| lab.exec("n1", &["sh", "-c", script]).exits(0).stdout;
    let lineage = || sh("grep lineage /var/lib/ordeal/clusters/raft-node.json");
    let serves = |line| wait_until("it serves", || lab.ordeal(line).attempt().code == Some(0));
    lab.ordeal("cluster deploy").exits(0);
    lab.ordeal("kv put a 1").exits(0);
    lab.forced("cluster kill").exits(0);
    sh("cd /var/lib/ordeal/bin; rm ordeal-node; echo broken >ordeal-node");
    lab.ordeal("cluster upgrade")
        .arg("--binary")
        .arg(built("ordeal-node"))
        .exits(0);
    serves("kv get a");
    assert_eq!(
        sh("cat /var/lib/ordeal/bin/ordeal-node.previous"),
        "broken\n"
    );

    let first = lineage();
    lab.forced("cluster kill").exits(0);
    sh("rm -r /var/lib/ordeal/data/*");
    assert_contains(
        &lab.ordeal("cluster start").exits(1).stderr,
        &["would found a new, empty cluster"],
    );
    lab.forced("cluster wipe").exits(0);
    lab.ordeal("cluster start").exits(0);
    serves("kv put b 2");
    assert_ne!(lineage(), first);
}

#[test]
fn a_voter_whose_files_are_deleted_while_it_runs_is_not_counted() {
    let Some(lab) = Lab::deployed("deleted", 3) else {
        return;
    };
    lab.ordeal("members transfer n1").exits(0);
    lab.exec("n3", &["sh", "-c", "rm -r /var/lib/ordeal/data/*"])
        .exits(0);
    assert_contains(
        &lab.ordeal("cluster health").exits(1).stdout,
        &[
            "survives no failure",
            "files were deleted",
            "`ordeal cluster restart n3`",
        ],
    );
    lab.ordeal("cluster stop n2").exits(1);
    for line in ["cluster restart n3", "members readmit n3", "cluster health"] {
        lab.ordeal(line).exits(0);
    }
}

#[test]
fn a_learner_that_has_received_nothing_is_not_promoted() {
    let Some(lab) = Lab::deployed("unfed", 4) else {
        return;
    };
    let firewall = |action| {
        let rule = format!("iptables {action} INPUT -p tcp --dport 7100 -j DROP");
        assert!(lab.exec_ok("n4", &["sh", "-c", &rule]));
    };
    firewall("--append");
    lab.ordeal("cluster deploy n4 --join").exits(0);
    lab.ordeal("members add-learner n4").exits(0);
    let promotion = lab.ordeal("members promote n4 --within 1s").attempt();
    assert_ne!(promotion.code, Some(0), "{}", promotion.text());
    assert_contains(&promotion.stderr, &["catching up"]);
    let voters = || lab.json("members list")["configuration"]["voters"].to_string();
    assert_eq!(voters(), "[1,2,3]");

    firewall("--delete");
    lab.ordeal("members promote n4").exits(0);
    assert_eq!(voters(), "[1,2,3,4]");
}
