//! System files that extend others: how they merge, where errors point, and what copies contain.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use ordeal_playbook::bundle::Bundle;
use ordeal_runner::Plan;
use ordeal_system::{Node, System, compile, is_complete, shipped};
use ordeal_yaml::layers::Merged;
use ordeal_yaml::source::{Source, YamlError};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

fn source(text: &str) -> Source {
    let (file, text) = ("a.yaml".into(), text.to_owned());
    Source { file, text }
}

fn merged(layers: &[&str]) -> Value {
    let layers = layers.iter().map(|text| source(text)).collect();
    let merged = Merged::of(layers, "parameters").unwrap().source;
    merged.parse().unwrap_or_else(|error| panic!("{error}"))
}

fn write(folder: &Path, files: &[(&str, &str)]) {
    for (name, text) in files {
        fs::create_dir_all(folder.join(name).parent().unwrap()).unwrap();
        fs::write(folder.join(name), text).unwrap();
    }
}

fn system(file: &Path) -> Result<System, YamlError> {
    let node = Node::new("n1", 1, "192.0.2.1", false);
    compile(&Source::read(file)?, &BTreeMap::new(), vec![node])
}

#[test]
fn maps_merge_lists_replace_and_null_removes() {
    let base = "{a: {x: 1, y: 2}, b: [1, 2], c: [1], d: 1, e: one, parameters: {p: 1, q: {k: 1}}}";
    let own = "{extends: x, a: {y: 3}, b: [0, ..., '...'], c: [2], d: null, e: [..., two], \
               f: {g: [..., 1]}, parameters: {p: null, q: {l: 2}}}";
    let expected = json!({
        "a": {"x": 1, "y": 3}, "b": [0, 1, 2, "..."], "c": [2], "e": ["one", "two"],
        "f": {"g": [1]}, "parameters": {"p": null, "q": {"l": 2}},
    });
    assert_eq!(merged(&[own, base]), expected);
}

#[test]
fn merging_changes_no_value() {
    for (name, path) in shipped::systems(|_| true) {
        let text = &shipped::text(&path).unwrap();
        if text.contains("extends:") {
            continue;
        }
        let original: Value = source(text).parse().unwrap();
        assert_eq!(merged(&["extends: x", text]), original, "{name}");
    }
    let seed = std::env::var("ORDEAL_SEED").map_or_else(
        |_| std::env::var_os("ORDEAL_LONG").map_or(1, |_| rand::random()),
        |it| it.parse().unwrap(),
    );
    let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(seed);
    let pieces = [
        "a", " ", "\n", "\t", "\"", "'", "\\", ": ", " #", "- ", "{{", "${x}", "é", "\0", "null",
        "1",
    ];
    for _ in 0..300 {
        let mut text = || -> String {
            let count = rng.random_range(0..5);
            (0..count)
                .map(|_| *pieces.choose(&mut rng).unwrap())
                .collect()
        };
        let original = json!({"map": {text(): [text(), {text(): text()}, [], {}]}});
        let text = original.to_string();
        assert_eq!(merged(&["extends: x", &text]), original, "seed {seed}");
    }
}

#[test]
fn an_error_points_into_the_file_that_has_the_mistake() {
    let folder = tempfile::tempdir().unwrap();
    let base = "extends: etcd\nprepare:\n  - [echo, '{{ word }}']\n";
    let own = "extends: ./base.yaml\nparameters: {word: a}\n";
    write(folder.path(), &[("base.yaml", base), ("own.yaml", own)]);
    let file = folder.path().join("own.yaml");
    assert_eq!(system(&file).unwrap().definition.name, "etcd");
    for (text, expected) in [
        (
            "extends: ./base.yaml\n",
            "base.yaml:3:12: unknown variable `word`",
        ),
        (
            "extends: etcd\ndaemon: {lgo: x}\n",
            "own.yaml:2:10: daemon: unknown field `lgo`",
        ),
        (
            "extends: etcd\nclient:\n  timeout: soon\n",
            "own.yaml:3:12: client.timeout",
        ),
        (
            "extends: etcd\nname: a\nname: b\n",
            "own.yaml:3:1: duplicate key `name`",
        ),
        (
            "name: a\nextends: etdc\n",
            "own.yaml:2:1: unknown system `etdc`",
        ),
        ("extends: ./gone.yaml\n", "own.yaml:1:1: file not found"),
        (
            "extends: ./own.yaml\n",
            "own.yaml:1:1: a system cannot extend itself",
        ),
    ] {
        fs::write(&file, text).unwrap();
        let error = system(&file).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    write(
        folder.path(),
        &[("base.yaml", "extends: ./own.yaml"), ("own.yaml", own)],
    );
    let error = system(&file).unwrap_err().to_string();
    assert!(
        error.contains("base.yaml:1:1: a system cannot extend itself"),
        "{error}"
    );
}

#[test]
fn a_file_can_extend_the_shipped_system_of_its_own_name() {
    let folder = tempfile::tempdir().unwrap();
    write(
        folder.path(),
        &[("systems/etcd.yaml", "extends: etcd\nabout: mine")],
    );
    let system = system(&folder.path().join("systems/etcd.yaml")).unwrap();
    assert_eq!(system.definition.about, "mine");
}

#[test]
fn the_copy_of_a_run_works_without_the_files_that_it_extends() {
    let (folder, copy) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let base = "extends: raft-node\nclient: {exec: {argv: [sh, ./client.sh]}}\n\
                operations: {cas: {request: null}}";
    let own = "extends: ../shared/base.yaml\ninstall: {upload: [{from: ./dist, to: /opt/dist}]}";
    let playbook = "name: p\nsystem: {use: ./own.yaml}\nworkloads: [{kind: register}]";
    let files = [
        ("shared/base.yaml", base),
        ("shared/client.sh", "inherited"),
        ("mine/own.yaml", own),
        ("mine/dist/lib/a", "uploaded"),
        ("mine/test.yaml", playbook),
    ];
    write(folder.path(), &files);
    let read = |file: &Path| Plan::read(file, &BTreeMap::new(), Some(1)).unwrap();
    let plan = read(&folder.path().join("mine/test.yaml"));
    let bundle = Bundle::new(&plan.loaded, &plan.system).unwrap();
    let (name, text) = (bundle.system.0.to_str().unwrap(), &bundle.system.1);
    write(
        copy.path(),
        &[("playbook.yaml", &bundle.playbook), (name, text)],
    );
    for (name, original) in &bundle.files {
        let text = fs::read_to_string(original).unwrap();
        write(copy.path(), &[(name.to_str().unwrap(), &text)]);
    }
    assert!(is_complete(&plan.system.source.file));
    fs::remove_dir_all(folder.path().join("shared")).unwrap();
    assert!(!is_complete(&plan.system.source.file));

    let again = read(&copy.path().join("playbook.yaml")).system;
    assert!(again.bases.files.is_empty());
    for (name, expected) in [("client.sh", "inherited"), ("dist/lib/a", "uploaded")] {
        assert_eq!(fs::read_to_string(again.local(name)).unwrap(), expected);
    }
}
