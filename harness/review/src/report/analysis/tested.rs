//! What a run tested, and the command that repeats it: the facts that a bug report needs.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_control::names::join;
use ordeal_store::record::{Inputs, Setup};
use ordeal_store::verdict::FaultRecord;
use ordeal_store::{MASK, is_masked};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use crate::report::folder::Folder;
use crate::report::text::{clip, many, shell_word, text};

const LINE_BYTES_MAX: usize = 1_000;
const FAULT_ENTRIES_MAX: usize = 12;

/// What a run tested.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct Tested {
    /// The name of the system.
    system: String,
    /// The version that its servers reported, with the names of the nodes if they differ. Null if it
    /// is not known.
    version: Option<String>,
    /// The number of nodes. Null if it was not recorded.
    nodes: Option<usize>,
    /// The parameters of the system, including the defaults.
    parameters: BTreeMap<String, Value>,
    /// The name of the playbook.
    playbook: String,
    /// The parameters of the playbook.
    playbook_parameters: BTreeMap<String, String>,
    /// Each workload with its settings.
    workloads: Vec<String>,
    /// Each entry of the playbook's faults with its options, its schedule and its trigger, and how often
    /// it was installed.
    faults: Vec<String>,
    /// The command that repeats the run.
    pub command: String,
}

/// One of the facts, in words.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Fact {
    pub name: &'static str,
    pub lines: Vec<String>,
}

impl Tested {
    pub(crate) fn new(folder: &Folder) -> Self {
        let run = &folder.run;
        let parameters = run.system["parameters"].as_object().cloned();
        let mut playbook_parameters = run.parameters.clone();
        playbook_parameters.retain(|name, _| !name.starts_with("system."));
        Self {
            system: text(&run.system["name"]),
            version: folder.setup.as_ref().and_then(Setup::server_version),
            nodes: folder.setup.as_ref().map(|setup| setup.nodes),
            parameters: parameters.into_iter().flatten().collect(),
            playbook: run.name.clone(),
            playbook_parameters,
            workloads: match &folder.setup {
                Some(setup) => setup.workloads.iter().map(workload).collect(),
                None => run.workload.clone(),
            },
            faults: faults(folder),
            command: command(folder),
        }
    }

    /// Everything but the command.
    pub(crate) fn facts(&self, folder: &Folder) -> Vec<Fact> {
        let run = &folder.run;
        let on = self.nodes.map(|it| format!(" on {}", many(it, "node")));
        let (name, on) = (&self.system, on.unwrap_or_default());
        let system = match &self.version {
            Some(version) => format!("{name} {version}{on}"),
            None => format!("{name}{on}, {}", without_version(folder)),
        };
        let parameters = fields(self.parameters.iter());
        let own = self.playbook_parameters.iter();
        let mut playbook = vec![self.playbook.clone()];
        playbook.extend(own.map(|(name, value)| format!("{name}={value}")));
        playbook.push(format!("seed {}", run.seed));
        let by = run.versions.get("ordeal");
        let commit = run.versions.get("ordeal-commit");
        let commit = commit.map(|it| format!(" ({it})")).unwrap_or_default();
        playbook.extend(by.map(|version| format!("run by Ordeal {version}{commit}")));
        let facts = [
            ("System", vec![system]),
            ("Parameters", vec![parameters.join(", ")]),
            (
                "Compose",
                folder.compose().map(Inputs::describe).unwrap_or_default(),
            ),
            (
                "Services",
                folder
                    .setup
                    .iter()
                    .flat_map(|it| it.compose_remarks.clone())
                    .collect(),
            ),
            ("Playbook", vec![playbook.join(", ")]),
            ("Workloads", self.workloads.clone()),
            (
                "Commands",
                folder
                    .setup
                    .iter()
                    .flat_map(|it| it.commands.clone())
                    .collect(),
            ),
            ("Fault plan", self.faults.clone()),
        ];
        let fact = |(name, lines): (&'static str, Vec<String>)| {
            let lines = lines.iter().filter(|line| !line.is_empty());
            let lines: Vec<String> = lines.map(|line| clip(line, LINE_BYTES_MAX)).collect();
            (!lines.is_empty()).then_some(Fact { name, lines })
        };
        facts.into_iter().filter_map(fact).collect()
    }
}

/// Why the version is unknown. The installed packages are a hint, but the server can be another one.
fn without_version(folder: &Folder) -> String {
    let why = match folder.setup.as_ref().map(|setup| &setup.servers) {
        None => "it was not recorded",
        Some(None) => "the system file has no `version:`",
        Some(Some(servers)) => servers.error.as_deref().unwrap_or("no server was asked"),
    };
    let packages = folder.run.versions.iter();
    let packages: Vec<String> = packages
        .filter(|(name, _)| !["ordeal", "ordeal-commit", "kernel"].contains(&name.as_str()))
        .map(|(name, version)| format!("{name} {version}"))
        .collect();
    if packages.is_empty() {
        return format!("version unknown ({why})");
    }
    format!(
        "from {}; its servers have not reported a version ({why})",
        packages.join(", ")
    )
}

/// `register, clients: 2n, rate: 200/s`.
fn workload(load: &Value) -> String {
    let settings = load.as_object().into_iter().flatten();
    let mut words = vec![text(&load["kind"])];
    let has_transactions = matches!(&*words[0], "append" | "rw-transactions" | "predicates");
    let is_shown =
        |name: &str| name != "kind" && (name != "transaction_length" || has_transactions);
    words.extend(fields(settings.filter(|(name, _)| is_shown(name))));
    words.join(", ")
}

