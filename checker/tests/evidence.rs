//! No model calls a history valid in which nothing happened, and final reads of counters.

use ordeal_checker::history::{Format, History, Op, Type, write};
use ordeal_checker::models::{ALL, AUTOMATIC, eventual_counter};
use ordeal_checker::{Options, Verdict, check};
use serde_json::{Value, json};

use crate::examples::{history, options};
use crate::large::from_disk;
use crate::read_text;

#[test]
fn a_history_in_which_nothing_succeeded_is_unknown() {
    for model in ALL.iter().filter(|it| !it.operations.is_empty()) {
        for outcome in [Type::Fail, Type::Info] {
            let ops = (0..4).flat_map(|process| {
                let operation = &model.operations[process as usize % model.operations.len()];
                let argument: Value = operation.argument.example.parse().unwrap();
                [Type::Invoke, outcome]
                    .map(|type_| Op::new(process, type_, operation.names[0], argument.clone()))
            });
            let report = check(&ops.collect::<History>(), &Options::new(model.clone()));
            assert_eq!(report.verdict, Verdict::Unknown, "{model}: {report:?}");
        }
    }
}

#[test]
fn a_check_from_disk_needs_evidence_on_one_key() {
    let writes: Vec<String> = (0..400).map(|key| format!("write [{key} 1]")).collect();
    for (read, expected) in [
        (":fail read [7 nil]", Verdict::Unknown),
        ("read [7 nil] → [7 1]", Verdict::Valid),
    ] {
        let mut bytes = Vec::new();
        let calls = history(&format!("{}, {read}", writes.join(", ")));
        write(&calls, &mut bytes, Format::Blocks).unwrap();
        for options in [options(""), Options::new(AUTOMATIC)] {
            let report = from_disk(&mut bytes.as_slice(), options, 20_000);
            assert_eq!((report.verdict, &*report.model), (expected, "register"));
            assert_eq!(
                report.missing_evidence().is_none(),
                expected == Verdict::Valid
            );
        }
    }
}

#[test]
fn final_reads_of_a_counter_count_each_addition_in_full_or_not_at_all() {
    for (sum, expected) in [
        (5, Verdict::Valid),
        (15, Verdict::Valid),
        (0, Verdict::Invalid),
        (8, Verdict::Invalid),
    ] {
        let ops = [
            json!({"process": 0, "type": "invoke", "f": "add", "value": 5}),
            json!({"process": 0, "type": "ok", "f": "add", "value": 5}),
            json!({"process": 1, "type": "invoke", "f": "add", "value": 10}),
            json!({"process": 0, "type": "invoke", "f": "read", "value": null}),
            json!({"process": 0, "type": "ok", "f": "read", "value": 0}),
            json!({"process": 0, "type": "invoke", "f": "read", "value": null, "final?": true}),
            json!({"process": 0, "type": "ok", "f": "read", "value": sum, "final?": true}),
        ];
        let history = read_text(&ops.map(|op| op.to_string()).join("\n"));
        let report = check(&history, &Options::new(eventual_counter::MODEL));
        assert_eq!(report.verdict, expected, "{sum}: {report:?}");
    }
}
