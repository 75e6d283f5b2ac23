//! Snapshots of everything that programs can depend on: verbs, flags, exit codes, JSON fields, keys of
//! files, HTTP routes and the Python module. They show a reviewer what a change does to users.
//!
//! `ORDEAL_UPDATE=1` rewrites them. `ORDEAL_PROGRAMS=FOLDER` examines the programs of another build.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::fixtures::{self, RELEASE};
use super::node_data::Server;
use crate::support::{Folder, Lab, Run, built, read, repository, wait_until};

type Items = BTreeSet<String>;

fn program(name: &str) -> PathBuf {
    let other = std::env::var_os("ORDEAL_PROGRAMS");
    other.map_or_else(|| built(name), |folder| Path::new(&folder).join(name))
}

fn command(name: &str, line: &str, folder: &Folder) -> Command {
    let mut command = Command::new(program(name));
    command
        .args(line.split_whitespace())
        .current_dir(folder.path());
    command.env_remove("ORDEAL_ON").env_remove("ORDEAL_STORE");
    command
}

/// Compares items with the list of this name.
fn assert_snapshot(name: &str, found: &Items) {
    let file = repository("harness/tests/fixtures/interface").join(format!("{name}.txt"));
    if std::env::var_os("ORDEAL_UPDATE").is_some() {
        let lines: Vec<&str> = found.iter().map(String::as_str).collect();
        fs::write(file, lines.join("\n") + "\n").expect("it is writable");
        return;
    }

    let listed: Items = read(&file).lines().map(str::to_owned).collect();
    let gone: Vec<_> = listed.difference(found).collect();
    let new: Vec<_> = found.difference(&listed).collect();
    assert!(
        gone.is_empty() && new.is_empty(),
        "record this with ORDEAL_UPDATE=1, and give an upgrade step for what is gone\ngone: {gone:#?}\nnew: {new:#?}"
    );
}

#[test]
fn verbs_and_flags_stay() {
    let (mut items, folder) = (Items::new(), Folder::new());
    for name in ["ordeal", "ordeal-node"] {
        read_help(name, "", &folder, &mut items);
    }
    assert_snapshot("commands", &items);
}

/// Collects the flags of a command with their possible values, and those of its subcommands.
fn read_help(name: &str, verbs: &str, folder: &Folder, items: &mut Items) {
    let help = command(name, &format!("help {verbs}"), folder)
        .exits(0)
        .stdout;
    let whole = format!("{name}{verbs}");
    let (mut heading, mut flag) = ("", "");
    for line in help.lines() {
        let words: Vec<&str> = line.split([' ', ',']).filter(|it| !it.is_empty()).collect();
        let indent = line.len() - line.trim_start().len();
        match words[..] {
            [] => {}
            _ if indent == 0 => heading = line,
            _ if heading == "Examples:" => {}
            [first, ..] if heading == "Global options:" && !verbs.is_empty() && first != "-h" => {}
            ["-", value, ..] if !flag.is_empty() => {
                items.insert(format!("{whole} {flag} {}", value.trim_end_matches(':')));
            }
            [first, ..] if indent <= 6 && first.starts_with('-') => {
                for word in words.iter().take_while(|it| it.starts_with('-')) {
                    flag = word;
                    items.insert(format!("{whole} {word}"));
                }
            }
            [verb, ..] if indent == 2 && verb != "help" && lists_verbs(heading, &whole) => {
                read_help(name, &format!("{verbs} {verb}"), folder, items);
            }
            _ => {}
        }
    }
    items.insert(whole);
}

fn lists_verbs(heading: &str, command: &str) -> bool {
    heading == "Commands:" || command == "ordeal" && heading.ends_with(':')
}

#[test]
fn keys_of_files_stay() {
    let (mut items, folder) = (Items::new(), Folder::new());
    for (name, line) in [
        ("playbook", "playbook schema"),
        ("system", "playbook schema --system"),
        ("campaign", "playbook schema --matrix"),
        ("report", "report --schema"),
    ] {
        let schema = command("ordeal", line, &folder).exits(0).json();
        read_schema(name, &schema, &schema, &mut Vec::new(), &mut items);
    }
    assert_snapshot("keys", &items);
}

/// Collects the path of each key and each word that a schema allows, whatever its types are called.
fn read_schema(at: &str, part: &Value, root: &Value, open: &mut Vec<String>, items: &mut Items) {
    if let Some(name) = part["$ref"].as_str()
        && !open.iter().any(|it| it == name)
    {
        open.push(name.to_owned());
        let target = root.pointer(&name[1..]).expect("it is defined");
        read_schema(at, target, root, open, items);
        open.pop();
    }
    let list = |key: &str| part[key].as_array().into_iter().flatten();
    let words = list("enum")
        .chain([&part["const"]])
        .filter_map(Value::as_str);
    items.extend(words.map(|word| format!("{at} = {word}")));
    for (key, value) in part["properties"].as_object().into_iter().flatten() {
        items.insert(format!("{at}.{key}"));
        read_schema(&format!("{at}.{key}"), value, root, open, items);
    }
    let inside = ["items", "additionalProperties"]
        .into_iter()
        .filter_map(|key| part.get(key));
    for other in ["anyOf", "oneOf", "allOf"]
        .into_iter()
        .flat_map(list)
        .chain(inside)
    {
        read_schema(at, other, root, open, items);
    }
}

