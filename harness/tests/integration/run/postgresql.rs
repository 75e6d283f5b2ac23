//! `PostgreSQL` provides the isolation level that it promises, and the checker distinguishes the
//! levels.

use crate::support::{Lab, Run, assert_contains};

#[test]
fn repeatable_read_is_snapshot_isolation_and_no_more() {
    let Some(lab) = Lab::of_root("postgresql", 1) else {
        return;
    };
    // Shipped playbooks need no files from the repository, and install their packages.
    lab.ordeal("run postgresql/snapshot-isolation --set during=10s")
        .exits(0);
    let output = lab.ordeal("check latest").exits(0).text();
    assert_contains(&output, &["list-append (snapshot-isolation)"]);

    let output = lab
        .ordeal("recheck latest --level serializable")
        .exits(1)
        .text();
    assert_contains(&output, &["not serializable", "G2-item"]);
    // It also names the level that still holds.
    assert_contains(&output, &["snapshot-isolation"]);
}
