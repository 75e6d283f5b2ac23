//! An issue for the maintainers of the system, who do not have Ordeal, and a small archive for it.
//!
//! It needs the run's system file, which is compiled but not executed. Its paths become relative ones, and the
//! addresses of the nodes local ones, so that the commands work on one machine.

mod archive;
mod requests;
mod steps;
mod stored;

pub use stored::stored_system;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use ordeal_store::record::Setup;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{
    AVAILABILITY, CRASHES, INVARIANTS, Property, RECOVERY, REPLICAS, RaftRule,
};
use ordeal_system::workload::Kind;
use ordeal_system::{Services, System};

use self::archive::Archive;
use crate::report::{Report, Room, escape, many, notable_logs, paragraphs, plain};

struct Issue<'a> {
    report: &'a Report,
    setup: Setup,
    system: Arc<System>,
    failure: Failure,
    property: &'a Property,
    text: String,
}

/// True for a URL that Markdown can take as it is.
fn is_url(text: &str) -> bool {
    text.starts_with("https://")
        && !text.contains(|it: char| it.is_whitespace() || "<>".contains(it))
}

/// Replaces a folder where a path begins with it.
fn without_folder(text: &str, folder: &str, short: &str) -> String {
    let is_of_name = |it: char| it.is_alphanumeric() || "._-".contains(it);
    let (mut result, mut done) = (String::new(), 0);
    for (at, _) in text.match_indices(folder) {
        if !text[..at].ends_with(is_of_name) && !text[at + folder.len()..].starts_with(is_of_name) {
            result.extend([&text[done..at], short]);
            done = at + folder.len();
        }
    }
    result + &text[done..]
}

/// Returns the issue in Markdown, and writes its archive into the run's folder. By default, it is about the run's
/// first failure.
pub fn issue(report: &Report, failure: Option<Failure>) -> Result<(String, Archive)> {
    let failure = failure.or_else(|| Failure::of(report.results()));
    let found = failure.and_then(|it| Some((it.evidence(report.results())?, it)));
    let (property, failure) =
        found.context("this run is not invalid, so there is nothing to report")?;
    let (setup, system) = stored::read(report).context("cannot read the run's system file")?;
    let mut issue = Issue {
        report,
        setup,
        failure,
        property: &property,
        system: Arc::new(system),
        text: String::new(),
    };
    issue.summary();
    issue.servers()?;
    issue.steps();
    issue.proof();
    issue.logs();
    let how_often = crate::findings::how_often(&issue.report.folder.absolute(), &issue.failure);
    issue.paragraph(&format!("## How often\n\n{how_often}"));
    let archive = issue.archive()?;
    Ok((issue.public(&issue.text), archive))
}

