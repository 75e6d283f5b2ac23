//! A proof says nothing false: a second reader compares each operation that it cites with the line of the file.

use std::fmt::Write as _;

use ordeal_checker::findings::Kind;
use ordeal_checker::history::{Op, Type};
use ordeal_checker::{Model, Options, Report, Verdict, check, models};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use crate::random::{rounds, seed};
use crate::read_text;

const HEADER: &str = "client,op,old,value,start_ms,end_ms,status\n";

/// Three clients whose reads return recent values at random. Some read 0 for no value, and many times are equal.
fn random_log(rng: &mut StdRng) -> String {
    let (mut log, mut free) = (HEADER.to_owned(), [0; 3]);
    let (mut written, has_cas, nothing) = (
        0_u64,
        rng.random_bool(0.5),
        *["", "", "0"].choose(rng).unwrap(),
    );
    for number in 0..rng.random_range(3..12) {
        let client = rng.random_range(0..free.len());
        // The times of a proof count from the first start.
        let start = if number == 0 {
            0
        } else {
            free[client].max(10 * number) + 10 * rng.random_range(0..2)
        };
        free[client] = start + 10 * [1, 1, 1, 2, 8].choose(rng).unwrap();
        let recent = written.saturating_sub(*[0, 0, 1, 2, 9].choose(rng).unwrap());
        let recent = if recent == 0 {
            nothing.to_owned()
        } else {
            recent.to_string()
        };
        let status = *["ok", "ok", "ok", "timeout", "fail"].choose(rng).unwrap();
        let (op, status) = match rng.random_range(0..5) {
            0..3 if number > 0 => (format!("read,,{recent}"), "ok"),
            3 if has_cas && written > 0 => (
                format!("cas,{},{}", rng.random_range(1..=written), written + 1),
                status,
            ),
            _ => (format!("write,,{}", written + 1), status),
        };
        written += u64::from(!op.starts_with("read"));
        writeln!(log, "{client},{op},{start},{},{status}", free[client]).unwrap();
    }
    log
}

/// A line of a log, which the checker's reader has not seen.
struct Line<'a> {
    client: &'a str,
    f: &'a str,
    argument: String,
    answer: String,
    times_ms: [u64; 2],
    outcome: Type,
}

impl<'a> Line<'a> {
    fn of_op(log: &'a str, report: &Report, index: u64) -> Self {
        let details = serde_json::json!(report.details);
        let places = details["lines"].as_array().unwrap();
        let place = places
            .iter()
            .find(|it| it["op"] == index)
            .expect("each cited op has a line");
        let line = log
            .lines()
            .nth(place["line"].as_u64().unwrap() as usize - 1)
            .unwrap();
        let [client, f, old, value, start, end, status] = line.split(',').collect::<Vec<_>>()[..]
        else {
            panic!("{line}")
        };
        let value = if value.is_empty() { "null" } else { value }.to_owned();
        let (argument, answer) = match f {
            "read" => ("null".to_owned(), value),
            "cas" => (format!("[{old},{value}]"), format!("[{old},{value}]")),
            _ => (value.clone(), value),
        };
        let outcome = match status {
            "ok" => Type::Ok,
            "fail" => Type::Fail,
            _ => Type::Info,
        };
        Line {
            client,
            f,
            argument,
            answer,
            times_ms: [start, end].map(|it| it.parse().unwrap()),
            outcome,
        }
    }

    fn text(&self) -> String {
        match self.f {
            "read" => format!("read → {}", self.answer),
            f => format!("{f} {}", self.argument),
        }
    }

    fn assert_has(&self, op: &Op) {
        assert_eq!((&*op.process.to_string(), &*op.f), (self.client, self.f));
        if op.type_ == Type::Invoke {
            assert_eq!(
                (op.value.to_string(), op.time),
                (self.argument.clone(), self.times_ms[0] * 1_000_000)
            );
        } else {
            assert_eq!(
                (op.type_, op.time),
                (self.outcome, self.times_ms[1] * 1_000_000)
            );
            assert_eq!(op.value.to_string(), self.answer);
        }
    }
}

