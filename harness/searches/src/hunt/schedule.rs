//! Schedules of faults, and their random changes.

use std::time::Duration;

use ordeal_playbook::{FaultEntry, Faults, Playbook, When};
use ordeal_runner::Plan;
use ordeal_yaml::units::{Count, Span};
use rand::seq::{IndexedMutRandom, IndexedRandom};
use rand::{Rng, RngExt};
use serde::{Deserialize, Serialize};

/// This many faults may overlap, even if the playbook's do not.
pub(super) const AT_ONCE: usize = 3;
const FAULTS_MAX: usize = 64;

/// The parts of a playbook that a hunt varies.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Schedule {
    /// Each has one start time and a fixed duration.
    pub(super) faults: Vec<FaultEntry>,
    /// How often the load is doubled, or halved if negative.
    pub(super) load_doublings: i32,
}

impl Schedule {
    /// The schedule that results from a plan's seed.
    pub(super) fn of(plan: &Plan) -> Schedule {
        let faults = plan.faults.iter().map(|planned| {
            let entry = &plan.loaded.playbook.faults[planned.entry];
            timed(entry, planned.at, planned.until.saturating_sub(planned.at))
        });
        Schedule {
            faults: faults.collect(),
            load_doublings: 0,
        }
    }

    pub(super) fn apply(&self, playbook: &mut Playbook) {
        // Entries with `from` have no times to vary.
        let cued = playbook.faults.iter().filter(|it| it.when.from.is_some());
        playbook.faults = Faults(self.faults.iter().chain(cued).cloned().collect());
        playbook.faults_at_once = playbook.faults_at_once.max(AT_ONCE);
        if let Some(promise) = &mut playbook.expect.available {
            // The availability promise covers the playbook's faults, not harsher ones.
            promise.despite.clear();
        }
        let factor = 2_f64.powi(self.load_doublings);
        for load in &mut playbook.workloads {
            if let Some(rate) = &mut load.rate {
                rate.0 *= factor;
            } else if self.load_doublings > 0 {
                load.clients = Count::of(load.clients.on(playbook.nodes) * factor as usize);
            }
        }
    }
}

/// Changes schedules. It uses only the kinds of faults that the playbook has.
#[derive(Debug)]
pub(super) struct Mutator {
    /// For each of the playbook's faults: itself, and the same with other targets.
    variants: Vec<Vec<FaultEntry>>,
    during: Duration,
}

impl Mutator {
    pub(super) fn new(plan: &Plan) -> Mutator {
        let playbook = &plan.loaded.playbook;
        let variants = playbook.faults.iter().map(|entry| {
            let others = entry
                .fault
                .variants()
                .filter(|it| it.obstacle(&plan.system).is_none());
            let others = others.map(|fault| FaultEntry {
                fault,
                ..entry.clone()
            });
            others.chain([entry.clone()]).collect()
        });
        Mutator {
            variants: variants.collect(),
            during: playbook.time.during.0,
        }
    }

    /// Makes several changes, since a run is too expensive to try just one.
    pub(crate) fn mutate(&self, parent: &Schedule, random: &mut impl Rng) -> Schedule {
        let mut child = parent.clone();
        for _ in 0..random.random_range(2..=6) {
            self.change(&mut child, random);
        }
        child.faults.sort_by_key(|entry| times(entry).0);
        child
    }

    fn change(&self, schedule: &mut Schedule, random: &mut impl Rng) {
        let faults = &mut schedule.faults;
        let Some(new) = self
            .variants
            .choose(random)
            .and_then(|it| it.choose(random))
        else {
            return;
        };
        let at = self.moment(faults, random);
        // Short and long faults trigger different timeouts, so each magnitude is equally likely.
        let lasts = self
            .during
            .mul_f64(0.5_f64.powf(random.random_range(1.0..6.0)));
        let count = faults.len();
        match (random.random_range(0..10), faults.choose_mut(random)) {
            (0, _) => schedule.load_doublings = random.random_range(-3..=1),
            (1, Some(old)) => *old = timed(old, at, times(old).1),
            (2, Some(old)) => *old = timed(old, times(old).0, lasts),
            (3 | 4, Some(old)) => *old = timed(new, times(old).0, times(old).1),
            (5 | 6, Some(_)) => drop(faults.remove(random.random_range(0..count))),
            _ if count < FAULTS_MAX => faults.push(timed(new, at, lasts)),
            _ => {}
        }
    }

    /// Mostly a time near the start or end of another fault, when the system is in transition.
    fn moment(&self, faults: &[FaultEntry], random: &mut impl Rng) -> Duration {
        let during = self.during.as_secs_f64();
        let seconds = match (random.random_range(0..3), faults.choose(random).map(times)) {
            (0, Some((at, _))) => at.as_secs_f64() + random.random_range(0.0..1.0),
            (1, Some((at, lasts))) => (at + lasts).as_secs_f64() + random.random_range(-0.5..1.0),
            _ => during * random.random::<f64>(),
        };
        Duration::from_secs_f64(seconds.clamp(0.0, during * 0.95))
    }
}

/// The start and the duration.
fn times(entry: &FaultEntry) -> (Duration, Duration) {
    let at = entry.when.at.first().copied().unwrap_or_default();
    (at.0, entry.when.lasts.unwrap_or_default().mean.0)
}

fn timed(entry: &FaultEntry, at: Duration, lasts: Duration) -> FaultEntry {
    let rounded = |time: Duration| Span(Duration::from_millis(time.as_millis() as u64));
    FaultEntry {
        fault: entry.fault.clone(),
        when: When {
            after: entry.when.after.clone(),
            until: entry.when.until.clone(),
            watch: entry.when.watch.clone(),
            ..When::once(rounded(at), rounded(lasts))
        },
        is_of_group: false,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::*;

    #[test]
    fn faults_with_a_cue_stay_in_every_variation() {
        let plan = Plan::read("standard".as_ref(), &BTreeMap::new(), Some(1)).unwrap();
        let (mut playbook, cued) = (
            plan.loaded.playbook.clone(),
            json!({"kill": "all", "from": "recovery"}),
        );
        playbook
            .faults
            .push(serde_json::from_value(cued.clone()).unwrap());
        Schedule::of(&plan).apply(&mut playbook);
        assert_eq!(json!(playbook.faults.last()), cued);
    }

    #[test]
    fn mutations_are_valid_playbooks_and_can_be_stored() {
        let set = BTreeMap::from([("nodes".into(), "3".into())]);
        let plan = Plan::read("standard".as_ref(), &set, Some(1)).unwrap();
        let (mutator, mut schedule) = (Mutator::new(&plan), Schedule::of(&plan));
        let mut random = ordeal_system::generator::random(1, "test", 0);
        for _ in 0..30 {
            let stored = json!(mutator.mutate(&schedule, &mut random));
            schedule = serde_json::from_value(stored).unwrap();
            let mut loaded = plan.loaded.clone();
            schedule.apply(&mut loaded.playbook);
            Plan::of(loaded.written_again().unwrap(), 1).unwrap();
        }
    }
}
