//! Finds out what this machine allows, before anything is built.

use std::process::{Command, Stdio};

/// True if the effective user is root. Reads `/proc` to avoid a dependency.
pub(crate) fn is_root() -> bool {
    std::fs::read_to_string("/proc/self/status").is_ok_and(|status| {
        let line = status.lines().find_map(|line| line.strip_prefix("Uid:"));
        line.is_some_and(|uids| uids.split_whitespace().nth(1) == Some("0"))
    })
}

/// Tries to create the namespaces of a lab. Returns what prevents that, and what to do.
pub(crate) fn obstacle_to_labs() -> Option<String> {
    if !cfg!(target_os = "linux") {
        return Some("labs need Linux; see \"macOS and Windows\" in docs/install.md".into());
    }
    let mut unshare = Command::new("unshare");
    let remedy = if is_root() {
        "in a container, root needs more rights: start it with --privileged"
    } else {
        unshare.arg("--map-root-user");
        "run this as root, or see \"Without root\" in docs/install.md"
    };
    unshare.args(["--net", "--pid", "--fork", "--mount-proc", "true"]);
    let why = match unshare.stdin(Stdio::null()).output() {
        Ok(output) if output.status.success() => return None,
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => return Some(format!("cannot run unshare: {error}; install util-linux")),
    };
    Some(format!(
        "cannot create the namespaces of a lab: {why}; {remedy}"
    ))
}