impl Issue<'_> {
    /// A text without secrets, and without the paths of this machine.
    fn public(&self, text: &str) -> String {
        let (run, home) = (self.report.folder.absolute(), std::env::home_dir());
        let compose = self
            .setup
            .compose
            .as_ref()
            .and_then(|it| it.files.first()?.parent());
        let system = self.report.folder.run.system["file"]
            .as_str()
            .and_then(|it| Path::new(it).parent());
        let own = [
            (Some(&*run), "…"),
            (run.parent(), "…"),
            (compose, "."),
            (system, "…"),
            (home.as_deref(), "…"),
        ];
        own.into_iter()
            .fold(self.system.portable(text), |text, (path, short)| match path
                .filter(|it| it.parent().is_some())
            {
                Some(path) => without_folder(&text, &path.to_string_lossy(), short),
                None => text,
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
        let finding = property.finding();
        let title = self
            .failure
            .as_logged(&property.log().join("\n"))
            .unwrap_or_default();
        let finding = match property.name.as_str() {
            REPLICAS => "replicas have different data",
            _ if self.failure.is_specific() => &title,
            CRASHES => "a server crashes",
            _ => &finding,
        };
        let promise = match promise_of_workload(property) {
            Some(promise) if self.failure.anomaly() == Some("resurrected") => {
                format!("{promise} What was removed must not return after the faults below.")
            }
            Some(promise) => {
                format!("{promise} What was acknowledged must outlast the faults below.")
            }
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
        if let Some(about) = Some(&self.setup.about).filter(|it| !it.is_empty()) {
            self.paragraph(&format!("About the test: {}", escape(&self.public(about))));
        }
    }

    fn servers(&mut self) -> Result<()> {
        let system = Arc::clone(&self.system);
        let kernel = self.report.folder.run.versions.get("kernel");
        let kernel = kernel
            .map(|it| format!(" on Linux {}", escape(it)))
            .unwrap_or_default();
        let (ready, setup) = (system.portable_ready(), system.portable_setup());
        let nodes = (system.nodes.iter()).filter(|_| system.services == Services::None);
        let scripts: Vec<_> = nodes
            .map(|node| anyhow::Ok((&node.name, system.portable_script(node)?)))
            .collect::<Result<_>>()?;
        let starts = scripts.iter().flat_map(|it| &it.1);
        let commands: String = starts.chain(&ready).chain(&setup).cloned().collect();
        let needs_attachment = commands.contains("./programs/");
        if system.services == Services::None {
            let servers = many(system.nodes.len(), "server");
            self.paragraph(&format!(
                "## Setup\n\n{servers}{kernel}. Start each one in an empty folder of its own."
            ));
            if needs_attachment {
                self.paragraph("Unpack the attachment there first. It has `./programs`.");
            }
            for (node, script) in scripts {
                self.paragraph(&format!("**{}**", escape(node)));
                self.block(script);
            }
        } else {
            self.services(&kernel);
            if needs_attachment {
                self.paragraph("The attachment has `./programs`.");
            }
        }
        for (folder, release) in system
            .portable_sources()
            .iter()
            .filter(|it| commands.contains(&it.0))
        {
            self.paragraph(&format!(
                "`{folder}` stands for the unpacked release of {}.",
                escape(release)
            ));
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

    fn services(&mut self, kernel: &str) {
        let containers = many(self.system.nodes.len(), "container");
        let file = match self.setup.compose {
            Some(_) => "`compose.yaml` of the attachment",
            None => "a Compose file. **Before you send this, attach it**",
        };
        self.paragraph(&format!(
            "## Setup\n\n{containers}{kernel}, from {file}. Start them with empty volumes:"
        ));
        self.block(["docker compose up --detach".to_owned()]);
        self.paragraph(
            "The requests below name services, so send them from a container on their network. `docker compose` has \
             `kill`, `stop`, `start`, `pause` and `unpause` for a service.",
        );
    }

    fn proof(&mut self) {
        self.paragraph("## What shows it");
        for paragraph in paragraphs(self.property, Room::FILE, Room::FILE)
            .into_iter()
            .take(1)
        {
            let (evidence, mut kinds) = (&self.property.evidence, BTreeSet::new());
            let logged = evidence.iter().flat_map(|it| it.log.clone());
            // Lines that differ only in their numbers say the same.
            let logged: Vec<String> = logged
                .filter(|it| kinds.insert(it.replace(char::is_numeric, "")))
                .collect();
            let steps = if logged.is_empty() {
                paragraph.steps
            } else {
                evidence
                    .iter()
                    .flat_map(|it| it.sentences.clone())
                    .collect()
            };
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
}

/// What the clients of a workload do, without what it demands by default.
fn activity(kind: Kind) -> &'static str {
    kind.about()
        .split_inclusive(". ")
        .next()
        .unwrap_or_default()
        .trim_end()
}

/// What the property of a built-in workload demands, at the level and with the model that were checked.
fn promise_of_workload(property: &Property) -> Option<String> {
    let kind = Kind::named(property.workload.as_ref()?)?;
    let check = &property.report.model;
    Some(match &property.level {
        Some(level) => format!("{} They must satisfy the level {level}.", activity(kind)),
        None if check == kind.model() => kind.about().to_owned(),
        None => format!(
            "{} The history must pass the check \"{check}\".",
            activity(kind)
        ),
    })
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
    fn a_workload_promises_only_what_was_checked() {
        // As an earlier release has stored it, with the workload and the level only in its name.
        let of_stored = |name, model| {
            let report = ordeal_checker::Report::new(model, ordeal_checker::Verdict::Invalid);
            let stored = serde_json::json!(Property::from_report(name, report));
            promise_of_workload(&serde_json::from_value(stored).unwrap())
        };
        let promise = |name, model| of_stored(name, model).unwrap();
        assert!(
            promise("append: serializable", "list-append")
                .ends_with("them. They must satisfy the level serializable.")
        );
        assert!(promise("register", "register").contains("linearizable"));
        assert!(!promise("register: mine.py", "mine.py").contains("linearizable"));
        assert_eq!(of_stored("settlement", "mine.py"), None);
    }

    #[test]
    fn a_folder_is_replaced_only_at_the_start_of_a_path() {
        assert_eq!(
            without_folder("/app /app/x /apple my/app", "/app", "."),
            ". ./x /apple my/app"
        );
    }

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
