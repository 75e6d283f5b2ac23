//! Runs `ordeal check` and `ordeal history` and checks their output and exit codes.

use std::process::Stdio;

use crate::support::{Folder, Run, assert_contains, finish, read_json};

#[test]
fn generated_histories_are_valid_in_every_format_and_compression() {
    let folder = Folder::new();
    let run = |line: &str, code| folder.ordeal(line).exits(code);
    let generate = "history generate --ops 300 --keys 3 --cas 0.2 --unknown 0.05 -o a.jsonl";
    run(generate, 0);
    for name in ["a.edn", "a.jsonl.gz", "a.jsonl.zst", "a.edn.gz"] {
        run(&format!("history convert a.jsonl {name}"), 0);
        let out = run(&format!("check {name}"), 0).stdout;
        assert!(
            out.starts_with("valid: register, 300 operations, 3 keys"),
            "{out}"
        );
    }
    let bytes = std::fs::read(folder.join("a.jsonl.gz")).unwrap();
    folder.ordeal("check -").input(bytes).exits(0);
    let stats = run("history stats a.edn --json", 0).json();
    assert_eq!((&stats["ops"], &stats["keys"]), (&600.into(), &3.into()));
    let head = run("history head a.jsonl -n 2", 0).stdout;
    assert_eq!(head.lines().count(), 3, "{head}");
    let reads = run("history filter a.jsonl --f read --key k1", 0).stdout;
    assert!(reads.lines().count() > 1, "{reads}");
    let mut ops = reads.lines().skip(1);
    assert!(ops.all(|op| op.contains("\"read\"") && op.contains("\"k1\"")));
}

#[test]
fn generated_anomalies_are_found_explained_and_certified() {
    let folder = Folder::new();
    let run = |line: &str, code| folder.ordeal(line).exits(code);
    for (model, anomaly, ops) in [
        ("register", "stale-read", 400),
        ("register", "lost-write", 400),
        ("register", "phantom", 400),
        ("kv", "phantom", 60),
        ("queue", "phantom", 400),
    ] {
        let generate = format!("history generate --model {model} --anomaly {anomaly} --ops {ops}");
        run(&format!("{generate} -o bad.jsonl"), 0);
        let out = run(&format!("check bad.jsonl --model {model}"), 1).stdout;
        assert_contains(&out, &["whatever else happened"]);
        assert_contains(&out, &["A second, independent engine"]);
    }
    let certify = "check bad.jsonl --model queue --json --certify proof.json";
    let report = run(certify, 1).json();
    assert_eq!(report["details"]["confirmed_by_second_engine"], true);
    let proof = read_json(&folder.join("proof.json"));
    assert!(proof["counterexample"][0].is_object(), "{proof}");
    assert_eq!(proof["counterexample"], report["counterexample"]);
}

#[test]
fn generated_transaction_anomalies_are_found_by_name() {
    let folder = Folder::new();
    let run = |line: &str, code| folder.ordeal(line).exits(code);
    for (model, anomaly) in [
        ("list-append", "G0"),
        ("list-append", "G-single"),
        ("list-append", "lost-update"),
        ("rw-register", "G1c"),
        ("rw-register", "G2-item"),
    ] {
        let generate = format!("history generate --model {model} --ops 300 -o t.jsonl");
        run(&generate, 0);
        run(&format!("check t.jsonl --model {model}"), 0);
        run(&format!("{generate} --anomaly {anomaly}"), 0);
        let out = run(&format!("check t.jsonl --model {model}"), 1).stdout;
        assert!(out.contains(anomaly), "{out}");
    }
}

#[test]
fn a_tight_limit_of_address_space_makes_the_verdict_unknown() {
    let folder = Folder::new();
    folder
        .ordeal("history generate --model rw-register --ops 60000 -o t.blocks")
        .exits(0);
    for (kibibytes, code, text) in [(300_000, 2, "memory is short"), (64_000_000, 0, "valid")] {
        let script =
            format!("ulimit -v {kibibytes} && exec \"$0\" check t.blocks --model rw-register");
        let mut shell = std::process::Command::new("sh");
        let shell = shell.args(["-c", &script, env!("CARGO_BIN_EXE_ordeal")]);
        let output = shell.current_dir(folder.path()).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert_contains(&String::from_utf8_lossy(&output.stdout), &[text]);
    }
}

