//! The readers, fuzzed: recordings in every format, damaged in every way, compressed or not.
//!
//! Whatever the bytes, nothing panics, no line is skipped silently, the fast reader of JSONL reads
//! what `serde_json` reads, and every history survives a round trip through either format.
//! `ORDEAL_ROUNDS` sets the number of recordings, `ORDEAL_SEED` repeats a run.

use std::io::Write;

use ordeal_checker::history::{
    Format, History, Op, Process, ReadOptions, Type, jsonl, read, write,
};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::{ops, read_as};

/// Strings that are hard to parse.
const ODD: [&str; 18] = [
    "",
    " ",
    "nil",
    ":a",
    "a b",
    "\"",
    "\\",
    "\u{8}\u{c}\u{0}",
    "é",
    "😀",
    "\\u00e9",
    "#_",
    "[1 2]",
    "nemesis",
    "1",
    "-",
    "\n",
    "invoke",
];

fn word(rng: &mut StdRng) -> String {
    let odd = ODD.choose(rng).expect("there are some");
    let plain = ["read", "write", "cas", "txn", "add-2", "x"]
        .choose(rng)
        .expect("there are some");
    (*if rng.random_bool(0.2) { odd } else { plain }).to_owned()
}

fn number(rng: &mut StdRng) -> u64 {
    let edges = [
        0,
        1,
        1 << 30,
        (1 << 31) - 1,
        1 << 53,
        i64::MAX as u64,
        u64::MAX - 1,
        u64::MAX,
    ];
    if rng.random_bool(0.2) {
        return *edges.choose(rng).expect("there are some");
    }
    rng.random_range(0..20)
}

fn value(rng: &mut StdRng, depth: u32) -> Value {
    match rng.random_range(0..if depth > 3 { 8 } else { 12 }) {
        0 => Value::Null,
        1 => json!(rng.random_bool(0.5)),
        2..5 => json!(number(rng)),
        5 => json!(number(rng).cast_signed().wrapping_neg()),
        6 => json!(f64::from(rng.random_range(-1000..1000)) / 8.0),
        7 => json!(word(rng)),
        8 => (0..rng.random_range(0..3))
            .map(|_| (word(rng), value(rng, depth + 1)))
            .collect(),
        9 if rng.random_bool(0.05) => {
            (0..rng.random_range(20..120)).fold(json!(1), |inner, _| json!([inner]))
        }
        _ => (0..rng.random_range(0..4))
            .map(|_| value(rng, depth + 1))
            .collect(),
    }
}

fn op(rng: &mut StdRng, row: u64) -> Op {
    let odd = rng.random_bool(0.3);
    let rare = |rng: &mut StdRng| odd && rng.random_bool(0.4);
    let type_ = [Type::Invoke, Type::Ok, Type::Fail, Type::Info];
    let f = if odd { word(rng) } else { "read".into() };
    let mut op = Op::new(
        rng.random_range(0..4),
        *type_.choose(rng).expect("there are some"),
        &f,
        value(rng, 0),
    );
    if rare(rng) {
        op.process = Process::Nemesis;
    }
    (op.index, op.time) = if rare(rng) {
        (number(rng), number(rng))
    } else {
        (row, row * 1000)
    };
    op.key = if rare(rng) {
        value(rng, 2)
    } else {
        Value::Null
    };
    op.error = rare(rng).then(|| word(rng));
    op.node = rare(rng).then(|| word(rng));
    op.revision = rare(rng).then(|| number(rng));
    op
}

fn recorded(rng: &mut StdRng) -> Vec<u8> {
    let ops: Vec<Op> = (0..rng.random_range(0..8))
        .map(|row| op(rng, row))
        .collect();
    let mut bytes = Vec::new();
    match rng.random_range(0..5) {
        0 | 1 => write(&ops.into_iter().collect(), &mut bytes, Format::Jsonl).unwrap(),
        2 | 3 => write(&ops.into_iter().collect(), &mut bytes, Format::Edn).unwrap(),
        _ => {
            for op in ops {
                let type_ = op.type_.name();
                writeln!(bytes, "{}\t:{type_}\t:{}\t{}", op.process, op.f, op.value).unwrap();
            }
        }
    }
    bytes
}

/// Tokens that open or close a form.
const TOKENS: [&[u8]; 22] = [
    b"[",
    b"{",
    b"(",
    b"\"",
    b"#",
    b"#_",
    b"#{",
    b"#_[",
    b"\\",
    b"\\ud800",
    b"9",
    b"-",
    b"1e",
    b"]",
    b"}",
    b"\xff",
    b"\n",
    b" ",
    b",",
    b"\"type\":\"ok\",",
    b":type :ok ",
    b"\0",
];

