//! Questions about a host.

mod clusters;
mod disks;
mod fitness;
mod network;
mod ports;
mod running;

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};

pub use clusters::{
    ClusterTraces, DaemonTraces, ExamineNode, MeasureNode, NodeEvidence, NodeMeasures,
    SurveyClusters,
};
pub use disks::{InspectDisk, Ownership};
pub use fitness::{Equipment, FindMissing, Fitness, SurveyEquipment, TryHost};
pub use network::{HostAddresses, HostSockets, Protocol, Socket, SurveyAddresses, SurveySockets};
pub use ports::{Connect, FindFirewall, Firewall, Listen, Listeners, Reach};
pub use running::{ExamineProcesses, RunningProcess};

use super::host::{self, paths, processes};
use crate::requests::{Effect, Exchange, Request};

/// The time since the Unix epoch.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReadClock;

impl Request for ReadClock {
    type Reply = Duration;
    const NAME: &str = "clock";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Duration> {
        Ok(host::unix_time())
    }
}

/// A text that changes when a host reboots, and when a container is restarted or replaced: the ID of the kernel's boot, the start
/// time of the first process, and the inode of a folder that is kept in memory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AskIncarnation;

impl Request for AskIncarnation {
    type Reply = String;
    const NAME: &str = "incarnation";
    const EFFECT: Effect = Effect::None;
    const LIMIT: Duration = Duration::from_secs(30);

    fn apply(self, _: &Exchange) -> Result<String> {
        let (first, folder) = (
            processes::stat(1).map(|it| it.starttime),
            host::volatile("").metadata().ok().map(|it| it.ino()),
        );
        Ok(format!(
            "{}{first:?} {folder:?}",
            paths::read(Path::new("/proc/sys/kernel/random/boot_id"))?
        ))
    }
}
