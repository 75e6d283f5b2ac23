//! Validates the rules of a playbook that its types cannot express.

use ordeal_checker::Model;
use ordeal_checker::transactions::Level;
use ordeal_control::yaml::source::{Source, Step, YamlError, nearest};
use ordeal_nemesis::Fault;
use ordeal_system::System;
use ordeal_system::workload::Load;

use super::{FaultEntry, Playbook, Until};

const NODES_MAX: usize = ordeal_control::cluster::lab::NODES_MAX as usize;

/// Limit for one workload.
const KEYS_MAX: usize = 1_000_000;

const WORKLOADS_MAX: usize = ordeal_control::cluster::lab::NODES_MAX as usize;

const CLIENTS_MAX: usize = 10_000;

/// Limit for clients times keys: each client keeps state for each of its keys.
const KEYS_TOTAL_MAX: usize = 4_000_000;

pub const FAULTS_MAX: usize = 10_000;

pub(crate) const NAME_RULE: &str =
    "expected a name of 1 to 64 letters, digits, `-`, `_` and `.` that does not start with `.`";

/// True if a name is safe in folder names and shell commands.
pub(crate) fn is_valid_name(name: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    (1..=64).contains(&name.len()) && name.chars().all(plain) && !name.starts_with('.')
}

pub(super) fn check(playbook: &Playbook, source: &Source) -> Result<(), YamlError> {
    if !is_valid_name(&playbook.name) {
        return Err(source.error(&["name".into()], NAME_RULE));
    }
    if !(1..=NODES_MAX).contains(&playbook.nodes) {
        return Err(source.error(
            &["nodes".into()],
            format!("expected 1 to {NODES_MAX} nodes"),
        ));
    }
    if playbook
        .founders
        .is_some_and(|founders| !(1..=playbook.nodes).contains(&founders))
    {
        let message = format!(
            "expected 1 to {} founders, the number of nodes",
            playbook.nodes
        );
        return Err(source.error(&["founders".into()], message));
    }
    if playbook.workloads.is_empty() {
        return Err(source.error(&["workloads".into()], "expected at least one workload"));
    }
    for (at, load) in playbook.workloads.iter().enumerate() {
        check_load(load, source, &["workloads".into(), at.into()])?;
    }
    check_size(playbook, source)?;
    for (at, entry) in playbook.faults.iter().enumerate() {
        check_entry(entry, source, &["faults".into(), at.into()])?;
    }
    check_expect(playbook, source)
}

/// Rejects playbooks that would exhaust this machine's memory or take too long to plan.
fn check_size(playbook: &Playbook, source: &Source) -> Result<(), YamlError> {
    let loads = &playbook.workloads;
    if loads.len() > WORKLOADS_MAX {
        let message = format!("{} workloads; the maximum is {WORKLOADS_MAX}", loads.len());
        return Err(source.error(&["workloads".into()], message));
    }
    let (mut clients, mut keys) = (0, 0);
    for (at, load) in loads.iter().enumerate() {
        let here = load.clients.on(playbook.nodes);
        clients += here;
        keys += here * load.keys.unwrap_or(load.kind.keys());
        let path = ["workloads".into(), at.into(), "clients".into()];
        if clients > CLIENTS_MAX {
            let message = format!("{clients} clients; the maximum is {CLIENTS_MAX}");
            return Err(source.error(&path, message));
        }
        if keys > KEYS_TOTAL_MAX {
            let message = format!("clients times keys is {keys}; the maximum is {KEYS_TOTAL_MAX}");
            return Err(source.error(&path, message));
        }
    }
    if !(1..=FAULTS_MAX).contains(&playbook.faults_at_once) {
        let message = format!("expected 1 to {FAULTS_MAX}");
        return Err(source.error(&["faults_at_once".into()], message));
    }
    let during = playbook.time.during.0.as_secs_f64();
    let mut faults = 0.0;
    for (at, entry) in playbook.faults.iter().enumerate() {
        let every = entry
            .when
            .every
            .map_or(f64::INFINITY, |every| every.mean.0.as_secs_f64().max(0.01));
        let most = (during / every).min(f64::from(entry.when.times.unwrap_or(u32::MAX)));
        faults += most + entry.when.at.len() as f64;
        if faults > FAULTS_MAX as f64 {
            let message = format!(
                "up to {faults:.0} faults in {}; the maximum is {FAULTS_MAX}",
                playbook.time.during
            );
            return Err(source.error(&["faults".into(), at.into()], message));
        }
    }
    Ok(())
}

