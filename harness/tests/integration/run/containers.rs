//! Runs in real containers of Podman, found by a Compose file and by name. `cargo verify containers` tests pods.
//!
//! The containers have an empty image and this machine's `/usr`, so no registry is needed.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use crate::support::{Engine, assert_contains, ordeal, skip};

const COMPOSE: &str = "
x-ordeal-nodes: [a, b, c]
services:
  a: &node
    image: localhost/empty
    command: [/bin/sleep, '900']
    stop_signal: SIGKILL
    cap_add: [NET_ADMIN, NET_RAW]
    ulimits: {nofile: 4096, nproc: 4096}
    volumes: ['/usr:/usr:ro', '/etc/alternatives:/etc/alternatives:ro']
  b: *node
  c:
    <<: *node
    cap_add: [NET_ADMIN, NET_RAW, SYS_ADMIN]
  bystander: *node
";

/// The node that is cut off answers reads with old values, which proves that the partition works.
const PLAYBOOK: &str = "
name: contained
system: {use: raft-node, with: {reads: stale}}
nodes: 3
time: {before: 1s, during: 6s, after: 1s}
workloads: [{kind: register, clients: 6, readers: 3, keys: 1, rate: 100/s}]
faults: [{partition: minority, at: 0s, for: 5s}]
";

fn start() -> Result<Engine, String> {
    let podman = Engine::podman(&[("podman-compose", "podman-compose")])?;
    let folder = &podman.folder;
    folder.write("compose.yaml", COMPOSE);
    folder.write("partition.yaml", PLAYBOOK);
    fs::create_dir_all(folder.join("image/tmp")).expect("a folder");
    for name in ["bin", "sbin", "lib", "lib64"] {
        symlink(format!("usr/{name}"), folder.join("image").join(name)).expect("a link");
    }
    let script = "tar -C image -c . | podman import - localhost/empty &&
                  podman-compose -p db up -d && podman exec db_c_1 /bin/true";
    let output = podman.run(Command::new("sh").args(["-c", script]));
    match output.code {
        Some(0) => Ok(podman),
        _ => Err(format!("podman does not work here: {}", output.text())),
    }
}

#[test]
fn containers_are_hosts_like_any_other() {
    let podman = match start() {
        Ok(podman) => podman,
        Err(why) => return skip(&why),
    };
    let run = |line| podman.run(&mut ordeal(line));
    let checked = run("doctor --on compose.yaml --all").exits(0).stdout;
    assert_contains(
        &checked,
        &[
            "a: capabilities: root lacks SYS_ADMIN",
            "ok      a: partition",
        ],
    );
    assert!(!checked.contains("c: capabilities"), "{checked}");
    let output = run("run partition.yaml --on compose.yaml");
    output.exits(1);
    assert_contains(&run("report --full").exits(0).text(), &["no errors"]);
    let rules = podman
        .run(Command::new("podman").args(["exec", "db_a_1", "/sbin/iptables", "-S"]))
        .stdout;
    assert!(
        rules.contains("INPUT") && !rules.contains("ORDEAL"),
        "{rules}"
    );

    let output = run("cluster start --on podman:db_a_1");
    assert_contains(&output.exits(0).text(), &["db_a_1: raft-node running"]);
    let output = run("fault kill db_a_1 --for 1ms --on podman:db_a_1");
    assert_contains(&output.exits(0).text(), &["healed"]);
    let output = run("fault power-cut {} --on podman:db_a_1");
    assert_contains(&output.exits(3).text(), &["not possible in containers"]);
    podman.run(Command::new("podman").args(["stop", "db_b_1"]));
    let output = run("cluster status --on compose.yaml");
    assert_contains(&output.exits(3).text(), &["service b is not running"]);
}
