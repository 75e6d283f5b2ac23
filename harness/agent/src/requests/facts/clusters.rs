//! What the operator wants to know about the nodes on a host.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use rustix::fs::{Access, access, statvfs};
use serde::{Deserialize, Serialize};

use super::network;
use super::ports::{Reach, connect};
use crate::requests::daemons::{Pidfile, State};
use crate::requests::host::{self, lasting, paths, volatile};
use crate::requests::{Effect, Exchange, Request};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterTraces {
    /// The record of each system's cluster.
    pub records: BTreeMap<String, String>,
    /// By `SYSTEM` or `SYSTEM@ROLE`.
    pub daemons: BTreeMap<String, DaemonTraces>,
    /// The data folders of test runs.
    pub tested: Vec<String>,
    pub addresses: BTreeSet<IpAddr>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DaemonTraces {
    pub command: Vec<String>,
    /// Seconds since the Unix epoch.
    pub deployed_s: u64,
    /// False while it is paused.
    pub is_running: bool,
    /// The file `identity.json` in the folder that follows `--data`.
    pub identity: Option<String>,
}

fn data_folder(command: &[String]) -> Option<&str> {
    let joined = || command.iter().find_map(|it| it.strip_prefix("--data="));
    command
        .iter()
        .skip_while(|it| *it != "--data")
        .nth(1)
        .map(String::as_str)
        .or_else(joined)
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SurveyClusters;

impl Request for SurveyClusters {
    type Reply = ClusterTraces;
    const NAME: &str = "survey-clusters";
    const EFFECT: Effect = Effect::None;
    const LIMIT: Duration = Duration::from_secs(30);

    fn apply(self, _: &Exchange) -> Result<ClusterTraces> {
        let mut traces = ClusterTraces {
            tested: paths::lines(&lasting("clusters/tested"))?,
            addresses: network::addresses()?,
            ..ClusterTraces::default()
        };
        for file in paths::matching(&lasting("clusters"), "", ".json")? {
            traces
                .records
                .insert(paths::name(&file.with_extension("")), paths::read(&file)?);
        }
        // The copy that outlasts a reboot has the time of the deployment.
        for (folder, suffix) in [
            (volatile("daemons"), ".pid.start"),
            (lasting("daemons"), ".start"),
        ] {
            for file in paths::matching(&folder, "", suffix)? {
                let (name, command) = (
                    paths::name(&file).trim_end_matches(suffix).to_owned(),
                    Pidfile::command_in(&file)?,
                );
                let daemon = DaemonTraces {
                    deployed_s: file.metadata().map_or(0, |it| it.mtime() as u64),
                    is_running: matches!(Pidfile::named(&name).status()?, State::Running(_)),
                    identity: data_folder(&command).and_then(|it| {
                        std::fs::read_to_string(Path::new(it).join("identity.json")).ok()
                    }),
                    command,
                };
                traces.daemons.insert(name, daemon);
            }
        }
        Ok(traces)
    }
}

/// None if the daemon was never deployed.
fn state(name: &str) -> Result<Option<State>> {
    let daemon = Pidfile::named(name);
    let state = daemon.status()?;
    Ok((state != State::Stopped || daemon.is_deployed()?).then_some(state))
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEvidence {
    /// None if the daemon was never deployed.
    pub state: Option<State>,
    /// True also if a folder cannot be read.
    pub has_data: bool,
    /// The reason why the node cannot write to its disk.
    pub unwritable: Option<String>,
    pub reached: BTreeSet<IpAddr>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExamineNode {
    pub system: String,
    pub data: Vec<String>,
    /// The ports to connect to.
    pub peers: Vec<SocketAddr>,
}

impl Request for ExamineNode {
    type Reply = NodeEvidence;
    const NAME: &str = "examine-node";
    const EFFECT: Effect = Effect::None;
    const LIMIT: Duration = Duration::from_secs(30);

    fn apply(self, _: &Exchange) -> Result<NodeEvidence> {
        let state = state(&self.system)?;
        let reached = self
            .peers
            .iter()
            .zip(connect(&self.peers, 1))
            .filter(|it| it.1 == Reach::Open)
            .map(|it| it.0.ip())
            .collect();
        let folders = self
            .data
            .iter()
            .map(Path::new)
            .filter(|it| paths::exists(it));
        let read_only = folders
            .clone()
            .find(|it| access(*it, Access::WRITE_OK).is_err())
            .map(|it| (it, "read-only"));
        // Some file systems report no blocks at all.
        let full = folders
            .clone()
            .find(|it| statvfs(*it).is_ok_and(|disk| disk.f_bavail == 0 && disk.f_blocks > 0))
            .map(|it| (it, "full"));
        Ok(NodeEvidence {
            state,
            has_data: !folders
                .clone()
                .all(|it| paths::contents(it).is_ok_and(|all| all.is_empty())),
            unwritable: read_only
                .or(full)
                .map(|(folder, problem)| format!("the disk of {} is {problem}", folder.display())),
            reached,
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeMeasures {
    /// Of the whole daemon, and then of each role. None if it was never deployed.
    pub states: Vec<Option<State>>,
    pub data_bytes: u64,
    /// On the fullest disk of a data folder.
    pub free_bytes: Option<u64>,
    pub restarts: u64,
    pub uptime: Option<Duration>,
    pub set_aside: Vec<String>,
    /// The time since the Unix epoch, halfway through the request.
    pub clock: Duration,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MeasureNode {
    pub system: String,
    pub roles: Vec<String>,
    pub data: Vec<String>,
}

impl Request for MeasureNode {
    type Reply = NodeMeasures;
    const NAME: &str = "measure-node";
    const EFFECT: Effect = Effect::None;
    const LIMIT: Duration = Duration::from_secs(30);

    fn apply(self, _: &Exchange) -> Result<NodeMeasures> {
        let (began, mut sizes, mut set_aside) = (host::unix_time(), BTreeMap::new(), Vec::new());
        for folder in self.data.iter().flat_map(|it| paths::resolve(it.as_ref())) {
            sizes.extend(
                paths::walk(&folder)
                    .into_iter()
                    .flatten()
                    .map(|(_, it)| ((it.dev(), it.ino()), it.len())),
            );
            set_aside.extend(
                paths::set_aside_beside(&folder)
                    .into_iter()
                    .flatten()
                    .filter(|it| it.is_dir())
                    .map(|it| paths::text(&it)),
            );
        }
        let names = [self.system.clone()].into_iter().chain(
            self.roles
                .iter()
                .map(|role| format!("{}@{role}", self.system)),
        );
        let parts = Pidfile::named(&self.system).parts()?;
        // A folder may not exist yet.
        let disks = self.data.iter().flat_map(statvfs);
        Ok(NodeMeasures {
            states: names.map(|it| state(&it)).collect::<Result<_>>()?,
            data_bytes: sizes.values().sum(),
            free_bytes: disks.map(|disk| disk.f_bavail * disk.f_frsize).min(),
            restarts: parts
                .iter()
                .map(|part| Ok(part.restarts()?.total))
                .sum::<Result<_>>()?,
            uptime: parts
                .last()
                .and_then(Pidfile::running)
                .as_ref()
                .map(super::running::uptime),
            set_aside,
            clock: (began + host::unix_time()) / 2,
        })
    }
}
