//! Kills the agent, the connection, the harness or the host before and after a request of a run.
//!
//! Each test strikes at one installation, one healing, and one request that is drawn by seed. With `ORDEAL_LONG`, it strikes before
//! and after every request.

use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use crate::support::{Lab, Run, finish, kill, scene, wait_until};

const SYSTEM: &str = r#"
name: kills
data: [/var/lib/kills]
files: {/var/lib/kills/settings: "1"}
prepare: [[sh, -c, "echo prepare >>/opt/applied"]]
daemon: {argv: [sleep, "777"], log: /var/log/kills.log}
ready: {command: ["true"], answer: status == 0}
client: {exec: {argv: [sh, -c, "while read -r line; do echo '{\"type\":\"ok\",\"value\":1}'; done"]}}
operations: {read: {}}
"#;

/// Its verdict is unknown, because the daemon sends no packet and writes nothing.
const PLAYBOOK: &str = "
name: kills
system: {use: ./system.yaml}
nodes: 2
time: {before: 100ms, during: 600ms, after: 100ms}
workloads: [{kind: monotonic, clients: 2, mix: {read: 1}, rate: 50/s}]
faults_at_once: 5
faults:
  - {partition: {shape: groups, groups: [[n1], [n2]]}, at: 0s, for: 500ms}
  - {disk: {fail: write, on: n1}, at: 0s, for: 500ms}
  - command:
      name: own
      on: n1
      install: [sh, -c, 'echo install >>/opt/applied; touch /run/fault']
      verify: [test, -e, /run/fault]
      heal: [sh, -c, 'echo heal >>/opt/applied; rm /run/fault']
    at: 0s
    for: 500ms
  - {pause: n1, at: 0s, for: 200ms}
  - {kill: n1, at: 300ms, for: 100ms}
";

const LEFTOVERS: &str = "iptables -S | grep ORDEAL; ls /run/fault /run/ordeal/lease.* /run/ordeal/undo/*; ps -eo state=,args= | grep '^T'
    pgrep -x ordeal-agent; [ ! -d /var/lib/kills ] || echo >/var/lib/kills/file || echo writes fail";

fn sh(lab: &Lab, node: &str, script: &str) -> String {
    lab.exec(node, &["sh", "-c", script]).stdout
}

/// Puts `relay.py` in the place of the agent of n1, and starts a bystander there.
pub(crate) fn insert_relay(lab: &Lab) {
    lab.with_control(async |_, control| {
        let (n1, agent) = (control.host("n1"), "/opt/ordeal/ordeal-agent");
        scene::idle().start(n1).await.unwrap();
        // Without the mark of a run, the bystander could be a service.
        let mark = "mkdir -p /var/lib/ordeal/clusters; echo /var/lib/idle >/var/lib/ordeal/clusters/tested";
        n1.run(["sh", "-c", mark]).await.unwrap();
        n1.run(["mv", agent, "/opt/real-agent"]).await.unwrap();
        n1.write_file(agent, include_str!("relay.py"), 0o755)
            .await
            .unwrap();
    });
}