#[test]
fn errors_in_the_input_include_the_position() {
    let invoke = "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n";
    let cases = [
        (
            format!("{invoke}{}", invoke.replace("invoke", "begin")),
            64,
            "line 2, column 2",
        ),
        (
            "[{:process 0 :type :begin}]".to_owned(),
            64,
            "line 1, column 2",
        ),
        ("what is this".to_owned(), 64, "no such line"),
        (
            invoke.replace("invoke", "ok") + invoke,
            2,
            "no open invocation",
        ),
        (invoke.repeat(2), 2, "still open"),
        (String::new(), 2, "no operations"),
        (invoke.replace("read", "steal"), 2, "no model understands"),
    ];
    let folder = Folder::new();
    for (content, code, words) in cases {
        folder.write("h", content);
        assert_contains(&folder.ordeal("check h").exits(code).text(), &[words]);
    }
    folder.write("cut.gz", [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3]);
    let error = folder.ordeal("check cut.gz").exits(64).stderr;
    assert_contains(&error, &["truncated or damaged"]);
}

#[test]
fn invalid_arguments_are_rejected() {
    let folder = Folder::new();
    folder.write("a.jsonl", b"");
    for (line, words) in [
        ("check nowhere.jsonl", "does not exist"),
        ("check a.jsonl --model foo", "must be one of register"),
        ("check a.jsonl --budget soon", "60s"),
        ("history generate --unknown 3", "from 0 to 1"),
        ("history generate --clients 0", "at least 1"),
        (
            "history generate --model queue --anomaly stale-read",
            "phantom",
        ),
        ("history generate --contention 0", "must be above 0"),
        (
            "history generate --model rw-register --anomaly G0",
            "must be one of G1a",
        ),
        (
            "history generate --model list-append --cas 0.5",
            "--cas is not supported for transactions",
        ),
        ("history convert a.jsonl a.txt", ".jsonl or .edn"),
        ("history convert a.jsonl a.foo", ".jsonl or .edn"),
    ] {
        assert_contains(&folder.ordeal(line).exits(64).stderr, &[words]);
    }
}

#[test]
fn the_time_budget_includes_reading() {
    let op = r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"read","value":null}"#;
    let folder = Folder::new();
    folder.write("a.jsonl", format!("{op}\n"));
    let out = folder.ordeal("check a.jsonl --budget 0s").exits(2).stdout;
    assert_contains(&out, &["while the history was read"]);
}

#[test]
fn the_time_budget_ends_a_check_that_never_looks_at_the_clock() {
    let folder = Folder::new();
    let mut command = folder.ordeal("check - --budget 100ms --json");
    let mut check = command.stdin(Stdio::piped()).start();
    let _silent_pipe = check.stdin.take();
    let report = finish(check).exits(2).json();
    assert_eq!(report["verdict"], "unknown");
    assert_contains(&report["reason"].to_string(), &["the time budget ran out"]);
}

#[test]
fn an_option_of_another_model_is_a_usage_error() {
    let folder = Folder::new();
    folder.write("a.edn", "{:process 0, :type :invoke, :f :unheard-of}\n");
    for (option, model) in [
        ("--level serializable", "list-append"),
        ("--failed-cas-differs", "register"),
        ("--total 5", "bank"),
        ("--accounts a,b", "bank"),
        ("--negative-balances", "bank"),
    ] {
        let check = |model: &str| folder.ordeal(&format!("check a.edn --model {model} {option}"));
        assert_contains(
            &check("set").exits(64).stderr,
            &[&format!("the model {model}")],
        );
        check(model).exits(2);
    }
}

#[test]
fn a_table_is_checked_and_converted_with_the_fields_that_are_named() {
    let folder = Folder::new();
    let run = |line: &str, code| folder.ordeal(line).exits(code);
    folder.write(
        "a.csv",
        "who,op,value,start,end\n0,1,5,10,20\n0,1,6,30,40\n0,0,5,50,60\n",
    );
    let check = "check a.csv --map 0=read,1=write --level RYW";
    assert_contains(
        &run(check, 2).stdout,
        &["--field process=NAME", "not recognised: \"who\""],
    );
    assert_contains(
        &run(&format!("{check} --field process=who"), 1).stdout,
        &["process=who, f=op"],
    );
    run(
        "history convert a.csv a.jsonl --map 0=read,1=write --field process=who",
        0,
    );
    run("check a.jsonl --level RYW", 1);
    for (flag, error) in [
        ("--field client=who", "must be one of process"),
        ("--field process=woh", "expected the field \"woh\""),
        ("--field who", "MEANING=NAME"),
        ("--html a.csv", "the history itself"),
    ] {
        assert_contains(&run(&format!("{check} {flag}"), 64).stderr, &[error]);
    }
}

