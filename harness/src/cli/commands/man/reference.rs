//! The reference pages of the manual, generated from the definitions that the program itself uses.

use std::collections::BTreeSet;

use ordeal_checker::models;
use ordeal_playbook::matrix::Matrix;
use ordeal_playbook::{Playbook, operations};
use ordeal_store::verdict::Results;
use serde_json::Value;

use crate::cli::Exit;

/// The file name and the Markdown text of each page.
pub(super) fn pages() -> Vec<(&'static str, String)> {
    // Without the alternatives that let a parameter replace any value.
    let playbook = schemars::schema_for!(Playbook).to_value();
    let matrix = schemars::schema_for!(Matrix).to_value();
    let system = schemars::schema_for!(ordeal_system::Definition).to_value();
    let results = schemars::schema_for!(Results).to_value();
    let faults = &playbook["$defs"]["FaultEntry"];
    let whole = |title, schema: &Value| schema_page(title, schema, schema);
    let mut command = crate::cli::command()
        .term_width(100)
        .disable_help_subcommand(true);
    command.build();
    vec![
        ("campaign.md", whole("Campaign schema", &matrix)),
        (
            "commands.md",
            format!("# Commands\n\n{}", help(&mut command)),
        ),
        ("exit-codes.md", exit_codes()),
        ("faults.md", schema_page("Fault schema", faults, &playbook)),
        ("models.md", models()),
        ("playbook.md", whole("Playbook schema", &playbook)),
        ("results.md", whole("results.json", &results)),
        ("system.md", whole("System schema", &system)),
        (
            "workloads.md",
            format!("# Workloads\n\n{}", operations::markdown()),
        ),
    ]
}

/// The help of a command and of all its subcommands. Global options are only shown once.
fn help(command: &mut clap::Command) -> String {
    let name = command.get_bin_name().unwrap_or("ordeal").to_owned();
    let mut shown = command.clone().mut_args(|it| {
        let is_hidden = it.is_hide_set() || (it.is_global_set() && name != "ordeal");
        it.hide(is_hidden)
    });
    let mut text = format!("## {name}\n\n```text\n{}```\n\n", shown.render_long_help());
    text.extend(
        command
            .get_subcommands_mut()
            .filter(|it| !it.is_hide_set())
            .map(help),
    );
    text
}

fn exit_codes() -> String {
    let schema = schemars::schema_for!(Exit).to_value();
    let rows = alternatives(&schema).map(|variant| {
        let exit: Exit = serde_json::from_value(variant["const"].clone()).expect("a variant");
        [(exit as u8).to_string(), description(variant)]
    });
    format!("# Exit codes\n\n{}", table(["code", "meaning"], rows))
}

fn models() -> String {
    let format = |format: &models::Format| match format.text {
        "ignored" => String::new(),
        text => format!("{text}: `{}`", format.example),
    };
    let mut parts = vec!["# Models\n".to_owned()];
    for model in models::ALL {
        let rows = model.operations.iter().map(|operation| {
            let names = format!("`{}`", operation.names.join("`, `"));
            [
                names,
                format(&operation.argument),
                format(&operation.answer),
            ]
        });
        parts.push(format!("## {}\n\n{}\n", model.name(), model.summary));
        parts.push(table(["operation", "argument", "answer"], rows));
    }
    parts.join("\n")
}

/// Describes `top`, and each definition of `schema` that it uses.
fn schema_page(title: &str, top: &Value, schema: &Value) -> String {
    let mut used = BTreeSet::new();
    find_definitions(top, schema, &mut used);
    let mut parts = vec![format!("# {title}\n"), section(top)];
    for name in used {
        parts.extend([format!("## {name}\n"), section(&schema["$defs"][name])]);
    }
    parts.join("\n")
}

fn find_definitions<'a>(part: &'a Value, schema: &'a Value, found: &mut BTreeSet<&'a str>) {
    if let Some(name) = definition_name(part)
        && found.insert(name)
    {
        find_definitions(&schema["$defs"][name], schema, found);
    }
    for inner in entries(part).map(|(_, value)| value).chain(items(part)) {
        find_definitions(inner, schema, found);
    }
}

