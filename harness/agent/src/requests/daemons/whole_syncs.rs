//! Passes a daemon's calls of `sync` and `syncfs` on to the injector's file system.
//!
//! Linux does not pass these to FUSE. A power cut would then undo writes that the daemon has rightly taken for durable. So
//! the daemon's parent traps both calls, and lets them return only when the injector has made all writes durable. It does not
//! matter which file system a call names: without the injector, the data folders would be part of their parents'.

use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::thread;

use anyhow::{Context, Result, ensure};
use ordeal_sys::trap::{Answer, Trap, Trapped};

use super::pidfile::Pidfile;
use crate::requests::host::{paths, volatile};
use crate::server;

/// Lists the folders that the injector has mounted, one on each line.
pub(crate) fn folders_file() -> PathBuf {
    volatile("injector/folders")
}

/// Exists if a daemon's calls may not have reached the injector, and says why.
fn failure_file() -> PathBuf {
    volatile("injector/syncs-missed")
}

pub(super) fn has_folders() -> Result<bool> {
    Ok(!paths::read(&folders_file())?.is_empty())
}

/// Keeps all later power cuts from undoing writes, unless the injector has ended.
pub(super) fn note_failure(error: &anyhow::Error) -> Result<()> {
    if !has_folders()? {
        return Ok(());
    }
    paths::replace(&failure_file(), 0o644, &format!("{error:#}"))
}

/// Fails unless the injector knows of each `sync` and `syncfs` of a daemon that has just been killed.
pub(crate) fn require_all_passed_on(daemon: &Pidfile) -> Result<()> {
    for part in daemon.parts()?.iter().filter(|part| part.is_container()) {
        part.await_parent()?;
    }
    let why = paths::read(&failure_file())?;
    ensure!(
        why.is_empty(),
        "cannot cut the power faithfully, because sync() and syncfs() do not reach the data folders: {why}"
    );
    Ok(())
}

/// Starts a daemon, with a trap if the injector has mounted any folder.
pub(super) fn spawn(command: &mut Command) -> Result<Child> {
    if !has_folders()? {
        return Ok(command.spawn()?);
    }

    // In a thread of its own, because the trap applies to the thread that sets it.
    let start = || (Trap::set(Trapped::Sync), command.spawn());
    let (trap, child) =
        thread::scope(|scope| scope.spawn(start).join().expect("it does not panic"));

    thread::spawn(move || {
        let served = trap
            .map_err(anyhow::Error::from)
            .and_then(|trap| serve(&trap));
        served.or_else(|error| note_failure(&error))
    });
    Ok(child?)
}

fn serve(trap: &Trap) -> Result<()> {
    loop {
        let call = match trap.receive() {
            Ok(Some(call)) => call,
            Ok(None) => return Ok(()),
            // A signal has interrupted this thread, or the call.
            Err(error) if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::NotFound) => {
                continue;
            }
            Err(error) => return Err(error.into()),
        };

        // The daemon must not take its writes for durable if they are not.
        let answer = sync_folders().map_or(Answer::Errno(libc::EIO), |()| Answer::Proceed);
        trap.answer(&call, answer);
    }
}

pub(super) fn sync_folders() -> Result<()> {
    let folders = paths::read(&folders_file())?;
    if folders.is_empty() {
        return Ok(());
    }

    // The kernel still has the pages that were changed through a mapping.
    for folder in folders.lines() {
        rustix::fs::syncfs(File::open(folder)?)?;
    }
    let injector =
        UnixStream::connect(volatile("injector/socket")).context("the injector has exited")?;
    server::ask(&injector, &["sync"]).map(drop)
}
