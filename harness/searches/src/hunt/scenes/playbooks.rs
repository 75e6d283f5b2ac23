//! The runs of a scene: its rehearsal, and those with strikes.

use anyhow::{Result, bail};
use ordeal_playbook::scenes::Way;
use ordeal_playbook::{Cue, FaultEntry};
use ordeal_runner::{CallsFor, Plan};
use ordeal_system::Promises;
use serde_json::{Value, json};

use super::strikes::{Blow, Strike, lag, slowness};
use crate::promises::Draft;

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
    /// For each entry of [`slowness`], true if the system supports it.
    can_slow: [bool; 2],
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
        let add = if works(&add) {
            add
        } else {
            next(json!({"membership": {"do": "add", "join": "vote-at-once"}}))
        };
        (all.repairs, all.can_transfer, all.can_kill, all.can_slow) = (
            [add, promote].into_iter().filter(works).collect(),
            works(&transfer) && all.nodes() > 1,
            works(&next(json!({"kill": "all"}))),
            slowness(Cue::Recovery, 1, all.nodes())
                .map(|it| works(&it) && (all.nodes() > 1 || it["delay"].is_null())),
        );
        all
    }

    pub(super) fn nodes(&self) -> u64 {
        self.drafts[0].keys["nodes"].as_u64().unwrap_or_default()
    }

    /// The first workload makes the writes that a scene needs. Watchers always take part, because they stay with a node
    /// through its scene. The other workloads take turns.
    fn workloads(draft: &Draft, number: usize) -> Vec<Value> {
        let all = draft.keys["workloads"].as_array().into_iter().flatten();
        let mut all = all.cloned();
        let mut loads = Vec::from_iter(all.next());
        let (watches, others): (Vec<Value>, Vec<Value>) = all.partition(|it| it["kind"] == "watch");
        loads.extend(watches);
        loads.extend(others.into_iter().cycle().nth(number));
        for (at, load) in loads.iter_mut().enumerate() {
            load["rate"] = if at == 0 { "90/s" } else { "20/s" }.into();
            let own = match load["kind"].as_str() {
                Some("register") => {
                    json!({"clients": "3n", "readers": "1n", "mix": {"read": 1, "write": 9}})
                }
                // A compaction would end the watches on a node that lags.
                Some("watch") => {
                    json!({"clients": "6n", "readers": "4n", "keys": 4, "rate": "50/s", "mix": {"write": 20, "watch": 1}})
                }
                _ => continue,
            };
            for (key, value) in own.as_object().into_iter().flatten() {
                load[key] = value.clone();
            }
        }
        loads
    }

    fn plan(&self, variant: usize, number: usize, faults: Vec<Value>) -> Result<Plan> {
        let mut draft = self.drafts[variant].with("name", "hunt-scene");
        draft.seed = draft.seed.wrapping_add(number as u64);
        let loads = Self::workloads(&draft, number);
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
            records_calls: (!plan.system.definition.data.is_empty()).then_some(CallsFor::Steps),
            ..plan
        })
    }

    /// The entries of a strike. None are left if the system need not survive it.
    fn entries(&self, way: &Way, strike: &Strike) -> Vec<Value> {
        let (step, blow) = match strike {
            Strike::At { step, blow } => (step, *blow),
            Strike::Slow { lasts_ms } => {
                let all = slowness(way.cue, *lasts_ms, self.nodes())
                    .into_iter()
                    .zip(self.can_slow);
                return all.filter_map(|(it, can)| can.then_some(it)).collect();
            }
            Strike::Behind { part, lasts_ms } => {
                return Vec::from_iter(self.can_slow[0].then(|| lag(way.cue, *lasts_ms, part)));
            }
        };
        let is_promised = |entry: &Value| {
            let mut keys = entry.as_object().into_iter().flatten();
            keys.all(|(key, _)| self.promises.exception(key).is_none())
                && match blow {
                    Blow::Error => !self.promises.restart_after_disk_error,
                    Blow::LostLink => self.nodes() > 1,
                    _ => true,
                }
        };
        Vec::from_iter(blow.entry(step, way.cue).filter(is_promised))
    }

    pub(super) fn allows(&self, way: &Way, strike: &Strike) -> bool {
        !self.entries(way, strike).is_empty()
    }

    /// Each scene with its strike. Afterwards the victim restarts and leads, so that damage comes to light, and is
    /// not replaced by the next snapshot. Also returns the entry of each strike.
    pub(super) fn with_strikes(
        &self,
        variant: usize,
        number: usize,
        acts: &[(&Way, &Strike)],
    ) -> Result<(Plan, Vec<usize>)> {
        let (mut faults, mut entries) = (Vec::new(), Vec::new());
        for (way, strike) in acts {
            let at = faults.len() + way.anchor + 1;
            faults.extend(way.entries.iter().map(|it| json!(it)));
            faults.splice(at..at, self.entries(way, strike));
            entries.push(at);
            let is_removal = |it: &&FaultEntry| {
                let change = &json!(it)["membership"]["do"];
                ["remove", "replace", "demote"]
                    .iter()
                    .any(|it| change == it)
            };
            for _ in way.entries.iter().filter(is_removal) {
                faults.extend(self.repairs.clone());
            }
            let Strike::At { step, blow } = strike else {
                continue;
            };
            faults.extend(
                (self.can_kill && !blow.restarts())
                    .then(|| next(json!({"kill": step.part, "for": "50ms"}))),
            );
            faults.extend(
                self.can_transfer
                    .then(|| next(json!({"membership": {"do": "transfer", "on": step.part}}))),
            );
        }
        faults.extend(
            self.can_kill
                .then(|| next(json!({"kill": "all", "for": "50ms"}))),
        );
        Ok((self.plan(variant, number, faults)?, entries))
    }
}
