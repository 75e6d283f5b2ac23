//! Verdicts of all linearizable models: their proofs hold, and they do not depend on threads, the
//! order of keys, or revisions.

use std::collections::{BTreeSet, HashMap};

use ordeal_checker::history::generate::{Anomaly, Object, Recipe, generate};
use ordeal_checker::history::{History, Op, Process, Type};
use ordeal_checker::models::counter;
use ordeal_checker::{Model, Options, Report, Verdict, check};
use serde_json::{Value, json};

use super::OBJECTS;
use crate::random::seed;

/// One key or three, with and without unknown outcomes.
fn small(object: Object, seed: u64) -> Recipe {
    Recipe {
        object,
        operations: 120,
        clients: 4,
        keys: [1, 3][seed as usize % 2],
        unknown: [0.0, 0.05][seed as usize / 2 % 2],
        seed,
        ..Recipe::default()
    }
}

fn certified(history: &History, model: &Model) -> Report {
    let mut options = Options::new(model.clone());
    options.certify = true;
    check(history, &options)
}

/// Applies an operation to the contents of an object. Returns whether the answer is right, if there
/// is one.
fn apply(object: Object, contents: &mut Vec<Value>, call: &Op, answer: Option<&Value>) -> bool {
    let is_right = |expected: &Value| answer.is_none_or(|answer| answer == expected);
    let argument = &call.value;
    let last = contents.last().cloned().unwrap_or_default();
    match (object, call.f.as_str()) {
        (Object::Set | Object::AppendLog, "read") => {
            let mut shown = answer.cloned().unwrap_or_else(|| json!(contents));
            if let (Object::Set, Value::Array(members)) = (object, &mut shown) {
                members.sort_by_key(|it| contents.iter().position(|other| other == it));
            }
            shown == json!(contents)
        }
        (Object::Set, "add") => {
            if !contents.contains(argument) {
                contents.push(argument.clone());
            }
            true
        }
        (Object::AppendLog, "append") => {
            contents.push(argument.clone());
            is_right(&json!({ "offset": contents.len() - 1 }))
        }
        (Object::Kv, "append") => {
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            *contents = vec![json!(text(&last) + &text(argument))];
            true
        }
        (Object::Counter, "read") => is_right(&json!(last.as_i64().unwrap_or(0))),
        (Object::Counter, f) => {
            let amount = argument.as_i64().expect("amounts are integers");
            *contents = vec![json!(last.as_i64().unwrap_or(0) + amount)];
            f == "add" || is_right(&contents[0])
        }
        (_, "read" | "get") => is_right(&last),
        (_, "write" | "put") => {
            *contents = vec![argument.clone()];
            true
        }
        (_, "cas") => {
            *contents = vec![argument[1].clone()];
            last == argument[0]
        }
        (_, "enqueue" | "push" | "insert") => {
            contents.push(argument.clone());
            true
        }
        (_, "dequeue") => !contents.is_empty() && is_right(&contents.remove(0)),
        (_, "pop") => contents.pop().is_some_and(|it| is_right(&it)),
        (_, "extract") => {
            let lowest = (0..contents.len()).min_by_key(|&at| contents[at].as_u64());
            lowest.is_some_and(|at| is_right(&contents.remove(at)))
        }
        (_, "acquire") => {
            contents.push(json!("held"));
            contents.len() == 1
        }
        (_, "release") => contents.pop().is_some(),
        (_, other) => panic!("unexpected operation {other}"),
    }
}

/// True if the call must fail because of the contents.
fn must_fail(contents: &[Value], call: &Op) -> bool {
    match call.f.as_str() {
        "acquire" => !contents.is_empty(),
        "cas" => contents.last().unwrap_or(&Value::Null) != &call.value[0],
        _ => contents.is_empty(),
    }
}

