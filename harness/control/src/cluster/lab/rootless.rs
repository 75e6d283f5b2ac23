//! Labs without root.
//!
//! The process joins a user namespace in which it is root, and the rest of the lab works as usual.
//! `sshd` and many databases switch to users of their own, so the namespace also gets the user's
//! subordinate IDs from `/etc/subuid` and `/etc/subgid`.
//!
//! A process cannot leave a user namespace, and one command may visit several labs. So all labs and
//! commands of a user share one namespace. It disappears with the last of them.

use std::fs::{self, DirBuilder, File};
use std::io::{ErrorKind, Read};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sched::{CloneFlags, setns};
use nix::unistd::{User, getegid, geteuid};

use super::{ClusterError, processes};
use crate::programs;

/// Enough IDs to include `nobody`, 65534.
const SUBORDINATE_IDS: u32 = 65_535;

/// How long a finished thread may take to exit on a busy machine.
const THREAD_EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// True unless this process is the machine's root user.
pub fn is_rootless() -> bool {
    // Inside the namespace, the files of the machine's root belong to `nobody`.
    !geteuid().is_root() || fs::metadata("/etc").is_ok_and(|etc| etc.uid() != 0)
}

/// Gives this process the privileges that labs need. Does nothing if it has them already.
///
/// The kernel only allows this while the process has a single thread.
pub fn acquire_privileges() -> Result<(), ClusterError> {
    if geteuid().is_root() {
        return Ok(());
    }
    let users = IdMap::read("/etc/subuid", geteuid().as_raw())?;
    let groups = IdMap::read("/etc/subgid", getegid().as_raw())?;
    // Two commands must not create a namespace each.
    let folder = folder()?;
    let lock = File::open(&folder).map_err(ClusterError::path("open", &folder))?;
    lock.lock().map_err(ClusterError::path("lock", &folder))?;
    let note = folder.join("namespace");
    let namespace = match find_namespace(&note, &users) {
        Some(namespace) => namespace,
        None => create_namespace(&users, &groups)?,
    };
    join(&namespace).map_err(forbidden)?;
    let name = namespace_name("self").unwrap_or_default();
    fs::write(&note, name).map_err(ClusterError::path("write", &note))
}

/// Joins a user namespace. The kernel still counts a thread for a moment after it has been joined,
/// and refuses with `EINVAL` meanwhile.
fn join(namespace: &File) -> nix::Result<()> {
    let deadline = Instant::now() + THREAD_EXIT_TIMEOUT;
    loop {
        match setns(namespace, CloneFlags::CLONE_NEWUSER) {
            Err(Errno::EINVAL) if Instant::now() < deadline => sleep(Duration::from_millis(1)),
            result => return result,
        }
    }
}

/// The private folder for this user's labs. It is not in the home folder, which may be on a network
/// file system that refuses subordinate IDs.
pub(super) fn folder() -> Result<PathBuf, ClusterError> {
    let folder = PathBuf::from(format!("/var/tmp/ordeal-{}", user_on_machine()));
    match DirBuilder::new().mode(0o700).create(&folder) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            return Err(ClusterError::path("create", &folder)(error));
        }
        _ => {}
    }
    let found = fs::symlink_metadata(&folder).map_err(ClusterError::path("read", &folder))?;
    if !found.is_dir() || found.uid() != geteuid().as_raw() || found.mode() & 0o777 != 0o700 {
        return Err(ClusterError::failed(
            format!("cannot use {}", folder.display()),
            "it is not a private folder of this user; ask its owner to remove it",
        ));
    }
    Ok(folder)
}

/// The user's ID outside of the namespace.
fn user_on_machine() -> u32 {
    match user_map("self")[..] {
        [0, outside, ..] if geteuid().is_root() => outside,
        _ => geteuid().as_raw(),
    }
}

/// Maps root to the user's own ID, and all other IDs to subordinate ones.
#[derive(Debug)]
struct IdMap {
    own: u32,
    first_subordinate: u32,
}

impl IdMap {
    fn read(file: &str, own: u32) -> Result<Self, ClusterError> {
        let id = geteuid().to_string();
        let user = User::from_uid(geteuid()).ok().flatten();
        let name = user.map_or_else(|| id.clone(), |user| user.name);
        let table = fs::read_to_string(file).unwrap_or_default();
        let Some(first_subordinate) = find_range(&table, [&name, &id]) else {
            return Err(ClusterError::Unprivileged {
                why: format!("{name} has no range of 65536 IDs in {file}"),
                fix: format!(
                    "assign an unused one: usermod --add-subuids 1000000-1065535 --add-subgids \
                     1000000-1065535 {name}"
                ),
            });
        };
        Ok(Self {
            own,
            first_subordinate,
        })
    }

