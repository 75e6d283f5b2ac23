//! Checking key by key from disk gives the same result as checking in memory.

use ordeal_checker::history::generate::{Anomaly, Recipe, generate, generate_parts};
use ordeal_checker::history::{
    Format, History, Mapping, Op, ReadOptions, Writer, open, read_file, write,
};
use ordeal_checker::{Options, Report, Source, Task, Verdict, check, check_source};
use serde_json::{Value, json};

use crate::examples::{history, options};
use crate::random::seed;

pub(crate) fn from_disk(
    input: &mut dyn std::io::Read,
    mut options: Options,
    memory_bytes: u64,
) -> Report {
    options.budget.memory_bytes = memory_bytes;
    let folder = &std::env::temp_dir();
    let source = Source {
        input,
        options: ReadOptions::default(),
        renames: &[],
        folder,
    };
    let task = Task {
        options,
        processes: None,
    };
    let report = check_source(source, &[task]).unwrap().remove(0);
    assert!(report.notes.concat().contains("from disk"), "{report:?}");
    report
}

#[test]
fn generated_histories_get_the_same_verdicts() {
    let folder = tempfile::tempdir().unwrap();
    for (name, anomaly) in [
        ("a.blocks", None),
        ("b.jsonl.zst", Some(Anomaly::StaleRead)),
        ("c.jsonl.gz", Some(Anomaly::Phantom)),
    ] {
        let recipe = Recipe {
            operations: 40_000,
            keys: 500,
            unknown: 0.02,
            anomaly,
            seed: seed(),
            ..Recipe::default()
        };
        let path = folder.path().join(name);
        let mut writer = Writer::create(&path, Format::of_name(&path).unwrap()).unwrap();
        generate_parts(&recipe).for_each(|part| writer.append(&part).unwrap());
        let whole = generate(&recipe);
        assert!(
            read_file(&path, ReadOptions::default())
                .unwrap()
                .ops()
                .eq(whole.ops())
        );
        let expected = check(&whole, &options(""));
        assert_eq!(expected.verdict == Verdict::Valid, recipe.anomaly.is_none());
        // Buckets with more than three keys are split again.
        let found = from_disk(&mut open(&path).unwrap().0, options(""), 100_000);
        assert_eq!(
            (found.verdict, &found.keys),
            (expected.verdict, &expected.keys)
        );
        assert_eq!((found.figures.ops, found.figures.keys), (40_000, 500));
        assert_eq!(
            json!(found.details)["certificate"]
                .as_array()
                .unwrap()
                .len()
                + found.keys.len(),
            500
        );
    }
}

#[test]
fn problems_across_buckets_are_detected() {
    let filler: Vec<String> = (0..200)
        .map(|key| format!("read [{key} nil] → [{key} []]"))
        .collect();
    let report = |calls: &str, edit: fn(&mut Op)| {
        let mut ops = crate::ops(&history(&format!("{}, {calls}", filler.join(", "))));
        for op in &mut ops {
            edit(op);
        }
        let history: History = ops.into_iter().collect();
        let mut bytes = Vec::new();
        write(&history, &mut bytes, Format::Blocks).unwrap();
        from_disk(&mut bytes.as_slice(), options("--model set-full"), 10_000)
    };
    let assert_unknown = |calls: &str, edit: fn(&mut Op), reason: &str| {
        let report = report(calls, edit);
        assert_eq!(report.verdict, Verdict::Unknown);
        assert!(
            report.reason.as_ref().unwrap().contains(reason),
            "{report:?}"
        );
    };
    let lost = report("add [1 1], add [2 1], read [1 nil], read [2 nil]", |_| ());
    assert_eq!(
        (lost.verdict, lost.anomalies[0].count),
        (Verdict::Invalid, 2)
    );
    assert_unknown("add [1 1], move [2 1], read [1 nil]", |_| (), "move");
    // Without an argument, an unknown operation affects only its own key.
    let elsewhere = report("add [1 1], clear [2 nil], read [1 nil]", |_| ());
    assert_eq!(elsewhere.verdict, Verdict::Invalid);
    assert_unknown("add [1 1], clear [1 nil], read [1 nil]", |_| (), "clear");
    assert_unknown("add [1 1], clear, read [1 nil]", |_| (), "no key");
    assert_unknown(":invoke add [1 1], add [2 1]", |_| (), "still open");
    assert_unknown(&["add [1 1]"; 200].join(", "), |_| (), "key 1 exceed");
    assert_unknown("add [1 1]", |op| op.index %= 100, "indexes");
    assert_unknown("add [1 1]", |op| op.time = op.index % 100, "times");
}

