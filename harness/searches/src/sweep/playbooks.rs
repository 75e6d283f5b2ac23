//! The runs of a sweep: the one that is recorded, and those with a real fault at one of its calls.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use ordeal_agent::{Call, DiskError};
use ordeal_control::cluster::Kind;
use ordeal_launch::launcher::Place;
use ordeal_nemesis::{Damage, Disk, Fault, Names, PowerCut, Strict, Target};
use ordeal_playbook::{Cue, FaultEntry, Faults, Loaded, Playbook, Time, When};
use ordeal_runner::Plan;
use ordeal_store::verdict::Gap;
use ordeal_system::workload::{self, Load, WritesPerKey};
use ordeal_yaml::units::{Count, Rate, Span};
use serde_json::Value;

use super::points::{Model, Point};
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

/// How long a node stays down after a crash.
const DOWN: Span = Span::millis(100);

fn standard_workloads() -> [Load; 7] {
    use workload::Kind;
    [
        Load::new(Kind::REGISTER).with_mix(&[("read", 1), ("write", 6)]),
        // Systems can show a write before it is durable, and do not promise otherwise.
        Load {
            check: Some("set-acknowledged".into()),
            ..Load::new(Kind::SET)
        },
        // A long transaction is more likely to cross the end of a page, where a kill can tear it.
        Load {
            keys: Some(2),
            transaction_length: 8,
            writes_per_key: Some(WritesPerKey::Exactly(128)),
            ..Load::new(Kind::APPEND)
        },
        Load {
            keys: Some(1),
            ..Load::new(Kind::LOG).with_mix(&[("send", 12), ("poll", 1)])
        },
        Load::new(Kind::QUEUE).with_mix(&[("enqueue", 6), ("dequeue", 4)]),
        Load::new(Kind::BANK),
        Load::new(Kind::UNIQUE_IDS),
    ]
}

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
        .or(promised.nodes.iter().copied().min())
        .unwrap_or(system.nodes.len());
    let reference = promises::reference(&source, with)?;
    let draft = Draft::new(&system.definition.name, reference, nodes, seed);
    let workloads = promises::workloads(&source, &system, &standard_workloads(), &draft)?;
    let mut plan = draft.with_workloads(workloads).plan()?;
    for load in &mut plan.loaded.playbook.workloads {
        load.add_removals(&plan.system);
    }
    Ok(plan)
}

/// A gap for each removal that the system defines, and that no workload uses.
pub(super) fn unused_removals(plan: &Plan) -> Vec<Gap> {
    let loads = &plan.loaded.playbook.workloads;
    let defined = plan.system.definition.operations.keys();
    let unused = defined.filter(|f| loads.iter().all(|it| !it.mix.contains_key(*f)));
    let gaps = unused.filter_map(|f| {
        let kind = loads.iter().find(|it| it.kind.is_removal(f))?.kind.name();
        let cause = format!(
            "`{f}` is not used; name it `{kind}.{f}` in the system file if it suits that workload"
        );
        Some(Gap::left_out(&format!("the operation {f}"), None, cause))
    });
    gaps.collect()
}

fn changed(plan: &Plan, change: impl FnOnce(&mut Playbook)) -> Result<Plan> {
    let mut loaded = plan.loaded.clone();
    change(&mut loaded.playbook);
    let loaded = Loaded {
        parameters: loaded.parameters,
        included: loaded.included,
        ..Loaded::of(loaded.playbook, loaded.source.file)?
    };
    Ok(Plan {
        purpose: Some("sweep".into()),
        ..Plan::of(loaded, plan.seed)?
    })
}

fn is_promised(plan: &Plan, kind: &str) -> bool {
    plan.system.definition.promises.exception(kind).is_none()
}

/// A short outage that begins when the system has recovered.
fn restart(fault: Fault) -> FaultEntry {
    FaultEntry::new(fault, When::after_recovery().lasting(DOWN))
}

/// An outage after which the clients read everything back.
fn with_read_back(fault: Fault, mut when: When, down: Span) -> FaultEntry {
    when.read_back = true;
    FaultEntry::new(fault, when.lasting(down))
}

