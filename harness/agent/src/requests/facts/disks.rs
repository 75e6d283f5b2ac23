//! Finds out whether a folder is on a disk that nothing but the system uses.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use rustix::fs::{major, minor};
use serde::{Deserialize, Serialize};

use crate::requests::daemons::Pidfile;
use crate::requests::host::mounts::{Mount, Mounts};
use crate::requests::host::{lasting, paths, poll, processes, tools};
use crate::requests::{Effect, Exchange, Request};

/// The users of the disk that a folder is on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ownership {
    /// The injector's file system is mounted, so faults do not reach the disk.
    Layer,
    /// Only the system uses it.
    Own,
    /// It is not a separate disk, or has other files or mounts. Carries the reason.
    Shared(String),
    /// Another process uses it at the moment. Carries the reason.
    Used(String),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InspectDisk {
    pub folder: PathBuf,
    /// The daemon whose processes may use the disk.
    pub pidfile: Option<PathBuf>,
    /// The system's paths. If they are given, the disk may have no others but Ordeal's own folder.
    pub own: Option<Vec<String>>,
    /// Unmount the disk and mount it again, which finds users that the host cannot see.
    pub remounts: bool,
}

impl Request for InspectDisk {
    type Reply = Ownership;
    const NAME: &str = "inspect-disk";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, _: &Exchange) -> Result<Ownership> {
        let (mounts, folder) = (Mounts::read()?, paths::resolve(&self.folder)?);
        if mounts.has_layer() {
            return Ok(Ownership::Layer);
        }
        let Some(disk) = mounts
            .holding(&folder)
            .filter(|it| it.place != Path::new("/"))
        else {
            return Ok(Ownership::Shared(format!(
                "{} is on the root file system",
                self.folder.display()
            )));
        };
        if let Some(why) = self.sharing(disk)? {
            return Ok(Ownership::Shared(why));
        }
        // The harness's own commands, such as a probe, can use the disk for a moment.
        poll(Duration::from_secs(1), || {
            !matches!(self.other_user(disk), Ok(Some(_)))
        });
        if let Some(user) = self.other_user(disk)? {
            return Ok(Ownership::Used(format!(
                "{user} uses {}",
                disk.place.display()
            )));
        }
        Ok(if self.remounts {
            hidden_user(disk)?.map_or(Ownership::Own, Ownership::Shared)
        } else {
            Ownership::Own
        })
    }
}

impl InspectDisk {
    fn other_processes(&self) -> Result<Vec<procfs::process::Stat>> {
        let mut all = processes::all();
        if let Some(pidfile) = &self.pidfile {
            let own = Pidfile::new(pidfile).process_ids()?;
            all.retain(|it| !own.contains(&it.pid));
        }
        Ok(all)
    }

    fn sharing(&self, disk: &Mount) -> Result<Option<String>> {
        let place = disk.place.display();
        let device = fs::metadata(&disk.source)
            .ok()
            .filter(|it| it.file_type().is_block_device())
            .map(|it| it.rdev());
        if disk.root != "/" {
            return Ok(Some(format!("{place} is only a part of a file system")));
        } else if !matches!(&*disk.kind, "ext4" | "xfs") {
            return Ok(Some(format!("{place} is {}, not ext4 or xfs", disk.kind)));
        } else if device.is_none_or(|it| format!("{}:{}", major(it), minor(it)) != disk.device) {
            return Ok(Some(format!("this host has no device for {place}")));
        }
        // A namespace with only the daemon's processes ends with them.
        let (mut seen, others) = (BTreeSet::new(), self.other_processes()?);
        let firsts = others.iter().filter(|it| {
            fs::read_link(format!("/proc/{}/ns/mnt", it.pid))
                .is_ok_and(|namespace| seen.insert(namespace))
        });
        let tables = [Mounts::read()?]
            .into_iter()
            .chain(firsts.flat_map(|it| Mounts::of(&it.pid.to_string())));
        if let Some(why) = tables
            .flat_map(|it| it.0)
            .find_map(|it| conflict(disk, &it))
        {
            return Ok(Some(format!("{place} {why}")));
        }
        let Some(named) = &self.own else {
            return Ok(None);
        };
        let mut own: Vec<PathBuf> = named
            .iter()
            .map(PathBuf::from)
            .chain([lasting("")])
            .collect();
        own.extend(own.clone().iter().flat_map(|it| paths::resolve(it)));
        own.extend(
            paths::matching(&disk.place, ".ordeal", "")?
                .into_iter()
                .chain([disk.place.join("lost+found")]),
        );
        let foreign = foreign_entry(&disk.place, &own)?;
        Ok(foreign.map(|it| {
            format!(
                "{place} also holds {}, which is not in the system's `data:` folders",
                it.display()
            )
        }))
    }

