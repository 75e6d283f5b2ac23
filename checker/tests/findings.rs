//! Typed findings: their names, severities, counts and operations, and the length of their proofs.

use ordeal_checker::findings::{Finding, Kind, Severity};
use ordeal_checker::transactions::Level;
use ordeal_checker::{Report, Verdict, check};
use serde_json::json;

use crate::examples::{history, options};

/// The report on a history, after a round trip through JSON.
fn stored(arguments: &str, calls: &str) -> Report {
    let report = check(&history(calls), &options(arguments));
    let stored: Report = serde_json::from_value(json!(report)).unwrap();
    assert_eq!(stored.findings(), report.findings());
    stored
}

fn first(model: &str, calls: &str) -> Finding {
    let report = stored(&format!("--model {model}"), calls);
    assert_eq!(report.verdict, Verdict::Invalid, "{calls}");
    report.findings().remove(0)
}

#[test]
fn violations_have_the_names_that_the_field_uses() {
    let table = "\
        register | write 1, write 2, 1 read → 1 | stale read
        register | :invoke write 1, 1 read → 1, 2 read | stale read
        register | write 1, cas [1 2], 1 cas [1 3] | lost update
        register | :fail write 5, read → 5 | aborted read
        register | write 1, read → 7 | garbage read
        kv | put :a, append :b, get → :a | stale read
        multi-register | txn [[:w :x 1]], txn [[:r :x nil]] | stale read
        set | add 1, read → [], read → [1] | stale read
        set | add 1, read → [] | lost write
        set | add 1, read → [1], read → [] | lost write
        append-log | append 1, read → [], read → [1] | stale read
        append-log | append 1, read → [] | lost write
        counter | add 2, add 3, read → 2 | stale read
        queue | enqueue 1, dequeue → 1, dequeue → 1 | duplicate
        queue | enqueue 1, enqueue 2, dequeue → 2, dequeue → 1 | out-of-order delivery
        queue | enqueue 1, dequeue | lost write
        mutex | acquire, 1 acquire | mutual exclusion violation
        lease | acquire → 1, acquire → 2, renew 1 | stale token accepted
        set-full | add 1, add 2, read → [2] | lost write
        fenced-lock | acquire → 1, 1 acquire → 2 | mutual exclusion violation
        list-append | :fail txn [[:append :x 1]], txn [[:r :x [1]]] | aborted read (G1a)";
    for line in table.lines() {
        let row: Vec<&str> = line.trim().split(" | ").collect();
        let finding = first(row[0], row[1]);
        assert_eq!(finding.name, row[2], "{line}");
        assert!(finding.is_violation(), "{line}");
        assert!(!finding.operations.is_empty(), "{line}");
        assert!(finding.time_ns.is_some(), "{line}");
    }
}

#[test]
fn a_reason_begins_with_the_name() {
    let report = stored("", "write [:x 1], 1 read [:x nil] → [:x nil]");
    assert_eq!(
        report.reason.unwrap(),
        "stale read on key \"x\": read → null (process 1, op 2) saw the state from before write 1 \
         (process 0, op 0)"
    );
}

#[test]
fn operations_have_their_clients_and_times() {
    let finding = first("unique-ids", "generate → 5, 3 generate → 5");
    assert_eq!(
        finding.operations[1].to_string(),
        "process 3: generate → 5, from op 2 to op 3 (0.002 s to 0.003 s)"
    );
    assert_eq!(finding.time_ns, Some(3_000_000));
}

#[test]
fn counts_are_those_of_the_whole_history() {
    let stale = first(
        "register",
        "write 1, write 2, read → 1, read → 1, read → 1, read → 2",
    );
    assert_eq!((stale.count, stale.is_minimum), (3, false));
    let lost = first("set", "add 1, add 2, add 3, read → [2]");
    assert_eq!((lost.count, lost.is_minimum), (2, false));
    assert!(first("mutex", "acquire, 1 acquire").is_minimum);
}

#[test]
fn a_lost_append_names_its_writer_and_the_reads_before_and_after_the_loss() {
    let calls = "txn [[:append :x 1] [:append :x 2]], 1 txn [[:r :x [1 2]]], \
                 2 txn [[:append :x 3]], 3 txn [[:r :x [3]]]";
    let lost = first("list-append", calls);
    assert_eq!((lost.kind, lost.count), (Kind::LostWrite, 2));
    let operations = lost.operations.iter().map(ToString::to_string);
    let processes: Vec<String> = operations.map(|it| it[..9].to_owned()).collect();
    assert_eq!(processes, ["process 0", "process 1", "process 3"]);
}

#[test]
fn anomalies_that_are_allowed_are_no_violations() {
    let skew = "txn [[:r :x []] [:append :y 1]] || txn [[:r :y []] [:append :x 1]] || \
                txn [[:r :x [1]] [:r :y [1]]]";
    let report = stored("--model list-append --level snapshot-isolation", skew);
    let finding = &report.findings()[0];
    assert_eq!(finding.name, "write skew (G2-item)");
    assert_eq!(finding.severity, Severity::Allowed);
    let details = json!(report.anomalies[0].details);
    assert_eq!(json!(finding.transactions), details["transactions"]);
    assert_eq!(json!(finding.dependencies), details["steps"]);
    assert_eq!(report.expected_level(), Some(Level::SnapshotIsolation));
    assert!(report.violated_levels().contains(&Level::Serializable));
    assert_eq!(report.weakest_violated_levels(), [Level::RepeatableRead]);

    let report = stored("--model set-full", "add 1, read → [], read → [1]");
    assert_eq!(report.findings()[0].severity, Severity::Remark);
}

#[test]
fn reports_that_have_only_counts_and_notes_have_findings() {
    let findings = |verdict: &str, details| {
        let figures = json!({"ops": 9, "keys": 1, "elapsed_ms": 1.0, "memory_bytes": 0});
        let report =
            json!({"verdict": verdict, "model": "any", "figures": figures, "details": details});
        serde_json::from_value::<Report>(report).unwrap().findings()
    };
    let stale = findings("invalid", json!({"weaker": {"stale_reads": 4}}));
    assert_eq!((stale[0].kind, stale[0].count), (Kind::StaleRead, 4));
    let lost = findings("invalid", json!({"lost_appends": 7}));
    assert_eq!((lost[0].kind, lost[0].count), (Kind::LostWrite, 7));
    let doubt = findings("valid", json!({"possible_loss": "may be lost"}));
    assert_eq!(doubt[0].severity, Severity::Doubt);
    assert_eq!(findings("valid", json!(null)), []);
}

/// Many rounds of writes of few values, some of which time out.
fn busy_register(timeouts: bool) -> String {
    let round = |round: u32| {
        let (value, next) = (round % 5, (round + 1) % 5);
        let timeout = format!("{} :info cas [{next} {}], ", 10 + round, round * 3 % 5);
        let timeout = if timeouts { &timeout } else { "" };
        format!("write {value}, {timeout}1 read → {value}, ")
    };
    (0..200).map(round).collect()
}

#[test]
fn proofs_of_long_histories_are_short() {
    let wiped = first("register", &format!("{}read", busy_register(true)));
    assert_eq!((wiped.kind, wiped.operations.len()), (Kind::StaleRead, 2));
    let stale = first("register", &format!("{}read → 3", busy_register(false)));
    assert_eq!((stale.kind, stale.operations.len()), (Kind::StaleRead, 3));
    let rounds = "acquire, release, ".repeat(200);
    let held = first("mutex", &format!("{rounds}acquire, 1 acquire"));
    assert_eq!(held.operations.len(), 2);
}
