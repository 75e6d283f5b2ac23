//! An issue for the maintainers of the system, who do not have Ordeal, and a small archive for it.
//!
//! It needs the run's system file, which is compiled but not executed. Its paths become relative ones, and the
//! addresses of the nodes local ones, so that the commands work on one machine.

mod archive;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow};
use ordeal_checker::Verdict;
use ordeal_checker::history::{Op, Process, Type};
use ordeal_system::generator::Invocation;
use ordeal_system::workload::Kind;
use ordeal_system::{Node, System};
use ordeal_yaml::source::Source;
use serde_json::Value;

use crate::report::{Report, Room, clip, escape, many, notable_logs, paragraphs, plain, text};
use crate::store;
use crate::verdict::failure::Failure;
use crate::verdict::{FaultRecord, Property, Results};

const STEPS_MAX: usize = 40;
const REQUESTS_MAX: usize = 12;

/// What a fault means, for those kinds whose name does not say it.
const MEANINGS: [(&str, &str); 8] = [
    (
        "kill",
        "A *kill* is `kill -9` of all processes of the server. Its files stay as they are, and it is started again.",
    ),
    (
        "stop",
        "A *stop* is SIGTERM. The server is then started again.",
    ),
    ("pause", "A *pause* is SIGSTOP, and later SIGCONT."),
    (
        "power-cut",
        "*Without power* means `kill -9`, after which the disk loses what no `fsync` had made durable, as ext4 does \
         when the power fails. That can include new files, renames and removals. The \
         server is then started again. On a virtual machine, `echo b > /proc/sysrq-trigger` has the same effect. So \
         has a data folder on a loop device, if you copy its image after the kill and go on with the copy.",
    ),
    (
        "reboot",
        "*Reset* means that the machine restarts at once, as after `echo b > /proc/sysrq-trigger`. *Rebooted* means \
         SIGTERM for the server, and then `reboot`. The server is then started again.",
    ),
    (
        "partition",
        "A *partition* drops all packets between the named servers, with iptables. Clients still reach every server.",
    ),
    (
        "disk",
        "A *faulty disk* is a FUSE file system over the data folder that delays or fails the named calls. A call \
         that fails has no effect. `fsync` stands for `fdatasync` too, and calls count from the start of the fault.",
    ),
    (
        "clock",
        "The *clock* is changed only for the server's processes.",
    ),
];

