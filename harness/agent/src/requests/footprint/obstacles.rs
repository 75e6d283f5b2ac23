//! The reasons why a path must be left alone. Each ends with a remedy, if there is one.

use std::path::Path;

use anyhow::Result;

use super::ledger::{Ledger, Mark, before_ordeal};
use crate::requests::host::{paths, processes, volatile};

/// With everything in them.
const SHARED_TREES: &str = "/proc /sys /dev /boot /run/ordeal";
const SHARED_IN_VAR_LIB: &str = "dpkg apt rpm pacman systemd docker containerd containers kubelet ordeal/lab ordeal/daemons ordeal/originals ordeal/proofs";

/// Each entry of these is shared, but a folder further down is not.
const PARENTS_OF_SHARED: &str = "/ /home /usr";
const SHARED_FOLDERS: &str = "/var/lib /var/log /var/cache /var/tmp /var/run /var/spool /var/mail /var/opt /var/local /var/backups \
     /run/lock /run/systemd /run/user /usr/local/bin /usr/local/sbin /usr/local/lib /usr/local/etc /usr/local/share";

const OPERATING_SYSTEM: &str =
    "/etc/ /usr/bin/ /usr/sbin/ /usr/lib /usr/share/ /usr/include/ /bin/ /sbin/ /lib";

pub(super) fn is_shared(folder: &Path) -> bool {
    let parent = paths::parent(folder);
    !parent.starts_with("/dev/shm")
        && (SHARED_TREES.split(' ').any(|it| folder.starts_with(it))
            || SHARED_IN_VAR_LIB
                .split(' ')
                .any(|it| folder.starts_with(Path::new("/var/lib").join(it)))
            || PARENTS_OF_SHARED
                .split(' ')
                .any(|it| parent == Path::new(it))
            || SHARED_FOLDERS.split(' ').any(|it| folder == Path::new(it))
            || folder.iter().any(|it| it == ".ssh"))
}

/// True for a daemon's processes, which may overwrite their environment, and for its parent.
fn is_of_daemon(pid: i32) -> bool {
    let is_pidfile = |word: &String| {
        paths::parent(word.as_ref()) == volatile("daemons")
            && Path::new(word).extension() == Some("pid".as_ref())
    };
    pid > 1
        && (processes::words(pid, "environ")
            .iter()
            .any(|it| it.starts_with("ORDEAL_DAEMON="))
            || processes::words(pid, "cmdline").iter().any(is_pidfile)
            || processes::stat(pid).is_some_and(|it| is_of_daemon(it.ppid)))
}

/// Names a process that has a file open at or below a path, unless it is Ordeal's.
pub(super) fn in_use(path: &Path) -> Option<String> {
    let mut others = processes::all()
        .into_iter()
        .filter(|it| it.pid as u32 != std::process::id());
    let user = others.find(|it| {
        processes::links(it.pid, "fd")
            .iter()
            .any(|link| link.1.starts_with(path))
            && !is_of_daemon(it.pid)
    })?;
    Some(format!(
        "it is in use by {} (process {}); stop that, or name another path in the system file",
        user.comm, user.pid
    ))
}

impl Ledger {
    /// Why a data folder must not be emptied, whoever owns it.
    pub(super) fn place_obstacle(&self, folder: &Path) -> Result<Option<String>> {
        Ok(
            if is_shared(folder) || paths::resolve(&self.home)?.starts_with(folder) {
                Some("other programs need it; name a folder of its own".into())
            } else if folder.exists() && !folder.is_dir() {
                Some("it is not a folder".into())
            } else {
                let below = self.mounts.below(folder).next();
                below.map(|it| format!("a file system is mounted below it, at {}; unmount that, or name another folder", it.display()))
            },
        )
    }

    /// Why the files in a folder that is not Ordeal's cannot be moved away.
    pub(super) fn moving_obstacle(&self, folder: &Path) -> Result<Option<String>> {
        let (is_new, earlier) = (
            !self.is_recorded(Mark::Data, folder)?,
            before_ordeal(folder),
        );
        Ok(
            if is_new
                && OPERATING_SYSTEM
                    .split(' ')
                    .any(|it| paths::text(folder).starts_with(it))
            {
                Some("it has files of the operating system; name a folder of its own".into())
            } else if self.mounts.is_mounted(folder) {
                Some("it is a mount point with files that may not be Ordeal's; delete them yourself, or name a folder inside it".into())
            } else if is_new && paths::exists(&earlier) {
                Some(format!(
                    "it has files that Ordeal did not write, and {} exists; move or delete one of the two",
                    earlier.display()
                ))
            } else {
                in_use(folder)
            },
        )
    }

    /// Why a recorded path cannot be deleted any more.
    pub(super) fn removal_obstacle(&self, mark: Mark, path: &Path) -> Result<Option<String>> {
        let place = if mark == Mark::Data {
            path
        } else {
            paths::parent(path)
        };
        if paths::resolve(place)? != place {
            Ok(Some("a symbolic link leads elsewhere".into()))
        } else if mark == Mark::Data {
            self.place_obstacle(path)
        } else {
            Ok(None)
        }
    }
}
