//! Passes a daemon's calls of `sync` and `syncfs` on to the injector's file system.
//!
//! Linux does not pass these to FUSE. A power cut would then undo writes that the daemon has rightly taken for durable. So
//! the daemon's parent traps both calls, and lets them return only when the injector has made all writes durable. It does not
//! matter which file system a call names: without the injector, the data folders would be part of their parents'.

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::thread;

use anyhow::{Context, Result};
use ordeal_sys::trap::{Answer, Trap, Trapped};

use crate::requests::host::{paths, volatile};
use crate::server;

/// Lists the folders that the injector has mounted, one on each line.
pub(crate) fn folders_file() -> PathBuf {
    volatile("injector/folders")
}

/// Starts a daemon, with a trap if the injector has mounted any folder. Failures of the trap are told in its `log`.
pub(super) fn spawn(command: &mut Command, log: PathBuf) -> Result<Child> {
    if paths::read(&folders_file())?.is_empty() {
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
        if let (Err(error), Ok(mut log)) = (served, paths::open_to_append(&log)) {
            // The disk may be full.
            let _ = writeln!(
                log,
                "ordeal: sync() and syncfs() do not reach the data folders: {error:#}"
            );
        }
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

fn sync_folders() -> Result<()> {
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