fn faults(folder: &Folder) -> Vec<String> {
    let records = &folder.results.faults;
    let installed = || records.iter().filter(|fault| fault.is_effective());
    let entries = folder.setup.as_ref().map_or(&[][..], |setup| &setup.faults);
    let shown = entries.len().min(FAULT_ENTRIES_MAX);
    let program = folder.setup.as_ref().and_then(|it| it.nemesis.as_ref());
    let mut lines = Vec::from_iter(program.map(|file| format!("chosen by the program {file}")));
    for (position, entry) in entries[..shown].iter().enumerate() {
        let keys = entry.as_object().into_iter().flatten();
        let (fault, schedule): (Vec<_>, Vec<_>) =
            keys.partition(|(key, _)| FaultRecord::is_kind(key));
        let fault = fault
            .iter()
            .map(|(kind, it)| format!("{kind}: {}", flow(it)));
        let words: Vec<String> = fault.chain(fields(schedule.into_iter())).collect();
        let times = installed().filter(|it| it.entry == Some(position)).count();
        let mut turns = records.iter().filter(|it| it.entry == Some(position));
        let is_uncertain = turns.any(FaultRecord::may_have_acted);
        lines.push(match times {
            // A run that is live or was killed has no records.
            0 if records.is_empty() => words.join(", "),
            0 if is_uncertain => format!("{} (outcome unknown)", words.join(", ")),
            0 => format!("{} (never installed)", words.join(", ")),
            _ => format!("{} (installed {})", words.join(", "), many(times, "time")),
        });
    }
    // The later entries, the commands of operators, and all faults of a run without a recorded plan.
    let others = || installed().filter(|fault| fault.entry.is_none_or(|entry| entry >= shown));
    let kinds: BTreeSet<&String> = others().map(|fault| &fault.kind).collect();
    let counts: Vec<String> = kinds
        .into_iter()
        .map(|kind| {
            let times = others().filter(|fault| fault.kind == *kind).count();
            format!("{kind} ({})", many(times, "time"))
        })
        .collect();
    let counts = join(&counts, ", ");
    match (lines.is_empty(), counts.is_empty()) {
        (true, true) if folder.setup.is_some() => lines.push("none".to_owned()),
        (_, true) => {}
        (true, false) => lines.push(format!("installed: {counts}")),
        (false, false) => lines.push(format!("also installed: {counts}")),
    }
    lines
}

/// `name: value` for each field that has a value.
fn fields<'a>(fields: impl Iterator<Item = (&'a String, &'a Value)>) -> Vec<String> {
    let is_set = |value: &Value| match value {
        Value::Null => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        Value::Bool(_) | Value::Number(_) => true,
    };
    let set = fields.filter(|(_, value)| is_set(value));
    set.map(|(name, value)| format!("{name}: {}", flow(value)))
        .collect()
}

/// A value on one line, as a playbook has it.
fn flow(value: &Value) -> String {
    match value {
        Value::Object(map) => format!("{{{}}}", fields(map.iter()).join(", ")),
        Value::Array(items) => {
            let items: Vec<String> = items.iter().map(flow).collect();
            format!("[{}]", items.join(", "))
        }
        Value::String(text) if !text.contains(|c| ",:{}[]*#\"'\n".contains(c)) => text.clone(),
        other => other.to_string(),
    }
}

/// The command works in any folder. Unlike `ordeal replay`, it keeps the triggers of the faults.
fn command(folder: &Folder) -> String {
    // Only `replay` finds the sources, which the copy lacks.
    let mut words = if folder.setup.as_ref().is_some_and(|it| it.is_built) {
        let run = folder.absolute().to_string_lossy().into_owned();
        vec!["ordeal".to_owned(), "replay".to_owned(), run]
    } else {
        run_again(folder)
    };
    if let Some(inputs) = folder.compose() {
        add_services(folder, inputs, &mut words);
    } else if let Some(selector) = folder.selector() {
        words.extend(["--on".to_owned(), selector.to_owned()]);
    }
    let words: Vec<String> = words.iter().map(|word| shell_word(word)).collect();
    words.join(" ")
}

/// The words of `ordeal run` with the same playbook, parameters and seed.
fn run_again(folder: &Folder) -> Vec<String> {
    let run = &folder.run;
    let mut words = vec!["ordeal".to_owned(), "run".to_owned()];
    let lacks_system = folder
        .setup
        .as_ref()
        .is_some_and(|it| it.is_system_masked(&folder.path));
    if folder.playbook.is_empty() || folder.playbook.contains(MASK) || lacks_system {
        // The copy of the playbook lacks its secrets.
        words.push(run.playbook.clone());
        for (name, value) in &run.parameters {
            let setting = if value.contains(MASK) {
                let variable = name.trim_start_matches("system.").replace('-', "_");
                format!("{name}:env={}", variable.to_uppercase())
            } else {
                format!("{name}={value}")
            };
            words.extend(["--set".to_owned(), setting]);
        }
    } else {
        let copy = folder.absolute().join("playbook.yaml");
        words.push(copy.to_string_lossy().into_owned());
    }
    words.extend(["--seed".to_owned(), run.seed.to_string()]);
    words
}

/// Makes a command use the run's copy of the Compose file. If that lacks secrets, it uses the originals.
fn add_services(folder: &Folder, inputs: &Inputs, words: &mut Vec<String>) {
    let copy = folder.absolute().join(Setup::COMPOSE_FILE);
    if !is_masked(&copy) {
        return words.extend(["--on".to_owned(), copy.display().to_string()]);
    }
    words.extend(["--on".to_owned(), inputs.selector()]);
    let variables = inputs.plain_variables();
    let start = (!variables.is_empty())
        .then(|| "env".to_owned())
        .into_iter();
    words.splice(
        ..0,
        start.chain(variables.iter().map(|(name, it)| format!("{name}={it}"))),
    );
}
