//! Mappings that are true, and still leave something open.

use ordeal_checker::Verdict::{self, Invalid, Unknown, Valid};
use ordeal_checker::history::{Format, Mapping, ReadOptions};
use ordeal_checker::models::Answers;
use serde_json::{Value, json};

/// Also requires that a converted copy has the same verdict.
pub(super) fn verdict(text: &str, mapping: &Value) -> Verdict {
    let mapping: Mapping = serde_json::from_value(mapping.clone()).unwrap();
    let verdict = super::report(&[("log".into(), text.into())], &mapping).verdict;
    if let Ok(read) = mapping.read(text.as_bytes(), ReadOptions::default()) {
        let copy = super::copy(&read, Format::Jsonl);
        let of_copy = ordeal_checker::check(&copy, &super::options()).verdict;
        assert!(
            of_copy == verdict,
            "{verdict:?}, but its copy is {of_copy:?}:\n{text}"
        );
    }
    verdict
}

#[test]
fn a_reply_beside_a_value_is_not_taken_for_that_value() {
    let sound = "client,op,value,start,end,reply\n1,add,5,1,2,STORED\n1,add,6,3,4,EXISTS\n1,read,5,5,6,VALUE\n1,delete,-,7,-,NONE\n";
    let mut mapping = json!({
        "operations": {"add": "put if absent"},
        "outcomes": {
            "reply": {"STORED": "ok", "VALUE": "ok", "EXISTS": "mismatch", "NONE": "unknown"},
            "value": {"-": "empty"},
            "end": {"-": "unknown"},
        },
    });
    assert_eq!(verdict(sound, &mapping), Unknown);
    mapping["fields"] = json!({"reply": "outcome"});
    assert_eq!(verdict(sound, &mapping), Valid);
    let twice = sound
        .replace("EXISTS", "STORED")
        .replace("read,5", "read,6");
    assert_eq!(verdict(&twice, &mapping), Invalid);
}

