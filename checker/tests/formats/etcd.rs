//! The folders of etcd's robustness tests: watches, leases, and what is not understood.

use std::fs;

use ordeal_checker::history::{Format, ReadOptions, read_file};
use ordeal_checker::{Options, Report, Verdict, check};
use serde_json::{Value, json};

use super::assert_misread;
use super::copies::copy;

fn txn(steps: &[Value]) -> Value {
    json!({"Type": "txn", "Txn": {"OperationsOnSuccess": steps}})
}

fn put(key: &str, value: &str, lease: u64) -> Value {
    json!({"Type": "put-operation", "Put": {"Key": key, "Value": {"Value": value}, "LeaseID": lease}})
}

/// A put and its revision, or a delete if the value is empty.
fn event(key: &str, value: &str, revision: u64, is_create: bool) -> Value {
    let type_ = if value.is_empty() {
        "delete-operation"
    } else {
        "put-operation"
    };
    json!({"Type": type_, "Key": key, "Value": {"Value": value}, "Revision": revision, "IsCreate": is_create})
}

/// The requests and the watch of a correct run.
fn sound() -> Value {
    let lease = |type_: &str, field: &str| json!({"Type": type_, field: {"LeaseID": 7}});
    let at = |revision: u64| json!({"Revision": revision});
    let keys = json!({"Type": "range", "Range": {"Start": "/", "End": "0", "KeysOnly": true}});
    let found = json!({"Count": 1, "KVs": [{"Key": "/a", "ModRevision": 3, "Version": 2}]});
    let calls = [
        (txn(&[put("/a", "1", 0)]), at(2)),
        (lease("leaseGrant", "LeaseGrant"), at(2)),
        (txn(&[put("/a", "2", 0), put("/b", "3", 7)]), at(3)),
        (txn(&[put("other", "4", 0)]), json!({"Error": "timeout"})),
        (lease("leaseRevoke", "LeaseRevoke"), at(5)),
        (keys, json!({"Revision": 5, "Range": found})),
    ];
    let calls = calls.iter().zip(1..).map(|((input, output), n): (_, u64)| {
        json!({"ClientId": n, "Input": input, "Output": output, "Call": 10 * n, "Return": 10 * n + 5})
    });
    let mut update = event("/a", "2", 3, false);
    update["PrevValue"] = json!({"Value": {"Value": "1"}, "ModRevision": 2, "Version": 1});
    let responses = json!([
        {"Events": [event("/a", "1", 2, true)], "Time": 12},
        {"Events": [update, event("/b", "3", 3, true)], "Time": 38},
        {"IsProgressNotify": true, "Revision": 4, "Time": 48},
        {"Events": [event("/b", "", 5, false)], "Time": 70},
        {"Error": "required revision has been compacted", "Revision": 9, "Time": 71},
    ]);
    let request = json!({"Key": "/", "Revision": 2, "WithPrefix": true});
    json!({"calls": calls.collect::<Value>(), "watch": {"Request": request, "Responses": responses}})
}

