//! The examples in the README and in the manual work as they are written.

mod support;

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use ordeal::runner::Plan;

use support::Lab;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const SYSTEMS: &str = "playbooks/manual/SYSTEMS.md";
/// The files that this page shows, each with a text that identifies its block.
const FILES: [(&str, &str); 2] = [
    ("my-system.yaml", "name: my-system"),
    ("my-test.yaml", "name: mine"),
];

/// The YAML block of a page that contains a word.
fn yaml_with(readme: &str, word: &str) -> String {
    let file = Path::new(REPOSITORY).join(readme);
    let text = std::fs::read_to_string(file).expect("it is there");
    let mut blocks = text
        .split("```yaml\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next());
    let block = blocks.find(|block| block.contains(word));
    block
        .unwrap_or_else(|| panic!("{readme} shows no YAML with {word:?}"))
        .to_owned()
}

/// A folder with the example system of the manual, its playbook and its server.
fn example() -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    for (file, word) in FILES {
        let text = yaml_with(SYSTEMS, word);
        std::fs::write(folder.path().join(file), text).expect("the folder is ours");
    }
    let server = Path::new(REPOSITORY).join("playbooks/new/my-server.py");
    let copy = folder.path().join("my-server");
    std::fs::copy(server, &copy).expect("the folder is ours");
    std::fs::set_permissions(&copy, std::fs::Permissions::from_mode(0o755)).expect("it is ours");
    folder
}

fn assert_valid(playbook: &Path) {
    Plan::read(playbook, &BTreeMap::new(), Some(1)).unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn ordeal_new_writes_the_files_of_the_manual() {
    let folder = Path::new(REPOSITORY).join("playbooks/new");
    for (file, word) in FILES {
        let text = std::fs::read_to_string(folder.join(file)).expect("it is there");
        assert_eq!(text, yaml_with(SYSTEMS, word), "{file}");
    }
}

#[test]
fn the_example_system_compiles_and_has_at_most_sixty_lines() {
    let lines = yaml_with(SYSTEMS, "name: my-system").lines().count();
    assert!(lines <= 60, "it has {lines} lines");
    assert_valid(&example().path().join("my-test.yaml"));
}

#[test]
fn the_example_playbook_is_valid() {
    let folder = tempfile::tempdir().expect("a folder");
    let playbook = folder.path().join("leader-cut-off.yaml");
    std::fs::write(&playbook, yaml_with("README.md", "name: leader-cut-off"))
        .expect("the folder is ours");
    assert_valid(&playbook);
}

#[test]
fn the_example_system_passes_its_playbook() {
    let Some(lab) = Lab::up("readme", 3) else {
        return;
    };
    let folder = example();
    lab.run(folder.path(), "run my-test.yaml --seed 1 --store store", 0);
}
