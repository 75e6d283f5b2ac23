//! A second reader of stored runs, which shares no code with the report.
//!
//! It counts from the history, and compares that with every format and page. It also follows every link of the site and of its export.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use regex_lite::Regex;
use serde_json::Value;

use crate::report;
use crate::server::Server;
use crate::support::{Run, assert_contains, ordeal, read};

const RELEASES: [&str; 7] = [
    "1f8c1fa", "879a4dc2", "02189193", "fa31b004", "43214305", "079faf56", "6e14dd7d",
];

/// A server with the runs and the searches that a release has stored.
pub(crate) fn site_of(release: &str) -> Server {
    let server = Server::start();
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures");
    let fixtures = fixtures.join(release);
    let unpacked = tempfile::tempdir().unwrap();
    let searches = fixtures.join("searches.tar.gz");
    if searches.exists() {
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(searches).arg("-C").arg(unpacked.path());
        tar.exits(0);
    }

    let stores = [
        fixtures.join("store"),
        fixtures.join("eventful/store"),
        unpacked.path().join("store"),
    ];
    for store in stores.iter().filter(|it| it.exists()) {
        let mut copy = Command::new("cp");
        copy.arg("-r").arg(store.join(".")).arg(server.store.path());
        copy.exits(0);
    }
    server
}

/// What a history says about its run.
#[derive(Debug, Default, PartialEq)]
struct Counted {
    ok: u64,
    fail: u64,
    info: u64,
    duration_ns: u64,
}

fn count(history: &str) -> Counted {
    let (mut counted, mut invoked) = (Counted::default(), 0);
    // A run that was killed can end within a line.
    let lines = history.lines().flat_map(serde_json::from_str::<Value>);
    for line in lines.filter(|it| it["time"].is_u64()) {
        counted.duration_ns = counted.duration_ns.max(line["time"].as_u64().unwrap());
        match line["type"].as_str().unwrap() {
            _ if line["process"] == "nemesis" => {}
            "invoke" => invoked += 1,
            "ok" => counted.ok += 1,
            "fail" => counted.fail += 1,
            _ => {}
        }
    }
    counted.info = invoked - counted.ok - counted.fail;
    counted
}

/// The first group of a pattern in a text, without the commas of a number.
#[track_caller]
fn find(text: &str, pattern: &str) -> String {
    let found = Regex::new(pattern).unwrap().captures(text);
    found.unwrap_or_else(|| panic!("no {pattern} in {text:.3000}"))[1].replace(',', "")
}

fn assert_views_agree(server: &Server, list: &str, run: &Path) {
    let name = run.file_name().unwrap().to_str().unwrap();
    let counted = count(&read(&run.join("history.jsonl")));
    let total = (counted.ok + counted.fail + counted.info).to_string();

    let json: Value = serde_json::from_str(&report(run, "json")).unwrap();
    let number = |value: &Value| value.as_u64().unwrap();
    let reported = Counted {
        ok: number(&json["operations"]["ok"]),
        fail: number(&json["operations"]["fail"]),
        info: number(&json["operations"]["info"]),
        duration_ns: number(&json["duration_ns"]),
    };
    assert_eq!(reported, counted, "{name}");

    let verdict = json["verdict"].as_str().unwrap();
    let page = server.get(&format!("/run/{name}/"), "localhost");
    assert_eq!(find(&page, r#"class="banner (\w+)""#), verdict, "{name}");
    assert_eq!(find(&page, r"Operations</dt><dd>([\d,]+)"), total, "{name}");
    for event in json["story"].as_array().unwrap() {
        let time = format!("{:.1} s", number(&event["time_ns"]) as f64 / 1e9);
        for text in [&page, &report(run, "text"), &report(run, "markdown")] {
            assert_contains(text, &[&time]);
        }
    }

    // The list folds the runs of searches away.
    let Some((_, row)) = list.split_once(&format!("value=\"{name}\"")) else {
        return;
    };
    let (state, operations) = (
        find(row, r#"class="tag (\w+)""#),
        find(row, r#"class="n">([^<]+)"#),
    );
    if run.join("results.json").exists() {
        let total = if total == "0" { "–" } else { &total };
        assert_eq!((&*state, &*operations), (verdict, total), "{name}");
    } else {
        assert_eq!((&*state, &*operations), ("unfinished", "–"), "{name}");
    }
}

/// Visits every page that the first one leads to, and returns their paths. `load` gives None for one that is missing.
fn crawl(load: impl Fn(&str) -> Option<String>) -> BTreeSet<String> {
    let link = Regex::new(r#"<a [^>]*href="([^#"][^"]*)"#).unwrap();
    let mut visited = BTreeSet::new();
    let mut waiting = vec![("index.html".to_owned(), String::new())];
    while let Some((path, source)) = waiting.pop() {
        if !visited.insert(path.clone()) {
            continue;
        }
        let page = load(&path).unwrap_or_else(|| panic!("{source} links to {path}, in vain"));
        for found in link.captures_iter(&page) {
            let target = found[1].replace("&#x2f;", "/").replace("&amp;", "&");
            let mut parts: Vec<&str> = path.split('?').next().unwrap().split('/').collect();
            parts.pop();
            for part in target.split('/') {
                match part {
                    ".." => _ = parts.pop().expect("a link within the site"),
                    part => parts.push(part),
                }
            }
            waiting.push((parts.join("/"), path.clone()));
        }
    }
    visited
}

/// The pages of the site, which must be those of its export.
pub(crate) fn assert_links_lead_somewhere(server: &Server, public: &Path) -> BTreeSet<String> {
    let mut export = ordeal("serve --store");
    export.arg(server.store.path()).arg("--export").arg(public);
    export.exits(0);
    let exported = crawl(|path| fs::read_to_string(public.join(path.replace("%40", "@"))).ok());
    let live = crawl(|path| {
        let answer = server.get(&format!("/{path}"), "localhost");
        answer.starts_with("HTTP/1.0 200").then_some(answer)
    });

    // An export has no queries, and only the logs of invalid runs.
    let pages = |paths: BTreeSet<String>| -> BTreeSet<String> {
        let is_page = |path: &String| !path.contains('?') && !path.contains("/logs/");
        paths.into_iter().filter(is_page).collect()
    };
    let (exported, live) = (pages(exported), pages(live));
    assert_eq!(exported, live);
    live
}

fn judge(release: &str) {
    let server = site_of(release);
    let list = server.get("/", "localhost");
    let entries = fs::read_dir(server.store.path()).unwrap();
    let mut runs: Vec<PathBuf> = entries.map(|it| it.unwrap().path()).collect();
    runs.retain(|it| it.join("history.jsonl").exists() && !it.is_symlink());
    assert!(runs.len() >= 3, "{release}");
    for run in &runs {
        assert_views_agree(&server, &list, run);
    }

    let public = tempfile::tempdir().unwrap();
    let pages = assert_links_lead_somewhere(&server, public.path());
    assert!(pages.len() > runs.len(), "{release}: {pages:?}");
}

#[test]
fn all_views_of_the_last_release_agree_with_its_histories() {
    judge(RELEASES[RELEASES.len() - 1]);
}

#[test]
fn all_views_of_earlier_releases_agree_with_their_histories() {
    for release in &RELEASES[..RELEASES.len() - 1] {
        judge(release);
    }
}