/// The number at the start of a text.
fn number(text: &str) -> u64 {
    text.split(|it: char| !it.is_ascii_digit())
        .next()
        .unwrap()
        .parse()
        .unwrap()
}

fn assert_true(log: &str, report: &Report) {
    let line_of = |index| Line::of_op(log, report, index);
    for op in &report.counterexample {
        line_of(op.index).assert_has(op);
    }
    let invocations = report
        .counterexample
        .iter()
        .filter(|op| op.type_ == Type::Invoke);
    assert_eq!(
        2 * invocations.count(),
        report.counterexample.len(),
        "each operation has ended"
    );
    for text in report
        .explanation
        .iter()
        .filter(|it| it.starts_with("process ") && !it.contains(" times, "))
    {
        let line = line_of(number(text.split_once(" op ").unwrap().1));
        assert!(
            text.starts_with(&format!("process {}: {}", line.client, line.text())),
            "{text}"
        );
        let [start, end] = line.times_ms.map(|it| it as f64 / 1e3);
        assert!(
            text.contains(&format!("({start:.3} s to {end:.3} s)")),
            "{text}"
        );
        assert_eq!(
            text.contains("(failed)"),
            line.outcome == Type::Fail,
            "{text}"
        );
        assert_eq!(
            text.contains("outcome unknown"),
            line.outcome == Type::Info,
            "{text}"
        );
    }
    let reason = report
        .reason
        .as_ref()
        .unwrap()
        .replace(" (taken as no value)", "")
        .replace(" (failed)", "");
    for (at, _) in reason.match_indices(" (process ") {
        let line = line_of(number(reason[at..].split_once(", op ").unwrap().1));
        assert!(
            reason[at..].starts_with(&format!(" (process {},", line.client)),
            "{reason}"
        );
        assert!(
            reason[..at].ends_with(&line.text())
                || reason[..at].ends_with(&format!("see {}", line.f)),
            "{reason}"
        );
        assert_ne!(line.outcome, Type::Info, "{reason}");
    }
}

fn report(log: &str, model: &Model) -> Report {
    check(&read_text(log), &Options::new(model.clone()))
}

/// Prints the case of a failed assertion.
struct Case<'a>(&'a str, &'a Report);

impl Drop for Case<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}{:#?}\n{:#?}", self.0, self.1.reason, self.1.explanation);
        }
    }
}

#[test]
fn a_proof_cites_each_operation_as_the_file_has_it() {
    let (mut rng, rounds) = (StdRng::seed_from_u64(seed()), rounds(500));
    let mut proofs = 0;
    crate::on_one_thread(|| {
        for _ in 0..rounds {
            let log = random_log(&mut rng);
            for model in [models::register::MODEL, models::kv::MODEL] {
                let report = report(&log, &model);
                if report.verdict == Verdict::Invalid {
                    let _case = Case(&log, &report);
                    assert_true(&log, &report);
                    proofs += 1;
                }
            }
        }
    });
    assert!(proofs >= rounds / 2, "{proofs}");
}

#[test]
fn a_key_that_is_gone_for_good_is_a_lost_write_in_each_model() {
    let log = format!(
        "{HEADER}1,write,,1,0,10,ok\n2,read,,1,20,30,ok\n2,read,,,40,50,ok\n3,read,,,60,70,ok\n"
    );
    for model in [models::register::MODEL, models::kv::MODEL] {
        assert_eq!(
            report(&log, &model).findings()[0].name,
            "lost write",
            "{model}"
        );
    }
}

