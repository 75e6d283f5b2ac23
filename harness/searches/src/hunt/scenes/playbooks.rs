//! The runs of a scene: its rehearsal, and those with strikes.

use std::time::Duration;

use anyhow::{Result, bail};
use ordeal_playbook::scenes::Way;
use ordeal_playbook::{Cast, Cue, FaultEntry};
use ordeal_runner::{CallsFor, Plan};
use ordeal_system::{Promises, Scene};
use serde_json::{Value, json};

use super::strikes::{Blow, Strike, lag, slowness};
use crate::hunt::subject::Subject;
use crate::promises::Draft;

/// Writes count as failed when they time out, so an outage shows this much later.
const PROOF_OF_OUTAGE: Duration = Duration::from_secs(8);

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
        let works = |entry: &Value| all.plan(&all.drafts[0], 0, vec![entry.clone()]).is_ok();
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

    /// The founders of a scene's cluster, and all its nodes.
    pub(super) fn size(&self, scene: &Scene, way: &Way) -> (usize, usize) {
        let voters = scene.voters.unwrap_or(self.nodes() as usize);
        (voters, voters + usize::from(way.has_spare()))
    }

    fn draft(&self, variant: usize, scene: &Scene, way: &Way) -> Draft {
        let (founders, nodes) = self.size(scene, way);
        let draft = self.drafts[variant].with("nodes", nodes);
        if founders < nodes {
            draft.with("founders", founders)
        } else {
            draft
        }
    }

    fn plan(&self, draft: &Draft, number: usize, faults: Vec<Value>) -> Result<Plan> {
        let mut draft = draft.with("name", "hunt-scene");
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

    /// Lets the faults of a scene last long enough to prove an outage.
    pub(super) fn lengthen(&self, scene: &Scene, way: &mut Way) {
        let Some(within) = self
            .promises
            .available_within
            .filter(|_| scene.keeps_majority)
        else {
            return;
        };
        let open = way.entries.iter_mut().filter(|it| it.when.until.is_some());
        for limit in open.flat_map(|it| &mut it.when.lasts) {
            limit.mean.0 = limit.mean.0.max(within.0 + PROOF_OF_OUTAGE);
        }
    }

    /// Why a hunt cannot bring a scene about in this way. A scene of the system's own file is its own promise.
    pub(super) fn obstacle(
        &self,
        subject: &Subject,
        scene: &Scene,
        way: &Way,
        is_own: bool,
    ) -> Option<String> {
        let (voters, nodes) = self.size(scene, way);
        if !is_own && voters < 3 && way.entries.iter().any(Cast::is_needed_by) {
            Some("it needs three nodes".into())
        } else if (1..nodes).contains(&subject.hosts.len()) {
            Some(format!("it needs {nodes} hosts"))
        } else if !subject.sizes.contains(&voters) {
            Some(format!("it needs {voters} in `promises.nodes`"))
        } else if !is_own && way.has_damage() && !self.promises.survives_emptied_disk {
            Some("it needs `promises.survives_emptied_disk`".into())
        } else {
            self.rehearsal(0, scene, way).err().map(|it| it.to_string())
        }
    }

    pub(super) fn rehearsal(&self, variant: usize, scene: &Scene, way: &Way) -> Result<Plan> {
        let mut draft = self.draft(variant, scene, way);
        // Only here, because a strike can take the majority away.
        if let Some(within) = self
            .promises
            .available_within
            .filter(|_| scene.keeps_majority)
        {
            let kinds: Vec<_> = way.entries.iter().map(|it| it.fault.kind()).collect();
            draft = draft.with(
                "expect",
                json!({"available": {"within": within, "despite": kinds}}),
            );
        }
        let plan = self.plan(&draft, 0, way.entries.iter().map(|it| json!(it)).collect())?;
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
        first: &Scene,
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
        Ok((
            self.plan(&self.draft(variant, first, acts[0].0), number, faults)?,
            entries,
        ))
    }
}