fn check_load(load: &Load, source: &Source, path: &[Step]) -> Result<(), YamlError> {
    let at = |key: &str| [path, &[key.into()]].concat();
    let kind = load.kind.name();
    let known: Vec<&str> = load.kind.functions().iter().map(|(f, _)| *f).collect();
    if let Some(f) = load.mix.keys().find(|f| !known.contains(&f.as_str())) {
        let all = list(&known);
        let message =
            format!("the workload `{kind}` has no operation `{f}`, expected one of {all}");
        let mut error = source.error(&[&at("mix")[..], &[f.as_str().into()]].concat(), message);
        error.hint = nearest(f, known.into_iter()).map(|n| format!("did you mean `{n}`?"));
        return Err(error);
    }
    if !load.mix.is_empty() && load.mix.values().all(|weight| *weight == 0) {
        return Err(source.error(&at("mix"), "at least one weight must be above 0"));
    }
    let model: Model = load
        .model()
        .parse()
        .map_err(|why: String| source.error(&at("check"), why))?;
    if let Some(f) = load.kind.needs(load).find(|f| !model.understands(f)) {
        let message = format!(
            "the model `{model}` does not know the operation `{f}` of the workload `{kind}`"
        );
        return Err(source.error(&at("check"), message));
    }
    if let Some(level) = &load.level {
        let parsed = level.parse::<Level>();
        parsed.map_err(|why| source.error(&at("level"), why))?;
        if !model.has_levels() {
            let message = format!(
                "`level` is for transactions; the model `{model}` of this workload has no levels"
            );
            return Err(source.error(&at("level"), message));
        }
    }
    if load.readers.is_some() && load.kind.reading().is_none() {
        let message = format!("the workload `{kind}` has no read-only operation");
        return Err(source.error(&at("readers"), message));
    }
    if load
        .keys
        .is_some_and(|keys| !(1..=KEYS_MAX).contains(&keys))
    {
        return Err(source.error(&at("keys"), format!("expected 1 to {KEYS_MAX} keys")));
    }
    if !(1..=64).contains(&load.transaction_length) {
        return Err(source.error(&at("transaction_length"), "expected 1 to 64"));
    }
    Ok(())
}

fn check_entry(entry: &FaultEntry, source: &Source, path: &[Step]) -> Result<(), YamlError> {
    let when = &entry.when;
    if when.every.is_none() && when.at.is_empty() {
        return Err(source.error(
            path,
            "expected `every:` or `at:`, the schedule of the fault",
        ));
    }
    if when
        .every
        .is_some_and(|every| every.mean.0.as_millis() < 10)
    {
        return Err(source.error(
            &[path, &["every".into()]].concat(),
            "expected an interval of at least 10ms",
        ));
    }
    Ok(())
}

fn check_expect(playbook: &Playbook, source: &Source) -> Result<(), YamlError> {
    let mut tolerated = playbook.expect.available.iter().flat_map(|it| &it.despite);
    if let Some(kind) = tolerated.find(|kind| !Fault::KINDS.contains(&kind.as_str())) {
        let message = format!(
            "unknown fault `{kind}`, expected one of {}",
            list(Fault::KINDS)
        );
        let path = ["expect", "available", "despite"].map(Step::from);
        return Err(source.error(&path, message));
    }
    let loads = playbook.workloads.iter();
    let known: Vec<&str> = loads.flat_map(|load| load.kind.needs(load)).collect();
    let ok = &playbook.expect.ok;
    for (part, minimums) in [
        ("before", &ok.before),
        ("during", &ok.during),
        ("after", &ok.after),
    ] {
        if let Some(f) = minimums.keys().find(|f| !known.contains(&f.as_str())) {
            let known = list(&known);
            let message = format!("no workload has an operation `{f}`, expected one of {known}");
            return Err(source.error(&["expect", "ok", part, f].map(Step::from), message));
        }
    }
    Ok(())
}

/// Checks the conditions of a fault. The error names the key.
fn check_conditions(
    entry: &FaultEntry,
    playbook: &Playbook,
    system: &System,
) -> Result<(), (&'static str, String)> {
    let loads = playbook.workloads.iter();
    let operations: Vec<&str> = loads.flat_map(|load| load.kind.needs(load)).collect();
    let when = &entry.when;
    for (key, condition) in when.conditions() {
        condition
            .check(system, &operations)
            .map_err(|why| (key, why))?;
    }
    if entry.fault.targets_there() && !when.after.as_ref().is_some_and(Until::is_event) {
        let message = "`there` needs an event on a node, such as `after: {log: elected}`";
        return Err((entry.fault.kind(), message.into()));
    }
    let Some(watched) = &when.watch else {
        return Ok(());
    };
    if !when.conditions().any(|(_, condition)| condition.is_event()) {
        return Err((
            "watch",
            "`watch` needs an event in `after` or `until`".into(),
        ));
    }
    if *watched == ordeal_nemesis::Target::There {
        return Err(("watch", "`there` is only known after the event".into()));
    }
    if watched.needs_leader() {
        Until::Leader
            .check(system, &[])
            .map_err(|why| ("watch", why))?;
    }
    Ok(())
}

/// Checks that a system supports all faults of the playbook, and that these include the expected
/// ones.
pub(crate) fn check_faults(
    playbook: &Playbook,
    system: &System,
    source: &Source,
) -> Result<(), YamlError> {
    for (at, entry) in playbook.faults.iter().enumerate() {
        if let Some(why) = entry.fault.obstacle(system) {
            let path = ["faults".into(), at.into(), entry.fault.kind().into()];
            return Err(source.error(&path, why));
        }
        let checked = check_conditions(entry, playbook, system);
        checked
            .map_err(|(key, why)| source.error(&["faults".into(), at.into(), key.into()], why))?;
    }
    let kinds = playbook.faults.iter().map(|entry| entry.fault.kind());
    let kinds: Vec<&str> = kinds.collect();
    let mut expected = playbook.expect.faults.keys();
    if let Some(kind) = expected.find(|kind| !kinds.contains(&kind.as_str())) {
        let kinds = list(&kinds);
        let message = format!("this playbook has no fault `{kind}`; its faults: {kinds}");
        return Err(source.error(&["expect", "faults", kind].map(Step::from), message));
    }
    Ok(())
}

fn list(names: &[&str]) -> String {
    let mut names: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    names.sort();
    names.dedup();
    match names.len() {
        0 => "none".into(),
        _ => names.join(", "),
    }
}
