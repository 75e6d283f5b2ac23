//! Runs on the unchanged services of a Compose file, in a real engine. Their image has no shell and no root user.

mod ordinary;
mod outside;

use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::support::{
    Engine, Folder, Output, Run, assert_contains, has_root, kill, ordeal, read, read_json, skip,
    wait_until,
};

const COMPOSE: &str = r#"
x-base: &base {image: localhost/jobs, pull_policy: never, read_only: true, cap_drop: [ALL]}
services:
  worker:
    <<: *base
    command: worker
    restart: unless-stopped
    environment: {STORE: store, WORKER: "${WORKER:-sound}"}
    depends_on: {store: {condition: service_healthy}}
  store:
    <<: *base
    command: store
    environment: [SYNC, STORE=localhost]
    ports: ["8080:8080"]
    volumes: ["journal:/data"]
    healthcheck: {test: [CMD, /jobs, health]}
    depends_on: {create: {condition: service_completed_successfully}}
  create:
    <<: *base
    command: create
    volumes: ["journal:/data", "./notes:/notes"]
volumes:
  journal: {name: precious, external: true}
"#;

const IMAGE: &str = r#"set -e
mkdir -p image/data notes && chown 1000 image/data notes
tar --numeric-owner -C image -c . | $1 import --change 'ENTRYPOINT ["/jobs"]' --change 'USER 1000' - localhost/jobs"#;

/// An engine with the image, and the files that `ordeal new` writes.
fn stack() -> Option<Engine> {
    let packages = [
        ("golang-go", "/usr/lib/go/bin/go"),
        (
            "golang-github-containernetworking-plugin-dnsname",
            "/usr/lib/cni/dnsname",
        ),
        ("dnsmasq-base", "dnsmasq"),
    ];
    if !has_root() {
        return None;
    }
    let has_go = Command::new("go").arg("version").output().is_ok();
    let engine = Engine::chosen(&packages[usize::from(has_go)..])
        .map_err(|why| skip(&why))
        .ok()?;
    engine.folder.write("compose.yaml", COMPOSE);
    engine.folder.write(
        "main.go",
        include_str!("../../../fixtures/services/main.go"),
    );
    let mut build = Command::new("go");
    build
        .args(["build", "-o", "image/jobs", "main.go"])
        .env("CGO_ENABLED", "0");
    build.current_dir(engine.folder.path()).exits(0);
    engine
        .run(Command::new("sh").args(["-c", IMAGE, "sh", engine.program]))
        .exits(0);
    engine
        .run(&mut ordeal("new system jobs --from compose.yaml"))
        .exits(0);
    Some(engine)
}

/// A command that runs some faults, one after the other.
fn command(engine: &Engine, faults: &[&str], more: &str) -> Command {
    let entries = faults
        .iter()
        .map(|it| format!("  - {{{it}, from: recovery, for: 1s}}\n"));
    let playbook = "name: test\nsystem: jobs.yaml\ntime: {before: 1s, during: 1s, after: 1s}\n\
                    workloads: [{kind: queue, clients: 2, keys: 1, rate: 60/s, mix: {enqueue: 3, dequeue: 1}}]\nfaults:\n";
    let playbook = playbook.trim_end_matches(if faults.is_empty() { "faults:\n" } else { "" });
    engine.folder.write(
        "test.yaml",
        format!("{playbook}{}{more}", entries.collect::<String>()),
    );
    let mut command = ordeal("run test.yaml --on compose.yaml");
    engine.prepare(&mut command);
    command
}

fn results(engine: &Engine) -> Value {
    read_json(&engine.folder.join("store/latest/results.json"))
}

/// The containers, volumes and networks of the last run's project, and its folder.
fn leftovers(engine: &Engine) -> String {
    let project = &read_json(&engine.folder.join("store/latest/run.json"))["cluster"]["name"];
    let script = r#"{ $1 ps -a; $1 volume ls; $1 network ls; ls /var/lib/ordeal/compose; cat /proc/mounts; } | grep "$2""#;
    let arguments = [
        "-c",
        script,
        "sh",
        engine.program,
        project.as_str().unwrap(),
    ];
    engine.run(Command::new("sh").args(arguments)).stdout
}

#[test]
fn a_service_that_syncs_its_whole_file_system_loses_nothing_in_a_power_cut() {
    let Some(engine) = stack() else { return };
    command(&engine, &["power-cut: {on: store}"; 2], "")
        .env("SYNC", "all")
        .exits(0);
}

