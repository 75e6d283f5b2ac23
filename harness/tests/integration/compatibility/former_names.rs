//! The names and paths that the files of `playbooks/` had in the second release.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use ordeal_playbook::{matrix, named};
use ordeal_runner::Plan;
use ordeal_store::RunFolder;
use ordeal_system::{find, former};
use ordeal_yaml::source::{Document, Source};

use super::fixtures::{self, SECOND};
use crate::support::{Folder, Run, assert_contains, read, read_json, repository};

/// The fixtures with the release's `playbooks/`, and the paths of the files in that.
fn released() -> (Folder, Vec<String>) {
    let folder = fixtures::folder(SECOND);
    let mut tar = Command::new("tar");
    tar.args(["-xvzf", "playbooks.tar.gz"]);
    let listed = tar.current_dir(folder.path()).exits(0).stdout;
    let paths = listed.lines().filter(|path| !path.ends_with('/'));
    let paths: Vec<String> = paths.map(|it| it.replacen("playbooks/", "", 1)).collect();
    assert!(paths.len() > 190);
    (folder, paths)
}

/// The name of a playbook or campaign of the release.
fn name_of(path: &str) -> Option<&str> {
    let name = path.strip_suffix(".yaml");
    name.filter(|name| !name.starts_with("systems/") && !name.starts_with("new/"))
}

fn plan(file: &Path) -> Plan {
    Plan::read(file, &BTreeMap::new(), Some(1)).unwrap_or_else(|error| panic!("{error}"))
}

fn real(file: &Path) -> std::path::PathBuf {
    file.canonicalize()
        .unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

#[test]
fn every_name_and_path_leads_to_its_file() {
    let (elsewhere, paths) = released();
    let top = repository("playbooks");
    for path in &paths {
        let present = real(&former::follow(&top.join(path)));
        assert_eq!(present.file_name(), Path::new(path).file_name());
        if let Some(name) = name_of(path) {
            for wanted in [Path::new(name), &top.join(path)] {
                assert_eq!(real(&named::find(wanted).unwrap()), present);
            }
        } else if let Some(name) = path.strip_prefix("systems/")
            && let Some(name) = name.strip_suffix(".yaml")
        {
            for wanted in [name, top.join(path).to_str().unwrap()] {
                assert_eq!(real(&find(wanted, elsewhere.path()).unwrap().file), present);
            }
        }
    }
    for (old, new) in former::entries(&read(&top.join(former::TABLE))) {
        assert!(top.join(new).exists(), "{old} leads nowhere");
    }
}

#[test]
fn copies_of_the_releases_files_are_planned_with_their_own_systems() {
    let (folder, paths) = released();
    let top = real(&folder.join("playbooks"));
    for path in paths.iter().filter(|path| name_of(path).is_some()) {
        let file = top.join(path);
        if Source::read(&file).unwrap().kind().unwrap() == Document::Matrix {
            let cells = matrix::read(&file).and_then(|it| it.cells(&BTreeMap::new(), 1));
            cells.unwrap_or_else(|error| panic!("{error}"));
        } else {
            assert!(plan(&file).system.source.file.starts_with(&top), "{path}");
        }
    }
}

#[test]
fn a_users_files_can_point_into_a_checkout() {
    let folder = Folder::new();
    std::os::unix::fs::symlink(repository("playbooks"), folder.join("old")).unwrap();
    folder.write(
        "db.yaml",
        "extends: old/systems/example-objects.yaml\n\
         client: {exec: {argv: [python3, ./redis-client.py, old/systems/nats-admin.py]}}",
    );
    let playbook = "\
name: p
include: [old/canary/../quickstart.yaml]
system: {use: ./db.yaml}
workloads: [{use: old/workloads/semaphore.py}]
faults: []
expect: {}
commands: [{name: c, folder: old/canary, run: [python3, ../workloads/read-your-writes.py]}]
";
    let file = folder.write("p.yaml", playbook);
    folder.write(
        "all.yaml",
        "name: all\nplaybooks: [p.yaml, old/raft/tls.yaml]",
    );
    let lint = "playbook lint db.yaml p.yaml all.yaml old/systems/etcd.yaml old/quickstart.yaml";
    folder.ordeal(lint).exits(0);
    let plan = plan(&file);
    let present = |path: &str| real(&repository("playbooks").join(path));
    let inherited = plan.system.local("./redis-client.py");
    assert_eq!(real(&inherited), present("redis/redis-client.py"));
    let command = serde_json::json!(plan.loaded.playbook.commands[0]);
    let [home, script] = [&command["folder"], &command["run"][1]].map(|it| it.as_str().unwrap());
    assert_eq!(Path::new(home), present("raft-node/canary"));
    assert!(Path::new(home).join(script).is_file());

    let missing = folder
        .ordeal("playbook lint old/canary/absent.yaml")
        .exits(64);
    assert_contains(&missing.text(), &["no such file"]);
}

#[test]
fn a_run_that_was_made_in_a_checkout_is_replayed_with_the_present_system_file() {
    let folder = fixtures::folder(SECOND);
    let run = folder.join(&fixtures::run(&folder, "valid"));
    let mut record = read_json(&run.join("run.json"));
    record["system"]["file"] = serde_json::json!(repository("playbooks/systems/raft-node.yaml"));
    fs::write(run.join("run.json"), record.to_string()).unwrap();
    let plan =
        Plan::replay(&RunFolder::open(folder.path(), run.to_str().unwrap()).unwrap()).unwrap();
    let present = repository("playbooks/raft-node/raft-node.yaml");
    assert_eq!(plan.system.source.file, real(&present));
}

#[test]
fn a_copy_of_a_playbook_has_the_paths_of_the_release() {
    let (_, paths) = released();
    for name in [
        "quickstart",
        "hundred-nodes",
        "canary/extra-permit",
        "canary/galera-lost-writes",
        "record/etcd-leases",
        "raft-rs/register",
    ] {
        let folder = Folder::new();
        let copies = folder.ordeal(&format!("playbook copy {name} mine --json"));
        for copy in { copies }.exits(0).json().as_array().unwrap() {
            let copy = copy.as_str().unwrap().replacen("mine/", "", 1);
            // The release lacks this file, which lies beside its source file.
            let beside = copy.replace("Cargo.lock", "main.rs");
            assert!(paths.contains(&beside), "{name}: {copy}");
        }
        let plan = plan(&folder.join(&format!("mine/{name}.yaml")));
        assert!(plan.system.source.file.starts_with(real(folder.path())));
    }
}

#[test]
fn a_workload_program_of_protocol_1_judges_its_run() {
    let (folder, _) = released();
    let module = read(&folder.join("playbooks/python/ordeal_workload.py"));
    let store = fs::read_dir(folder.join("permits/store")).unwrap();
    let run = store.flatten().next().expect("a run").path();
    let judge = || {
        folder
            .ordeal("playbook lint permits/permits-test.yaml")
            .exits(0);
        let again = folder.ordeal("recheck").arg(&run).exits(1);
        assert_contains(&again.stdout, &["not linearizable"]);
    };
    judge();
    // A module beside a program hides the present one, so the release's own code speaks the protocol.
    folder.write("permits/ordeal_workload.py", &module);
    fs::write(run.join("workloads/ordeal_workload.py"), &module).unwrap();
    judge();
}
