//! The site follows the store: runs in every state, and hunts and sweeps after they have ended.

use std::fs::{self, File};
use std::path::Path;

use serde_json::{Value, json};

use crate::browser::Browser;
use crate::fixture::{Broken, Plan};
use crate::judge::{assert_links_lead_somewhere, site_of};
use crate::server::Server;
use crate::support::{Run, assert_contains, ordeal, read, read_json};

const HUNT: &str = "hunt-da35fd07";
const FINDING: &str = "F5aefa324";

fn get(server: &Server, path: &str) -> String {
    server.get(&format!("/{path}"), "localhost")
}

fn edit(file: &Path, change: impl FnOnce(&mut Value)) {
    let mut value = read_json(file);
    change(&mut value);
    fs::write(file, value.to_string()).unwrap();
}

#[test]
fn a_run_in_any_state_has_a_row_and_a_page() {
    let server = Server::start();
    let [deploying, _] = ["deploying", "killed-early"].map(|name| {
        let run = server.add(&Plan::new(name));
        for file in ["results.json", "history.jsonl"] {
            fs::remove_file(run.join(file)).unwrap();
        }
        run
    });
    let lock = File::open(deploying).unwrap();
    lock.lock().unwrap();
    fs::write(server.add(&Plan::new("emptied")).join("run.json"), "").unwrap();
    let linked = server.add(&Plan::broken("linked", Broken::StaleRead));
    std::os::unix::fs::symlink("n2.log", linked.join("logs/n3.log")).unwrap();

    let list = get(&server, "");
    assert_contains(&list, &["4 of 4 runs", "1 finding, 1 new"]);
    assert!(!list.contains("0.0 ms"), "{list}");
    for (run, state, text) in [
        ("deploying", "deploying", "is being deployed"),
        ("killed-early", "unfinished", "killed while it deployed"),
        ("emptied", "damaged", "cannot parse"),
        ("linked", "invalid", "n3.log is a symbolic link"),
    ] {
        assert_contains(&list, &[&format!("class=\"tag {state}\""), text]);
        assert_contains(&get(&server, &format!("run/{run}/")), &["200 OK", text]);
    }
    assert_contains(
        &get(&server, "run/gone/"),
        &["404", "may have been deleted"],
    );
    assert_contains(
        &get(&server, "compare.html?run=linked"),
        &["needs two runs, and you have selected 1"],
    );
    assert_links_lead_somewhere(&server, tempfile::tempdir().unwrap().path());
}

#[test]
fn a_run_without_a_successful_operation_has_no_latency_in_its_row() {
    let server = Server::start();
    edit(&server.add(&Plan::new("down")).join("results.json"), |it| {
        let headline = json!({"throughput": 0.0, "p99_ms": 0.0, "outage_ms": 0.0});
        it["figures"] = json!({"ops": 77, "headline": headline});
    });
    let cells = r#"77</td><td class="n">0</td><td class="n">–</td>"#;
    assert_contains(&get(&server, ""), &[cells]);
}

#[test]
fn the_pages_of_searches_follow_known_findings_and_deleted_runs() {
    let mut server = site_of("6e14dd7d");
    let store = server.store.path().to_owned();
    let (hunt, sweep) = (format!("{HUNT}.html"), "sweep-hunted-0297e906/report.html");
    assert_contains(&get(&server, &hunt), &["banner invalid", ">new<"]);

    // The page's command works in any folder.
    let elsewhere = tempfile::tempdir().unwrap();
    let list = elsewhere.path().join("team.yaml");
    server.restart_with("ORDEAL_FINDINGS", &list);
    let page = get(&server, &format!("finding-{FINDING}.html")).replace("&#x2f;", "/");
    let variable = format!("ORDEAL_FINDINGS={}", list.display());
    assert_contains(&page, &[&format!("{variable} ordeal findings known")]);
    let mut known = ordeal(&format!("findings known {FINDING} --store"));
    known.arg(&store).env("ORDEAL_FINDINGS", &list).exits(0);
    assert_contains(&get(&server, sweep), &[">known<"]);
    assert_contains(&get(&server, &hunt), &[">known<"]);
    assert!(!get(&server, &hunt).contains("banner invalid"));

    let public = elsewhere.path().join("public");
    let pages = assert_links_lead_somewhere(&server, &public);
    assert!(pages.contains(&hunt) && pages.contains(sweep), "{pages:?}");

    let deleted = "20270108T194412-hunted";
    fs::write(public.join("run/notes.txt"), "ours").unwrap();
    fs::remove_dir_all(store.join(deleted)).unwrap();
    assert_contains(
        &get(&server, &hunt),
        &["banner unknown", "in 2 runs. 1 more run was deleted."],
    );
    assert_links_lead_somewhere(&server, &public);
    assert!(!public.join("run").join(deleted).exists());
    assert_eq!(read(&public.join("run/notes.txt")), "ours");

    let before = read(&public.join("index.html"));
    let mut mistyped = ordeal("serve --store no-such-store --export");
    assert_contains(&mistyped.arg(&public).exits(64).stderr, &["has no runs"]);
    assert_eq!(read(&public.join("index.html")), before);
}

#[test]
fn a_running_hunt_keeps_what_the_reader_has_opened_and_a_killed_one_says_so() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let server = site_of("6e14dd7d");
    let page = server.store.path().join(format!("{HUNT}.html"));
    edit(&page.with_extension("json"), |values| {
        values["is_running"] = true.into();
        values["grid"] = json!([{"scene": "election", "cells": [[1, 4]]}]);
        values["scene_runs"] =
            json!({"election": {"rehearsals": ["20270108T194408-hunted"], "strikes": []}});
    });
    let announcement = ordeal_store::hunts::announce(&page).unwrap();

    browser.open(&server.url(&format!("{HUNT}.html")));
    browser.expect_text(".banner", "The hunt is running");
    browser.expect("$('.strikes a.invalid') && !$('.strikes .valid')");
    browser.click("#untested summary");
    drop(announcement);
    browser.expect_text(".banner", "The hunt was killed");
    browser.expect("$('#untested').open");
}

#[test]
fn a_campaign_says_how_many_runs_are_missing() {
    let server = Server::start();
    server.add_to_campaign(&Plan::broken("one-shard", Broken::LostItem), "first");
    assert_contains(
        &get(&server, "campaign-bugs.html"),
        &["1 of 2 runs is missing"],
    );
}

#[test]
fn a_trend_joins_only_runs_with_the_same_parameters() {
    let server = Server::start();
    for (name, reads) in [
        ("night-1", "index"),
        ("night-2", "lease"),
        ("night-3", "index"),
    ] {
        let run = server.add(&Plan::new(name));
        edit(&run.join("results.json"), |it| {
            it["figures"]["ops"] = 9.into();
        });
        edit(&run.join("run.json"), |record| {
            record["system"]["parameters"] = json!({"reads": reads, "groups": 1});
        });
    }
    let page = get(&server, "trend-quickstart.html");
    assert_contains(&page, &["system.reads=lease", "2026-11-21 21:58"]);
    assert!(!page.contains("groups=1"));
    assert_eq!(
        page.matches("<polyline").count(),
        2 * page.matches("<svg").count()
    );
}