fn damage(rng: &mut StdRng, bytes: &mut Vec<u8>) {
    if bytes.is_empty() {
        bytes.push(rng.random());
    }
    let at = rng.random_range(0..bytes.len());
    let end = bytes.len().min(at + rng.random_range(0..20));
    match rng.random_range(0..11) {
        0 => bytes[at] ^= 1 << rng.random_range(0..8),
        1 => bytes[at] = rng.random(),
        2 => bytes.truncate(at),
        3 => drop(bytes.drain(at..end)),
        4 => drop(bytes.splice(at..at, bytes[at..end].to_vec())),
        5 | 6 => {
            let token = TOKENS.choose(rng).expect("there are some");
            let many = if rng.random_bool(0.02) { 20_000 } else { 3 };
            bytes.splice(at..at, token.repeat(rng.random_range(1..=many)));
        }
        7 => bytes.extend((0..rng.random_range(0..30)).map(|_| rng.random::<u8>())),
        _ => damage_lines(rng, bytes),
    }
}

/// Removes a line, duplicates it, or swaps it with another.
fn damage_lines(rng: &mut StdRng, bytes: &mut Vec<u8>) {
    let mut lines: Vec<Vec<u8>> = bytes
        .split_inclusive(|&it| it == b'\n')
        .map(<[u8]>::to_vec)
        .collect();
    let (at, other) = (
        rng.random_range(0..lines.len()),
        rng.random_range(0..lines.len()),
    );
    match rng.random_range(0..3) {
        0 => drop(lines.remove(at)),
        1 => lines.insert(other, lines[at].clone()),
        _ => lines.swap(at, other),
    }
    *bytes = lines.concat();
}

fn pack(rng: &mut StdRng, bytes: &[u8]) -> Vec<u8> {
    if rng.random_bool(0.5) {
        return zstd::encode_all(bytes, 0).unwrap();
    }
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(bytes).unwrap();
    gzip.finish().unwrap()
}

/// Asserts that writing a history and reading it back preserves it.
fn assert_round_trip(history: &History) {
    let mut bytes = Vec::new();
    write(history, &mut bytes, Format::Jsonl).unwrap();
    let again = jsonl::read(bytes.as_slice()).expect("we wrote it");
    // Times that count from 0 look like none, so such a copy keeps its order by getting new indexes.
    if history.notes().concat().contains("sorted them by time")
        && history.rows().zip(0..).all(|(op, row)| op.time == row)
    {
        let renumbered = history.ops().zip(0..).map(|(op, index)| Op { index, ..op });
        assert_eq!(ops(&again), renumbered.collect::<Vec<_>>());
        return assert_round_trip(&again);
    }
    assert_eq!(ops(&again), ops(history));

    // Reading adds the invocations to a history that has none, and EDN then leaves them out.
    if !history.rows().any(|row| row.type_ == Type::Invoke)
        || history
            .notes()
            .concat()
            .contains("only the order within each process")
    {
        return;
    }
    bytes.clear();
    write(history, &mut bytes, Format::Blocks).unwrap();
    assert_eq!(
        ops(&read_as(Format::Blocks, &bytes, false).unwrap()),
        ops(history)
    );
    bytes.clear();
    write(history, &mut bytes, Format::Edn).unwrap();
    let tupled = |mut op: Op| {
        if !op.key.is_null() {
            op.value = json!([op.key.take(), op.value.take()]);
        }
        op
    };
    let expected: Vec<Op> = history.ops().map(tupled).collect();
    match read_as(Format::Edn, &bytes, false) {
        Ok(again) => assert_eq!(ops(&again), expected),
        // A key makes its value nest deeper, and an object's keys may be many.
        Err(error) => assert!(error.to_string().contains("nested"), "{error}"),
    }
}

#[derive(serde::Deserialize)]
struct Header {
    ordeal: String,
    version: u64,
    process: Option<serde::de::IgnoredAny>,
}

fn is_header(line: &[u8]) -> bool {
    serde_json::from_slice::<Header>(line.trim_ascii())
        .is_ok_and(|it| it.ordeal == "history" && it.version == 1 && it.process.is_none())
}

/// True if the line of a client has a field that is neither one of an `Op` nor was ignored.
fn uses_other_field(line: &[u8], read: &History) -> bool {
    let fields: serde_json::Map<_, _> =
        serde_json::from_slice(line.trim_ascii()).unwrap_or_default();
    let own = "index time process type f key value error node revision".split(' ');
    let known: Vec<&str> = own.chain(read.ignored_fields()).collect();
    fields.get("process").is_some_and(|it| it != "nemesis")
        && fields.keys().any(|it| !known.contains(&it.as_str()))
}

