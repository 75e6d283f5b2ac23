//! Writes a playbook as a person would: one line for each key, workload and fault, and no default.

use serde_json::{Value, json};

use super::Playbook;

/// These keys come first, in this order. Any other one is the name of a fault or an option.
const FIRST: &str = "name about system use kind nodes seed time before during workloads faults";

/// These come last.
const LAST: &str = "from every at after watch within until for times read_back recast nth then";

pub fn write(playbook: &Playbook) -> String {
    let mut short = json!(playbook);
    prune(&mut short, "", &json!(playbook));
    let lines = ordered(&short).into_iter().map(|(key, value)| match value {
        Value::Array(items) if items.iter().any(Value::is_object) => {
            let items: Vec<String> = items.iter().map(flow).collect();
            format!("{key}:\n  - {}\n", items.join("\n  - "))
        }
        other => format!("{key}: {}\n", flow(other)),
    });
    lines.collect()
}

/// Removes each key below a JSON pointer without which the playbook still means `whole`, and the quotes of numbers.
fn prune(short: &mut Value, pointer: &str, whole: &Value) {
    let children: Vec<String> = match short.pointer(pointer) {
        Some(Value::Object(keys)) => keys.keys().cloned().collect(),
        Some(Value::Array(items)) => (0..items.len()).map(|it| it.to_string()).collect(),
        Some(Value::String(text)) => {
            let number = text.parse::<u64>().ok();
            let mut plain = short.clone();
            if let Some((number, it)) = number.zip(plain.pointer_mut(pointer)) {
                *it = number.into();
                if means(&plain, whole) {
                    *short = plain;
                }
            }
            return;
        }
        _ => return,
    };
    for key in children {
        let mut shorter = short.clone();
        let removed = shorter
            .pointer_mut(pointer)
            .and_then(|it| it.as_object_mut()?.remove(&key));
        if removed.is_some() && means(&shorter, whole) {
            *short = shorter;
        } else {
            prune(short, &format!("{pointer}/{key}"), whole);
        }
    }
}

fn means(short: &Value, whole: &Value) -> bool {
    serde_json::from_value::<Playbook>(short.clone()).is_ok_and(|it| json!(it) == *whole)
}

fn ordered(object: &Value) -> Vec<(&String, &Value)> {
    let mut keys: Vec<_> = object.as_object().into_iter().flatten().collect();
    let position = |list: &str, key: &str| list.split(' ').position(|it| it == key);
    keys.sort_by_key(|(key, _)| {
        (
            position(LAST, key),
            position(FIRST, key).unwrap_or(usize::MAX),
        )
    });
    keys
}

fn flow(value: &Value) -> String {
    match value {
        Value::Array(items) => format!(
            "[{}]",
            items.iter().map(flow).collect::<Vec<_>>().join(", ")
        ),
        Value::Object(_) => {
            let pairs = ordered(value)
                .into_iter()
                .map(|(key, it)| format!("{}: {}", flow(&json!(key)), flow(it)));
            format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
        }
        Value::String(text)
            if text
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || "-_./ ".contains(it))
                && ordeal_yaml::parse::<Value>(text).is_ok_and(|it| it == *value) =>
        {
            text.clone()
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_short_form_has_no_defaults_and_means_the_same() {
        let text = "name: a\nsystem: {use: etcd, with: {version: \"3.10\"}}\nworkloads:\n  - {kind: register, clients: 4, rate: 5/s}\n\
            faults:\n  - {kill: there, from: recovery, after: {rename: \"*.tmp\", nth: 2}, for: 1s}\n";
        assert_eq!(write(&ordeal_yaml::parse(text).unwrap()), text);
        for name in [
            "quickstart",
            "standard",
            "redis/record/redis-manifest",
            "etcd/record/etcd-snapshot",
        ] {
            let playbook = crate::load(name.as_ref(), &[].into()).unwrap().playbook;
            assert_eq!(
                json!(ordeal_yaml::parse::<Playbook>(&write(&playbook)).unwrap()),
                json!(playbook),
                "{name}"
            );
        }
    }
}
