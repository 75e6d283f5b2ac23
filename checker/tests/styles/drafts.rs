//! A few drafts lead to the verdict: their open questions are answered, and no line is added.

use ordeal_checker::Verdict::{self, Invalid, Unknown, Valid};
use ordeal_checker::history::{Mapping, ReadOptions};
use serde_json::{Value, json};

use super::{Files, Style, for_all, report, require, rounds};

const DRAFTS_MAX: usize = 4;

fn draft(files: &Files, mapping: &Mapping) -> String {
    ordeal_checker::draft_mapping(files, mapping, ReadOptions::default()).unwrap()
}

/// Edits drafts until there is a verdict, and returns them without their comments.
fn drafts_until(verdict: Verdict, files: &Files, truth: &Value) -> Result<Vec<String>, String> {
    let (mut mapping, mut drafts) = (Mapping::default(), Vec::new());
    while drafts.len() < DRAFTS_MAX && report(files, &mapping).verdict == Unknown {
        let draft = draft(files, &mapping);
        mapping = edited(&draft, truth);
        let entries = draft.lines().filter(|it| !it.trim_start().starts_with('#'));
        drafts.push(entries.collect::<Vec<_>>().join("\n"));
    }
    require(
        &report(files, &mapping),
        &[verdict],
        &format!("after\n{}", drafts.join("\n----\n")),
    )?;
    Ok(drafts)
}

/// True if a pattern with at most one `*` stands for a text.
fn fits(pattern: &str, text: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => text != "null" && text.starts_with(start) && text.ends_with(end),
        None => pattern == text,
    }
}

/// The draft, with each `OPEN` answered that `truth` has an answer for.
fn edited(draft: &str, truth: &Value) -> Mapping {
    serde_json::from_value(answers(draft, truth)).unwrap()
}

fn answers(draft: &str, truth: &Value) -> Value {
    let (mut mapping, mut path) = (json!({}), Vec::<String>::new());
    for line in draft.lines() {
        let entry = line.trim_start();
        if entry.is_empty() || entry.starts_with('#') {
            continue;
        }
        let mut quoted = serde_json::Deserializer::from_str(entry).into_iter::<String>();
        let (name, rest) = match quoted.next() {
            Some(Ok(name)) => (name, &entry[quoted.byte_offset() + 1..]),
            _ => entry.split_once(':').map(|it| (it.0.into(), it.1)).unwrap(),
        };
        path.truncate((line.len() - entry.len()) / 2);
        let answer = match rest.split("  #").next().unwrap().trim() {
            "" => {
                path.push(name);
                continue;
            }
            "OPEN" => {
                let known = path.iter().fold(truth, |it, name| &it[name]);
                let mut known = known.as_object().into_iter().flatten();
                let answer = known.find(|it| fits(it.0, &name));
                answer.map_or(json!("OPEN"), |it| it.1.clone())
            }
            drafted => json!(drafted),
        };
        path.iter().fold(&mut mapping, |it, name| &mut it[name])[name] = answer;
    }
    mapping
}

#[test]
fn drafts_lead_to_the_verdict_in_any_style() {
    let (mut counts, mut asked, mut answered) = ([0; DRAFTS_MAX + 1], 0, 0);
    for_all(
        rounds(1000) / 10,
        Style::random,
        100..120,
        |files, truth, verdict| {
            let drafts = drafts_until(verdict, files, truth)?;
            counts[drafts.len()] += 1;
            for draft in drafts {
                let open = draft.matches(": OPEN").count();
                asked += open;
                answered += open
                    - answers(&draft, truth)
                        .to_string()
                        .matches("\"OPEN\"")
                        .count();
            }
            Ok(())
        },
    );
    println!(
        "files by their number of drafts: {counts:?}; {answered} of {asked} questions had an answer"
    );
    assert!(asked <= 2 * answered);
}

#[test]
fn a_draft_asks_only_what_can_change_the_verdict() {
    let log = "op,value,host,start,end,status,error\nread,,a,1,2,odd,\nwrite,1,b,3,4,ok,\nread,1,a,5,6,ok,\n";
    for (last, expected) in [("", &[][..]), ("read,,b,7,8,,gone\n", &["gone"])] {
        let draft = draft(
            &[("log".into(), format!("{log}{last}").into())],
            &Mapping::default(),
        );
        let entries = draft.lines().filter(|it| !it.trim_start().starts_with('#'));
        let open = entries.filter_map(|it| Some(it.split_once(": OPEN")?.0.trim()));
        assert_eq!(open.collect::<Vec<_>>(), expected, "{draft}");
    }
}

