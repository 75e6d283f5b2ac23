//! Finds the expressions, templates, requests and commands of a system file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ordeal_runner::placeholders;
use ordeal_system::{System, nodes_needed};
use ordeal_yaml::source::{Source, YamlError};
use serde_json::Value;

use super::check_cases;
use crate::support::{Run, ordeal, read, repository};

const EXPRESSIONS: &str = "again answer answers changing committed electors error fail for groups history id info lag leader learners \
    list node nodes ok quorum retries revision slot slots value version voters when wiped";
const TEMPLATES: &str = "address args authority body certificate data env files folder from headers key names package path ports \
    server-name to";
/// Each is a command, a request, or a list of those.
const COMMANDS: &str = "add add-learner argv check chores command commands demote heal init install prepare promote readdress readmit \
    remove replace restore save settle transfer verify";
const SECTIONS: &str = "alarms backup build client commit daemon exec faults gauges health http members messages once operations \
    outcome raft ready request roles run_as session state stored tls upload view";
/// Ordeal evaluates nothing below these against a node. `sources` and `promises` have tests of their own.
const PLAIN: &str = "about adds-only-when-healthy clients crash_log destroys_data extends frame harmless kinds learners-max log \
    method mode name on other_logs outside packages parameters promises python python_without_apt redeploy rest secret secrets shared \
    sources start_in_turn starts stop_log supervised timeout trace user within";
/// The user chooses the keys in these.
const MAPS: &str = "answers chores env faults files headers operations roles";

fn has(list: &str, key: &str) -> bool {
    list.split_whitespace().any(|word| word == key)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Expression,
    Template,
    /// The first word of a command.
    Program,
}

/// A text in a system file.
#[derive(Clone, Debug)]
pub(super) struct Site {
    pub(super) pointer: String,
    pub(super) kind: Kind,
}

/// The first site for each path of the schema's keys, such as `operations.outcome.ok`.
pub(super) fn sites(file: &Value) -> BTreeMap<String, Site> {
    fn visit(
        value: &Value,
        pointer: &str,
        keys: &[&str],
        is_map: bool,
        found: &mut BTreeMap<String, Site>,
    ) {
        match value {
            Value::Object(fields) => {
                for (key, field) in fields {
                    let pointer = format!("{pointer}/{}", key.replace('/', "~1"));
                    if is_map {
                        visit(field, &pointer, keys, false, found);
                    } else if !has(PLAIN, key) {
                        visit(
                            field,
                            &pointer,
                            &[keys, &[key]].concat(),
                            has(MAPS, key),
                            found,
                        );
                    }
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    visit(item, &format!("{pointer}/{index}"), keys, false, found);
                }
            }
            Value::Null => {}
            _ => {
                let kind = match keys[keys.len() - 1] {
                    key if has(EXPRESSIONS, key) => Kind::Expression,
                    key if has(COMMANDS, key) => Kind::Program,
                    _ => Kind::Template,
                };
                let pointer = pointer.to_owned();
                found
                    .entry(keys.join("."))
                    .or_insert(Site { pointer, kind });
            }
        }
    }
    let mut found = BTreeMap::new();
    visit(file, "", &[], false, &mut found);
    found
}

fn compile(file: &Path, text: String) -> Result<System, YamlError> {
    let source = Source {
        file: file.into(),
        text,
    };
    let nodes = nodes_needed(&source, &[].into(), 3);
    ordeal_system::compile(&source, &[].into(), placeholders(nodes, nodes))
}

/// A system file together with those that it extends.
pub(super) fn merged(file: &Path, text: String) -> Result<Value, YamlError> {
    compile(file, text)?.source.parse()
}

fn keys_of_schema() -> BTreeSet<String> {
    fn visit(root: &Value, schema: &Value, keys: &mut BTreeSet<String>) {
        if let Some(pointer) = schema["$ref"].as_str() {
            visit(root, root.pointer(&pointer[1..]).unwrap(), keys);
        }
        let properties = schema["properties"].as_object().into_iter().flatten();
        for (key, inner) in properties.filter(|(key, _)| !has(PLAIN, key)) {
            keys.insert(key.clone());
            visit(root, inner, keys);
        }
        let choices = ["anyOf", "oneOf", "allOf"]
            .into_iter()
            .filter_map(|key| schema[key].as_array());
        let parts = ["items", "additionalProperties"]
            .into_iter()
            .filter_map(|key| schema.get(key));
        choices
            .flatten()
            .chain(parts)
            .for_each(|inner| visit(root, inner, keys));
    }
    let schema = ordeal("playbook schema --system").exits(0).json();
    let mut keys = BTreeSet::new();
    visit(&schema, &schema, &mut keys);
    keys
}

#[test]
fn a_misspelled_variable_is_refused_in_every_key_of_the_schema() {
    let unshipped = "{extends: raft-node, parameters: {sessions: true}, \
        tls: {authority: a, certificate: b, key: c, server-name: d}, \
        faults: {own: {install: [a], verify: [b], heal: [c]}}, client: {outcome: [{fail: false, leader: none, node: none}, ...]}}";
    let mut files = Vec::from(
        [unshipped, super::SYSTEM].map(|text| (repository("system.yaml"), text.to_owned())),
    );
    for folder in std::fs::read_dir(repository("playbooks")).unwrap() {
        let folder = folder.unwrap().path();
        for suffix in [".yaml", "-tls.yaml", "-cluster.yaml"] {
            let file = folder.join(format!("{}{suffix}", folder.file_name().unwrap().display()));
            files.extend(file.exists().then(|| (file.clone(), read(&file))));
        }
    }
    files[2..].sort();
    let mut cases = BTreeMap::new();
    for (file, text) in files {
        let mut whole = merged(&file, text).unwrap();
        // A section that is switched off is not checked.
        if whole["groups"]["when"].is_string() {
            whole["parameters"]["groups"] = 2.into();
        }
        if whole["raft"]["when"].is_string() {
            whole["raft"]["when"] = "true".into();
        }
        for (name, site) in sites(&whole) {
            cases
                .entry(name)
                .or_insert_with(|| (file.clone(), whole.clone(), site));
        }
    }
    let mut escaped = keys_of_schema();
    escaped.retain(|key| {
        let is_listed = [EXPRESSIONS, TEMPLATES, COMMANDS, SECTIONS]
            .iter()
            .any(|list| has(list, key));
        !is_listed
            || !cases
                .keys()
                .any(|name| name.split('.').any(|part| part == key))
    });
    assert!(
        escaped.is_empty(),
        "list these keys above, and use them in a system file: {escaped:?}"
    );
    check_cases(
        Vec::from_iter(cases),
        usize::MAX,
        |(file, mut whole, site)| {
            let damage = if site.kind == Kind::Expression {
                "saboteur"
            } else {
                "{{ saboteur }}"
            };
            *whole.pointer_mut(&site.pointer).unwrap() = damage.into();
            match compile(&file, format!("{whole:#}")) {
                Err(error) if error.message.contains("saboteur") && error.place.is_some() => Ok(()),
                Err(error) => Err(error.to_string()),
                Ok(_) => Err("it is accepted".into()),
            }
        },
    );
}
