//! The runs of a scene: its rehearsal, and those with strikes.

use anyhow::{Result, bail};
use ordeal_system::Promises;
use serde_json::{Value, json};

use super::strikes::{Blow, Strike};
use crate::experiments::promises::Draft;
use crate::playbook::scenes::Way;
use crate::runner::Plan;

/// The faults that go with the strikes of a system.
#[derive(Default)]
pub(super) struct Playbooks {
    /// One for each variant of the settings.
    pub(super) drafts: Vec<Draft>,
    promises: Promises,
    /// These make a voter again of a node that an interrupted change has left out.
    repairs: Vec<Value>,
    can_transfer: bool,
    can_kill: bool,
}

fn next(mut fault: Value) -> Value {
    fault["from"] = "recovery".into();
    fault
}

impl Playbooks {
    pub(super) fn new(drafts: Vec<Draft>, promises: &Promises) -> Playbooks {
        let mut all = Playbooks {
            drafts,
            promises: promises.clone(),
            ..Playbooks::default()
        };
        let works = |entry: &Value| all.plan(0, 0, vec![entry.clone()]).is_ok();
        let [add, promote, transfer] =
            ["add", "promote", "transfer"].map(|it| next(json!({"membership": it})));
        (all.repairs, all.can_transfer, all.can_kill) = (
            [add, promote].into_iter().filter(works).collect(),
            works(&transfer) && all.nodes() > 1,
            works(&next(json!({"kill": "all"}))),
        );
        all
    }

    pub(super) fn nodes(&self) -> u64 {
        self.drafts[0].keys["nodes"].as_u64().unwrap_or_default()
    }

    /// The first workload makes the writes that a scene needs. The others take turns beside it.
    fn plan(&self, variant: usize, number: usize, faults: Vec<Value>) -> Result<Plan> {
        let mut draft = self.drafts[variant].with("name", "hunt-scene");
        draft.seed = draft.seed.wrapping_add(number as u64);
        let all = draft.keys["workloads"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        let mut loads = vec![all[0].clone()];
        loads.extend(all[1..].iter().rev().cycle().nth(number).cloned());
        if loads[0]["kind"] == "register" {
            (loads[0]["clients"], loads[0]["readers"], loads[0]["mix"]) =
                ("3n".into(), "1n".into(), json!({"read": 1, "write": 9}));
        }
        for (load, rate) in loads.iter_mut().zip(["120/s", "60/s"]) {
            load["rate"] = rate.into();
        }
        let plan = draft
            .with("workloads", loads)
            .with("faults", faults)
            .plan()
            .map_err(|it| anyhow::anyhow!(it.message))?;
        if let Some(why) = plan
            .loaded
            .playbook
            .faults
            .iter()
            .find_map(|it| self.promises.exception(it.fault.kind()))
        {
            bail!(why);
        }
        Ok(plan)
    }

    pub(super) fn rehearsal(&self, variant: usize, way: &Way) -> Result<Plan> {
        let plan = self.plan(variant, 0, way.entries.iter().map(|it| json!(it)).collect())?;
        Ok(Plan {
            records_calls: !plan.system.definition.data.is_empty(),
            ..plan
        })
    }

    /// True if the system must survive such a strike.
    pub(super) fn allows(&self, way: &Way, strike: &Strike) -> bool {
        let Some(entry) = strike.entry(way.cue) else {
            return false;
        };
        let is_excepted = entry
            .as_object()
            .into_iter()
            .flatten()
            .any(|(key, _)| self.promises.exception(key).is_some());
        !is_excepted
            && match strike.blow {
                Blow::Error => !self.promises.restart_after_disk_error,
                Blow::LostLink => self.nodes() > 1,
                _ => true,
            }
    }

    /// The scene once for each strike. Afterwards its victim restarts and leads, so that damage comes to light, and is
    /// not replaced by the next snapshot. Also returns the entry of each strike.
    pub(super) fn with_strikes(
        &self,
        variant: usize,
        number: usize,
        way: &Way,
        strikes: &[Strike],
    ) -> Result<(Plan, Vec<usize>)> {
        let (mut faults, mut entries) = (Vec::new(), Vec::new());
        for strike in strikes {
            let (at, victim) = (faults.len() + way.anchor + 1, &strike.step.part);
            faults.extend(way.entries.iter().map(|it| json!(it)));
            faults.insert(at, json!(strike.entry(way.cue)));
            entries.push(at);
            let is_removal = |it: &Value| {
                ["remove", "replace", "demote"]
                    .iter()
                    .any(|word| it["membership"]["do"] == *word)
            };
            if faults.iter().any(is_removal) {
                faults.extend(self.repairs.clone());
            }
            faults.extend(
                (self.can_kill && !strike.blow.restarts())
                    .then(|| next(json!({"kill": victim, "for": "50ms"}))),
            );
            faults.extend(
                self.can_transfer
                    .then(|| next(json!({"membership": {"do": "transfer", "on": victim}}))),
            );
        }
        faults.extend(
            self.can_kill
                .then(|| next(json!({"kill": "all", "for": "50ms"}))),
        );
        Ok((self.plan(variant, number, faults)?, entries))
    }
}
