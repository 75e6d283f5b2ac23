//! Runs in real containers of Podman, found by a Compose file, by name, and as pods.
//!
//! The containers have an empty image and this machine's `/usr`, so no registry is needed.

mod support;

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::Command;

use nix::sched::{CloneFlags, unshare};
use ordeal_control::packages;
use tempfile::TempDir;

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
  c: *node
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

/// No Kubernetes runs here. This stand-in accepts only the documented command lines, and uses Podman.
const KUBECTL: &str = r#"#!/bin/sh
case "$*" in
"config current-context") echo testing ;;
"get pods --context=testing --namespace=tests --selector=app=db --output=json")
    podman inspect db_a_1 --format '{"items": [{"metadata": {"name": "db_a_1"}, "status": {"phase":
        "Running", "podIP": "{{.NetworkSettings.Networks.db_default.IPAddress}}"} }]}' ;;
"exec --context=testing --namespace=tests --stdin --quiet db_a_1 -- "*)
    shift 7
    exec podman exec --interactive db_a_1 "$@" ;;
*) exit 1 ;;
esac
"#;

/// A Podman with a storage and a network of its own.
struct Podman {
    folder: TempDir,
}

impl Podman {
    /// Starts the containers, or returns why this machine cannot.
    fn start() -> Result<Self, String> {
        let needed = ["podman", "podman-compose", "runc"].map(|name| (name.into(), name.into()));
        let needed = needed.into();
        let missing = packages::missing(&needed);
        if !missing.is_empty() {
            packages::install(&missing)?;
        }
        unshare(CloneFlags::CLONE_NEWNET).map_err(|_| "containers require root")?;
        let podman = Self {
            folder: tempfile::tempdir().expect("a folder"),
        };
        podman.write_files();
        let script = "ip link set lo up && tar -C image -c . | podman import - localhost/empty &&
                      podman-compose -p db up -d && podman exec db_c_1 /bin/true";
        match podman.run("sh", &["-c", script]) {
            (Some(0), _) => Ok(podman),
            (_, output) => Err(format!("podman does not work here: {output}")),
        }
    }

    fn write_files(&self) {
        let folder = self.folder.path();
        let place = folder.display();
        let storage =
            format!("[storage]\ndriver='vfs'\ngraphroot='{place}/root'\nrunroot='{place}/run'");
        let engine = format!(
            "[engine]\nruntime='runc'\ntmp_dir='{place}/tmp'\nexit_command_delay=1\nlock_type='file'\n\
             [network]\nnetwork_config_dir='{place}/networks'"
        );
        for (name, text) in [
            ("storage.conf", storage.as_str()),
            ("containers.conf", &engine),
            ("compose.yaml", COMPOSE),
            ("partition.yaml", PLAYBOOK),
            ("kubectl", KUBECTL),
        ] {
            fs::write(folder.join(name), text).expect("written");
        }
        fs::set_permissions(folder.join("kubectl"), PermissionsExt::from_mode(0o755))
            .expect("executable");
        fs::create_dir_all(folder.join("image/tmp")).expect("a folder");
        for name in ["bin", "sbin", "lib", "lib64"] {
            symlink(format!("usr/{name}"), folder.join("image").join(name)).expect("a link");
        }
    }

    /// The exit code and all output of a command.
    fn run(&self, program: &str, arguments: &[&str]) -> (Option<i32>, String) {
        let folder = self.folder.path();
        let output = Command::new(program)
            .args(arguments)
            .current_dir(folder)
            .env("CONTAINERS_STORAGE_CONF", folder.join("storage.conf"))
            .env("CONTAINERS_CONF", folder.join("containers.conf"))
            .env("PATH", format!("{}:/usr/sbin:/usr/bin", folder.display()))
            .output()
            .expect("it runs");
        (output.status.code(), support::text_of(&output))
    }

    fn assert_ordeal(&self, line: &str, code: i32, expected: &str) {
        let arguments: Vec<&str> = line.split(' ').collect();
        let (ended, output) = self.run(env!("CARGO_BIN_EXE_ordeal"), &arguments);
        assert!(
            ended == Some(code) && output.contains(expected),
            "{line}: {ended:?}: {output}"
        );
    }
}

impl Drop for Podman {
    fn drop(&mut self) {
        self.run("podman", &["rm", "--all", "--force", "--time=0"]);
    }
}

#[test]
fn containers_are_hosts_like_any_other() {
    let podman = match Podman::start() {
        Ok(podman) => podman,
        Err(why) => return support::skip("containers", &why),
    };
    podman.assert_ordeal("run partition.yaml --on compose.yaml", 1, "no errors");
    let (_, rules) = podman.run("podman", &["exec", "db_a_1", "/sbin/iptables", "-S"]);
    assert!(
        rules.contains("INPUT") && !rules.contains("ORDEAL"),
        "{rules}"
    );

    podman.assert_ordeal(
        "cluster start --on kubernetes:tests/app=db",
        0,
        "db_a_1: raft-node running",
    );
    podman.assert_ordeal(
        "fault kill db_a_1 --for 1ms --on podman:db_a_1",
        0,
        "healed",
    );
    podman.assert_ordeal(
        "fault power-cut {} --on podman:db_a_1",
        3,
        "not possible in containers",
    );
    podman.run("podman", &["stop", "db_b_1"]);
    podman.assert_ordeal(
        "cluster status --on compose.yaml",
        3,
        "service b is not running",
    );
}
