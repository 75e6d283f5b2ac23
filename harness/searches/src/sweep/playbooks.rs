//! The runs of a sweep: the one that is recorded, and those with a real fault at one of its calls.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use ordeal_control::cluster::Kind;
use ordeal_injector::{Call, DiskError};
use ordeal_playbook::{FaultEntry, Faults, Playbook, Time};
use ordeal_runner::Plan;
use ordeal_yaml::units::Span;
use serde_json::{Value, json};

use super::points::{Model, Point};
use crate::launcher::Place;
use crate::promises::{self, Draft};
use crate::timeline::{Lookup, Stage, Timeline};

/// How long the clients work before the recorded kill.
const DURING: Duration = Duration::from_secs(5);

/// How long a run goes on after the time of its call, and after its last fault.
const TAIL: Duration = Duration::from_millis(200);

/// The operations in a second: of all workloads together, and the least and the most of each. Only writes that
/// cross the end of a page can be torn, so a log has to fill several pages.
const RATE: (usize, usize, usize) = (160, 20, 80);

/// All keys are read twice for each state.
const KEYS_MAX: usize = 4;

/// How often each chore is done.
const CHORE_TURNS: usize = 2;

/// A playbook with the workloads that a system promises. `set` has values for its parameters.
pub fn of_system(
    name: &str,
    set: BTreeMap<String, Value>,
    nodes: Option<usize>,
    seed: u64,
) -> Result<Plan> {
    let source = ordeal_system::find(name, Path::new(".")).map_err(|why| anyhow!(why))?;
    let system = promises::system(&source)?;
    let promised = &system.definition.promises;
    let mut with = promised.with.clone();
    with.extend(promised.sweep.with.clone());
    with.extend(set);
    ordeal_system::check_parameters(&system.definition, &with).map_err(|(_, why)| anyhow!(why))?;
    let nodes = nodes
        .or(promised.sweep.nodes)
        .or(promised.nodes.iter().copied().min());
    let reference = json!({"use": std::path::absolute(&source.file)?, "with": with});
    let keys = json!({"name": system.definition.name, "system": reference, "nodes": nodes.unwrap_or(system.nodes.len())});
    let standard = json!([
        {"kind": "register", "mix": {"read": 1, "write": 6}},
        // Systems can show a write before it is durable, and do not promise otherwise.
        {"kind": "set", "check": "set-acknowledged"},
        // A long transaction is more likely to cross the end of a page, where a kill can tear it.
        {"kind": "append", "keys": 2, "transaction_length": 8, "writes_per_key": 128},
        {"kind": "log", "keys": 1, "mix": {"send": 12, "poll": 1}},
        {"kind": "queue", "mix": {"enqueue": 6, "dequeue": 4}},
        {"kind": "bank"},
        {"kind": "unique-ids"},
    ]);
    let (draft, standard) = (
        Draft { keys, seed },
        standard.as_array().into_iter().flatten(),
    );
    let workloads = promises::workloads(
        &source,
        &system,
        &standard.cloned().collect::<Vec<_>>(),
        &draft,
    )?;
    let mut plan = draft.with("workloads", workloads).plan()?;
    for load in &mut plan.loaded.playbook.workloads {
        load.add_removals(&plan.system);
    }
    Ok(plan)
}

/// A note for each removal that the system defines, and that no workload uses.
pub(super) fn unused_removals(plan: &Plan) -> Vec<String> {
    let loads = &plan.loaded.playbook.workloads;
    let defined = plan.system.definition.operations.keys();
    let unused = defined.filter(|f| loads.iter().all(|it| !it.mix.contains_key(*f)));
    let notes = unused.filter_map(|f| {
        let kind = loads.iter().find(|it| it.kind.is_removal(f))?.kind.name();
        Some(format!(
            "`{f}` is not used; name it `{kind}.{f}` in the system file if it suits that workload"
        ))
    });
    notes.collect()
}

fn changed(plan: &Plan, change: impl FnOnce(&mut Playbook)) -> Result<Plan> {
    let mut loaded = plan.loaded.clone();
    change(&mut loaded.playbook);
    Ok(Plan {
        purpose: Some("sweep".into()),
        ..Plan::of(loaded.written_again()?, plan.seed)?
    })
}

fn is_promised(plan: &Plan, kind: &str) -> bool {
    plan.system.definition.promises.exception(kind).is_none()
}

