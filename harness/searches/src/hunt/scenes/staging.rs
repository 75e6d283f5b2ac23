//! One scene under one variant of the settings: what is known about it, and what is left to try.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use ordeal_playbook::scenes::Way;
use ordeal_review::site::SceneRuns;
use ordeal_system::Scene;
use serde::{Deserialize, Serialize};

use super::steps::Step;
use super::strikes::{KINDS, Strike};
use crate::call_coverage::Cell;

/// A strike that has not landed in this many runs is given up.
pub(super) const ATTEMPTS_MAX: u32 = 3;

/// After this many faults of one kind, the next costs twice as much, so that a short hunt has all kinds.
const FAULTS_PER_DOUBLING: f64 = 16.0;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rehearsal {
    Due,
    Running,
    Done,
}

/// A strike that has not landed yet.
#[derive(Clone)]
pub(super) struct Pending {
    pub(super) strike: Strike,
    pub(super) attempts: u32,
    pub(super) cell: Option<Cell>,
    /// Identifies each pair of its scene, its setting, its class and its kind.
    pub(super) pairs: [u64; 6],
}

pub(super) struct Staging {
    pub(super) name: String,
    pub(super) variant: usize,
    pub(super) scene: Scene,
    /// The first is in use. None is left if the scene does not come about.
    pub(super) ways: Vec<Way>,
    /// Why the last way has failed.
    pub(super) obstacle: Option<String>,
    pub(super) rehearsal: Rehearsal,
    pub(super) left: Vec<Pending>,
    /// For each kind of fault, how many have left that list.
    drawn: [u32; 6],
    /// These two are by the kind of strike.
    pub(super) possible: [usize; KINDS.len()],
    pub(super) made: [usize; KINDS.len()],
    pub(super) missed: usize,
    /// The runs in which the cluster did not recover. They take long, and mostly show the same again.
    failed: u32,
    /// The time of its runs, and how often they had the scene.
    spent: (f64, usize),
}

/// What a run has added to a scene, for each time that it had the scene. It is stored with the run.
#[derive(Debug, Serialize, Deserialize)]
pub(in super::super) struct Account {
    pub(super) scene: String,
    pub(super) variant: usize,
    pub(super) seconds: f64,
    pub(super) has_failed: bool,
    pub(super) result: Tried,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Tried {
    Rehearsal {
        /// The number of ways that were left, with this one.
        ways: usize,
        steps: Result<Vec<Step>, String>,
    },
    Strike {
        strike: Strike,
        /// With this one.
        attempts: u32,
        /// None if its turn never came.
        has_landed: Option<bool>,
    },
}

impl Account {
    /// Adds its run to those of its scene, unless the scene never began there.
    pub(in super::super) fn note_run(&self, run: &str, all: &mut BTreeMap<String, SceneRuns>) {
        let runs = all.entry(self.scene.clone()).or_default();
        match self.result {
            Tried::Rehearsal { .. } => runs.rehearsals.insert(run.to_owned()),
            Tried::Strike { has_landed, .. } => {
                has_landed.is_some() && runs.strikes.insert(run.to_owned())
            }
        };
    }
}

impl Staging {
    pub(super) fn new(
        (name, variant): (String, usize),
        scene: Scene,
        ways: Vec<Way>,
        obstacle: Option<String>,
    ) -> Staging {
        Staging {
            name,
            variant,
            scene,
            ways,
            obstacle,
            rehearsal: Rehearsal::Due,
            left: Vec::new(),
            drawn: [0; 6],
            possible: [0; KINDS.len()],
            made: [0; KINDS.len()],
            missed: 0,
            failed: 0,
            spent: (0.0, 0),
        }
    }

    fn weigh(&self, cost: f64) -> f64 {
        cost * f64::from(2 + self.failed) / f64::from(self.scene.worth.map_or(1, u8::from))
    }

    /// True if its rehearsal belongs to the first pass.
    pub(super) fn is_early(&self) -> bool {
        self.variant == 0 || self.scene.each_setting
    }

    /// Work with a lower cost comes first. Many bugs show in a scene alone, so the first rehearsals come early.
    pub(super) fn cost_of_rehearsal(&self) -> Option<f64> {
        let own = if self.is_early() {
            0.5
        } else {
            (1 + 2 * self.variant) as f64
        };
        (self.rehearsal == Rehearsal::Due && !self.ways.is_empty()).then(|| self.weigh(own))
    }

