//! Ballast: writes that no model checks, of any size, which are sent without waiting for their answers.
//!
//! The clients of a workload write small values, and each waits for its answer. So they never fill a queue, a link or a log.
//! The runner sends the ballast, and no host is changed.

use ordeal_system::System;
use ordeal_yaml::units::Rate;
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{FaultKind, NemesisError, Plan, Properties, Strain, Target, View};

pub(super) const PROPERTIES: Properties = Properties {
    needs_run: true,
    affected_unit: "writes",
    ..Properties::new(Strain::Ordinary)
};

const BYTES_MAX: usize = 16_000_000;
const RATE_MAX: f64 = 10_000.0;
const KEYS_MAX: usize = 1_000_000;

/// With so few, the writes replace each other. They fill the log, but not the store.
const FEW_KEYS: usize = 4;

/// Sends writes that no model checks, and does not wait for their answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "a map such as {bytes: 100000, rate: 5/s, on: leader}"
)]
pub struct Ballast {
    /// The nodes that get the writes, in turn. Defaults to all.
    #[serde(default = "all")]
    on: Target,
    /// The size of each value, up to 16000000.
    pub bytes: usize,
    /// The number of writes, up to 10000/s.
    pub rate: Rate,
    /// The number of keys that are written in turn, up to 1000000. Defaults to 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    keys: Option<usize>,
}

fn all() -> Target {
    Target::All
}

impl Ballast {
    /// The name of its operation in a system file.
    pub const OPERATION: &str = "ballast";

    pub fn keys(&self) -> usize {
        self.keys.unwrap_or(FEW_KEYS)
    }
}

impl FaultKind for Ballast {
    fn works_when_frozen(&self) -> bool {
        true
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn check_options(&self) -> Result<(), String> {
        if !(1..=BYTES_MAX).contains(&self.bytes) {
            return Err(format!("expected 1 to {BYTES_MAX} for `bytes`"));
        }
        if !(1..=KEYS_MAX).contains(&self.keys()) {
            return Err(format!("expected 1 to {KEYS_MAX} for `keys`"));
        }
        if self.rate.0 > RATE_MAX {
            return Err(format!("expected at most {RATE_MAX}/s for `rate`"));
        }
        Ok(())
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        let definition = &system.definition;
        let operation = definition.operations.get(Self::OPERATION);
        // A client program has one operation in flight, and a burst needs a hundred.
        if operation.is_some_and(|it| it.request.is_some()) {
            return Ok(());
        }
        Err(format!(
            "the system `{}` has no operation `ballast` with an HTTP request; add one that writes `value` to `key`",
            definition.name
        ))
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let targets = self.on.resolve(&view.among_servers(), rng)?;
        let Self { bytes, rate, .. } = self;
        let nodes = targets.join(" ");
        Ok(Plan {
            description: format!("unchecked writes of {bytes} bytes to {nodes}, at {rate}"),
            targets,
            ..Plan::default()
        })
    }
}
