//! What can happen to a scene: a blow to one node at a step, or slowness at all steps.

use std::mem::discriminant;
use std::ops::RangeInclusive;

use ordeal_injector::{Call, Source};
use ordeal_playbook::{Cast, Cue};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::steps::Step;
use crate::call_coverage::{Cell, Harm};

/// The names of the blows in their order, and then those of the other strikes.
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

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Blow {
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
        blow: Blow,
    },
    /// All disks and links are slow, which widens the races between any two steps.
    Slow {
        lasts_ms: u64,
    },
    /// The disk of one part is very slow, so the others get ahead of each of its steps.
    Behind {
        part: String,
        lasts_ms: u64,
    },
}

impl Strike {
    pub(super) fn at_each(steps: &[Step]) -> impl Iterator<Item = Strike> {
        steps.iter().flat_map(|step| {
            Blow::ALL.map(|blow| Strike::At {
                step: step.clone(),
                blow,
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

    pub(super) fn blow(&self) -> Option<Blow> {
        match self {
            Strike::At { blow, .. } => Some(*blow),
            Strike::Slow { .. } | Strike::Behind { .. } => None,
        }
    }

    /// Its index in [`KINDS`].
    pub(super) fn kind(&self) -> usize {
        match self {
            Strike::At { blow, .. } => *blow as usize,
            Strike::Slow { .. } => Blow::ALL.len(),
            Strike::Behind { .. } => Blow::ALL.len() + 1,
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
        let harm = match self.blow()? {
            Blow::Kill | Blow::PowerCut => Harm::Crash,
            Blow::Error => Harm::Error,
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
                (self.blow(), &one.part, &one.event) == (other.blow(), &step.part, &step.event)
            }
            _ => discriminant(self) == discriminant(other),
        }
    }

    /// Strikes with a lower cost come first. A crash at a sync or a rename leaves an update half done.
    pub(super) fn cost(&self) -> f64 {
        let (step, blow) = match self {
            Strike::At { step, blow } => (step, blow),
            Strike::Slow { .. } => return 0.6,
            Strike::Behind { .. } => return 0.9,
        };
        let of_blow = [1.0, 1.3, 1.3, 1.6, 3.0, 3.0][*blow as usize];
        let of_call = match step.call {
            Some((Call::Fsync | Call::Rename, _)) => 1.0,
            Some(_) => 1.5,
            None => 2.0,
        };
        of_blow
            * of_call
            * if step.is_usual { 1.5 } else { 1.0 }
            * (1.0 + step.position as f64 / 30.0)
    }
}

/// The entries that make all nodes slow.
pub(super) fn slowness(cue: Cue, lasts_ms: u64, nodes: u64) -> [Value; 2] {
    // `all` would leave out a node that the scene has stopped.
    let all = &Cast::PARTS[..if nodes > 1 { 3 } else { 1 }];
    let lasts = format!("{lasts_ms}ms");
    [
        json!({"disk": {"on": all, "stall-fsync": "150ms"}, "from": cue, "for": lasts}),
        json!({"delay": {"on": all, "by": "40ms"}, "from": cue, "for": lasts}),
    ]
}

/// The entry that makes one part fall behind.
pub(super) fn lag(cue: Cue, lasts_ms: u64, part: &str) -> Value {
    json!({"disk": {"on": part, "stall-fsync": "700ms"}, "from": cue, "for": format!("{lasts_ms}ms")})
}

impl Blow {
    const ALL: [Blow; 6] = [
        Blow::Kill,
        Blow::PowerCut,
        Blow::Delay,
        Blow::Error,
        Blow::Stop,
        Blow::LostLink,
    ];

    pub(super) fn restarts(self) -> bool {
        matches!(self, Blow::Kill | Blow::PowerCut | Blow::Stop)
    }

    /// Its entry for a playbook. None if it does not apply to the step.
    pub(super) fn entry(self, step: &Step, cue: Cue) -> Option<Value> {
        let Step {
            part,
            event,
            call,
            after_ms,
            ..
        } = step;
        let mut entry = match (self, call) {
            (Blow::Kill, _) => json!({"kill": "there", "for": "50ms"}),
            (Blow::Stop, _) => json!({"stop": "there", "for": "50ms"}),
            (Blow::PowerCut, _) => json!({"power-cut": {"on": "there"}, "for": "50ms"}),
            (Blow::LostLink, _) => json!({"partition": "there", "for": "1500ms"}),
            (Blow::Delay, Some((Call::Fsync, files))) => {
                json!({"disk": {"on": "there", "stall-fsync": "1s", "files": files}, "for": "1s"})
            }
            (Blow::Delay, Some((Call::Write, files))) => {
                json!({"disk": {"on": "there", "slow": "1s", "files": files}, "for": "1s"})
            }
            (Blow::Delay, None) => json!({"message": {"do": "hold", "from": "there"}, "for": "1s"}),
            (Blow::Error, Some((call, files))) => {
                let error = if matches!(call, Call::Write | Call::Create) {
                    "enospc"
                } else {
                    "eio"
                };
                json!({"disk": {"on": "there", "fail": call, "error": error, "nth": 1, "files": files}, "for": "500ms"})
            }
            (Blow::Delay | Blow::Error, _) => return None,
        };
        (entry["from"], entry["after"], entry["watch"]) = (json!(cue), event.clone(), json!(part));
        entry["within"] = format!("{}s", (2 * after_ms + PATIENCE_MS).div_ceil(1000)).into();
        Some(entry)
    }
}