    /// The numbers of `/proc/PID/uid_map`: first ID inside, first ID outside, count.
    fn numbers(&self) -> [u32; 6] {
        [0, self.own, 1, 1, self.first_subordinate, SUBORDINATE_IDS]
    }

    /// Installs the map with `newuidmap` or `newgidmap`.
    fn install(&self, tool: &str, pid: u32) -> Result<(), ClusterError> {
        let program = programs::find(tool).ok_or_else(|| ClusterError::Unprivileged {
            why: format!("{tool} is not installed"),
            fix: "install it: apt-get install uidmap".into(),
        })?;
        let output = Command::new(program)
            .arg(pid.to_string())
            .args(self.numbers().map(|number| number.to_string()))
            .output()
            .map_err(ClusterError::io(format!("cannot run {tool}")))?;
        if output.status.success() {
            return Ok(());
        }
        Err(forbidden(String::from_utf8_lossy(&output.stderr).trim()))
    }
}

/// The start of the user's first range that is large enough. Lines are `USER:START:COUNT`.
fn find_range(table: &str, name_and_id: [&str; 2]) -> Option<u32> {
    table.lines().find_map(|line| {
        let (owner, range) = line.split_once(':')?;
        let (start, count) = range.split_once(':')?;
        let is_enough = count.parse::<u32>().ok()? >= SUBORDINATE_IDS;
        (is_enough && name_and_id.contains(&owner)).then_some(start.parse().ok()?)
    })
}

fn user_map(pid: &str) -> Vec<u32> {
    let map = fs::read_to_string(format!("/proc/{pid}/uid_map")).unwrap_or_default();
    map.split_whitespace().flat_map(str::parse).collect()
}

/// The kernel's name for the user namespace of a process, such as `user:[4026532301]`.
fn namespace_name(pid: &str) -> Option<String> {
    let link = fs::read_link(format!("/proc/{pid}/ns/user")).ok()?;
    link.into_os_string().into_string().ok()
}

/// The namespace that an earlier command recorded, if a process still uses it.
fn find_namespace(note: &Path, users: &IdMap) -> Option<File> {
    let noted = fs::read_to_string(note).ok()?;
    processes::all()
        .map(|process| process.pid.to_string())
        .filter(|pid| namespace_name(pid).as_ref() == Some(&noted))
        // The kernel reuses names.
        .filter(|pid| user_map(pid) == users.numbers())
        .find_map(|pid| File::open(format!("/proc/{pid}/ns/user")).ok())
}

/// Creates a namespace in a child process, because its IDs must be mapped from outside.
fn create_namespace(users: &IdMap, groups: &IdMap) -> Result<File, ClusterError> {
    // AppArmor may allow the namespace but deny its capabilities, which `--mount` reveals.
    let mut child = Command::new("unshare")
        .args(["--user", "--mount", "sh", "-c", "echo; read -r _"])
        .env("PATH", programs::PATH)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(ClusterError::io("cannot run unshare"))?;
    let stdout = child.stdout.as_mut().expect("stdout is piped");
    let is_created = stdout.read_exact(&mut [0]).is_ok();
    let namespace = is_created.then(|| {
        users.install("newuidmap", child.id())?;
        groups.install("newgidmap", child.id())?;
        let path = PathBuf::from(format!("/proc/{}/ns/user", child.id()));
        File::open(&path).map_err(ClusterError::path("open", &path))
    });
    let output = child.wait_with_output();
    let output = output.map_err(ClusterError::io("cannot wait for unshare"))?;
    namespace.unwrap_or_else(|| Err(forbidden(String::from_utf8_lossy(&output.stderr).trim())))
}

fn forbidden(detail: impl std::fmt::Display) -> ClusterError {
    ClusterError::Unprivileged {
        why: format!("no access to a user namespace ({detail})"),
        fix: "check the kernel settings user.max_user_namespaces and \
              kernel.apparmor_restrict_unprivileged_userns"
            .into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_must_be_the_users_own_and_large_enough() {
        let table = "# comment\nann:100000:65536\nbob:200000:1000\n1001:300000:65536\n";
        assert_eq!(find_range(table, ["ann", "1000"]), Some(100_000));
        assert_eq!(find_range(table, ["bob", "1001"]), Some(300_000));
        assert_eq!(find_range(table, ["an", "100"]), None);
    }
}
