//! If one answer of a correct history is changed, the reason names that operation, its client and its
//! node.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_checker::history::generate::Isolation::StrictSerializable;
use ordeal_checker::history::generate::{Object, Recipe, generate};
use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::{Options, Report, Verdict, check, models};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::examples::{history, options};
use crate::random::{rounds, seed};
use crate::references::etcd;

#[test]
fn every_model_has_a_case() {
    let of_calls = CALLS
        .lines()
        .map(|it| it.split_whitespace().next().unwrap());
    let tested: BTreeSet<&str> = (OBJECTS.iter().map(|it| it.1))
        .chain(TRANSACTIONS.iter().map(|it| it.1))
        .chain(of_calls)
        .chain([models::etcd::MODEL.name(), models::stats::MODEL.name()])
        .collect();
    assert_eq!(
        tested,
        models::ALL
            .iter()
            .map(ordeal_checker::Model::name)
            .collect()
    );
}

fn with_nodes(ops: &[Op]) -> History {
    let with_node = |op: &Op| Op {
        node: Some(format!("n{}", op.process)),
        ..op.clone()
    };
    ops.iter().map(with_node).collect()
}

fn names(report: &Report, invocation: &Op) -> bool {
    let Op { process, index, .. } = invocation;
    let by = format!("(process {process} on n{process}, op {index})");
    let reason = report.reason.as_deref().unwrap_or_default();
    // If the reason accuses a read, it must be this one.
    match reason.split_once(" saw ") {
        Some((accused, _)) if accused.ends_with(')') => accused.ends_with(&by),
        _ => reason.contains(&by),
    }
}

/// Replaces an answer by an earlier one of the same function. Returns the row of its invocation and
/// that of its completion.
fn repeat_an_answer(ops: &mut [Op], rng: &mut StdRng) -> Option<[usize; 2]> {
    let is_answer = |op: &Op| {
        op.type_ == Type::Ok && ["read", "get", "dequeue", "pop", "extract"].contains(&&*op.f)
    };
    let answers: Vec<usize> = (0..ops.len()).filter(|&it| is_answer(&ops[it])).collect();
    let at = rng.random_range(0..answers.len().max(1));
    let (&row, &earlier) = (answers.get(at)?, answers[..at].choose(rng)?);
    ops[row].value = ops[earlier].value.clone();
    let invoked = (0..row).rfind(|&it| ops[it].process == ops[row].process)?;
    Some([invoked, row])
}

/// Exchanges the answer of a dequeue with that of a later one.
fn anticipate_an_answer(ops: &mut [Op], rng: &mut StdRng) -> Option<[usize; 2]> {
    let is_answer = |op: &Op| op.type_ == Type::Ok && op.f == "dequeue";
    let answers: Vec<usize> = (0..ops.len()).filter(|&it| is_answer(&ops[it])).collect();
    let at = rng.random_range(0..answers.len().max(1));
    let (&row, &later) = (answers.get(at)?, answers[at..].choose(rng)?);
    let early = ops[later].value.clone();
    ops[later].value = std::mem::replace(&mut ops[row].value, early);
    let invoked = (0..row).rfind(|&it| ops[it].process == ops[row].process)?;
    Some([invoked, row])
}

/// Takes histories with the rows of the call whose answer was changed, until enough are invalid. The
/// answer is only evidently wrong if the history is invalid as soon as it has arrived.
fn assert_blames_changed_answers(
    model: &str,
    mut plant: impl FnMut() -> Option<(Vec<Op>, [usize; 2])>,
) {
    let options = Options::new(model.parse().unwrap());
    let is_evident = |(ops, [_, completed]): &(Vec<Op>, [usize; 2])| {
        check(&with_nodes(&ops[..=*completed]), &options).verdict == Verdict::Invalid
    };
    let attempts = (0..20 * rounds(1000)).filter_map(|_| plant());
    let mut blamed = 0;
    for (ops, [invoked, _]) in attempts.filter(is_evident).take(rounds(1000) as usize) {
        let report = check(&with_nodes(&ops), &options);
        assert!(
            names(&report, &ops[invoked]),
            "op {invoked} of {}: {report:#?}",
            json!(ops)
        );
        blamed += 1;
    }
    assert_eq!(blamed, rounds(1000), "{model}: too few violations");
}

