//! Validates the rules of a playbook that its types cannot express.

use ordeal_checker::Model;
use ordeal_checker::transactions::NamedLevel;
use ordeal_nemesis::{Fault, Target};
use ordeal_system::System;
use ordeal_system::workload::Load;
use ordeal_yaml::cursor::Cursor;
use ordeal_yaml::source::{Source, YamlError, nearest};

use super::{Cast, Cue, FaultEntry, Playbook, Until};

const NODES_MAX: usize = ordeal_control::cluster::lab::NODES_MAX as usize;

/// Limit for one workload.
const KEYS_MAX: usize = 1_000_000;

const WORKLOADS_MAX: usize = NODES_MAX;

const COMMANDS_MAX: usize = 100;

const CLIENTS_MAX: usize = 10_000;

/// Limit for clients times keys: each client keeps state for each of its keys.
const KEYS_TOTAL_MAX: usize = 4_000_000;

pub const FAULTS_MAX: usize = 10_000;

pub const NAME_RULE: &str =
    "expected a name of 1 to 64 letters, digits, `-`, `_` and `.` that does not start with `.`";

/// True if a name is safe in folder names and shell commands.
pub fn is_valid_name(name: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    (1..=64).contains(&name.len()) && name.chars().all(plain) && !name.starts_with('.')
}

pub(super) fn check(playbook: &Playbook, source: &Source) -> Result<(), YamlError> {
    let (root, nodes) = (Cursor::root(source), playbook.nodes);
    if !is_valid_name(&playbook.name) {
        return Err(root.join("name").error(NAME_RULE));
    }
    check_count(nodes, NODES_MAX, "nodes", &root.join("nodes"))?;
    if let Some(founders) = playbook.founders {
        let unit = "founders, the number of nodes";
        check_count(founders, nodes, unit, &root.join("founders"))?;
    }
    check_workloads(playbook, &root.join("workloads"))?;
    check_commands(playbook, &root)?;
    let at_once = playbook.faults_at_once;
    check_count(at_once, FAULTS_MAX, "faults", &root.join("faults_at_once"))?;
    check_schedules(playbook, &root.join("faults"))?;
    check_expect(playbook, &root.join("expect"))
}

fn check_count(count: usize, max: usize, unit: &str, at: &Cursor) -> Result<(), YamlError> {
    if (1..=max).contains(&count) {
        return Ok(());
    }
    Err(at.error(format!("expected 1 to {max} {unit}")))
}

/// Also rejects workloads that would exhaust this machine's memory.
fn check_workloads(playbook: &Playbook, at: &Cursor) -> Result<(), YamlError> {
    if !playbook.workloads.is_empty() {
        check_count(playbook.workloads.len(), WORKLOADS_MAX, "workloads", at)?;
    } else if playbook.commands.is_empty() {
        let message =
            "expected `workloads` with an entry such as `{kind: register}`, or `commands`";
        return Err(at.error(message));
    }
    let (mut clients, mut keys) = (0, 0);
    for (index, load) in playbook.workloads.iter().enumerate() {
        check_load(load, &at.join(index))?;
        let here = load.clients.on(playbook.nodes);
        let readers = load.readers.map_or(0, |it| it.on(playbook.nodes));
        if readers > here {
            let message = format!("{readers} readers, but only {here} clients, which include them");
            return Err(at.join(index).join("readers").error(message));
        }
        clients += here;
        keys += here * load.keys.unwrap_or(load.kind.keys());
        let at = at.join(index).join("clients");
        if clients > CLIENTS_MAX {
            return Err(at.error(format!("{clients} clients; the maximum is {CLIENTS_MAX}")));
        }
        if keys > KEYS_TOTAL_MAX {
            let message = format!("clients times keys is {keys}; the maximum is {KEYS_TOTAL_MAX}");
            return Err(at.error(message));
        }
    }
    Ok(())
}

