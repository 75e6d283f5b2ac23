//! Histories that other projects recorded get their known verdicts.
//!
//! They are in the folder that `ORDEAL_HISTORIES` names, and these tests fail without it. `cargo verify` runs
//! them if it finds the folder.

use std::path::Path;

use ordeal_checker::check;
use ordeal_checker::history::{ReadOptions, read_file};

use crate::examples::options;

/// Their tables call them valid. They have no violation, but nothing written is read in them.
const WITHOUT_EVIDENCE: [&str; 5] = [
    "tagged-object.edn",
    "array.json",
    "pretty.json",
    "jepsen-log-today.log",
    "mongodb-v0-ack-rollback-11.edn",
];

/// Checks the files of a table. `case` returns the options and the verdict of a row.
fn check_table(name: &str, case: for<'a> fn(&[&'a str]) -> (&'a str, &'a str)) {
    let folder = std::env::var_os("ORDEAL_HISTORIES").expect("ORDEAL_HISTORIES is set");
    let table = Path::new(&folder).join(name);
    let mut checked = 0;
    for line in std::fs::read_to_string(&table).unwrap().lines() {
        let row: Vec<&str> = line.split('\t').collect();
        let path = table.parent().unwrap().join(row[0]);
        let (arguments, verdict) = case(&row);
        // Only the command starts programs.
        if arguments.contains("./") {
            continue;
        }
        let history = read_file(&path, ReadOptions::default()).expect(line);
        let report = check(&history, &options(arguments));
        let is_empty = WITHOUT_EVIDENCE.iter().any(|it| row[0].ends_with(it));
        assert_eq!(report.missing_evidence().is_some(), is_empty, "{line}");
        let verdict = if is_empty { "unknown" } else { verdict };
        let is_expected = verdict.split('|').any(|it| it == report.verdict.name());
        assert!(is_expected, "{line}: {:?}", report.reason);
        checked += 1;
    }
    assert!(checked > 0, "{name} is empty");
}

#[test]
#[ignore = "needs the folder that ORDEAL_HISTORIES names"]
fn cases_from_bug_reports() {
    check_table("cases/cases.tsv", |row| (row[1], row[2]));
    check_table("own-recordings/cases.tsv", |row| (row[1], row[2]));
    check_table("guesses/cases.tsv", |row| match row[1] {
        "-" => ("--model automatic", row[2]),
        arguments => (arguments, row[2]),
    });
}

#[test]
#[ignore = "needs the folder that ORDEAL_HISTORIES names"]
fn recordings_of_porcupine_and_knossos() {
    check_table("expected.tsv", |row| {
        let arguments = match row[0].split('/').collect::<Vec<_>>()[..] {
            ["etcd", ..] => "--failed-cas-differs",
            ["kv", ..] => "--model kv",
            [_, "multi-register", ..] => "--model multi-register --initial 0",
            [_, "mutex", ..] => "--model mutex",
            _ => "--model register",
        };
        (arguments, if row[1] == "ok" { "valid" } else { "invalid" })
    });
}
