//! The fixed playbooks that a hunt can vary in place of its episodes. `scenarios.yml` has their parts.

use anyhow::{Result, anyhow};
use ordeal_playbook::{FaultEntry, Time};
use ordeal_runner::Plan;
use ordeal_store::verdict::Gap;
use ordeal_system::workload::Load;
use ordeal_yaml::source::{Source, from_json};
use serde::Deserialize;
use serde_json::Value;

use super::schedule::AT_ONCE;
use super::subject::{Subject, standard_workloads};
use crate::promises::workloads;

#[derive(Deserialize)]
struct Parts {
    time: Time,
    scenarios: Vec<Scenario>,
}

#[derive(Deserialize)]
struct Scenario {
    name: String,
    on: Size,
    /// These take the place of the usual ones of the same kind.
    #[serde(default)]
    workloads: Vec<Load>,
    faults: Vec<Value>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Size {
    Smallest,
    Largest,
    /// The largest, if it has more than one node.
    Replicas,
}

fn entries(written: Vec<Value>) -> Result<Vec<FaultEntry>, String> {
    from_json(&written.into())
}

/// One plan for each scenario that the system should survive, and what was left out.
pub(super) fn plans(subject: &Subject) -> Result<(Vec<Plan>, Vec<Gap>)> {
    let (file, text) = ("scenarios.yml".into(), include_str!("scenarios.yml").into());
    let parts: Parts = Source { file, text }.parse()?;
    let Subject {
        source,
        system,
        sizes,
        ..
    } = subject;
    let promises = &system.definition.promises;
    let invalid = |key: &str, why: String| source.error(&["promises".into(), key.into()], why);
    // The scenarios are written for three nodes.
    let largest = sizes.iter().find(|it| **it >= 3).or(sizes.last());
    let (smallest, largest) = (sizes[0], *largest.expect("there is a size"));
    let draft = subject.draft.with_nodes(largest).with(|playbook| {
        playbook.time = parts.time;
        playbook.faults_at_once = AT_ONCE;
    });
    let (mut plans, mut dropped) = (Vec::new(), Vec::new());
    if !promises.faults.is_empty() {
        let own = entries(promises.faults.clone()).map_err(|why| invalid("faults", why))?;
        let plan = draft.with_name("hunt-own-faults").with_faults(own).plan();
        plans.push(plan.map_err(|error| invalid("faults", error.message))?);
    }
    for scenario in &parts.scenarios {
        let name = format!("hunt-{}", scenario.name);
        let mut leave_out = |fault: Option<&str>, reason: &str| {
            let one = Gap::left_out(&name, fault, reason.to_owned());
            if !dropped.contains(&one) {
                dropped.push(one);
            }
        };
        let nodes = match scenario.on {
            Size::Smallest => smallest,
            Size::Replicas if largest == 1 => {
                leave_out(None, "the system has only one node");
                continue;
            }
            Size::Largest | Size::Replicas => largest,
        };
        let mut draft = draft.with_name(&name).with_nodes(nodes);
        if !scenario.workloads.is_empty() {
            let candidates = [scenario.workloads.clone(), standard_workloads()].concat();
            draft = draft.with_workloads(workloads(source, system, &candidates, &draft)?);
        }
        let (mut written, mut faults) = (scenario.faults.clone(), Vec::new());
        if !system.definition.has_leader() {
            written.iter_mut().for_each(without_leader);
        }
        for entry in entries(written).map_err(|why| anyhow!("invalid scenario {name}: {why}"))? {
            let kind = entry.fault.kind();
            // A system may lack what a fault needs, such as a way to change its members.
            let unsupported = draft.with_faults(vec![entry.clone()]).probe()?.err();
            match promises.exception(kind).or(unsupported.map(|it| it.0)) {
                Some(reason) => leave_out(Some(kind), &reason),
                None => faults.push(entry),
            }
        }
        if !faults.is_empty() || scenario.faults.is_empty() {
            plans.push(draft.with_faults(faults).plan()?);
        } else {
            leave_out(None, "none of its faults is left");
        }
    }
    Ok((plans, dropped))
}

fn without_leader(fault: &mut Value) {
    match fault {
        Value::Object(keys) => keys.values_mut().for_each(without_leader),
        _ if *fault == "leader" => *fault = "one".into(),
        _ => {}
    }
}