/// Checks the linearization of one key, without any code of the engines.
fn verify(ops: &[Op], key: &Value, order: &[Value], object: Object) -> Result<(), String> {
    let mut open: HashMap<Process, usize> = HashMap::new();
    let mut completions: HashMap<usize, &Op> = HashMap::new();
    for (at, op) in ops.iter().enumerate() {
        if op.type_ == Type::Invoke {
            open.insert(op.process, at);
        } else if let Some(invoked) = open.remove(&op.process) {
            completions.insert(invoked, op);
        }
    }
    let ended = |at: usize, how: Type| completions.get(&at).filter(|op| op.type_ == how);
    let is_required = |at: &usize| ops[*at].key == *key && ended(*at, Type::Ok).is_some();
    let mut missing: BTreeSet<usize> = (0..ops.len()).filter(is_required).collect();
    let (mut contents, mut latest) = (Vec::new(), 0);
    for at in order {
        let at = at.as_u64().ok_or("an index was expected")? as usize;
        let call = &ops[at];
        if call.type_ != Type::Invoke || call.key != *key {
            return Err(format!("{at} is not an invocation on {key}"));
        }
        let (ok, failed) = (ended(at, Type::Ok), ended(at, Type::Fail));
        if ok.or(failed).is_some_and(|end| end.index < latest) {
            return Err(format!("{at} returned before {latest} was invoked"));
        }
        latest = latest.max(call.index);
        missing.remove(&at);
        let is_possible = match failed {
            Some(_) => must_fail(&contents, call),
            None => apply(object, &mut contents, call, ok.map(|op| &op.value)),
        };
        if !is_possible {
            return Err(format!(
                "{at} ({} {}) is impossible at this place",
                call.f, call.value
            ));
        }
    }
    missing
        .first()
        .map_or(Ok(()), |at| Err(format!("{at} returned but is missing")))
}

#[test]
fn a_valid_verdict_comes_with_a_linearization_of_each_key() {
    for (object, model) in OBJECTS {
        for seed in 0..8 {
            let recipe = Recipe {
                values: [None, Some(4)][seed as usize / 4 % 2],
                cas: if object == Object::Register { 0.3 } else { 0.0 },
                ..small(object, seed)
            };
            let history = generate(&recipe);
            let report = certified(&history, &model);
            assert_eq!(
                report.verdict,
                Verdict::Valid,
                "{recipe:?}: {:?}",
                report.reason
            );
            let ops: Vec<Op> = history.ops().collect();
            let details = json!(report.details);
            let orders = details["certificate"].as_array().expect("it was asked for");
            assert_eq!(orders.len() as u64, report.figures.keys, "{recipe:?}");
            for order in orders {
                let places = order["linearization"].as_array().expect("an order");
                let verified = verify(&ops, &order["key"], places, object);
                assert_eq!(verified, Ok(()), "{recipe:?}: {order}");
                let backwards: Vec<Value> = places.iter().rev().cloned().collect();
                assert!(verify(&ops, &order["key"], &backwards, object).is_err());
            }
        }
    }
}

#[test]
fn a_counterexample_is_invalid_by_itself() {
    for (object, model) in OBJECTS {
        if object == Object::Mutex {
            continue; // wrong answers are planted in reads, and a mutex has none
        }
        for seed in 0..8 {
            let recipe = Recipe {
                anomaly: Some(Anomaly::Phantom),
                ..small(object, seed)
            };
            let report = certified(&generate(&recipe), &model);
            assert_eq!(
                report.verdict,
                Verdict::Invalid,
                "{recipe:?}: {:?}",
                report.reason
            );
            let confirmed = &json!(report.details)["confirmed_by_second_engine"];
            assert_eq!(*confirmed, json!(true), "{recipe:?}");
            let alone: History = report.counterexample.iter().cloned().collect();
            assert_eq!(
                check(&alone, &Options::new(model.clone())).verdict,
                Verdict::Invalid
            );
        }
    }
}

/// A report without its times, its memory, and the order of its keys.
fn normalized(mut report: Report) -> Report {
    report.figures.elapsed_ms = 0.0;
    report.figures.memory_bytes = 0;
    report.keys.sort_by_key(|key| key.key.to_string());
    report
}

