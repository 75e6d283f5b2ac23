//! Namespaces and mounts, for both the keeper and the nodes.

use std::path::Path;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use super::ClusterError;

/// Moves to new namespaces, and makes later mounts invisible outside.
pub(super) fn make_namespaces(flags: CloneFlags) -> Result<(), ClusterError> {
    unshare(flags)
        .map_err(|errno| ClusterError::failed("cannot create namespaces", errno.desc()))?;
    let private = MsFlags::MS_PRIVATE | MsFlags::MS_REC;
    mount(None::<&str>, "/", None::<&str>, private, None::<&str>)
        .map_err(|errno| ClusterError::failed("cannot make mounts private", errno.desc()))
}

/// Mounts `/proc` for this process's own PID namespace.
pub(super) fn mount_proc() -> Result<(), ClusterError> {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), flags, None::<&str>)
        .map_err(|errno| ClusterError::failed("cannot mount /proc", errno.desc()))
}

/// Bind-mounts `source` at `place`.
pub(super) fn bind(source: &Path, place: &Path) -> Result<(), ClusterError> {
    let (kind, flags) = (None::<&str>, MsFlags::MS_BIND);
    mount(Some(source), place, kind, flags, None::<&str>)
        .map_err(ClusterError::path("mount", place))
}
