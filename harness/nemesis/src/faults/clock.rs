//! Clock: makes a node's wall clock jump or strobe, or all its clocks run at another rate.
//!
//! In a run, the daemon has a virtual clock from the injector. Healing corrects its wall clock; its
//! monotonic clock continues without a jump, at the normal rate.
//!
//! Without a virtual clock, only jumps are possible. They set the clock of a virtual machine or real
//! host and stop its time services. Labs and containers share the machine's clock and are refused.

use ordeal_agent::ClockRule;
use ordeal_agent::requests::faults::{Ability, HostFault};
use ordeal_system::injector::Layer;
use ordeal_yaml::units::{Jittered, Span};
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Action, FaultKind, NemesisError, Plan, Properties, Strain, Target, View, draw};

pub(super) const PROPERTIES: Properties = Properties {
    escapes_containers: true,
    host_requirement: Some(Ability::ShiftClock),
    ..Properties::new(Strain::Timing)
};

/// Makes the wall clock jump, or all clocks run too fast or too slowly.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "a map such as {by: 1min} or {rate: 1.1}"
)]
pub struct Clock {
    /// The nodes whose clock is changed.
    #[serde(default)]
    on: Target,
    /// The size of the wall clock's jump.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    by: Option<Jittered<Span>>,
    /// Jump back instead of forward.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    back: bool,
    /// Switch between the wrong and the correct time at this interval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    strobe: Option<Jittered<Span>>,
    /// The speed of the wall clock and the monotonic clock, from 0.01 to 100. A correct clock has 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rate: Option<Jittered<f64>>,
}

impl Clock {
    fn is_only_jump(&self) -> bool {
        self.strobe.is_none() && self.rate.is_none()
    }

    fn describe(&self) -> String {
        let direction = if self.back { "behind" } else { "ahead" };
        let mut parts = Vec::new();
        parts.extend(self.by.map(|by| format!("{by} {direction}")));
        parts.extend(self.strobe.map(|strobe| format!("in every other {strobe}")));
        parts.extend(self.rate.map(|rate| format!("at {rate} times its speed")));
        format!("with the clock {}", parts.join(" "))
    }
}

impl FaultKind for Clock {
    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn layer(&self) -> Option<Layer> {
        // Other processors have no virtual clock, but a jump can set the host's real clock.
        (cfg!(target_arch = "x86_64") || !self.is_only_jump()).then_some(Layer::Clock)
    }

    fn check_options(&self) -> Result<(), String> {
        if self.by.is_none() && (self.back || self.strobe.is_some() || self.rate.is_none()) {
            return Err("expected `by`, the size of the jump, or only `rate`".into());
        }
        if self
            .rate
            .is_some_and(|rate| !(0.01 <= rate.at(-1.0) && rate.at(1.0) <= 100.0))
        {
            return Err("expected a `rate` from 0.01 to 100; a correct clock has 1".into());
        }
        Ok(())
    }

    fn draw_sizes(&mut self, rng: &mut dyn Rng) {
        draw(&mut self.by, rng);
        draw(&mut self.strobe, rng);
        draw(&mut self.rate, rng);
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let by_ms = self.by.map_or(0, |by| by.0.as_millis() as i64);
        let jump_ms = if self.back { -by_ms } else { by_ms };
        let rule = ClockRule {
            jump_ms,
            strobe: self.strobe.map(|strobe| strobe.0),
            rate: self.rate.map(|rate| *rate),
        };
        Plan::on_each(self.on.resolve(view, rng)?, &self.describe(), |_| {
            Ok(Action::Agent(HostFault::Clock(rule)))
        })
    }
}
