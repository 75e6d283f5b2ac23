//! Rules of architecture and style, checked for the whole workspace.

mod dropped_errors;
mod imports;
mod own_sentences;
mod typed_playbooks;

use std::path::{Path, PathBuf};

use imports::Imports;

/// A text file and its path in the repository.
struct Source {
    path: String,
    text: String,
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn sources() -> Vec<Source> {
    fn walk(folder: &Path, top: &Path, found: &mut Vec<Source>) {
        let entries = std::fs::read_dir(folder).expect("the folder can be listed");
        for entry in entries {
            let entry = entry.expect("an entry can be read");
            let (path, name) = (entry.path(), entry.file_name());
            let is_generated = ["target", "store", ".git", ".vagrant"]
                .iter()
                .any(|it| name == *it);
            if is_generated && !folder.ends_with("src") && !path.join("Cargo.toml").exists() {
                continue;
            }
            if path.is_dir() && !path.is_symlink() {
                walk(&path, top, found);
            } else if let Ok(text) = std::fs::read_to_string(&path) {
                let path = path.strip_prefix(top).expect("it is below the top");
                found.push(Source {
                    path: path.to_string_lossy().into_owned(),
                    text,
                });
            }
        }
    }
    let (top, mut found) = (root(), Vec::new());
    walk(&top, &top, &mut found);
    assert!(found.len() > 30, "the repository is found");
    found
}

fn rust() -> Vec<Source> {
    let mut files = sources();
    files.retain(|it| Path::new(&it.path).extension() == Some("rs".as_ref()));
    files
}

/// Fails with all offenders at once.
fn assert_none(rule: &str, offenders: impl IntoIterator<Item = String>) {
    let offenders: Vec<String> = offenders.into_iter().collect();
    assert!(
        offenders.is_empty(),
        "{rule}:\n  {}",
        offenders.join("\n  ")
    );
}

/// Fails with all lines that break a rule.
fn assert_no_line(
    rule: &str,
    files: impl IntoIterator<Item = Source>,
    breaks: impl Fn(&str) -> bool,
) {
    let mut offenders = Vec::new();
    for Source { path, text } in files {
        for (at, line) in text.lines().enumerate().filter(|it| breaks(it.1)) {
            offenders.push(format!("{path}:{}: {}", at + 1, line.trim()));
        }
    }
    assert_none(rule, offenders);
}

#[test]
fn files_are_named_after_what_they_do() {
    let vague = [
        "util", "utils", "common", "helper", "helpers", "types", "misc",
    ];
    let is_vague = |part: &str| vague.contains(&part.split('.').next().unwrap_or_default());
    let paths = sources().into_iter().map(|source| source.path);
    assert_none(
        "these names say nothing about the content",
        paths.filter(|path| path.split('/').any(is_vague)),
    );
}

#[test]
fn every_source_file_begins_with_a_doc_comment() {
    assert_none(
        "add a `//!` comment that says what the file is for",
        rust()
            .into_iter()
            .filter(|source| !source.path.ends_with("/tests.rs") && !source.text.starts_with("//!"))
            .map(|source| source.path),
    );
}

#[test]
fn no_path_or_registry_of_one_machine_is_committed() {
    // Joined at run time, so that this file does not contain them.
    let foreign = [
        ["/home", "/"].concat(),
        ["/root", "/."].concat(),
        ["/work", "/"].concat(),
        ["/Users", "/"].concat(),
        ["crates", ".io"].concat(),
        ["pypi", ".org"].concat(),
        ["npmjs", ".org"].concat(),
        ["deb.debian", ".org"].concat(),
    ];
    let files = sources()
        .into_iter()
        .filter(|it| !it.path.ends_with("Cargo.lock"));
    // Vagrant's guests have this user by convention.
    let vagrant = ["/home", "/vagrant/"].concat();
    let is_foreign =
        |line: &str| foreign.iter().any(|word| line.contains(word)) && !line.contains(&vagrant);
    assert_no_line("these lines only work on one machine", files, is_foreign);
}

#[test]
fn no_unfinished_code_is_committed() {
    let marks = [
        ["TO", "DO"].concat(),
        ["FIX", "ME"].concat(),
        ["unimplemented", "!("].concat(),
    ];
    let is_marked = |line: &str| marks.iter().any(|mark| line.contains(mark));
    assert_no_line("finish it or remove it", rust(), is_marked);
}

/// The workspace's own crates that a crate depends on, by kind of dependency.
fn own_dependencies(folder: &str, kind: &str) -> String {
    let text = std::fs::read_to_string(root().join(folder).join("Cargo.toml"));
    let text = text.expect("every crate has a manifest");
    let text = text.replace("target.'cfg(target_os = \"linux\")'.", "");
    let sections = text
        .split("\n[")
        .filter(|section| section.starts_with(&format!("{kind}]")));
    let names = sections.flat_map(|section| section.lines().skip(1));
    let names = names.filter_map(|line| line.split(['.', ' ', '=']).next());
    let own = names.filter(|name| name.starts_with("ordeal"));
    let mut own: Vec<&str> = own.map(|name| name.trim_start_matches("ordeal-")).collect();
    own.sort_unstable();
    own.join(" ")
}

#[test]
fn crates_depend_only_on_the_layers_below_them() {
    // The folder, its dependencies, and those of its tests, without the prefix `ordeal-`.
    let table = [
        ("checker", "", ""),
        ("harness/control", "agent yaml", ""),
        ("harness/system", "agent control sys yaml", "checker"),
        ("harness/nemesis", "agent control system yaml", ""),
        ("harness/store", "checker control nemesis system yaml", ""),
        (
            "harness/playbook",
            "agent checker control nemesis system yaml",
            "",
        ),
        (
            "harness/review",
            "checker control nemesis playbook store system yaml",
            "",
        ),
        (
            "harness/runner",
            "agent checker control nemesis playbook store system yaml",
            "",
        ),
        ("harness/doctor", "agent control nemesis store system", ""),
        (
            "harness/operator",
            "agent control doctor nemesis store system yaml",
            "",
        ),
        (
            "harness/launch",
            "checker control doctor operator playbook review runner store system yaml",
            "",
        ),
        (
            "harness/searches",
            "agent checker control launch nemesis playbook review runner store system yaml",
            "",
        ),
        (
            "harness",
            "agent checker control doctor launch nemesis node operator playbook review runner searches store sys system yaml",
            "",
        ),
        ("harness/agent", "sys", "agent"),
        ("harness/agent/sys", "", ""),
        ("harness/xtask", "", ""),
        ("harness/yaml", "", ""),
        ("node", "raft", "checker node"),
        ("node/raft", "", ""),
    ];
    assert_eq!(table.len(), crates().len(), "every crate is in the table");
    for (folder, dependencies, in_tests) in table {
        let found = ["dependencies", "dev-dependencies"].map(|kind| own_dependencies(folder, kind));
        assert_eq!(found, [dependencies, in_tests], "{folder}");
    }
}

#[test]
fn the_harness_never_imports_the_node() {
    let files = rust().into_iter().filter(|source| {
        source.path.starts_with("harness/") && source.path != "harness/src/bin/ordeal-node.rs"
    });
    let names = [
        ["ordeal_node", "::"].concat(),
        ["use ordeal", "_node"].concat(),
    ];
    let imports = |line: &str| names.iter().any(|name| line.contains(name));
    assert_no_line("call the node over HTTP", files, imports);
}

#[test]
fn pure_layers_have_no_side_effects() {
    let table: [(&str, &[&str]); 6] = [
        (
            "node/raft/src/",
            &[
                "std::time",
                "std::fs",
                "std::net",
                "std::thread",
                "std::process",
                "tokio",
            ],
        ),
        ("checker/src/", &["std::net", "tokio", "hyper"]),
        (
            "harness/operator/src/plan/",
            &["async ", "std::fs", "std::process", "std::time", "tokio"],
        ),
        (
            "harness/system/src/generator/",
            &["ordeal_control", "std::time::Instant", "tokio"],
        ),
        // Any layer may use this module, because it only handles text.
        (
            "harness/control/src/names.rs",
            &["crate::", "std::fs", "std::net", "std::process", "tokio"],
        ),
        // Old runs can be reported again because nothing but their files is read.
        (
            "harness/review/src/report/",
            &["ordeal_control", "ordeal_system", "ordeal_nemesis"],
        ),
    ];
    for (folder, forbidden) in table {
        assert!(root().join(folder).exists(), "{folder} was moved");
        let files = rust().into_iter();
        let files = files.filter(|source| source.path.starts_with(folder));
        let rule = format!("{folder} may not use {}", forbidden.join(", "));
        assert_no_line(&rule, files, |line| {
            let line = line.replace("ordeal_control::names::", "");
            !line.trim_start().starts_with("//") && forbidden.iter().any(|word| line.contains(word))
        });
    }
}

/// The folders of all crates.
fn crates() -> Vec<String> {
    let paths = sources().into_iter().map(|source| source.path);
    paths
        .filter_map(|path| path.strip_suffix("/Cargo.toml").map(str::to_owned))
        .collect()
}

fn imports_of(crate_folder: &str) -> Imports {
    let (top, sources) = (format!("{crate_folder}/src/"), rust());
    let files = sources
        .iter()
        .filter_map(|source| Some((source.path.strip_prefix(&top)?, source.text.as_str())));
    imports::read(&files.collect::<Vec<_>>())
}

#[test]
fn modules_have_no_import_cycles() {
    assert_none(
        "move what both sides need into a module below them",
        crates().into_iter().flat_map(|folder| {
            let cycles = imports::cycles(&imports_of(&folder)).into_iter();
            cycles.map(move |cycle| format!("{folder}: {cycle}"))
        }),
    );
}

/// The cycles of a crate in which `a::high` imports `a::low`, after one file is added or replaced.
fn cycles_with(file: &str, text: &str) -> Vec<String> {
    let mut files = vec![
        ("lib.rs", "pub use a::High;"),
        (
            "a/mod.rs",
            "pub use high::{High, Other as Alias}; struct Shared;",
        ),
        ("a/high.rs", "use super::low::Low;"),
        ("a/low.rs", ""),
        ("b.rs", "use crate::a::Shared;"),
    ];
    files.retain(|(other, _)| *other != file);
    files.push((file, text));
    imports::cycles(&imports::read(&files))
}

#[test]
fn an_inserted_cycle_is_found_at_any_depth() {
    for (file, text) in [
        ("a/low.rs", "use super::high::High;"),
        ("a/low.rs", "use crate::a::high;"),
        (
            "a/low.rs",
            "use crate::{a::{low::{X, Y},\nhigh::{self},\n}};",
        ),
        ("a/low.rs", "use super::{Shared, High};"),
        ("a/low.rs", "use super::Alias;"),
        ("a/low.rs", "use crate::High;"),
        ("a/low.rs", "fn f() { super::high::g::<u8>() }"),
        ("a/low.rs", "use crate::a; fn f(_: a::High) {}"),
        ("a/low/deep.rs", "use super::super::high::High;"),
        ("a/low/deep.rs", "use crate::b::B;"),
    ] {
        assert_eq!(cycles_with(file, text).len(), 1, "{file}: {text}");
    }
}

#[test]
fn items_of_the_parent_comments_and_tests_make_no_cycle() {
    for (file, text) in [
        ("a/low.rs", "use super::Shared;"),
        ("a/low.rs", "use other::high::High;"),
        ("a/low.rs", "/// See [`super::High`]."),
        ("a/low.rs", "#[cfg(test)]\nmod tests {\nuse crate::High;\n}"),
        ("a/low/tests.rs", "use crate::High;"),
    ] {
        assert_none(text, cycles_with(file, text));
    }
}

/// Checks that a module imports none of the others.
fn assert_independent(imports: &Imports, module: &str, others: &[&str]) {
    assert!(others.iter().all(|other| imports.contains_key(*other)));
    let wrong = others
        .iter()
        .filter(|other| imports[module].contains_key(**other));
    assert_none(
        &format!("{module} may not import"),
        wrong.map(ToString::to_string),
    );
}

#[test]
fn the_nodes_storage_transport_and_state_machine_are_independent() {
    let imports = imports_of("node");
    let leaves = ["storage", "transport", "state_machine"];
    for leaf in leaves {
        let others = leaves.iter().copied().filter(|other| *other != leaf);
        let above = ["server", "http", "router", "group"];
        assert_independent(&imports, leaf, &others.chain(above).collect::<Vec<_>>());
    }
    assert_independent(&imports, "group", &["server", "http", "router"]);
    assert_independent(&imports, "router", &["server", "http"]);
    assert_independent(&imports, "http", &["server", "storage", "transport"]);
}

#[test]
fn the_top_folder_holds_only_known_files() {
    let allowed = [
        "Cargo.toml",
        "Cargo.lock",
        "README.md",
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
        "LICENSE",
        "node",
        "harness",
        "checker",
        "playbooks",
        "vagrant",
        "docs",
        "target",
        "store",
    ];
    let entries = std::fs::read_dir(root()).expect("the top can be listed");
    let names = entries.map(|entry| entry.expect("an entry can be read").file_name());
    let names = names.map(|name| name.to_string_lossy().into_owned());
    assert_none(
        "put these files into a folder, or hide them",
        names.filter(|name| !name.starts_with('.') && !allowed.contains(&name.as_str())),
    );
}

#[test]
fn no_dependency_needs_a_newer_rust_than_the_manual_names() {
    let minor = |version: &str| version.split('.').nth(1)?.parse::<u32>().ok();
    let mut cargo = std::process::Command::new(env!("CARGO"));
    cargo.args(["metadata", "--locked", "--format-version=1"]);
    cargo.arg(format!(
        "--filter-platform={}-unknown-linux-gnu",
        std::env::consts::ARCH
    ));
    let metadata: serde_json::Value =
        serde_json::from_slice(&cargo.output().unwrap().stdout).unwrap();
    for package in metadata["packages"].as_array().unwrap() {
        let needed = package["rust_version"].as_str().and_then(minor);
        assert!(
            needed <= minor(env!("CARGO_PKG_RUST_VERSION")),
            "{}",
            package["id"]
        );
    }
}
