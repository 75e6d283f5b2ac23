//! Runs that must not pass, because a server does not recover or nothing was tested, and sound ones that
//! look like them.

use serde_json::Value;

use crate::support::{Lab, Output, Run, assert_contains, finish, wait_until};

const SYSTEM: &str = r#"
name: flawed
parameters: {flaw: none}
install: {upload: [{from: ./flawed.py, to: /var/lib/flawed-server/flawed.py}]}
data: [/var/lib/flawed]
daemon:
  argv: [python3, /var/lib/flawed-server/flawed.py, "{{ node.address }}", "{{ flaw }}"]
  log: /var/log/flawed.log
ready: {http: {path: /ready}, answer: status == 200, within: 10s}
client:
  http: {address: "http://{{ node.address }}:8000"}
  timeout: 5s
  outcome: [{ok: status == 200, value: json}, {fail: true, error: status}]
operations:
  read: {request: {path: "/{{ key }}"}, harmless: true}
  write: {request: {method: PUT, path: "/{{ key }}", body: "{{ value }}"}, outcome: [{ok: status == 200}]}
  enqueue: {request: {method: PUT, path: /queue, body: "{{ value }}"}, outcome: [{ok: status == 200}]}
  dequeue: {request: {method: DELETE, path: /queue}}
"#;

const PLAYBOOK: &str = "\
name: flawed
system: {use: ./system.yaml}
nodes: 1
time: {before: 1s, during: 1s, after: 1s}
workloads: [{kind: kv, clients: 1, keys: 2, spread: uniform, rate: 10/s}]
faults: [{kill: n1, at: 0s, for: 200ms}]
expect: {ok: {before: {write: 12, read: 1}}}
";

fn lab(test: &str) -> Option<Lab> {
    lab_of(test, 1)
}

fn lab_of(test: &str, nodes: u16) -> Option<Lab> {
    let lab = Lab::up(test, nodes)?;
    lab.folder.write("flawed.py", include_str!("flawed.py"));
    lab.folder.write("system.yaml", SYSTEM);
    Some(lab)
}

fn run(lab: &Lab, playbook: &str, flaw: &str) -> Output {
    let flaw = format!("system.flaw={flaw}");
    lab.run(playbook)
        .args(["--seed", "1", "--set", &flaw])
        .attempt()
}

fn property(lab: &Lab, name: &str) -> Value {
    let mut properties = lab.results()["properties"]
        .as_array()
        .cloned()
        .expect("a list");
    properties.retain(|it| it["name"] == name);
    properties.pop().expect(name)
}

#[test]
fn a_server_that_recovers_is_valid_and_each_phase_lasts_until_its_goals_are_met() {
    let Some(lab) = lab("recovers") else { return };
    // At 10 operations a second, neither these goals nor a turn of the fault fit into one second.
    let playbook = PLAYBOOK
        .replace("at: 0s", "every: 6s")
        .replace("read: 1}}", "read: 1}, after: {write: 12}}");
    run(&lab, &playbook, "none").exits(0);
    assert_eq!(property(&lab, "recovery")["verdict"], "valid");
    assert_eq!(lab.results()["faults"][0]["outcome"], "effective");
}

#[test]
fn a_server_that_hangs_after_a_kill_is_invalid_unless_that_is_waived() {
    let Some(lab) = lab("hangs") else { return };
    let shown = run(&lab, PLAYBOOK, "hangs").exits(1).stdout;
    assert_contains(
        &shown,
        &[
            "not recovered",
            "n1 was not ready",
            "log: waiting for the lock",
        ],
    );
    let waived = PLAYBOOK.replace("expect: {", "expect: {unrecovered: allowed, ");
    // Nothing can be read back from the only node.
    let shown = run(&lab, &waived, "hangs").exits(2).stdout;
    assert_contains(&shown, &["recovery: waived by the playbook"]);
}

#[test]
fn a_server_that_keeps_exiting_or_panics_once_is_invalid() {
    let Some(lab) = lab("exits") else { return };
    let shown = run(&lab, PLAYBOOK, "exits").exits(1).stdout;
    assert_contains(
        &shown,
        &[
            "n1 does not start",
            "log: the journal has an unknown record",
        ],
    );
    assert_contains(&lab.latest("summary.md"), &["n1 keeps exiting"]);
    run(
        &lab,
        &PLAYBOOK.replace("kill: n1", "power-cut: {on: n1}"),
        "panics-once",
    )
    .exits(1);
    assert_eq!(property(&lab, "crashes")["verdict"], "invalid");
    assert_eq!(property(&lab, "recovery")["verdict"], "valid");
}

#[test]
fn a_panic_in_another_log_of_the_daemon_counts_only_in_its_own_run() {
    let Some(lab) = lab("other-logs") else { return };
    let logs = "  other_logs: [/var/log/flawed-worker-*.log]\nready:";
    lab.folder
        .write("system.yaml", SYSTEM.replace("ready:", logs));

    let shown = run(&lab, PLAYBOOK, "worker-panics").exits(1).stdout;
    assert_contains(&shown, &["the worker has failed"]);

    run(&lab, PLAYBOOK, "none").exits(0);
    assert_eq!(
        lab.latest("logs/n1@var-log-flawed-worker-1.log"),
        "the worker has started\n".repeat(2)
    );
}

