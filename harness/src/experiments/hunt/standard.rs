//! The playbooks of a hunt that has only a system file. `standard.yml` has their parts.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Result, anyhow};
use ordeal_control::yaml::source::Source;
use serde::Deserialize;
use serde_json::{Value, json};

use super::schedule::AT_ONCE;
use super::summary::Dropped;
use crate::experiments::promises::{self, Draft, workloads};
use crate::playbook::{FaultEntry, system_parameters};
use crate::runner::Plan;

const PARTS: &str = include_str!("standard.yml");

#[derive(Deserialize)]
struct Parts {
    workloads: Vec<Value>,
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

/// One plan for each scenario that the system should survive, and what was left out.
pub(crate) struct Search {
    pub(crate) plans: Vec<Plan>,
    pub(crate) dropped: Vec<Dropped>,
}

/// `set` has values for the system's parameters.
pub(crate) fn search(name: &str, set: &BTreeMap<String, String>, seed: u64) -> Result<Search> {
    let source = ordeal_system::find(name, Path::new(".")).map_err(|why| anyhow!(why))?;
    plans_of(&source, set, seed)
}

/// Finds the mistakes in the faults and checks that a system file promises. Those that it only
/// inherits matter to nobody until a hunt.
pub(crate) fn lint(source: &Source, set: &BTreeMap<String, String>) -> Result<()> {
    let keys: Value = source.parse().unwrap_or_default();
    if !keys["promises"]["faults"].is_null() || !keys["promises"]["checks"].is_null() {
        plans_of(source, set, 1)?;
    }
    Ok(())
}

fn kind_of(fault: &Value) -> &'static str {
    let entry = serde_json::from_value::<FaultEntry>(fault.clone());
    entry.map_or("", |entry| entry.fault.kind())
}

