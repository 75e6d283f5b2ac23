//! The formats of sessions without times: random recordings are read exactly, and damaged ones are
//! read or refused within a limit.

use std::fmt::Write;

use ordeal_checker::history::{History, ReadError, ReadOptions, Type, read, read_file};
use ordeal_checker::{Verdict, check};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::examples::options;
use crate::random::{rounds, seed};
use crate::read_text;

/// True for a write, the key, and the value.
type Step = (bool, u64, u64);
/// The steps of each transaction of each session. Only reads have the value 0.
type Sessions = Vec<Vec<Vec<Step>>>;

fn sessions(rng: &mut StdRng) -> Sessions {
    let number = |rng: &mut StdRng| rng.random::<u64>() >> [0, 40, 62][rng.random_range(0..3)];
    let step = |rng: &mut StdRng| {
        let is_write = rng.random_bool(0.5);
        (is_write, number(rng), number(rng).max(is_write.into()))
    };
    let txn = |rng: &mut StdRng| (0..rng.random_range(1..4)).map(|_| step(rng)).collect();
    let session = |rng: &mut StdRng| (0..rng.random_range(1..4)).map(|_| txn(rng)).collect();
    (0..rng.random_range(1..4)).map(|_| session(rng)).collect()
}

/// The process and the value of each transaction that committed.
fn committed(history: &History) -> Vec<Value> {
    let ops = history.ops().filter(|op| op.type_ == Type::Ok);
    ops.map(|op| json!([op.process, op.value])).collect()
}

fn expected(sessions: &Sessions, value_of: fn(u64) -> Value) -> Vec<Value> {
    let step = |&(is_write, key, value): &Step| {
        let value = (value != 0).then(|| value_of(value));
        json!([if is_write { "w" } else { "r" }, key, value])
    };
    let mut all = Vec::new();
    for (process, txns) in sessions.iter().enumerate() {
        let values = txns
            .iter()
            .map(|txn| txn.iter().map(step).collect::<Value>());
        all.extend(values.map(|value| json!([process, value])));
    }
    all
}

/// Also has a failed event in each transaction, and an aborted transaction in each session.
fn bincode(id: u64, sessions: &Sessions) -> Vec<u8> {
    let number = |number: usize| (number as u64).to_le_bytes();
    let mut bytes = [id, 3, 10, 3, 3].map(u64::to_le_bytes).concat();
    for text in ["database", "start", ""] {
        bytes.extend(number(text.len()).iter().chain(text.as_bytes()));
    }
    bytes.extend(number(sessions.len()));
    for txns in sessions {
        bytes.extend(number(txns.len() + 1));
        for (at, txn) in txns.iter().chain(&txns[..1]).enumerate() {
            bytes.extend(number(txn.len() + 1));
            for (at, &(is_write, key, value)) in txn[..1].iter().chain(txn).enumerate() {
                bytes.push(is_write.into());
                bytes.extend([key, value].map(u64::to_le_bytes).concat());
                bytes.push((at > 0).into());
            }
            bytes.push((at < txns.len()).into());
        }
    }
    bytes
}

