//! Users, and the login that the agent runs in.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;

use crate::requests::host::{paths, poll, processes, tools};

/// Returns false if the user exists already.
pub(crate) fn provide_user(user: &str) -> Result<bool> {
    if tools::run(&["id", "--", user]).is_ok() {
        return Ok(false);
    }
    let argv = [
        "useradd",
        "--system",
        "--no-create-home",
        "--home-dir",
        "/",
        "--shell",
        "/bin/false",
        "--",
        user,
    ];
    tools::run(&argv).with_context(|| format!("cannot create the user {user}"))?;
    Ok(true)
}

fn is_in_session() -> bool {
    let groups = paths::lines(Path::new("/proc/self/cgroup")).unwrap_or_default();
    groups.iter().any(|it| {
        it.strip_suffix(".scope")
            .is_some_and(|it| it.contains("/session-"))
    })
}

fn is_traced_by_sudo() -> bool {
    let tracer = procfs::process::Process::myself().and_then(|it| it.status());
    let tracer = tracer.map(|it| processes::stat(it.tracerpid));
    matches!(tracer, Ok(Some(it)) if it.comm == "sudo")
}

/// Moves the agent out of its login session, if systemd would kill its children at the logout.
pub(crate) fn outlast() -> Result<()> {
    static IS_SAFE: Mutex<bool> = Mutex::new(false);
    let mut is_safe = IS_SAFE.lock();
    ensure!(
        *is_safe || !is_traced_by_sudo(),
        "sudo traces all that it starts, so no daemon can outlast the login; turn off `log_subcmds` and \
         `intercept` for this user in sudoers, as in `Defaults:USER !log_subcmds, !intercept`"
    );
    let busctl = |words: &str| {
        tools::run(
            &["busctl"]
                .into_iter()
                .chain(words.split(' '))
                .collect::<Vec<_>>(),
        )
    };
    let asking = "get-property org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager KillUserProcesses";
    if !*is_safe
        && Path::new("/run/systemd/system").is_dir()
        && is_in_session()
        && paths::read(Path::new("/proc/1/comm"))? == "systemd\n"
        && busctl(asking).is_ok_and(|it| it.trim() == "b true")
    {
        let move_with = |count: u8, more: &str| {
            busctl(&format!(
                "--quiet call org.freedesktop.systemd1 /org/freedesktop/systemd1 org.freedesktop.systemd1.Manager \
                 StartTransientUnit ssa(sv)a(sa(sv)) ordeal-{}.scope fail {count} PIDs au 1 {}{more} 0",
                paths::random_name(),
                std::process::id()
            ))
        };
        // Without this policy, one kill for lack of memory stops the whole scope. Before version 253, scopes have none.
        let moved = move_with(2, " OOMPolicy s continue").or_else(|_| move_with(1, ""));
        ensure!(
            moved.is_ok() && poll(Duration::from_secs(15), || !is_in_session()),
            "cannot outlast the login; set KillUserProcesses=no in /etc/systemd/logind.conf"
        );
    }
    *is_safe = true;
    Ok(())
}
