//! A nemesis that is a program, and the faults that change the traffic.

use serde_json::Value;

use crate::support::{Lab, Run, assert_contains, read, read_json};

fn faults(lab: &Lab) -> Vec<Value> {
    let results = read_json(&lab.folder.join("store/latest/results.json"));
    results["faults"].as_array().unwrap().clone()
}

fn playbook(lab: &Lab, rest: &str) {
    let common = "name: test\nsystem: {use: raft-node}\nnodes: 3\ntime: {before: 500ms, during: 30s, after: 500ms}\n\
                  workloads: [{kind: register, clients: 3, rate: 200/s}]\n";
    lab.folder.write("test.yaml", format!("{common}{rest}"));
}

#[test]
fn the_example_shrinks_a_cluster_and_is_replayed_without_its_program() {
    let Some(lab) = Lab::up("nemesis", 3) else {
        return;
    };
    lab.folder.ordeal("new nemesis shrink").exits(0);
    lab.ordeal("run shrink-test.yaml").exits(0);
    let told = |faults: Vec<Value>| -> Vec<String> {
        let effective = faults.iter().filter(|it| it["outcome"] == "effective");
        let words = effective.map(|it| format!("{} {}", it["kind"], it["targets"]));
        words.collect()
    };
    let first = told(faults(&lab));
    assert_eq!(first.len(), 6, "{first:?}");
    let members = read(&lab.folder.join("store/latest/members.jsonl"));
    let voters = |line: &str| serde_json::from_str::<Value>(line).unwrap()["voters"].clone();
    let last = voters(members.lines().last().unwrap());
    assert_eq!(last.as_array().unwrap().len(), 3, "{members}");

    let report = lab.ordeal("report latest --full").exits(0).text();
    assert_contains(&report, &["chosen by the program ./shrink.py"]);

    std::fs::remove_file(lab.folder.join("shrink.py")).unwrap();
    std::fs::remove_dir_all(lab.folder.join("store/latest/nemesis")).unwrap();
    // A change of members is skipped if the cluster is slower than it was, which makes the replay unknown.
    let code = lab.ordeal("replay latest").status().unwrap().code();
    assert!(matches!(code, Some(0 | 2)), "{code:?}");
    assert_eq!(told(faults(&lab))[..1], first[..1]);
}

#[test]
fn the_faults_of_a_program_that_fails_are_healed() {
    let Some(lab) = Lab::up("nemesis-fails", 3) else {
        return;
    };
    playbook(
        &lab,
        "nemesis: {use: ./bad.py}\nfaults: [{partition: one}]\n",
    );
    for (mistake, message) in [
        ("raise ValueError('oops')", "ValueError: oops"),
        ("import time; time.sleep(60)", "did not answer within 10s"),
        (
            "yield Install({'kill': 'one'})",
            "no entry for such a `kill`",
        ),
    ] {
        let program = format!(
            "from ordeal_workload import *
class Bad(Nemesis):
    def run(self):
        cut = yield Install({{'partition': 'one'}})
        assert [it.id for it in (yield Look()).faults] == [cut.id]
        {mistake}
serve(Bad)
"
        );
        lab.folder.write("bad.py", program);
        assert_contains(&lab.ordeal("run test.yaml").exits(3).text(), &[message]);
        let faults = faults(&lab);
        assert_eq!((faults.len(), &faults[0]["healed"]), (1, &true.into()));
    }
}

#[test]
fn ballast_is_stored_but_not_recorded_and_silent_clients_send_nothing() {
    let Some(lab) = Lab::up("traffic", 3) else {
        return;
    };
    playbook(
        &lab,
        r#"faults:
  - {ballast: {bytes: 50000, rate: 20/s}, from: recovery, for: 1s}
  - {kill: [n3], from: recovery, for: 2s}
  - {membership: {do: transfer, on: [n3], unsafely: true}, from: previous, at: 1s}
  - {silence: all, from: recovery, for: 1s}
commands:
  - name: stored
    when: after
    run: [python3, -c, "import sys, urllib.request as r; sys.exit(len(r.build_opener(r.ProxyHandler({})).open('http://{{ node.address }}:7000/kv/ballast-0').read()) < 50000)"]
"#,
    );
    let text = read(&lab.folder.join("test.yaml")).replace("during: 30s", "during: 100ms");
    lab.folder.write("test.yaml", text);
    lab.ordeal("run test.yaml").exits(0);

    let faults = faults(&lab);
    assert_contains(
        faults[2]["action"].as_str().unwrap(),
        &["which cannot lead"],
    );
    let history = read(&lab.folder.join("store/latest/history.jsonl"));
    assert!(!history.contains("ballast-0"));

    // The silence has begun by the time of its line, and a client may have been about to send.
    let lines = history.lines().flat_map(serde_json::from_str::<Value>);
    let lines: Vec<Value> = lines.collect();
    let position = |f: &str| lines.iter().position(|it| it["f"] == f).unwrap();
    let silent = &lines[position("start-silence")..position("stop-silence")];
    let invoked = silent.iter().filter(|it| it["type"] == "invoke").count();
    assert!(invoked <= 6, "{invoked}");
}