#[test]
fn verdicts_do_not_depend_on_threads_or_on_the_order_of_keys() {
    // Long enough to be divided between threads.
    let recipe = Recipe {
        operations: 70_000,
        keys: 350,
        unknown: 0.05,
        values: Some(3),
        cas: 0.3,
        seed: seed(),
        ..Recipe::default()
    };
    let mut ops: Vec<Op> = generate(&recipe).ops().collect();
    for key in ["k3", "k11"] {
        let is_read = |op: &&mut Op| op.key == key && op.f == "read" && op.type_ == Type::Ok;
        let read = ops.iter_mut().filter(is_read).nth(20);
        // Nobody wrote this value.
        read.expect("there are many reads").value = json!(99);
    }
    let report = |history: &History, threads| {
        let options = Options {
            threads: Some(threads),
            explain: false,
            ..Options::default()
        };
        normalized(check(history, &options))
    };
    let history: History = ops.iter().cloned().collect();
    let expected = report(&history, 1);
    assert_eq!(expected.verdict, Verdict::Invalid);
    assert_eq!(expected.keys.len(), 2);
    assert_eq!(report(&history, 4), expected);
    // Other names change the order of the keys.
    let rename = |op: Op| Op {
        key: json!(format!("{}-{}", op.key.to_string().len(), op.key)),
        ..op
    };
    let renamed = report(&ops.into_iter().map(rename).collect(), 2);
    assert_eq!((renamed.verdict, renamed.keys.len()), (Verdict::Invalid, 2));
}

#[test]
fn revisions_help_if_they_are_right_and_do_no_harm_if_they_are_wrong() {
    // Forty overlapping adds of different amounts, and a read of each sum: hard to search.
    let mut ops: Vec<Op> = Vec::new();
    let mut push = |op: Op, revision| ops.push(Op { revision, ..op });
    for client in 0..40 {
        push(
            Op::new(client, Type::Invoke, "add", 1 << (client % 20)),
            None,
        );
        push(Op::new(100 + client, Type::Invoke, "read", ()), None);
    }
    let mut sum = 0_u64;
    for client in (0..40).rev() {
        sum += 1 << (client % 20);
        let revision = Some(u64::from(41 - client));
        push(
            Op::new(client, Type::Ok, "add", 1 << (client % 20)),
            revision,
        );
        push(Op::new(100 + client, Type::Ok, "read", sum), revision);
    }
    let report = |ops: &[Op]| certified(&ops.iter().cloned().collect(), &counter::MODEL);
    let with_revisions = report(&ops);
    assert_eq!(with_revisions.verdict, Verdict::Valid);
    let order = &json!(with_revisions.details)["certificate"][0]["linearization"];
    assert_eq!(order.as_array().map(Vec::len), Some(80));

    // Only the last clients, with wrong revisions.
    let is_last = |process: &Process| matches!(process, Process::Client(it) if it % 100 > 37);
    ops.retain(|op| is_last(&op.process));
    for op in &mut ops {
        op.revision = op.revision.map(|it| 100 - it);
    }
    assert_eq!(report(&ops).verdict, Verdict::Valid);
    ops.last_mut().expect("there are some").value = json!(7);
    assert_eq!(report(&ops).verdict, Verdict::Invalid);
}

#[test]
fn contention_decides_how_many_operations_overlap() {
    let overlapping = |contention| {
        let history = generate(&Recipe {
            contention,
            seed: seed(),
            ..Recipe::default()
        });
        let (mut open, mut overlapping) = (0, 0);
        for op in history.ops() {
            if op.type_ == Type::Invoke {
                overlapping += usize::from(open > 0);
                open += 1;
            } else {
                open -= 1;
            }
        }
        overlapping
    };
    let (rare, some, always) = (overlapping(0.01), overlapping(0.2), overlapping(1.0));
    assert!(rare < some && some < always, "{rare}, {some}, {always}");
    assert!(rare < 400 && always > 990, "{rare}, {always}");
}

#[test]
fn leases_cannot_be_checked_without_times() {
    let text = "0 :invoke :acquire {:ttl_ms 1}\n0 :ok :acquire 1\n1 :invoke :acquire nil\n1 :ok :acquire 2\n";
    let report = check(
        &crate::read_text(text),
        &Options::new("fenced-lock".parse().unwrap()),
    );
    assert_eq!(report.verdict, Verdict::Unknown);
    assert!(report.reason.unwrap().contains("need a `time`"));
}