#[test]
fn sound_services_survive_and_the_users_data_is_left_alone() {
    let Some(engine) = stack() else { return };
    let script = "$1 volume create precious >/dev/null && $1 volume inspect --format '{{.Mountpoint}}' precious";
    let precious = engine
        .run(Command::new("sh").args(["-c", script, "sh", engine.program]))
        .exits(0)
        .stdout;
    let precious = std::path::Path::new(precious.trim()).join("journal");
    fs::write(&precious, "add 1\n").unwrap();

    let faults = [
        "kill: worker",
        "pause: store",
        "partition: {shape: link, groups: [[worker], [store]]}",
        "delay: {on: worker, by: 20ms}",
        "power-cut: {on: store}",
        "stop: store",
    ];
    command(&engine, &faults, "").exits(0);
    let results = results(&engine);
    let outcomes: Vec<_> = results["faults"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| &it["outcome"])
        .collect();
    assert_eq!(outcomes, ["effective"; 6]);
    let log = read(&engine.folder.join("store/latest/logs/store.log"));
    assert_eq!(log.matches("starting as store").count(), 3, "{log}");

    assert_eq!(read(&precious), "add 1\n");
    assert_eq!(
        fs::read_dir(engine.folder.join("notes")).unwrap().count(),
        0
    );
    assert_eq!(leftovers(&engine), "");
}

#[test]
fn a_job_that_is_done_twice_and_a_missing_sync_are_caught() {
    let Some(engine) = stack() else { return };
    let output = command(&engine, &["kill: worker"; 3], "")
        .env("WORKER", "twice")
        .exits(1);
    assert_contains(&output.text(), &["duplicate"]);
    let output = command(&engine, &["power-cut: {on: store}"], "")
        .env("SYNC", "no")
        .exits(1);
    assert_contains(&output.text(), &["lost"]);

    // Later commands know the file and its variables.
    engine
        .folder
        .write("compose.yaml", COMPOSE.replace("8080:8080", "80:8080"));
    let replayed = engine.run(&mut ordeal("replay")).exits(1);
    assert_contains(
        &replayed.text(),
        &["lost", "recorded run in services.store.ports\n"],
    );
    let report = engine.run(&mut ordeal("report --full")).exits(0);
    assert_contains(&report.stdout, &["with SYNC=no"]);
    let issue = engine.run(&mut ordeal("report --upstream")).exits(0).stdout;
    assert_contains(
        &issue,
        &[
            "docker compose up",
            "http://store:8080/jobs/",
            "    compose.yaml: ",
        ],
    );
    assert!(!issue.contains("/var/lib/ordeal"), "{issue}");
}

#[test]
fn a_service_that_exits_is_reported_and_restarted_by_its_policy() {
    let Some(engine) = stack() else { return };
    let output = command(&engine, &["kill: store"], "")
        .env("WORKER", "gives-up")
        .exits(2);
    assert_contains(&output.text(), &["the store is gone"]);
    let waiver = "expect: {crashes: allowed}";
    command(&engine, &["kill: store", "kill: worker"], waiver)
        .env("WORKER", "gives-up")
        .exits(0);
}

#[test]
fn heal_removes_the_services_of_a_killed_run() {
    let Some(engine) = stack() else { return };
    let mut run = command(&engine, &["disk: {on: store, stall-fsync: 100ms}"; 30], "").start();
    let journal = engine.folder.join("store/latest/journal.jsonl");
    wait_until("a fault", || {
        fs::read_to_string(&journal).is_ok_and(|it| it.contains("store"))
    });
    let second = engine.run(&mut ordeal("run test.yaml --on compose.yaml --store other"));
    assert_contains(&second.exits(3).text(), &["another command is testing it"]);
    kill(&mut run);
    assert_ne!(leftovers(&engine), "");
    engine.run(&mut ordeal("heal")).exits(0);
    assert_eq!(leftovers(&engine), "");
}

#[test]
fn mistakes_are_refused_before_anything_starts() {
    let folder = Folder::new();
    folder.write("compose.yaml", COMPOSE);
    folder.ordeal("new system --from compose.yaml").exits(0);
    folder.ordeal("playbook lint services-test.yaml").exits(0);
    let refused = |line: &str| -> Output { folder.ordeal(line).exits(64) };
    assert_contains(
        &refused("run services-test.yaml").text(),
        &["add `--on compose.yaml`"],
    );
    let playbook = read(&folder.join("services-test.yaml"));
    for (fault, error) in [
        ("kill: wroker", "expected one of store, worker"),
        ("kill: {role: create}", "unknown role `create`"),
        ("clock: {by: 1s}", "not possible on the services"),
        ("reboot: one", "not possible on the services"),
    ] {
        folder.write("wrong.yaml", playbook.replace("partition: one", fault));
        assert_contains(
            &refused("run wrong.yaml --on compose.yaml").text(),
            &[error],
        );
    }
    folder.write(
        "services.yaml",
        read(&folder.join("services.yaml")).replace("store: {}", "api: {}"),
    );
    assert_contains(
        &refused("try services.yaml --on compose.yaml").text(),
        &["no service `api`"],
    );
}