/// Each object with its model, and the number of its values if they repeat.
const OBJECTS: [(Object, &str, Option<u32>); 9] = [
    (Object::Register, "register", None),
    (Object::Register, "register", Some(3)),
    (Object::Kv, "kv", None),
    (Object::Queue, "queue", None),
    (Object::Stack, "stack", None),
    (Object::PriorityQueue, "priority-queue", None),
    (Object::Set, "set", None),
    (Object::Counter, "counter", None),
    (Object::AppendLog, "append-log", None),
];

#[test]
fn a_repeated_answer_is_blamed() {
    let mut rng = StdRng::seed_from_u64(seed());
    for (object, model, values) in OBJECTS {
        assert_blames_changed_answers(model, || {
            let recipe = Recipe {
                object,
                operations: 14,
                clients: rng.random_range(1..=3),
                contention: 0.5,
                values,
                cas: 0.2,
                seed: rng.random(),
                ..Recipe::default()
            };
            let mut ops: Vec<Op> = generate(&recipe).ops().collect();
            let rows = repeat_an_answer(&mut ops, &mut rng)?;
            Some((ops, rows))
        });
    }
}

#[test]
fn an_element_that_is_passed_over_blames_who_did_not_take_it() {
    let mut rng = StdRng::seed_from_u64(seed());
    assert_blames_changed_answers("queue", || {
        let recipe = Recipe {
            object: Object::Queue,
            operations: 14,
            clients: 1,
            seed: rng.random(),
            ..Recipe::default()
        };
        let mut ops: Vec<Op> = generate(&recipe).ops().collect();
        let rows = anticipate_an_answer(&mut ops, &mut rng)?;
        Some((ops, rows))
    });
}

/// A correct run of etcd with a watch of all keys, and for each call the answers that a faulty one
/// might have given.
fn etcd_run(rng: &mut StdRng) -> (Vec<Op>, Vec<Vec<Value>>) {
    const WATCHER: u32 = 3;
    let mut stores: Vec<etcd::Store> = vec![(1, BTreeMap::new())];
    let (mut ops, mut wrong, mut events) = (Vec::new(), Vec::new(), Vec::<Value>::new());
    let mut add = |process, f: String, values: [Value; 2]| {
        for (type_, value) in [Type::Invoke, Type::Ok].into_iter().zip(values) {
            let index = ops.len() as u64;
            ops.push(Op {
                index,
                time: index,
                ..Op::new(process, type_, &f, value)
            });
        }
    };
    for _ in 0..10 {
        let (request, before) = (etcd::request(rng), stores.last().unwrap());
        let mut store = before.clone();
        let response = etcd::respond(&mut store, &request);
        for key in ["a", "b"]
            .into_iter()
            .filter(|&it| store.1.get(it) != before.1.get(it))
        {
            let value = store.1.get(key).map(|it| &it["Value"]);
            let type_ = value.map_or("delete-operation", |_| "put-operation");
            events.push(json!({"Type": type_, "Key": key, "Value": value, "Revision": store.0}));
        }
        let stale = etcd::respond(&mut stores.choose(rng).unwrap().clone(), &request);
        let mut stale_contents = stale.clone();
        stale_contents["Revision"] = response["Revision"].clone();
        wrong.push(vec![stale, stale_contents]);
        let f = format!("etcd-{}", request["Type"].as_str().unwrap());
        add(rng.random_range(0..WATCHER), f, [request, response]);
        stores.push(store);
        if events.len() > 1 {
            let events = std::mem::take(&mut events);
            let [first, second] = [&events[0], &events[1]];
            let mut garbage = second.clone();
            garbage["Key"] = "c".into();
            let flawed = [
                json!([second]),
                json!([first, first, second]),
                json!([second, first]),
                json!([first, garbage]),
            ];
            wrong.push(flawed.map(|it| json!({"Events": it})).into());
            let watch = json!({"WithPrefix": true, "Revision": 2});
            add(
                WATCHER,
                "etcd-watch".into(),
                [watch, json!({"Events": events})],
            );
        }
    }
    (ops, wrong)
}