fn plans_of(source: &Source, set: &BTreeMap<String, String>, seed: u64) -> Result<Search> {
    let (file, text) = ("standard.yml".into(), PARTS.to_owned());
    let parts: Parts = Source { file, text }.parse()?;
    let system = promises::system(source)?;
    let mut with = system.definition.promises.with.clone();
    with.extend(system_parameters(set));
    ordeal_system::check_parameters(&system.definition, &with).map_err(|(_, why)| anyhow!(why))?;
    let promises = &system.definition.promises;
    let invalid = |key: &str, why: String| source.error(&["promises".into(), key.into()], why);

    let all_faults = parts.scenarios.iter().flat_map(|it| &it.faults);
    let mut kinds: Vec<&str> = all_faults.map(kind_of).collect();
    kinds.sort_unstable();
    kinds.dedup();
    if let Some(kind) = promises
        .except
        .iter()
        .find(|it| !kinds.contains(&it.as_str()))
    {
        let why = format!(
            "a hunt has no fault `{kind}`; expected one of {}",
            kinds.join(", ")
        );
        return Err(invalid("except", why).into());
    }

    let is_known = |kind: &&String| {
        promises.workloads.contains(kind) || parts.workloads.iter().any(|it| it["kind"] == **kind)
    };
    if let Some(kind) = promises.checks.keys().find(|kind| !is_known(kind)) {
        let why = format!("the hunt has no workload `{kind}`; name it in `workloads`");
        return Err(invalid("checks", why).into());
    }

    let smallest = promises.nodes.iter().copied().min().unwrap_or(1);
    let largest = promises.nodes.iter().copied().max().unwrap_or(3);
    let reference = json!({"use": std::path::absolute(&source.file)?, "with": with});
    let keys = json!({"name": "hunt", "system": reference, "nodes": largest, "time": parts.time,
        "faults_at_once": AT_ONCE});
    let draft = Draft { keys, seed };
    let draft = draft.with(
        "workloads",
        workloads(source, &system, &parts.workloads, &draft)?,
    );

    let (mut plans, mut dropped) = (Vec::new(), Vec::new());
    for (index, fault) in promises.faults.iter().enumerate() {
        let at = ["promises".into(), "faults".into(), index.into()];
        let plan = draft.with("faults", vec![fault.clone()]).plan();
        plan.map_err(|error| source.error(&at, error.message))?;
    }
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
            let candidates = [&scenario.workloads[..], &parts.workloads].concat();
            draft = draft.with(
                "workloads",
                workloads(source, &system, &candidates, &draft)?,
            );
        }
        let mut faults = scenario.faults.clone();
        if system.definition.leader.is_none() {
            faults.iter_mut().for_each(without_leader);
        }
        // A system may lack what a fault needs, such as a way to change its members.
        faults.retain(|fault| {
            let reason = if promises.except.iter().any(|it| it == kind_of(fault)) {
                Some("it is in `promises.except`".to_owned())
            } else {
                let planned = draft.with("faults", vec![fault.clone()]).plan();
                planned.err().map(|error| error.message)
            };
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
    Ok(Search { plans, dropped })
}

fn without_leader(fault: &mut Value) {
    match fault {
        Value::Object(keys) => keys.values_mut().for_each(without_leader),
        _ if *fault == "leader" => *fault = "one".into(),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn standard(system: &str) -> Vec<Plan> {
        let found = search(system, &BTreeMap::new(), 1);
        found
            .unwrap_or_else(|error| panic!("{system}: {error:#}"))
            .plans
    }

    #[test]
    fn what_does_not_apply_to_a_system_is_listed_with_the_reason() {
        let dropped = |system| search(system, &BTreeMap::new(), 1).unwrap().dropped;
        let is_cut =
            |it: &Dropped| it.fault.as_deref() == Some("power-cut") && it.reason.contains("except");
        assert!(dropped("patroni").iter().any(is_cut));
        assert!(
            dropped("postgresql")
                .iter()
                .any(|it| it.scenario == "hunt-partitions")
        );
    }

    #[test]
    fn every_shipped_system_can_be_hunted() {
        for (name, _) in &ordeal_system::shipped::systems(|_| true) {
            // That one only has the operations of the example programs.
            assert!(
                name == "example-objects" || !standard(name).is_empty(),
                "{name}"
            );
        }
    }

    #[test]
    fn a_mistake_in_the_promises_is_shown_at_its_line() {
        let with = |promises: &str| {
            let text = format!("extends: etcd\npromises:\n{promises}");
            let folder = tempfile::tempdir().unwrap();
            let file = folder.path().join("mine.yaml");
            std::fs::write(&file, &text).unwrap();
            lint(&Source { file, text }, &BTreeMap::new()).map_err(|error| error.to_string())
        };
        let unused = "  checks: {watch: watch-latest}\n  workloads: [register]";
        assert_eq!(with(unused), Ok(()));
        for (promises, line) in [
            ("  checks: {watch: watch-lastest}", 3),
            ("  checks: {wach: watch-latest}", 3),
            (
                "  faults:\n  - {kill: one, at: 1s}\n  - {kill: n9, at: 9s}",
                5,
            ),
        ] {
            let error = with(promises).unwrap_err();
            assert!(error.contains(&format!("mine.yaml:{line}:")), "{error}");
        }
    }

    #[test]
    fn a_hunt_asks_for_no_more_than_the_system_promises() {
        let has = |plans: &[Plan], kind: &str| {
            let mut entries = plans.iter().flat_map(|it| it.loaded.playbook.faults.iter());
            entries.any(|entry| entry.fault.kind() == kind)
        };
        assert!(has(&standard("etcd"), "power-cut") && has(&standard("etcd"), "partition"));
        assert!(!has(&standard("patroni"), "power-cut"));
        assert!(has(&standard("etcd"), "membership") && !has(&standard("pysyncobj"), "membership"));
        assert!(has(&standard("nats"), "damage") && !has(&standard("etcd"), "damage"));
        for plan in standard("zookeeper") {
            let loads = serde_json::to_string(&plan.loaded.playbook.workloads).unwrap();
            assert!(loads.contains("watch-latest"), "{loads}");
        }
        for plan in standard("postgresql") {
            let playbook = plan.loaded.playbook;
            assert_eq!(playbook.nodes, 1);
            let mut levels = playbook.workloads.iter().map(|it| it.level.as_deref());
            assert!(levels.any(|level| level == Some("serializable")));
        }
    }
}
