//! Files that earlier versions wrote. `harness/tests/fixtures/make` makes them.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::support::{Folder, Run, repository};

/// The commits that made the fixtures, oldest first.
pub(super) const COMMITS: [&str; 7] = ["1f8c1fa", RELEASE, SECOND, THIRD, FOURTH, FIFTH, SIXTH];
pub(super) const RELEASE: &str = "879a4dc2";
pub(super) const SECOND: &str = "02189193";
pub(super) const THIRD: &str = "fa31b004";
pub(super) const FOURTH: &str = "43214305";
pub(super) const FIFTH: &str = "079faf56";
pub(super) const SIXTH: &str = "6e14dd7d";

/// Copies the fixtures of a commit into a folder, whose store then has their runs.
pub(super) fn copy(commit: &str, to: &Folder) {
    let from = repository("harness/tests/fixtures").join(commit).join(".");
    Command::new("cp")
        .arg("-r")
        .args([&from, to.path()])
        .exits(0);
}

pub(super) fn folder(commit: &str) -> Folder {
    let folder = Folder::new();
    copy(commit, &folder);
    folder
}

/// The stored runs of a playbook, relative to the folder.
pub(super) fn runs(folder: &Folder, playbook: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder.join("store"))
        .expect("a store")
        .flatten();
    let names = entries.flat_map(|entry| entry.file_name().into_string());
    let names = names.filter(|name| name.ends_with(&format!("-{playbook}")));
    let mut runs: Vec<PathBuf> = names
        .map(|name| ["store", &name].iter().collect())
        .collect();
    assert!(!runs.is_empty(), "no run of {playbook}");
    runs.sort();
    runs
}

/// The first stored run of a playbook, as commands take it.
pub(super) fn run(folder: &Folder, playbook: &str) -> String {
    runs(folder, playbook)[0].display().to_string()
}

#[test]
fn fixtures_hold_no_path_of_the_machine_that_made_them() {
    let mut grep = Command::new("grep");
    grep.args(["-rlaE", "/(tmp/tmp|home/|root/|work/)"]);
    for commit in COMMITS {
        grep.arg(repository("harness/tests/fixtures").join(commit));
    }
    grep.exits(1);
}
