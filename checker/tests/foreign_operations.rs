//! Operations that a model does not understand are never the reason for a verdict.

use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::models::{ALL, Model};
use ordeal_checker::{Options, Verdict, check};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::Value;

/// One operation of each kind that a model declares, with its examples as values.
fn examples(model: &Model) -> Vec<[Op; 2]> {
    let json = |text: &str| serde_json::from_str::<Value>(text).expect(text);
    let names = model
        .operations
        .iter()
        .flat_map(|it| it.names.iter().map(move |f| (it, f)));
    names
        .map(|(operation, f)| {
            let argument = json(operation.argument.example);
            let answer = json(operation.answer.example);
            [(Type::Invoke, argument), (Type::Ok, answer)]
                .map(|(type_, value)| Op::new(0, type_, f, value))
        })
        .collect()
}

/// True if the model declares an operation of this name that accepts these values.
fn understands(model: &Model, [invocation, completion]: &[Op; 2]) -> bool {
    model.operations.is_empty()
        || model.operation(&invocation.f).is_some_and(|it| {
            // Nothing is concluded from the values of an operation of unknown outcome.
            completion.type_ != Type::Ok
                || it.argument.accepts(&invocation.value) && it.answer.accepts(&completion.value)
        })
}

#[test]
fn a_model_understands_its_own_examples() {
    for model in ALL {
        let history: History = examples(model).into_iter().flatten().collect();
        let report = check(&history, &Options::new(model.clone()));
        assert!(report.not_understood.is_empty(), "{model}: {report:#?}");
    }
}

#[test]
fn a_history_of_another_model_is_unknown() {
    let mut pairs = 0;
    for other in ALL {
        let examples = examples(other);
        for model in ALL {
            let foreign = examples.iter().filter(|it| !understands(model, it));
            let foreign: History = foreign.flatten().cloned().collect();
            if foreign.is_empty() {
                continue;
            }
            let report = check(&foreign, &Options::new(model.clone()));
            if report.model != model.name() {
                assert_eq!(other.name(), "etcd", "only its format implies a model");
                continue;
            }
            assert_eq!(
                report.verdict,
                Verdict::Unknown,
                "{other} as {model}: {report:#?}"
            );
            assert!(report.reason.is_some(), "{other} as {model}");
            pairs += 1;
        }
    }
    // Most models have nothing in common.
    assert!(pairs > ALL.len() * ALL.len() / 2, "{pairs} pairs");
}

#[test]
fn a_verdict_never_rests_on_an_operation_that_is_not_understood() {
    let seed = crate::random::seed();
    let mut rng = StdRng::seed_from_u64(seed);
    let all: Vec<[Op; 2]> = ALL.iter().flat_map(examples).collect();
    let (mut understood, mut decided) = (0, 0);
    for _ in 0..crate::random::rounds(20_000) {
        let model = &ALL[rng.random_range(0..ALL.len())];
        let own = examples(model);
        let count = rng.random_range(1..6);
        let draw = |_| {
            let from = if own.is_empty() || rng.random_ratio(1, 8) {
                &all
            } else {
                &own
            };
            let [invocation, mut completion] = from[rng.random_range(0..from.len())].clone();
            completion.type_ = [Type::Ok, Type::Ok, Type::Fail, Type::Info][rng.random_range(0..4)];
            [invocation, completion]
        };
        let ops: Vec<[Op; 2]> = (0..count).map(draw).collect();
        let matters = |ops: &&[Op; 2]| ops[1].type_ != Type::Fail;
        let is_whole = ops
            .iter()
            .filter(matters)
            .all(|ops| understands(model, ops));
        let history: History = ops.iter().flatten().cloned().collect();
        let report = check(&history, &Options::new(model.clone()));
        let is_decided = report.verdict != Verdict::Unknown;
        if is_decided && !is_whole && report.model == model.name() {
            assert_eq!(report.verdict, Verdict::Invalid, "{model}: {ops:#?}");
            // The violation occurs before the first operation whose effect is unknown.
            // What a failed transaction polled counts.
            let counts = |ops: &&[Op; 2]| {
                matters(ops)
                    || (model.name() == "kafka"
                        && model
                            .operation(&ops[0].f)
                            .is_some_and(|it| it.argument.accepts(&ops[0].value)))
            };
            let known = ops.iter().filter(counts).take_while(|[op, completion]| {
                // An argument that is null in the invocation may follow in the completion.
                let late = op.value.is_null().then_some(&completion.value);
                model.operation(&op.f).is_some_and(|it| {
                    it.argument.accepts(&op.value)
                        || late.is_some_and(|late| it.argument.accepts(late))
                })
            });
            let before = check(
                &known.flatten().cloned().collect(),
                &Options::new(model.clone()),
            );
            assert_ne!(before.verdict, Verdict::Valid, "{model}: {ops:#?}");
        }
        understood += u32::from(is_whole);
        decided += u32::from(is_decided);
    }
    assert!(
        decided > understood / 2,
        "{decided} of {understood} have a verdict"
    );
}

#[test]
fn one_foreign_operation_makes_the_verdict_unknown() {
    for model in ALL.iter().filter(|model| !model.operations.is_empty()) {
        let mut ops = examples(model);
        ops.insert(
            0,
            [Type::Invoke, Type::Ok].map(|type_| Op::new(0, type_, "defragment", 1)),
        );
        let history: History = ops.into_iter().flatten().collect();
        let report = check(&history, &Options::new(model.clone()));
        assert_eq!(report.verdict, Verdict::Unknown, "{model}: {report:#?}");
        assert!(
            report.reason.unwrap_or_default().contains("defragment"),
            "{model}"
        );
    }
}
