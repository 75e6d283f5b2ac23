//! Compares every format and page of stored runs with what the [second reader](crate::second_reader) makes of their histories.
//! Also follows every link of the site and of its export.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use regex_lite::Regex;
use serde_json::Value;

use crate::report;
use crate::second_reader::{Operation, Recording, quantile_us};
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

/// The first group of a pattern in a text, without the commas of a number.
#[track_caller]
fn find(text: &str, pattern: &str) -> String {
    let found = Regex::new(pattern).unwrap().captures(text);
    found.unwrap_or_else(|| panic!("no {pattern} in {text:.3000}"))[1].replace(',', "")
}

/// Reports round to three digits, and their histograms keep two.
#[track_caller]
fn assert_about(shown: Option<f64>, expected: Option<f64>, what: &str) {
    let is_close = match (shown, expected) {
        (Some(shown), Some(expected)) => (shown - expected).abs() <= 1.0 + expected * 0.015,
        _ => shown == expected,
    };
    assert!(is_close, "{what}: {shown:?} in place of {expected:?}");
}

/// The microseconds of a text such as `12.3 ms`. None for a dash.
fn microseconds(text: &str) -> Option<f64> {
    let (number, unit) = text.trim().split_once(' ')?;
    let size = match unit {
        "µs" => 1.0,
        "ms" => 1e3,
        "s" => 1e6,
        _ => panic!("no unit in {text}"),
    };
    Some(number.parse::<f64>().unwrap() * size)
}

/// All that is shown about one run.
struct Views {
    name: String,
    json: Value,
    page: String,
    text: String,
    markdown: String,
    junit: String,
    /// The cells with numbers in its row of the list of runs. Empty if the list folds it away.
    cells: Vec<String>,
    state: Option<String>,
}

