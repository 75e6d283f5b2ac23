//! Namespaces and mounts, for both the keeper and the nodes.

use std::path::Path;
use std::process::Command;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use super::ClusterError;

/// Moves to new network, mount, UTS and IPC namespaces, and makes later mounts invisible outside.
pub(super) fn make_namespaces() -> Result<(), ClusterError> {
    let flags = CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC;
    unshare(flags).map_err(ClusterError::io("cannot create namespaces"))?;
    let private = MsFlags::MS_PRIVATE | MsFlags::MS_REC;
    mount(None::<&str>, "/", None::<&str>, private, None::<&str>)
        .map_err(ClusterError::io("cannot make mounts private"))
}

/// Starts a command as the first process of a new PID namespace. This process must not start any
/// other child afterwards.
pub(super) fn spawn_init(command: &mut Command, name: &str) -> Result<(), ClusterError> {
    unshare(CloneFlags::CLONE_NEWPID).map_err(ClusterError::io("cannot create namespaces"))?;
    let failed = ClusterError::io(format!("cannot start {name}"));
    command.spawn().map(drop).map_err(failed)
}

/// Mounts `/proc` for this process's own PID namespace.
pub(super) fn mount_proc() -> Result<(), ClusterError> {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), flags, None::<&str>)
        .map_err(ClusterError::io("cannot mount /proc"))
}

/// Bind-mounts `source` at `place`.
pub(super) fn bind(source: &Path, place: &Path) -> Result<(), ClusterError> {
    let (kind, flags) = (None::<&str>, MsFlags::MS_BIND);
    mount(Some(source), place, kind, flags, None::<&str>)
        .map_err(ClusterError::path("mount", place))
}
