//! Client programs that are broken: never the system's fault, and never valid.

use crate::support::{Lab, Run, assert_contains};

const SYSTEM: &str = "\
name: idle
daemon: {argv: [sleep, infinity], log: /var/log/idle.log}
ready: {command: [echo], answer: status == 0}
client: {exec: {argv: CLIENT}, timeout: 1s}
operations: {read: {}, write: {}, cas: {}, generate: {}, send: {}, poll: {}}
";

const PLAYBOOK: &str = "\
name: clients
system: {use: ./system.yaml}
nodes: 1
time: {before: 3s, during: 0s, after: 0s}
workloads: [{kind: WORKLOAD, clients: 1}]
";

/// Runs a workload with a shell script as its client, asserts the exit code, and returns stdout.
fn run(lab: &Lab, workload: &str, script: &str, code: i32) -> String {
    run_playbook(lab, &PLAYBOOK.replace("WORKLOAD", workload), script, code)
}

fn run_playbook(lab: &Lab, playbook: &str, script: &str, code: i32) -> String {
    let client = serde_json::to_string(&["sh", "-c", script]).expect("JSON");
    lab.folder
        .write("system.yaml", SYSTEM.replace("CLIENT", &client));
    lab.run(playbook).exits(code).stdout
}

/// A shell script that gives the same answer to every operation.
fn always(answer: &str) -> String {
    format!("while read -r operation; do echo '{answer}'; done")
}

#[test]
fn a_client_program_that_does_not_work_is_a_failure_of_the_harness() {
    let Some(lab) = Lab::up("broken", 1) else {
        return;
    };
    let table = [
        ("register", "exec ./no-such-program", "not found"),
        ("register", "python3 -c 'import nothing'", "No module named"),
        ("register", "exec python3.99 client.py", "not found"),
        ("register", &always("hello"), "`hello`"),
        (
            "register",
            &always(r#"{"type":"success"}"#),
            "unknown variant `success`",
        ),
        (
            "register",
            &always(r#"{"type":"ok","value":"3"}"#),
            "expected a number or null",
        ),
        (
            "log",
            &always(r#"{"type":"ok","value":[7]}"#),
            "a list of [offset, value]",
        ),
    ];
    for (workload, script, expected) in table {
        let text = run(&lab, workload, script, 3);
        assert!(text.contains(expected), "{script}: {text}");
    }
}

#[test]
fn a_client_program_that_ends_now_and_then_is_restarted() {
    let Some(lab) = Lab::up("restarted", 1) else {
        return;
    };
    let script = r#"n=0
        while read -r operation; do
            n=$((n + 1))
            [ $n -lt 200 ] || { echo "that is enough" >&2; exit 7; }
            echo "{\"type\":\"ok\",\"value\":\"$$-$n\"}"
        done"#;
    // The goal gives a slow machine more time.
    let playbook =
        PLAYBOOK.replace("WORKLOAD", "unique-ids") + "expect:\n  ok: {before: {generate: 450}}\n";
    let text = run_playbook(&lab, &playbook, script, 0);
    let restarts = &lab.results()["figures"]["client_restarts"];
    assert!(restarts.as_u64() > Some(1), "{restarts}");
    assert_contains(&text, &["Client restarts"]);
    let log = lab.latest("logs/client-0.log");
    assert!(log.starts_with("that is enough"), "{log}");
    let strict = playbook + "  client_restarts: 0\n";
    assert_contains(&lab.run(&strict).exits(2).stdout, &["client restarts"]);
}

#[test]
fn an_answer_that_is_wrong_only_during_the_run_ends_it() {
    let Some(lab) = Lab::up("wrong-format", 1) else {
        return;
    };
    let right = r#"{"type":"ok","value":null}"#;
    let table = [
        (
            r#"{"type":"ok","value":"3"}"#.to_owned(),
            r#"the value "3"; expected a number or null"#,
        ),
        // All later answers would count for the operation after their own.
        (
            format!("{right}\n{right}"),
            "although it had answered all operations",
        ),
    ];
    for (wrong, expected) in table {
        let script = format!(
            "n=0
            while read -r operation; do
                n=$((n + 1))
                [ $n -lt 100 ] && echo '{right}' || echo '{wrong}'
            done"
        );
        run(&lab, "register", &script, 3);
        let results = lab.results();
        assert!(results["figures"]["ops"].as_u64().expect("a count") < 200);
        let error = results["harness"]["errors"][0].as_str().expect("an error");
        assert!(error.contains(expected), "{error}");
        // The earlier answers look like stale reads, which must not be blamed on the system.
        lab.ordeal("recheck").exits(3);
    }
}

#[test]
fn a_system_that_refuses_all_writes_or_never_comes_back_is_not_valid() {
    let Some(lab) = Lab::up("refusing", 1) else {
        return;
    };
    // Only the first two reads succeed, however often the program is started.
    let script = r#"while read -r operation; do
            case $operation in *'"read"'*) ;; *) echo '{"type":"fail"}'; continue ;; esac
            { mkdir 'COUNT1' || mkdir 'COUNT2'; } 2>/dev/null &&
                echo '{"type":"ok","value":null}' || echo '{"type":"fail"}'
        done"#;
    let script = script.replace("COUNT", &lab.folder.join("read").to_string_lossy());
    let playbook = PLAYBOOK.replace("WORKLOAD", "register, keys: 1");
    let playbook = playbook + "expect: {unrecovered: allowed}";
    let text = run_playbook(&lab, &playbook, &script, 2);
    assert_contains(&text, &["ok write of the workload register"]);
    assert_contains(&text, &["ok final reads of the workload register"]);
}
