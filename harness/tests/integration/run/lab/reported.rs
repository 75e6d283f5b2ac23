//! Properties that the user's own programs decide: assertions, and the exit codes of commands.

use serde_json::{Value, json};

use crate::support::{Lab, Run, assert_contains, repository};

/// A client that uses the real SDK, which prints a banner into the stream of its answers.
const CLIENT: &str = r#"
import json, sys
from antithesis.assertions import always, sometimes
for number, line in enumerate(sys.stdin):
    always(True, "the client is sane", {})
    sometimes(False, "the moon is blue", {})
    print(json.dumps({"type": "ok", "value": number}), flush=True)
"#;

const SYSTEM: &str = "\
name: idle
daemon: {argv: [sleep, infinity], log: /var/log/idle.log}
ready: {command: [echo], answer: status == 0}
client: {exec: {argv: [python3, ./client.py], python: [antithesis==0.4.0]}, timeout: 1m}
operations: {generate: {}}
";

const HEAD: &str = "\
name: reported
system: {use: ./system.yaml}
nodes: 1
time: {before: 1s, during: 0s, after: 0s}
";

fn property<'a>(results: &'a Value, name: &str) -> &'a Value {
    let mut properties = results["properties"].as_array().expect("a list").iter();
    let found = properties.find(|it| it["name"] == name);
    found.unwrap_or_else(|| panic!("no property {name}: {results}"))
}

#[test]
fn a_daemons_assertion_that_fails_after_a_restart_is_a_violation() {
    let Some(lab) = Lab::up("daemon-asserts", 1) else {
        return;
    };
    for name in ["journal-store.yaml", "journal-store.py"] {
        let original = repository("playbooks/journal-store").join(name);
        std::fs::copy(original, lab.folder.join(name)).expect("it is copied");
    }
    let playbook = "\
name: restart
system: {use: ./journal-store.yaml, with: {bug: double-count}}
nodes: 1
time: {before: 0s, during: 5m, after: 0s}
workloads: [{kind: kv, clients: 1, keys: 1, rate: 50/s}]
faults: [{kill: n1, every: 3s, for: 100ms}]
expect: {assertions: {required: all}}
";
    let text = lab.run(playbook).arg("--stop-on-violation").exits(1).stdout;
    let failure =
        "always \"the bytes in use are counted right\" at /var/lib/ordeal/bin/journal-store.py:";
    assert_contains(&text, &[failure, "was false in n1 at"]);
    assert_contains(&lab.latest("summary.md"), &["Reported by n1"]);
    let results = lab.results();
    let failed = &results["assertions"][0];
    // The first process of the server reported that it was true.
    let time = |which: &str| failed[which]["time_ns"].as_u64().expect("a time");
    assert!(time("first_true") < time("first_false"), "{failed}");
    assert_eq!(property(&results, "crashes")["verdict"], "valid");

    lab.ordeal("recheck").exits(1);
    assert_eq!(lab.results()["assertions"], results["assertions"]);
    for file in ["summary.md", "junit.xml", "report.html"] {
        let parts = ["the bytes in use are counted right", "a value is replaced"];
        assert_contains(&lab.latest(file), &parts);
    }
}

#[test]
fn assertions_of_clients_and_commands_are_collected() {
    let Some(lab) = Lab::up("client-asserts", 1) else {
        return;
    };
    lab.folder.write("system.yaml", SYSTEM);
    lab.folder.write("client.py", CLIENT);
    let playbook = |assertion: &str| {
        format!(
            "{HEAD}assertions: true
workloads: [{{kind: unique-ids, clients: 1, operations: 5}}]
commands:
  - name: audit
    when: after
    python: [antithesis==0.4.0]
    run: [python3, -c, 'from antithesis.assertions import *; {assertion}(\"audited\", dict())']
expect: {{assertions: {{required: [the client is sane]}}}}
"
        )
    };
    let text = lab.run(&playbook("reachable")).exits(0).stdout;
    assert_contains(&text, &["1 never true; 2 held", "\"the moon is blue\" at"]);
    let text = lab.run(&playbook("unreachable")).exits(1).stdout;
    assert_contains(&text, &["was reached in command audit at"]);
}

#[test]
fn the_exit_code_of_a_command_is_a_property() {
    let Some(lab) = Lab::up("commands", 1) else {
        return;
    };
    let system = SYSTEM.replace("python3, ./client.py], python: [antithesis==0.4.0]", "cat]");
    lab.folder.write("system.yaml", system);
    let run = |script: &str, more: &str, code| {
        let run = json!(["sh", "-c", script]);
        let playbook = format!("{HEAD}commands: [{{name: smoke, run: {run}, {more}}}]\n");
        lab.run(&playbook).exits(code).stdout
    };
    let first_is_unavailable = "test {{ turn }} != 1 || exit 75";
    run(first_is_unavailable, "tolerate: [75]", 0);
    let text = run("./no-such-test", "", 3);
    assert_contains(&text, &["cannot run the command `smoke`"]);
    let text = run("sleep 600", "when: after, timeout: 100ms", 2);
    assert_contains(&text, &["1 timed out"]);

    lab.folder
        .write("test.sh", "echo \"$1 lost <b>a row\"; exit 4");
    let text = run("sh test.sh {{ node.name }}", "when: after", 1);
    assert_contains(&text, &["run 1 exited with code 4", "n1 lost <b>a row"]);
    assert_contains(&lab.latest("commands.jsonl"), &["n1 lost <b>a row"]);
    assert!(!lab.latest("report.html").contains("<b>a row"));
    lab.ordeal("recheck").exits(1);
    // The copy of the playbook is in another folder than the script.
    lab.ordeal("replay latest").exits(1);
}