fn section(schema: &Value) -> String {
    let mut parts = vec![description(schema) + "\n"];
    let has_keys = |schema: &Value| schema["properties"].is_object();
    let (maps, values): (Vec<_>, Vec<_>) = alternatives(schema).partition(|it| has_keys(it));
    if !has_keys(schema) && maps.is_empty() && values.is_empty() {
        parts.push(format!("Value: {}\n", type_of(schema)));
    }
    let values = values.into_iter().filter(|it| it["required"].is_null());
    parts.push(table(
        ["value", "meaning"],
        values.map(|it| [type_of(it), description(it)]),
    ));
    for map in [schema].into_iter().chain(maps) {
        let rows = entries(&map["properties"]).map(|(key, value)| key_row(map, key, value));
        parts.push(table(["key", "value", "default", "meaning"], rows));
    }
    parts.retain(|part| !part.trim().is_empty());
    parts.join("\n")
}

fn key_row(map: &Value, key: &str, value: &Value) -> [String; 4] {
    let default = match &value["default"] {
        _ if items(&map["required"]).any(|it| it == key) => "required".into(),
        // The keys of a map have defaults of their own.
        Value::Null | Value::Object(_) => String::new(),
        default => format!("`{default}`"),
    };
    [
        format!("`{key}`"),
        type_of(value),
        default,
        description(value),
    ]
}

fn type_of(schema: &Value) -> String {
    if let Some(name) = definition_name(schema) {
        return format!("[{name}](#{})", name.to_lowercase());
    }
    let constants = items(&schema["enum"]).chain(schema.get("const"));
    let mut choices: Vec<String> = constants
        .map(|it| format!("`{it}`").replace('"', ""))
        .collect();
    choices.extend(alternatives(schema).map(type_of));
    if choices.is_empty() {
        let types = items(&schema["type"]).chain([&schema["type"]]);
        choices.extend(types.filter_map(Value::as_str).map(|name| match name {
            "array" => format!("list of {}", type_of(&schema["items"])),
            "object" => format!("map of {}", type_of(&schema["additionalProperties"])),
            name => name.to_owned(),
        }));
    }
    if choices.is_empty() {
        return "anything".into();
    }
    choices.join(" or ").replace(" or null", "")
}

fn definition_name(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.strip_prefix("#/$defs/")
}

/// A doc comment on one line, without links to Rust items.
fn description(schema: &Value) -> String {
    let text = schema["description"].as_str().unwrap_or_default();
    text.replace('\n', " ")
        .replace("[`", "`")
        .replace("`]", "`")
}

fn alternatives(schema: &Value) -> impl Iterator<Item = &Value> {
    items(&schema["oneOf"]).chain(items(&schema["anyOf"]))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn entries(map: &Value) -> impl Iterator<Item = (&String, &Value)> {
    map.as_object().into_iter().flatten()
}

/// A Markdown table. Empty if it has no rows.
fn table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let line = |cells: [&str; N]| {
        format!(
            "| {} |\n",
            cells.map(|it| it.replace('|', "\\|")).join(" | ")
        )
    };
    let body: String = rows
        .map(|row| line(row.each_ref().map(String::as_str)))
        .collect();
    if body.is_empty() {
        return body;
    }
    line(head) + &line(["---"; N]) + &body
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ordeal_nemesis::Fault;

    #[test]
    fn the_pages_follow_the_definitions() {
        let pages = BTreeMap::from_iter(super::pages());
        for kind in Fault::KINDS {
            assert!(
                pages["faults.md"].contains(&format!("| `{kind}` |")),
                "{kind}"
            );
        }
        for (page, text) in [
            ("commands.md", "## ordeal lab up\n"),
            ("exit-codes.md", "| 64 | The command line"),
            (
                "playbook.md",
                "| `workloads` | list of [Load](#load) | `[]` |",
            ),
            ("results.md", "| `p99_ms` | number |"),
        ] {
            assert!(pages[page].contains(text), "{}", pages[page]);
        }
    }
}