/// Twenty rounds in which four clients use two keys. In a broken log, the last read is stale.
fn log(header: &str, is_broken: bool, record: fn(&str, Step) -> String) -> Vec<(String, Vec<u8>)> {
    let mut lines = vec![header.to_owned()];
    for round in 0..20 {
        let (first, key) = (100 + 10 * round, ["left", "right"][round as usize % 2]);
        let last = if is_broken && round == 19 {
            first
        } else {
            first + 1
        };
        for (f, old, value, holds) in [
            ("write", 0, first, true),
            ("read", 0, first, true),
            ("cas", first, first + 1, true),
            ("cas", first, first + 2, false),
            ("read", 0, last, true),
        ] {
            let time = 10 * lines.len() as u64;
            let client = lines.len() % 4;
            lines.push(record(
                f,
                Step {
                    client,
                    key,
                    old,
                    value,
                    holds,
                    time,
                },
            ));
        }
    }
    vec![("log".into(), (lines.join("\n") + "\n").into())]
}

#[derive(Clone, Copy)]
struct Step {
    client: usize,
    key: &'static str,
    old: u64,
    value: u64,
    holds: bool,
    time: u64,
}

/// Returns all drafts for the sound log and the broken one.
fn drafts(header: &str, record: fn(&str, Step) -> String, truth: &Value) -> String {
    let drafts = [(false, Valid), (true, Invalid)].map(|(is_broken, verdict)| {
        drafts_until(verdict, &log(header, is_broken, record), truth)
            .unwrap_or_else(|why| panic!("{why}"))
    });
    drafts.concat().join("\n")
}

#[test]
fn a_field_that_only_some_writes_have_is_offered_as_a_condition() {
    let record = |f: &str, it: Step| {
        let api = if f == "read" {
            "GetObject"
        } else {
            "PutObject"
        };
        let old = if f == "cas" {
            it.old.to_string()
        } else {
            String::new()
        };
        let (code, end) = (if it.holds { 200 } else { 412 }, it.time + 5);
        format!(
            "{},{api},{},{},{old},{code},{},{end}",
            it.client, it.key, it.value, it.time
        )
    };
    let truth = json!({
        "fields": {"who": "process", "api": "f", "object": "key", "body": "value", "if_match": "old", "code": "status"},
        "operations": {"GetObject": "read", "PutObject": "write", "PutObject with if_match": "cas"},
        "outcomes": {"code": {"200": "ok", "412": "mismatch"}},
    });
    let draft = drafts(
        "who,api,object,body,if_match,code,start,end",
        record,
        &truth,
    );
    // Keys and clients are offered neither as operations nor as outcomes.
    assert!(
        !draft.contains(" left:") && !draft.contains(" 3:"),
        "{draft}"
    );
}

#[test]
fn the_codes_of_one_operation_are_offered_beside_the_answers_of_others() {
    let record = |f: &str, it: Step| {
        let cells = match f {
            "read" => format!("READ,{},,,{}", it.key, it.value),
            "write" => format!("SET,{},{},,OK", it.key, it.value),
            _ => format!(
                "CAS,{},{},{},{}",
                it.key,
                it.old,
                it.value,
                u8::from(it.holds)
            ),
        };
        format!("{cells},{},{}", it.time, it.time + 5)
    };
    let truth = json!({
        "fields": {"sent": "start", "recv": "end"},
        "answers": {"cas": "applied"},
    });
    drafts("cmd,key,arg1,arg2,reply,sent,recv", record, &truth);
}

#[test]
fn the_parts_of_objects_and_of_urls_are_offered() {
    let record = |f: &str, it: Step| {
        let query = if f == "cas" {
            format!("?cas={}", it.old)
        } else {
            String::new()
        };
        json!({
            "method": if f == "read" { "read" } else { "write" },
            "url": format!("/kv/{}{query}", it.key),
            "http": {"body": {"items": [it.value]}},
            "error": (!it.holds).then_some("mismatch"),
            "start": it.time,
            "end": it.time + 5,
        })
        .to_string()
    };
    let truth = json!({
        "fields": {"url.path": "key", "url.cas": "old", "http.body.items.0": "value"},
        "operations": {"write with url.cas": "cas"},
    });
    drafts("", record, &truth);
}

