//! The runs of a scene: its rehearsal, and those with strikes.

use std::time::Duration;

use anyhow::Result;
use ordeal_nemesis::{Fault, Target};
use ordeal_playbook::scenes::Way;
use ordeal_playbook::{Availability, Cast, Cue, FaultEntry, When};
use ordeal_runner::{CallsFor, Plan};
use ordeal_system::workload::{Kind, Load};
use ordeal_system::{Change, Join, Promises, Scene};
use ordeal_yaml::units::{Count, Rate};

use super::strikes::{DOWN, StepFault, Strike, lag, slowness};
use crate::hunt::subject::{Subject, mostly_writing};
use crate::promises::{Draft, Probed, Unsupported};

/// Writes count as failed when they time out, so an outage shows this much later.
const PROOF_OF_OUTAGE: Duration = Duration::from_secs(8);

/// The rates of the first workload, of the watchers, and of any other. A strike waits for its step, and so needs little
/// traffic. More would take the processors from other labs.
const WRITE_RATE: Rate = Rate(50.0);
const WATCH_RATE: Rate = Rate(25.0);
const OTHER_RATE: Rate = Rate(10.0);

/// The faults that go with the strikes of a system.
#[derive(Default)]
pub(super) struct Playbooks {
    /// One for each variant of the settings.
    pub(super) drafts: Vec<Draft>,
    promises: Promises,
    /// These make a voter again of a node that an interrupted change has left out.
    repairs: Vec<FaultEntry>,
    can_transfer: bool,
    can_kill: bool,
    /// For each entry of [`slowness`], true if the system supports it.
    can_slow: [bool; 2],
}

fn change(change: Change, on: Option<Target>, join: Join) -> FaultEntry {
    FaultEntry::new(Fault::membership(change, on, join), When::after_recovery())
}

fn transfer(to: Option<Target>) -> FaultEntry {
    change(Change::Transfer, to, Join::default())
}

fn restart(on: Target) -> FaultEntry {
    FaultEntry::new(Fault::kill(on), When::after_recovery().lasting(DOWN))
}

fn removes_voter(entry: &FaultEntry) -> bool {
    let removals = [Change::Remove, Change::Replace, Change::Demote];
    matches!(&entry.fault, Fault::Membership(it) if removals.contains(&it.change))
}

impl Playbooks {
    pub(super) fn new(drafts: Vec<Draft>, promises: &Promises) -> Result<Playbooks> {
        let all = Playbooks {
            drafts,
            promises: promises.clone(),
            ..Playbooks::default()
        };
        let supported = |entry: FaultEntry| -> Result<Option<FaultEntry>> {
            let probed = all.probe(&all.drafts[0], 0, vec![entry.clone()])?;
            Ok(probed.is_ok().then_some(entry))
        };
        let add = supported(change(Change::Add, None, Join::SyncFirst))?;
        let add = add.or(supported(change(Change::Add, None, Join::VoteAtOnce))?);
        let promote = supported(change(Change::Promote, None, Join::default()))?;
        let [stall, delay] = slowness(Cue::Recovery, 1, all.nodes());
        let is_cluster = all.nodes() > 1;
        Ok(Playbooks {
            repairs: add.into_iter().chain(promote).collect(),
            can_transfer: is_cluster && supported(transfer(None))?.is_some(),
            can_kill: supported(restart(Target::All))?.is_some(),
            can_slow: [
                supported(stall)?.is_some(),
                is_cluster && supported(delay)?.is_some(),
            ],
            ..all
        })
    }

    pub(super) fn nodes(&self) -> usize {
        self.drafts[0].playbook.nodes
    }

    /// The first workload makes the writes that a scene needs. Watchers always take part, because they stay with a node
    /// through its scene. The other workloads take turns.
    fn workloads(draft: &Draft, number: usize) -> Vec<Load> {
        let mut all = draft.playbook.workloads.iter().cloned();
        let mut loads = Vec::from_iter(all.next());
        let (watches, others): (Vec<Load>, Vec<Load>) = all.partition(|it| it.kind == Kind::WATCH);
        loads.extend(watches);
        loads.extend(others.into_iter().cycle().nth(number));
        let loads = loads.into_iter().enumerate().map(|(at, mut load)| {
            load.rate = Some(if at == 0 { WRITE_RATE } else { OTHER_RATE });
            if load.kind == Kind::WATCH {
                load.clients = Count::per_node(6);
                load.readers = Some(Count::per_node(4));
                load.keys = Some(4);
                load.rate = Some(WATCH_RATE);
                // A compaction would end the watches on a node that lags.
                load.with_mix(&[("write", 20), ("watch", 1)])
            } else {
                mostly_writing(load)
            }
        });
        loads.collect()
    }

