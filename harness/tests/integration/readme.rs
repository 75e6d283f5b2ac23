//! The examples in the README and in the manual work as they are written.

use std::collections::BTreeMap;
use std::path::Path;

use ordeal_runner::Plan;

use crate::support::{Folder, Lab, Run, read, repository};

const SYSTEMS: &str = "docs/systems.md";

/// The YAML block of a page that contains a word.
fn yaml_with(readme: &str, word: &str) -> String {
    let text = read(&repository(readme));
    let mut blocks = text
        .split("```yaml\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next());
    let block = blocks.find(|block| block.contains(word));
    block
        .unwrap_or_else(|| panic!("{readme} shows no YAML with {word:?}"))
        .to_owned()
}

/// Writes the example system of the manual, its playbook and its server.
fn write_example(folder: &Folder) {
    folder.write("my-system.yaml", yaml_with(SYSTEMS, "name: my-system"));
    let playbook = read(&repository("playbooks/new/my-test.yaml"));
    folder.write("my-test.yaml", playbook);
    let server = read(&repository("playbooks/new/my-server.py"));
    folder.write_executable("my-server", &server);
}

fn assert_valid(playbook: &Path) {
    Plan::read(playbook, &BTreeMap::new(), Some(1)).unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn ordeal_new_writes_the_system_file_of_the_manual() {
    let text = read(&repository("playbooks/new/my-system.yaml"));
    assert_eq!(text, yaml_with(SYSTEMS, "name: my-system"));
}

#[test]
fn the_example_system_compiles_and_has_at_most_sixty_lines() {
    let lines = yaml_with(SYSTEMS, "name: my-system").lines().count();
    assert!(lines <= 60, "it has {lines} lines");
    let folder = Folder::new();
    write_example(&folder);
    assert_valid(&folder.join("my-test.yaml"));
}

#[test]
fn the_example_playbook_is_valid() {
    let folder = Folder::new();
    let playbook = yaml_with("README.md", "name: leader-cut-off");
    assert_valid(&folder.write("leader-cut-off.yaml", playbook));
}

#[test]
fn the_example_system_passes_its_playbook() {
    let Some(lab) = Lab::up("readme", 3) else {
        return;
    };
    write_example(&lab.folder);
    lab.ordeal("run my-test.yaml --seed 1").exits(0);
}
