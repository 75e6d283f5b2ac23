//! Starts and stops the injector: the process with the file system, the virtual clock, the relay and the triggers.
//!
//! Each change is recorded in the injector's folder before it is made, so that it can be undone whenever anything was killed.

use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use nix::mount::{MntFlags, umount2};
use serde::{Deserialize, Serialize};

use super::daemons::{Pidfile, State, whole_syncs};
use super::host::iptables::{IpVersion, Table};
use super::host::mounts::Mounts;
use super::host::paths::{self, FileLock};
use super::host::{poll, tools, volatile};
use super::{OWN_PROGRAM, PROGRAM_PATH, busy, logs, unsupported};
use crate::requests::{Effect, Exchange, Request};
use crate::{Setup, server};

const RELAY_CHAIN: &str = "ORDEAL-RELAY";

pub(super) fn file(name: &str) -> PathBuf {
    volatile(&format!("injector/{name}"))
}

pub(crate) fn socket() -> String {
    paths::text(&file("socket"))
}

pub(super) fn is_started() -> bool {
    file("").is_dir()
}

pub(super) fn has_virtual_clock() -> Result<bool> {
    Ok(!paths::matching(&volatile("daemons"), "", ".launcher")?.is_empty())
}

/// Sends the injector one of the commands of its usage text.
pub(super) fn ask(words: &[&str]) -> Result<String> {
    let injector = UnixStream::connect(file("socket")).context("the injector has exited")?;
    // A watchdog must get to its other faults.
    injector.set_read_timeout(Some(Duration::from_secs(180)))?;
    server::ask(&injector, words).map_err(|error| match error.to_string().split_once(": ") {
        Some(("unsupported", reason)) => unsupported(reason).into(),
        Some(("busy", reason)) => busy(reason).into(),
        _ => error,
    })
}

/// The time that a process on the virtual clock sees, in milliseconds.
pub(super) fn virtual_time_ms() -> Result<i64> {
    Ok(tools::run(&[OWN_PROGRAM, "exec", OWN_PROGRAM, "time"])?
        .trim()
        .parse()?)
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StartInjector {
    pub setup: Setup,
    /// The pidfiles of the daemons that start on the virtual clock from now on.
    pub on_virtual_clock: Vec<String>,
    /// Connections to these go through the relay.
    pub peers: Vec<SocketAddr>,
}

impl Request for StartInjector {
    type Reply = ();
    const NAME: &str = "start-injector";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, _: &Exchange) -> Result<()> {
        let _turn = FileLock::exclusive(&volatile("injector.lock"))?;
        ensure!(
            !is_started(),
            "another injector has not been stopped; run `ordeal heal`"
        );
        paths::create_private_folder(&file(""))?;
        paths::append(&file("daemon"), &format!("{}\n", self.setup.pidfile))?;
        self.setup
            .recording
            .iter()
            .try_for_each(|it| paths::remove(Path::new(it)))?;
        let injector = Pidfile::new(file("pid"));
        injector.start_own(
            &file("log"),
            &["serve", &serde_json::to_string(&self.setup)?],
        )?;
        poll(Duration::from_secs(30), || {
            UnixStream::connect(file("socket")).is_ok() || injector.running().is_none()
        });
        if ask(&["check"]).is_err() {
            poll(Duration::from_secs(5), || injector.running().is_none());
            anyhow::bail!("{}", logs::tail(&file("log"), 20));
        }
        paths::append(&whole_syncs::folders_file(), &self.setup.folders.join("\n"))?;
        if !self.on_virtual_clock.is_empty() {
            virtual_time_ms()?;
            ask(&["check"])?;
        }
        for link in self
            .on_virtual_clock
            .iter()
            .map(|it| Pidfile::new(it).file("launcher"))
        {
            paths::create_folder(paths::parent(&link))?;
            paths::remove(&link)?;
            std::os::unix::fs::symlink(PROGRAM_PATH, link)?;
        }
        for version in IpVersion::BOTH {
            let peers: Vec<SocketAddr> = self
                .peers
                .iter()
                .copied()
                .filter(|it| IpVersion::of(it.ip()) == version)
                .collect();
            if let (Some(port), [_, ..]) = (self.setup.relay_port, &peers[..]) {
                paths::append(&redirection_mark(version), "")?;
                let table = Table::new(version, "nat");
                if let Err(error) = table.apply(&redirection(RELAY_CHAIN, port, &peers)) {
                    if !table.is_usable() {
                        // There is nothing to remove, and no way to verify that later.
                        paths::remove(&redirection_mark(version))?;
                    }
                    return Err(error);
                }
            }
        }
        Ok(())
    }
}

