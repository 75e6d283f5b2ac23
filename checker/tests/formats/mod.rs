//! Every format that histories are recorded in: a valid sample and an invalid one, and special
//! cases.

mod clocks;
pub(crate) mod copies;
mod etcd;
mod fuzz;
mod mapped;
mod sessions;

use ordeal_checker::history::{Format, History, ReadOptions, jsonl, read, write};
use ordeal_checker::models::{register, rw_register};
use ordeal_checker::transactions::Level;
use ordeal_checker::{Options, Report, Verdict, check};
use serde_json::{Value, json};

use crate::{ops, read_as, read_text};

const NULL: Value = Value::Null;

/// Asserts that reading fails with an error that contains `expected`.
#[track_caller]
fn assert_refused(text: &str, expected: &str) {
    match read(text.as_bytes(), ReadOptions::default()) {
        Ok(history) => panic!("{text:.100} is read as {} ops", history.len()),
        Err(error) => assert!(error.to_string().contains(expected), "{text:.100}: {error}"),
    }
}

#[track_caller]
fn assert_noted(history: &History, text: &str) {
    assert!(history.notes()[0].contains(text), "{:?}", history.notes());
}

fn values(history: &History) -> Vec<Value> {
    history.ops().map(|op| op.value).collect()
}

#[test]
fn json_ops_may_be_in_an_array_or_span_lines() {
    let invoke = r#"{"process": 0, "type": "invoke", "f": "read"}"#;
    let ok = r#"{"process": 0, "type": "ok", "f": "read", "value": 3}"#;
    let indented = |op: &str| op.replace(", ", ",\n  ").replace('{', "{\n  ");
    for text in [
        format!("[{invoke},\n{ok}]"),
        format!("{invoke}{ok}"),
        format!("{}\n{}\n", indented(invoke), indented(ok)),
        format!("\u{feff}[{},{}]", indented(invoke), indented(ok)),
        format!("\u{feff}{invoke}\n{ok}\n"),
    ] {
        let history = read_text(&text);
        assert_eq!(values(&history), [Value::Null, json!(3)], "{text}");
        assert_eq!(history.calls().expect(&text).len(), 1);
    }
}