/// Checks a write and a read of each of many keys. `fields` has the other fields of their four ops.
fn write_and_read(fields: [&Value; 4]) -> Report {
    let mut text = String::new();
    for key in 0..200 {
        for (at, mut op) in fields.into_iter().cloned().enumerate() {
            op["process"] = json!(0);
            op["key"] = json!(key);
            op["type"] = ["invoke", "ok"][at % 2].into();
            op["f"] = ["write", "read"][at / 2].into();
            text += &(op.to_string() + "\n");
        }
    }
    from_disk(&mut text.as_bytes(), Options::default(), 20_000)
}

#[test]
fn an_answer_in_an_unknown_field_is_not_a_violation() {
    let (value, seen) = (json!({"value": 1}), json!({"seen": 1}));
    let report = write_and_read([&value, &value, &seen, &seen]);
    assert_eq!(report.verdict, Verdict::Unknown);
    assert!(report.reason.unwrap().contains("`seen`"));
}

#[test]
fn a_stray_field_does_not_hide_a_violation() {
    let fields = [Some(1), Some(1), None, Some(2)].map(|value| json!({"value": value, "rack": 1}));
    assert_eq!(write_and_read(fields.each_ref()).verdict, Verdict::Invalid);
}

#[test]
fn a_copy_keeps_its_doubts_on_disk() {
    let write_key = |key: u64| format!("1,write,{key},5,{},{},ok,\n", 2 * key + 1, 2 * key + 2);
    let writes: String = (0..4000).map(write_key).collect();
    let log =
        format!("client,op,key,value,start,end,status,error\n{writes}1,read,1,5,9001,9002,ok,\n");
    for (last, expected) in [
        ("1,read,0,5,9005,9006,ok,", Verdict::Valid),
        ("1,read,0,6,9005,9006,ok,", Verdict::Invalid),
        ("1,read,0,,9005,9006,failed,E_ZORP", Verdict::Unknown),
        (
            "2,write,0,,9003,9004,timeout,\n1,read,0,6,9005,9006,ok,",
            Verdict::Unknown,
        ),
    ] {
        let original = crate::read_text(&format!("{log}{last}\n"));
        assert_eq!(check(&original, &options("")).verdict, expected, "{last}");
        for format in [Format::Jsonl, Format::Blocks] {
            let mut copy = Vec::new();
            write(&original, &mut copy, format).unwrap();
            let report = from_disk(&mut copy.as_slice(), options(""), 100_000);
            assert_eq!(report.verdict, expected, "{last}: {:?}", report.reason);
        }
    }
}

#[test]
fn a_copy_with_an_unknown_field_has_no_verdict_on_disk() {
    let use_key = |key: u64| {
        let time = 4 * key;
        format!(
            "1,write,{key},5,{},{},r1\n1,read,{key},5,{},{},r1\n",
            time + 1,
            time + 2,
            time + 3,
            time + 4
        )
    };
    let log = "client,op,key,value,start,end,rack\n".to_owned()
        + &(0..2000).map(use_key).collect::<Vec<_>>().concat();
    for (mapping, expected) in [
        (json!({}), Verdict::Unknown),
        (json!({"fields": {"rack": "ignore"}}), Verdict::Valid),
    ] {
        let mapping: Mapping = serde_json::from_value(mapping).unwrap();
        let original = mapping
            .read(log.as_bytes(), ReadOptions::default())
            .unwrap();
        assert_eq!(check(&original, &options("")).verdict, Verdict::Valid);
        let mut copy = Vec::new();
        write(&original, &mut copy, Format::Jsonl).unwrap();
        let report = from_disk(&mut copy.as_slice(), options(""), 100_000);
        assert_eq!(report.verdict, expected, "{:?}", report.reason);
        assert_eq!(
            report.reason.is_some_and(|it| it.contains("`rack`")),
            expected == Verdict::Unknown
        );
    }
}