fn redirection_mark(version: IpVersion) -> PathBuf {
    file(if version == IpVersion::V4 {
        "redirected"
    } else {
        "redirected6"
    })
}

/// The rules that send connections to the relay, whose own connections are marked.
pub(super) fn redirection(chain: &str, port: u16, peers: &[SocketAddr]) -> Vec<String> {
    let mut rules = vec![
        format!("-N {chain}"),
        format!("-A {chain} -m mark --mark 0x7a12 -j RETURN"),
        format!("-I OUTPUT 1 -j {chain}"),
    ];
    rules.extend(peers.iter().map(|it| {
        format!(
            "-A {chain} -p tcp -d {} --dport {} -j REDIRECT --to-ports {port}",
            it.ip(),
            it.port()
        )
    }));
    rules
}

/// Fails if the injector has exited or has not worked correctly.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckInjector;

impl Request for CheckInjector {
    type Reply = ();
    const NAME: &str = "check-injector";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<()> {
        ask(&["check"])
            .map(drop)
            .map_err(|error| anyhow!("{error:#}\n{}", logs::tail(&file("log"), 3)))
    }
}

/// Makes all writes to the injector's file system durable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SyncInjector;

impl Request for SyncInjector {
    type Reply = ();
    const NAME: &str = "sync-injector";
    const EFFECT: Effect = Effect::Idempotent;

    fn apply(self, _: &Exchange) -> Result<()> {
        ask(&["sync"]).map(drop)
    }
}

/// Removes the injector, if there is one. A running daemon depends on it, and is restarted without it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StopInjector;

impl Request for StopInjector {
    type Reply = ();
    const NAME: &str = "stop-injector";
    const EFFECT: Effect = Effect::Idempotent;

    fn apply(self, _: &Exchange) -> Result<()> {
        stop()
    }
}

/// Also aborts the calls in progress. A killed injector cannot exit while it drops a page that a writer has locked, and
/// that writer waits for the injector's answer.
fn unmount() -> Result<()> {
    for mount in Mounts::read()?.0.iter().rev().filter(|it| it.is_layer()) {
        // A user namespace may forbid force. Both fail for a mount that has gone with another one.
        let _ = umount2(&mount.place, MntFlags::MNT_DETACH | MntFlags::MNT_FORCE)
            .or_else(|_| umount2(&mount.place, MntFlags::MNT_DETACH));
    }
    Ok(())
}

pub(super) fn stop() -> Result<()> {
    if !is_started() {
        return Ok(());
    }
    let _turn = FileLock::exclusive(&volatile("injector.lock"))?;
    let daemon = paths::lines(&file("daemon"))?.pop().map(Pidfile::new);
    let kill_daemon = || daemon.as_ref().map(Pidfile::kill).transpose();
    let killed = kill_daemon();
    unmount()?;
    let was_running = match killed {
        Ok(state) => state == Some(State::Ended),
        // It may have been stuck in the file system.
        Err(_) => kill_daemon()?.is_some(),
    };
    Pidfile::new(file("pid")).kill()?;
    // An injector that was still starting may have mounted more.
    unmount()?;
    ensure!(
        !Mounts::read()?.has_layer(),
        "cannot unmount the injector's file system"
    );
    for version in IpVersion::BOTH
        .into_iter()
        .filter(|it| redirection_mark(*it).exists())
    {
        Table::new(version, "nat").remove_chains(&["OUTPUT"], &[RELAY_CHAIN])?;
    }
    paths::matching(&volatile("daemons"), "", ".launcher")?
        .iter()
        .try_for_each(|it| paths::remove(it))?;
    paths::remove_tree(&file(""))?;
    if let Some(daemon) = daemon.filter(|_| was_running) {
        // The injector is gone, whether or not the daemon can run.
        let _ = daemon.start_again();
    }
    Ok(())
}
