use serde_json::{Value, json};

use super::*;
use crate::verdict::failure::Failure;
use crate::verdict::{Leadership, Loss, TurnOutcome};

/// Reads a value as a release without these fields has stored it.
fn without<T: serde::Serialize + serde::de::DeserializeOwned>(value: &T, fields: &[&str]) -> T {
    let mut stored = json!(value);
    let keys = stored.as_object_mut().unwrap();
    keys.retain(|key, _| !fields.contains(&key.as_str()));
    serde_json::from_value(stored).unwrap()
}

#[test]
fn the_facts_of_a_fault_are_read_back_from_its_description() {
    let subjects = [
        "/db/a.tmp",
        "",
        "a; after n2 had \"b\" (c)",
        "\\",
        "é, and then logged x",
    ];
    let sources = [
        Source::Log,
        Source::MidWrite,
        Source::Call(Call::Fsync),
        Source::Call(Call::Rename),
    ];
    let matched = |source, subject: &str| Matched {
        source,
        subject: subject.into(),
    };
    let mut triggers = vec![
        (vec![], Some("a successful write")),
        (vec![matched(Source::Message, "")], None),
    ];
    for (source, subject) in sources
        .iter()
        .flat_map(|it| subjects.map(|subject| (*it, subject)))
    {
        let last = matched(source, subject);
        triggers.push((vec![last.clone()], None));
        triggers.push((
            vec![matched(Source::Log, subject), last],
            Some("fsync number 2 of `*`"),
        ));
    }
    for (matched, condition) in triggers {
        let mut record = FaultRecord::new(0, "partition", 1);
        record.set_outcome(TurnOutcome::Effective);
        record.action = "n1 | n2 n3".into();
        record.remarks = vec!["n1 was not running".into()];
        record.losses = vec![Loss {
            node: "n1".into(),
            file: "/db/log".into(),
            bytes: 9,
        }];
        (record.affected, record.unrelated_packets) = (Some(0), Some(4));
        record.leadership = Some(Leadership {
            contested_ns: None,
            before: "n1".into(),
            after: vec!["n2".into()],
            moved: true,
        });
        record.trigger = Some(Trigger {
            node: "n1".into(),
            matched,
            condition: condition.map(Into::into),
        });
        let read = without(
            &record,
            &["action", "remarks", "trigger", "unrelated_packets"],
        );
        assert_eq!(json!(read), json!(record), "{}", record.description());
        assert_eq!(read.clauses(), record.clauses());
    }
}

#[test]
fn a_goal_gets_its_kind_from_its_name() {
    for (name, kind) in [
        (
            "kill (entry 2) installed at least once (skipped: it is down)",
            GoalKind::FaultEntry,
        ),
        ("kill installed", GoalKind::FaultCount),
        ("ok write after the faults", GoalKind::Successes),
        (
            "ok writes before the last fault",
            GoalKind::WriteBeforeFault,
        ),
        ("ok cas of the workload register", GoalKind::Operation),
        (
            "contended transactions of the workload append",
            GoalKind::Contention,
        ),
        ("assertion \"installed at least once\"", GoalKind::Assertion),
    ] {
        let goal = without(&Coverage::at_least(kind, name.into(), 1, 0), &["kind"]);
        assert_eq!(goal.kind, kind, "{name}");
        assert_eq!(
            goal.operation.as_deref(),
            name.contains("cas").then_some("cas")
        );
    }
}

#[test]
fn a_crash_gets_its_node_and_its_log_from_its_explanation() {
    let reason = "broker on n2 exited unexpectedly at 1.0 s: exit code 2";
    let mut property = Property::new(
        "crashes",
        ordeal_checker::Verdict::Unknown,
        Some(reason.into()),
    );
    let seen = |node: &str, sentence: &str| NodeEvidence {
        nodes: vec![node.into()],
        sentences: vec![sentence.into()],
        log: vec!["log: one".into(), "two".into()],
    };
    let excused = seen("n1", "n1@broker reported an error in the program: x");
    property.explain_with(vec![excused.clone(), seen("n2", reason)]);
    let read = without(&property, &["kind", "evidence"]);
    assert_eq!(read.kind, PropertyKind::Crashes);
    assert_eq!(read.evidence, [seen("n2", reason), excused]);
}

#[test]
fn a_stored_failure_is_specific_if_it_has_the_servers_words() {
    for (error, is_specific) in [
        (json!("index out of range"), true),
        (json!("killed by SIGSEGV"), false),
        (json!("exit code 2"), false),
        (Value::Null, false),
    ] {
        let stored = json!({"property": "crashes", "broken": [], "error": error});
        let failure: Failure = serde_json::from_value(stored).unwrap();
        assert_eq!(failure.is_specific(), is_specific, "{error}");
    }
}

#[test]
fn the_steps_that_tell_orders_are_found_again() {
    use ordeal_checker::history::{Op, Type};

    let ops = [
        Op::new(0, Type::Invoke, "write", 1),
        Op::new(0, Type::Ok, "write", 1),
        Op::new(1, Type::Invoke, "read", ()),
        Op::new(1, Type::Ok, "read", ()),
    ];
    let options = ordeal_checker::Options::default();
    let report = ordeal_checker::check(&ops.into_iter().collect(), &options);

    let mut stored = report.clone();
    for order in stored.details.partial_linearizations.as_mut().unwrap() {
        order.step = None;
    }
    assert_ne!(stored, report);
    complete_orders(&mut stored);
    assert_eq!(stored, report);
}
