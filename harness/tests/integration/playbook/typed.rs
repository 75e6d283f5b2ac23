//! Playbooks, matrices and system files as people type them: another spelling means the same, or is
//! refused with its line.

use std::collections::BTreeMap;

use ordeal_playbook::{matrix, schema};
use ordeal_runner::Plan;
use ordeal_yaml::source::Source;
use serde_json::{Value, json};

use crate::support::{Folder, assert_contains, read, repository};

const PLAYBOOK: &str = "\
name: typed
parameters: {keys: 5, sessions: true}
system: {use: raft-node}
nodes: 5
flight_recorder: false
workloads:
  - {kind: register, keys: 5}
faults:
  - {kill: [n1, n2], at: [1s, 9s], for: 2s ± 1s}
  - {kill: [n1, n2], at: [5s], for: 2s ± 1s}
";

fn plan(text: &str, set: &[(&str, &str)]) -> Result<Plan, String> {
    let folder = Folder::new();
    folder.write("base.yaml", "\u{feff}---\r\nseed: 3\r\n---\r\n");
    let set = set.iter().map(|(name, it)| ((*name).into(), (*it).into()));
    let plan = Plan::read(&folder.write("p.yaml", text), &set.collect(), Some(1));
    plan.map_err(|error| error.to_string())
}

#[track_caller]
fn meaning(text: &str, set: &[(&str, &str)]) -> Value {
    let plan = plan(text, set).unwrap_or_else(|error| panic!("{error}"));
    json!({"playbook": plan.loaded.playbook, "parameters": plan.system.parameters})
}

#[track_caller]
fn changed(text: &str, old: &str, new: &str) -> String {
    assert!(text.contains(old), "{old}");
    text.replacen(old, new, 1)
}

#[track_caller]
fn assert_fits(schema: Value, text: &str) {
    let (mut schemas, mut compiler) = (boon::Schemas::new(), boon::Compiler::new());
    compiler.add_resource("schema.json", schema).unwrap();
    let index = compiler.compile("schema.json", &mut schemas).unwrap();
    let (file, text) = ("p.yaml".into(), text.to_owned());
    let value: Value = Source { file, text }.parse().unwrap();
    schemas
        .validate(&value, index)
        .unwrap_or_else(|error| panic!("{error:#}"));
}

#[test]
fn other_spellings_make_the_same_playbook_and_fit_the_schema() {
    let spellings = [
        ("{use: raft-node}", "raft-node"),
        ("nodes: 5", "nodes: \"5\""),
        ("recorder: false", "recorder: no"),
        ("register, keys: 5", "register, keys: ${keys}"),
        ("\n  - {kind", " {kind"),
        (
            "{kill: [n1, n2], at: [1s, 9s], for: 2s ± 1s}",
            "&first\n    kill: n1, n2\n    at: 1s, 9s\n    for: 2s +/- 1s",
        ),
        (
            "{kill: [n1, n2], at: [5s], for: 2s ± 1s}\n",
            "{<<: *first, at: 5s}\n---\n",
        ),
    ];
    let (expected, mut text) = (meaning(PLAYBOOK, &[]), PLAYBOOK.to_owned());
    for (old, new) in spellings {
        text = changed(&text, old, new);
        assert_eq!(meaning(&text, &[]), expected, "{text}");
        assert_fits(schema::playbook(), &text);
    }
    let windows = format!("\u{feff}include: base.yaml\n{text}").replace('\n', "\r\n");
    assert_eq!(meaning(&windows, &[])["playbook"]["seed"], 3);

    let head = PLAYBOOK.split_once("faults:").unwrap().0;
    let [one, list] = ["{at: 1s, kill: n1}", "[{at: 1s, kill: n1}]"];
    let faults = |faults| meaning(&format!("{head}faults: {faults}"), &[]);
    assert_eq!(faults(one), faults(list));
}

