//! Histories that other projects recorded get their known verdicts.
//!
//! They are in the folder that `ORDEAL_HISTORIES` names, and these tests fail without it. `cargo verify` runs
//! them if it finds the folder.

use std::fs::File;
use std::path::Path;

use ordeal_checker::check;
use ordeal_checker::history::{Format, History, Mapping, ReadError, ReadOptions, read_file};
use serde::Deserialize;
use serde_json::json;

use crate::examples::options;
use crate::formats::copies::copy;

/// Their tables call them valid. They have no violation, but nothing written is read in them.
const WITHOUT_EVIDENCE: [&str; 5] = [
    "tagged-object.edn",
    "array.json",
    "pretty.json",
    "jepsen-log-today.log",
    "mongodb-v0-ack-rollback-11.edn",
];

/// The mapping that a table names is YAML, which only the command reads.
fn read(path: &Path, arguments: &str) -> Result<History, ReadError> {
    let options = ReadOptions::default();
    if arguments == "--mapping event-names.yaml" {
        let mapping = json!({
            "fields": {"event": "f"},
            "operations": {"write_start": "write", "write_end": "write", "read_start": "read", "read_end": "read"},
            "outcomes": {"event": {"*_start": "invoke", "*_end": "ok"}},
        });
        return Mapping::deserialize(mapping)
            .unwrap()
            .read(File::open(path)?, options);
    }
    // A copy that has lost a field without a trace is made again.
    let source = path.with_extension("source.jsonl");
    if source.exists() {
        return Ok(copy(&read_file(&source, options)?, Format::Blocks));
    }
    read_file(path, options)
}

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
        let history = read(&path, arguments).expect(line);
        let arguments = if arguments.starts_with("--mapping") {
            ""
        } else {
            arguments
        };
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
fn logs_that_were_misread() {
    check_table("one-reader/cases.tsv", |row| match row[1] {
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