/// Each line by itself.
fn lines_are_read_as_serde_reads_them(bytes: &[u8]) {
    for line in bytes.split(|&byte| byte == b'\n') {
        let mut whole = line.to_vec();
        whole.push(b'\n');
        // Reading an `Op` skips unknown fields without checking that they are valid JSON.
        let expected = serde_json::from_slice::<serde_json::Value>(line.trim_ascii())
            .and_then(|_| serde_json::from_slice::<Op>(line.trim_ascii()));
        match (jsonl::read(whole.as_slice()), expected) {
            // Another name of a field, such as `val`, has a meaning that an `Op` does not know.
            (Ok(read), Ok(_)) if uses_other_field(line, &read) => assert_eq!(read.len(), 1),
            (Ok(read), Ok(op)) => assert_eq!(ops(&read), [op]),
            (Ok(read), Err(_)) if line.trim_ascii().is_empty() || is_header(line) => {
                assert!(read.is_empty());
            }
            // Fields may have more notations than those of an `Op`, the same as in an array.
            (Ok(read), Err(_)) => {
                let array = crate::read_as(Format::Json, &[b"[", line, b"]"].concat(), false);
                let line = line.escape_ascii();
                assert_eq!(ops(&read).last(), ops(&array.unwrap()).last(), "{line}");
            }
            (Err(error), Ok(_)) => assert!(error.to_string().contains("64 bits"), "{error}"),
            (Err(_), Err(_)) => {}
        }
    }
}

/// Tests one damaged recording. Returns the number of ops read.
fn fuzz(rng: &mut StdRng) -> usize {
    let mut bytes = if rng.random_bool(0.05) {
        (0..rng.random_range(0..200))
            .map(|_| rng.random())
            .collect()
    } else {
        recorded(rng)
    };
    for _ in 0..rng.random_range(0..4) {
        damage(rng, &mut bytes);
    }
    if rng.random_bool(0.3) {
        let mut packed = pack(rng, &bytes);
        for _ in 0..rng.random_range(0..3) {
            damage(rng, &mut packed);
        }
        let _ = read(packed.as_slice(), ReadOptions::default());
    }
    if let Ok(history) = read_as(Format::Text, &bytes, true) {
        assert_round_trip(&history);
    }
    if let Ok(history) = read_as(Format::Edn, &bytes, true) {
        assert_round_trip(&history);
    }
    lines_are_read_as_serde_reads_them(&bytes);
    let Ok(history) = jsonl::read(bytes.as_slice()) else {
        return 0;
    };
    let full = |line: &&[u8]| !line.trim_ascii().is_empty();
    let lines = bytes.split(|&byte| byte == b'\n').filter(full).count();
    let first = bytes
        .split(|&byte| byte == b'\n')
        .next()
        .unwrap_or_default();
    let header = usize::from(is_header(first));
    let torn = history
        .notes()
        .iter()
        .filter(|note| note.contains("is truncated"))
        .count();
    let read = history.len() + header + torn;
    assert_eq!(
        read,
        lines,
        "a line was swallowed: {}",
        bytes.escape_ascii()
    );
    assert_round_trip(&history);
    ordeal_checker::check(&history, &ordeal_checker::Options::default());
    history.len()
}

#[test]
fn damaged_recordings_are_read_exactly_or_refused() {
    let (seed, rounds) = (crate::random::seed(), crate::random::rounds(20_000));
    let mut read = 0;
    for round in 0..rounds {
        let mut rng = StdRng::seed_from_u64(seed.wrapping_add(round));
        read += fuzz(&mut rng);
        if round % 100_000 == 99_999 {
            println!("{} rounds", round + 1);
        }
    }
    println!("{rounds} recordings, {read} ops read from JSONL");
    assert!(read as u64 > rounds / 2, "hardly anything is read");
}

#[test]
fn unusual_values_are_preserved() {
    let deep = "[".repeat(126) + &"]".repeat(126);
    let values = [
        r#""\b\f\u00e9\ud83d\ude00\/""#,
        "18446744073709551615",
        "9223372036854775808N",
        "-9223372036854775808",
        "[nil true -1.5e300 a/b #{1} #_ #_ 1 2 3]",
        &deep,
    ];
    let forms =
        values.map(|value| format!("{{:process 0, :type :invoke, :f \"a b\", :value {value}}}"));
    let history = read_as(Format::Edn, forms.concat().as_bytes(), false).expect("it can be kept");
    let read: Vec<Value> = history.ops().map(|op| op.value).collect();
    assert_eq!(read[0], json!("\u{8}\u{c}é😀/"));
    assert_eq!(
        read[1..4],
        [json!(u64::MAX), json!(1_u64 << 63), json!(i64::MIN)]
    );
    assert_eq!(read[4], json!([null, true, -1.5e300, "a/b", [1], 3]));
    assert_round_trip(&history);
}
