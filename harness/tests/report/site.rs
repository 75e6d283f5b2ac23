//! `ordeal serve`, in a real browser.

use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use ordeal_checker::history::segments;
use serde_json::json;

use crate::browser::Browser;
use crate::fixture::{Broken, Plan};
use crate::server::Server;
use crate::support::{Run, assert_contains, has_root, install, ordeal, read_json};

#[test]
fn only_the_owner_and_the_token_get_pages() {
    if !has_root() {
        return;
    }
    install("curl", "curl");
    let store = tempfile::tempdir().unwrap();
    let mut process = ordeal("serve --listen 127.0.0.1:0 --store")
        .arg(store.path())
        .env_remove("SUDO_UID")
        .start();
    let mut lines = BufReader::new(process.stderr.take().unwrap()).lines();
    let mut next_url = || {
        let line = lines.next().unwrap().unwrap();
        let url = line.split(' ').find(|word| word.starts_with("http"));
        url.unwrap().to_owned()
    };
    let plain = next_url();
    let with_token = next_url();
    let server = Server {
        store,
        process,
        address: plain.split('/').nth(2).unwrap().to_owned(),
    };

    // With `--cookie`, curl sends the cookies of one answer with its next request.
    let statuses = |user: u32, urls: &[&str]| {
        let mut curl = Command::new("curl");
        curl.args([
            "-qs",
            "--noproxy",
            "*",
            "--cookie",
            "",
            "--write-out",
            "%{stderr}%{http_code} ",
        ]);
        curl.args(urls).uid(user).current_dir("/").exits(0).stderr
    };
    let nobody = 65534;
    assert_eq!(statuses(0, &[&plain]), "200 ");
    assert_eq!(
        statuses(nobody, &[&plain, &server.url("?token=0")]),
        "403 403 "
    );
    assert_eq!(statuses(nobody, &[&with_token, &plain]), "200 200 ");
}

#[test]
fn runs_are_compared_scored_and_exported() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let server = Server::start();
    for plan in [
        Plan::new("escaped"),
        Plan::broken("caught", Broken::LostItem),
    ] {
        server.add_to_campaign(&plan, plan.name);
    }
    browser.open(&server.url("?verdict=invalid"));
    browser.expect_text("main", "1 of 2 runs");
    browser.open(&server.url("?run=caught"));
    browser.click("[value=escaped]");
    browser.click("th button");
    browser.expect_text("table", "anomaly lost");
    browser.expect("$$('svg').length == 2");

    let store = server.store.path().to_str().expect("text");
    ordeal("serve")
        .args(["--store", store, "--export", &format!("{store}/public")])
        .exits(0);
    for index in [server.url(""), format!("file://{store}/public/index.html")] {
        browser.open(&index);
        browser.click("[href^=campaign]");
        browser.expect_text(".figures", "Known violations found\n1 of 2");
        browser.click("a.invalid");
        browser.expect_text(".call", "enqueue 7");
    }
}

#[test]
fn a_hunt_folds_its_runs_and_the_page_of_its_finding_draws_the_proof() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let server = Server::start();
    server.add(&Plan::new("by-a-user"));
    for plan in [
        Plan::broken("hunted", Broken::StaleRead),
        Plan::new("shrunk"),
    ] {
        let file = server.add(&plan).join("run.json");
        let mut run = read_json(&file);
        run["purpose"] = plan.name.into();
        run["origin"] = json!((plan.name == "shrunk").then_some("hunted"));
        fs::write(file, run.to_string()).expect("the folder is ours");
    }
    let values = json!({
        "system": "raft-node", "runs": ["hunted"], "progress": "20 minutes left", "strikes": ["kill"],
        "grid": [{"scene": "election", "cells": [[1, 4]]}, {"scene": "snapshot", "cells": null}],
        "hunt": {"pass": {"name": "first", "percent": 7}, "store": {"unknown": {}}, "situations": {},
                 "faults": {"kill": 1, "pause": 0, "disk": 0}},
    });
    for name in ["hunt-1.json", "hunt-1.html"] {
        fs::write(server.store.path().join(name), values.to_string()).expect("the folder is ours");
    }
    browser.open(&server.url(""));
    browser.expect_text(
        "#searches",
        "Hunt on raft-node, 2026-11-21 21:58\t1 run\t1 invalid\tinvalid first pass: 7%",
    );
    browser.expect_text("#searches", "Shrinking and retests on raft-node");
    browser.expect("$$('[name=run]').length == 1 && $('[value=by-a-user]')");
    browser.click("[href*='search=hunt']");
    browser.expect("$$('[name=run]').length == 1 && $('[value=hunted]')");
    browser.click("[href^=hunt]");
    browser.expect_text("#untested", "1 of 2 scenes, 2 of 3 kinds of faults");
    browser.expect("$$('.strikes tr').length == 2 && !/minutes/.test(document.body.innerText)");

    browser.open(&server.url(""));
    browser.click("[href^=finding]");
    browser.expect_text(
        "h1",
        "raft-node: Stale read after a kill, a partition and a pause",
    );
    browser.expect_text(".impossible", "client 9 → n5 (cut off, still leading)");
    browser.click("button.show");
    browser.expect_text("#events", "At 18.421 s");
}

