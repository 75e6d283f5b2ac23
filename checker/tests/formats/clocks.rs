//! Times and processes in the notations of other tools. All formats read them alike.

use ordeal_checker::history::generate::{Anomaly, Recipe, generate};
use ordeal_checker::history::{History, Op, ReadOptions, Type, read_parts};
use ordeal_checker::{Options, Verdict, check};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::{assert_misread, assert_refused, check_text};
use crate::random::{rounds, seed};
use crate::read_text;

/// The name of a field, and the value for a number of milliseconds below a minute.
type Notation = (&'static str, fn(u64) -> Value);

const EPOCH_MS: u64 = 1_700_000_000_000;

fn date(hour: u64, ms: u64, zone: &str) -> Value {
    let (seconds, rest) = (ms / 1000, ms % 1000);
    json!(format!(
        "2024-02-29T{hour:02}:30:{seconds:02}.{rest:03}{zone}"
    ))
}

const NOTATIONS: [Notation; 12] = [
    // Whole seconds have no fraction, as in JavaScript.
    ("time", |ms| match ms % 1000 {
        0 => json!((EPOCH_MS + ms) / 1000),
        _ => json!((EPOCH_MS + ms) as f64 / 1e3),
    }),
    ("time", |ms| json!(ms as f64 / 1e3)),
    ("time", |ms| json!((ms * 1_000_000).to_string())),
    ("time", |ms| json!(ms.cast_signed() * 1_000_000 - (1 << 40))),
    ("time", |ms| json!(format!("{ms}ms"))),
    ("time", |ms| match ms % 3 {
        0 => date(10, ms, "Z"),
        1 => date(12, ms, "+02:00"),
        _ => date(3, ms, " -0700 MST"),
    }),
    ("time", |ms| date(11, ms, "+01:00[Europe/Paris]")),
    ("time_usec", |ms| json!(ms * 1000)),
    ("@timestamp", |ms| date(10, ms, "")),
    ("timestamp", |ms| json!(EPOCH_MS + ms)),
    ("ts", |ms| json!((EPOCH_MS + ms) * 1000)),
    ("time_us", |ms| json!(ms * 1000)),
];

/// The same records as JSONL, as a JSON array and as EDN.
fn texts(records: &[Value]) -> [String; 3] {
    let lines: String = records.iter().map(|it| it.to_string() + "\n").collect();
    let edn = lines.replace("\":", "\" ").replace("null", "nil");
    [lines, json!(records).to_string(), format!("; EDN\n{edn}")]
}

fn record(op: &Op, (field, write): Notation, ms: u64) -> Value {
    json!({"process": op.process, "type": op.type_, "f": op.f, "value": op.value, field: write(ms)})
}

#[test]
fn a_file_that_groups_its_ops_has_the_verdict_of_its_times() {
    let mut rng = StdRng::seed_from_u64(seed());
    let mut invalid = 0;
    for round in 0..rounds(100) as usize {
        let history = generate(&Recipe {
            operations: 20,
            clients: 3,
            anomaly: rng.random_bool(0.5).then_some(Anomaly::StaleRead),
            seed: rng.random(),
            ..Recipe::default()
        });
        let expected = check(&history, &Options::default()).verdict;
        invalid += u64::from(expected == Verdict::Invalid);
        let mut ops: Vec<Op> = history.ops().collect();
        if rng.random() {
            ops.sort_by_key(|op| op.process);
        } else {
            let calls = history.calls().unwrap();
            let rows = calls.iter().flat_map(|it| [it.invoke, it.complete]);
            ops = rows.map(|row| history.op(row as usize)).collect();
        }
        let notation = NOTATIONS[round % NOTATIONS.len()];
        let records = ops.iter().map(|op| record(op, notation, op.index * 125));
        for text in texts(&records.collect::<Vec<_>>()) {
            let read = read_text(&text);
            let times = read.ops().map(|op| op.time);
            assert!(
                times.eq((0..ops.len() as u64).map(|it| it * 125_000_000)),
                "{text}"
            );
            assert_eq!(read.ignored_fields().count(), 0, "{text}");
            assert_eq!(
                check(&read, &Options::default()).verdict,
                expected,
                "{text}"
            );
        }
    }
    assert!(invalid > 10);
}

/// One client writes 1 and 2, and another reads 1. Its read has these times.
fn stale_read(notation: Notation, read: [u64; 2]) -> Vec<Value> {
    let calls = [
        (0, "write", 1, [10, 20]),
        (0, "write", 2, [50, 60]),
        (1, "read", 1, read),
    ];
    let ops = calls
        .into_iter()
        .flat_map(|(process, f, value, [start, end])| {
            let argument = (f == "write").then_some(value);
            [
                record(
                    &Op::new(process, Type::Invoke, f, argument),
                    notation,
                    start,
                ),
                record(&Op::new(process, Type::Ok, f, value), notation, end),
            ]
        });
    ops.collect()
}

#[test]
fn a_tie_between_clients_does_not_depend_on_who_is_listed_first() {
    let of_day: Notation = ("ts", |ms| json!(format!("10:00:00.{ms:03}")));
    for (read, verdict) in [([60, 70], Verdict::Valid), ([61, 70], Verdict::Invalid)] {
        let mut records = stale_read(of_day, read);
        for _ in 0..2 {
            for text in texts(&records) {
                assert_eq!(check_text(&text).verdict, verdict, "{text}");
            }
            records.rotate_right(2);
        }
    }
}

#[test]
fn an_order_that_stays_ambiguous_gives_no_verdict() {
    let plain: Notation = ("time", |ms| json!(ms));
    let mut partly_timed = stale_read(plain, [30, 40]);
    partly_timed[5]["time"] = Value::Null;
    let mut set_back = stale_read(plain, [30, 40]);
    set_back[1]["time"] = json!(5);
    let words: Notation = ("time", |ms| json!(format!("tick {ms}")));
    let mixed: Notation = (
        "ts",
        |ms| if ms < 50 { json!(ms) } else { date(1, ms, "Z") },
    );
    for (records, why) in [
        (partly_timed, "is missing from op 5"),
        (set_back, "time runs backwards within one"),
        (stale_read(words, [30, 40]), "neither a number nor a date"),
        (
            stale_read(("ts", |ms| json!(ms / 1000)), [30, 40]),
            "is the same in all ops",
        ),
        (stale_read(mixed, [30, 40]), "mixes numbers and dates"),
        (
            stale_read(("wall", plain.1), [30, 40]),
            "\"wall\" looks like a clock",
        ),
    ] {
        for text in texts(&records) {
            assert_misread(&check_text(&text), &[why]);
        }
    }
    // These fields cannot change the order.
    let mut overlapping = stale_read(words, [70, 80]);
    overlapping.swap(3, 4);
    for (records, verdict) in [
        (stale_read(("wall", plain.1), [70, 80]), Verdict::Invalid),
        (overlapping, Verdict::Valid),
    ] {
        assert_eq!(check_text(&texts(&records)[0]).verdict, verdict);
    }
}

#[test]
fn times_in_other_fields_are_not_dropped() {
    /// The fields of an invocation and of a completion, given the times of both.
    type Fields = fn(u64, u64) -> [Value; 2];
    let forms: [(Fields, &str); 6] = [
        (
            |a, b| [json!({"start": a}), json!({"end": b})],
            "\"start\" and \"end\"",
        ),
        (
            |a, b| [json!({}), json!({"invokedAt": a, "completedAt": b})],
            "\"invokedAt\"",
        ),
        (
            |a, b| [(); 2].map(|()| json!({"call_ns": a, "return_ns": b})),
            "\"call_ns\"",
        ),
        (|_, b| [json!({}), json!({"at": date(1, b, "Z")})], "\"at\""),
        (
            |a, b| [a, b].map(|it| json!({"meta": {"time": it}})),
            "\"meta.time\"",
        ),
        (
            |a, b| [a, b].map(|it| json!({"wall-clock": format!("9:{it}")})),
            "neither a number",
        ),
    ];
    let with = |fields: Fields, read| {
        let mut records = stale_read(("time", |ms| json!(ms)), read);
        for call in records.chunks_mut(2) {
            let [start, end] = [0, 1].map(|it| call[it]["time"].take().as_u64().unwrap());
            for (record, fields) in call.iter_mut().zip(fields(start, end)) {
                let record = record.as_object_mut().unwrap();
                record.extend(fields.as_object().unwrap().clone());
                record.extend((0..20).map(|it| (format!("a{it}"), json!(1))));
            }
        }
        texts(&records)
    };
    for (fields, why) in forms {
        for text in with(fields, [30, 40]) {
            assert_misread(&check_text(&text), &[why]);
        }
    }
    // The read starts and ends later than the second write, but they overlap.
    assert_misread(&check_text(&with(forms[0].0, [55, 70])[0]), &[forms[0].1]);
    let no_times: Fields = |a, _| {
        [
            json!({"lease_time": 5, "attempt": 99 - a}),
            json!({"complete": true}),
        ]
    };
    let agreeing = forms[..5].iter().map(|it| it.0).chain([no_times]);
    for text in agreeing.flat_map(|fields| with(fields, [70, 80])) {
        assert_eq!(check_text(&text).verdict, Verdict::Invalid, "{text}");
    }
}

#[test]
fn the_times_of_log_lines_are_not_dropped() {
    for prefix in [
        "2024-02-29 10:30:#,000{GMT}\tINFO",
        "[2024-02-29T10:30:#Z]",
        "1700000000.#",
    ] {
        let log = |read: [u32; 2]| {
            let lines = [
                (10, "0 :invoke :write 1"),
                (11, "0 :ok :write 1"),
                (30, "0 :invoke :write 2"),
                (31, "0 :ok :write 2"),
                (read[0], "1 :invoke :read nil"),
                (read[1], "1 :ok :read 1"),
            ];
            let line =
                |(time, op): (u32, _)| format!("{} {op}\n", prefix.replace('#', &time.to_string()));
            check_text(&lines.map(line).concat())
        };
        assert_misread(&log([20, 21]), &["sort the lines"]);
        assert_eq!(log([40, 41]).verdict, Verdict::Invalid, "{prefix}");
    }
}

#[test]
fn a_violation_does_not_rest_on_the_order_of_equal_times() {
    // The second write ends, and the second read begins, at 60.
    let notation: Notation = ("time_ms", |ms| json!(ms));
    let mut records = stale_read(notation, [30, 60]);
    records.extend(stale_read(notation, [60, 70]).split_off(4));
    assert_eq!(check_text(&texts(&records)[0]).verdict, Verdict::Valid);
    // The writer also goes on at 60, so that no order of the ops lets all overlap.
    let mut both = records.clone();
    let read = [(Type::Invoke, None, 60), (Type::Ok, Some(2), 70)];
    both.splice(
        4..4,
        read.map(|(type_, value, ms)| record(&Op::new(0, type_, "read", value), notation, ms)),
    );
    assert_misread(&check_text(&texts(&both)[0]), &["they have the same time"]);
    records[6]["time_ms"] = json!(61);
    assert_eq!(check_text(&texts(&records)[0]).verdict, Verdict::Invalid);
}

#[test]
fn processes_may_have_names() {
    let mut records = stale_read(("time", |ms| json!(ms)), [70, 80]);
    for record in &mut records {
        record["process"] = json!(format!("worker-{}", record["process"]));
    }
    records.push(json!({"process": "monitor", "type": "info", "f": "restart", "time": 90}));
    for text in texts(&records) {
        let report = check_text(&text);
        assert_eq!(report.verdict, Verdict::Invalid, "{text}");
        assert!(report.notes.concat().contains("1 is \"worker-1\""));
    }
    records[3]["type"] = json!("info");
    for text in texts(&records) {
        assert_eq!(check_text(&text).verdict, Verdict::Valid, "{text}");
    }
    records[0]["process"] = json!(0);
    for text in texts(&records) {
        assert_refused(&text, "all have names, or all have numbers");
    }
}

#[test]
fn all_parts_of_a_large_file_have_one_clock() {
    let op = Op::new(0, Type::Info, "write", "a".repeat(4000));
    let line = |ms: u64| record(&op, NOTATIONS[0], ms * 500).to_string() + "\n";
    let text: String = (0..200).map(line).collect();
    let mut parts: Vec<History> = Vec::new();
    let mut add = |part| {
        parts.push(part);
        Ok(())
    };
    read_parts(&mut text.as_bytes(), ReadOptions::default(), 1, &mut add).unwrap();
    let times = parts.iter().flat_map(History::ops).map(|op| op.time);
    assert!(parts.len() > 2 && times.eq((0..200).map(|it| (EPOCH_MS + it * 500) * 1_000_000)));
}