fn entries(entries: impl IntoIterator<Item = Value>) -> impl Iterator<Item = FaultEntry> {
    let entries = entries.into_iter();
    entries.map(|it| serde_json::from_value(it).expect("a sweep writes valid entries"))
}

/// In a cluster, the disks of all nodes but one stand still for a moment, so that an answer which relies on too
/// few disks gets out. Up to three nodes take turns as that one. Only the states of a lab are rebuilt.
fn stalls(base: &Plan, kind: Kind) -> Vec<Value> {
    let names = || base.system.nodes.iter().map(|it| &it.name);
    if kind != Kind::Lab || names().len() < 3 {
        return Vec::new();
    }
    let turns = names()
        .zip(["700ms", "2200ms", "3700ms"])
        .map(|(spared, at)| {
            let others: Vec<_> = names().filter(|it| *it != spared).collect();
            json!({"disk": {"on": others, "stall-fsync": "700ms"}, "at": at, "for": "700ms"})
        });
    turns.collect()
}

/// The run to record: a playbook's workloads at a low rate, the system's chores, a kill and a clean stop.
pub fn recording(base: Plan, place: &Place) -> Result<Plan> {
    // Only the Compose file tells how many nodes its services have.
    let base = &match place.stack(&base.system)? {
        Some(stack) => base.on(&stack.preview())?,
        None => base,
    };
    let (definition, playbook) = (&base.system.definition, &base.loaded.playbook);
    let name = &definition.name;
    ensure!(
        !definition.data.is_empty(),
        "the system `{name}` has no data folder; add `data:` to its file"
    );
    ensure!(
        !playbook.workloads.is_empty(),
        "a sweep needs `workloads`, whose model judges each state"
    );
    ensure!(
        playbook.founders.is_none_or(|it| it == playbook.nodes),
        "a sweep does not change members; remove `founders`"
    );
    let turns = definition
        .chores
        .keys()
        .cycle()
        .take(CHORE_TURNS * definition.chores.len());
    let step = DURING / (CHORE_TURNS * definition.chores.len() + 1) as u32;
    let chores = (1..).zip(turns).map(|(number, chore)| {
        json!({"chore": chore, "at": format!("{}ms", (step * number).as_millis())})
    });
    let ends =
        ["kill", "stop"].map(|kind| json!({kind: "all", "from": "recovery", "for": "100ms"}));
    // Each operation of a cluster makes calls on all its nodes.
    let rate = (RATE.0 / playbook.workloads.len()).clamp(RATE.1, RATE.2) / playbook.nodes.min(3);
    let plan = changed(base, |playbook| {
        playbook.name = format!("sweep-{:.50}", playbook.name);
        playbook.about = String::new();
        playbook.seed = Some(base.seed);
        playbook.time = Time {
            before: Span::default(),
            during: Span(DURING),
            after: Span(TAIL),
        };
        for load in &mut playbook.workloads {
            if load.mix.is_empty() {
                load.add_removals(&base.system);
            }
            (load.clients, load.readers) = ("1n".parse().expect("a count"), None);
            (load.rate, load.operations) = (format!("{rate}/s").parse().ok(), None);
            if load.kind.is_built_in() && load.kind.total().is_none() {
                load.keys = Some(load.keys.unwrap_or(load.kind.keys()).min(KEYS_MAX));
            }
        }
        (playbook.commands, playbook.client_hosts) = (Vec::new(), Vec::new());
        playbook.faults =
            Faults(entries(chores.chain(stalls(base, place.kind())).chain(ends)).collect());
        // There is no sweep without a kill.
        playbook
            .faults
            .retain(|it| it.fault.kind() == "kill" || is_promised(base, it.fault.kind()));
        playbook.faults_at_once = 3;
        playbook.flight_recorder = false;
        playbook.expect = playbook.expect.without_coverage();
        playbook.expect.available = None;
    })?;
    Ok(Plan {
        records_calls: Some(ordeal_runner::CallsFor::States),
        ..plan
    })
}

