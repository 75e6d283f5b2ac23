//! JSON Schemas for playbooks, system files and matrices. Editors use them to complete and check.

use ordeal_checker::models;
use ordeal_checker::transactions::NamedLevel;
use ordeal_system::Definition;
use ordeal_yaml::layers::INHERITED;
use ordeal_yaml::scalar::BOOLEANS;
use schemars::transform::{Transform, transform_subschemas};
use schemars::{Schema, json_schema};
use serde_json::{Value, json};

use super::Playbook;
use super::matrix::Matrix;

pub fn playbook() -> Value {
    let mut schema = schemars::schema_for!(Playbook);
    let models: Vec<&str> = models::ALL
        .iter()
        .map(ordeal_checker::Model::name)
        .collect();
    let path = json!({"type": "string", "pattern": "[./]"});
    restrict(
        &mut schema,
        "check",
        "anyOf",
        json!([{"enum": models}, path]),
    );
    restrict(
        &mut schema,
        "level",
        "enum",
        NamedLevel::all().map(NamedLevel::name).collect(),
    );
    Spellings.transform(&mut schema);
    ParametersAnywhere.transform(&mut schema);
    // Included playbooks can supply required keys.
    if let Some(required) = schema.remove("required") {
        let work = json!([{"required": ["workloads"]}, {"required": ["commands"]}]);
        let complete = json!({"required": required, "anyOf": work});
        schema.insert(
            "anyOf".into(),
            json!([complete, {"required": ["name", "include"]}]),
        );
    }
    schema.to_value()
}

/// Lists the possible values of a workload's key. Only the checker knows them.
fn restrict(schema: &mut Schema, key: &str, keyword: &str, values: Value) {
    let pointer = format!("/$defs/Load/properties/{key}");
    let key = schema.pointer_mut(&pointer).and_then(Value::as_object_mut);
    let key = key.expect("a key of a workload");
    key.remove("type");
    key.insert(keyword.into(), values);
}

pub fn system() -> Value {
    let mut complete = with_spellings(schemars::schema_for!(Definition));
    complete["$id"] = "urn:ordeal:complete-system".into();
    let mut partial = schemars::schema_for!(Definition);
    Partial.transform(&mut partial);
    let mut schema = with_spellings(partial);
    schema["if"] = json!({"required": ["extends"]});
    schema["else"] = complete;
    schema
}

pub fn matrix() -> Value {
    with_spellings(schemars::schema_for!(Matrix))
}

/// Allows what a system file that extends another can have: missing keys, null, and the item `...`.
#[derive(Clone)]
struct Partial;

impl Transform for Partial {
    fn transform(&mut self, schema: &mut Schema) {
        transform_subschemas(self, schema);
        schema.remove("required");
        let allow = |inner: &mut Value, other: Value| {
            if inner.is_object() {
                let description = inner.get("description").cloned();
                *inner = json!({"anyOf": [inner.take(), other]});
                if let Some(description) = description {
                    inner["description"] = description;
                }
            }
        };
        for (key, value) in schema.as_object_mut().into_iter().flatten() {
            let null = || json!({"type": "null"});
            match (key.as_str(), value) {
                ("properties", Value::Object(all)) => {
                    all.values_mut().for_each(|it| allow(it, null()));
                }
                ("additionalProperties", value) => allow(value, null()),
                ("items", value) => allow(value, json!({"const": INHERITED})),
                _ => {}
            }
        }
    }
}

fn with_spellings(mut schema: Schema) -> Value {
    Spellings.transform(&mut schema);
    schema.to_value()
}

/// Allows what the reader of YAML converts: words for booleans, numbers in quotes, and a single item or
/// items with commas for a list.
#[derive(Debug, Clone)]
struct Spellings;

impl Transform for Spellings {
    fn transform(&mut self, schema: &mut Schema) {
        transform_subschemas(self, schema);
        let has_type = |name: &str| match schema.get("type") {
            Some(Value::Array(names)) => names.iter().any(|it| it == name),
            only => only.is_some_and(|it| it == name),
        };
        let text = |pattern: &str| json!({"type": "string", "pattern": pattern});
        let others = if has_type("string") {
            return;
        } else if has_type("boolean") {
            let words = BOOLEANS.into_iter().flat_map(<[&str; 2]>::from);
            let any_case = |it: char| format!("[{it}{}]", it.to_ascii_uppercase());
            let words: Vec<String> = words.map(|it| it.chars().map(any_case).collect()).collect();
            vec![
                text(&format!("^({})$", words.join("|"))),
                json!({"enum": [0, 1]}),
            ]
        } else if has_type("integer") || has_type("number") {
            vec![text(r"^\s*[-+]?[0-9.][0-9_.eE+-]*\s*$")]
        } else if let Some(item) = schema.get("items").filter(|_| has_type("array")) {
            vec![item.clone(), text(",")]
        } else {
            return;
        };
        let annotations = ["description", "default"].map(|key| (key, schema.remove(key)));
        let forms = [vec![std::mem::take(schema).to_value()], others].concat();
        *schema = json_schema!({"anyOf": forms});
        for (key, value) in annotations {
            schema
                .ensure_object()
                .extend(value.map(|value| (key.to_owned(), value)));
        }
    }
}

/// Allows `${name}` wherever the schema does not accept any string.
#[derive(Debug, Clone)]
struct ParametersAnywhere;

impl Transform for ParametersAnywhere {
    fn transform(&mut self, schema: &mut Schema) {
        transform_subschemas(self, schema);
        let Some(object) = schema.as_object_mut() else {
            return;
        };
        // A parameter matches several of the alternatives.
        if let Some(choices) = object.remove("oneOf") {
            object.insert("anyOf".into(), choices);
        }
        let is_not_text =
            |name: &Value| matches!(name.as_str(), Some("integer" | "number" | "boolean"));
        let rejects_some_text = object.contains_key("enum")
            || object.contains_key("const")
            || object.contains_key("pattern")
            || match object.get("type") {
                Some(Value::Array(names)) => names.iter().any(is_not_text),
                Some(name) => is_not_text(name),
                None => false,
            };
        if rejects_some_text {
            let about = object.remove("description");
            let original = std::mem::take(object);
            object.insert(
                "anyOf".into(),
                json!([original, {"type": "string", "pattern": r"\$\{.+\}"}]),
            );
            object.extend(about.map(|about| ("description".into(), about)));
        }
    }
}
