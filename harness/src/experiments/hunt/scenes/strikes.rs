//! What can happen to a node at a step.

use ordeal_injector::Call;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::steps::Step;
use crate::playbook::Cue;

/// A strike waits this much longer for its step than twice the time that the rehearsal took to get there.
const PATIENCE_MS: u64 = 3000;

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

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Strike {
    pub(super) step: Step,
    pub(super) blow: Blow,
}

impl Blow {
    pub(super) const ALL: [Blow; 6] = [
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
}

impl Strike {
    /// Strikes with a lower cost come first. A crash at a sync or a rename leaves an update half done.
    pub(super) fn cost(&self) -> f64 {
        let of_blow = [1.0, 1.3, 1.3, 1.6, 3.0, 3.0][self.blow as usize];
        let of_call = match self.step.call {
            Some((Call::Fsync | Call::Rename, _)) => 1.0,
            Some(_) => 1.5,
            None => 2.0,
        };
        of_blow
            * of_call
            * if self.step.is_usual { 1.5 } else { 1.0 }
            * (1.0 + self.step.position as f64 / 30.0)
    }

    /// Its entry for a playbook. None if the blow does not apply to the step.
    pub(super) fn entry(&self, cue: Cue) -> Option<Value> {
        let Step {
            part,
            event,
            call,
            after_ms,
            ..
        } = &self.step;
        let mut entry = match (self.blow, call) {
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
