//! The examples in the README and in the manual work as they are written.

mod lab;

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use ordeal::runner::Plan;
use ordeal_control::yaml::source::Source;
use ordeal_system::{Node, compile};

use lab::Lab;

/// The YAML block of a page that contains a word.
fn yaml_with(readme: &str, word: &str) -> String {
    let file = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("..")
        .join(readme);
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

#[test]
fn ordeal_new_writes_the_files_of_the_manual() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../playbooks/new");
    for (file, word) in [
        ("my-system.yaml", "name: my-system"),
        ("my-test.yaml", "name: mine"),
    ] {
        let text = std::fs::read_to_string(folder.join(file)).expect("it is there");
        assert_eq!(
            text,
            yaml_with("playbooks/manual/SYSTEMS.md", word),
            "{file}"
        );
    }
}

#[test]
fn the_example_system_compiles_and_has_at_most_sixty_lines() {
    let text = yaml_with("playbooks/manual/SYSTEMS.md", "name: my-system");
    assert!(
        text.lines().count() <= 60,
        "it has {} lines",
        text.lines().count()
    );
    let source = Source {
        file: "my-system.yaml".into(),
        text,
    };
    let nodes = (1..=3).map(|id| Node {
        name: format!("n{id}"),
        id,
        address: format!("10.77.0.{id}"),
        joins: false,
    });
    let system = compile(&source, &BTreeMap::new(), nodes.collect()).map_err(|m| m.to_string());
    system.expect("it compiles");
}

#[test]
fn the_example_playbook_is_valid() {
    let folder = tempfile::tempdir().expect("a folder");
    let playbook = folder.path().join("leader-cut-off.yaml");
    std::fs::write(&playbook, yaml_with("README.md", "name: leader-cut-off"))
        .expect("the folder is ours");
    Plan::read(&playbook, &BTreeMap::new(), Some(1)).unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn the_example_system_passes_its_playbook() {
    let Some(lab) = Lab::up("readme", 3) else {
        return;
    };
    let folder = tempfile::tempdir().expect("a folder");
    for (file, word) in [
        ("my-system.yaml", "name: my-system"),
        ("mine.yaml", "name: mine"),
    ] {
        let text = yaml_with("playbooks/manual/SYSTEMS.md", word);
        std::fs::write(folder.path().join(file), text).expect("the folder is ours");
    }
    let server = Path::new(env!("CARGO_MANIFEST_DIR")).join("../playbooks/new/my-server.py");
    let copy = folder.path().join("my-server");
    std::fs::copy(server, &copy).expect("the folder is ours");
    std::fs::set_permissions(&copy, std::fs::Permissions::from_mode(0o755)).expect("it is ours");
    lab.run(folder.path(), "run mine.yaml --seed 1 --store store", 0);
}