#[test]
fn a_wrong_response_of_etcd_is_blamed() {
    let mut rng = StdRng::seed_from_u64(seed());
    assert_blames_changed_answers(models::etcd::MODEL.name(), || {
        let (mut ops, wrong) = etcd_run(&mut rng);
        let correct = check(&with_nodes(&ops), &Options::new(models::etcd::MODEL));
        assert_eq!(
            crate::verdict_of_model(&correct),
            Verdict::Valid,
            "{correct:#?}"
        );
        let call = rng.random_range(0..wrong.len());
        ops[2 * call + 1].value = wrong[call].choose(&mut rng)?.clone();
        Some((ops, [2 * call, 2 * call + 1]))
    });
}

/// No single call is to blame here, so the reason names the function and counts its outcomes.
#[test]
fn a_function_that_never_succeeds_is_blamed() {
    let mut rng = StdRng::seed_from_u64(seed());
    let options = Options::new(models::stats::MODEL);
    for _ in 0..rounds(1000) {
        let functions = ["read", "write", "cas"];
        let planted = *functions.choose(&mut rng).unwrap();
        let (mut calls, mut expected) = (Vec::new(), String::new());
        for f in functions {
            let [fail, info] = [0..4, 1..4].map(|range| rng.random_range(range));
            let ok = if f == planted {
                0
            } else {
                rng.random_range(1..4)
            };
            for (outcome, count) in [("", ok), (":fail ", fail), (":info ", info)] {
                calls.extend(vec![format!("{outcome}{f}"); count]);
            }
            if f == planted {
                expected = format!(
                    "no {f:?} was ever acknowledged: {fail} failed, {info} have an unknown outcome"
                );
            }
        }
        calls.shuffle(&mut rng);
        let reason = check(&history(&calls.join(" || ")), &options).reason;
        assert!(
            reason.as_ref().is_some_and(|it| it.ends_with(&expected)),
            "{calls:?}: {reason:?}"
        );
    }
}

/// Each object with its model, and a value that nobody writes.
const TRANSACTIONS: [(Object, &str, &str); 2] = [
    (
        Object::ListAppend(StrictSerializable),
        "list-append",
        "[-1]",
    ),
    (Object::RwRegister(StrictSerializable), "rw-register", "-1"),
];

#[test]
fn a_transaction_that_reads_garbage_is_blamed() {
    let mut rng = StdRng::seed_from_u64(seed());
    for (object, model, garbage) in TRANSACTIONS {
        for _ in 0..rounds(1000) {
            let recipe = Recipe {
                object,
                operations: 20,
                clients: 3,
                keys: 3,
                seed: rng.random(),
                ..Recipe::default()
            };
            let mut ops: Vec<Op> = generate(&recipe).ops().collect();
            let reads = |op: &Op| op.type_ == Type::Ok && op.value[0][0] == "r";
            let rows: Vec<usize> = (0..ops.len()).filter(|&it| reads(&ops[it])).collect();
            let Some(&row) = rows.choose(&mut rng) else {
                continue;
            };
            ops[row].value[0][2] = garbage.parse().unwrap();
            let invocation = ops[..row].iter().rfind(|it| it.process == ops[row].process);
            let report = check(&with_nodes(&ops), &Options::new(model.parse().unwrap()));
            assert!(names(&report, invocation.unwrap()), "{row}: {report:#?}");
        }
    }
}

