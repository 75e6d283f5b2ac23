//! A copy of a history keeps what was not understood, and so keeps its verdict.

use std::fmt::Write as _;

use ordeal_checker::history::{Format, History, ReadOptions, read, write};
use ordeal_checker::{Options, Verdict, check, models};
use serde_json::json;

use crate::read_text;

pub(crate) fn copy(history: &History, format: Format) -> History {
    let mut bytes = Vec::new();
    write(history, &mut bytes, format).unwrap();
    read(bytes.as_slice(), ReadOptions::default()).unwrap()
}

#[test]
fn text_formats_keep_unknown_fields() {
    let original = read_text(
        r#"{"process":0,"type":"invoke","f":"add","value":2,"my shard":"a"}
           {"process":0,"type":"ok","f":"add","value":2}
           {"process":0,"type":"invoke","f":"read","final?":true}
           {"process":0,"type":"ok","f":"read","value":0}"#,
    );
    for format in [Format::Jsonl, Format::Edn] {
        let copy = copy(&original, format);
        assert!(
            copy.ignored_fields().eq(["my shard", "final?"]),
            "{format:?}"
        );
        let report = check(&copy, &Options::new(models::eventual_counter::MODEL));
        assert_eq!(report.verdict, Verdict::Invalid, "{format:?}");
    }
}

#[test]
fn an_unknown_field_is_written_in_edn_and_not_in_json() {
    for (json, edn) in [
        (r#"[{"a":1}]"#, r#"[{"a" 1}]"#),
        (r#"[{"a":[1]}]"#, r#"[{"a" [1]}]"#),
        ("[null]", "[nil]"),
    ] {
        let original = read_text(&format!(
            r#"{{"client":0,"op":"write","value":1,"start":1,"end":2,"trace":{json}}}"#
        ));
        let mut text = Vec::new();
        write(&original, &mut text, Format::Edn).unwrap();
        let text = String::from_utf8(text).unwrap();
        assert!(text.contains(&format!(":trace {edn}")), "{text}");
        assert!(read_text(&text).ignored_fields().eq(["trace"]), "{text}");
    }
}

#[test]
fn blocks_have_no_verdict_without_a_field_that_may_be_the_key() {
    use Verdict::{Invalid, Unknown, Valid};
    // The last read is of the first write's object.
    let verdicts = |field: &str, second: &str, read: u8| {
        let calls = [("write", "x", 1), ("write", second, 2), ("read", "x", read)];
        let (mut events, mut rows) = (
            String::new(),
            format!("client,op,value,start,end,{field}\n"),
        );
        for ((f, object, value), at) in calls.into_iter().zip([1, 3, 5]) {
            for type_ in ["invoke", "ok"] {
                let op =
                    json!({"process": 0, "type": type_, "f": f, "value": value, field: object});
                writeln!(events, "{op}").unwrap();
            }
            writeln!(rows, "0,{f},{value},{at},{},{object}", at + 1).unwrap();
        }
        [events, rows].map(|log| {
            let report = check(&copy(&read_text(&log), Format::Blocks), &Options::default());
            let lacking = format!("{field:?}, which this copy lacks");
            let names_field = report.reason.is_some_and(|it| it.contains(&lacking));
            assert_eq!(names_field, report.verdict == Unknown, "{log}");
            report.verdict
        })
    };
    assert_eq!(verdicts("bucket", "y", 1), [Unknown, Unknown]);
    assert_eq!(verdicts("bucket", "y", 2), [Unknown, Unknown]);
    assert_eq!(verdicts("bucket", "x", 1), [Invalid, Unknown]);
    assert_eq!(verdicts("bucket", "x", 2), [Valid, Unknown]);
    assert_eq!(verdicts("remark", "y", 2), [Valid, Unknown]);
    assert_eq!(verdicts("key", "y", 1), [Valid, Valid]);
    assert_eq!(verdicts("key", "y", 2), [Invalid, Invalid]);
}

#[test]
fn a_copy_keeps_the_initial_value_and_the_list_of_ignored_fields() {
    let original = read_text(
        r#"{"seed":3,"initial":40,"log":[{"op":"read","value":40,"start":1,"end":2},
           {"op":"write","value":1,"start":3,"end":4},{"op":"read","value":1,"start":5,"end":6}]}"#,
    );
    for format in [Format::Jsonl, Format::Edn, Format::Blocks] {
        let report = check(&copy(&original, format), &Options::default());
        assert_eq!(report.verdict, Verdict::Valid, "{format:?}");
        assert_eq!(json!(report.details)["ignored_fields"], json!(["seed"]));
    }
}

#[test]
fn blocks_prove_no_violation_without_a_field_that_may_have_the_answers() {
    let original = read_text(
        r#"{"process":0,"type":"invoke","f":"write","key":"x","value":1}
           {"process":0,"type":"ok","f":"write","key":"x","value":1}
           {"process":0,"type":"invoke","f":"read","key":"x"}
           {"process":0,"type":"ok","f":"read","key":"x","seen":1}"#,
    );
    let report = check(&copy(&original, Format::Blocks), &Options::default());
    assert_eq!(report.verdict, Verdict::Unknown);
    assert!(
        report
            .reason
            .unwrap()
            .contains("\"seen\", which this copy lacks")
    );
}

#[test]
fn completions_without_invocations_keep_the_meaning_of_their_fields() {
    let history = read_text(r#"{"process":0,"type":"ok","f":"cas","value":[1,2],"swapped":false}"#);
    assert_eq!(copy(&history, Format::Blocks).op(1).value, false);
}
