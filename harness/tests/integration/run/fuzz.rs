//! No YAML file, however broken, makes the harness panic, hang or use much memory.
//!
//! Runs few cases by default. Use `PROPTEST_CASES=100000` for a longer search.

use std::collections::BTreeMap;

use ordeal_playbook::matrix;
use ordeal_runner::Plan;
use ordeal_yaml::source::Source;
use proptest::prelude::*;

use crate::support::{Folder, assert_contains, read, repository};

/// Valid files to start from.
fn seeds() -> Vec<String> {
    let folder = repository("playbooks");
    let files = [
        "raft-node/quickstart.yaml",
        "raft-node/workloads/register.yaml",
        "raft-node/raft/read-modes.yaml",
        "raft-node/raft/safe-retries.yaml",
        "raft-node/standard.yaml",
        "campaigns/bugs.yaml",
        "raft-node/raft-node.yaml",
        "redis/redis-sentinel.yaml",
    ];
    files.map(|name| read(&folder.join(name))).into()
}

/// Fragments with a meaning in YAML, playbooks or templates.
const PIECES: &[&str] = &[
    "name:",
    "system:",
    "use:",
    "faults:",
    "- kill: all",
    "every:",
    "1ns",
    "10s ± 20s",
    "9999999d",
    "at: [",
    "workloads:",
    "kind: kv",
    "clients: 10000n",
    "keys: 1000000",
    "include:",
    "${",
    "}",
    "${bug}",
    "parameters:",
    "nodes: 64",
    "-1",
    "1e308",
    ".nan",
    "&a",
    "*a",
    "!!binary",
    "!kill x",
    "<<: *a",
    "{{ ",
    "{% for a in range(99999) %}",
    "{{ key | urlencode }}",
    "? ",
    "|",
    ">-",
    "\t",
    "\u{feff}",
    "\0",
    "'",
    "\"",
    "[[[[",
    "{a: {a: {a:",
    "standard",
    "until: ready",
    "seeds:",
    "---",
    "n1, n2",
    "<<:",
];

/// Uses a text in every way that needs no host.
fn read_as_anything(text: &str) {
    let folder = Folder::new();
    let file = folder.write("p.yaml", text);
    if let Ok(source) = Source::read(&file) {
        let _ = source.kind();
    }
    if let Ok(plan) = Plan::read(&file, &BTreeMap::new(), Some(1)) {
        let again = plan.loaded.written_again();
        assert!(again.is_ok(), "{}\n{text}", again.unwrap_err());
    }
    if let Ok(campaign) = matrix::read(&file) {
        let _ = campaign.cells(&BTreeMap::new(), 1);
    }
    let _ = Plan::check_system(&file);
    let _ = ordeal_playbook::load(&file, &BTreeMap::from([("bug".into(), "${".into())]));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, ..ProptestConfig::default() })]

    #[test]
    fn slightly_broken_files_do_no_harm(
        file in 0..8_usize,
        changes in prop::collection::vec((0.0..1.0_f64, 0..12_usize, 0..PIECES.len()), 1..6),
    ) {
        let mut text = seeds()[file].clone();
        for (place, cut, piece) in changes {
            let mut from = (place * text.len() as f64) as usize;
            while !text.is_char_boundary(from) {
                from -= 1;
            }
            let mut to = (from + cut).min(text.len());
            while !text.is_char_boundary(to) {
                to += 1;
            }
            text.replace_range(from..to, PIECES[piece]);
        }
        read_as_anything(&text);
    }

    #[test]
    fn random_lines_do_no_harm(
        lines in prop::collection::vec((0..6_usize, 0..PIECES.len(), 0..PIECES.len()), 0..30),
    ) {
        let line = |(indent, one, other): (usize, usize, usize)| {
            format!("{}{} {}\n", "  ".repeat(indent), PIECES[one], PIECES[other])
        };
        let text: String = lines.into_iter().map(line).collect();
        read_as_anything(&text);
    }
}

#[test]
fn files_that_ask_for_too_much_are_refused() {
    let head = "name: x\nsystem: {use: raft-node}\n";
    let register = "workloads: [{kind: register}]";
    // Each alias doubles the size. They must be in one value, or the parser stops at the first.
    let aliases = (0..40).fold("&a0 [x]".to_owned(), |text, at| {
        text + &format!(", &a{} [*a{at}, *a{at}]", at + 1)
    });
    let table = [
        (
            "nodes: 64\nworkloads: [{kind: kv, clients: 10000n, keys: 1000000}]".into(),
            "640000 clients",
        ),
        (
            "workloads: [{kind: kv, clients: 10000, keys: 1000000}]".into(),
            "clients times keys",
        ),
        (
            format!("{register}\ntime: {{during: 7d}}\nfaults: [{{kill: one, every: 10ms}}]"),
            "60480000 faults",
        ),
        (
            format!("{register}\nfaults_at_once: 0\nfaults: standard"),
            "expected 1 to 10000",
        ),
        (
            format!("workloads: [{}]", "{kind: register},".repeat(5_000)),
            "1 to 250 workloads",
        ),
        (
            format!("parameters: {{a: [{aliases}]}}"),
            "repetition limit",
        ),
        ("[".repeat(200_000), "opening brackets"),
        ("x".repeat(2 << 20), "file too large"),
    ];
    for (text, reason) in table {
        let folder = Folder::new();
        let file = folder.write("p.yaml", format!("{head}{text}\n"));
        let read = Plan::read(&file, &BTreeMap::new(), Some(1));
        assert!(read.is_err(), "{}", &text[..text.len().min(300)]);
        let error = read.unwrap_err().to_string();
        assert!(error.len() < 4_096, "{}", &error[..200]);
        assert_contains(&error, &[reason]);
    }
}