#[test]
fn a_server_that_is_ready_but_takes_no_writes_has_not_recovered() {
    let Some(lab) = lab("read-only") else { return };
    for flaw in ["read-only", "writes-hang"] {
        let output = run(&lab, PLAYBOOK, flaw);
        assert_contains(&output.stdout, &["n1 does not serve writes"]);
        let is_overloaded = output.stdout.contains("the machine was overloaded");
        output.exits(if is_overloaded { 2 } else { 1 });
    }
}

/// The servers replicate nothing, so only their recovery counts. n1 keeps the list of members.
const MEMBERS: &str = r#"
extends: ./system.yaml
files: {/var/lib/flawed/members: "[1, 2, 3]"}
leader: {http: {path: /ready}, answer: "1"}
members:
  view: {command: [cat, /var/lib/flawed/members], voters: json}
  remove: [sh, -c, "echo '[1, 2]' >/var/lib/flawed/members"]
  add: [sh, -c, "echo '[1, 2, 3]' >/var/lib/flawed/members"]
"#;

#[test]
fn a_node_need_not_serve_while_it_is_removed_but_must_once_it_has_rejoined() {
    let Some(lab) = lab_of("rejoins", 3) else {
        return;
    };
    lab.folder.write("members.yaml", MEMBERS);
    let after_removal = |faults: &str| {
        format!(
            "name: rejoins
system: {{use: ./members.yaml}}
nodes: 3
time: {{before: 2s, during: 500ms, after: 500ms}}
workloads: [{{kind: kv, clients: 3, keys: 2, rate: 60/s, follow_leader: false}}]
expect: {{ok: {{before: {{write: 30}}}}}}
faults: [{{membership: {{do: remove, on: n3}}, from: recovery}}, {faults}]"
        )
    };
    let stays_out = "{kill: n3, for: 100ms, from: recovery, read_back: true}, {pause: n2, for: 100ms, from: recovery}";
    run(&lab, &after_removal(stays_out), "hangs");
    assert_eq!(property(&lab, "recovery")["verdict"], "valid");
    assert_eq!(lab.results()["faults"][2]["outcome"], "effective");

    let rejoins = "{membership: {do: add, join: vote-at-once}, from: recovery}, {kill: n3, for: 100ms, from: recovery}";
    run(&lab, &after_removal(rejoins), "none");
    assert_eq!(property(&lab, "recovery")["verdict"], "valid");
    run(&lab, &after_removal(rejoins), "read-only");
    assert_contains(
        &property(&lab, "recovery").to_string(),
        &["n3 does not serve writes"],
    );
}

/// After its restart, n3 is missing from the list of members for a while.
const STALE_MEMBERS: &str = "\
name: stale
system: {use: ./stale.yaml}
nodes: 3
time: {before: 2s, during: 500ms, after: 5s}
workloads: [{kind: kv, clients: 3, keys: 2, rate: 60/s, follow_leader: false}]
faults:
  - {membership: {do: remove, on: n3}, from: recovery}
  - {membership: {do: add, join: vote-at-once}, from: recovery}
  - {command: forget, for: 2s, from: recovery}
  - {kill: n3, for: 100ms, from: previous}
";

const STALE_SYSTEM: &str = r#"
extends: ./members.yaml
faults:
  forget:
    on: all
    install: [touch, /var/lib/flawed/forgetting]
    verify: [test, -e, /var/lib/flawed/forgetting]
    heal: [mv, /var/lib/flawed/forgetting, /var/lib/flawed/stale]
members:
  view:
    command: [sh, -c, "cd /var/lib/flawed; find . -name stale -newermt '-4 seconds' | grep -q . && echo '[1, 2]' || cat members"]
    voters: json
"#;

#[test]
fn a_stale_list_of_members_excuses_no_node() {
    let Some(lab) = lab_of("stale", 3) else {
        return;
    };
    lab.folder.write("members.yaml", MEMBERS);
    lab.folder.write("stale.yaml", STALE_SYSTEM);
    run(&lab, STALE_MEMBERS, "none");
    assert_eq!(property(&lab, "recovery")["verdict"], "valid");
    run(&lab, STALE_MEMBERS, "hangs");
    assert_contains(
        &property(&lab, "recovery").to_string(),
        &["n3 was not ready"],
    );

    let falls_silent = STALE_SYSTEM.replace("cat members", "(test ! -e stale && cat members)");
    lab.folder.write("stale.yaml", falls_silent);
    // A slow run can miss the stale list, and then finds that n3 hangs.
    let mut recoveries = (0..3).map(|_| {
        run(&lab, STALE_MEMBERS, "hangs");
        property(&lab, "recovery")
    });
    let recovery = recoveries
        .find(|it| it["verdict"] != "invalid")
        .expect("a run that got the stale list");
    assert_eq!(recovery["verdict"], "unknown");
    assert_contains(&recovery.to_string(), &["list of voters lacked n3"]);
}