#[test]
fn one_edit_of_a_draft_leads_from_a_refusal_to_a_verdict() {
    let folder = Folder::new();
    let run = |line: &str, code| folder.ordeal(line).exits(code);
    folder.write(
        "a.csv",
        "op,space,key,value,sent,took,error\nwrite,a,x,1,10,900,\nwrite,b,x,2,20,900,\nfetch,a,x,1,30,900,\n\
         write,a,x,3,40,900,no leader\nfetch,b,x,,50,900,it is gone\n",
    );
    assert_contains(&run("check a.csv", 64).stderr, &["--draft-mapping FILE"]);
    run("check a.csv --draft-mapping m.yaml", 64);
    run("check a.csv --mapping m.yaml", 64);
    let mut draft = std::fs::read_to_string(folder.join("m.yaml")).unwrap();
    for answer in [
        "space: key",
        "sent: start_ms",
        "took: duration_us",
        "fetch: read",
    ] {
        let question = format!("{}: OPEN", answer.split_once(':').unwrap().0);
        assert_contains(&draft, &[&question]);
        draft = draft.replace(&question, answer);
    }
    for (meaning, code, text) in [
        ("OPEN", 2, "\"it is gone\" in the field \"error\" (line 6)"),
        (
            "fail",
            0,
            "1 operation of unknown outcome: 1 × \"no leader\"",
        ),
        ("absent", 1, "the proof is in lines 3, 6"),
    ] {
        folder.write(
            "m.yaml",
            draft.replace("gone\": OPEN", &format!("gone\": {meaning}")),
        );
        assert_contains(&run("check a.csv --mapping m.yaml", code).stdout, &[text]);
    }
    // A new draft keeps the answers.
    run("check a.csv --mapping m.yaml --draft-mapping n.yaml", 1);
    let report = run("check a.csv --mapping n.yaml --json", 1).json();
    assert_eq!(report["details"]["unknown_outcomes"]["count"], 1);
    assert_contains(
        &run("check a.csv --draft-mapping m.yaml", 64).stderr,
        &["m.yaml exists"],
    );
    assert_contains(
        &run("check a.csv --mapping m.yaml --html m.yaml", 64).stderr,
        &["the mapping itself"],
    );
    for (text, error) in [
        ("fields:\n  sent: begin\n", "unknown meaning \"begin\""),
        (
            "outcomes:\n  error: {gone: lost}\n",
            "unknown outcome \"lost\"",
        ),
        ("fields:\noutcome:\n", "outcomes"),
    ] {
        folder.write("m.yaml", text);
        assert_contains(
            &run("check a.csv --mapping m.yaml", 64).stderr,
            &["m.yaml:2:", error],
        );
    }
}

#[test]
fn the_files_of_several_clients_are_one_history() {
    let folder = Folder::new();
    let run = |line: &str, code| folder.ordeal(line).exits(code);
    folder.write("a.csv", "op,value,start,end\nwrite,1,1,2\nwrite,2,3,4");
    folder.write("b.csv", "# reader\nop,value,start,end\nread,1,5,6\n");
    assert_contains(
        &run("check a.csv b.csv", 1).stdout,
        &["lines 2, 3 of a.csv; line 3 of b.csv"],
    );
    // Each file is a client.
    run("check a.csv b.csv --level sequential", 0);
    folder.write("c.csv", "op,value,start,end\nread,1,5\n");
    folder.write("d.csv", "op,start,end,value\nread,5,6,7\n");
    for (other, error) in [
        ("a.csv", "named twice"),
        ("c.csv", "c.csv: line 2"),
        ("d.csv", "header differs"),
    ] {
        assert_contains(&run(&format!("check a.csv {other}"), 64).stderr, &[error]);
    }
}

#[test]
fn the_history_in_a_folder_may_be_packed() {
    let folder = Folder::new();
    folder
        .ordeal("history generate --ops 50 -o history.edn.gz")
        .exits(0);
    folder.ordeal("check .").exits(0);
}