fn check_commands(playbook: &Playbook, root: &Cursor) -> Result<(), YamlError> {
    let (commands, expect, at) = (&playbook.commands, &playbook.expect, root.join("commands"));
    check_count(commands.len().max(1), COMMANDS_MAX, "commands", &at)?;
    for (index, command) in commands.iter().enumerate() {
        let (at, name) = (at.join(index), &command.name);
        if !is_valid_name(name) {
            return Err(at.join("name").error(NAME_RULE));
        }
        if commands[..index].iter().any(|other| other.name == *name) {
            return Err(at.join("name").error("another command has this name"));
        }
        command.check(&at)?;
    }
    if !playbook.workloads.is_empty() {
        return Ok(());
    }
    let goal = |key: &str| root.join("expect").join(key);
    let of_clients = [
        (root.join("client_hosts"), !playbook.client_hosts.is_empty()),
        (goal("recovery"), expect.recovery.is_some()),
        (goal("outage"), expect.outage.is_some()),
        (goal("available"), expect.available.is_some()),
        (goal("client_restarts"), expect.client_restarts.is_some()),
    ];
    match of_clients.iter().find(|(_, is_set)| *is_set) {
        Some((at, _)) => Err(at.error("this key is about clients; add `workloads`, or remove it")),
        None => Ok(()),
    }
}

fn check_load(load: &Load, at: &Cursor) -> Result<(), YamlError> {
    let kind = load.kind.name();
    let known: Vec<&str> = load.kind.operations().collect();
    if let Some(f) = load.mix.keys().find(|f| !known.contains(&f.as_str())) {
        let all = list(&known);
        let message =
            format!("the workload `{kind}` has no operation `{f}`, expected one of {all}");
        let mut error = at.join("mix").join(f.as_str()).error(message);
        error.hint = nearest(f, known.into_iter()).map(|n| format!("did you mean `{n}`?"));
        return Err(error);
    }
    if !load.mix.is_empty() && load.mix.values().all(|weight| *weight == 0) {
        return Err(at.join("mix").error("at least one weight must be above 0"));
    }
    check_model(load, at)?;
    if load.readers.is_some() && load.kind.reading().is_none() {
        let message = format!("the workload `{kind}` has no read-only operation");
        return Err(at.join("readers").error(message));
    }
    if let Err((key, why)) = load.check_settings() {
        return Err(at.join(key).error(why));
    }
    if let Some(keys) = load.keys {
        check_count(keys, KEYS_MAX, "keys", &at.join("keys"))?;
    }
    let at = at.join("transaction_length");
    check_count(load.transaction_length, 64, "micro-operations", &at)
}

/// Checks that the built-in model fits the workload, if it has one.
fn check_model(load: &Load, at: &Cursor) -> Result<(), YamlError> {
    let is_of_program = load.check.is_none() && load.program.is_some();
    let named = at.join(if is_of_program { "use" } else { "check" });
    let model = named.check(load.built_in_model().map(str::parse::<Model>).transpose())?;
    if let Some(model) = &model {
        named.check(model.accepts_initial(&load.initial()))?;
        if let Some(f) = load
            .kind
            .needs(load)
            .find(|f| !model.understands(load.kind.in_model(f)))
        {
            let kind = load.kind.name();
            return Err(named.error(format!(
                "the model `{model}` does not know the operation `{f}` of the workload `{kind}`"
            )));
        }
    }
    if let Some(level) = &load.level {
        let level: NamedLevel = at.join("level").check(level.parse())?;
        if !model.is_some_and(|it| it.takes_level(level)) {
            let model = load.model();
            let message = format!(
                "`level` is for transactions; the model `{model}` of this workload has no levels such as `{level}`"
            );
            return Err(at.join("level").error(message));
        }
    }
    Ok(())
}

/// Also rejects schedules that would take too long to plan.
fn check_schedules(playbook: &Playbook, at: &Cursor) -> Result<(), YamlError> {
    let during = playbook.time.during;
    let mut faults = 0.0;
    for (index, entry) in playbook.faults.iter().enumerate() {
        let when = &entry.when;
        let at = at.join(index);
        if matches!(entry.fault, Fault::Silence(_)) && !playbook.client_hosts.is_empty() {
            return Err(at.error("clients on `client_hosts` cannot be silenced; use `client: cut`"));
        } else if playbook.nemesis.is_some() && when.from.is_none() {
            super::nemesis_program::check_entry(entry, &at)?;
        } else if when.within.is_some() && (when.from.is_none() || when.after.is_none()) {
            return Err(at.join("within").error("`within` needs `from` and `after`"));
        } else if when.hurry && !matches!(when.until, Some(Until::Writes(_))) {
            return Err(at.join("hurry").error("`hurry` needs `until: {writes: N}`"));
        } else if when.from.is_some() || when.read_back || when.recast {
            check_single_turn(playbook, index, &at)?;
        } else if let Some(every) = when.every {
            if every.mean.0.as_millis() < 10 {
                let message = "expected an interval of at least 10ms";
                return Err(at.join("every").error(message));
            }
            let times = f64::from(when.times.unwrap_or(u32::MAX));
            faults += during.0.div_duration_f64(every.mean.0).min(times);
        } else if when.at.is_empty() {
            return Err(at.error("expected `every:` or `at:`, the schedule of the fault"));
        }
        faults += when.at.len() as f64;
        if faults > FAULTS_MAX as f64 {
            let why = format!("up to {faults:.0} faults in {during}; the maximum is {FAULTS_MAX}");
            return Err(at.error(why));
        }
    }
    Ok(())
}

