//! An issue for the maintainers of the system, who do not have Ordeal, and a small archive for it.
//!
//! It needs the run's system file, which is compiled but not executed. Its paths become relative ones, and the
//! addresses of the nodes local ones, so that the commands work on one machine.

mod archive;
mod requests;
mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow};
use ordeal_checker::Verdict;
use ordeal_system::workload::Kind;
use ordeal_system::{Node, System};
use ordeal_yaml::source::Source;
use serde_json::Value;

use crate::report::{Report, Room, escape, many, notable_logs, paragraphs, plain, text};
use crate::store;
use crate::verdict::failure::Failure;
use crate::verdict::{
    AVAILABILITY, CRASHES, INVARIANTS, Property, RECOVERY, REPLICAS, RaftRule, Results,
};

/// Begins the steps of a proof that quote a log.
const LOGGED: &str = "log: ";

struct Issue<'a> {
    report: &'a Report,
    playbook: Value,
    system: Arc<System>,
    property: &'a Property,
    text: String,
}

/// True for a URL that Markdown can take as it is.
fn is_url(text: &str) -> bool {
    text.starts_with("https://")
        && !text.contains(|it: char| it.is_whitespace() || "<>".contains(it))
}

/// Returns the issue in Markdown, and writes its archive into the run's folder.
pub(crate) fn issue(report: &Report) -> Result<(String, PathBuf)> {
    let property = report.results().first(Verdict::Invalid);
    let property = property.context("this run is not invalid, so there is nothing to report")?;
    let playbook: Value = Source {
        file: report.folder.path.join("playbook.yaml"),
        text: report.folder.playbook.clone(),
    }
    .parse()?;
    let system = system(report, &playbook).context("cannot read the run's system file")?;
    let mut issue = Issue {
        report,
        playbook,
        property,
        system: Arc::new(system),
        text: String::new(),
    };
    issue.summary();
    issue.servers()?;
    issue.steps();
    issue.proof();
    issue.logs();
    issue.recurrence();
    let archive = issue.archive()?;
    Ok((issue.public(&issue.text), archive))
}

/// The system as it was deployed.
fn system(report: &Report, playbook: &Value) -> Result<System> {
    let folder = &report.folder;
    let name = playbook["system"]["use"].as_str().unwrap_or_default();
    let source = ordeal_system::find(name, &folder.path).map_err(|why| anyhow!(why))?;
    let with = playbook["system"]["with"].as_object().cloned();
    let hosts = folder.run.cluster["hosts"].as_array().into_iter().flatten();
    let nodes = playbook["nodes"].as_u64().unwrap_or(1);
    let founders = playbook["founders"].as_u64().unwrap_or(nodes);
    let nodes = (1..=nodes).zip(hosts).map(|(id, host)| {
        Node::new(
            text(&host["name"]),
            id,
            text(&host["address"]),
            id > founders,
        )
    });
    let with: BTreeMap<_, _> = with.into_iter().flatten().collect();
    Ok(ordeal_system::compile(&source, &with, nodes.collect())?)
}