    /// The founders of a scene's cluster, and all its nodes.
    pub(super) fn size(&self, scene: &Scene, way: &Way) -> (usize, usize) {
        let voters = scene.voters.unwrap_or(self.nodes());
        (voters, voters + usize::from(way.has_spare()))
    }

    fn draft(&self, variant: usize, scene: &Scene, way: &Way) -> Draft {
        let (founders, nodes) = self.size(scene, way);
        self.drafts[variant].with(|playbook| {
            playbook.nodes = nodes;
            playbook.founders = (founders < nodes).then_some(founders);
        })
    }

    /// A fault that the system need not survive counts as unsupported.
    fn probe(&self, draft: &Draft, number: usize, faults: Vec<FaultEntry>) -> Probed {
        let mut kinds = faults.iter().map(|it| it.fault.kind());
        let exception = kinds.find_map(|kind| self.promises.exception(kind));
        let mut draft = draft.with_name("hunt-scene").with_faults(faults);
        draft.seed = draft.seed.wrapping_add(number as u64);
        draft.playbook.workloads = Self::workloads(&draft, number);
        let planned = draft.probe()?;
        Ok(planned.and_then(|plan| exception.map_or(Ok(plan), |why| Err(Unsupported(why)))))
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
    ) -> Result<Option<String>> {
        let (voters, nodes) = self.size(scene, way);
        Ok(
            if !is_own && voters < 3 && way.entries.iter().any(Cast::is_needed_by) {
                Some("it needs three nodes".into())
            } else if scene.voters.is_some() && subject.system.definition.is_sharded() {
                Some(format!("it needs a group of {voters} voters"))
            } else if (1..nodes).contains(&subject.hosts.len()) {
                Some(format!("it needs {nodes} hosts"))
            } else if !subject.sizes.contains(&voters) {
                Some(format!("it needs {voters} in `promises.nodes`"))
            } else if !is_own && way.has_damage() && !self.promises.survives_emptied_disk {
                Some("it needs `promises.survives_emptied_disk`".into())
            } else {
                match self.probe_rehearsal(0, scene, way) {
                    Err(mistake) if is_own => Some(mistake.message),
                    probed => probed?.err().map(|it| it.0),
                }
            },
        )
    }

    pub(super) fn rehearsal(&self, variant: usize, scene: &Scene, way: &Way) -> Result<Plan> {
        let plan = self.probe_rehearsal(variant, scene, way)??;
        Ok(Plan {
            records_calls: (!plan.system.definition.data.is_empty()).then_some(CallsFor::Steps),
            ..plan
        })
    }

    fn probe_rehearsal(&self, variant: usize, scene: &Scene, way: &Way) -> Probed {
        let mut draft = self.draft(variant, scene, way);
        // Only here, because a strike can take the majority away.
        if let Some(within) = self
            .promises
            .available_within
            .filter(|_| scene.keeps_majority)
        {
            let kinds = way.entries.iter().map(|it| it.fault.kind().to_owned());
            let despite = kinds.collect();
            draft.playbook.expect.available = Some(Availability {
                within,
                despite,
                during: None,
                hold_faults: false,
            });
        }
        self.probe(&draft, 0, way.entries.clone())
    }

    /// The entries of a strike. None are left if the system need not survive it.
    fn entries(&self, way: &Way, strike: &Strike) -> Vec<FaultEntry> {
        let (step, fault) = match strike {
            Strike::At { step, fault } => (step, *fault),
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
        let is_promised = |entry: &FaultEntry| {
            self.promises.exception(entry.fault.kind()).is_none()
                && match fault {
                    StepFault::Error => !self.promises.restart_after_disk_error,
                    StepFault::LostLink => self.nodes() > 1,
                    _ => true,
                }
        };
        Vec::from_iter(fault.entry(step, way.cue).filter(is_promised))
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
            faults.extend(way.entries.iter().cloned());
            faults.splice(at..at, self.entries(way, strike));
            entries.push(at);
            for _ in way.entries.iter().filter(|it| removes_voter(it)) {
                faults.extend(self.repairs.clone());
            }
            let Strike::At { step, fault } = strike else {
                continue;
            };
            let victim = || Target::node(&step.part);
            faults.extend((self.can_kill && !fault.restarts()).then(|| restart(victim())));
            faults.extend(self.can_transfer.then(|| transfer(Some(victim()))));
        }
        faults.extend(self.can_kill.then(|| restart(Target::All)));
        let draft = self.draft(variant, first, acts[0].0);
        Ok((self.probe(&draft, number, faults)??, entries))
    }
}
