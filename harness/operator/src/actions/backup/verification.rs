//! Checks on this machine that a backup can be restored.

use std::fs::Permissions;
use std::io::ErrorKind::{QuotaExceeded, StorageFull};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, anyhow, bail, ensure};
use ordeal_control::cluster::Kind;
use ordeal_store::exit::{Refused, UsageError};
use ordeal_system::find_program;

use super::staging::COPY;
use crate::backup_file::{Backup, BackupError, Manifest, NewBackup};
use crate::raft_node::UNKNOWN_FLAG;
use crate::raft_node::survivors::{Disk, InspectError};

/// Reads a backup. A damaged one is refused; any other problem is a usage error.
pub fn read(file: &Path) -> anyhow::Result<Backup> {
    Backup::read(file).map_err(|error| match error {
        BackupError::Damaged { .. } => Refused(error.to_string()).into(),
        _ => UsageError::wrap(error),
    })
}

/// Checks a backup: its digest, and that a node could start from it.
pub fn verify(file: &Path) -> anyhow::Result<Manifest> {
    let backup = read(file)?;
    inspect(&backup, file, &std::env::temp_dir())?;
    Ok(backup.manifest)
}

/// Gives a new backup its name, if it passes the same checks. An older file stays until then.
pub(super) fn publish(
    new: NewBackup,
    manifest: &Manifest,
    overwrite: bool,
) -> anyhow::Result<Manifest> {
    let backup = Backup::read(new.seal(manifest)?)?;
    // This is a failure, and no refusal.
    inspect(&backup, Path::new("the copy"), new.folder()).map_err(|error| anyhow!("{error:#}"))?;
    new.publish(overwrite)?;
    Ok(backup.manifest)
}

/// Unpacks a backup below `scratch`. That of `ordeal-node` must have the log of the node that it names, which is returned.
pub(super) fn inspect(
    backup: &Backup,
    file: &Path,
    scratch: &Path,
) -> anyhow::Result<Option<Disk>> {
    let no_room = || {
        format!(
            "cannot unpack the backup in {} to check it",
            scratch.display()
        )
    };
    let private = tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(scratch);
    let private = private.with_context(no_room)?;
    // An archive can set the mode of its top folder.
    let folder = private.path().join("data");
    std::fs::create_dir(&folder).with_context(no_room)?;
    let damaged = |why: &[u8]| {
        let why = String::from_utf8_lossy(why);
        Refused(format!("{} is damaged: {}", file.display(), why.trim()))
    };
    match ordeal_system::archive::unpack_compressed(backup.archive()?, &folder) {
        Err(why) if matches!(why.kind(), StorageFull | QuotaExceeded) => {
            return Err(why).with_context(no_room);
        }
        unpacked => unpacked.map_err(|why| damaged(why.to_string().as_bytes()))?,
    }
    if backup.manifest.system.is_some() {
        ensure!(folder.join(COPY).exists(), damaged(b"it contains no copy"));
        return Ok(None);
    }
    let mut node = Command::new(find_program("ordeal-node", Path::new("."), Kind::Lab)?);
    let inspected = node.args(["inspect", "--json"]).arg(&folder).output();
    let inspected = inspected.context("cannot run ordeal-node")?;
    ensure!(
        inspected.status.code() != Some(UNKNOWN_FLAG),
        "cannot check the backup: the ordeal-node on this machine is older than ordeal; install both together"
    );
    let disk = match Disk::from_json(&String::from_utf8_lossy(&inspected.stdout)) {
        Err(InspectError::Damaged(why)) => bail!(damaged(why.as_bytes())),
        _ if !inspected.status.success() => bail!(damaged(&inspected.stderr)),
        disk => disk?,
    };
    let disk = disk.filter(|disk| disk.node == backup.manifest.node);
    ensure!(
        disk.is_some(),
        damaged(b"it does not contain the log of its node")
    );
    Ok(disk)
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};

    use super::*;

    #[test]
    fn a_backup_with_a_correct_digest_must_still_hold_the_log_of_its_node() {
        let fixture =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures/879a4dc2/backup.tgz");
        let sound = Backup::read(&fixture).unwrap();
        let mut whole = Vec::new();
        sound.archive().unwrap().read_to_end(&mut whole).unwrap();
        let empty = Command::new("tar")
            .args(["-czf", "-", "-T", "/dev/null"])
            .output();
        let empty = empty.unwrap().stdout;
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("b.tgz");
        for (archive, node, is_sound) in [
            (&whole[..], sound.manifest.node, true),
            (&whole, sound.manifest.node + 1, false),
            (&empty, sound.manifest.node, false),
            (b"no archive", sound.manifest.node, false),
        ] {
            let manifest = Manifest {
                node,
                ..sound.manifest.clone()
            };
            let new = NewBackup::create(&file).unwrap();
            new.begin(&manifest).unwrap().write_all(archive).unwrap();
            match verify(new.seal(&manifest).unwrap()) {
                Ok(_) => assert!(is_sound),
                Err(error) => assert!(!is_sound && error.is::<Refused>(), "{error:#}"),
            }
            // The first one is not replaced by the others.
            assert_eq!(publish(new, &manifest, true).is_ok(), is_sound);
            assert_eq!(verify(&file).unwrap().node, sound.manifest.node);
            assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 1);
        }
    }
}