impl Issue<'_> {
    /// A text without secrets, and without the paths of this machine.
    fn public(&self, text: &str) -> String {
        let folder = self.report.folder.absolute();
        let own = folder
            .ancestors()
            .map(Path::to_owned)
            .take(2)
            .chain(std::env::home_dir());
        let own = own.filter(|it| it.components().count() > 1);
        own.fold(self.system.portable(text), |text, path| {
            text.replace(&format!("{}/", path.display()), "…/")
        })
    }

    fn paragraph(&mut self, text: &str) {
        let _ = writeln!(self.text, "{text}\n");
    }

    /// An indented block has no fence that its text could close.
    fn block(&mut self, lines: impl IntoIterator<Item = String>) {
        for line in lines
            .into_iter()
            .flat_map(|it| it.lines().map(plain).collect::<Vec<_>>())
        {
            let _ = writeln!(self.text, "    {line}");
        }
        self.text.push('\n');
    }

    fn item(&mut self, bullet: &str, item: &str) {
        let _ = writeln!(self.text, "{bullet} {}", escape(&self.public(item)));
    }

    fn list(&mut self, bullet: &str, items: &[String]) {
        for item in items {
            self.item(bullet, item);
        }
        if !items.is_empty() {
            self.text.push('\n');
        }
    }

    fn summary(&mut self) {
        let (definition, property) = (&self.system.definition, self.property);
        let servers = self
            .report
            .folder
            .setup
            .iter()
            .filter_map(|it| it.servers.as_ref());
        let reported = servers.flat_map(|it| it.deployed.values()).next();
        // A server that never became ready has not reported its version.
        let wanted = self.report.folder.run.system["parameters"]["version"].as_str();
        let version = reported.map(String::as_str).or(wanted);
        let server = format!("{} {}", definition.name, version.unwrap_or_default());
        let server = escape(server.trim_end());
        let finding = self.report.results().finding().unwrap_or_default();
        let finding = match property.name.as_str() {
            REPLICAS => "replicas have different data",
            _ => finding.split(": ").next().unwrap_or_default(),
        };
        let workload = self
            .report
            .folder
            .run
            .parts
            .iter()
            .find(|it| property.name.starts_with(&it.kind));
        let promise = match workload.and_then(|it| Kind::named(&it.kind)) {
            Some(kind) => format!(
                "{} What was acknowledged must outlast the faults below.",
                kind.about()
            ),
            None => self
                .broken_rules()
                .fold(promise_of(&property.name), |text, rule| {
                    format!("{text} {}", rule.demand)
                }),
        };
        let source = match &definition.promises.documented {
            Some(place) if is_url(place) => format!("It is promised in <{place}>."),
            Some(place) => format!("It is promised in {}.", escape(place)),
            None => "**Before you send this, add where the documentation promises that.**".into(),
        };
        self.paragraph(&format!("# {server}: {}{}", escape(finding), self.cause()));
        self.paragraph(&format!("## Expected\n\n{} {source}", escape(&promise)));
        self.paragraph(&format!(
            "## Observed\n\n{}",
            escape(&self.public(&property.reason))
        ));
        if let Some(about) = self.playbook["about"].as_str().filter(|it| !it.is_empty()) {
            self.paragraph(&format!("About the test: {}", escape(&self.public(about))));
        }
    }

    fn servers(&mut self) -> Result<()> {
        let system = Arc::clone(&self.system);
        let kernel = self.report.folder.run.versions.get("kernel");
        let kernel = kernel
            .map(|it| format!(" on Linux {}", escape(it)))
            .unwrap_or_default();
        let servers = many(system.nodes.len(), "server");
        self.paragraph(&format!(
            "## Setup\n\n{servers}{kernel}. Start each one in an empty folder of its own."
        ));
        let mut commands = String::new();
        for node in &system.nodes {
            let script = system.portable_script(node)?;
            commands += &script.concat();
            self.paragraph(&format!("**{}**", escape(&node.name)));
            self.block(script);
        }
        if commands.contains("./server") {
            self.paragraph("`./server` stands for the unpacked release.");
        }
        let (ready, setup) = (system.portable_ready(), system.portable_setup());
        commands.extend(ready.iter().chain(&setup).map(String::as_str));
        if commands.contains("./programs/") {
            self.paragraph("Unpack the attachment there first. It has `./programs`.");
        }
        if let Some(ready) = ready {
            self.paragraph("This asks whether the first server is ready:");
            self.block([ready]);
        }
        if !setup.is_empty() {
            self.paragraph("Once they run:");
            self.block(setup);
        }
        Ok(())
    }

    fn proof(&mut self) {
        self.paragraph("## What shows it");
        for paragraph in paragraphs(self.property, Room::FILE, Room::FILE)
            .into_iter()
            .take(1)
        {
            let (mut steps, mut kinds) = (paragraph.steps, BTreeSet::new());
            let logged = steps.extract_if(.., |it| it.starts_with(LOGGED));
            // Lines that differ only in their numbers say the same.
            let logged = logged.filter(|it| kinds.insert(it.replace(char::is_numeric, "")));
            let logged: Vec<String> = logged.map(|it| it[LOGGED.len()..].into()).collect();
            self.list("-", &paragraph.operations);
            self.list("1.", &steps);
            if !logged.is_empty() {
                self.paragraph("From its log:");
                self.block(logged);
            }
        }
        self.observation();
        self.exchanges();
    }

    /// Says how to see a failure that no client sees.
    fn observation(&mut self) {
        let (text, command) = match self.property.name.as_str() {
            INVARIANTS => (
                "To see this state, keep asking each server during the steps:",
                self.system.portable_raft(),
            ),
            REPLICAS => (
                "To compare the servers, stop the clients and ask each server for its position in the log and its \
                 data, or a hash of it. Repeat that until the positions are equal:",
                self.system.portable_state(),
            ),
            _ => return,
        };
        if let Some(command) = command {
            self.paragraph(text);
            self.block([command]);
            self.watched_values();
        }
    }

    fn broken_rules(&self) -> impl Iterator<Item = RaftRule> {
        let anomalies = self.property.report.anomalies.iter();
        anomalies
            .filter(|_| self.property.name == INVARIANTS)
            .filter_map(|it| RaftRule::named(&it.name))
    }

    /// Says where a server's answer has the values of the broken rules.
    fn watched_values(&mut self) {
        let names: BTreeSet<_> = self.broken_rules().flat_map(|it| it.values).collect();
        let Some(raft) = self
            .system
            .definition
            .raft
            .as_ref()
            .filter(|_| !names.is_empty())
        else {
            return;
        };
        let values = names
            .iter()
            .filter_map(|name| Some(format!("  {name} = {}", raft.answers.get(**name)?)));
        let mut lines = vec![format!("for item in {}:", raft.groups)];
        lines.extend(values);
        self.paragraph(
            "Watch these values of each Raft group. `json` and `text` stand for the answer:",
        );
        self.block(lines);
    }

    fn logs(&mut self) {
        let notable = notable_logs(&self.report.folder);
        if !notable.is_empty() {
            self.paragraph("## Logs\n\nThe last warnings and errors, one of each kind:");
        }
        for (node, lines) in notable {
            self.paragraph(&format!("**{}**", escape(&node)));
            self.block(lines);
        }
    }

    /// Counts the runs in the same store that had the same playbook.
    fn recurrence(&mut self) {
        let folder = &self.report.folder;
        let plan = |text: &str| {
            text.lines()
                .filter(|it| !it.starts_with("seed:"))
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };
        // A sweep has a store of its own, two levels below the one that gets the repetitions.
        let own = folder.absolute();
        let stores = own.ancestors().skip(1).step_by(2).take(2);
        let mut runs: Vec<_> = stores.flat_map(store::list).flatten().collect();
        runs.retain(|it| {
            fs::read_to_string(it.file("playbook.yaml"))
                .is_ok_and(|it| plan(&it) == plan(&folder.playbook))
        });
        let results: Vec<Results> = runs
            .iter()
            .filter_map(|it| it.read_json("results.json").ok())
            .collect();
        let failure = Failure::of(self.report.results());
        let failed = results
            .iter()
            .filter(|results| failure.as_ref().is_some_and(|it| it.is_in(results)));
        let text = match results.len() {
            0 | 1 => "These steps were tried once.".to_owned(),
            all => format!(
                "It occurred in {} of {all} runs with these steps.",
                failed.count()
            ),
        };
        self.paragraph(&format!("## How often\n\n{text}"));
    }
}

/// What a property demands, unless it is that of a built-in workload.
fn promise_of(property: &str) -> String {
    match property {
        CRASHES | RECOVERY => {
            "No server crashes, and each one serves again with its data after the faults.".into()
        }
        INVARIANTS => {
            "What the servers report about their own state obeys the rules of their protocol."
                .into()
        }
        REPLICAS => "Servers that have applied the same log have the same data.".into(),
        AVAILABILITY => "The cluster keeps serving clients despite the faults below.".into(),
        other => format!("The check \"{other}\" holds despite the faults below."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_crashes_and_recovery_promise_that_no_server_crashes() {
        let all = [
            CRASHES,
            RECOVERY,
            INVARIANTS,
            REPLICAS,
            AVAILABILITY,
            "mine",
        ];
        let about_crashes = all
            .into_iter()
            .filter(|it| promise_of(it).contains("crashes"));
        assert_eq!(about_crashes.collect::<Vec<_>>(), [CRASHES, RECOVERY]);
        assert!(promise_of("mine").contains("mine"));
    }
}
