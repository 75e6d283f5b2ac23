//! Where a failure comes from × where it ran × what comes next. Each pair of these is tested.
//!
//! The server never syncs its counter, so it repeats IDs after a power cut. No other fault matters. Every
//! command that follows is taken from Ordeal's own output.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;

use regex_lite::Regex;
use serde_json::Value;

use super::site::Site;
use crate::support::{Run, assert_contains, kill, read, read_json};

/// Each row has a source, a site, and the advised verbs that it follows among those that start runs. All rows go
/// through report, recheck, upstream, merge and serve.
macro_rules! table {
    ($($name:ident: $source:ident, $site:ident, $verbs:expr;)*) => {$(
        #[test]
        fn $name() {
            if let Some(site) = Site::$site() {
                Way::begin(&site, $source).follow(&$verbs);
            }
        }
    )*};
}

table! {
    run_in_a_lab: run, lab, ["explain", "run"];
    run_over_ssh: run, ssh, ["shrink"];
    run_on_compose: run, compose, ["replay", "run"];
    campaign_in_a_lab: campaign, lab, ["replay", "run"];
    campaign_over_ssh: campaign, ssh, ["explain"];
    campaign_on_compose: campaign, compose, ["shrink"];
    hunt_in_a_lab: hunt, lab, ["shrink", "run"];
    hunt_over_ssh: hunt, ssh, ["replay"];
    hunt_on_compose: hunt, compose, ["explain"];
    sweep_in_a_lab: sweep, lab, ["explain"];
    sweep_over_ssh: sweep, ssh, ["shrink", "run"];
    sweep_on_compose: sweep, compose, ["replay"];
}

/// What the checker says about the server's bug.
const SYMPTOM: &str = "given out twice";

const PLAYBOOK: &str = "
name: ids
system: ids.yaml
nodes: 1
time: {before: 300ms, during: 500ms, after: 300ms}
workloads: [{kind: unique-ids, clients: 2, rate: 40/s}]
";

fn run(site: &Site) -> String {
    let faults = "faults: [{pause: one, from: recovery, for: 100ms}, {power-cut: {on: one}, from: recovery, for: 100ms}]";
    site.folder()
        .write("test.yaml", [PLAYBOOK, faults].concat());
    site.ordeal("run test.yaml").exits(1).stdout
}

fn campaign(site: &Site) -> String {
    let faults = "faults: [{power-cut: {on: one}, at: 0s, for: 100ms}, {pause: one, from: recovery, for: 100ms}]";
    site.folder()
        .write("test.yaml", [PLAYBOOK, faults].concat());
    site.ordeal("run test.yaml --repeat 2").exits(1).stdout
}

fn hunt(site: &Site) -> String {
    site.extend("promises: {nodes: [1], except: [kill, pause, disk, clock]}");
    let line = "hunt --system ./own.yaml --for 1h --fail-fast --labs 1";
    site.ordeal(line).exits(1).stdout
}

fn sweep(site: &Site) -> String {
    let line = "sweep --system ./ids.yaml --models ext4 --for 1h --fail-fast --labs 1";
    site.ordeal(line).exits(1).stdout
}

/// The commands in a text or a page.
pub(super) fn advice(text: &str) -> Vec<String> {
    let pattern = Regex::new(r"(?m)(?:`|<code>|^\s*[\w ]+:? +)(ordeal [a-z][^`<\n]*)").unwrap();
    let commands = pattern.captures_iter(text);
    commands
        .map(|it| it[1].replace("&#x2f;", "/").replace("&#x27;", "'"))
        .collect()
}

/// The kinds and targets of the faults that had an effect, in order of time.
fn struck(results: &Value) -> Vec<String> {
    let mut faults: Vec<_> = results["faults"].as_array().unwrap().iter().collect();
    faults.retain(|it| it["installed"] == true);
    faults.sort_by_key(|it| it["start_ns"].as_u64());
    faults
        .iter()
        .map(|it| format!("{} {}", it["kind"], it["targets"]))
        .collect()
}

struct Way<'a> {
    site: &'a Site,
    /// The invalid run, as `ordeal runs` lists it.
    name: String,
    results: Value,
    advice: BTreeSet<String>,
}

impl<'a> Way<'a> {
    fn begin(site: &'a Site, source: fn(&Site) -> String) -> Self {
        let output = source(site);
        let listed = site
            .shell("ordeal runs --verdict invalid --json")
            .exits(0)
            .json();
        let name = listed[0]["run"]
            .as_str()
            .expect("an invalid run")
            .to_owned();
        let report = |more: &str| {
            site.shell(&format!("ordeal report {name} {more}"))
                .exits(0)
                .stdout
        };
        let (text, page) = (
            report("--full"),
            PathBuf::from(report("--format html").trim()),
        );
        assert_contains(
            &text,
            &[
                "INVALID",
                SYMPTOM,
                "power-cut",
                "n1 lost power",
                "The clients saw",
            ],
        );
        let page = site.folder().path().join(page);
        Way {
            results: read_json(&page.with_file_name("results.json")),
            advice: [output, text, read(&page)]
                .iter()
                .flat_map(|it| advice(it))
                .collect(),
            site,
            name,
        }
    }