/// The recorded run up to a point, a real fault there, and then one more kill. Returns the index of that
/// fault, too. Each `attempt` looks for the call in another way.
pub(super) fn with_fault(
    recorded: &Plan,
    timeline: &Timeline,
    point: &Point,
    attempt: usize,
) -> Result<(Plan, usize)> {
    let step = &timeline.steps[point.step];
    let lookup = [Lookup::Anchored, Lookup::Alike, Lookup::Counted][attempt % 3];
    let after = timeline.event(point.step, point.is_inside_write(timeline), lookup);
    let on = if point.is_on_one_node { "there" } else { "all" };
    let crash = |fault: &str, options: Value| json!({fault: options, "from": "start", "after": after, "for": "100ms", "read_back": true});
    let mut faults = match point.model {
        Model::Kill => vec![crash("kill", json!(on))],
        Model::Ext4 | Model::Posix => {
            let mut options =
                json!({"on": on, "names": if point.keeps_names { "kept" } else { "lost" }});
            if point.model == Model::Posix {
                options["strict"] = "posix".into();
            }
            if point.contents.is_none()
                || attempt.is_multiple_of(2)
                || !is_promised(recorded, "disk")
            {
                vec![crash("power-cut", options)]
            } else {
                // A held call stops only one disk, and all its calls. This lets out each answer that waits for no sync.
                vec![
                    json!({"disk": {"on": "all", "stall-fsync": "1min"}, "from": "start", "after": after, "for": "2s"}),
                    json!({"power-cut": options, "from": "previous", "at": "500ms", "for": "100ms", "read_back": true}),
                ]
            }
        }
        Model::Error => {
            // The next sync would repair what one that has failed left out. So with EIO, these syncs fail until
            // the power does. Otherwise the clients wait for the cut.
            let is_sync = step.call == Call::Fsync;
            let nth = (!is_sync || point.error != Some(DiskError::Eio)).then_some(1);
            let error = json!({"on": "there", "fail": step.call, "error": point.error, "nth": nth, "files": step.pattern});
            let (fault, options) = if is_sync && is_promised(recorded, "power-cut") {
                ("power-cut", json!({"on": "all"}))
            } else {
                ("kill", json!("all"))
            };
            let (at, down) = if nth.is_some() {
                ("500ms", "100ms")
            } else {
                ("300ms", "800ms")
            };
            // A restart keeps all nodes from other faults until the last one is up.
            let is_in_restart = matches!(timeline.stage(point.step), Stage::End(_));
            let crash = if is_in_restart && !attempt.is_multiple_of(2) {
                json!({fault: options, "from": "recovery", "for": down, "read_back": true})
            } else {
                json!({fault: options, "from": "previous", "at": at, "for": down, "read_back": true})
            };
            vec![
                json!({"disk": error, "from": "start", "after": after, "for": "1s", "read_back": is_sync && nth.is_some()}),
                crash,
            ]
        }
        Model::Damage => {
            let options = json!({"on": timeline.nodes[step.node], "files": timeline.files(point.step), "how": "flip", "which": "largest"});
            vec![json!({"damage": options, "from": "recovery", "for": "100ms", "read_back": true})]
        }
    };
    faults.push(json!({"kill": "all", "from": "recovery", "for": "100ms"}));
    let (during, ends) = match timeline.stage(point.step) {
        _ if point.model == Model::Damage => (DURING, 0),
        Stage::FirstStart => (TAIL, 0),
        Stage::Work(_) if lookup == Lookup::Alike => (DURING, 0),
        Stage::Work(time) => ((time + TAIL).min(DURING), 0),
        Stage::End(index) => (DURING, index + 1),
    };
    let during = Duration::from_millis(during.as_millis() as u64);
    let (mut kept, mut last): (Vec<_>, Vec<_>) = recorded
        .loaded
        .playbook
        .faults
        .iter()
        .cloned()
        .partition(|it| it.when.from.is_none());
    kept.retain(|it| it.when.at.iter().all(|at| at.0 < during));
    kept.retain(|it| point.contents.is_some() || it.fault.kind() == "chore");
    last.truncate(ends);
    let index = kept.len() + last.len();
    let plan = changed(recorded, |playbook| {
        playbook.about = format!("Repeats a state of a sweep: {}.", point.describe(timeline));
        playbook.time.during = Span(during);
        playbook.faults = Faults(
            kept.into_iter()
                .chain(last)
                .chain(entries(faults))
                .collect(),
        );
    })?;
    Ok((plan, index))
}

/// The same run, in which the failing call of an entry is only a little late.
pub(super) fn without_error(plan: &Plan, entry: usize) -> Result<Plan> {
    let harmless = serde_json::from_value(json!({"disk": {"on": "there", "slow": "1ms"}}))?;
    changed(plan, |playbook| playbook.faults[entry].fault = harmless)
}
