//! Verifies a backup, and creates a cluster from it.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, bail, ensure};
use ordeal_control::Call;
use ordeal_control::cluster::Kind;
use ordeal_store::exit::{Refused, UsageError};
use ordeal_system::{Node, find_program};

use super::TIMEOUT;
use crate::Operator;
use crate::backup_file::{Backup, BackupError, Manifest};
use crate::deploy::{Supply, entry_of};
use crate::founding::read_lineage;
use crate::identity::Standing;
use crate::job::{Effects, Event, Founded, Job};
use crate::plan::{Snapshot, Wish};
use crate::raft_node::{Installation, UNKNOWN_FLAG, UNNAMED, joining_only};
use crate::record::{Entry, Record};
use crate::survivors::{Disk, InspectError};

impl Job<'_> {
    fn restored(&self) -> &Backup {
        self.backup.expect("the command has read its backup")
    }

    /// Checks that the backup fits the system, and chooses its host: that of its node, or else another one.
    pub fn wish_to_restore(&self, file: &Path, nodes: &[String]) -> anyhow::Result<Wish> {
        let installation = Installation::planned(&self.operator.system)?;
        let (named, disk) = (self.names(nodes)?, inspect(self.restored(), file)?);
        if let Some(cluster) = installation.cluster.filter(|it| *it != disk.cluster) {
            bail!(UsageError(format!(
                "the backup is of a node with `--cluster {}`, but the system file has `--cluster \
                 {cluster}`; name the backup's system with --system",
                disk.cluster
            )));
        }
        let record = self.operator.site.record.borrow();
        for line in origin(&self.restored().manifest, disk.lineage.as_deref(), &record) {
            self.user.tell(Event::Note(&line));
        }
        let (id, all) = (disk.node, self.operator.site.identities.borrow());
        let is_chosen = |host: &String| named.is_empty() || named.contains(host);
        let own = all
            .iter()
            .find(|it| it.entry.id == id && it.standing == Standing::Deployed);
        let best = all
            .iter()
            .filter(|it| is_chosen(&it.host))
            .min_by_key(|it| {
                (
                    matches!(it.standing, Standing::Unlisted | Standing::Unreachable),
                    it.entry.id != id,
                )
            });
        let node = own
            .or(best)
            .context("the cluster has no hosts")?
            .host
            .clone();
        ensure!(
            is_chosen(&node),
            UsageError(format!(
                "the backup is of node {id}, which is on {node}; name that host among the nodes"
            ))
        );
        Ok(Wish::Restore {
            file: file.to_owned(),
            node,
            named,
        })
    }

    /// The system and the record of the restored cluster: those of the old one, if a host still has them.
    async fn restored_cluster(
        &self,
        name: &str,
        seen: &Snapshot,
    ) -> anyhow::Result<(Supply, Record)> {
        let (operator, site) = (self.operator, self.operator.site);
        let node = Node {
            id: self.restored().manifest.node,
            ..operator.node(operator.host(name)).clone()
        };
        let supply = self.supply(vec![node.clone()], name, seen).await?;
        let mut record = site.record.borrow().clone();
        record.revision += 1;
        record.start_anew();
        for entry in &mut record.nodes {
            (entry.is_member, entry.pending) = (false, None);
        }
        let supply = if let Some(supply) = supply.filter(|_| !site.is_test) {
            self.check_issuer()?;
            if self.target.is_named {
                record.system.text.clone_from(&supply.system.source.text);
            }
            supply
        } else {
            let (supply, new) = self.new_cluster(vec![node.clone()])?;
            (record.system, record.authority_key) = (new.system, new.authority_key);
            supply
        };
        record.put(Entry {
            parameters: supply.parameters.clone(),
            ..entry_of(&node)
        });
        Ok((supply, record))
    }

    pub(crate) async fn check_restore(&self, node: &str, seen: &Snapshot) -> anyhow::Result<()> {
        self.check_supply(
            &self.restored_cluster(node, seen).await?.0,
            &[node.to_owned()],
        )
        .await
    }

    /// Creates a cluster with one node from the backup. The data of the old cluster is set aside.
    pub async fn restore(
        &self,
        name: &str,
        others: &[String],
        now: &Snapshot,
        effects: &mut Effects,
    ) -> anyhow::Result<()> {
        let (supply, mut record) = self.restored_cluster(name, now).await?;
        let (system, deployment) = (&supply.system, self.deployment(&supply)?);
        let operator = Operator::new(self.operator.site, std::sync::Arc::clone(system))?;
        let (host, node, installation) = (
            operator.host(name),
            &system.nodes[0],
            Installation::planned(system)?,
        );
        let founded = Founded::new(name, others, now);
        operator.disable(&operator.hosts(&founded.joining)).await?;
        let mut holders = [&founded.joining[..], &[name.to_owned()]].concat();
        holders.retain(|holder| now.host(holder).has_data);
        self.set_data_aside(&holders, effects).await?;
        deployment.place(node).await?;
        let (session, daemon) = (operator.session(host)?, &deployment.daemons()[name]);
        let unpack = Call::new(["tar", "-C", &installation.data, "-xzf", "-"]);
        session
            .run_with(unpack.stdin(self.restored().archive.clone()).limit(TIMEOUT))
            .await?;
        self.make_only_voter(system, node, &installation, now)
            .await?;
        record.lineage = read_lineage(session, &installation.data).await;
        record.write(session, node.id).await?;
        // The other hosts keep their ids in the new cluster.
        for other in founded
            .joining
            .iter()
            .map(|other| operator.site.identity(other))
        {
            if other.standing == Standing::Deployed
                && let Err(error) = record
                    .write(operator.control.host(&other.host), other.entry.id)
                    .await
            {
                tracing::warn!("cannot write the cluster's record: {error}");
            }
        }
        let daemon = &joining_only(system, daemon, record.lineage.as_deref());
        operator.site.record.replace(record);
        daemon.register(session).await?;
        effects.founded = founded;
        operator.start(host, daemon, true).await
    }
}