#[test]
fn repeating_a_shard_does_not_improve_the_score() {
    let server = Server::start();
    server.add_to_campaign(&Plan::new("attempt-1"), "same");
    server.add_to_campaign(&Plan::broken("attempt-2", Broken::LostItem), "same");
    let page = server.get("/campaign-bugs.html", "localhost");
    assert_contains(&page, &["0 of 1"]);
    assert!(page.contains("attempt-1") && !page.contains("attempt-2"));
}

#[test]
fn a_live_run_updates_itself() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let server = Server::start();
    let folder = server.add(&Plan::new("live"));
    fs::remove_file(folder.join("results.json")).expect("the fixture has results");
    let lock = fs::File::open(&folder).expect("a folder");
    lock.lock().expect("nobody else has it");
    browser.open(&server.url("run/live/"));
    browser.expect_text("h1", "Running");
    let fault = json!({"time": 7_000_000_000_u64, "process": "nemesis", "type": "info",
                       "f": "start-kill", "value": {"id": 1, "targets": ["n1"]}});
    fs::write(folder.join("history.jsonl"), fault.to_string()).expect("the folder is ours");
    browser.expect_text("#fault-1", "kill active");
    browser.expect_text(".banner", "7 of 40 s");
}

#[test]
fn the_page_of_a_large_history_is_bounded_and_the_server_has_the_rest() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let server = Server::start();
    let folder = server.add(&Plan::broken("large", Broken::StaleRead));
    // Escaped, these values would take 24 MB.
    let (mut history, value) = (String::new(), "<".repeat(200));
    for (ms, kind) in (0..40_000_u64)
        .step_by(2)
        .zip(["invoke", "ok"].iter().cycle())
    {
        let time = ms * 1_000_000;
        let _ = writeln!(
            history,
            r#"{{"time":{time},"process":0,"type":"{kind}","f":"write","value":"{value}"}}"#
        );
    }
    fs::write(folder.join("history.jsonl"), history).expect("the folder is ours");
    assert!(server.get("/run/large/", "localhost").len() < 4_000_000);
    browser.open(&server.url("run/large/#from=36.003&to=37.003"));
    browser.expect_text("#status", ": 0 operations");
    browser.expect_text("#status", "of 10,000 operations");
    browser.click("#status a");
    browser.expect_text("#status", "35.503 s to 37.503 s: 500 operations");
}

#[test]
fn only_the_store_is_served_and_only_under_its_own_name() {
    let server = Server::start();
    let (inside, outside) = (
        server.add(&Plan::new("inside")),
        Plan::new("outside").write(),
    );
    let status = |path, host| server.get(path, host)[9..12].to_owned();
    assert_eq!(status("/run/inside/", "localhost"), "200");
    assert_eq!(status("/run/inside/", "example.org"), "421");
    assert_eq!(status("/run/..%2Freport%2Foutside/", "localhost"), "404");
    // That path matches no route. Only a query passes a slash on to the lookup of a run.
    for (run, is_shown) in [("inside", true), (outside.to_str().expect("text"), false)] {
        let page = server.get(&format!("/compare.html?run=inside&run={run}"), "localhost");
        assert_eq!(page.contains("<svg"), is_shown, "{run}");
    }
    for folder in ["logs", segments::FOLDER] {
        let link = inside.join(folder).join("link");
        fs::create_dir_all(inside.join(folder)).expect("the folder is ours");
        std::os::unix::fs::symlink(outside.join("run.json"), &link).expect("a link");
        let page = server.get("/run/inside/", "localhost");
        assert_contains(&page, &["link is a symbolic link"]);
        assert!(!page.contains("id=\"data\""), "{folder}");
        assert_eq!(status("/run/inside/logs/link", "localhost"), "404");
        fs::remove_file(link).expect("the folder is ours");
    }
}
