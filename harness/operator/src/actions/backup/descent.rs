//! Decides whether a new backup may take the place of an old one.
//!
//! That is only safe if the cluster has, or has had, all the data of the old one. After a new deployment, or the
//! restore of something older, the old backup may be the only copy that is left.

use std::path::Path;

use anyhow::bail;
use ordeal_store::exit::Refused;

use crate::backup_file::{Backup, Manifest, previous};
use crate::record::{Ancestor, Fork, Record};

/// Fails unless this cluster descends from the backup in `file`, and from its previous one. Either may be missing.
pub(super) fn require_replaceable(file: &Path, record: &Record) -> anyhow::Result<()> {
    // Without a file, the previous one stays where it is.
    if !file.exists() {
        return Ok(());
    }
    for file in [file, &previous(file)] {
        if !file.exists() || file.metadata()?.len() == 0 {
            continue;
        }
        let why = match Backup::read(file) {
            Ok(backup) if descends_from(record, &backup.manifest) => continue,
            Ok(backup) => format!(
                "{} is a backup of {} that this cluster is not known to descend from, so it may be the only copy of that data",
                file.display(),
                backup.manifest.taken
            ),
            Err(error) => format!("{:#}", anyhow::Error::new(error)),
        };
        bail!(Refused(format!(
            "refused: {why}; move that file away, or name another one"
        )));
    }
    Ok(())
}

/// True if a backup is of this cluster, or of one whose data it continues.
pub(super) fn is_related(record: &Record, backup: &Manifest) -> bool {
    let mut ancestors = record.ancestors.iter();
    is_same_cluster(record, backup)
        || ancestors.any(|ancestor| backup.lineage.as_ref() == Some(&ancestor.lineage))
}

/// The ancestors of the cluster that is restored from a backup.
pub(super) fn ancestors_after(backup: &Manifest) -> Vec<Ancestor> {
    let earlier = backup
        .record
        .iter()
        .flat_map(|record| record.ancestors.clone());
    let parent = backup.lineage.clone().map(|lineage| Ancestor {
        lineage,
        until: Fork::Backup {
            taken: backup.taken.clone(),
        },
    });
    earlier.chain(parent).collect()
}

fn is_same_cluster(record: &Record, backup: &Manifest) -> bool {
    match (&backup.lineage, &backup.system) {
        // Other systems have no lineage on their disks, and the record's name stands in.
        (Some(lineage), Some(_)) => *lineage == record.cluster,
        (Some(lineage), None) => record.lineage.as_ref() == Some(lineage),
        (None, _) => backup
            .record
            .as_ref()
            .is_some_and(|own| own.cluster == record.cluster),
    }
}

fn descends_from(record: &Record, backup: &Manifest) -> bool {
    let is_before_fork = |ancestor: &Ancestor| match &ancestor.until {
        Fork::Backup { taken } => {
            let times = [&backup.taken, taken].map(|time| humantime::parse_rfc3339_weak(time));
            matches!(times, [Ok(own), Ok(restored)] if own <= restored)
        }
        Fork::Log { last_indexes } => backup.committed.iter().all(|(group, commit)| {
            last_indexes
                .iter()
                .any(|(own, last)| own == group && last >= commit)
        }),
    };
    let mut ancestors = record.ancestors.iter();
    is_same_cluster(record, backup)
        || ancestors.any(|ancestor| {
            backup.lineage.as_ref() == Some(&ancestor.lineage) && is_before_fork(ancestor)
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Setup;

    /// Taken on this day, on which the commit index had the same number.
    fn backup(lineage: &str, day: u64) -> Manifest {
        let manifest = serde_json::json!({"cluster": "shop", "lineage": lineage, "node": 1, "committed": [[0, day]],
            "version": "", "taken": format!("2026-01-{day:02}T03:00:00Z"), "bytes": 0, "sha256": ""});
        serde_json::from_value(manifest).unwrap()
    }

    fn cluster(lineage: &str, ancestors: Vec<Ancestor>) -> Record {
        let mut record = Record::new(Setup::default(), Vec::new());
        record.lineage = Some("a".into());
        record.start_anew(ancestors);
        record.lineage = Some(lineage.into());
        record
    }

    #[test]
    fn a_cluster_that_was_founded_anew_descends_only_from_its_own_backups() {
        let founded = cluster("b", Vec::new());
        assert!(descends_from(&founded, &backup("b", 1)));
        assert!(!descends_from(&founded, &backup("a", 1)));
    }

    #[test]
    fn a_restored_or_recovered_cluster_descends_from_nothing_after_its_fork() {
        let recovery = Ancestor {
            lineage: "a".into(),
            until: Fork::Log {
                last_indexes: vec![(0, 5)],
            },
        };
        for ancestors in [ancestors_after(&backup("a", 5)), vec![recovery]] {
            let record = cluster("b", ancestors);
            let descends = [4, 5, 6].map(|day| descends_from(&record, &backup("a", day)));
            assert_eq!(descends, [true, true, false]);
        }
    }

    #[test]
    fn descent_outlasts_a_second_restore_on_new_hosts() {
        let second = Manifest {
            record: Some(cluster("b", ancestors_after(&backup("a", 5))).into()),
            ..backup("b", 7)
        };
        assert!(descends_from(
            &cluster("c", ancestors_after(&second)),
            &backup("a", 5)
        ));
    }
}