fn check_folder(run: &Value, other_file: &str) -> Report {
    let folder = tempfile::tempdir().unwrap();
    let calls = run["calls"].as_array().unwrap().iter();
    for (name, text) in [
        (
            "client-1/operations.json",
            calls.map(Value::to_string).collect(),
        ),
        ("client-2/watch.json", format!("{:#}", run["watch"])),
        (other_file, String::new()),
    ] {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let history = read_file(folder.path(), ReadOptions::default()).unwrap();
    let report = check(&history, &Options::default());
    for format in [Format::Jsonl, Format::Edn, Format::Blocks] {
        let of_copy = check(&copy(&history, format), &Options::default());
        assert_eq!(
            of_copy.verdict, report.verdict,
            "{format:?}: {:?}",
            of_copy.reason
        );
    }
    report
}

fn check_edited(edits: &[(&str, Value)]) -> Report {
    let mut run = sound();
    for (pointer, value) in edits {
        let (parent, field) = pointer.rsplit_once('/').unwrap();
        match run.pointer_mut(parent).expect(pointer) {
            Value::Array(items) => items[field.parse::<usize>().unwrap()] = value.clone(),
            object => object[field] = value.clone(),
        }
    }
    check_folder(&run, "history.html")
}

#[test]
fn correct_watches_leases_and_ranges_of_keys_are_valid() {
    let no_revision = ("/watch/Request/Revision", json!(0));
    for edits in [
        vec![],
        vec![no_revision.clone(), ("/watch/Responses/0", json!({}))],
        vec![("/watch/Responses/3", json!({}))],
        vec![("/watch/Responses/1/Events/0/PrevValue", Value::Null)],
        vec![("/calls/4/Output", json!({"Error": "timeout"}))],
        vec![no_revision],
    ] {
        let report = check_edited(&edits);
        assert_eq!(report.verdict, Verdict::Valid, "{edits:?}: {report:#?}");
        assert!(report.notes.concat().contains("not history.html"));
    }
}

#[test]
fn each_broken_guarantee_is_found() {
    let events = |events: &[Value]| json!({"Events": events, "Time": 39});
    let (first, second) = (event("/a", "1", 2, true), event("/b", "3", 3, true));
    let kept = json!({"Count": 2, "KVs": [{"Key": "/a", "ModRevision": 3}, {"Key": "/b", "ModRevision": 3}]});
    for (pointer, value, name) in [
        ("/watch/Responses/0", json!({}), "lost-event"),
        ("/watch/Responses/1", json!({}), "lost-event"),
        (
            "/watch/Responses/1",
            events(std::slice::from_ref(&second)),
            "lost-event",
        ),
        (
            "/watch/Responses/3",
            json!({"IsProgressNotify": true, "Revision": 5}),
            "lost-event",
        ),
        ("/watch/Responses/2", events(&[second]), "duplicate-event"),
        ("/watch/Responses/2", events(&[first]), "watch-rewind"),
        ("/watch/Responses/2/Revision", json!(2), "watch-rewind"),
        ("/watch/Request/Revision", json!(3), "watch-rewind"),
        (
            "/watch/Responses/2",
            json!({"IsProgressNotify": true, "Revision": 5, "Time": 60}),
            "late-event",
        ),
        ("/watch/Request/WithPrefix", json!(false), "garbage-event"),
        (
            "/watch/Responses/0/Events/0/Value/Value",
            json!("9"),
            "garbage-event",
        ),
        (
            "/watch/Responses/0/Events/0/IsCreate",
            json!(false),
            "wrong-previous-value",
        ),
        (
            "/watch/Responses/1/Events/0/PrevValue/ModRevision",
            json!(3),
            "wrong-previous-value",
        ),
        ("/watch/Responses/0/Time", json!(3), "stale-revision"),
        ("/calls/5/Output/Range", kept, "wrong-response"),
        (
            "/calls/5/Output/Range/KVs/0/Value",
            json!({"Value": "2"}),
            "wrong-response",
        ),
    ] {
        let report = check_edited(&[(pointer, value)]);
        assert_eq!(report.verdict, Verdict::Invalid, "{pointer}: {report:#?}");
        assert_eq!(report.anomalies[0].name, name, "{pointer}: {report:#?}");
    }
    let on_revoked_lease = [
        ("/calls/5/Input", txn(&[put("/c", "5", 7)])),
        ("/calls/5/Output", json!({"Revision": 6})),
    ];
    assert_eq!(check_edited(&on_revoked_lease).verdict, Verdict::Invalid);
}

/// Nobody revokes the lease. The put of unknown outcome could have made the revision at which its key is gone.
fn with_an_expired_lease() -> Value {
    let keys = json!({"Type": "range", "Range": {"Start": "/", "End": "0", "KeysOnly": true}});
    let mut run = sound();
    run["watch"]["Responses"] = json!([]);
    run["calls"][4]["Input"] = keys;
    run["calls"][4]["Output"] = run["calls"][5]["Output"].clone();
    for call in [4, 5] {
        run["calls"][call]["Output"]["Revision"] = json!(4);
    }
    run
}

#[test]
fn a_history_that_only_an_expired_lease_explains_has_no_verdict() {
    let report = check_folder(&with_an_expired_lease(), "history.html");
    assert_eq!(report.verdict, Verdict::Unknown);
    assert!(report.reason.unwrap().contains("expiry of a lease"));
}

#[test]
fn an_expired_lease_is_no_violation_if_a_later_revision_is_unexplained() {
    // Two more puts time out, too late to have made revision 6.
    let mut run = with_an_expired_lease();
    run["calls"][5]["Output"]["Revision"] = json!(6);
    for client in [7, 8] {
        let mut late = run["calls"][3].clone();
        late["ClientId"] = json!(client);
        late["Call"] = json!(80);
        late["Return"] = json!(85);
        run["calls"].as_array_mut().unwrap().push(late);
    }

    let report = check_folder(&run, "history.html");
    assert_eq!(report.verdict, Verdict::Unknown, "{:?}", report.reason);
    assert!(report.reason.unwrap().contains("after revision 5"));
}

#[test]
fn an_unknown_file_or_field_is_named_and_prevents_a_verdict() {
    for name in [
        "client-2/leases.json",
        "client-3/operations.json.gz",
        "watch.json",
    ] {
        assert_misread(&check_folder(&sound(), name), &[name]);
    }
    assert_misread(
        &check_folder(&sound(), "older/client-3/watch.json"),
        &["older"],
    );
    assert_eq!(
        check_folder(&sound(), "server-0/member/wal").verdict,
        Verdict::Valid
    );
    for (pointer, name) in [
        ("/calls/5/Input/Range/Serializable", "Range.Serializable"),
        ("/watch/Request/NoDeletes", "Request.NoDeletes"),
    ] {
        assert_misread(&check_edited(&[(pointer, json!(true))]), &[name]);
        assert_eq!(
            check_edited(&[(pointer, json!(false))]).verdict,
            Verdict::Valid
        );
    }
}
