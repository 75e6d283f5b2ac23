//! The operator's commands on a cluster with several Raft groups, and with large numbers.

use serde_json::json;

use crate::support::{Lab, Run, assert_contains};

#[test]
fn a_change_that_has_reached_only_some_groups_is_finished_by_the_same_command() {
    let Some(lab) = Lab::up("groups", 4) else {
        return;
    };
    lab.ordeal("cluster deploy n1 n2 n3 --set groups=6")
        .exits(0);
    lab.ordeal("cluster deploy --join n4").exits(0);
    lab.ordeal("members add n4 --group 0").exits(0);
    lab.ordeal("members remove n3 --group 0").exits(0);
    assert_contains(
        &lab.ordeal("cluster health").exits(1).stdout,
        &["`ordeal members set`"],
    );

    lab.ordeal("members set n1 n2 n4").exits(0);
    for group in [0, 5] {
        let members = lab.json(&format!("members list --group {group}"));
        assert_eq!(members["configuration"]["voters"], json!([1, 2, 4]));
    }
    lab.ordeal("cluster health").exits(0);
}

#[test]
fn kv_keeps_the_digits_of_a_number() {
    let Some(lab) = Lab::up("digits", 1) else {
        return;
    };
    lab.ordeal("cluster deploy").exits(0);
    lab.ordeal("kv put large 20000000000000000001").exits(0);
    lab.ordeal("kv cas large 20000000000000000002 1").exits(1);
    for line in ["kv get large", "kv get large --json", "kv range"] {
        assert_contains(&lab.ordeal(line).exits(0).stdout, &["20000000000000000001"]);
    }
}
