//! A unit, a word for an outcome or a text for null that a file does not state is a question. Each answer gives a verdict.

use ordeal_checker::history::{Format, Mapping, ReadOptions, read, write};
use ordeal_checker::{Options, Verdict, check};
use serde_json::{Value, json};

use crate::{read_as, read_text};

/// Asserts that a file has no verdict for this reason, and what it has with each mapping.
fn assert_asks(file: &str, question: &str, answers: &[(Value, Verdict)]) {
    let report = check(&read_text(file), &Options::default());
    assert_eq!(report.verdict, Verdict::Unknown, "{report:#?}");
    assert!(
        report.reason.as_ref().unwrap().contains(question),
        "{report:#?}"
    );

    for (answer, verdict) in answers {
        let mapping: Mapping = serde_json::from_value(answer.clone()).unwrap();
        let history = mapping
            .read(file.as_bytes(), ReadOptions::default())
            .unwrap();
        let report = check(&history, &Options::default());
        assert_eq!(report.verdict, *verdict, "{answer}: {report:#?}");
    }
}

#[test]
fn times_and_durations_without_units() {
    let file = "op,key,value,start,latency\nwrite,x,1,0,500\nwrite,x,2,10,500\nread,x,1,20,500\nread,x,2,30,500\n";
    let with_latency = |unit| json!({"fields": {"start": "start_us", "latency": unit}});
    assert_asks(
        file,
        "the units of the fields \"start\" and \"latency\"",
        &[
            (with_latency("duration_ns"), Verdict::Invalid),
            (with_latency("duration_us"), Verdict::Valid),
            (json!({"fields": {"latency": "duration"}}), Verdict::Valid),
        ],
    );
}

#[test]
fn a_write_of_a_word_for_null() {
    let file = "client,op,key,value,start_ms,end_ms,found\n1,write,x,None,0,5,\n1,write,y,1,6,7,\n2,read,y,1,8,9,true\n2,read,x,,10,15,false\n";
    let meaning = |meaning| json!({"outcomes": {"value": {"None": meaning}}});
    assert_asks(
        file,
        "whether \"None\" in the field \"value\" stands for no value",
        &[
            (meaning("empty"), Verdict::Valid),
            (meaning("ok"), Verdict::Invalid),
        ],
    );
}

#[test]
fn a_write_that_has_failed_and_is_read() {
    let file = "client,op,key,value,start_ms,end_ms,status\n1,write,x,1,0,5,ok\n2,read,x,1,10,15,ok\n1,write,x,2,20,1020,failed\n2,read,x,2,1030,1035,ok\n";
    let meaning = |meaning| json!({"outcomes": {"status": {"failed": meaning}}});
    assert_asks(
        file,
        "\"failed\" in the field \"status\"",
        &[
            (meaning("unknown"), Verdict::Valid),
            (meaning("fail"), Verdict::Invalid),
        ],
    );

    let verdict = |file: String| check(&read_text(&file), &Options::default()).verdict;
    assert_eq!(verdict(file.replace("failed", "fail")), Verdict::Invalid);
    assert_eq!(
        verdict(file.replace("read,x,2", "read,x,1")),
        Verdict::Valid
    );
}

const WRITE_AND_READ: &str = r#"{"process": 0, "type": "invoke", "f": "write", "value": 1}
{"process": 0, "type": "ok", "f": "write", "value": 1}
{"process": 1, "type": "invoke", "f": "read", "value": null}
{"process": 1, "type": "ok", "f": "read", "value": 1}
"#;

#[test]
fn a_file_that_is_cut_off_is_never_valid_but_can_be_invalid() {
    let file = format!(r#"{WRITE_AND_READ}{{"process": 1, "ty"#);
    assert_asks(&file, "the file is cut off", &[]);

    let wrong = file.replace(r#""read", "value": 1"#, r#""read", "value": 7"#);
    assert_eq!(
        check(&read_text(&wrong), &Options::default()).verdict,
        Verdict::Invalid
    );
}

#[test]
fn pairs_that_may_be_keys_and_values() {
    let file = "{:process 0, :type :invoke, :f :write, :value [:door 1]} {:process 0, :type :ok, :f :write, :value [:door 1]}
        {:process 0, :type :invoke, :f :write, :value [:lamp 2]} {:process 0, :type :ok, :f :write, :value [:lamp 2]}
        {:process 1, :type :invoke, :f :read} {:process 1, :type :ok, :f :read, :value [:door 1]}";
    assert_asks(file, "--independent", &[]);

    for (independent, verdict) in [(true, Verdict::Valid), (false, Verdict::Invalid)] {
        let history = read_as(Format::Edn, file.as_bytes(), independent).unwrap();
        assert_eq!(check(&history, &Options::default()).verdict, verdict);
    }

    let completions = "{:process 0, :type :ok, :f :write, :value [:door 1]} {:process 0, :type :ok, :f :write, :value [:lamp 1]}
        {:process 1, :type :ok, :f :read, :value [:lamp 1]} {:process 1, :type :ok, :f :read, :value [:door 1]}";
    let mut causal = Options::default();
    causal.set_level("causal".parse().unwrap());
    assert_eq!(
        check(&read_text(completions), &causal).verdict,
        Verdict::Unknown
    );
}

#[test]
fn a_line_above_the_ops_is_named() {
    let file = format!("// saved by the nightly job\n{WRITE_AND_READ}");
    let error = read(file.as_bytes(), ReadOptions::default())
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("line 1") && error.contains("line 2 may be one"),
        "{error}"
    );
}

#[test]
fn a_copy_in_edn_has_the_keywords_that_elle_needs() {
    let history =
        read_text("{:process 0, :type :invoke, :f :txn, :value [[:append :x 1] [:r :y nil]]}");
    let mut copy = Vec::new();
    write(&history, &mut copy, Format::Edn).unwrap();
    let copy = String::from_utf8(copy).unwrap();
    assert!(
        copy.contains(r#":value [[:append "x" 1] [:r "y" nil]]"#),
        "{copy}"
    );
}
