//! The JSON Schemas accept every shipped file and reject common mistakes.

use boon::{Compiler, SchemaIndex, Schemas};
use ordeal_playbook::schema;
use ordeal_system::shipped;
use ordeal_yaml::source::Document;
use serde_json::Value;

use crate::support::{read, repository};

struct Schema {
    schemas: Schemas,
    index: SchemaIndex,
}

impl Schema {
    fn new(schema: Value) -> Self {
        let (mut schemas, mut compiler) = (Schemas::new(), Compiler::new());
        let name = "schema.json";
        compiler.add_resource(name, schema).expect("JSON");
        let index = compiler.compile(name, &mut schemas);
        let index = index.unwrap_or_else(|error| panic!("invalid JSON Schema: {error:#}"));
        Self { schemas, index }
    }

    fn validate(&self, text: &str) -> Result<(), String> {
        let value: Value = ordeal_yaml::parse(text).expect("YAML");
        let result = self.schemas.validate(&value, self.index);
        result.map_err(|error| format!("{error:#}"))
    }
}

#[test]
fn the_schemas_accept_every_shipped_file() {
    let [playbook, system, matrix] =
        [schema::playbook(), schema::system(), schema::matrix()].map(Schema::new);
    let mut rejected = Vec::new();
    for file in shipped::documents() {
        let schema = match shipped::kind(&file).unwrap() {
            Document::System => &system,
            Document::Matrix => &matrix,
            Document::Playbook => &playbook,
        };
        if let Err(why) = schema.validate(&shipped::text(&file).unwrap()) {
            rejected.push(format!("{file}: {why}"));
        }
    }
    assert!(rejected.is_empty(), "{}", rejected.join("\n\n"));
}

#[test]
fn the_schema_rejects_common_mistakes() {
    let schema = Schema::new(schema::playbook());
    let valid = "name: p\nsystem: {use: s}\nworkloads: [{kind: register, clients: 2n}]\n";
    assert_eq!(schema.validate(valid), Ok(()));
    for mistake in [
        "faults: [{kil: one, every: 5s}]",
        "faults: [{kill: one, evry: 5s}]",
        "faults: [{kill: one, every: 5}]",
        "faults: [{kill: one, every: 5s, until: never}]",
        "faults: [{kill: one, every: 5s, until: {caught-up: 3}}]",
        "faults: [{partition: oval, every: 5s}]",
        "faults: standart",
        "nodes: many",
        "time: {befor: 1s}",
        "time: {before: soon}",
        "expect: {ok: {during: {read: lots}}}",
    ] {
        let text = format!("{valid}{mistake}\n");
        assert!(schema.validate(&text).is_err(), "{mistake} was accepted");
    }
    for incomplete in ["name: p\n", "name: p\nsystem: {use: s}\n"] {
        assert!(
            schema.validate(incomplete).is_err(),
            "{incomplete} was accepted"
        );
    }
}

#[test]
fn the_schema_accepts_a_fault_of_the_system_file() {
    let text = "name: p\nsystem: {use: s}\nworkloads: [{kind: register}]\n\
                faults: [{command: a, every: 5s}, {command: {name: a, on: leader}, every: 5s}]\n";
    assert_eq!(Schema::new(schema::playbook()).validate(text), Ok(()));
}

#[test]
fn a_parameter_can_replace_any_value() {
    let schema = Schema::new(schema::playbook());
    let text = "name: p\nsystem: {use: \"${system}\"}\nnodes: ${nodes}\ntime: {before: \"${t}\"}\n\
                workloads: [{kind: \"${kind}\", clients: \"${clients}\", rate: \"${rate}/s\"}]\n\
                faults: [{partition: \"${shape}\", every: \"${every}\", until: \"${until}\"}]\n";
    assert_eq!(schema.validate(text), Ok(()));
}

/// The keys of a type in a schema.
fn keys(schema: &Value, definition: &str) -> Vec<String> {
    let definition = match definition {
        "" => schema,
        name => &schema["$defs"][name],
    };
    let properties = definition["properties"].as_object();
    let properties = properties.unwrap_or_else(|| panic!("no keys in {definition}"));
    properties.keys().cloned().collect()
}

#[test]
fn the_manual_explains_every_key() {
    let (playbook, system) = (schema::playbook(), schema::system());
    let table = [
        (
            "docs/playbooks.md",
            &playbook,
            &["", "SystemRef", "Time", "Load", "Expect", "MinimumOk"][..],
        ),
        ("docs/faults.md", &playbook, &["FaultEntry"]),
        (
            "docs/systems.md",
            &system,
            &[
                "",
                "Install",
                "Upload",
                "Once",
                "DaemonDefinition",
                "RoleDefinition",
                "TlsDefinition",
                "Probe",
                "Gauges",
                "FaultDefinition",
                "MembersDefinition",
                "ViewDefinition",
                "ClientDefinition",
                "HttpDefinition",
                "ExecDefinition",
                "Operation",
                "Request",
                "Rule",
            ],
        ),
    ];
    let mut missing = Vec::new();
    for (name, schema, definitions) in table {
        let text = read(&repository(name));
        let is_explained =
            |key: &str| text.contains(&format!("{key}:")) || text.contains(&format!("`{key}`"));
        for definition in definitions {
            let unexplained = keys(schema, definition)
                .into_iter()
                .filter(|it| !is_explained(it));
            missing.extend(unexplained.map(|key| format!("{name}: {definition}.{key}")));
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}