#[test]
fn a_read_of_a_failed_write_or_of_none_has_one_name_in_all_models() {
    let txn = |f: &str, value: &str| format!(r#""txn","value":[["{f}","x",{value}]]"#);
    let plain = |f: &str, value: &str| format!(r#""{f}","value":{value}"#);
    let registers = "register kv eventual-register";
    let collections = "set set-full set-acknowledged eventual-set";
    for (names, write, read) in [
        (registers, plain("write", "V"), plain("read", "V")),
        (collections, plain("add", "V"), plain("read", "[1,V]")),
        ("append-log", plain("append", "V"), plain("read", "[1,V]")),
        (
            "queue total-queue",
            plain("enqueue", "V"),
            plain("dequeue", "V"),
        ),
        ("stack", plain("push", "V"), plain("pop", "V")),
        ("multi-register rw-register", txn("w", "V"), txn("r", "V")),
        ("list-append", txn("append", "V"), txn("r", "[1,V]")),
    ] {
        let question = read.replace("[1,V]", "V").replace('V', "null");
        for (answer, kind) in [("2", Kind::AbortedRead), ("3", Kind::GarbageRead)] {
            let mut log = String::new();
            for (type_, op, value) in [
                ("invoke", &write, "1"),
                ("ok", &write, "1"),
                ("invoke", &write, "2"),
                ("fail", &write, "2"),
                ("invoke", &question, ""),
                ("ok", &read, answer),
            ] {
                let op = op.replace('V', value);
                writeln!(log, r#"{{"process":0,"type":"{type_}","f":{op}}}"#).unwrap();
            }
            for model in names.split(' ').map(|it| it.parse::<Model>().unwrap()) {
                let mut regular = Options::new(model.clone());
                let level = "regular".parse().unwrap();
                if model.takes_level(level) {
                    regular.set_level(level);
                }
                for options in [Options::new(model.clone()), regular] {
                    let findings = check(&read_text(&log), &options).findings();
                    assert_eq!(findings[0].kind, kind, "{model}: {findings:#?}");
                }
            }
        }
    }
}

#[test]
fn an_acknowledged_write_is_named_before_one_that_timed_out() {
    let log = format!(
        "{HEADER}1,write,,1,0,10,timeout\n2,read,,1,20,30,ok\n3,write,,2,40,50,ok\n2,read,,2,60,70,ok\n2,read,,,80,90,ok\n"
    );
    let reason = report(&log, &models::register::MODEL).reason.unwrap();
    assert!(reason.contains("before write 2"), "{reason}");
}

#[test]
fn a_failed_cas_has_only_taken_effect_if_it_can_have_found_its_value() {
    for (first, name, initial) in [
        ("", "garbage read", Some(4)),
        ("1,write,,1,0,10,ok\n", "aborted read", None),
    ] {
        let log = format!("{HEADER}{first}1,cas,1,4,20,30,fail\n2,read,,4,40,50,ok\n");
        let report = report(&log, &models::register::MODEL);
        assert_eq!(report.findings()[0].name, name);
        assert_eq!(
            report
                .details
                .suggested_initial
                .and_then(|it| it.value.as_u64()),
            initial
        );
    }
}

#[test]
fn a_write_is_only_lost_if_the_nodes_had_time_to_show_it() {
    for (end_ms, name) in [(60, "stale read"), (2_000, "lost write")] {
        let log = format!(
            "client,node,op,value,start_ms,end_ms\n1,n1,write,1,0,10\n1,n1,write,2,20,30\n2,n2,read,1,40,50\n3,n3,read,1,{end_ms},{}\n",
            end_ms + 10
        );
        assert_eq!(
            report(&log, &models::register::MODEL).findings()[0].name,
            name
        );
    }
}

#[test]
fn the_proof_is_that_of_the_key_with_the_earliest_violation() {
    let log = "client,op,key,value,start_ms,end_ms\n1,write,a,1,0,10\n1,write,b,1,20,30\n1,read,b,,40,50\n1,read,a,,60,70\n";
    assert_eq!(
        report(log, &models::register::MODEL).details.key,
        Some("b".into())
    );
}