#[test]
fn acknowledged_data_that_keeps_answering_with_an_error_is_lost() {
    let Some(lab) = lab("bad-key") else { return };
    let shown = run(&lab, PLAYBOOK, "bad-key").exits(1).stdout;
    assert_contains(&shown, &["lost data", "no node can read the key k0"]);
}

#[test]
fn a_server_that_is_late_but_works_is_waited_for() {
    let Some(lab) = lab("slow") else { return };
    let output = run(&lab, PLAYBOOK, "slow");
    assert_contains(&output.stdout, &["n1 needed more than"]);
    assert_ne!(property(&lab, "recovery")["verdict"], "invalid");
}

#[test]
fn a_kill_that_hits_only_a_launcher_tests_nothing() {
    let Some(lab) = lab("launcher") else { return };
    // As an engine for containers does, this starts the server outside the daemon's processes.
    let launcher =
        r#"[sh, -c, 'env -i setsid -f /usr/bin/python3 "$@"; exec sleep 1000', launcher, "#;
    lab.folder
        .write("system.yaml", SYSTEM.replace("[python3, ", launcher));
    let shown = run(&lab, PLAYBOOK, "none").exits(2).stdout;
    assert_contains(&shown, &["hit only a launcher", "the server on n1 went on"]);
    assert_eq!(lab.results()["faults"][0]["outcome"], "missed");
}

#[test]
fn a_crash_stays_invalid_if_the_client_fails_with_it() {
    let Some(lab) = lab("both") else { return };
    let client = r#"client:
  exec: {argv: [python3, -c, "import urllib.request as it; it.urlopen('http://{{ node.address }}:8000/k0')"]}
operations: {read: {}, write: {}}
"#;
    let (server, _) = SYSTEM.split_once("client:").expect("it has one");
    let ready = "ready: {http: {address: 'http://{{ node.address }}:8000', path";
    lab.folder.write(
        "system.yaml",
        server.replace("ready: {http: {path", ready) + client,
    );
    run(&lab, PLAYBOOK, "none").exits(3);
    run(&lab, PLAYBOOK, "aborts-at-read").exits(1);
    assert_eq!(lab.results()["harness"]["ok"], false);
}

#[test]
fn a_queue_that_ignores_keys_is_drained_for_as_long_as_items_come_out() {
    let Some(lab) = lab("backlog") else { return };
    // A pause follows each empty answer, so these items take longer than the time to converge.
    let playbook = "\
name: backlog
system: {use: ./system.yaml}
nodes: 1
time: {before: 2s, during: 0s, after: 0s}
workloads: [{kind: queue, clients: 1, operations: 40, mix: {enqueue: 1}, converge: 2s}]
";
    run(&lab, playbook, "none").exits(0);
}

#[test]
fn a_lost_write_is_traced_to_the_power_cut_and_the_file() {
    let Some(lab) = lab("no-sync") else { return };
    let playbook = PLAYBOOK
        .replace("kill: n1", "power-cut: {on: n1}")
        .replace("rate: 10/s", "rate: 10/s, mix: {write: 1, read: 9}");
    let playbook = playbook
        .replace("write: 12", "write: 4")
        .replace("keys: 2", "keys: 50");
    let shown = run(&lab, &playbook, "no-sync").exits(1).stdout;
    assert_contains(&shown, &["n1 lost ", " bytes of /var/lib/flawed/journal"]);
    run(&lab, &playbook, "none").exits(0);

    // A strict power cut always goes through FUSE, to which Linux passes no `syncfs`.
    let through_fuse = playbook.replace("{on: n1}", "{on: n1, strict: posix}");
    run(&lab, &through_fuse, "no-sync").exits(1);
    run(&lab, &through_fuse, "syncfs").exits(0);
}

#[test]
fn a_host_that_reboots_is_not_the_systems_fault() {
    let Some(lab) = lab("reboot") else { return };
    let playbook = PLAYBOOK.replace("faults: [{kill: n1, at: 0s, for: 200ms}]\n", "");
    let running = lab
        .run(&playbook.replace("before: 1s", "before: 10m"))
        .start();
    let history = lab.folder.join("store/latest/history.jsonl");
    wait_until("a write succeeds", || {
        std::fs::read_to_string(&history).is_ok_and(|it| it.contains(r#""type":"ok","f":"write""#))
    });
    let reboot = "echo other >/tmp/id && mount --bind /tmp/id /proc/sys/kernel/random/boot_id && pkill -SEGV -f flawed[.]py";
    lab.exec("n1", &["sh", "-c", reboot]).exits(0);
    crate::support::signal(&running, nix::sys::signal::Signal::SIGINT);
    assert_contains(
        &finish(running).exits(3).stdout,
        &["n1 rebooted or was replaced"],
    );
}