/// Checks an entry with `from`.
fn check_single_turn(playbook: &Playbook, index: usize, at: &Cursor) -> Result<(), YamlError> {
    let FaultEntry {
        fault,
        when,
        is_of_group,
    } = &playbook.faults[index];
    let Some(cue) = when.from else {
        let key = if when.read_back {
            "read_back"
        } else {
            "recast"
        };
        return Err(at.join(key).error(format!("`{key}` needs `from`")));
    };
    let previous = index.checked_sub(1).map(|it| &playbook.faults[it].when);
    let (is_start, is_call) = (
        cue == Cue::Start,
        matches!(when.after, Some(Until::Call(_))),
    );
    let single = "an entry with `from` has a single turn";
    let mistakes = [
        ("every", when.every.is_some(), single),
        (
            "times",
            when.times.is_some() && cue != Cue::Recovery,
            single,
        ),
        (
            "times",
            when.times.is_some_and(|it| !(1..=100).contains(&it)),
            "expected 1 to 100 times",
        ),
        (
            "recast",
            when.recast && cue != Cue::Recovery,
            "`recast` needs `from: recovery`",
        ),
        (
            "from",
            cue.is_aside() && !when.at.is_empty(),
            "this moment takes no `at`",
        ),
        (
            "from",
            cue.is_aside() && previous.is_none_or(|it| it.from.is_none()),
            "this entry must follow one with `from`",
        ),
        (
            "from",
            is_start && Cast::is_needed_by(&playbook.faults[index]),
            "no node has a part before the start",
        ),
        ("chance", when.chance.is_some(), single),
        (
            "until",
            when.until.is_some() && is_start,
            "there is no condition to wait for before the start",
        ),
        ("at", when.at.len() > 1, single),
        ("from", *is_of_group, "a group of faults has no single turn"),
        (
            "from",
            matches!(fault, Fault::Manual(_)),
            "a manual step has no `from`",
        ),
        (
            "from",
            is_start && !is_call,
            "`from: start` needs a call in `after`, such as `{rename: \"*.tmp\"}`",
        ),
        (
            "at",
            is_start && !when.at.is_empty(),
            "`from: start` waits for its call at once",
        ),
        (
            "watch",
            is_start && when.watch.as_ref().is_some_and(Target::needs_leader),
            "there is no leader before the start",
        ),
        (
            "from",
            cue == Cue::Previous && previous.is_none_or(|it| it.from.is_none()),
            "`from: previous` must follow an entry with `from`",
        ),
        (
            "after",
            when.after.as_ref().is_some_and(|it| !it.is_event()),
            "an entry with `from` can only wait for an event on a node",
        ),
        (
            "read_back",
            when.read_back && !playbook.client_hosts.is_empty(),
            "`read_back` does not work with `client_hosts`",
        ),
    ];
    match mistakes.into_iter().find(|(_, is_made, _)| *is_made) {
        Some((key, _, why)) => Err(at.join(key).error(why)),
        None => Ok(()),
    }
}

/// The operations of all workloads.
fn operations(playbook: &Playbook) -> Vec<&'static str> {
    let loads = playbook.workloads.iter();
    loads.flat_map(|load| load.kind.needs(load)).collect()
}