struct Issue<'a> {
    report: &'a Report,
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
    let mut issue = Issue {
        report,
        property: property.context("this run is not invalid, so there is nothing to report")?,
        system: Arc::new(system(report).context("cannot read the run's system file")?),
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
fn system(report: &Report) -> Result<System> {
    let (folder, file) = (&report.folder, report.folder.path.join("playbook.yaml"));
    let playbook: Value = Source {
        file,
        text: folder.playbook.clone(),
    }
    .parse()?;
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

    fn list(&mut self, bullet: &str, items: impl IntoIterator<Item = String>) {
        for item in items {
            let _ = writeln!(self.text, "{bullet} {}", escape(&self.public(&item)));
        }
        self.text.push('\n');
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
        let finding = finding.split(": ").next().unwrap_or_default();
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
            None => "No server crashes, and each one serves again with its data after the faults."
                .into(),
        };
        let source = match &definition.promises.documented {
            Some(place) if is_url(place) => format!("It is promised in <{place}>."),
            Some(place) => format!("It is promised in {}.", escape(place)),
            None => "**Before you send this, add where the documentation promises that.**".into(),
        };
        self.paragraph(&format!("# {server}: {}", escape(finding)));
        self.paragraph(&format!("## Expected\n\n{} {source}", escape(&promise)));
        self.paragraph(&format!(
            "## Observed\n\n{}",
            escape(&self.public(&property.reason))
        ));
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
        let setup = system.portable_setup();
        if (commands + &setup.concat()).contains("./programs/") {
            self.paragraph("Unpack the attachment there first. It has `./programs`.");
        }
        if !setup.is_empty() {
            self.paragraph("Once they run:");
            self.block(setup);
        }
        Ok(())
    }

    fn steps(&mut self) {
        let (folder, results) = (&self.report.folder, self.report.results());
        let proven_ns = self.property.violations().first().and_then(|it| it.time_ns);
        let proven_ns = proven_ns.filter(|_| !self.property.is_observed());
        let mut faults: Vec<&FaultRecord> = results.faults.iter().collect();
        // A chore that a fault has interrupted is often the trigger.
        let has_begun =
            |it: &FaultRecord| it.is_effective() || (it.kind == "chore" && it.start_ns > 0);
        faults.retain(|it| has_begun(it) && proven_ns.is_none_or(|end| it.start_ns <= end));
        faults.sort_by_key(|it| it.start_ns);
        let omitted = faults.len().saturating_sub(STEPS_MAX);
        let parts = folder.run.parts.iter();
        let parts = parts.filter(|_| !results.figures.functions.is_empty());
        let workloads = parts.map(|part| {
            let about = Kind::named(&part.kind).map_or("", Kind::about);
            let clients = many(part.clients, "client");
            format!(
                "Keep {clients} working on the workload {}. {about}",
                part.kind
            )
        });
        let turns = faults[omitted..].iter().map(|it| {
            let seconds = |nanos: u64| nanos as f64 / 1e9;
            let when = match (it.start_ns, it.end_ns.unwrap_or(it.start_ns)) {
                (0, _) => "During the very first start".to_owned(),
                (start, end) => format!(
                    "At {:.2} s, for {:.2} s",
                    seconds(start),
                    seconds(end.saturating_sub(start))
                ),
            };
            let what = match it
                .description
                .split('`')
                .nth(1)
                .filter(|_| !it.is_effective())
            {
                Some(chore) => format!("the chore `{chore}` began, and did not succeed"),
                None => it.description.clone(),
            };
            format!("{when}: {}.", clip(&what, 1500).replace('`', "\""))
        });
        let earlier =
            (omitted > 0).then(|| format!("{} are left out here.", many(omitted, "earlier fault")));
        let operations = ordeal_control::names::join(results.figures.functions.keys(), ", ");
        let operations = (!operations.is_empty())
            .then(|| format!("Let them use these operations: {operations}."));
        let steps: Vec<String> = workloads
            .chain(operations)
            .chain(earlier)
            .chain(turns)
            .collect();
        self.paragraph("## Steps");
        self.list("1.", steps);
        let kinds: BTreeSet<&str> = faults.iter().map(|it| &*it.kind).collect();
        for (_, meaning) in MEANINGS.iter().filter(|it| kinds.contains(it.0)) {
            self.paragraph(meaning);
        }
        if faults
            .iter()
            .any(|it| it.description.contains(" began to "))
        {
            self.paragraph(
                "A fault that follows *began to* struck while that call was held, before it had any effect. A \
                 breakpoint on the call, or `strace -e inject=CALL:signal=KILL:when=N`, reaches the same moment. \
                 The number of such a call counts from when the test began to wait for it, which can be the \
                 server's start. The server's log shows best which call it was.",
            );
        }
        for (name, _) in self.system.definition.chores.clone() {
            if faults
                .iter()
                .any(|it| it.description.contains(&format!("`{name}`")))
            {
                self.paragraph(&format!("The chore {} is:", escape(&name)));
                self.block(self.system.portable_chore(&name));
            }
        }
    }

    fn proof(&mut self) {
        self.paragraph("## What shows it");
        for paragraph in paragraphs(self.property, Room::FILE, Room::FILE)
            .into_iter()
            .take(1)
        {
            self.list("-", paragraph.operations);
            self.list("1.", paragraph.steps);
        }
        let violations = self.property.violations();
        let ops = violations.first().map_or(&[][..], |it| &it.ops);
        let invoked = ops
            .iter()
            .enumerate()
            .filter(|(_, it)| it.type_ == Type::Invoke);
        let exchanges = invoked.filter_map(|(at, op)| {
            let end = ops[at + 1..].iter().find(|it| it.process == op.process);
            let answer = end.map_or("no answer".to_owned(), |end| match end.type_ {
                Type::Ok => format!(
                    "succeeded at {:.3} s, with the value {}",
                    end.time as f64 / 1e9,
                    end.value
                ),
                Type::Fail => "failed".to_owned(),
                _ => "no answer".to_owned(),
            });
            let request = self.request(op)?;
            Some(format!(
                "# at {:.3} s\n{request}\n# {}",
                op.time as f64 / 1e9,
                clip(&answer, 300)
            ))
        });
        let mut exchanges: Vec<String> = exchanges.collect();
        exchanges.drain(..exchanges.len().saturating_sub(REQUESTS_MAX));
        if !exchanges.is_empty() {
            self.paragraph("The last of these operations as requests:");
            self.block(exchanges);
        } else if !ops.is_empty() {
            self.paragraph(
                "The client in `programs/` of the archive shows the calls behind each operation.",
            );
        }
    }

    fn request(&self, op: &Op) -> Option<String> {
        let Process::Client(process) = op.process else {
            return None;
        };
        let mut parts = self.report.folder.run.parts.iter();
        let part = parts.find(|it| {
            (it.first..it.first + it.clients).contains(&(process as usize % it.all.max(1)))
        })?;
        let invocation = Invocation {
            f: op.f.clone().into(),
            key: op.key.as_str().map(Into::into),
            value: op.value.clone(),
        };
        let node = self.system.node(op.node.as_deref()?)?;
        self.system
            .portable_request(&part.kind, node, process.into(), &invocation)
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
            0 | 1 => "It was seen once. No other run in the same store had these steps.".to_owned(),
            all => format!(
                "It occurred in {} of {all} runs with these steps.",
                failed.count()
            ),
        };
        self.paragraph(&format!("## How often\n\n{text}"));
    }
}
