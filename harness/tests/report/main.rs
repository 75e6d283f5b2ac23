//! Reports that `ordeal report` makes from the folder of a run.

mod browser;
mod fixture;
mod judge;
mod page;
mod second_reader;
mod server;
mod site;
mod states;
mod summaries;
#[path = "../support/mod.rs"]
mod support;

use std::path::Path;

use fixture::{Broken, Plan};
use support::{Run, assert_contains, ordeal, read, read_json};

fn report(folder: &Path, format: &str) -> String {
    let line = format!("report --format {format} --full --output - --no-color");
    ordeal(&line).arg(folder).exits(0).stdout
}

#[test]
fn every_format_names_the_node_and_the_fault() {
    let folder = Plan::broken("invalid", Broken::StaleRead).write();
    for format in ["html", "text", "markdown", "junit", "json"] {
        let text = report(&folder, format);
        for words in [
            "n5 (cut off, still leading) returned 17 at 18.421 s, but n",
            "Fault 4 (partition: leader n5 cut off from n1, n2, n3, n4) had been active for 1.42 s.",
        ] {
            assert!(text.contains(words), "missing in {format}: {words}");
        }
    }
}

#[test]
fn an_invalid_run_fits_one_screen_and_tells_its_violation_once() {
    for (broken, once) in [
        (
            Broken::StaleRead,
            [
                "returned 17",
                "leader n5 cut off",
                "process 9 on n5: read → 17",
            ],
        ),
        (
            Broken::LostItem,
            [
                "acknowledged enqueue 7",
                " 5.0 s  Ordeal killed n2",
                "process 2: drain",
            ],
        ),
        (
            Broken::LostOrder,
            [
                "The clients saw",
                "Proof (serializable appends)",
                "This is a cycle",
            ],
        ),
    ] {
        let folder = Plan {
            harness_ok: false,
            ..Plan::broken("screen", broken)
        }
        .write();
        let text = ordeal("report").arg(&folder).exits(0).stdout;
        let rows = text
            .lines()
            .map(|it| it.chars().count().div_ceil(100).max(1));
        assert!(
            rows.sum::<usize>() <= 40 && !text.contains("Throughput"),
            "{text}"
        );
        for words in once {
            let lines = text.lines().filter(|it| it.contains(words));
            assert_eq!(lines.count(), 1, "{words}: {text}");
        }
        assert_contains(
            &text,
            &[
                "ordeal shrink ",
                " --full",
                "harness error: n3",
                "An earlier release",
            ],
        );
    }
}

#[test]
fn a_loss_names_the_first_fault_after_the_write() {
    let text = report(&Plan::broken("loss", Broken::LostItem).write(), "text");
    assert_contains(&text, &["acknowledged the enqueue at 5 s."]);
    assert_contains(
        &text,
        &["Fault 1 (kill: n2 killed) began 1 s after the write."],
    );
}

#[test]
fn the_json_report_follows_its_schema() {
    let schema = ordeal("report --schema").exits(0).json();
    let (mut schemas, mut compiler) = (boon::Schemas::new(), boon::Compiler::new());
    compiler
        .add_resource("report.json", schema)
        .expect("a new name");
    let schema = compiler
        .compile("report.json", &mut schemas)
        .expect("a schema");
    let json = report(&Plan::broken("json", Broken::LostOrder).write(), "json");
    let mut json: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    assert!(schemas.validate(&json, schema).is_ok());
    json["operations"]["ok"] = "many".into();
    assert!(schemas.validate(&json, schema).is_err());
}

#[test]
fn a_valid_run_says_so_in_every_format() {
    let folder = Plan::new("valid").write();
    let page = report(&folder, "html");
    std::fs::write(folder.join("report.html"), &page).expect("the folder is ours");
    assert_contains(&page, &["<h1>Valid</h1>"]);
    assert!(!page.contains("<h2>Violation"));
    assert_contains(
        &report(&folder, "text"),
        &["VALID  All properties held during"],
    );
    assert!(report(&folder, "markdown").starts_with("## ✅ Valid"));
    assert!(report(&folder, "junit").contains("failures=\"0\" errors=\"0\""));
}

#[test]
fn low_coverage_and_harness_errors_do_not_pass() {
    let short = Plan {
        coverage_met: false,
        ..Plan::new("short")
    }
    .write();
    assert_contains(&report(&short, "text"), &["INSUFFICIENT COVERAGE"]);
    assert!(report(&short, "junit").contains("failures=\"1\" errors=\"0\""));
    let failed = Plan {
        harness_ok: false,
        ..Plan::new("failed")
    }
    .write();
    assert_contains(
        &report(&failed, "text"),
        &["HARNESS FAILED  n3: cannot heal partition 2"],
    );
    assert!(report(&failed, "junit").contains("failures=\"0\" errors=\"1\""));
}

