//! Logs in which each operation spells its key in its own way.

use ordeal_checker::Verdict::{Invalid, Unknown, Valid};
use serde_json::{Value, json};

use super::statements::verdict;

/// Two keys, which writes and reads have in different objects. The last read is of "a", whose value is 3.
fn requests(last: u8) -> String {
    let operations = [
        ("write", "a", 1),
        ("read", "a", 1),
        ("write", "a", 3),
        ("write", "b", 2),
        ("read", "b", 2),
        ("read", "a", last),
    ];
    let line = |((f, key, value), at): ((&str, &str, u8), u8)| {
        let (field, request) = match f {
            "read" => ("get", json!({"pk": {"S": key}})),
            _ => ("put", json!({"item": {"pk": {"S": key}}})),
        };
        let record =
            json!({"op": f, field: request, "value": value, "start": 2 * at, "end": 2 * at + 1});
        record.to_string() + "\n"
    };
    operations.into_iter().zip(0..).map(line).collect()
}

#[test]
fn reads_and_writes_may_have_their_keys_in_different_fields() {
    for fields in [
        json!({}),
        json!({"get.pk.S": "key"}),
        json!({"get.pk.S": "key", "put.item": "ignore"}),
    ] {
        assert_eq!(
            verdict(&requests(3), &json!({ "fields": fields })),
            Unknown,
            "{fields}"
        );
    }
    let mapping = json!({"fields": {"get.pk.S": "key", "put.item.pk.S": "key"}});
    assert_eq!(
        [3, 1].map(|last| verdict(&requests(last), &mapping)),
        [Valid, Invalid]
    );
}

#[test]
fn the_url_of_one_operation_may_have_more_than_the_key() {
    let log = |last: &str| {
        format!(
            "op,url,value,start,end\nwrite,/kv/a,1,1,2\nread,/kv/a,1,3,4\ndelete,/kv/a/del,,5,6\nread,/kv/a,{last},7,8\n"
        )
    };
    let mut mapping: Value = json!({"fields": {"url": "key"}});
    assert_eq!(
        ["", "1"].map(|it| verdict(&log(it), &mapping)),
        [Unknown; 2]
    );
    mapping["outcomes"] = json!({"url": {"/kv/*/del": "value", "/kv/*": "value"}});
    assert_eq!(
        ["", "1"].map(|it| verdict(&log(it), &mapping)),
        [Valid, Invalid]
    );
}

#[test]
fn a_read_of_an_unrelated_key_is_still_a_violation() {
    let log = |last: &str| format!("op,key,value,start,end\nwrite,k1,1,1,2\nread,k10,{last},3,4\n");
    assert_eq!(verdict(&log("1"), &json!({})), Invalid);
}

#[test]
fn a_missing_part_of_a_key_keeps_its_place() {
    let log = |last: &str| {
        format!(
            "op,shop,item,value,start,end\nwrite,a,,1,1,2\nwrite,,a,2,3,4\nwrite,a,a,3,5,6\nread,,a,2,7,8\nread,a,,{last},9,10\n"
        )
    };
    let mapping = json!({"fields": {"shop": "key", "item": "key"}});
    assert_eq!(
        ["1", "2", "3"].map(|it| verdict(&log(it), &mapping)),
        [Valid, Invalid, Invalid]
    );
}

#[test]
fn a_copy_does_not_forget_a_key_behind_many_unknown_fields() {
    let names: Vec<String> = (0..20).map(|it| format!("c{it}")).collect();
    let filler = ["x"; 20].join(",");
    let operations = [
        ("write", 1, "a"),
        ("read", 1, "a"),
        ("write", 2, "b"),
        ("read", 2, "b"),
        ("read", 1, "a"),
    ];
    let line = |((f, value, key), at): ((&str, u8, &str), u8)| {
        format!("{f},{value},{},{},{filler},{key}\n", 2 * at, 2 * at + 1)
    };
    let lines: String = operations.into_iter().zip(0..).map(line).collect();
    let log = format!("op,value,start,end,{},shelf\n{lines}", names.join(","));
    assert_eq!(verdict(&log, &json!({})), Unknown);
    assert_eq!(verdict(&log, &json!({"fields": {"shelf": "key"}})), Valid);
}