#[test]
fn a_parameter_has_the_type_of_its_default_wherever_it_is_set() {
    let with = |values| changed(PLAYBOOK, "raft-node", &format!("raft-node, with: {values}"));
    for (name, typed, expected) in [
        ("sessions", "no", json!(false)),
        ("sessions", "Off", json!(false)),
        ("sessions", "'false'", json!(false)),
        ("sessions", "on", json!(true)),
        ("bugs", "stale-reads", json!(["stale-reads"])),
        ("bugs", "'a, b'", json!(["a", "b"])),
        ("groups", "'2'", json!(2)),
        ("binary", "1.10", json!("1.10")),
    ] {
        let in_file = meaning(&with(format!("{{{name}: {typed}}}")), &[]);
        let by_flag = meaning(PLAYBOOK, &[(&format!("system.{name}"), typed)]);
        for found in [in_file, by_flag] {
            assert_eq!(found["parameters"][name], expected, "{typed}");
        }
    }
    let passed_on = with("{sessions: \"${sessions}\"}".into());
    assert_eq!(
        meaning(&passed_on, &[("sessions", "no")])["parameters"]["sessions"],
        false
    );

    let folder = Folder::new();
    folder.write("p.yaml", &passed_on);
    let text = "name: m\nplaybooks: p.yaml\nseeds: '1'\nset:\n  sessions: yes, no\n  keys: 7\n";
    assert_fits(schema::matrix(), text);
    let matrix = matrix::read(&folder.write("m.yaml", text)).unwrap();
    let cells = matrix.cells(&BTreeMap::new(), 1).unwrap();
    let plans = cells
        .iter()
        .map(|cell| Plan::of_cell(cell, "m", 2).unwrap());
    let sessions: Vec<Value> = plans
        .map(|it| it.system.parameters["sessions"].clone())
        .collect();
    assert_eq!(sessions, [true, false]);
}

#[test]
fn a_value_of_another_type_is_refused_with_its_line() {
    for (old, new, line, expected) in [
        (
            "raft-node",
            "raft-node, with: {sessions: maybe}",
            3,
            "`true` or `false`",
        ),
        (
            "raft-node",
            "raft-node, with: {groups: many}",
            3,
            "a number",
        ),
        ("raft-node", "raft-node, with: {bugs: {a: b}}", 3, "a list"),
        ("register", "register, with: {reads: [stale]}", 7, "text"),
        (
            "kill: [n1, n2], at: [5s]",
            "upgrade: {with: {retries: no}}, at: 5s",
            10,
            "a number",
        ),
    ] {
        let error = plan(&changed(PLAYBOOK, old, new), &[]).unwrap_err();
        assert_contains(
            &error,
            &[&format!("p.yaml:{line}:"), &format!("expected {expected}")],
        );
    }
    for (name, value) in [("keys", "many"), ("sessions", "2")] {
        let error = plan(PLAYBOOK, &[(name, value)]).unwrap_err();
        assert_contains(
            &error,
            &[
                "p.yaml:2:",
                &format!("`{value}` for the parameter `{name}`"),
            ],
        );
    }
    // Units are checked where the parameter is used.
    let clients = changed(PLAYBOOK, "register,", "register, clients: ${keys},");
    assert_eq!(
        meaning(&clients, &[("keys", "2n")])["playbook"]["workloads"][0]["clients"],
        "2n"
    );
}

#[test]
fn a_system_file_takes_the_same_spellings_but_no_command_line() {
    let text = read(&repository("playbooks/raft-node/raft-node.yaml"));
    let compile = |text: String| {
        let file = "system.yaml".into();
        ordeal_system::compile(&Source { file, text }, &BTreeMap::new(), Vec::new())
    };
    let mut typed = text.clone();
    for (old, new) in [
        ("sessions: false", "sessions: no"),
        ("data: [/var/lib/ordeal/data]", "data: /var/lib/ordeal/data"),
        ("harmless: true", "harmless: yes"),
        ("{info: true", "{info: yes"),
        ("args: [--join]", "args: --join"),
        ("plus: 9", "plus: '9'"),
    ] {
        typed = changed(&typed, old, new);
    }
    assert_fits(schema::system(), &typed);
    let definition = |text| format!("{:?}", compile(text).unwrap().definition);
    assert_eq!(definition(typed), definition(text.clone()));

    for commands in [
        "mkdir -p /srv/db",
        "[mkdir, -p, /srv/db]",
        "[[sync], rm -r /srv/db]",
    ] {
        let error = compile(format!("prepare: {commands}\n{text}")).unwrap_err();
        assert_contains(
            &error.to_string(),
            &["system.yaml:1:", "a list of its words"],
        );
    }
}
