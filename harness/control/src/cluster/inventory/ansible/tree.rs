//! Inventories that are trees of groups: Ansible's YAML format, and its JSON listing.

use std::path::PathBuf;

use ordeal_yaml::Value;

use super::groups::{Groups, UNGROUPED, Variables};
use super::ini::add_hosts;
use ordeal_yaml::source::{Place, Source};

/// The key under which Ansible lists an encrypted value.
pub(super) const VAULT: &str = "__ansible_vault";

/// Parses YAML. An error does not quote its line, which may hold a password.
pub(super) fn parse(text: &str) -> Result<Value, String> {
    let source = Source {
        file: PathBuf::new(),
        text: text.to_owned(),
    };
    source.parse().map_err(|error| match error.place {
        Some(Place { line, column }) => format!("{} at line {line} column {column}", error.message),
        None => error.message,
    })
}

/// Reads the output of `ansible-inventory --list`.
pub(super) fn from_listing(text: &str) -> Result<Groups, String> {
    let listing: serde_json::Value = serde_json::from_str(text).map_err(|it| it.to_string())?;
    let mut groups = Groups::default();
    let tree =
        <Value as serde::Deserialize>::deserialize(listing).map_err(|error| error.to_string())?;
    read(&tree, &mut groups)?;
    Ok(groups)
}

/// Adds the groups of a document to an inventory.
pub(super) fn read(tree: &Value, groups: &mut Groups) -> Result<(), String> {
    for (name, group) in named(tree, "the inventory")? {
        if name != "_meta" {
            read_group(&name, group, groups)?;
        }
    }
    for (host, own) in named(&tree["_meta"]["hostvars"], "hostvars")? {
        let own = variables(own, &host)?;
        groups.add(UNGROUPED, &host)?.extend(own);
    }
    Ok(())
}

fn read_group(name: &str, group: &Value, groups: &mut Groups) -> Result<(), String> {
    groups.group(name);
    let parts = match group {
        Value::Sequence(_) => vec![("hosts".to_owned(), group)],
        _ => named(group, name)?,
    };
    for (key, part) in parts {
        let place = format!("{name}: {key}");
        match key.as_str() {
            "vars" => groups
                .group(name)
                .variables
                .extend(variables(part, &place)?),
            "hosts" => {
                for (pattern, own) in named(part, &place)? {
                    let place = format!("{place}: {pattern}");
                    let added = add_hosts(&pattern, &variables(own, &place)?, name, groups);
                    added.map_err(|why| format!("{place}: {why}"))?;
                }
            }
            "children" => {
                for (child, group) in named(part, &place)? {
                    read_group(&child, group, groups)?;
                    groups.group(name).children.insert(child);
                }
            }
            _ => return Err(format!("{place}: expected `hosts`, `children` or `vars`")),
        }
    }
    Ok(())
}

/// The entries of a mapping, or names without values.
fn named<'a>(value: &'a Value, place: &str) -> Result<Vec<(String, &'a Value)>, String> {
    let entries = match value {
        Value::Null => Vec::new(),
        Value::Mapping(entries) => entries.iter().collect(),
        Value::Sequence(names) => names.iter().map(|name| (name, &Value::Null)).collect(),
        name => vec![(name, &Value::Null)],
    };
    let entries = entries.into_iter().map(|(name, value)| {
        let name = scalar(name).ok_or_else(|| format!("{place}: expected names as keys"))?;
        Ok((name, value))
    });
    entries.collect()
}

pub(super) fn variables(value: &Value, place: &str) -> Result<Variables, String> {
    match to_json(value) {
        serde_json::Value::Null => Ok(Variables::new()),
        serde_json::Value::Object(variables) => Ok(variables.into_iter().collect()),
        _ => Err(format!("{place}: expected variables, as `name: value`")),
    }
}

fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Bool(truth) => Some(truth.to_string()),
        _ => None,
    }
}

fn to_json(value: &Value) -> serde_json::Value {
    match value {
        Value::Tagged(tagged) if tagged.tag == "vault" => serde_json::json!({VAULT: ""}),
        Value::Tagged(tagged) => to_json(&tagged.value),
        Value::Sequence(items) => items.iter().map(to_json).collect(),
        Value::Mapping(entries) => {
            if let Some(text) = entries.get("__ansible_unsafe") {
                return to_json(text);
            }
            let entries = entries.iter();
            let entries = entries.filter_map(|(key, value)| Some((scalar(key)?, to_json(value))));
            entries.collect()
        }
        _ => serde_json::to_value(value).unwrap_or_default(),
    }
}
