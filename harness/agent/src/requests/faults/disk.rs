//! Fills a disk, or cuts its power.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};

use super::Remarks;
use super::undo::{DiskMount, UndoLog, UndoStep};
use crate::requests::daemons::Pidfile;
use crate::requests::host::mounts::{Mount, Mounts};
use crate::requests::host::{paths, poll, tools};
use crate::requests::{layers, unsupported};
use crate::{DiskRule, Rule, Unsynced};

const LOSSES_NAMED: usize = 10;

fn disk_of(folder: &Path) -> Result<Mount> {
    let mount = Mounts::read()?.holding(&paths::resolve(folder)?).cloned();
    mount
        .filter(|it| it.place != Path::new("/"))
        .with_context(|| format!("cannot find the disk of {}", folder.display()))
}

pub(super) fn fill(log: &UndoLog, folder: &Path, size_mb_max: u64) -> Result<()> {
    if Mounts::read()?.has_layer() {
        return log.inject(
            &Rule::Disk(DiskRule {
                full: true,
                ..DiskRule::default()
            }),
            None,
        );
    }
    // Not in the data folder, where the system might trip over the file.
    let place = disk_of(folder)?.place;
    let free_mb = paths::free_bytes(&place)? >> 20;
    if free_mb > size_mb_max {
        bail!(unsupported(format!(
            "{free_mb} MB are free in {}, more than the limit of {size_mb_max} MB; put the data on a small disk of its own \
             (ordeal lab up --disk 256)",
            place.display()
        )));
    }
    let [ballast, sample] =
        ["ballast", "try"].map(|it| place.join(format!(".ordeal-{it}.{}", log.id)));
    [&ballast, &sample]
        .into_iter()
        .try_for_each(|it| log.add(&UndoStep::Remove(it.clone())))?;
    let zeros = vec![0; 1 << 20];
    // A disk that is full already may take no file.
    if let Ok(mut file) = paths::create_new(&ballast) {
        for block in [zeros.len(), 4096, 512] {
            while file.write_all(&zeros[..block]).is_ok() {}
        }
    }
    let fits =
        paths::create_new(&sample).is_ok_and(|mut it| it.write_all(&zeros[..64 << 10]).is_ok());
    paths::remove(&sample)?;
    ensure!(!fits, "{} is not full", place.display());
    Ok(())
}

pub(super) fn require_power_cut() -> Result<()> {
    if !Mounts::read()?.has_layer() && !tools::is_installed("xfs_io") {
        bail!(unsupported(
            "xfs_io is not installed; run: apt-get install -y xfsprogs"
        ));
    }
    Ok(())
}

/// Kills a daemon and discards its unsynced writes. The harness has checked that nothing else uses the disk.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PowerLoss {
    pub daemon: PathBuf,
    pub folder: PathBuf,
    pub unsynced: Unsynced,
    pub seed: u64,
    pub is_strict: bool,
    pub keeps_names: bool,
}

impl PowerLoss {
    pub(super) fn install(&self, log: &UndoLog) -> Result<Remarks> {
        let unsynced = format!("{:?}", self.unsynced).to_lowercase();
        if Mounts::read()?.has_layer() {
            log.kill(&Pidfile::new(&self.daemon))?;
            crate::requests::daemons::whole_syncs::require_all_passed_on(&Pidfile::new(
                &self.daemon,
            ))?;
            self.undo_writes(&unsynced)
        } else if self.is_strict {
            bail!(unsupported("strict must be set in the playbook of the run"))
        } else if self.unsynced != Unsynced::Lost {
            bail!(unsupported(format!(
                "{unsynced} writes only work in a run whose playbook has them"
            )))
        } else if self.keeps_names {
            bail!(unsupported(
                "names are only kept in a run whose playbook has that"
            ))
        } else {
            require_power_cut()?;
            self.shut_down(log)
        }
    }

    /// The injector's file system undoes the writes itself.
    fn undo_writes(&self, unsynced: &str) -> Result<Remarks> {
        let seed = self.seed.to_string();
        let mut words = vec!["cut-power", unsynced, &seed];
        words.extend(
            self.is_strict
                .then_some("posix")
                .into_iter()
                .chain(self.keeps_names.then_some("keep-names")),
        );
        let mut remarks = Remarks::default();
        for line in layers::ask(&words)?.lines() {
            match line.strip_prefix("lost ").and_then(|it| it.split_once(' ')) {
                Some((bytes, file)) => remarks.losses.push((bytes.parse()?, file.into())),
                None => remarks.notes.push(line.trim_start_matches("note ").into()),
            }
        }
        Ok(remarks)
    }

    /// Shuts the file system down without flushing its journal, and mounts it again.
    fn shut_down(&self, log: &UndoLog) -> Result<Remarks> {
        let disk = disk_of(&self.folder)?;
        let mount = DiskMount {
            options: disk.all_options(),
            kind: disk.kind,
            device: disk.source,
            place: paths::text(&disk.place),
        };
        let DiskMount { kind, place, .. } = &mount;
        log.add(&UndoStep::Remount(mount.clone()))?;
        // The daemon must die first: on ext4, an fsync during the shutdown can succeed and still be lost.
        log.kill(&Pidfile::new(&self.daemon))?;
        let before = file_sizes(&disk.place);
        if let Err(error) = tools::run(&["xfs_io", "-x", "-c", "shutdown", place]) {
            bail!(unsupported(format!(
                "the file system on {place} ({kind}) cannot be shut down: {error}"
            )));
        }
        remount(&mount).with_context(|| format!("cannot mount {place} again"))?;
        // Only files that have become shorter can be named, not those that were written in place.
        let after = file_sizes(&disk.place);
        let losses = before
            .into_iter()
            .map(|(file, size)| (size.saturating_sub(*after.get(&file).unwrap_or(&0)), file));
        let mut losses: Vec<(u64, String)> = losses.filter(|it| it.0 > 0).collect();
        losses.sort_by_key(|it| std::cmp::Reverse(it.0));
        losses.truncate(LOSSES_NAMED);
        Ok(Remarks {
            losses,
            ..Remarks::note(format!("unsynced writes in {place} are lost"))
        })
    }
}

fn file_sizes(place: &Path) -> BTreeMap<String, u64> {
    let files = paths::walk(place)
        .unwrap_or_default()
        .into_iter()
        .filter(|it| it.1.is_file());
    files
        .map(|(path, file)| {
            (
                paths::text(&path).replace(char::is_control, "?"),
                file.len(),
            )
        })
        .collect()
}

fn remount(
    DiskMount {
        kind,
        device,
        options,
        place,
    }: &DiskMount,
) -> Result<()> {
    // A loop device can vanish with its last user.
    let _device = File::open(device).with_context(|| format!("cannot open {device}"))?;
    // A process that is ending may still use the file system.
    if Mounts::read()?.is_mounted(place.as_ref())
        && !poll(Duration::from_secs(5), || {
            nix::mount::umount(place.as_str()).is_ok()
        })
    {
        nix::mount::umount(place.as_str()).with_context(|| format!("cannot unmount {place}"))?;
    }
    tools::run(&["mount", "-t", kind, "-o", options, device, place]).map(drop)
}

/// A file system that was shut down and is still mounted fails every write.
pub(super) fn remount_if_dead(mount: &DiskMount) -> Result<()> {
    let sample = Path::new(&mount.place).join(".ordeal");
    let works = Mounts::read()?.is_mounted(mount.place.as_ref())
        && paths::append(&sample, "")
            .and_then(|()| paths::remove(&sample))
            .is_ok();
    if works { Ok(()) } else { remount(mount) }
}