#[test]
fn the_only_key_of_an_object_can_name_the_operation() {
    let lost = r#"{"start": 1, "end": 2, "cmd": {"Write": {"key": "k", "value": 5}}, "res": {"Ok": null}}
{"start": 3, "end": 4, "cmd": {"Read": {"key": "k"}}, "res": {"Err": "Gone"}}
"#;
    let sound = lost.replace(r#""Err": "Gone""#, r#""Ok": 5"#);
    let mapping =
        json!({"fields": {"res.Ok": "output"}, "outcomes": {"res.Err": {"Gone": "absent"}}});
    assert_eq!(
        [lost, &sound].map(|it| verdict(it, &mapping)),
        [Invalid, Valid]
    );
}

#[test]
fn a_count_can_mean_something_else_in_each_operation() {
    let log =
        "client,op,value,old,start,end,rows\n1,write,5,,1,2,0\n1,cas,7,6,3,4,0\n1,cas,8,5,5,6,1\n";
    assert_eq!(verdict(log, &json!({"fields": {"rows": "found"}})), Unknown);
    let mut mapping = json!({"outcomes": {"rows": {"1": "ok", "0": "absent"}}});
    assert_eq!(verdict(log, &mapping), Unknown);
    for (meaning, expected) in [("ok", Valid), ("fail", Invalid)] {
        mapping["outcomes"]["rows of write"] = json!({"0": meaning});
        assert_eq!(verdict(log, &mapping), expected);
    }
}

#[test]
fn the_items_of_a_list_are_fields_and_an_output_can_name_the_error() {
    let log = r#"{"start": "10:00:01", "elapsed": "00:00:00.25", "op": "write", "args": ["k", 5], "reply": ["ok"]}
{"start": "10:00:04", "elapsed": "00:00:00.25", "op": "read", "args": ["k"], "reply": ["ok", 5]}
{"start": "10:00:07", "elapsed": "00:00:00.25", "op": "read", "args": ["k"], "reply": ["error", "gone"]}
"#;
    let mut mapping = json!({"fields": {"args.0": "key", "args.1": "input", "reply.0": "status", "reply.1": "output"}});
    assert_eq!(verdict(log, &mapping), Unknown);
    for (meaning, expected) in [("fail", Valid), ("absent", Invalid)] {
        mapping["outcomes"] = json!({"reply.1": {"gone": meaning}});
        assert_eq!(verdict(log, &mapping), expected);
    }
}

#[test]
fn a_placeholder_is_no_value_although_it_is_an_argument_or_the_initial_one() {
    let start = "op,key,value,start,end\nread,a,-1,1,2\nwrite,a,5,3,4\nread,a,5,5,6\n";
    assert_eq!(
        verdict(&format!("{start}purge,a,-1,7,8\n"), &json!({})),
        Unknown
    );
    let options = ordeal_checker::Options {
        initial: json!(-1),
        ..super::options()
    };
    for (key, expected) in [("a", Unknown), ("b", Invalid)] {
        let log = format!("{start}delete,{key},,7,8\nread,a,-1,9,10\n");
        let history = super::Mapping::default().read(log.as_bytes(), super::ReadOptions::default());
        assert_eq!(
            ordeal_checker::check(&history.unwrap(), &options).verdict,
            expected
        );
    }
}

#[test]
fn a_duration_with_its_own_unit_may_be_rounded_too() {
    let log =
        "op,value,start,elapsed\nwrite,4,10:00:00.1,D\nwrite,5,10:00:02.1,D\nread,4,10:00:02.3,D\n";
    for (duration, expected) in [("00:00:00", Unknown), ("00:00:00.012", Invalid)] {
        assert_eq!(verdict(&log.replace('D', duration), &json!({})), expected);
    }
}

#[test]
fn an_answer_can_have_a_meaning_in_one_operation() {
    let log = "op,value,start,end\nwrite,5,1,2\nread,5,3,4\nread,7,5,6\n";
    for (name, expected) in [("value of read", Valid), ("value of write", Invalid)] {
        assert_eq!(
            verdict(log, &json!({"outcomes": {name: {"7": "fail"}}})),
            expected
        );
    }
}

#[test]
fn a_write_that_finds_no_value_shows_what_a_read_would() {
    let sound = "op,value,start,end,status\nupdate,4,1,2,404\nwrite,5,3,4,200\nread,5,5,6,200\n";
    let lost = format!("{sound}update,6,7,8,404\n");
    let mut mapping = json!({"operations": {"update": "write"}});
    assert_eq!(
        [sound, &lost].map(|it| verdict(it, &mapping)),
        [Valid, Unknown]
    );
    for (meaning, expected) in [("absent", Invalid), ("fail", Valid)] {
        mapping["outcomes"] = json!({"status of update": {"404": meaning}});
        assert_eq!(
            [sound, &lost].map(|it| verdict(it, &mapping)),
            [Valid, expected]
        );
    }
}

#[test]
fn operations_of_different_models_are_asked_for_as_the_file_spells_them() {
    let log = "op,value,start,end\nINSERT,4,1,2\nGET,4,3,4\nREMOVE,,5,6\nPUT,5,7,8\n";
    let (files, mapping) = (
        [("log".into(), log.into())],
        serde_json::from_str("{}").unwrap(),
    );
    let options = ReadOptions::default();
    let draft = ordeal_checker::draft_mapping(&files, &mapping, options).unwrap();
    assert!(
        draft.contains("operations:\n  INSERT: OPEN\n  REMOVE: OPEN\n\n"),
        "{draft}"
    );
}

#[test]
fn a_value_can_be_within_a_text_or_deep_in_an_object() {
    let log = |reply: fn(u64) -> Value, last| {
        let records = (1..=9).flat_map(|it| [
            json!({"op": "write", "arg": it, "start": 4 * it, "end": 4 * it + 1}),
            json!({"op": "read", "reply": reply(it.min(last)), "start": 4 * it + 2, "end": 4 * it + 3}),
        ]);
        records.map(|it| it.to_string() + "\n").collect::<String>()
    };
    let texts = [9, 8].map(|last| log(|it| format!("Some({it})").into(), last));
    let objects = [9, 8].map(|last| log(|it| json!({"rows": [{"n": it}]}), last));
    for (logs, mapping, expected) in [
        (
            &texts,
            json!({"outcomes": {"reply": {"Some(*)": "ok"}}}),
            [Unknown; 2],
        ),
        (
            &texts,
            json!({"fields": {"reply": "outcome"}, "outcomes": {"reply": {"Some(*)": "ok"}}}),
            [Unknown; 2],
        ),
        (
            &texts,
            json!({"outcomes": {"reply": {"Some(*)": "value"}}}),
            [Valid, Invalid],
        ),
        (
            &objects,
            json!({"fields": {"reply.rows.0.n": "output"}}),
            [Valid, Invalid],
        ),
    ] {
        assert_eq!(
            logs.each_ref().map(|it| verdict(it, &mapping)),
            expected,
            "{mapping}"
        );
    }
}

#[test]
fn a_timed_out_write_without_a_value_may_have_written_any() {
    for (value, expected) in [
        ("write,,", Unknown),
        ("cas,,5", Unknown),
        ("write,7,", Valid),
        ("write,6,", Invalid),
    ] {
        let log = format!(
            "op,value,old,start,end,error\nwrite,5,,1,2,\n{value},3,4,timeout\nread,7,,5,6,\n"
        );
        assert_eq!(verdict(&log, &json!({})), expected);
    }
}

#[test]
fn the_parameters_of_a_url_are_no_part_of_its_key() {
    let rounds = (1..=9).map(|it| {
        format!(
            "write,/k?prev={},{it},{it}1,{it}2\nread,/k?raw,{it},{it}3,{it}4\n",
            it - 1
        )
    });
    let sound = "op,url,value,start,end\nwrite,/k,0,1,2\n".to_owned()
        + &rounds.collect::<Vec<_>>().concat();
    let broken = sound.replace("prev=8", "prev=7");
    assert_eq!(verdict(&sound, &json!({"fields": {"url": "key"}})), Unknown);
    let mapping = json!({
        "fields": {"url.path": "key", "url.prev": "old", "url.raw": "ignore"},
        "operations": {"write with url.prev": "cas"},
    });
    assert_eq!(
        [&sound, &broken].map(|it| verdict(it, &mapping)),
        [Valid, Invalid]
    );
}

#[test]
fn a_system_that_loses_every_write_is_still_invalid() {
    for initial in [json!(null), json!(50)] {
        let rounds =
            (1..=9).map(|it| format!("write,{it},{it}1,{it}2\nread,{initial},{it}3,{it}4\n"));
        let log = "op,value,start,end\n".to_owned() + &rounds.collect::<Vec<_>>().concat();
        let history = Mapping::default()
            .read(log.as_bytes(), ReadOptions::default())
            .unwrap();
        let mut options = super::options();
        options.initial = initial;
        assert_eq!(ordeal_checker::check(&history, &options).verdict, Invalid);
    }
}

#[test]
fn a_list_of_arguments_is_not_taken_for_the_written_value() {
    let sound = r#"{"client": 1, "start": 1, "end": 2, "op": "write", "args": [5]}
{"client": 1, "start": 3, "end": 4, "op": "cas", "args": [5, 6], "result": true}
{"client": 1, "start": 5, "end": 6, "op": "read", "result": 6}
"#;
    assert_eq!(
        verdict(sound, &json!({"fields": {"args": "input"}})),
        Unknown
    );
    let stale = sound.replace(r#""result": 6"#, r#""result": 5"#);
    let mapping = json!({"fields": {"args.0": "input", "args.1": "new"}});
    assert_eq!(
        [sound, &stale].map(|it| verdict(it, &mapping)),
        [Valid, Invalid]
    );
}

#[test]
fn a_word_of_an_unknown_text_may_be_the_key() {
    for [write, read] in [
        ["/kv/#", "/kv/#?consistent"],
        ["/put?ttl=0&name=#", "/get?ttl=1&name=#"],
        ["put # now", "get #"],
    ] {
        let [first, second, read] =
            [(write, "a"), (write, "b"), (read, "a")].map(|(text, key)| text.replace('#', key));
        let sound = format!(
            "op,value,start,end,request\nwrite,5,1,2,{first}\nwrite,6,3,4,{second}\nread,5,5,6,{read}\n"
        );
        assert_eq!(verdict(&sound, &json!({})), Unknown, "{sound}");
        let broken = format!("{sound}write,7,7,8,{first}\nread,5,9,10,{read}\n");
        assert_eq!(verdict(&broken, &json!({})), Invalid, "{broken}");
    }
}

#[test]
fn a_time_may_be_rounded_although_its_duration_is_exact() {
    for (anchor, times, expected) in [
        ("end", [2, 10, 12], Unknown),
        ("end", [2, 10, 13], Invalid),
        ("start", [2, 10, 13], Unknown),
        ("start", [2, 10, 14], Invalid),
    ] {
        let [first, second, third] = times;
        let log = format!(
            "client,op,value,{anchor}_ms,duration_ms\n1,write,4,{first},1.25\n1,write,5,{second},2.125\n2,read,4,{third},1.625\n"
        );
        assert_eq!(verdict(&log, &json!({})), expected, "{log}");
    }
}

#[test]
fn an_operation_with_two_open_fields_may_have_the_outcomes_of_both() {
    let log = "op,value,start,end,zip,zap\nwrite,1,1,2,ok,true\nread,1,3,4,ok,true\nwrite,2,5,6,ok,true\nwrite,3,7,8,fail,\nread,3,9,10,ok,true\n";
    assert_eq!(verdict(log, &json!({})), Unknown);
}

#[test]
fn the_type_of_an_answer_does_not_hide_its_code() {
    let log = |operations: &[(&str, Value, &str)]| {
        let events = operations.iter().flat_map(|(op, value, code)| {
            [
                json!({"client": 1, "dir": ">>", "op": op, "value": (*op == "write").then_some(value)}),
                json!({"client": 1, "dir": "<<", "op": op, "value": value, "zap": code}),
            ]
        });
        events.map(|it| it.to_string() + "\n").collect::<String>()
    };
    let start = [
        ("write", json!(1), "FINE"),
        ("read", json!(1), "FINE"),
        ("write", json!(2), "FINE"),
        ("read", json!(2), "FINE"),
    ];
    let sound = log(&[&start[..], &[("read", Value::Null, "LOST")]].concat());
    let broken = log(&[
        &start[..],
        &[("write", json!(3), "NOPE"), ("read", json!(3), "FINE")],
    ]
    .concat());
    let mut mapping =
        json!({"fields": {"dir": "type"}, "outcomes": {"dir": {">>": "invoke", "<<": "ok"}}});
    assert_eq!(
        [&sound, &broken].map(|it| verdict(it, &mapping)),
        [Unknown; 2]
    );
    mapping["outcomes"]["zap"] = json!({"FINE": "ok", "LOST": "unknown", "NOPE": "fail"});
    assert_eq!(
        [&sound, &broken].map(|it| verdict(it, &mapping)),
        [Valid, Invalid]
    );
}

#[test]
fn a_code_for_a_failure_does_not_overrule_a_flag_for_doubt() {
    let sound = "op,value,start,end,code,unsure\nwrite,5,1,2,0,false\nwrite,6,3,4,9,true\nread,6,5,6,0,false\n";
    let broken = sound.replace("true", "false");
    let mut mapping =
        json!({"fields": {"unsure": "unknown"}, "outcomes": {"code": {"0": "ok", "9": "fail"}}});
    assert_eq!(
        [sound, &broken].map(|it| verdict(it, &mapping)),
        [Unknown, Invalid]
    );
    mapping["outcomes"]["unsure"] = json!({"true": "unknown"});
    assert_eq!(
        [sound, &broken].map(|it| verdict(it, &mapping)),
        [Valid, Invalid]
    );
}

#[test]
fn a_message_that_mentions_a_timeout_may_be_a_certain_failure() {
    let log = |status: &str, error: &str, last: u8| {
        format!(
            "op,value,start,end,status,error\nwrite,1,1,2,ok,\nread,,3,4,{status},{error}\nwrite,2,5,6,{status},{error}\n\
             read,{last},7,8,ok,\n"
        )
    };
    for (status, error, meanings, if_seen) in [
        ("error", "lock timeout", json!({}), Unknown),
        ("failed", "lock timeout", json!({}), Unknown),
        ("error", "lock timeout", json!({"lock *": "fail"}), Invalid),
        ("error", "lock timeout", json!({"*": "fail"}), Unknown),
        ("error", "lock timeout", json!({"*": "unknown"}), Valid),
        ("unknown", "lock timeout", json!({}), Valid),
        ("error", "context deadline exceeded", json!({}), Valid),
    ] {
        let mapping = json!({"outcomes": {"error": meanings}});
        assert_eq!(
            [1, 2, 3].map(|last| verdict(&log(status, error, last), &mapping)),
            [Valid, if_seen, Invalid],
            "{status}, {error}, {mapping}"
        );
    }
}

#[test]
fn a_code_overrules_a_status_of_success_unless_its_writes_keep_being_read() {
    let log = |read_back: usize, last: &str| {
        let mut rows = Vec::new();
        for (value, zap) in (1..).zip([vec![1; 4], vec![7; read_back]].concat()) {
            rows.extend([format!("write,{value},{zap}"), format!("read,{value},1")]);
        }
        rows.extend(["write,20,1", "write,21,7", last].map(str::to_owned));
        let rows = rows.iter().zip(0..);
        let rows = rows.map(|(row, at)| format!("{row},200,{},{}\n", 2 * at, 2 * at + 1));
        "op,value,zap,status,start,end\n".to_owned() + &rows.collect::<String>()
    };
    let refusal = json!({"outcomes": {"zap": {"1": "ok", "7": "fail"}}});
    for (read_back, mapping, expected) in [
        (0, json!({}), [Unknown, Unknown]),
        (0, refusal, [Valid, Invalid]),
        (4, json!({}), [Invalid, Valid]),
    ] {
        assert_eq!(
            ["read,20,1", "read,21,1"].map(|last| verdict(&log(read_back, last), &mapping)),
            expected,
            "{read_back}, {mapping}"
        );
    }
}

#[test]
fn a_delete_may_count_the_keys_that_existed() {
    let model = ordeal_checker::models::register::MODEL.with_answers(Answers::Existed);
    let verdicts = [0, 1].map(|last| {
        let log = format!("op,input,output,start,end\nwrite,5,,1,2\ndelete,,1,3,4\ndelete,,{last},5,6\nread,,,7,8\nwrite,6,,9,10\nread,,6,11,12\n");
        ordeal_checker::check(&crate::read_text(&log), &ordeal_checker::Options::new(model.clone())).verdict
    });
    assert_eq!(verdicts, [Valid, Invalid]);
}

#[test]
fn a_field_has_its_meaning_also_if_its_first_value_was_split_into_parts() {
    let log = |last: u64| {
        let records = [
            json!({"op": "read", "reply": [null]}),
            json!({"op": "write", "value": 1, "reply": "stored"}),
            json!({"op": "write", "value": 2, "reply": "full"}),
            json!({"op": "read", "reply": [last]}),
        ];
        let timed = records.into_iter().zip(0..).map(|(mut record, at)| {
            (record["start"], record["end"]) = (json!(10 * at), json!(10 * at + 5));
            record.to_string() + "\n"
        });
        timed.collect::<String>()
    };
    let mapping = json!({
        "fields": {"reply": "outcome", "reply.0": "output"},
        "outcomes": {"reply": {"stored": "ok", "full": "fail"}},
    });
    assert_eq!(
        [1, 2].map(|it| verdict(&log(it), &mapping)),
        [Valid, Invalid]
    );
}