/// In a cluster, the disks of all nodes but one stand still for a moment, so that an answer which relies on too
/// few disks gets out. Up to three nodes take turns as that one. Only the states of a lab are rebuilt.
fn stalls(base: &Plan, kind: Kind) -> Vec<FaultEntry> {
    let names = || base.system.nodes.iter().map(|it| &it.name);
    if kind != Kind::Lab || names().len() < 3 {
        return Vec::new();
    }
    let stall = Span::millis(700);
    let turns = names().zip([700, 2200, 3700]).map(|(spared, at_ms)| {
        let others = Target::Names(names().filter(|it| *it != spared).cloned().collect());
        let when = When::once(Span::millis(at_ms), stall);
        FaultEntry::new(Fault::stall_fsync(others, stall), when)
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
        let when = When {
            at: vec![Span::millis((step * number).as_millis() as u64)],
            ..When::default()
        };
        FaultEntry::new(Fault::chore(chore.clone()), when)
    });
    let ends = [Fault::kill(Target::All), Fault::stop(Target::All)].map(restart);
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
            (load.clients, load.readers) = (Count::per_node(1), None);
            (load.rate, load.operations) = (Some(Rate(rate as f64)), None);
            if load.kind.is_built_in() && load.kind.total().is_none() {
                load.keys = Some(load.keys.unwrap_or(load.kind.keys()).min(KEYS_MAX));
            }
        }
        (playbook.commands, playbook.client_hosts) = (Vec::new(), Vec::new());
        playbook.faults = Faults(
            chores
                .chain(stalls(base, place.kind()))
                .chain(ends)
                .collect(),
        );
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
    let lookup = [Lookup::Anchored, Lookup::Alike, Lookup::Counted][attempt % 3];
    let event = timeline.event(point.step, point.is_inside_write(timeline), lookup);
    let at_call = When {
        after: Some(event.into()),
        ..When::cued(Cue::Start)
    };
    let mut faults = faults_at(recorded, timeline, point, attempt, at_call);
    faults.push(restart(Fault::kill(Target::All)));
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
        playbook.faults = Faults([kept, last, faults].concat());
    })?;
    Ok((plan, index))
}

/// The entries that cause the state of a point. `at_call` waits for its call.
fn faults_at(
    recorded: &Plan,
    timeline: &Timeline,
    point: &Point,
    attempt: usize,
    mut at_call: When,
) -> Vec<FaultEntry> {
    let step = &timeline.steps[point.step];
    let on = if point.is_on_one_node {
        Target::There
    } else {
        Target::All
    };
    match point.model {
        Model::Kill => vec![with_read_back(Fault::kill(on), at_call, DOWN)],
        Model::Ext4 | Model::Posix => {
            let names = if point.keeps_names {
                Names::Kept
            } else {
                Names::Lost
            };
            let cut = Fault::PowerCut(PowerCut {
                on,
                names: Some(names),
                strict: (point.model == Model::Posix).then_some(Strict::Posix),
                ..PowerCut::default()
            });
            if point.contents.is_none()
                || attempt.is_multiple_of(2)
                || !is_promised(recorded, "disk")
            {
                return vec![with_read_back(cut, at_call, DOWN)];
            }
            // A held call stops only one disk, and all its calls. This lets out each answer that waits for no sync.
            let stall = Fault::stall_fsync(Target::All, Span::seconds(60));
            vec![
                FaultEntry::new(stall, at_call.lasting(Span::seconds(2))),
                with_read_back(cut, When::after_previous(Span::millis(500)), DOWN),
            ]
        }
        Model::Error => {
            // The next sync would repair what one that has failed left out. So with EIO, these syncs fail until
            // the power does. Otherwise the clients wait for the cut.
            let is_sync = step.call == Call::Fsync;
            let fails_once = !is_sync || point.error != Some(DiskError::Eio);
            let error = Fault::Disk(Disk {
                on: Target::There,
                fail: Some(step.call),
                error: point.error,
                nth: fails_once.then_some(NonZero::<u64>::MIN),
                files: Some(step.pattern.clone()),
                ..Disk::default()
            });
            let crash = if is_sync && is_promised(recorded, "power-cut") {
                Fault::power_cut(Target::All)
            } else {
                Fault::kill(Target::All)
            };
            let (delay, down) = if fails_once {
                (Span::millis(500), DOWN)
            } else {
                (Span::millis(300), Span::millis(800))
            };
            // A restart keeps all nodes from other faults until the last one is up.
            let is_in_restart = matches!(timeline.stage(point.step), Stage::End(_));
            let when = if is_in_restart && !attempt.is_multiple_of(2) {
                When::after_recovery()
            } else {
                When::after_previous(delay)
            };
            at_call.read_back = is_sync && fails_once;
            vec![
                FaultEntry::new(error, at_call.lasting(Span::seconds(1))),
                with_read_back(crash, when, down),
            ]
        }
        Model::Damage => {
            let node = Target::node(&timeline.nodes[step.node]);
            let flip = Fault::Damage(Damage::flip_in_largest(node, timeline.files(point.step)));
            vec![with_read_back(flip, When::after_recovery(), DOWN)]
        }
    }
}

/// The same run, in which the failing call of an entry is only a little late.
pub(super) fn without_error(plan: &Plan, entry: usize) -> Result<Plan> {
    let harmless = Fault::Disk(Disk {
        on: Target::There,
        slow: Some(Span::millis(1).into()),
        ..Disk::default()
    });
    changed(plan, |playbook| playbook.faults[entry].fault = harmless)
}
