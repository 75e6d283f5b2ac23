//! Gives up the privileges of root.

use anyhow::Context;
use nix::unistd::{User, geteuid, setgid, setgroups, setuid};

/// Changes the user of all threads. A process that is not root keeps its user.
pub(super) fn switch_to(name: &str) -> anyhow::Result<()> {
    let user = User::from_name(name)?.context("no such user")?;
    if geteuid().is_root() {
        setgroups(&[])?;
        setgid(user.gid)?;
        setuid(user.uid)?;
    }
    Ok(())
}
