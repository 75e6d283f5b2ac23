//! What ordinary Compose files have: jobs, slow starts, restart policies, builds, override files and secrets.

use std::process::Command;

use super::{COMPOSE, command, results, stack};
use crate::support::{Run, assert_contains, ordeal, read};

const OVERRIDE: &str = r"
services:
  mailer:
    image: localhost/built
    restart: always
    environment: {STORE: a-database-whose-name-has-more-than-forty-characters}
  a-database-whose-name-has-more-than-forty-characters: {image: localhost/jobs, command: slow}
  seed:
    build: build
    image: localhost/built
    command: $TOKEN
    tty: true
    volumes: ['./notes/new:/new:z']
";

#[test]
fn a_job_runs_once_and_a_restart_in_the_first_start_is_no_crash() {
    let Some(engine) = stack() else { return };
    let folder = &engine.folder;
    folder.write("compose.override.yaml", OVERRIDE);
    folder.write(
        "build/Dockerfile",
        "FROM localhost/jobs\nCMD [\"impatient\"]",
    );
    folder.write(".env", "TOKEN=open-sesame");
    command(&engine, &["kill: [worker, seed]"], "");
    let output = engine
        .run(&mut ordeal(
            "run test.yaml --on compose.yaml,compose.override.yaml",
        ))
        .exits(0);
    assert_contains(
        &output.stdout,
        &[
            "seed ended with code 0",
            "mailer was restarted by its policy",
        ],
    );
    let log = |name: &str| read(&folder.join(&format!("store/latest/logs/{name}.log")));
    assert_contains(&log("mailer"), &["panic: "]);
    // A terminal ends its lines so.
    assert_eq!(
        log("seed").matches("starting as ********\r\n").count(),
        1,
        "{}",
        log("seed")
    );
    engine
        .run(Command::new("grep").args(["-r", "sesame", "store"]))
        .exits(1);
}

#[test]
fn a_slow_bystander_is_awaited_and_an_end_after_a_fault_is_an_exit() {
    let Some(engine) = stack() else { return };
    let more = "services:
  db: {<<: *base, command: slow, environment: [STORE=localhost], healthcheck: {test: [CMD, /jobs, health]}}
  migrate: {<<: *base, command: health, environment: [STORE=db], depends_on: {db: {condition: service_healthy}}}";
    let text = COMPOSE.replace("services:", more).replace(
        "{create: {",
        "{migrate: {condition: service_completed_successfully}, create: {",
    );
    engine
        .folder
        .write("compose.yaml", text + "x-ordeal-nodes: [store, worker]");
    engine.folder.write("compose.override.yaml", OVERRIDE);
    let output = command(&engine, &[], "").exits(0);
    assert_contains(
        &output.stdout,
        &["left out ", "compose.override.yaml; to use it"],
    );

    let more = "services:
  quitter: {<<: *base, command: worker, environment: [STORE=store, WORKER=retires], depends_on: [worker]}";
    engine
        .folder
        .write("compose.yaml", COMPOSE.replace("services:", more));
    command(&engine, &["kill: store"], "").exits(2);
    let exit = &results(&engine)["figures"]["daemon_exits"][0];
    assert_eq!(
        (&exit["node"], &exit["code"]),
        (&"quitter".into(), &0.into())
    );
}

#[test]
fn a_policy_restarts_a_service_only_as_often_as_it_says() {
    let Some(engine) = stack() else { return };
    let text =
        "services:\n  store: {image: localhost/jobs, command: store, restart: 'on-failure:2'}";
    engine.folder.write("compose.yaml", text);
    assert_contains(
        &command(&engine, &[], "").exits(3).text(),
        &["/data/journal"],
    );
    let log = read(&engine.folder.join("store/latest/logs/store.log"));
    assert_eq!(log.matches("starting as store").count(), 3, "{log}");
}
