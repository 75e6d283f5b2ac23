//! No code reads a sentence that Ordeal has written: a fact that is needed later is stored in a field.
//!
//! The test knows two signs of a reader. One is a search in a text with a name such as `reason`. The other is a search for
//! several words, in a crate that does not run the hosts' tools.

use super::{assert_none, rust};

const SEARCHES: &str = "contains starts_with ends_with strip_prefix strip_suffix split rsplit splitn split_once rsplit_once \
    split_inclusive find rfind replace replacen trim_start_matches trim_end_matches";
const SENTENCES: &str = "reason description description() explanation title headline action purpose remark sentence step \
    .to_string() :#}\")";

/// These crates parse the output of tools.
const NEAR_TOOLS: [&str; 5] = ["control/", "agent/", "system/", "xtask/", "yaml/"];

/// The beginnings of the paths that may have these signs, and what they read.
const READERS: &[(&str, &str)] = &[
    ("store/src/verdict/former/", "the runs of earlier releases"),
    ("store/src/verdict/server_error/", "the logs of servers"),
    ("runner/src/checks/crashes/signs.rs", "the logs of servers"),
    ("runner/src/bench.rs", "HTTP requests"),
    (
        "runner/src/clients/remote.rs",
        "a worker's stderr, to quote it",
    ),
    (
        "control/src/cluster/compose/engine.rs",
        "the output of Docker",
    ),
    ("src/cli/history_input.rs", "an error of zstd"),
    ("src/cli/mod.rs", "an error of clap"),
    (
        "src/cli/commands/playbook/shipped.rs",
        "a playbook's `about`",
    ),
    ("src/scaffold.rs", "templates in YAML"),
    ("review/src/upstream/stored.rs", "parameters in JSON"),
    ("checker/src/history/error.rs", "an error of serde"),
    (
        "checker/src/history/formats/",
        "histories, and errors of serde",
    ),
    ("checker/src/history/mapping/", "histories and mappings"),
    ("checker/src/budget/process_memory.rs", "files of /proc"),
];

/// Searches that decide nothing but the layout of a text, or that are in no sentence.
const HARMLESS: &[(&str, &str)] = &[
    // The steps of the checker's explanations have no kinds. These leave out the steps that repeat another line.
    (
        "review/src/report/analysis/findings.rs",
        "step.strip_suffix(",
    ),
    ("src/cli/commands/check/text.rs", "reason.contains("),
    ("checker/src/blame.rs", "reason.contains("),
    ("checker/src/pipeline/questions.rs", "reason.ends_with("),
    (
        "checker/src/transactions/report/explain.rs",
        r#".strip_prefix("key ""#,
    ),
    ("review/src/upstream/mod.rs", r#".split_inclusive(". ""#),
    (
        "src/cli/commands/man/reference.rs",
        r#".replace(" or null""#,
    ),
    // The stored key `PROPERTY: ANOMALY`.
    ("searches/src/sweep/outcomes.rs", r#".rsplit_once(": ""#),
    // The reply `KIND: TEXT` of the injector's protocol.
    ("agent/src/requests/layers.rs", ".to_string().split_once("),
    // Single characters that a format cannot hold.
    (
        "agent/src/requests/faults/undo.rs",
        ".to_string().contains(",
    ),
    (
        "checker/src/transactions/anomaly.rs",
        ".to_string().replace(",
    ),
    ("yaml/src/units.rs", ".to_string().replace("),
    ("searches/src/shrink/mod.rs", ".to_string().replace("),
];

/// Modules that only tests use.
const OF_TESTS: [&str; 6] = [
    "benches/",
    "tests/",
    "tests.rs",
    "/misbehaviours/",
    "/real_logs.rs",
    "/checks/table.rs",
];

/// The signs of a reader in a file, by its path. That of the harness is relative to `harness/`.
fn signs(path: &str, text: &str) -> Vec<String> {
    let is_near_tools = NEAR_TOOLS.iter().any(|it| path.starts_with(it));
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let mut found = Vec::new();
    for (at, _) in code.match_indices('.') {
        let (before, after) = code.split_at(at);
        let line = before.rsplit('\n').next().unwrap();
        if line.trim_start().starts_with("//") {
            continue;
        }
        let Some((method, arguments)) = after[1..]
            .split_once('(')
            .filter(|it| SEARCHES.contains(it.0))
        else {
            continue;
        };
        let sentence = SENTENCES
            .split(' ')
            .find(|it| before.trim_end().ends_with(it));
        let literal = arguments
            .trim_start()
            .trim_start_matches("&format!(")
            .strip_prefix('"');
        let sign = match (sentence, literal.and_then(|it| it.split('"').next())) {
            _ if SEARCHES.split(' ').all(|it| it != method) => continue,
            (Some(sentence), _) => format!("{sentence}.{method}("),
            (_, Some(words)) if words.contains(' ') && !is_near_tools => {
                format!(".{method}(\"{words}\"")
            }
            _ => continue,
        };
        if !HARMLESS.contains(&(path, &sign)) {
            found.push(format!("{path}:{}: {sign}", before.lines().count()));
        }
    }
    found
}

#[test]
fn no_code_reads_our_own_sentences() {
    let mut offenders = Vec::new();
    for file in rust() {
        let of_checker = file.path.starts_with("checker/src/").then_some(&*file.path);
        if let Some(path) = file.path.strip_prefix("harness/").or(of_checker)
            && !OF_TESTS.iter().any(|it| path.contains(it))
            && !READERS.iter().any(|it| path.starts_with(it.0))
        {
            offenders.extend(signs(path, &file.text));
        }
    }
    assert_none(
        "store this fact in a field; if another program has written the text, add the file to READERS",
        offenders,
    );
}

#[test]
fn a_reader_is_told_from_a_search_in_other_data() {
    for (path, code, is_reader) in [
        ("review/a.rs", r#"text.split_once(" began to ")"#, true),
        (
            "searches/a.rs",
            "name\n.starts_with(\n\"contended \")",
            true,
        ),
        ("system/a.rs", "error.to_string().contains(WORD)", true),
        ("runner/a.rs", "fault.description().find(node)", true),
        ("agent/a.rs", r#"rule.contains(" -j DROP")"#, false),
        ("review/a.rs", r#"file.starts_with("hunt-")"#, false),
        ("review/a.rs", "fault.targets.contains(node)", false),
    ] {
        assert_eq!(signs(path, code).len(), usize::from(is_reader), "{code}");
    }
}