#[test]
fn a_fault_that_was_not_installed_is_not_counted() {
    let folder = Plan::new("missed").write();
    let file = folder.join("results.json");
    let mut results = read_json(&file);
    let faults = results["faults"].as_array_mut().expect("faults");
    faults[0]["installed"] = false.into();
    faults[0]["healed"] = false.into();
    faults[0]["end_ns"] = serde_json::Value::Null;
    let installed = faults.len() - 1;
    std::fs::write(&file, results.to_string()).expect("the folder is ours");
    let text = report(&folder, "text");
    assert!(
        text.contains(&format!("during {installed} faults")),
        "{text}"
    );
    assert_contains(&text, &[", 1 uncertain (n2 killed"]);
    let page = report(&folder, "html");
    assert!(page.contains("id=\"fault-1\""), "it is in the table");
}

#[test]
fn a_violation_is_reported_although_the_harness_failed() {
    let plan = Plan {
        broken: Broken::StaleRead,
        harness_ok: false,
        ..Plan::new("both")
    };
    let text = report(&plan.write(), "text");
    assert_contains(&text, &["INVALID", "ordeal heal latest"]);
}

#[test]
fn text_from_the_history_is_escaped() {
    const ATTACK: &str = "</script><img src=x onerror=alert(1)>'\"{{7*7}}\x1b[2J";
    let folder = Plan::broken("hostile", Broken::StaleRead).write();
    for file in ["history.jsonl", "results.json", "run.json"] {
        let path = folder.join(file);
        let text = read(&path);
        let quoted = serde_json::to_string(ATTACK).expect("a string is JSON");
        let attack = quoted.trim_matches('"');
        let mut text = text
            .replace("timeout after 1 s", attack)
            .replace("minority", attack)
            .replace("\"kill\"", &quoted)
            // The chart only shows labels that are short.
            .replace("\"pause\"", "\"<img\"")
            .replace("\"n4\"", &quoted)
            .replace("\"k3\"", &quoted)
            .replace("\"cas\"", &quoted)
            .replace("linearizable registers", attack)
            .replace("\"quickstart\"", &quoted)
            .replace("warm up", attack)
            .replace("Process 4 wrote", attack);
        if file == "run.json" {
            text = text.replace("\"kernel\"", &quoted);
        }
        std::fs::write(&path, text).expect("the folder is ours");
    }
    std::fs::write(folder.join("playbook.yaml"), ATTACK).expect("the folder is ours");
    for format in ["html", "svg", "junit", "markdown"] {
        let text = report(&folder, format);
        assert!(
            text.contains("&lt;img") && !text.contains("<img"),
            "{format}"
        );
    }
    for format in ["text", "svg", "junit", "markdown", "json"] {
        assert!(!report(&folder, format).contains('\x1b'), "{format}");
    }
    assert!(
        !ordeal("report")
            .arg(&folder)
            .exits(0)
            .stdout
            .contains('\x1b')
    );
    let Some(mut browser) = browser::Browser::start() else {
        return;
    };
    browser.open_report(&folder);
    browser.expect_text("#events", "<img src=x onerror=alert(1)>'\"{{7*7}}");
    assert_eq!(browser.eval("document.images.length"), 0);
}

#[test]
fn a_run_that_was_killed_can_be_reported_and_checked_but_is_never_valid() {
    let folder = Plan::new("killed").write();
    std::fs::remove_file(folder.join("results.json")).expect("the fixture has results");
    let history = "\
        {\"index\":0,\"time\":1,\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":1}\n\
        {\"index\":1,\"time\":2,\"process\":0,\"type\":\"ok\",\"f\":\"write\",\"value\":1}\n\
        {\"index\":2,\"time\":3,\"process\":0,\"type\":\"invoke\",\"f\":\"read\",\"value\":null}\n\
        {\"index\":3,\"time\":4,\"process\":0,\"type\":\"ok\",\"f\":\"read\",\"value\":1}\n\
        {\"index\":4,\"time\":5,\"process\":1,\"ty";
    std::fs::write(folder.join("history.jsonl"), history).expect("the folder is ours");
    let text = report(&folder, "text");
    assert_contains(&text, &["INTERRUPTED", "ordeal recheck"]);
    let text = ordeal("recheck --no-color").arg(&folder).exits(2).text();
    assert_contains(&text, &["INTERRUPTED", "1 of 1 undecided"]);
}

#[test]
fn a_truncated_history_does_not_replace_the_stored_verdict() {
    let folder = Plan::broken("truncated", Broken::StaleRead).write();
    let file = folder.join("results.json");
    let stored = std::fs::read_to_string(&file).expect("the fixture has results");
    let stored = stored.replace(r#""figures":{}"#, r#""figures":{"ops":2}"#);
    std::fs::write(&file, &stored).expect("the folder is ours");
    let history = r#"{"index":0,"time":1,"process":0,"type":"invoke","f":"write","value":1}"#;
    std::fs::write(folder.join("history.jsonl"), history).expect("the folder is ours");
    let text = ordeal("recheck").arg(&folder).exits(3).text();
    assert_contains(&text, &["only 1 of the 2 operations"]);
    assert_eq!(std::fs::read_to_string(&file).ok(), Some(stored));
}

#[test]
fn a_folder_without_a_run_is_a_usage_error() {
    let folder = env!("CARGO_TARGET_TMPDIR");
    let text = ordeal("report").arg(folder).exits(64).text();
    assert_contains(&text, &["not the folder of a run"]);
}
