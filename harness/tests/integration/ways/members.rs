//! Crashes that a change of members causes.

use super::site::Site;
use crate::support::{Run, assert_contains};

const MEMBERS: &str = r#"
leader: {http: {path: /status}, answer: json.leader}
members:
  starts: when-added
  view: {http: {path: /status}, voters: json.voters | list}
  add: {method: POST, path: "/join/{{ target.name }}"}
  remove: {method: POST, path: "/leave/{{ target.name }}"}
"#;

const PLAYBOOK: &str = "
name: members
system: own.yaml
nodes: 3
time: {before: 300ms, during: 500ms, after: 3s}
workloads: [{kind: unique-ids, clients: 3, rate: 40/s}]
faults:
  - {membership: {do: remove, on: n2}, at: 0s}
  - {membership: {do: add, on: n2, join: vote-at-once}, from: recovery, at: 1s}
";

fn site() -> Option<Site> {
    let site = Site::lab_of(3)?;
    site.extend(MEMBERS);
    site.folder().write("test.yaml", PLAYBOOK);
    Some(site)
}

#[test]
fn a_panic_of_a_node_that_joins_again_is_invalid() {
    let Some(site) = site() else { return };
    site.ordeal("run test.yaml --set system.flaw=none").exits(0);
    let output = site
        .ordeal("run test.yaml --set system.flaw=panics-when-it-joins")
        .exits(1);
    assert_contains(&output.stdout, &["crashes", "the snapshot is missing"]);
}

#[test]
fn a_disk_fault_does_not_strike_the_deletion_of_a_former_members_data() {
    let Some(site) = site() else { return };
    let disk = "  - {disk: {fail: remove, on: n2}, at: 0s, for: 3s}\n";
    let playbook = PLAYBOOK
        .replace("during: 500ms, after: 3s", "during: 3s, after: 1s")
        .replace("faults:\n", &format!("faults_at_once: 2\nfaults:\n{disk}"))
        .replace("n2}, at: 0s}", "n2}, at: 300ms}")
        .replace("from: recovery, at: 1s", "at: 1s");
    site.folder().write("test.yaml", playbook);
    // The server itself deletes nothing, so the fault has no effect.
    site.ordeal("run test.yaml --set system.flaw=none").exits(2);
    let results = site.latest("results.json");
    let faults = results["faults"].as_array().unwrap();
    let changes = faults.iter().filter(|it| it["kind"] == "membership");
    assert_eq!(
        changes.map(|it| &it["outcome"]).collect::<Vec<_>>(),
        ["effective"; 2]
    );
}

#[test]
fn a_change_that_ends_in_an_error_is_replayed_and_reported() {
    let Some(site) = site() else { return };
    site.ordeal("run test.yaml --set system.flaw=panics-at-a-removal")
        .exits(1);
    assert_contains(
        &site.ordeal("report --format markdown").exits(0).stdout,
        &["membership (outcome unknown)"],
    );
    assert_contains(
        &site.ordeal("report --upstream").exits(0).stdout,
        &["/leave/n2"],
    );
    assert_contains(
        &site.ordeal("replay").exits(1).stdout,
        &["the member is in use"],
    );
    assert_eq!(
        site.latest("results.json")["faults"][0]["outcome"],
        "uncertain"
    );
}

#[test]
fn a_node_can_run_before_it_is_added_and_its_joins_are_counted() {
    let Some(site) = site() else { return };
    // It only adds a node that listens, and that joins for the first time.
    let add = r#"[bash, -ec, '[ $2 = 1 ]; exec 3<>/dev/tcp/$1/8000 3<>/dev/tcp/127.0.0.1/8000; printf "POST /join/$0 HTTP/1.0\r\n\r\n" >&3; cat <&3',
        "{{ target.name }}", "{{ target.address }}", "{{ target.join_count }}"]"#;
    for (starts, outcome) in [("before-adding", "effective"), ("when-added", "uncertain")] {
        let members = MEMBERS.replace("when-added", starts);
        site.extend(&members.replace(r#"{method: POST, path: "/join/{{ target.name }}"}"#, add));
        site.ordeal("run test.yaml --set flaw=none")
            .exits(if outcome == "effective" { 0 } else { 2 });
        assert_eq!(site.latest("results.json")["faults"][0]["outcome"], outcome);
    }
}