/// Each model with its calls. `#` stands for a small number, `@` for the number of the call, `<` for the
/// number of an earlier call and `^` for the same one again.
const CALLS: &str = "\
    multi-register | txn [[:w # @]], txn [[:r # <]], txn [[:r # nil]]
    mutex | acquire, release
    lock | acquire, release
    lease | acquire → @, acquire → <, renew <, release <
    set-full | add @, remove <, read → [<], read → [@]
    set-acknowledged | add @, read → [< <], read → [<]
    total-queue | enqueue @, enqueue @, dequeue → <, purge
    counter-bounds | add #, read → #
    eventual-counter | add #, read → @
    eventual-register | write @, delete, read → <
    eventual-set | add @, remove <, read → [<]
    unique-ids | generate → @, generate → <
    increasing-ids | generate → @, generate → <
    bank | read → {:a # :b #}, read → {:a 1 :b 3}, read → {:a 2 :b 2}
    long-fork | txn [[:w # 1]], txn [[:r 1 1] [:r 2 nil]], txn [[:r 1 nil] [:r 2 1]]
    monotonic | write @, read → <
    fenced-lock | acquire → @, acquire → <, release <, write <
    log | send @ → @, send @ → <, poll → [[< ^]], poll → [[< <]], trim <
    log-strict | send @ → @, poll → [[< ^]]
    kafka | send [[:send :x @]] → [[:send :x [@ @]]], poll [[:poll]] → [[:poll {:x [[< ^]]}]]
    watch | write @ → @, watch {:after <} → [[< ^]], read → [< ^]
    watch-latest | write @ → @, write @ → <, watch {:after 0} → [[< <]]";

/// Grows a history call by call. The first call that makes a violation final is the planted one. All
/// others are right without it.
#[test]
fn the_call_that_proves_a_violation_is_blamed() {
    crate::on_one_thread(blame_planted_calls);
}

fn blame_planted_calls() {
    let mut rng = StdRng::seed_from_u64(seed());
    for line in CALLS.lines() {
        let (model, templates) = line.trim().split_once(" | ").unwrap();
        let templates: Vec<&str> = templates.split(", ").collect();
        let mut options = options(&format!("--model {model}"));
        options.bank.total = Some(4);
        let (mut blamed, mut attempts) = (0, 0);
        while blamed < crate::drawn::histories() {
            attempts += 1;
            assert!(
                attempts < 100 * (blamed + 10),
                "{model}: too few violations"
            );
            let (mut right, mut planted) = (Vec::new(), None);
            for number in 1..=7 {
                let (mut call, mut earlier) = (format!("{} ", rng.random_range(0..2)), 0);
                for letter in templates.choose(&mut rng).unwrap().chars() {
                    match letter {
                        '#' => call += &rng.random_range(1..=3).to_string(),
                        '@' => call += &number.to_string(),
                        '<' | '^' => {
                            earlier = if letter == '<' {
                                rng.random_range(1..number.max(2))
                            } else {
                                earlier
                            };
                            call += &earlier.to_string();
                        }
                        _ => call.push(letter),
                    }
                }
                right.push(call);
                let report = check(&history(&right.join(", ")), &options);
                if options.model.is_final(&report) {
                    let call = right.pop().unwrap();
                    planted = planted.or(Some((right.len(), call)).filter(|_| !right.is_empty()));
                }
            }
            let Some((at, call)) = planted else { continue };
            right.insert(at, call);
            let ops: Vec<Op> = history(&right.join(", ")).ops().collect();
            let report = check(&with_nodes(&ops), &options);
            // The other calls may lose data, or be wrong because of the planted one.
            if options.model.is_final(&report) && report.violations().nth(1).is_none() {
                blamed += 1;
                assert!(
                    names(&report, &ops[2 * at]),
                    "{model}: call {at} of {right:?}: {:?}",
                    report.reason
                );
            }
        }
    }
}

#[test]
fn a_history_without_times_shows_none() {
    for (model, calls, expected) in [
        (
            "rw-register",
            ":fail txn [[:w :x 1]], txn [[:r :x 1]]",
            "began at op 2,",
        ),
        (
            "register",
            "write 1, write 2, 1 read → 1",
            "at most 1 version old",
        ),
    ] {
        let calls = history(calls);
        let untimed = calls.ops().map(|op| Op {
            time: op.index,
            ..op
        });
        let report = check(&untimed.collect(), &Options::new(model.parse().unwrap()));
        let text = report.explanation.concat();
        assert!(text.contains(expected) && !text.contains(" s)"), "{text}");
    }
}

#[test]
fn a_write_is_only_lost_if_more_than_one_node_lacks_it() {
    for (readers, name) in [([1, 1], "stale read"), ([1, 2], "lost write")] {
        let [first, second] = readers;
        let calls = format!("write 1, write 2, {first} read → 1, {second} read → 1");
        let ops: Vec<Op> = history(&calls).ops().collect();
        let report = check(&with_nodes(&ops), &Options::default());
        assert_eq!(report.findings()[0].name, name);
    }
}