impl Views {
    fn new(server: &Server, list: &str, run: &Path) -> Self {
        let name = run.file_name().unwrap().to_str().unwrap().to_owned();
        let row = list.split_once(&format!("value=\"{name}\""));
        let row = row.map(|(_, rest)| rest.split("</tr>").next().unwrap());
        let cell = Regex::new(r#"class="n">([^<]+)"#).unwrap();
        let cells = cell.captures_iter(row.unwrap_or_default());
        Views {
            json: serde_json::from_str(&report(run, "json")).unwrap(),
            page: server.get(&format!("/run/{name}/"), "localhost"),
            text: report(run, "text"),
            markdown: report(run, "markdown"),
            junit: report(run, "junit"),
            cells: cells.map(|it| it[1].replace(',', "")).collect(),
            state: row.map(|it| find(it, r#"class="tag (\w+)""#)),
            name,
        }
    }

    /// A figure of the summary, which must be the same in all formats that have one.
    fn figure(&self, title: &str) -> String {
        let figures = &self.page[self.page.find("Operations</dt>").unwrap()..];
        let value = find(figures, &format!("{title}</dt><dd>([^<]+)"));
        let value = value.replace("&#x2f;", "/").trim().to_owned();
        for text in [&self.text, &self.markdown] {
            let line = find(text, &format!(r"(?m)^[ |]*{title} [ |]*(.*)"));
            assert!(line.starts_with(&value), "{}: {line}", self.name);
        }
        value
    }

    /// The counts and latencies of some operations, against a part of the JSON.
    fn assert_operations(&self, pointer: &str, operations: &[&Operation]) {
        let what = format!("{}{pointer}", self.name);
        let shown = self.json.pointer(pointer).expect(&what);
        for outcome in ["ok", "fail", "info"] {
            let count = operations.iter().filter(|it| it.outcome == outcome).count();
            assert_eq!(shown[outcome], count, "{what}");
        }
        for (field, share) in [("p50_us", 0.5), ("p99_us", 0.99)] {
            assert_about(shown[field].as_f64(), quantile_us(operations, share), &what);
        }
    }

    fn assert_figures(&self, recording: &Recording) {
        let all: Vec<&Operation> = recording.operations.iter().collect();
        self.assert_operations("/operations", &all);
        let mut groups: BTreeMap<String, Vec<&Operation>> = BTreeMap::new();
        for operation in &all {
            let of_node = operation.node.iter().map(|it| format!("/nodes/{it}"));
            for pointer in of_node.chain([format!("/functions/{}", operation.f)]) {
                groups.entry(pointer).or_default().push(operation);
            }
        }
        for (pointer, operations) in &groups {
            self.assert_operations(pointer, operations);
        }

        assert_eq!(self.figure("Operations"), all.len().to_string());
        assert_eq!(self.json["duration_ns"], recording.duration_ns);
        let duration_us = Some(recording.duration_ns as f64 / 1e3);
        for (title, expected) in [
            ("Latency p50", quantile_us(&all, 0.5)),
            ("Latency max", quantile_us(&all, 1.0)),
            ("Duration", duration_us),
        ] {
            assert_about(microseconds(&self.figure(title)), expected, title);
        }
        let seconds: f64 = find(&self.junit, r#" time="([\d.]+)"#).parse().unwrap();
        assert_about(Some(seconds * 1e6), duration_us, "JUnit");
    }

    /// Throughput and outages depend on the phases of a run, so only their views are compared.
    fn assert_row(&self, recording: &Recording, has_ended: bool) {
        let (throughput, outage) = (self.figure("Throughput"), self.figure("Longest outage"));
        let outage_us = self.json["longest_outage_ns"].as_f64().unwrap() / 1e3;
        if let Some(shown) = microseconds(&outage) {
            assert_about(Some(shown), Some(outage_us), &self.name);
        }
        let Some(state) = &self.state else {
            return;
        };

        let verdict = self.json["verdict"].as_str().unwrap();
        assert_eq!(state, if has_ended { verdict } else { "unfinished" });
        if !has_ended || recording.operations.is_empty() {
            assert_eq!(self.cells[..4], ["–"; 4], "{}", self.name);
            return;
        }

        let all: Vec<&Operation> = recording.operations.iter().collect();
        assert_eq!(self.cells[0], all.len().to_string(), "{}", self.name);
        let per_second = throughput.replace("/s", "").replace('k', "e3").parse().ok();
        assert_about(self.cells[1].parse().ok(), per_second, &self.name);
        // The list has tenths of a millisecond, and of a second.
        let tenths = |us: Option<f64>, unit: f64| us.map(|it| it * 10.0 / unit);
        let p99 = tenths(quantile_us(&all, 0.99), 1e3);
        assert_about(tenths(microseconds(&self.cells[2]), 1e3), p99, &self.name);
        let outage = tenths((outage != "unknown").then_some(outage_us), 1e6);
        assert_about(
            tenths(microseconds(&self.cells[3]), 1e6),
            outage,
            &self.name,
        );
    }

    fn assert_verdict(&self) {
        let verdict = self.json["verdict"].as_str().unwrap();
        assert_eq!(find(&self.page, r#"class="banner (\w+)""#), verdict);
        let sign = find(&self.markdown, r"^## (\S+)");
        assert_eq!(sign == "✅", verdict == "valid", "{}", self.name);
        assert_eq!(sign == "❌", verdict == "invalid", "{}", self.name);
        let has_passed = self.junit.contains(r#"failures="0" errors="0""#);
        assert_eq!(has_passed, verdict == "valid", "{}", self.name);

        for violation in self.json["violations"].as_array().unwrap() {
            let markdown = self.markdown.replace('\\', "");
            for text in [&self.page, &self.text, &markdown, &self.junit] {
                assert_contains(text, &[violation.as_str().unwrap()]);
            }
        }
    }

    /// Each fault has the times of its lines, and the story tells it while it lasted.
    fn assert_times(&self, recording: &Recording) {
        let faults = self.json["faults"].as_array().unwrap();
        let installed: Vec<&Value> = faults.iter().filter(|it| it["installed"] == true).collect();
        assert_eq!(installed.len(), recording.faults.len(), "{}", self.name);
        assert_eq!(self.figure("Faults"), installed.len().to_string());
        let tenths = |ns: u64| Some(ns as f64 / 1e8);
        for (shown, fault) in installed.iter().zip(recording.faults.values()) {
            assert_eq!(shown["kind"], fault.kind, "{}", self.name);
            assert_eq!(shown["start_ns"], fault.began_ns, "{}", self.name);
            if let Some(healed_ns) = fault.healed_ns {
                let end_ns = shown["end_ns"].as_u64().unwrap();
                assert_about(tenths(end_ns), tenths(healed_ns), &self.name);
            }
        }

        for event in self.json["story"].as_array().unwrap() {
            let time_ns = event["time_ns"].as_u64().unwrap();
            if let Some(fault) = faults.iter().find(|it| it["number"] == event["fault"]) {
                let [start, end] = ["start_ns", "end_ns"].map(|it| fault[it].as_u64().unwrap());
                assert!((start..=end).contains(&time_ns), "{}: {event}", self.name);
            }
            for text in [&self.page, &self.text, &self.markdown] {
                assert_contains(text, &[&format!("{:.1} s", time_ns as f64 / 1e9)]);
            }
        }
    }
}

fn assert_views_agree(server: &Server, list: &str, run: &Path) {
    let recording = Recording::read(&read(&run.join("history.jsonl")));
    let views = Views::new(server, list, run);
    views.assert_verdict();
    views.assert_figures(&recording);
    views.assert_times(&recording);
    views.assert_row(&recording, run.join("results.json").exists());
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
