//! Every member must catch up once the clients are silent, and before a restart could free it.

use serde_json::Value;

use crate::support::{Lab, Run, assert_contains, read};

/// Our node, with a probe that reports what a flawed n2 would.
const SYSTEM: &str = r#"
extends: raft-node
parameters: {flaw: none}
ready: {within: 10s}
daemon: {log: /var/log/node.log}
state:
  http: null
  command:
    - sh
    - -c
    - |
      case {{ node.name }}-{{ flaw }} in
      n2-stuck) echo '[3, "old"]';;
      n2-slow) echo "[$(date +%s), \"old\"]";;
      n2-same-data) echo '[3, "new"]';;
      n2-snapshots) yes 'installing snapshot 3' | head -3 >>/var/log/node.log; echo '[99999999999, "new"]';;
      *) echo '[99999999999, "new"]';;
      esac
  answer: json
"#;

const PLAYBOOK: &str = "\
name: catch-up
system: {use: ./system.yaml}
nodes: 3
time: {before: 1s, during: 1s, after: 500ms}
workloads: [{kind: register, clients: 3, rate: 30/s}]
faults:
  - {pause: n2, at: 0s, for: 300ms}
";

const FINAL_RESTART: &str = "  - {kill: all, from: recovery, for: 100ms, read_back: true}\n";

fn lab(test: &str) -> Option<Lab> {
    let lab = Lab::up(test, 3)?;
    lab.folder.write("system.yaml", SYSTEM);
    Some(lab)
}

/// The property `recovery` of a run.
fn recovery(lab: &Lab, playbook: &str, flaw: &str) -> Value {
    let flaw = format!("system.flaw={flaw}");
    let printed = lab.run(playbook).args(["--set", &flaw]).attempt().text();
    let results = lab.results();
    let mut properties = results["properties"].as_array().expect("a list").iter();
    properties
        .find(|it| it["name"] == "recovery")
        .expect(&printed)
        .clone()
}

fn reason(property: &Value) -> &str {
    property["reason"].as_str().expect("a text")
}

#[test]
fn a_member_that_does_not_advance_is_invalid_before_the_final_restart() {
    let Some(lab) = lab("stuck") else { return };
    let playbook = format!("{PLAYBOOK}{FINAL_RESTART}");

    assert_eq!(recovery(&lab, &playbook, "none")["verdict"], "valid");
    assert_eq!(lab.results()["faults"][0]["outcome"], "effective");

    let stuck = recovery(&lab, &playbook, "stuck");
    assert!(
        stuck["verdict"] == "invalid" || stuck["is_due_to_load"] == true,
        "{stuck}"
    );
    assert_contains(
        reason(&stuck),
        &[
            "n2 has not caught up",
            "position 3 of the log, and n1, n3 at 99999999999",
        ],
    );
    assert_eq!(lab.results()["faults"][0]["outcome"], "skipped");
}

#[test]
fn a_member_that_still_advances_is_unknown_and_one_with_the_same_data_is_valid() {
    let Some(lab) = lab("behind") else { return };

    let slow = recovery(&lab, PLAYBOOK, "slow");
    assert_eq!(slow["verdict"], "unknown");
    assert_contains(
        reason(&slow),
        &["n2 has not caught up", "it still advances"],
    );

    assert_eq!(recovery(&lab, PLAYBOOK, "same-data")["verdict"], "valid");
}

#[test]
fn a_member_that_keeps_installing_snapshots_is_invalid_at_any_position() {
    let Some(lab) = lab("snapshots") else { return };

    let looping = recovery(&lab, PLAYBOOK, "snapshots");
    assert_eq!(looping["verdict"], "invalid");
    assert_contains(reason(&looping), &["n2 keeps installing snapshots"]);
}

#[test]
fn a_silence_that_ends_an_act_lasts_until_every_member_has_caught_up() {
    let Some(lab) = lab("silence") else { return };
    let act = "\
  - {pause: n2, from: recovery, for: 300ms}
  - {silence: all, from: before-heal, for: 2s}
";
    let playbook = format!("{PLAYBOOK}  {act}");
    assert_eq!(recovery(&lab, &playbook, "none")["verdict"], "valid");

    let stuck = recovery(&lab, &playbook, "stuck");
    assert_contains(reason(&stuck), &["n2 has not caught up"]);

    // A member is watched for at least 10 s, and no client begins anything meanwhile.
    let results = lab.results();
    let faults = results["faults"].as_array().expect("a list");
    let silence = faults.iter().find(|it| it["kind"] == "silence").unwrap();
    let planned_end = silence["end_ns"].as_u64().unwrap();
    let watched = planned_end..planned_end + 5_000_000_000;
    let history = read(&lab.folder.join("store/latest/history.jsonl"));
    let lines = history.lines().flat_map(serde_json::from_str::<Value>);
    let invoked = lines.filter(|it| it["type"] == "invoke");
    let times: Vec<u64> = invoked.filter_map(|it| it["time"].as_u64()).collect();
    assert!(!times.is_empty());
    assert!(!times.iter().any(|time| watched.contains(time)));
}
