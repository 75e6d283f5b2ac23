//! `PostgreSQL` provides the isolation level that it promises, and the checker distinguishes the
//! levels.
//!
//! Needs the packages `postgresql-15` and `python3-psycopg2`.

use std::path::Path;
use std::process::Command;

use crate::support::{Lab, Run, assert_contains, skip};

/// True if `PostgreSQL` and its client library are installed. Prints what is missing otherwise.
fn is_installed() -> bool {
    let server = Path::new("/usr/lib/postgresql/15/bin/postgres").is_file();
    let mut import = Command::new("/usr/bin/python3");
    let library = import.args(["-c", "import psycopg2"]).output();
    let installed = server && library.is_ok_and(|output| output.status.success());
    if !installed {
        skip("install postgresql-15 and python3-psycopg2");
    }
    installed
}

#[test]
fn repeatable_read_is_snapshot_isolation_and_no_more() {
    if !is_installed() {
        return;
    }
    let Some(lab) = Lab::of_root("postgresql", 1) else {
        return;
    };
    // Shipped playbooks need no files from the repository.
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
