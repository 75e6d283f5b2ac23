//! The models that ask for one order of all operations, by trying every order.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::references::simulation::Call;

type State = BTreeMap<String, Value>;

pub(super) const MODELS: &str = "register kv multi-register set counter queue stack priority-queue mutex lock lease append-log list-append rw-register";

/// True if the calls that succeeded, and some of unknown outcome, have a legal order.
pub(super) fn has_order(
    model: &str,
    calls: &[&Call],
    state: &State,
    precedes: fn(&Call, &Call) -> bool,
) -> bool {
    let can_be_first = |at: usize| {
        let (mut rest, mut state) = (calls.to_vec(), state.clone());
        let call = rest.remove(at);
        !rest.iter().any(|it| precedes(it, call))
            && apply(model, call, &mut state)
            && has_order(model, &rest, &state, precedes)
    };
    calls.iter().all(|it| !it.is_ok()) || (0..calls.len()).any(can_be_first)
}

fn list(value: &Value) -> Vec<Value> {
    value.as_array().cloned().unwrap_or_default()
}

fn apply(model: &str, call: &Call, state: &mut State) -> bool {
    if call.f == "txn" {
        return list(&call.answer)
            .iter()
            .all(|step| apply_step(step, state) || !call.is_ok());
    }
    let (state, argument) = (
        state.entry(call.key.to_string()).or_default(),
        &call.argument,
    );
    let returns = |value: Value| !call.is_ok() || call.answer == value;
    // A condition that held may also be acknowledged, and one that did not is no effect.
    let succeeds = |holds: bool| !call.is_ok() || holds == (call.answer != false);
    let tells = |holds: bool| !call.answer.is_boolean() || succeeds(holds);
    let (old, mut items) = (state.clone(), list(state));
    match (model, call.f) {
        ("register" | "kv", f) => {
            let seen = if model == "kv" && old.is_null() {
                json!("")
            } else {
                old.clone()
            };
            *state = match f {
                "write" | "put" | "swap" | "delete" => argument.clone(),
                "cas" if seen == argument[0] => argument[1].clone(),
                "append" | "get-and-append" => {
                    json!([&seen, argument].map(|it| it.as_str().unwrap()).concat())
                }
                _ => old.clone(),
            };
            match f {
                "write" | "put" | "append" => true,
                "cas" => succeeds(seen == argument[0]),
                "delete" => tells(!old.is_null()),
                _ => returns(seen),
            }
        }
        ("counter", f) => {
            let [sum, amount] = [&old, argument].map(|it| it.as_i64().unwrap_or(0));
            *state = json!(if f == "dec" {
                sum - amount
            } else {
                sum + amount
            });
            matches!(f, "add" | "dec") || returns(state.clone())
        }
        ("mutex" | "lock", f) => {
            let owner = json!([
                (model == "lock" && argument.is_null()).then_some(call.process),
                argument
            ]);
            let (before, after) = if f == "acquire" {
                (Value::Null, owner)
            } else {
                (owner, Value::Null)
            };
            if old == before {
                *state = after;
            }
            succeeds(old == before)
        }
        ("lease", _) if !call.is_ok() || call.answer == false => true,
        ("lease", "acquire") => {
            std::mem::replace(state, call.answer.clone()).as_u64() < call.answer.as_u64()
        }
        ("lease", _) => old == *argument,
        ("set", "read") => {
            let answer = list(&call.answer);
            !call.is_ok()
                || answer.len() == items.len() && items.iter().all(|it| answer.contains(it))
        }
        ("set", f) => {
            let is_present = items.contains(argument);
            items.retain(|it| it != argument || f == "contains");
            *state = items
                .into_iter()
                .chain((f == "add").then(|| argument.clone()))
                .collect();
            tells(is_present != (f == "add"))
        }
        (_, "read") => returns(items.into()),
        (_, "dequeue" | "pop" | "extract") => {
            let first = (!items.is_empty()).then(|| items.remove(0));
            *state = items.into();
            returns(first.into())
        }
        (_, f) => {
            items.insert(if f == "push" { 0 } else { items.len() }, argument.clone());
            items.sort_by_key(|it| it.as_u64().filter(|_| f == "insert"));
            *state = items.into();
            true
        }
    }
}

fn apply_step(step: &Value, state: &mut State) -> bool {
    if step[0] == "rp" {
        let rows = state.iter().filter(|it| !it.1.is_null());
        return rows
            .map(|(key, value)| json!([key.parse::<Value>().unwrap(), value]))
            .eq(list(&step[2]));
    }
    let value = state.entry(step[1].to_string()).or_default();
    *value = match step[0].as_str().unwrap() {
        "r" => return *value == step[2] || (value.is_null() && step[2] == json!([])),
        "append" => list(value).into_iter().chain([step[2].clone()]).collect(),
        _ => step[2].clone(),
    };
    true
}
