//! The copy of the services leaves alone what is outside it. Each server here is the test's own.

use std::net::TcpListener;
use std::process::Command;

use nix::sched::{CloneFlags, unshare};

use super::{COMPOSE, command, stack};
use crate::support::{Engine, Run, assert_contains, ordeal, read};

/// The engine's machine, a container of another stack, and two ports of another host.
const SERVERS: [&str; 4] = [
    "198.51.100.1:7000",
    "203.0.113.9:8080",
    "198.51.100.2:7001",
    "198.51.100.2:7002",
];

/// Runs a script in which `$1` is the engine.
fn sh(engine: &Engine, script: &str) -> String {
    engine
        .run(Command::new("sh").args(["-ec", script, "sh", engine.program]))
        .exits(0)
        .stdout
}

/// Listens on the engine's machine, and on a host in a new namespace, which ends with its listeners.
fn listen(engine: &Engine) -> Vec<TcpListener> {
    let link = format!(
        "ip link add near up type veth peer name far netns {}
         ip address add 198.51.100.2/24 dev near",
        nix::unistd::gettid()
    );
    let host = || {
        unshare(CloneFlags::CLONE_NEWNET).unwrap();
        sh(engine, &link);
        SERVERS[2..]
            .iter()
            .map(|it| TcpListener::bind(it).unwrap())
            .collect::<Vec<_>>()
    };
    let mut all = std::thread::scope(|scope| scope.spawn(host).join().unwrap());
    sh(
        engine,
        "ip address add 198.51.100.1/24 dev far; ip link set far up",
    );
    all.push(TcpListener::bind(SERVERS[0]).unwrap());
    all
}

#[test]
fn the_copy_reaches_only_what_it_may_and_names_the_rest() {
    let Some(engine) = stack() else { return };
    let _listeners = listen(&engine);
    sh(&engine, "$1 network create --subnet 203.0.113.0/25 other; $1 network create --subnet 203.0.113.128/25 taken
        $1 run --detach --network other --ip 203.0.113.9 localhost/jobs slow");
    let caller = format!(
        "services:\n  caller: {{<<: *base, command: 'call {}', extra_hosts: ['machine:host-gateway']}}",
        SERVERS.join(" ")
    );
    // The worker finds the store by a fixed address, in a subnet that is taken.
    let text = COMPOSE
        .replace("services:", &caller)
        .replace("STORE: store", "STORE: 203.0.113.200")
        .replace(
            "command: store",
            "command: store\n    networks: {default: {ipv4_address: 203.0.113.200}}",
        );
    engine.folder.write(
        "compose.yaml",
        text + "networks: {default: {ipam: {config: [{subnet: 203.0.113.128/25}]}}}",
    );
    let system = read(&engine.folder.join("jobs.yaml"));
    for (key, answers, remark) in [
        (
            "outside: [198.51.100.0/24:7001, 198.51.100.1, 203.0.113.9]",
            [false, false, true, false],
            "blocked caller from reaching 198.51.100.2:7002",
        ),
        (
            "",
            [false; 4],
            "blocked caller from reaching 198.51.100.2:7001",
        ),
        (
            "outside: [0.0.0.0/0]",
            [false, false, true, true],
            "blocked caller",
        ),
    ] {
        engine
            .folder
            .write("jobs.yaml", system.replace("outside: []", key));
        let told = command(&engine, &[], "").exits(0).stdout;
        assert_contains(
            &told,
            &[
                remark,
                "198.51.100.1:7000 on this machine",
                "203.0.113.9:8080 in another stack",
                "203.0.113.128/25 is in use",
            ],
        );
        let log = read(&engine.folder.join("store/latest/logs/caller.log"));
        for (server, answers) in SERVERS.iter().zip(answers) {
            assert_contains(&log, &[&format!("{server} answers: {answers}")]);
        }
    }
}

#[test]
fn a_running_application_is_left_alone() {
    let Some(engine) = stack() else { return };
    engine.folder.write(
        "compose.yaml",
        "services:\n  store: {image: localhost/jobs}",
    );
    sh(
        &engine,
        r#"$1 run --detach --name running --label com.docker.compose.service=store \
        --label "com.docker.compose.project.working_dir=$(pwd -P)" localhost/jobs slow"#,
    );
    let by_name = format!("fault pause one --on {}:running", engine.program);
    for (line, code) in [
        ("fault partition one --on compose.yaml", 64),
        ("doctor --on compose.yaml", 64),
        ("heal --on compose.yaml", 0),
        (by_name.as_str(), 64),
    ] {
        let output = engine
            .run(ordeal(line).env_remove("ORDEAL_YES"))
            .exits(code);
        assert_contains(
            &output.stderr,
            &["runs an application of its own", "ORDEAL_YES=1"],
        );
    }
    command(&engine, &[], "");
    for subject in ["test.yaml", "--system jobs.yaml"] {
        let checked = engine
            .run(&mut ordeal(&format!(
                "doctor {subject} --on compose.yaml --all"
            )))
            .exits(0);
        assert_contains(&checked.stdout, &["a copy of the services"]);
    }
    // With consent, Ordeal enters the container, which has no shell.
    engine
        .run(ordeal("doctor --on compose.yaml").env("ORDEAL_YES", "1"))
        .exits(3);
}