fn check_expect(playbook: &Playbook, at: &Cursor) -> Result<(), YamlError> {
    if let Some(promise) = &playbook.expect.available
        && promise.during.is_some()
        && !promise.despite.is_empty()
    {
        let message = "`while: majority` holds during all faults; remove `despite`";
        return Err(at.join("available").join("despite").error(message));
    }
    let mut tolerated = playbook.expect.available.iter().flat_map(|it| &it.despite);
    if let Some(kind) = tolerated.find(|kind| !Fault::KINDS.contains(&kind.as_str())) {
        let known = list(Fault::KINDS);
        let message = format!("unknown fault `{kind}`, expected one of {known}");
        return Err(at.join("available").join("despite").error(message));
    }
    let known = operations(playbook);
    let ok = &playbook.expect.ok;
    for (part, minimums) in [
        ("before", &ok.before),
        ("during", &ok.during),
        ("after", &ok.after),
    ] {
        if let Some(f) = minimums.keys().find(|f| !known.contains(&f.as_str())) {
            let known = list(&known);
            let message = format!("no workload has an operation `{f}`, expected one of {known}");
            return Err(at.join("ok").join(part).join(f.as_str()).error(message));
        }
    }
    Ok(())
}

/// Finds the mistakes in a playbook's faults that are mistakes on every system. [`check_faults`] finds them, too.
pub fn check_entries(playbook: &Playbook, source: &Source) -> Result<(), YamlError> {
    let at = Cursor::root(source).join("faults");
    let mut entries = playbook.faults.iter().enumerate();
    entries.try_for_each(|(index, entry)| check_entry(entry, &at.join(index)))
}

fn check_entry(FaultEntry { fault, when, .. }: &FaultEntry, at: &Cursor) -> Result<(), YamlError> {
    at.join(fault.kind()).check(fault.check_options())?;
    for (key, condition) in when.conditions() {
        if let Until::Call(call) = condition {
            at.join(key).check(call.events())?;
        }
    }
    if fault.targets_there() && !when.after.as_ref().is_some_and(Until::is_event) {
        let message = "`there` needs an event on a node, such as `after: {log: elected}`";
        return Err(at.join(fault.kind()).error(message));
    }
    let has_event = when.conditions().any(|(_, condition)| condition.is_event());
    at.join("watch").check(match &when.watch {
        Some(_) if !has_event => Err("`watch` needs an event in `after` or `until`".into()),
        Some(watched) if *watched.nodes() == Target::There => {
            Err("`there` is only known after the event".into())
        }
        _ => Ok(()),
    })
}

fn check_fault(
    entry: &FaultEntry,
    operations: &[&str],
    system: &System,
    at: &Cursor,
) -> Result<(), YamlError> {
    let FaultEntry { fault, when, .. } = entry;
    if let Some(why) = fault.obstacle(system) {
        return Err(at.join(fault.kind()).error(why));
    }
    for (key, condition) in when.conditions() {
        at.join(key).check(condition.check(system, operations))?;
    }
    if let Some(why) = when.watch.as_ref().and_then(|it| it.obstacle(system)) {
        return Err(at.join("watch").error(why));
    }
    check_entry(entry, at)?;
    if when.watch.as_ref().is_some_and(Target::needs_leader) {
        at.join("watch").check(Until::Leader.check(system, &[]))?;
    }
    Ok(())
}

/// Checks that a system supports all faults of the playbook, and that these include the expected
/// ones.
pub fn check_faults(
    playbook: &Playbook,
    system: &System,
    source: &Source,
) -> Result<(), YamlError> {
    let (root, operations) = (Cursor::root(source), operations(playbook));
    for (index, entry) in playbook.faults.iter().enumerate() {
        let at = root.join("faults").join(index);
        check_fault(entry, &operations, system, &at)?;
        let checked = entry.when.group.iter().try_for_each(|it| it.check(system));
        at.join("group").check(checked)?;
    }
    if playbook.nemesis.is_some() && playbook.faults.iter().all(|it| it.when.from.is_some()) {
        let message = "list one fault of each kind that the program asks for under `faults`, such as `- kill: one`";
        return Err(root.join("nemesis").error(message));
    }
    let kinds = playbook.faults.iter().map(|entry| entry.fault.kind());
    let kinds: Vec<&str> = kinds.collect();
    let mut expected = playbook.expect.faults.keys();
    if let Some(kind) = expected.find(|kind| !kinds.contains(&kind.as_str())) {
        let kinds = list(&kinds);
        let message = format!("this playbook has no fault `{kind}`; its faults: {kinds}");
        let at = root.join("expect").join("faults").join(kind.as_str());
        return Err(at.error(message));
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
