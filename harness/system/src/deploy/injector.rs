//! Starts `ordeal-injector` on a node before its daemon, and stops it after the run.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use ordeal_agent::Setup;
use ordeal_agent::requests::OWN_PROGRAM;
use ordeal_agent::requests::files::FileChange;
use ordeal_agent::requests::layers::{CheckInjector, StartInjector, StopInjector, SyncInjector};
use ordeal_control::cluster::Kind;
use ordeal_control::daemon::Daemon;
use ordeal_control::{Call, Channel, Session};

use super::disk::{Inspection, Ownership};
use crate::{Node, System};

/// The file of a node for the changes to its data folders.
const RECORDING_PATH: &str = "/var/tmp/ordeal-recording";

const RELAY_PORT: u16 = 7719;

/// A part of the injector. A run only gets those that its faults and conditions need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Layer {
    /// The file system over the data folders.
    Disk,
    /// The same, unless the data is on a disk of its own that can be filled and shut down.
    DiskIfShared,
    /// In a lab the same, to imitate a reset. Other hosts are really reset, and need none.
    DiskInLab,
    /// The file system, with what a strict power cut needs.
    StrictDisk,
    /// The file system, with a recording of all changes.
    Recording,
    Clock,
    Relay,
    Log,
}

/// Starts the injector. Returns false if the node needs none.
pub(super) async fn start(
    session: &Session,
    kind: Kind,
    system: &System,
    node: &Node,
    daemon: &Daemon,
    layers: &BTreeSet<Layer>,
) -> Result<bool> {
    let definition = &system.definition;
    let mut layers = layers.clone();
    let imitates_reset = layers.remove(&Layer::DiskInLab) && kind == Kind::Lab;
    // The volumes of services are on the machine's own disk.
    if (layers.remove(&Layer::DiskIfShared) || imitates_reset)
        && (kind == Kind::Services || !has_own_disk(session, system).await?)
    {
        layers.insert(Layer::Disk);
    }
    let [is_strict, records] = [Layer::StrictDisk, Layer::Recording].map(|it| layers.contains(&it));
    if is_strict || records {
        layers.insert(Layer::Disk);
    }
    if layers.is_empty() {
        return Ok(false);
    }
    let messages = definition
        .messages
        .as_ref()
        .filter(|_| layers.contains(&Layer::Relay));
    let logs = daemon.roles.iter().map(|role| role.log.clone());
    let setup = Setup {
        pidfile: daemon.pidfile.clone(),
        log: daemon.log.clone(),
        other_logs: logs.filter(|log| *log != daemon.log).collect(),
        folders: if layers.contains(&Layer::Disk) {
            definition.data.clone()
        } else {
            Vec::new()
        },
        is_strict,
        recording: records.then(|| RECORDING_PATH.to_owned()),
        relay_port: messages.map(|_| RELAY_PORT),
        frame: messages.and_then(|messages| messages.frame),
    };
    let shifted = daemon
        .parts()
        .into_iter()
        .filter(|_| layers.contains(&Layer::Clock));
    let on_virtual_clock = shifted.map(|(_, part)| part.pidfile.clone()).collect();
    let mut peers = Vec::new();
    for peer in system
        .nodes
        .iter()
        .filter(|peer| messages.is_some() && peer.name != node.name)
    {
        let (address, ports) = (
            peer.peer_address.parse()?,
            system.message_ports(peer).map_err(anyhow::Error::msg)?,
        );
        peers.extend(ports.into_iter().map(|port| SocketAddr::new(address, port)));
    }
    session
        .ask(StartInjector {
            setup,
            on_virtual_clock,
            peers,
        })
        .await?;
    Ok(true)
}

/// True if faults may fill and shut down the disks of all data folders.
async fn has_own_disk(session: &Session, system: &System) -> Result<bool> {
    for folder in &system.definition.data {
        let inspection = Inspection {
            folder,
            pidfile: None,
            system: Some(system),
            checks_files: true,
            remounts: true,
        };
        if let Ownership::Shared(why) | Ownership::Used(why) = inspection.run(session).await? {
            tracing::info!(host = session.name(), "disk faults use FUSE: {why}");
            return Ok(false);
        }
    }
    Ok(true)
}

/// Makes all writes to the file system durable.
pub(super) async fn sync(session: &Session) -> Result<()> {
    Ok(session.ask(SyncInjector).await?)
}

/// Moves the recording of a stopped node to this machine. If it `compares`, it returns a path at which the
/// real data differs from the end of the recording, if there is one.
pub async fn fetch_recording(
    session: &Session,
    local: &Path,
    compares: bool,
) -> Result<Option<String>> {
    let mut difference = None;
    if compares {
        let output = session
            .run([OWN_PROGRAM, "compare", RECORDING_PATH])
            .await?;
        difference = output.stdout.lines().next().map(str::to_owned);
    }
    session
        .download(Call::new(["cat", RECORDING_PATH]), local)
        .await?;
    session
        .change_file(RECORDING_PATH, FileChange::Remove)
        .await?;
    Ok(difference)
}

/// Starts the program that rebuilds the states of a recording on a node. It replaces the node's data.
pub async fn start_rebuilder(session: &Session, recording: &Path) -> Result<Channel> {
    session.upload(recording, RECORDING_PATH, 0o600).await?;
    let call = Call::new([OWN_PROGRAM, "rebuild", RECORDING_PATH]);
    Ok(session.open_channel(&call.limit(Duration::ZERO)).await?)
}

/// Fails if the injector has exited or has not worked correctly.
pub(super) async fn check(session: &Session) -> Result<()> {
    let checked = session.ask(CheckInjector).await;
    checked.with_context(|| format!("the injector failed on {}", session.name()))
}

/// Removes the injector, including one that a killed run has left behind.
pub(super) async fn stop(session: &Session) -> Result<()> {
    Ok(session.ask(StopInjector).await?)
}
