//! A copy of a history keeps what was not understood, and so keeps its verdict.

use ordeal_checker::history::{Format, History, ReadOptions, read, write};
use ordeal_checker::{Options, Verdict, check, models};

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