    /// A process that has a file or its working directory on the disk.
    fn other_user(&self, disk: &Mount) -> Result<Option<String>> {
        let device = disk.place.metadata()?.dev();
        let user = self.other_processes()?.into_iter().find(|process| {
            let mut links = ["", "fd", "map_files"]
                .into_iter()
                .flat_map(|it| processes::links(process.pid, it));
            // In a container, the same path can be on another disk.
            links.any(|(link, target)| {
                target.starts_with(&disk.place)
                    && link.metadata().is_ok_and(|it| it.dev() == device)
            })
        });
        Ok(user.map(|it| format!("process {} ({})", it.pid, it.comm)))
    }
}

/// Describes another mount of the disk, or a mount on top of it. A copy that follows the disk's mount, as in the sandbox of a
/// systemd service, is unmounted with it and does not count.
fn conflict(disk: &Mount, other: &Mount) -> Option<String> {
    let group = disk
        .propagation
        .iter()
        .find_map(|it| it.strip_prefix("shared:"));
    let follows = group.is_some_and(|group| {
        ["shared", "master"]
            .iter()
            .any(|it| other.propagation.contains(&format!("{it}:{group}")))
    });
    if other.id == disk.id {
        None
    } else if other.parent == disk.id || other.id == disk.parent && other.place == disk.place {
        Some(format!("has another mount at {}", other.place.display()))
    } else if other.device == disk.device
        && !(follows && other.root == "/" && other.place == disk.place)
    {
        Some(format!(
            "is also mounted at {}, possibly in another namespace",
            other.place.display()
        ))
    } else {
        None
    }
}

/// An entry that is neither within one of these paths, nor leads to one.
fn foreign_entry(folder: &Path, own: &[PathBuf]) -> Result<Option<PathBuf>> {
    for entry in paths::entries(folder)?
        .into_iter()
        .filter(|entry| !own.iter().any(|it| entry.starts_with(it)))
    {
        let foreign = if own.iter().any(|it| it.starts_with(&entry)) {
            foreign_entry(&entry, own)?
        } else {
            Some(entry)
        };
        if foreign.is_some() {
            return Ok(foreign);
        }
    }
    Ok(None)
}

/// Finds the users that `/proc` does not show, such as those outside a container: the kernel only lets go of the file system if
/// there are none.
fn hidden_user(disk: &Mount) -> Result<Option<String>> {
    let place = paths::text(&disk.place);
    if !tools::is_installed("xfs_io") {
        return Ok(Some("xfs_io is not installed".into()));
    }
    // A loop device can vanish when its last user has gone.
    let (_device, name) = (
        File::open(&disk.source)?,
        paths::name(&fs::canonicalize(&disk.source)?),
    );
    if nix::mount::umount(&disk.place).is_err() {
        return Ok(Some(format!("{place} cannot be unmounted")));
    }
    let is_held = Path::new("/sys/fs").join(&disk.kind).join(name).exists();
    tools::run(&[
        "mount",
        "-t",
        &disk.kind,
        "-o",
        &disk.all_options(),
        &disk.source,
        &place,
    ])?;
    Ok(is_held.then(|| format!("{place} is also mounted outside this host's processes")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_copy_that_follows_the_mount_is_harmless() {
        let mount = |head: &str| Mount::parse(&format!("{head} - ext4 /dev/vdb rw")).unwrap();
        let disk = mount("5 1 8:16 / /data rw shared:3");
        for (other, is_harmless) in [
            ("9 7 8:16 / /data rw master:3", true),
            ("9 1 8:32 / /other rw", true),
            ("9 7 8:16 / /data rw", false),
            ("9 1 8:16 /part /srv rw shared:3", false),
            ("9 5 0:40 / /data/inner rw", false),
        ] {
            assert_eq!(
                conflict(&disk, &mount(other)).is_none(),
                is_harmless,
                "{other}"
            );
        }
    }
}