/// Collects the exit code and the fields of a command with `--json`.
fn read_answer(label: &str, mut command: Command, items: &mut Items) {
    fn fields(at: &str, value: &Value, items: &mut Items) {
        let object = value.as_object().into_iter().flatten();
        // Paths as keys are data, not fields.
        for (key, value) in object.filter(|(key, _)| !key.contains('/')) {
            items.insert(format!("{at}.{key}"));
            fields(&format!("{at}.{key}"), value, items);
        }
        for value in value.as_array().into_iter().flatten() {
            fields(&format!("{at}[]"), value, items);
        }
    }
    let output = command.arg("--json").attempt();
    items.insert(format!("{label}: exit {}", output.code.expect("it exits")));
    fields(&format!("{label}: "), &output.json(), items);
}

#[test]
fn exit_codes_and_json_fields_stay() {
    let (mut items, folder) = (Items::new(), fixtures::folder(RELEASE));
    for line in [
        "runs",
        "runs --campaign campaign",
        "report VALID",
        "report BROKEN",
        "report missing",
        "recheck VALID",
        "recheck BROKEN",
        "recheck KILLED",
        "diff VALID BROKEN",
        "check VALID",
        "check history.jsonl --model register",
        "check history.jsonl --model mutex",
        "history stats history.blocks",
        "playbook list",
        "playbook lint valid.yaml",
        "playbook lint missing.yaml",
        "playbook explain valid.yaml --seed 1",
        "gallery --list",
        "hunt valid.yaml --for 0s",
        "new system mine",
        "run --no-such-flag",
        "runs delete missing",
    ] {
        let mut words = line.to_owned();
        for (word, playbook) in [
            ("VALID", "valid"),
            ("BROKEN", "invalid"),
            ("KILLED", "killed"),
        ] {
            words = words.replace(word, &fixtures::run(&folder, playbook));
        }
        read_answer(line, command("ordeal", &words, &folder), &mut items);
    }
    assert_snapshot("answers", &items);
}

#[test]
fn exit_codes_and_json_fields_of_operators_stay() {
    let Some(lab) = Lab::up("interface", 3) else {
        return;
    };
    let mut items = Items::new();
    for line in [
        "cluster deploy n1 n2 n3",
        "kv put answer 42",
        "kv get answer",
        "kv get missing",
        "kv cas answer 42 43",
        "kv range",
        "kv del answer",
        "members transfer n1",
        "members list",
        "members set n1 n2 --retire --dry-run",
        "cluster history",
        "cluster record",
        "cluster replace-secret",
        "cluster status",
        "cluster health",
        "cluster backup b.tgz",
        "cluster backup b.tgz --verify",
        "cluster stop n3",
        "cluster stop n2",
        "cluster start n3",
        "heal",
    ] {
        if ["members list", "cluster health", "cluster stop n3"].contains(&line) {
            wait_until("the cluster is healthy", || {
                lab.ordeal("cluster health").attempt().code == Some(0)
            });
        }
        let words = format!("{line} --on {}", lab.selector());
        read_answer(line, command("ordeal", &words, &lab.folder), &mut items);
    }
    assert_snapshot("operator-answers", &items);
}

#[test]
fn http_routes_stay() {
    let (mut items, folder) = (Items::new(), fixtures::folder(RELEASE));
    let node = Server::node(&program("ordeal-node"), &folder);
    let api: Value = serde_json::from_str(&node.ask("GET", "/openapi.json", &[]).1).unwrap();
    let unknown = node.ask("GET", "/no-such-route", &[]).0;
    node.ask("PUT", "/kv/1", &["-d", "1"]);
    for (path, methods) in api["paths"].as_object().expect("paths") {
        for method in ["get", "post", "put", "delete"] {
            let Some(route) = methods.get(method) else {
                continue;
            };
            let name = format!("ordeal-node {} {path}", method.to_uppercase());
            let sample = ["{key}", "{name}", "{id}"]
                .iter()
                .fold(path.clone(), |path, it| path.replace(it, "1"));
            let (status, body) = node.ask(&method.to_uppercase(), &sample, &[]);
            assert!(![unknown, 405].contains(&status), "{name}: {body}");
            node.ask("PUT", "/kv/1", &["-d", "1"]);
            for (part, message) in [
                ("request", &route["requestBody"]),
                ("answer", &route["responses"]["200"]),
            ] {
                let schema = &message["content"]["application/json"]["schema"];
                read_schema(
                    &format!("{name}: {part}"),
                    schema,
                    &api,
                    &mut Vec::new(),
                    &mut items,
                );
            }
            items.insert(name);
        }
    }
    let site = Server::start("/", |address| {
        command("ordeal", &format!("serve --listen {address}"), &folder)
    });
    let run = fixtures::run(&folder, "valid").replace("store/", "");
    for path in [
        "/",
        "/index.html",
        "/compare.html",
        "/run/NAME",
        "/run/NAME/index.html",
    ] {
        if site.ask("GET", &path.replace("NAME", &run), &[]).0 == 200 {
            items.insert(format!("ordeal serve GET {path}"));
        }
    }
    assert_snapshot("routes", &items);
}

#[test]
fn shipped_playbooks_and_the_python_module_stay() {
    let folder = Folder::new();
    let list = command("ordeal", "playbook list --json", &folder)
        .exits(0)
        .json();
    let names = list.as_array().expect("a list").iter();
    let mut items: Items = names.map(|it| format!("playbook {}", it["name"])).collect();
    let mut class = "";
    let module = read(&repository("playbooks/python/ordeal_client.py"));
    for line in module.lines() {
        let name = line
            .split([' ', '(', ':'])
            .filter(|it| !it.is_empty())
            .nth(1);
        let name = name.unwrap_or_default();
        if name.starts_with('_') {
            continue;
        }
        if line.starts_with("class ") || line.starts_with("def ") {
            class = name;
            items.insert(format!("ordeal_client.{name}"));
        } else if line.starts_with("    def ") {
            items.insert(format!("ordeal_client.{class}.{name}"));
        }
    }
    assert_snapshot("shipped", &items);
}
