//! Recordings of etcd's robustness tests, and a comparison of their model with trying every order.

use std::collections::BTreeMap;

use ordeal_checker::{Options, Verdict, check};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::random::{rounds, seed};
use crate::read_text;

/// The revision, and each key as a range returns it.
pub(crate) type Store = (u64, BTreeMap<String, Value>);

pub(crate) fn request(rng: &mut StdRng) -> Value {
    let key = ["a", "b"][rng.random_range(0..2)];
    let step = match rng.random_range(0..5) {
        limit @ 0..2 => {
            return json!({"Type": "range", "Range": {"Start": "a", "End": "z", "Limit": limit + 1}});
        }
        2 => json!({"Type": "delete-operation", "Delete": {"Key": key}}),
        value => {
            json!({"Type": "put-operation", "Put": {"Key": key, "Value": {"Value": value.to_string()}}})
        }
    };
    let conditions = json!([{"Key": key, "ExpectedRevision": rng.random_range(0..4)}]);
    let conditions = rng.random_bool(0.3).then_some(conditions);
    json!({"Type": "txn", "Txn": {"Conditions": conditions, "OperationsOnSuccess": [step]}})
}

pub(crate) fn respond((revision, keys): &mut Store, request: &Value) -> Value {
    if let Some(limit) = request["Range"]["Limit"].as_u64() {
        let found: Vec<_> = keys.values().take(limit as usize).collect();
        return json!({"Revision": revision, "Range": {"KVs": found, "Count": keys.len()}});
    }
    let (condition, step) = (
        &request["Txn"]["Conditions"][0],
        &request["Txn"]["OperationsOnSuccess"][0],
    );
    if let Some(key) = condition["Key"].as_str()
        && *keys.get(key).map_or(&json!(0), |it| &it["ModRevision"])
            != condition["ExpectedRevision"]
    {
        return json!({"Revision": revision, "Txn": {"Failure": true}});
    }
    let deleted = u64::from(
        step["Delete"]["Key"]
            .as_str()
            .and_then(|key| keys.remove(key))
            .is_some(),
    );
    *revision += deleted;
    if let Some(key) = step["Put"]["Key"].as_str() {
        *revision += 1;
        keys.insert(
            key.into(),
            json!({"Key": key, "Value": step["Put"]["Value"], "ModRevision": revision}),
        );
    }
    json!({"Revision": revision, "Txn": {"Results": [{"Deleted": deleted}]}})
}

fn is_linearizable(store: &Store, calls: &[&Value]) -> bool {
    let is_known = |call: &Value| call["Output"]["Error"].is_null();
    let Some(end) = calls
        .iter()
        .filter(|it| is_known(it))
        .map(|it| it["Return"].as_u64())
        .min()
    else {
        return true;
    };
    (0..calls.len()).any(|at| {
        let (mut store, mut rest) = (store.clone(), calls.to_vec());
        let call = rest.remove(at);
        call["Call"].as_u64() <= end
            && (respond(&mut store, &call["Input"]) == call["Output"] || !is_known(call))
            && is_linearizable(&store, &rest)
    })
}

fn verdict(calls: &[Value]) -> Verdict {
    let lines: Vec<String> = calls.iter().map(Value::to_string).collect();
    crate::verdict_of_model(&check(&read_text(&lines.join("\n")), &Options::default()))
}

#[test]
fn the_model_agrees_with_trying_every_order() {
    let mut rng = StdRng::seed_from_u64(seed());
    let mut counts = [0; 3];
    for _ in 0..rounds(3000) {
        let mut stores = vec![(1, BTreeMap::new())];
        let calls = [0, 1, 2, 3, 4, 5].map(|client| {
            // Sometimes the store forgets requests.
            let forgotten = if rng.random_bool(0.2) { rng.random_range(0..=client) } else { 0 };
            let (mut store, input) = (stores[client - forgotten].clone(), request(&mut rng));
            let mut output = respond(&mut store, &input);
            stores.push(store);
            if rng.random_bool(0.25) {
                output = json!({"Error": "timeout"});
            }
            let [call, end] = [0..3, 3..6].map(|delay| 3 * client + 2 * rng.random_range(delay));
            json!({"ClientId": client, "Input": input, "Output": output, "Call": call, "Return": end})
        });
        let found = verdict(&calls);
        assert_eq!(
            found == Verdict::Valid,
            is_linearizable(&stores[0], &calls.each_ref()),
            "{}",
            json!(calls)
        );
        counts[found as usize] += 1;
    }
    let [valid, invalid, unknown] = counts;
    assert!(
        valid > 100 && invalid > 100 && invalid > 5 * unknown,
        "{counts:?}"
    );
}

#[test]
fn hashes_old_revisions_leases_and_missing_clients() {
    let calls = |lease: u32, revision: u32| {
        let put = json!({"Key": "k", "Value": {"Value": "a text of more than 20 letters"}, "LeaseID": lease});
        let put = json!({"Type": "txn", "Txn": {"OperationsOnSuccess": [{"Type": "put-operation", "Put": put}]}});
        let get = json!({"Type": "range", "Range": {"Start": "k", "Revision": revision}});
        let found = json!({"Count": 1, "KVs": [{"Key": "k", "Value": {"Hash": 3_573_519_299_u32}, "ModRevision": 2}]});
        [
            json!({"ClientId": 0, "Call": 1, "Return": 2, "Input": put, "Output": {"Revision": 2}}),
            json!({"ClientId": 1, "Call": 3, "Return": 4, "Input": get, "Output": {"Revision": 2, "Range": found}}),
        ]
    };
    assert_eq!(verdict(&calls(0, 2)), Verdict::Valid);
    assert_eq!(verdict(&calls(0, 1)), Verdict::Invalid);
    assert_eq!(verdict(&calls(7, 0)), Verdict::Valid);
    assert_eq!(verdict(&calls(0, 0)[1..]), Verdict::Unknown);
}
