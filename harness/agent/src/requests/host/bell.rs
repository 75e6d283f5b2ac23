//! Wakes those who wait for another process to change a file.
//!
//! A bell is a Unix socket in a folder that only root can enter. `inotify` would not do: all nodes of a lab share a limit of 128.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

use super::{paths, volatile};

/// Create it before looking at the file, so that no change is missed.
pub(crate) struct Bell {
    socket: UnixDatagram,
    path: PathBuf,
}

impl Bell {
    pub(crate) fn new() -> Result<Self> {
        paths::create_private_folder(&volatile("bells"))?;
        let path = volatile("bells").join(paths::random_name());
        let socket = UnixDatagram::bind(&path)
            .with_context(|| format!("cannot create {}", path.display()))?;
        Ok(Self { socket, path })
    }

    /// Returns when the bell has rung, or after `limit`.
    pub(crate) fn wait(&self, limit: Duration) {
        let _ = self
            .socket
            .set_read_timeout(Some(limit))
            .and_then(|()| self.socket.recv(&mut [0]));
    }

    /// Ends all waits, now and later.
    pub(crate) fn close(&self) {
        let _ = self.socket.shutdown(std::net::Shutdown::Read);
    }
}

impl Drop for Bell {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// Returns false if nobody listens.
pub(crate) fn ring(path: &Path) -> bool {
    let sent = UnixDatagram::unbound().and_then(|socket| {
        socket.set_nonblocking(true)?;
        socket.send_to(&[0], path)
    });
    !sent.is_err_and(|it| {
        matches!(
            it.kind(),
            ErrorKind::ConnectionRefused | ErrorKind::NotFound
        )
    })
}

pub(crate) fn ring_all() {
    for path in paths::entries(&volatile("bells")).unwrap_or_default() {
        if !ring(&path) {
            let _ = fs::remove_file(path);
        }
    }
}
