//! The fixed playbooks that a hunt can vary in place of its episodes. `scenarios.yml` has their parts.

use anyhow::Result;
use ordeal_playbook::FaultEntry;
use ordeal_runner::Plan;
use ordeal_yaml::source::Source;
use serde::Deserialize;
use serde_json::Value;

use super::schedule::AT_ONCE;
use super::subject::{Dropped, Subject, standard_workloads};
use crate::promises::workloads;

#[derive(Deserialize)]
struct Parts {
    time: Value,
    scenarios: Vec<Scenario>,
}

#[derive(Deserialize)]
struct Scenario {
    name: String,
    on: Size,
    /// These take the place of the usual ones of the same kind.
    #[serde(default)]
    workloads: Vec<Value>,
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

fn kind_of(fault: &Value) -> &'static str {
    let entry = serde_json::from_value::<FaultEntry>(fault.clone());
    entry.map_or("", |entry| entry.fault.kind())
}

/// One plan for each scenario that the system should survive, and what was left out.
pub(super) fn plans(subject: &Subject) -> Result<(Vec<Plan>, Vec<Dropped>)> {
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
    let draft = subject
        .draft
        .with("nodes", largest)
        .with("time", parts.time)
        .with("faults_at_once", AT_ONCE);
    let (mut plans, mut dropped) = (Vec::new(), Vec::new());
    if !promises.faults.is_empty() {
        let draft = draft.with("name", "hunt-own-faults");
        let plan = draft.with("faults", promises.faults.clone()).plan();
        plans.push(plan.map_err(|error| invalid("faults", error.message))?);
    }
    for scenario in &parts.scenarios {
        let name = format!("hunt-{}", scenario.name);
        let mut leave_out = |fault: Option<&str>, reason: &str| {
            let (scenario, fault, reason) =
                (name.clone(), fault.map(str::to_owned), reason.to_owned());
            let one = Dropped {
                scenario,
                fault,
                reason,
            };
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
        let mut draft = draft.with("name", name.as_str()).with("nodes", nodes);
        if !scenario.workloads.is_empty() {
            let candidates = [scenario.workloads.clone(), standard_workloads()].concat();
            draft = draft.with("workloads", workloads(source, system, &candidates, &draft)?);
        }
        let mut faults = scenario.faults.clone();
        if system.definition.leader.is_none() {
            faults.iter_mut().for_each(without_leader);
        }
        // A system may lack what a fault needs, such as a way to change its members.
        faults.retain(|fault| {
            let reason = promises.exception(kind_of(fault)).or_else(|| {
                let planned = draft.with("faults", vec![fault.clone()]).plan();
                planned.err().map(|error| error.message)
            });
            reason
                .inspect(|it| leave_out(Some(kind_of(fault)), it))
                .is_none()
        });
        if !faults.is_empty() || scenario.faults.is_empty() {
            plans.push(draft.with("faults", faults).plan()?);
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
