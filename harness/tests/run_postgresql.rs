//! `PostgreSQL` keeps the isolation level that it promises, and the checker knows the difference.
//!
//! Needs the packages `postgresql-15` and `python3-psycopg2`.

mod lab;

use std::path::Path;
use std::process::Command;

use lab::Lab;

fn ordeal(store: &Path, arguments: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_ordeal"))
        .args(arguments)
        .arg("--store")
        .arg(store)
        // Shipped playbooks need no files of the repository.
        .current_dir(store)
        .output();
    let output = output.expect("ordeal runs");
    (output.status.code(), lab::text_of(&output))
}

/// True if `PostgreSQL` and its client library are installed. Prints what is missing otherwise.
fn is_installed() -> bool {
    let server = Path::new("/usr/lib/postgresql/15/bin/postgres").is_file();
    let mut import = Command::new("/usr/bin/python3");
    let library = import.args(["-c", "import psycopg2"]).output();
    let installed = server && library.is_ok_and(|output| output.status.success());
    if !installed {
        let why = "install postgresql-15 and python3-psycopg2";
        lab::skip("postgresql", why);
    }
    installed
}

#[test]
fn repeatable_read_is_snapshot_isolation_and_no_more() {
    if !is_installed() {
        return;
    }
    let Some(lab) = Lab::up("postgresql", 1) else {
        return;
    };
    let store = tempfile::tempdir().expect("a folder");
    let on = lab.selector();
    let run = ["run", "postgresql/snapshot-isolation", "--on", &on];
    let (code, said) = ordeal(store.path(), &[&run[..], &["--set", "during=10s"]].concat());
    assert_eq!(code, Some(0), "{said}");

    let (code, said) = ordeal(store.path(), &["check", "latest"]);
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("list-append (snapshot-isolation)"), "{said}");

    let (code, said) = ordeal(
        store.path(),
        &["recheck", "latest", "--level", "serializable"],
    );
    assert_eq!(code, Some(1), "{said}");
    assert!(
        said.contains("not serializable") && said.contains("G2-item"),
        "{said}"
    );
    assert!(
        said.contains("snapshot-isolation"),
        "what still holds: {said}"
    );
}