    fn follow(&self, chosen: &[&str]) {
        self.upstream(&format!("ordeal report {} --upstream", self.name));
        self.merge_and_serve();
        let mut left: BTreeSet<&str> = chosen.iter().copied().chain(["recheck"]).collect();
        for command in &self.advice {
            let verb = command.split(' ').nth(1).unwrap();
            let is_first = left.remove(verb);
            if ["run", "replay", "shrink", "explain"].contains(&verb) {
                let selector = self.site.selector();
                assert_contains(command, &["--on ", selector.trim_end_matches(".yaml")]);
                if !chosen.contains(&verb) || (verb == "shrink" && !is_first) {
                    continue;
                }
            }
            match verb {
                "replay" => assert_eq!(struck(&self.repeat(command)), struck(&self.results)),
                "run" | "recheck" => drop(self.repeat(command)),
                "shrink" => self.shrink(command),
                "explain" => self.explain(command),
                "report" if command.contains("--upstream") => self.upstream(command),
                _ => drop(self.site.shell(command).exits(0)),
            }
        }
        assert!(left.is_empty(), "no advice to {left:?}: {:#?}", self.advice);
    }

    /// Returns the results of a command that must find the same bug.
    fn repeat(&self, command: &str) -> Value {
        let results = self
            .site
            .shell(&format!("{command} --json"))
            .exits(1)
            .json();
        assert_contains(&results["properties"][0].to_string(), &[SYMPTOM]);
        assert_eq!(results["harness"]["ok"], true, "{}", results["harness"]);
        results
    }

    fn shrink(&self, command: &str) {
        let line = format!("{command} --tries 1 --runs 5 --confirm 0");
        let output = self.site.shell(&line).attempt();
        if struck(&self.results).len() == 1 && output.code == Some(2) {
            return assert_contains(&output.stdout, &["no smaller plan failed: 1 fault"]);
        }
        let output = output.exits(0).stdout;
        let smallest = self.repeat(&advice(&output)[0]);
        assert_eq!(struck(&smallest), [r#""power-cut" ["n1"]"#], "{output}");
    }

    fn explain(&self, command: &str) {
        let output = self
            .site
            .shell(&format!("{command} --times 3"))
            .exits(0)
            .stdout;
        let blamed = Regex::new("(?m)^.* is (the cause|necessary|sufficient):").unwrap();
        let blamed: Vec<_> = blamed.find_iter(&output).map(|it| it.as_str()).collect();
        assert!(
            !blamed.is_empty() && blamed.iter().all(|it| it.contains("power-cut")),
            "{output}"
        );
    }

    fn upstream(&self, command: &str) {
        let issue = self.site.shell(command).exits(0).stdout;
        assert_contains(&issue, &[SYMPTOM, "*Without power*", "/next"]);
        let folder = self.site.folder().path().to_string_lossy();
        assert!(!issue.contains(&*folder), "{issue}");
    }

    fn merge_and_serve(&self) {
        let ordeal = |line| self.site.folder().ordeal(line);
        ordeal("runs merge store --store merged").exits(0);
        let [own, merged] = ["runs", "runs --store merged"].map(|it| ordeal(it).exits(0).stdout);
        assert_eq!(own, merged);

        let mut server = ordeal("serve --store merged --listen 127.0.0.1:0").start();
        let mut url = String::new();
        BufReader::new(server.stderr.as_mut().unwrap())
            .read_line(&mut url)
            .unwrap();
        let link = format!("run/{}/index.html", self.name.replace('@', "%40"));
        let get = |path: &str| {
            let mut stream = TcpStream::connect(url.split('/').nth(2).unwrap()).unwrap();
            write!(stream, "GET /{path} HTTP/1.0\r\nhost: localhost\r\n\r\n").unwrap();
            let mut page = String::new();
            stream.read_to_string(&mut page).unwrap();
            page
        };
        let [list, page] = ["?verdict=invalid", &link].map(get);
        let searches = Regex::new(r"hunt-\w+\.html|sweep-[\w-]+(/|&#x2f;)report\.html").unwrap();
        let search = searches
            .find(&list)
            .map(|it| get(&it.as_str().replace("&#x2f;", "/")));
        let finding = Regex::new(r"finding-F\w+\.html")
            .unwrap()
            .find(&page)
            .map(|it| get(it.as_str()));
        kill(&mut server);
        assert_contains(
            &finding.expect("a link to the finding"),
            &["200 OK", SYMPTOM, "ordeal findings retest"],
        );
        if self.name.contains("sweep") || self.name.contains("hunt") {
            assert_contains(
                &search.expect("a link to the search"),
                &["200 OK", "finding"],
            );
        }
        assert_contains(&list, &[&link, "1 finding, 1 new"]);
        assert_contains(&page, &["200 OK", SYMPTOM, "power-cut"]);
    }
}
