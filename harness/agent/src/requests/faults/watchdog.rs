//! The watchdog heals all faults of a harness whose heartbeats have stopped.
//!
//! It is a process of its own, so it outlives the agent. If it is killed, the next heartbeat starts another.

use std::io::ErrorKind;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixDatagram;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

use super::healing::{end_lease, heal_all, watchdog_socket};
use super::undo::{NO_LEASE, lease, receipts};
use crate::requests::daemons::login;
use crate::requests::host::{bell, paths, tools, volatile};
use crate::requests::{Effect, Exchange, Request};
use crate::requests::{OWN_PROGRAM, layers};

/// Lets a harness install faults.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Watch {
    pub tag: String,
    /// The longest time between two heartbeats.
    pub patience: Duration,
}

impl Request for Watch {
    type Reply = ();
    const NAME: &str = "watch";
    const EFFECT: Effect = Effect::Idempotent;

    fn apply(self, _: &Exchange) -> Result<()> {
        // The injector belongs to the run that has started it, whose watchdog is the first.
        if layers::is_started() && !layers::file("tag").exists() {
            paths::append(&layers::file("tag"), &format!("{}\n", self.tag))?;
        }
        paths::create_folder(&volatile("undo"))?;
        paths::remove_tree(&receipts(&self.tag))?;
        paths::replace(
            &lease(&self.tag),
            0o644,
            &self.patience.as_millis().to_string(),
        )?;
        beat(&self.tag)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Heartbeat {
    pub tag: String,
}

impl Request for Heartbeat {
    type Reply = ();
    const NAME: &str = "heartbeat";
    const EFFECT: Effect = Effect::Idempotent;

    fn apply(self, _: &Exchange) -> Result<()> {
        beat(&self.tag)
    }
}

/// Ends a watchdog without healing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Unwatch {
    pub tag: String,
}

impl Request for Unwatch {
    type Reply = ();
    const NAME: &str = "unwatch";
    const EFFECT: Effect = Effect::Idempotent;

    fn apply(self, _: &Exchange) -> Result<()> {
        end_lease(&self.tag)?;
        paths::remove_tree(&receipts(&self.tag))
    }
}

pub(super) fn beat(tag: &str) -> Result<()> {
    static STARTING: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    let (_turn, patience_ms, socket) = (
        STARTING.lock(),
        paths::read(&lease(tag))?,
        watchdog_socket(tag),
    );
    ensure!(!patience_ms.is_empty(), NO_LEASE);
    if bell::ring(&socket) {
        return Ok(());
    }
    login::outlast()?;
    paths::remove(&socket)?;
    let mut watchdog = tools::command(&[OWN_PROGRAM, "watchdog", tag, &patience_ms]);
    watchdog.stdin(OwnedFd::from(UnixDatagram::bind(&socket)?));
    watchdog
        .stdout(Stdio::null())
        .stderr(paths::open_to_append(&volatile("watchdog.log"))?);
    tools::start_detached(watchdog)
}

/// Its stdin is the socket. The kernel's timeouts do not depend on the wall clock, which a fault may have set.
pub(crate) fn run(tag: &str, patience_ms: &str) -> Result<()> {
    let heartbeats = UnixDatagram::from(std::io::stdin().as_fd().try_clone_to_owned()?);
    heartbeats.set_read_timeout(Some(Duration::from_millis(patience_ms.parse()?)))?;
    let log = |line: String| _ = paths::append(&volatile("watchdog.log"), &(line + "\n"));
    while lease(tag).exists() {
        if heartbeats
            .recv(&mut [0])
            .is_err_and(|it| it.kind() != ErrorKind::Interrupted)
            && lease(tag).exists()
        {
            log(format!(
                "no heartbeat from harness {tag} for {patience_ms} ms: healing"
            ));
            if let Err(error) = heal_all(tag) {
                log(format!("{error:#}"));
            }
        }
    }
    Ok(())
}