#[test]
fn a_key_in_a_message_becomes_a_pattern() {
    let log = "op,key,value,start,end,error\nwrite,/a,1,1,2,\nread,/b,,3,4,no node '/b'\n";
    let draft = draft(&[("log".into(), log.into())], &Mapping::default());
    assert!(draft.contains("\"no node '*'\": OPEN"), "{draft}");
}

#[test]
fn enums_and_durations_as_serde_writes_them_are_offered() {
    let record = |f: &str, it: Step| {
        let (request, result) = match f {
            "read" => (
                json!({"Fetch": {"key": it.key}}),
                json!({"Ok": {"Value": it.value}}),
            ),
            "write" => (
                json!({"Store": {"key": it.key, "value": it.value}}),
                json!({"Ok": "Written"}),
            ),
            _ => (
                json!({"Replace": {"key": it.key, "expected": it.old, "value": it.value}}),
                if it.holds {
                    json!({"Ok": "Written"})
                } else {
                    json!({"Err": "Differs"})
                },
            ),
        };
        let time = |ms: u64| json!({"secs": ms / 1000, "nanos": ms % 1000 * 1_000_000});
        json!({"sent": time(it.time), "took": time(5), "request": request, "result": result})
            .to_string()
    };
    let truth = json!({
        "fields": {
            "sent": "start", "took": "duration", "request": "f", "request.key": "key", "request.value": "value",
            "request.expected": "old", "result.Ok.Value": "output",
        },
        "operations": {"Fetch": "read", "Store": "write", "Replace": "cas"},
        "outcomes": {"result.Ok": {"Written": "ok"}, "result.Err": {"Differs": "mismatch"}},
    });
    drafts("", record, &truth);
}

#[test]
fn a_draft_keeps_another_meaning_of_a_field_in_a_cas() {
    let record = |f: &str, it: Step| {
        let token = match f {
            "read" => (it.value + 1000).to_string(),
            "cas" => (it.old + 1000).to_string(),
            _ => String::new(),
        };
        let status = if it.holds { "ok" } else { "mismatch" };
        format!(
            "{f},{},{},{token},{status},{},{}",
            it.key,
            it.value,
            it.time,
            it.time + 5
        )
    };
    let mapping = super::parsed(&json!({"fields": {"token": "version", "token of cas": "old"}}));
    for (is_broken, verdict) in [(false, Valid), (true, Invalid)] {
        let files = log("op,key,value,token,status,start,end", is_broken, record);
        let drafted = edited(&draft(&files, &mapping), &json!({}));
        assert_eq!(report(&files, &drafted).verdict, verdict);
    }
}

#[test]
fn an_operation_may_be_within_an_object_or_have_several_words() {
    let record = |f: &str, it: Step| {
        let request = json!({"verb": format!("do {f}"), "name": it.key, "old": (f == "cas").then_some(it.old), "data": it.value});
        let status = if it.holds { "ok" } else { "mismatch" };
        json!({"cmd": request, "status": status, "start": it.time, "end": it.time + 5}).to_string()
    };
    let truth = json!({
        "fields": {"cmd.verb": "f", "cmd.name": "key", "cmd.old": "old", "cmd.data": "value"},
        "operations": {"do read": "read", "do write": "write", "do cas": "cas"},
    });
    drafts("", record, &truth);
}

#[test]
fn a_field_with_two_values_may_be_the_type_of_events() {
    let record = |f: &str, it: Step| {
        let old = if f == "cas" {
            it.old.to_string()
        } else {
            String::new()
        };
        let status = if it.holds { "ok" } else { "mismatch" };
        let cells = format!("{},{f},{},{old},{},{status}", it.client, it.key, it.value);
        format!(">,{cells}\n<,{cells}")
    };
    let truth = json!({"fields": {"dir": "type"}, "outcomes": {"dir": {">": "invoke", "<": "ok"}}});
    drafts("dir,client,op,key,old,value,status", record, &truth);
}