#[test]
fn only_a_header_is_left_out_of_an_array() {
    let op = r#"{"ordeal": "history", "process": 0, "type": "invoke", "f": "read"}"#;
    for version in ["", r#", "version": 1"#] {
        let text = format!(r#"[{{"ordeal": "history"{version}}}, {op}]"#);
        assert_eq!(read_text(&text).len(), 1, "{text}");
    }
    let later = format!(r#"[{{"ordeal": "history", "version": 2}}, {op}]"#);
    assert_refused(&later, "a history of version 1");
}

#[test]
fn errors_use_the_notation_of_the_format() {
    let json = r#"[{"process": -1, "type": "invoke", "f": "read"}]"#;
    assert_refused(json, r#"expected "process" with a number"#);
    let edn = "{:process -1 :type :invoke :f :read}";
    assert_refused(edn, "expected :process with a number");
    assert_refused("{:valid? true :anomaly-types []}", "history.edn");
}

#[test]
fn edn_has_numbers_and_objects_that_json_lacks() {
    let read = |value: &str| {
        let text = format!("{{:process 0 :type :invoke :f :write :value {value}}}");
        values(&read_text(&text)).remove(0)
    };
    assert_eq!(read("0x7f8f9200e100"), json!(0x7f8f_9200_e100_u64));
    assert_eq!(read("-0xff"), json!(-255));
    assert_eq!(read("1/3"), json!("1/3"));
    assert_eq!(read("##NaN"), json!("##NaN"));
    assert_eq!(read("#{1 2}"), json!([1, 2]));
    assert_eq!(read("(1 2)"), json!([1, 2]));
    assert_eq!(read("#inst \"2026-01-01\""), json!("2026-01-01"));
    let object = "#object[java.net.Socket 0x1f2e3d \"Socket[addr=n1]\"]";
    assert_eq!(read(object), json!(object));
}

#[test]
fn completions_alone_are_operations_without_times() {
    let history = read_text(
        "[{:type :ok, :value [[:append :x 1] [:r :y [1]]]} {:type :ok, :value [[:r :x [1]]]}]",
    );
    let calls = history.calls().expect("calls");
    assert_eq!(calls.len(), 2);
    assert_eq!(
        values(&history)[0],
        json!([["append", "x", 1], ["r", "y", null]])
    );
    assert_noted(&history, "no times");
}

/// A sample of each format that is valid, and a part of it to replace so that it is invalid.
#[test]
fn every_format_has_a_valid_sample_and_an_invalid_one() {
    let session = |event: Value| json!([{"events": [event], "committed": true}]);
    let dbcop = json!({"params": {}, "data": [
        session(json!({"Write": {"variable": 0, "version": 1}})),
        session(json!({"Read": {"variable": 0, "version": 1}})),
    ]});
    let jsonl = r#"{"process":0,"type":"invoke","f":"write","value":1}
{"process":0,"type":"ok","f":"write","value":1}
{"process":0,"type":"invoke","f":"read"}
{"process":0,"type":"ok","f":"read","value":1}
"#;
    let array = format!("[{}]", jsonl.trim().replace('\n', ","));
    let edn = "[{:process 0 :type :invoke :f :write :value 1} {:process 0 :type :ok :f :write}
                {:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value 1}]";
    let text = "0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read 1\n";
    let polysi = "w(1,10,0,0)\nr(1,10,1,1)\nr(2,0,1,1)\n";
    let read_1 = (r#""read","value":1"#, r#""read","value":3"#);
    let (dbcop, anonymous) = (dbcop.to_string(), jsonl.replace(r#""process":0,"#, ""));
    let dbcop_read = (
        r#"{"Read":{"variable":0,"version":1}"#,
        r#"{"Read":{"variable":0,"version":7}"#,
    );
    let samples = [
        (jsonl, register::MODEL, read_1),
        (array.as_str(), register::MODEL, read_1),
        (anonymous.as_str(), register::MODEL, read_1),
        (edn, register::MODEL, (":read :value 1", ":read :value 3")),
        (text, register::MODEL, (":ok :read 1", ":ok :read 3")),
        (polysi, rw_register::MODEL, ("r(1,10,1,1)", "r(1,11,1,1)")),
        // The transaction -1 was aborted.
        (polysi, rw_register::MODEL, ("w(1,10,0,0)", "w(1,10,0,-1)")),
        (dbcop.as_str(), rw_register::MODEL, dbcop_read),
    ];
    for (sample, model, (part, replacement)) in samples {
        let mut options = Options::new(model.clone());
        options.transactions.level = Level::Serializable;
        let verdict = |text: &str| check(&read_text(text), &options).verdict;
        assert_eq!(verdict(sample), Verdict::Valid, "{sample}");
        assert!(sample.contains(part), "{sample}");
        let corrupted = sample.replace(part, replacement);
        assert_eq!(verdict(&corrupted), Verdict::Invalid, "{corrupted}");
        let utf16: Vec<u8> = corrupted
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        let unmarked = utf16.strip_prefix(b"\xff\xfe").unwrap_or(&utf16);
        let refusal = read(unmarked, ReadOptions::default()).unwrap_err();
        assert!(refusal.to_string().contains("UTF-16 without"), "{refusal}");
        let marked = [b"\xff\xfe", unmarked].concat();
        let decoded = read(marked.as_slice(), ReadOptions::default()).expect("UTF-16");
        assert_eq!(values(&decoded), values(&read_text(&corrupted)));
    }
}

#[test]
fn files_that_cannot_be_read_are_named() {
    assert_refused("JEPSEN\0\0\0\x01", "truncated");
    assert_refused("PK\x03\x04", "unpack it first");
    let big = "[{\"process\":0,\"type\":\"ok\",\"f\":\"read\",\"value\":12345678901234567890123}]";
    assert_refused(big, "integers of at most 64 bits");
    let unreadable = "0 :ok :read [1 2\n";
    assert_refused(unreadable, "a value in EDN");
}

#[test]
fn an_error_in_a_log_line_may_be_any_text() {
    let history = read_text("0 :info :write 5 java.net.SocketException: \"closed [\n");
    let op = history.op(1);
    assert_eq!(op.value, json!(5));
    assert!(op.error.is_some_and(|error| error.contains("closed [")));
}

#[test]
fn the_steps_of_a_transaction_of_polysi_belong_together() {
    let history = read_text("w(1,10,0,0)\nw(2,20,0,0)\nr(1,10,1,1)\n");
    assert_eq!(
        values(&history),
        [
            json!([["w", 1, 10], ["w", 2, 20]]),
            json!([["w", 1, 10], ["w", 2, 20]]),
            json!([["r", 1, null]]),
            json!([["r", 1, 10]]),
        ]
    );
    assert_refused("w(1,10,0,0)\nw(1,x,0,0)\n", "line 2");
}

#[test]
fn ops_with_shuffled_indexes_are_put_in_their_order() {
    let line = |index: u64, type_: &str, f: &str, value: &str| {
        format!(r#"{{"index":{index},"process":0,"type":"{type_}","f":"{f}","value":{value}}}"#)
    };
    let lines = [
        line(2, "invoke", "write", "1"),
        line(3, "ok", "write", "1"),
        line(0, "invoke", "read", "null"),
        line(1, "ok", "read", "null"),
    ];
    let history = read_text(&lines.join("\n"));
    let order: Vec<u64> = history.ops().map(|op| op.index).collect();
    assert_eq!(order, [0, 1, 2, 3]);
    assert_noted(&history, "order of their indexes");
}

#[test]
fn an_incomplete_last_line_is_skipped_with_a_note() {
    let whole = r#"{"ordeal":"history","version":1}
{"index":0,"time":5,"process":0,"type":"invoke","f":"read","value":null}
{"index":1,"time":9,"process":0,"type":"ok","f":"re"#;
    let history = read_text(whole);
    assert_eq!(history.len(), 1);
    assert_noted(&history, "line 3, which is truncated");
}

#[test]
fn errors_give_the_line_the_column_and_what_was_expected() {
    let bad = "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n{\"process\":0,\"type\":\"begin\",\"f\":\"read\"}\n";
    for expected in ["line 2, column ", "`invoke`", "begin"] {
        assert_refused(bad, expected);
    }
}

#[test]
fn an_unknown_version_is_refused() {
    let header = "{\"ordeal\":\"history\",\"version\":2}\n";
    assert_refused(header, "expected a history of version 1");
}

#[test]
fn time_that_runs_backwards_is_noted() {
    let history = read_text(
        "{\"time\":9,\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n\
         {\"time\":4,\"process\":0,\"type\":\"ok\",\"f\":\"read\",\"value\":null}\n",
    );
    assert_noted(&history, "from 9 to 4 ns");
}

#[test]
fn edn_may_be_a_vector_or_one_map_per_line() {
    let lines = "{:process 0, :type :invoke, :f :write, :value [3 5]}
        {:process :nemesis, :type :info, :f :start, :value [\"n1\" \"n2\"]} ; cut
        #_ {:ignored true} {:process 0, :type :ok, :f :write, :value [3 5], :error [:odd nil]}";
    let vector = format!("[{lines}]");
    for text in [lines, &vector] {
        let read = read_as(Format::Edn, text.as_bytes(), true).unwrap();
        let ops = ops(&read);
        assert_eq!(ops.len(), 3);
        assert_eq!((&ops[0].key, &ops[0].value), (&json!(3), &json!(5)));
        assert_eq!(ops[1].value, json!(["n1", "n2"]));
        assert_eq!(ops[2].error.as_deref(), Some("[\"odd\",null]"));
        assert_eq!(read.calls().unwrap().len(), 1);
    }
    let error = read_as(Format::Edn, b"[{:process 0,\n :type :begin}]", false)
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("line 1, column 2") && error.contains(":invoke"),
        "{error}"
    );
}

#[test]
fn reads_show_whether_values_are_independent_tuples() {
    let edn = "{:process 0 :type :invoke :f :read :value [3 nil]}
        {:process 0 :type :ok :f :read :value [3 5]}";
    let jsonl = r#"{"process":0,"type":"invoke","f":"read","value":[3,null]}
        {"process":0,"type":"ok","f":"read","value":[3,5]}"#;
    let keys_and_values = |text: &str, independent| -> Value {
        let options = ReadOptions {
            independent,
            ..ReadOptions::default()
        };
        let history = read(text.as_bytes(), options).expect(text);
        history
            .ops()
            .take(2)
            .map(|op| json!([op.key, op.value]))
            .collect()
    };
    // A nil answer does not prevent the detection.
    let crashed = edn.to_owned() + &edn.replace(":ok", ":info").replace("[3 5]", "nil");
    for text in [edn, jsonl, &crashed] {
        let split = json!([[3, null], [3, 5]]);
        assert_eq!(keys_and_values(text, None), split);
        assert_eq!(keys_and_values(text, Some(true)), split);
        assert_eq!(keys_and_values(text, Some(false))[1], json!([null, [3, 5]]));
        assert_noted(&read_text(text), "[key value]");
    }
    // A read of a register that contains pairs has no argument.
    let history = read_text(&edn.replace("[3 nil]", "nil"));
    assert_eq!(history.op(1).value, json!([3, 5]));
}

#[test]
fn input_that_cannot_be_represented_is_refused() {
    let line = |rest: &str| format!("{{\"process\":0,\"type\":\"ok\",\"f\":\"read\",{rest}}}\n");
    let form = |rest: &str| format!("{{:process 0, :type :ok, :f :read, {rest}}}\n");
    let many = |form: fn(u32) -> String| (0..2000).map(form).collect::<String>();
    let nested = |open: &str, close: &str| open.repeat(127) + &close.repeat(127);
    for value in ["18446744073709551616", "[1.5,-9223372036854775809]"] {
        let text = line(&format!("\"value\":{value}"));
        assert_refused(&text, "integers of at most 64 bits");
    }
    assert_refused(&line("\"value\":1,\"value\":2"), "duplicate field");
    for text in [
        many(|f| format!("{{\"process\":0,\"type\":\"ok\",\"f\":\"f{f}\"}}\n")),
        many(|f| format!("{{:process 0 :type :ok :f :f{f}}}\n")),
        many(|f| format!("0 :ok :f{f} 1\n")),
    ] {
        assert_refused(&text, "at most 1024 functions");
    }
    for (value, expected) in [
        ("18446744073709551616", "an integer of 64 bits"),
        ("-9223372036854775809N", "an integer of 64 bits"),
        (r#""\q""#, "after a backslash"),
        (r#""\ud83d!""#, "surrogate pair"),
        (r#""\u+123""#, "four hexadecimal digits"),
        (nested("[", "]").as_str(), "fewer nested forms"),
        (nested("#a ", "1").as_str(), "fewer nested forms"),
    ] {
        assert_refused(&form(&format!(":value {value}")), expected);
    }
    assert_refused(&form(":type :fail"), "each key of this map once");
    assert_refused(&"#_".repeat(1_000_000), "fewer nested forms");
    assert_refused(&"#_[".repeat(1_000_000), "fewer nested forms");
    let mut invalid = form(r#":value "é""#).into_bytes();
    invalid.retain(|&byte| byte != 0xa9);
    let error = read_as(Format::Edn, &invalid, false).expect_err("half of a letter");
    assert!(error.to_string().contains("UTF-8"), "{error}");
}

#[test]
fn a_line_without_end_is_refused_before_it_fills_the_memory() {
    let endless = std::io::BufReader::with_capacity(1 << 18, std::io::repeat(b' '));
    let error = jsonl::read(endless).expect_err("it never ends");
    assert!(error.to_string().contains("256 MiB"), "{error}");
}

#[test]
fn index_and_time_default_to_the_row() {
    // Covers both the fast reader and the fallback.
    for value in ["1", "1.5", r#"{"time":3,"index":7}"#] {
        let line = format!(r#"{{"process":0,"type":"info","f":"x","value":{value}}}"#);
        let all = format!("{line}\n{line}\n{line}\n");
        let history = jsonl::read(all.as_bytes()).expect("it is a history");
        let places: Vec<_> = history.ops().map(|op| (op.index, op.time)).collect();
        assert_eq!(places, [(0, 0), (1, 1), (2, 2)], "{value}");
    }
}

/// The history has no verdict, and the reason contains all of these words.
fn assert_misread(report: &Report, words: &[&str]) {
    assert_eq!(report.verdict, Verdict::Unknown, "{report:#?}");
    let reason = report.reason.as_deref().unwrap_or_default();
    assert!(words.iter().all(|word| reason.contains(word)), "{reason}");
    assert!(report.counterexample.is_empty(), "{report:#?}");
}

#[test]
fn values_in_an_unknown_field_give_no_verdict() {
    let line = |type_, f, field: &str| {
        format!(r#"{{"process":0,"type":"{type_}","f":"{f}",{field}}}"#) + "\n"
    };
    let write = line("invoke", "write", r#""sent":1"#) + &line("ok", "write", r#""sent":1"#);
    let read = line("invoke", "read", r#""sent":null"#) + &line("ok", "read", r#""seen":2"#);
    let report = check_text(&(write.clone() + &read));
    assert_misread(
        &report,
        &["none of the 1 operations that write has a value", "sent"],
    );
    let report = check_text(&(write.replace("sent", "value") + &read));
    assert_misread(&report, &["no operation has read a value", "seen"]);
    let known = (write.clone() + &read)
        .replace("sent", "args")
        .replace("seen", "result");
    assert_eq!(check_text(&known).verdict, Verdict::Invalid);
    let flagged = write.replace("sent", "value") + &read.replace("seen", "final?");
    assert_eq!(check_text(&flagged).verdict, Verdict::Invalid);
}

#[test]
fn objects_that_are_not_named_by_the_key() {
    let field = |f, object: &str, argument, answer| {
        let op = |type_, value: Value| {
            let op = json!({"process": 0, "type": type_, "f": f, "object": object, "value": value});
            op.to_string() + "\n"
        };
        op("invoke", argument) + &op("ok", answer)
    };
    let writes = field("write", "x", json!(1), NULL) + &field("write", "y", json!(2), NULL);
    let legal = writes.clone() + &field("read", "x", NULL, json!(1));
    let report = check_text(&legal);
    assert_misread(
        &report,
        &["the field \"object\" is unknown", "--field key=object"],
    );
    let illegal = writes + &field("read", "x", NULL, json!(2));
    let report = check_text(&(illegal + &field("read", "y", NULL, json!(1))));
    assert_eq!(report.verdict, Verdict::Invalid, "{report:#?}");
}

#[test]
fn a_field_that_names_the_nodes_is_no_key() {
    let check_with = |field: &str, node: Option<&str>, answer: Value| {
        let op = |type_, f, place: &str, value: &Value| {
            let mut op = json!({"process": 0, "type": type_, "f": f, field: place, "value": value});
            if let Some(node) = node {
                op["node"] = node.into();
            }
            op.to_string() + "\n"
        };
        let ops = [
            op("invoke", "write", "a", &json!(1)),
            op("ok", "write", "a", &json!(1)),
            op("invoke", "read", "a", &NULL),
            op("ok", "read", "a", &json!(1)),
            op("invoke", "read", "b", &NULL),
            op("ok", "read", "b", &answer),
        ];
        check_text(&ops.concat())
    };
    for field in ["replica", "server"] {
        assert_eq!(check_with(field, None, json!(1)).verdict, Verdict::Valid);
        assert_eq!(check_with(field, None, NULL).verdict, Verdict::Invalid);
        let beside_a_node = check_with(field, Some("n1"), NULL);
        assert_misread(&beside_a_node, &[&format!("--field key={field}")]);
    }
}

#[test]
fn two_recordings_in_one_file() {
    let run = r#"{"index":0,"time":10,"process":0,"type":"invoke","f":"write","value":1}
{"index":1,"time":20,"process":0,"type":"ok","f":"write","value":1}
{"index":2,"time":30,"process":0,"type":"invoke","f":"read"}
{"index":3,"time":40,"process":0,"type":"ok","f":"read","value":1}
"#;
    let second = run.replace(r#""value":1"#, r#""value":2"#);
    let whole = read_text(&(run.to_owned() + &second));
    for history in [whole.filtered(|op| op.f == "write"), whole] {
        let report = check(&history, &Options::default());
        assert_misread(&report, &["another recording begins at row 4"]);
    }
}

#[test]
fn the_recordings_of_several_clients_in_one_file() {
    let op = |process, type_, f, value, time| {
        let op = json!({"process": process, "type": type_, "f": f, "value": value, "time": time});
        op.to_string() + "\n"
    };
    let writer = op(0, "invoke", "write", json!(1), 10)
        + &op(0, "ok", "write", json!(1), 20)
        + &op(0, "invoke", "write", json!(2), 50)
        + &op(0, "ok", "write", json!(2), 60);
    let reader =
        |begin| op(1, "invoke", "read", NULL, begin) + &op(1, "ok", "read", json!(1), begin + 5);
    let verdict = |begin| {
        let text = writer.clone() + &reader(30) + &reader(begin);
        check_text(&text).verdict
    };
    assert_eq!(verdict(40), Verdict::Valid);
    // Its invocation may have come before the second write had ended.
    assert_eq!(verdict(60), Verdict::Valid);
    assert_eq!(verdict(61), Verdict::Invalid);
}

fn check_text(text: &str) -> Report {
    check(&read_text(text), &Options::default())
}

#[test]
fn log_lines_may_have_any_prefix() {
    for prefix in [
        "",
        "INFO  jepsen.util - ",
        "2021-05-17 20:45:11,234{GMT}\tINFO\t[jepsen worker 3] jepsen.print: ",
        "[2024-01-02 10:00:00,000] jepsen worker 3 - jepsen.util ",
    ] {
        let history = read_text(&format!(
            "{prefix}starting\n{prefix}3\t:invoke\t:write\t7 \n{prefix}3\t:info\t:write\ta b\t:timeout\n"
        ));
        assert_eq!(values(&history), [json!(7), json!("a b")]);
        assert_eq!(history.error(1).unwrap(), "timeout");
        assert_noted(&history, "skipped 1 lines");
    }
}

#[test]
fn a_last_line_without_a_newline_counts_unless_it_may_be_cut() {
    let lines = "0 :invoke :write 12\n0 :ok :write 12\n1 :invoke :read nil\n1 :ok :read";
    assert_eq!(check_text(&format!("{lines} 3")).verdict, Verdict::Invalid);
    assert_refused(&format!("{lines} 1"), "may be truncated");
}

/// A write of 300 and a read, as a list of Jepsen's ops in Fressian.
fn fressian(read: u8) -> Vec<u8> {
    [
        &b"\xe8\xef\xe3\x11jepsen.history.Op\x07"[..],
        b"\x00\x00\xcd\xca\xf7\xe0invoke\x00\xcd\xca\xf7\xdfwrite\x51\x2c\xf7",
        b"\xa0\x01\x01\xcd\xca\xf7\xdcok\x00\x81\x51\x2c\xf7",
        b"\xa0\x02\x02\x80\x00\xcd\xca\xf7\xderead\xf7\xf7",
        b"\xa0\x03\x03\x82\x00\x83\x51",
        &[read, 0xf7],
    ]
    .concat()
}

/// A `test.jepsen` with a test, a big vector, a stream of these ops, and an index.
fn jepsen(ops: &[u8]) -> Vec<u8> {
    let mut file = b"JEPSEN\0\0\0\x01\0\0\0\0\0\0\0\0".to_vec();
    let mut append = |type_: u8, data: &[u8]| {
        let [offset, length] = [file.len(), data.len() + 28].map(|it| (it as u64).to_be_bytes());
        let mut crc = flate2::Crc::new();
        crc.update(&[data, &length, &[0, 0, 0, 0, 0, type_], &[0; 14]].concat());
        file.extend(
            [
                &length[..],
                &crc.sum().to_be_bytes(),
                &[0, type_],
                &[0; 14],
                data,
            ]
            .concat(),
        );
        offset
    };
    let test = append(
        3,
        b"\0\0\0\0\xc0\xe6\xca\xf7\xe1history\xef\xe3\x09block-ref\x01\x02",
    );
    let vector = append(5, &[0, 4, 0, 0, 3].map(u32::to_be_bytes).concat());
    let (stream, id) = (append(4, ops), u32::to_be_bytes);
    let index = append(
        1,
        &[&id(1)[..], &id(1), &test, &id(2), &vector, &id(3), &stream].concat(),
    );
    file[10..18].copy_from_slice(&index);
    file
}

#[test]
fn binary_formats_give_both_verdicts_and_detect_damage() {
    let parse = |bytes: &[u8]| read(bytes, ReadOptions::default());
    for (answer, verdict) in [(0x2c, Verdict::Valid), (0x2d, Verdict::Invalid)] {
        let old = [&b"\xc0\xe6\xca\xf7\xe1history"[..], &fressian(answer)].concat();
        let mut blocks = Vec::new();
        write(&parse(&old).unwrap(), &mut blocks, Format::Blocks).unwrap();
        for (file, has_checksums) in [
            (old, false),
            (jepsen(&fressian(answer)[1..]), true),
            (blocks, true),
        ] {
            let history = parse(&file).unwrap();
            assert_eq!(history.op(0).value, 300);
            assert_eq!(check(&history, &Options::default()).verdict, verdict);
            for bit in 17 * 8..file.len() * 8 {
                let mut damaged = file.clone();
                damaged[bit / 8] ^= 1 << (bit % 8);
                assert!(
                    !(parse(&damaged).is_ok_and(|it| ops(&it) != ops(&history)) && has_checksums)
                );
                assert!(!parse(&file[..bit / 8]).is_ok_and(|it| it.notes().is_empty()));
            }
        }
    }
    // A cached list that contains itself.
    let error = parse(b"\xc0\xcd\xe6\x80\x80").unwrap_err().to_string();
    assert!(error.contains("nested too deeply"), "{error}");
}