fn cobra_log(txns: &[Vec<Step>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut record = |letter: u8, numbers: &[u64]| {
        bytes.push(letter);
        bytes.extend(numbers.iter().flat_map(|it| it.to_be_bytes()));
    };
    for (id, txn) in (0..).zip(txns) {
        record(b'S', &[id]);
        for &step in txn {
            match step {
                (true, key, value) => record(b'W', &[7, key, value]),
                (false, key, 0) => record(b'R', &[0xbebe_ebee, 0xbebe_ebee, key, 5]),
                (false, key, value) => record(b'R', &[1, 7, key, value]),
            }
        }
        record(b'C', &[id]);
    }
    bytes
}

fn read_cobra(logs: &[Vec<u8>]) -> Result<History, ReadError> {
    let folder = tempfile::tempdir().unwrap();
    for (number, log) in (9..).zip(logs) {
        std::fs::write(folder.path().join(format!("T{number}.log")), log).unwrap();
    }
    read_file(folder.path(), ReadOptions::default())
}

/// Some steps come after later transactions have begun, and some lines have spaces.
fn text(rng: &mut StdRng, sessions: &Sessions) -> String {
    let (mut text, mut late) = (String::new(), String::new());
    let (mut id, is_by_session) = (0, rng.random_bool(0.5));
    for (session, txns) in sessions.iter().enumerate() {
        id = if is_by_session { 0 } else { id };
        for txn in txns {
            id += 1;
            let in_time = rng.random_range(1..8);
            for (at, (is_write, key, value)) in txn.iter().enumerate() {
                let (f, space) = (
                    ["r", "w"][usize::from(*is_write)],
                    ["", "", " "][rng.random_range(0..3)],
                );
                let part = if at < in_time { &mut text } else { &mut late };
                writeln!(part, "{f}({key},{value},{space}{session},{id})").unwrap();
            }
        }
    }
    text + &late
}

fn damage(rng: &mut StdRng, bytes: &mut Vec<u8>) {
    let at = rng.random_range(0..bytes.len());
    match rng.random_range(0..4) {
        0 => bytes.truncate(at),
        1 => bytes[at] = rng.random(),
        // A huge count.
        2 => bytes[at..].iter_mut().take(3).for_each(|byte| *byte = 0xff),
        _ => drop(bytes.remove(at)),
    }
}

#[test]
fn recordings_are_read_exactly_and_damage_allocates_nothing() {
    const BYTES_MAX: usize = 1 << 16;
    let (seed, rounds) = (seed(), rounds(500));
    let mut refused = [0; 3];
    for round in 0..rounds {
        let rng = &mut StdRng::seed_from_u64(seed.wrapping_add(round));
        let sessions = sessions(rng);
        let (mut binary, mut text) = (
            bincode(round % 256, &sessions),
            text(rng, &sessions).into_bytes(),
        );
        let mut logs: Vec<Vec<u8>> = sessions.iter().map(|txns| cobra_log(txns)).collect();
        let from = |bytes: &[u8]| read(bytes, ReadOptions::default());
        assert_eq!(
            committed(&from(&binary).unwrap()),
            expected(&sessions, Value::from),
            "round {round}"
        );
        assert_eq!(
            committed(&from(&text).unwrap()),
            expected(&sessions, Value::from),
            "round {round}"
        );
        let versions = expected(&sessions, |value| format!("7/{value:x}").into());
        assert_eq!(
            committed(&read_cobra(&logs).unwrap()),
            versions,
            "round {round}"
        );

        let truncated = &binary[..rng.random_range(1..binary.len())];
        assert!(
            !from(truncated).is_ok_and(|it| !it.is_empty()),
            "round {round}"
        );
        for bytes in [&mut binary, &mut text, &mut logs[0]] {
            damage(rng, bytes);
        }
        for (result, refused) in [from(&binary), from(&text), read_cobra(&logs)]
            .iter()
            .zip(&mut refused)
        {
            *refused += u64::from(result.is_err());
            if let Ok(history) = result {
                assert!(
                    history.memory_bytes() < BYTES_MAX && history.ops().count() < 100,
                    "round {round}"
                );
            }
        }
    }
    assert!(refused.iter().all(|&it| it > rounds / 4), "{refused:?}");
}

#[test]
fn an_error_names_the_log_and_an_unfinished_transaction_has_no_outcome() {
    let log = cobra_log(&[vec![(true, 1, 1)]]);
    let error = read_cobra(&[log.clone(), log[..20].to_vec()])
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("byte 18 of T10.log") && error.contains("truncated"),
        "{error}"
    );
    let history = read_cobra(&[log[..log.len() - 9].to_vec()]).unwrap();
    assert_eq!(history.op(1).type_, Type::Info);
}

#[test]
fn a_read_of_0_may_precede_a_write_of_0() {
    for (text, level, verdict) in [
        (
            "w(2,1,0,0)\nr(1,0,0,0)\nw(1,1,0,1)\nw(1,0,0,2)\nr(1,0,0,3)\nr(2,1,0,3)\n",
            "strong-session-serializable",
            "valid",
        ),
        (
            "w(1,0,0,0)\nw(1,1,0,1)\nr(1,0,0,2)\nr(1,1,1,3)\n",
            "strong-session-serializable",
            "invalid",
        ),
        // A set-up transaction makes no read ambiguous, which matters for weak levels.
        (
            "r(1,0,0,0)\nw(1,1,0,0)\nr(1,0,1,1)\nw(1,2,1,1)\nr(1,2,1,2)\nw(1,0,2,3)\n",
            "causal",
            "valid",
        ),
    ] {
        let options = options(&format!("--model rw-register --level {level}"));
        let report = ordeal_checker::check(&read_text(text), &options);
        assert_eq!(report.verdict.name(), verdict, "{text}{:?}", report.reason);
        assert_eq!(
            json!(report.details)["levels"]["strict-serializable"] == "open",
            level != "causal" && verdict == "valid"
        );
    }
}

#[test]
fn the_other_files_of_a_folder_of_logs_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let report_with = |name: &str, bytes: &[u8]| {
        std::fs::write(folder.path().join(name), bytes).unwrap();
        let history = read_file(folder.path(), ReadOptions::default());
        let options = options("--model rw-register --level serializable");
        check(&history.unwrap(), &options)
    };
    report_with(
        "T0.log",
        &cobra_log(&[vec![(true, 1, 1)], vec![(false, 1, 1)]]),
    );
    let report = report_with("T0.debug", b"");
    assert_eq!(report.verdict, Verdict::Valid, "{report:#?}");
    assert!(report.notes.concat().contains("not T0.debug"));
    super::assert_misread(&report_with("T1.log.gz", b""), &["T1.log.gz"]);
}