/// Says when and where a backup was taken, and warns unless that is known to be the cluster in the record.
fn origin(manifest: &Manifest, lineage: Option<&str>, record: &Record) -> Vec<String> {
    let lineage = lineage.filter(|lineage| *lineage != UNNAMED);
    let (taken, cluster) = (&manifest.taken, &manifest.cluster);
    let identity = lineage.map(|lineage| format!(" (lineage {lineage})"));
    let mut lines = vec![format!(
        "the backup was taken at {taken} from node {} of the cluster {cluster}{}",
        manifest.node,
        identity.unwrap_or_default()
    )];
    match (lineage, &record.lineage) {
        (Some(lineage), _) if record.has_had_lineage(lineage) => {}
        (Some(_), Some(own)) => lines.push(format!(
            "warning: the backup is of another cluster than the one on these hosts (lineage {own})"
        )),
        // The hosts have no cluster.
        _ if record.nodes.is_empty() => {}
        _ => lines.push(
            "warning: the backup may be of another cluster than the one on these hosts: one of them has no lineage".into(),
        ),
    }
    lines
}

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
    inspect(&backup, file)?;
    Ok(backup.manifest)
}

/// Unpacks a backup on this machine, and fails unless it has the log of the node that it names.
fn inspect(backup: &Backup, file: &Path) -> anyhow::Result<Disk> {
    let folder = tempfile::tempdir().context("cannot create a temporary folder")?;
    let damaged = |why: &[u8]| {
        let why = String::from_utf8_lossy(why);
        Refused(format!("{} is damaged: {}", file.display(), why.trim()))
    };
    ordeal_system::archive::unpack_compressed(&backup.archive, folder.path())
        .map_err(|why| damaged(why.to_string().as_bytes()))?;
    let mut node = Command::new(find_program("ordeal-node", Path::new("."), Kind::Lab)?);
    let inspected = node.args(["inspect", "--json"]).arg(folder.path()).output();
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
    Ok(disk.ok_or_else(|| damaged(b"it does not contain the log of its node"))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup_file::NewBackup;
    use crate::record::Setup;

    #[test]
    fn a_backup_is_named_and_only_that_of_another_cluster_gets_a_warning() {
        let manifest = serde_json::json!({"cluster": "staging", "node": 2, "committed": [],
            "version": "", "taken": "2026-01-02T03:04:05Z", "bytes": 0, "sha256": ""});
        let manifest: Manifest = serde_json::from_value(manifest).unwrap();
        let mut record = Record::new(Setup::default(), Vec::new());
        assert_eq!(
            origin(&manifest, Some("a"), &record),
            [
                "the backup was taken at 2026-01-02T03:04:05Z from node 2 of the cluster staging (lineage a)"
            ]
        );
        record.put(Entry::member(1, "n1", None));
        for lineage in ["a", "b", "c"] {
            record.start_anew();
            record.lineage = Some(lineage.into());
        }
        let warning = |lineage| origin(&manifest, Some(lineage), &record)[1..].concat();
        assert_eq!(["a", "b", "c"].map(warning), ["", "", ""]);
        assert!(warning("d").contains("is of another cluster"));
        assert!(warning(UNNAMED).contains("may be of another cluster"));
    }

    #[test]
    fn a_backup_with_a_correct_digest_must_still_hold_the_log_of_its_node() {
        let fixture =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures/879a4dc2/backup.tgz");
        let sound = Backup::read(&fixture).unwrap();
        let empty = Command::new("tar")
            .args(["-czf", "-", "-T", "/dev/null"])
            .output();
        let empty = empty.unwrap().stdout;
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("b.tgz");
        for (archive, node, is_sound) in [
            (&sound.archive[..], sound.manifest.node, true),
            (&sound.archive, sound.manifest.node + 1, false),
            (&empty, sound.manifest.node, false),
            (b"no archive", sound.manifest.node, false),
        ] {
            let manifest = Manifest {
                node,
                ..sound.manifest.clone()
            };
            let new = NewBackup::create(&file).unwrap();
            new.finish(manifest, archive, true).unwrap();
            match verify(&file) {
                Ok(_) => assert!(is_sound),
                Err(error) => assert!(!is_sound && error.is::<Refused>(), "{error:#}"),
            }
        }
    }
}