    /// The cost of each strike that is left.
    pub(super) fn costs(&self) -> impl Iterator<Item = f64> {
        let of_cluster = if self.is_single() || self.scene.voters.is_some() {
            3.0
        } else {
            1.0
        };
        let (variant, left) = (self.variant as f64, self.left.iter());
        left.filter(|_| !self.ways.is_empty()).map(
            move |Pending {
                      strike, attempts, ..
                  }| {
                let factor = match strike {
                    Strike::Slow { .. } | Strike::Behind { .. } if self.variant == 0 => 1.0,
                    Strike::Slow { .. } | Strike::Behind { .. } => 4.0 + variant,
                    Strike::At { step, .. } if step.part == self.scene.parts[0] => {
                        1.0 + 2.0 * variant
                    }
                    Strike::At { .. } => 2.5 * (1.0 + 2.0 * variant),
                };
                let repeated = strike.fault().map_or(0, |it| self.drawn[it as usize]);
                let of_repetition = 1.0 + f64::from(repeated) / FAULTS_PER_DOUBLING;
                self.weigh(
                    of_cluster * strike.cost() * factor * of_repetition * f64::from(1 + attempts),
                )
            },
        )
    }

    /// An upgrade, a spare node and a disk are used up, so such a scene has a run to itself.
    pub(super) fn is_single(&self) -> bool {
        self.ways
            .first()
            .is_some_and(|it| it.has_upgrade() || it.has_spare() || it.has_damage())
    }

    pub(super) fn plan(&mut self, strikes: impl Iterator<Item = Strike>) {
        for strike in strikes {
            self.possible[strike.kind()] += 1;
            self.left.push(self.pending(strike, 0));
        }
    }

    pub(super) fn pending(&self, strike: Strike, attempts: u32) -> Pending {
        let factors = [
            self.name.clone(),
            self.variant.to_string(),
            // Unlike its class, the event tells a usual call from the same one in the middle of an update.
            strike.step().map(Step::event_key).unwrap_or_default(),
            strike.kind().to_string(),
        ];
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let pairs = [(0, 1), (0, 2), (0, 3), (1, 2), (1, 3), (2, 3)];
        Pending {
            pairs: pairs
                .map(|(one, other)| hasher.hash_one((one, other, &factors[one], &factors[other]))),
            // A damaged node may crash, so a strike on it shows less.
            cell: strike
                .cell()
                .filter(|_| !self.ways.iter().any(Way::has_damage)),
            strike,
            attempts,
        }
    }

    /// Takes one of the strikes that are left.
    pub(super) fn take(&mut self, index: usize) -> Pending {
        if let Some(fault) = self.left[index].strike.fault() {
            self.drawn[fault as usize] += 1;
        }
        self.left.remove(index)
    }

    /// Returns the steps, if it is the account of the first rehearsal that has worked.
    pub(super) fn add(&mut self, account: Account) -> Option<Vec<Step>> {
        self.failed += u32::from(account.has_failed);
        match account.result {
            Tried::Rehearsal { ways, .. }
                if ways != self.ways.len() || self.rehearsal == Rehearsal::Done => {}
            Tried::Rehearsal { steps: Ok(all), .. } => {
                (self.rehearsal, self.spent) = (Rehearsal::Done, (account.seconds, 1));
                return Some(all);
            }
            Tried::Rehearsal {
                steps: Err(why), ..
            } => {
                self.ways.remove(0);
                (self.obstacle, self.rehearsal) = (Some(why), Rehearsal::Due);
            }
            Tried::Strike {
                strike,
                attempts,
                has_landed,
            } => {
                if let Some(index) = self.left.iter().position(|it| it.strike.is_same(&strike)) {
                    self.take(index);
                }
                if let Some(has_landed) = has_landed {
                    self.spent = (self.spent.0 + account.seconds, self.spent.1 + 1);
                    self.made[strike.kind()] += usize::from(has_landed);
                    self.missed += usize::from(!has_landed);
                }
                if has_landed != Some(true) && attempts < ATTEMPTS_MAX {
                    self.left.push(self.pending(strike, attempts));
                }
            }
        }
        None
    }

    /// How long the strikes that are left would take in one lab.
    pub(super) fn seconds_left(&self) -> f64 {
        self.spent.0 / self.spent.1.max(1) as f64 * self.costs().count() as f64
    }
}
