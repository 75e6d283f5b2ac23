//! Slow: pauses and resumes the daemon again and again, as on an overloaded processor.
//!
//! A helper process on the host sends SIGSTOP and SIGCONT in turn.

use std::time::Duration;

use ordeal_agent::requests::faults::HostFault;
use ordeal_yaml::units::{Jittered, Share, Span};
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Action, FaultKind, NemesisError, Plan, Properties, Strain, Target, View, draw};

pub(super) const PROPERTIES: Properties = Properties {
    acts_on_role: true,
    ..Properties::new(Strain::Ordinary)
};

/// Pauses and resumes the daemon again and again, as on an overloaded processor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "a map such as {on: leader}")]
pub struct Slow {
    /// The nodes to slow down.
    #[serde(default)]
    on: Target,
    /// The share of the time that the daemon is paused.
    #[serde(default = "half")]
    share: Jittered<Share>,
    /// The length of a cycle: one pause and the time until the next.
    #[serde(default = "short_cycle")]
    every: Span,
}

fn half() -> Jittered<Share> {
    Share(0.5).into()
}

fn short_cycle() -> Span {
    Span(Duration::from_millis(200))
}

impl FaultKind for Slow {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn draw_sizes(&mut self, rng: &mut dyn Rng) {
        draw([&mut self.share], rng);
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let targets = self.on.resolve(view, rng)?;
        let paused = self.every.0.mul_f64(self.share.0);
        let running = self.every.0.saturating_sub(paused);
        let effect = format!("paused for {} of every {}", self.share, self.every);
        Plan::on_each(targets, &effect, |name| {
            Ok(Action::Agent(HostFault::Pulse {
                daemon: view.pidfile(name)?.into(),
                paused,
                running,
            }))
        })
    }
}