/// Returns false if the run has ended without the kill.
fn run(lab: &Lab, victim: &str, moment: &str, number: usize) -> bool {
    sh(
        lab,
        "n1",
        &format!(
            "cd /opt; rm -f requests struck done applied; echo {victim} {moment} {number} >plan"
        ),
    );
    let bystander = || sh(lab, "n1", "pgrep -fx 'sleep infinity'");
    let (before, mut harness) = (bystander(), lab.run(PLAYBOOK).start());
    let has_struck = || lab.exec_ok("n1", &["test", "-e", "/opt/struck"]);
    if victim == "harness" {
        wait_until("the request has come", || {
            has_struck() || harness.try_wait().unwrap().is_some()
        });
        harness.kill().unwrap();
        sh(lab, "n1", "touch /opt/done");
    }
    let (output, has_struck) = (finish(harness), has_struck());
    let request = sh(lab, "n1", &format!("awk 'NR == {number}' /opt/requests"));
    println!(
        "{victim} {moment} request {number} `{}`: struck: {has_struck}, exit: {:?}",
        request.trim(),
        output.code
    );
    assert!(
        output.code == Some(2) || has_struck && matches!(output.code, None | Some(3)),
        "{}",
        output.text()
    );
    for node in ["n1", "n2"] {
        let left = sh(
            lab,
            node,
            &format!(
                "for _ in $(seq 200); do left=$({LEFTOVERS}); [ \"$left\" ] || break; sleep 0.5; done; printf %s \"$left\""
            ),
        );
        assert_eq!(left, "", "on {node}");
    }
    assert_eq!(
        sh(lab, "n1", "sort /opt/applied | uniq -d"),
        "",
        "applied twice"
    );
    assert!(sh(lab, "n1", "pgrep -fx 'sleep 777'").lines().count() <= 1);
    assert!(
        victim == "host" || !before.is_empty() && bystander() == before,
        "another daemon has stopped"
    );
    has_struck
}

fn survives_the_death_of(victim: &str) {
    let Some(lab) = Lab::of_root(victim, 2) else {
        return;
    };
    lab.folder.write("system.yaml", SYSTEM);
    insert_relay(&lab);
    assert!(!run(&lab, victim, "before", 0));
    let requests = sh(&lab, "n1", "cat /opt/requests");
    let mut moments: Vec<_> = (1..=requests.lines().count())
        .flat_map(|it| [("before", it), ("after", it)])
        .collect();
    if std::env::var_os("ORDEAL_LONG").is_none() {
        let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
        println!("ORDEAL_SEED={seed}");
        let nth = |name, nth| {
            requests
                .lines()
                .zip(1..)
                .filter(|it| it.0 == name)
                .nth(nth)
                .unwrap()
                .1
        };
        moments = vec![
            ("after", nth("install", 2)),
            ("before", nth("heal", 0)),
            *moments.choose(&mut StdRng::seed_from_u64(seed)).unwrap(),
        ];
    }
    // A request that waits for an exit has no reply, and a slow run makes more requests than the next.
    assert!(
        moments
            .iter()
            .filter(|it| run(&lab, victim, it.0, it.1))
            .count()
            * 3
            >= moments.len()
    );
}

#[test]
fn a_disk_fault_is_healed_while_another_program_fails_to_write() {
    let Some(lab) = Lab::of_root("writer", 2) else {
        return;
    };
    lab.folder.write("system.yaml", SYSTEM);
    let playbook = PLAYBOOK
        .replace("600ms", "1h")
        .replace("n1}, at: 0s, for: 500ms", "n1}, at: 0s, for: 1h");
    let mut harness = lab.run(&playbook).start();
    wait_until("writes fail", || {
        lab.exec_ok("n1", &["grep", "-rqx", "rule", "/run/ordeal/undo"])
            && sh(&lab, "n1", LEFTOVERS).contains("writes fail")
    });
    kill(&mut harness);
    let write = "until echo >/var/lib/kills/file; do :; done 2>/dev/null";
    let mut writer = lab
        .manage("exec")
        .args(["n1", "--", "sh", "-c", write])
        .start();
    wait_until("a write succeeds", || writer.try_wait().unwrap().is_some());
    finish(writer).exits(0);
    wait_until("nothing is left", || sh(&lab, "n1", LEFTOVERS).is_empty());
}

#[test]
fn no_fault_outlives_a_killed_agent() {
    survives_the_death_of("agent");
}

#[test]
fn no_fault_outlives_a_lost_connection() {
    survives_the_death_of("connection");
}

#[test]
fn no_fault_outlives_a_killed_harness() {
    survives_the_death_of("harness");
}

#[test]
fn the_system_is_not_blamed_for_a_host_that_dies() {
    survives_the_death_of("host");
}
