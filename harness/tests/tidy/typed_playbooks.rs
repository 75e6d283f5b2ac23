//! Searches build their playbooks from types, so that a misspelt key does not compile.

use super::{assert_no_line, rust};

/// The files and folders that build playbooks, below `harness/searches/src/`.
const BUILDERS: [&str; 9] = [
    "hunt/grammar/",
    "hunt/scenarios.rs",
    "hunt/scenes/",
    "hunt/schedule.rs",
    "hunt/standard.rs",
    "hunt/subject.rs",
    "promises.rs",
    "sweep/playbooks.rs",
    "tryout.rs",
];

#[test]
fn searches_build_playbooks_without_json_or_yaml() {
    let mut files = rust();
    // The overview makes the data of a page.
    files.retain(|it| !it.path.ends_with("/tests.rs") && !it.path.ends_with("/overview.rs"));
    let mut builders = Vec::new();
    for name in BUILDERS {
        let prefix = format!("harness/searches/src/{name}");
        let before = builders.len();
        builders.extend(files.extract_if(.., |it| it.path.starts_with(&prefix)));
        assert!(builders.len() > before, "{prefix} has moved");
    }
    for file in &mut builders {
        let tests = file.text.find("#[cfg(test)]\nmod tests {");
        file.text.truncate(tests.unwrap_or(file.text.len()));
    }
    let banned = ["json!", "ordeal_playbook::parse", "written_again"];
    assert_no_line(
        "build the playbook from types, and check it with `Loaded::of`",
        builders,
        |line| banned.iter().any(|it| line.contains(it)),
    );
}
