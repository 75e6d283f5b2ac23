//! Disk: the data folder is slow, or its calls fail or lie.
//!
//! Before the daemon starts, the injector mounts its file system over each node's data folders. It
//! forwards all calls unchanged until a fault is installed.

use std::num::NonZero;

use ordeal_agent::{Call, DiskError, DiskRule, Pattern, Rule};
use ordeal_system::injector::Layer;
use ordeal_yaml::units::{Jittered, Share, Span};
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Action, FaultKind, NemesisError, Plan, Properties, Strain, Target, View, draw};

pub(super) const PROPERTIES: Properties = Properties::new(Strain::Damage);

/// Makes the disk of a node slow, or makes its calls fail. At least one option is needed besides
/// `on`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(
    rename_all = "kebab-case",
    deny_unknown_fields,
    expecting = "a map such as {stall-fsync: 3s, on: leader}"
)]
pub struct Disk {
    /// The nodes whose disks are disturbed.
    #[serde(default)]
    pub on: Target,
    /// The minimum duration of each fsync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall_fsync: Option<Jittered<Span>>,
    /// The minimum duration of each read, write and fsync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slow: Option<Jittered<Span>>,
    /// The calls that fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fail: Option<Call>,
    /// The error of `fail`. Defaults to `eio`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<DiskError>,
    /// With `fail` or `full`: only the n-th call fails, counted from the start of the fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nth: Option<NonZero<u64>>,
    /// Nothing can be written: no space is left.
    #[serde(default)]
    pub full: bool,
    /// fsync reports success without syncing. A later `power-cut` loses the data.
    #[serde(default)]
    pub lie: bool,
    /// The share of reads that return a wrong bit. The files stay intact.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flip: Option<Jittered<Share>>,
    /// Only files whose path ends with this pattern are affected, such as `*.wal`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<String>,
}

impl Disk {
    fn effects(&self) -> Vec<String> {
        let mut effects = Vec::new();
        effects.extend(self.slow.map(|span| format!("calls take {span}")));
        effects.extend(self.stall_fsync.map(|span| format!("fsync takes {span}")));
        effects.extend(
            self.fail
                .map(|call| format!("{call:?} fails").to_lowercase()),
        );
        effects.extend(self.full.then(|| "no space is left".into()));
        effects.extend(
            self.error
                .map(|it| format!("with {}", format!("{it:?}").to_uppercase())),
        );
        effects.extend(self.nth.map(|nth| format!("only for call {nth}")));
        effects.extend(self.lie.then(|| "fsync lies".into()));
        effects.extend(self.flip.map(|share| format!("{share} of reads are wrong")));
        effects
    }
}

impl FaultKind for Disk {
    fn strain(&self) -> Option<Strain> {
        // A daemon can store what it has read wrongly.
        Some(if self.flip.is_some() {
            Strain::Damage
        } else if self.lie {
            Strain::FalseSync
        } else if self.fail.is_some() || self.full {
            Strain::Shortage
        } else {
            Strain::Timing
        })
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn layer(&self) -> Option<Layer> {
        Some(Layer::Disk)
    }

    fn check_options(&self) -> Result<(), String> {
        if self.error.is_some() && self.fail.is_none() {
            return Err("`error` needs `fail`, the calls that fail".into());
        }
        if self.nth.is_some() && self.fail.is_none() && !self.full {
            return Err("`nth` needs `fail` or `full`".into());
        }
        if self.effects().is_empty() {
            return Err("expected one of slow, stall-fsync, fail, full, lie and flip".into());
        }
        Ok(())
    }

    fn draw_sizes(&mut self, rng: &mut dyn Rng) {
        draw(&mut self.stall_fsync, rng);
        draw(&mut self.slow, rng);
        draw(&mut self.flip, rng);
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let files = self.files.as_deref().map(Pattern::of_files).transpose();
        let rule = Rule::Disk(DiskRule {
            files: files.map_err(NemesisError::BadOptions)?,
            slow: self.slow.unwrap_or_default().0,
            stall_fsync: self.stall_fsync.unwrap_or_default().0,
            fail: self.fail,
            error: self.error.unwrap_or_default(),
            nth: self.nth.map(NonZero::get),
            full: self.full,
            lie: self.lie,
            flip: self.flip.map_or(0.0, |share| share.0),
        });
        let scope = self
            .files
            .as_ref()
            .map(|files| format!(" for {files}"))
            .unwrap_or_default();
        let effect = format!("with a faulty disk{scope}: {}", self.effects().join(", "));
        Plan::on_each(self.on.resolve(view, rng)?, &effect, |_| {
            Ok(Action::inject(&rule))
        })
    }
}

impl crate::Fault {
    /// The calls to the disk that it delays or fails.
    pub fn disturbed_calls(&self) -> Vec<Call> {
        let Self::Disk(disk) = self else {
            return Vec::new();
        };
        let mut calls = Vec::from_iter(disk.fail);
        if disk.slow.is_some() {
            calls.extend([Call::Read, Call::Write, Call::Fsync]);
        }
        calls.extend((disk.stall_fsync.is_some() || disk.lie).then_some(Call::Fsync));
        calls.extend(disk.full.then_some(Call::Write));
        calls.extend(disk.flip.map(|_| Call::Read));
        calls
    }
}
