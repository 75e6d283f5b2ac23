//! Decides whether a fault may fill a real disk or shut it down.
//!
//! That is only safe if the disk holds nothing but the system's files and nothing else uses it:
//!
//! - The data is on a whole ext4 or xfs file system other than `/`.
//! - It holds only `/var/lib/ordeal`, `lost+found`, and the paths of the system file.
//! - It is not mounted a second time, in any mount namespace, and nothing is mounted on it. The copies in
//!   the sandboxes of systemd services follow the original and do not count.
//! - No process but the daemon has a file or its working directory on it.
//! - The kernel releases it when it is unmounted. That finds users which the host cannot see.
//!
//! Mounts, processes and, outside a lab, files are checked again before each turn. If another process uses
//! the disk by then, the turn is skipped. After any other change the run fails.

use ordeal_agent::requests::facts::InspectDisk;
pub use ordeal_agent::requests::facts::Ownership;
use ordeal_control::{ControlError, Session};

use crate::System;

/// A check of a disk's mounts and processes, and optionally more.
#[derive(Clone, Copy, Debug)]
pub struct Inspection<'a> {
    pub folder: &'a str,
    /// The pidfile of the daemon whose processes may use the disk.
    pub pidfile: Option<&'a str>,
    /// The system whose files may be on the disk.
    pub system: Option<&'a System>,
    /// Look for files of others.
    pub checks_files: bool,
    /// Unmount the disk and mount it again, which finds users that the host cannot see. The daemon must
    /// not be running.
    pub remounts: bool,
}

impl Inspection<'_> {
    pub async fn run(self, session: &Session) -> Result<Ownership, ControlError> {
        let own = || {
            self.system
                .map(|system| paths(system, session.name()))
                .unwrap_or_default()
        };
        session
            .ask(InspectDisk {
                folder: self.folder.into(),
                pidfile: self.pidfile.map(Into::into),
                own: self.checks_files.then(own),
                remounts: self.remounts,
            })
            .await
    }
}

/// The files and folders of a system on a node.
fn paths(system: &System, node: &str) -> Vec<String> {
    let definition = &system.definition;
    let uploads = system.node(node).and_then(|node| system.uploads(node).ok());
    let uploads = uploads.into_iter().flatten().map(|upload| upload.to);
    let named = definition.data.iter().chain(definition.files.keys());
    let named = named
        .chain(&definition.secret)
        .chain(definition.daemons().map(|(_, daemon)| &daemon.log));
    named
        .cloned()
        .chain(uploads)
        .chain(system.certificate_files())
        .collect()
}
