//! Keeps a ledger of the paths that Ordeal writes to on a host, and deletes nothing else.

mod ledger;
mod leftovers;
mod obstacles;
mod removal;
mod taking;
#[cfg(test)]
mod tests;

use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};

pub use removal::{Footprint, RemovalStage};
pub use taking::{PathAction, PathReport, SystemPaths};

use super::host::lasting;
use super::installation;
use crate::requests::{Effect, Exchange, Request};
use ledger::Ledger;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangePaths {
    pub paths: SystemPaths,
    pub action: PathAction,
}

impl Request for ChangePaths {
    type Reply = PathReport;
    const NAME: &str = "change-paths";
    const EFFECT: Effect = Effect::Once;
    const LIMIT: Duration = Duration::from_secs(300);

    fn apply(self, _: &Exchange) -> Result<PathReport> {
        let report = Ledger::open(lasting(""))?.act(&self.paths, self.action)?;
        if report.refused.is_empty() {
            installation::install_if_possible();
        }
        Ok(report)
    }
}

/// What [`PathAction::Claim`] would refuse and move.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckPaths {
    pub paths: SystemPaths,
}

impl Request for CheckPaths {
    type Reply = PathReport;
    const NAME: &str = "check-paths";
    const EFFECT: Effect = Effect::None;
    const LIMIT: Duration = Duration::from_secs(300);

    fn apply(self, _: &Exchange) -> Result<PathReport> {
        Ledger::open(lasting(""))?.check(&self.paths, PathAction::Claim)
    }
}

/// What the deployments of all systems have left.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListFootprint;

impl Request for ListFootprint {
    type Reply = Footprint;
    const NAME: &str = "list-footprint";
    const EFFECT: Effect = Effect::None;
    const LIMIT: Duration = Duration::from_secs(300);

    fn apply(self, _: &Exchange) -> Result<Footprint> {
        let ledger = Ledger::open(lasting(""))?;
        ledger.list(&ledger.own_paths()?)
    }
}

/// The reply has what was restored, kept and blocked.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RemoveFootprint {
    pub stage: RemovalStage,
}

impl Request for RemoveFootprint {
    type Reply = Footprint;
    const NAME: &str = "remove-footprint";
    const EFFECT: Effect = Effect::Once;
    const LIMIT: Duration = Duration::from_secs(300);

    fn apply(self, _: &Exchange) -> Result<Footprint> {
        Ledger::open(lasting(""))?.remove(self.stage)
    }
}
