//! What can happen to a scene: a fault on one node at a step, or slowness at all steps.

use std::mem::discriminant;
use std::num::NonZero;
use std::ops::RangeInclusive;

use ordeal_agent::{Call, DiskError, Source};
use ordeal_nemesis::{Disk, Fault, Shape, Target};
use ordeal_playbook::{Cast, Cue, FaultEntry, When};
use ordeal_yaml::units::Span;
use serde::{Deserialize, Serialize};

use super::steps::Step;
use crate::call_coverage::{Cell, Harm};

/// The names of the faults in their order, and then those of the other strikes.
pub(in super::super) const KINDS: [&str; 8] = [
    "kill",
    "power cut",
    "delay",
    "error",
    "stop",
    "lost link",
    "all slow",
    "one slow",
];

/// A strike waits this much longer for its step than twice the time that the rehearsal took to get there.
const PATIENCE_MS: u64 = 3000;

/// How long slowness outlasts the last step of the rehearsal, and the limits of its time.
const SLOW_MS: (u64, RangeInclusive<u64>) = (1500, 2500..=8000);

/// How long a node stays down after a crash.
pub(super) const DOWN: Span = Span::millis(50);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum StepFault {
    Kill,
    PowerCut,
    /// The step takes a second, while all else goes on.
    Delay,
    Error,
    Stop,
    LostLink,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Strike {
    At {
        step: Step,
        #[serde(rename = "blow")]
        fault: StepFault,
    },
    /// All disks and links are slow, which widens the races between any two steps.
    Slow { lasts_ms: u64 },
    /// The disk of one part is very slow, so the others get ahead of each of its steps.
    Behind { part: String, lasts_ms: u64 },
}

impl Strike {
    pub(super) fn at_each(steps: &[Step]) -> impl Iterator<Item = Strike> {
        steps.iter().flat_map(|step| {
            StepFault::ALL.map(|fault| Strike::At {
                step: step.clone(),
                fault,
            })
        })
    }

    /// The strikes that last throughout a scene. `part` is its most important one.
    pub(super) fn throughout(steps: &[Step], part: &str) -> [Strike; 2] {
        let latest = steps.iter().map(|it| it.after_ms).max().unwrap_or_default();
        let lasts_ms = (latest + SLOW_MS.0).clamp(*SLOW_MS.1.start(), *SLOW_MS.1.end());
        let behind = Strike::Behind {
            part: part.to_owned(),
            lasts_ms: lasts_ms + SLOW_MS.0,
        };
        [Strike::Slow { lasts_ms }, behind]
    }

    pub(super) fn fault(&self) -> Option<StepFault> {
        match self {
            Strike::At { fault, .. } => Some(*fault),
            Strike::Slow { .. } | Strike::Behind { .. } => None,
        }
    }

    /// Its index in [`KINDS`].
    pub(super) fn kind(&self) -> usize {
        match self {
            Strike::At { fault, .. } => *fault as usize,
            Strike::Slow { .. } => StepFault::ALL.len(),
            Strike::Behind { .. } => StepFault::ALL.len() + 1,
        }
    }

    pub(super) fn step(&self) -> Option<&Step> {
        match self {
            Strike::At { step, .. } => Some(step),
            Strike::Slow { .. } | Strike::Behind { .. } => None,
        }
    }

    pub(super) fn cell(&self) -> Option<Cell> {
        let (call, files) = self.step()?.call.as_ref()?;
        let harm = match self.fault()? {
            StepFault::Kill | StepFault::PowerCut => Harm::Crash,
            StepFault::Error => Harm::Error,
            _ => return None,
        };
        Some(Cell {
            class: format!("{} {files}", Source::Call(*call)),
            harm,
        })
    }

    /// Each shard has a rehearsal of its own, whose times differ.
    pub(super) fn is_same(&self, other: &Strike) -> bool {
        match (self, other) {
            (Strike::At { step: one, .. }, Strike::At { step, .. }) => {
                (self.fault(), &one.part, &one.event) == (other.fault(), &step.part, &step.event)
            }
            _ => discriminant(self) == discriminant(other),
        }
    }

    /// Strikes with a lower cost come first. A crash at a sync or a rename leaves an update half done.
    pub(super) fn cost(&self) -> f64 {
        let (step, fault) = match self {
            Strike::At { step, fault } => (step, fault),
            Strike::Slow { .. } => return 0.6,
            Strike::Behind { .. } => return 0.9,
        };
        let of_fault = match fault {
            // Crashes leave work half done, and delays reorder it.
            StepFault::Kill => 1.0,
            StepFault::PowerCut | StepFault::Delay => 1.3,
            // A daemon may exit after an error, which shows no more than a kill.
            StepFault::Error => 1.6,
            // The daemon can finish the step.
            StepFault::Stop | StepFault::LostLink => 3.0,
        };
        let of_call = match step.call {
            Some((Call::Fsync | Call::Rename, _)) => 1.0,
            Some(_) => 1.5,
            None => 2.0,
        };
        of_fault
            * of_call
            * if step.is_usual { 1.5 } else { 1.0 }
            * (1.0 + step.position as f64 / 30.0)
    }
}

/// The entries that make all nodes slow.
pub(super) fn slowness(cue: Cue, lasts_ms: u64, nodes: usize) -> [FaultEntry; 2] {
    // `all` would leave out a node that the scene has stopped.
    let parts = &Cast::PARTS[..if nodes > 1 { 3 } else { 1 }];
    let all = Target::Names(parts.iter().map(ToString::to_string).collect());
    let faults = [
        Fault::stall_fsync(all.clone(), Span::millis(150)),
        Fault::delay(all, Span::millis(40)),
    ];
    faults.map(|it| FaultEntry::new(it, When::cued(cue).lasting(Span::millis(lasts_ms))))
}

/// The entry that makes one part fall behind.
pub(super) fn lag(cue: Cue, lasts_ms: u64, part: &str) -> FaultEntry {
    let stall = Fault::stall_fsync(Target::node(part), Span::millis(700));
    FaultEntry::new(stall, When::cued(cue).lasting(Span::millis(lasts_ms)))
}

impl StepFault {
    const ALL: [StepFault; 6] = [
        StepFault::Kill,
        StepFault::PowerCut,
        StepFault::Delay,
        StepFault::Error,
        StepFault::Stop,
        StepFault::LostLink,
    ];

    pub(super) fn restarts(self) -> bool {
        matches!(
            self,
            StepFault::Kill | StepFault::PowerCut | StepFault::Stop
        )
    }

    /// Its entry for a playbook. None if it does not apply to the step.
    pub(super) fn entry(self, step: &Step, cue: Cue) -> Option<FaultEntry> {
        let second = Span::seconds(1);
        let mut disk = Disk {
            on: Target::There,
            files: step.call.as_ref().map(|(_, files)| files.clone()),
            ..Disk::default()
        };
        let (fault, lasts) = match (self, step.call.as_ref().map(|it| it.0)) {
            (StepFault::Kill, _) => (Fault::kill(Target::There), DOWN),
            (StepFault::Stop, _) => (Fault::stop(Target::There), DOWN),
            (StepFault::PowerCut, _) => (Fault::power_cut(Target::There), DOWN),
            (StepFault::LostLink, _) => (Fault::partition(Shape::There), Span::millis(1500)),
            (StepFault::Delay, Some(Call::Fsync)) => {
                disk.stall_fsync = Some(second.into());
                (Fault::Disk(disk), second)
            }
            (StepFault::Delay, Some(Call::Write)) => {
                disk.slow = Some(second.into());
                (Fault::Disk(disk), second)
            }
            (StepFault::Delay, None) => (Fault::hold_messages(Target::There), second),
            (StepFault::Error, Some(call)) => {
                disk.fail = Some(call);
                disk.nth = NonZero::new(1);
                disk.error = Some(match call {
                    Call::Write | Call::Create => DiskError::Enospc,
                    _ => DiskError::Eio,
                });
                (Fault::Disk(disk), Span::millis(500))
            }
            (StepFault::Delay | StepFault::Error, _) => return None,
        };
        let patience = (2 * step.after_ms + PATIENCE_MS).div_ceil(1000);
        let when = When {
            after: Some(step.event.clone()),
            watch: Some(Target::node(&step.part)),
            within: Some(Span::seconds(patience)),
            ..When::cued(cue).lasting(lasts)
        };
        Some(FaultEntry::new(fault, when))
    }
}
