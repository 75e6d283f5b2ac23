//! Creates a cluster from a backup.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use ordeal_agent::requests::files::FileChange;
use ordeal_control::Call;
use ordeal_store::exit::UsageError;
use ordeal_system::{BackupDefinition, Deployment, System};

use super::verification::inspect;
use super::{TIMEOUT, descent, staging};
use crate::Operator;
use crate::actions::deploy::{Supply, entry_of};
use crate::actions::raft_node::founding::read_lineage;
use crate::backup_file::{Backup, Manifest};
use crate::identity::Standing;
use crate::job::{Effects, Event, Founded, Job};
use crate::plan::{Snapshot, Wish};
use crate::raft_node::{Installation, UNNAMED, joining_only};
use crate::record::{Entry, Record, program_digests};

/// Moves all that is in the folder `$1` into the folder `$2`, which may be on another disk.
const MOVE_CONTENTS: &str = r#"set -e
for entry in "$1"/* "$1"/.[!.]*; do
    if [ -e "$entry" ]; then mv -- "$entry" "$2"/; fi
done
sync -f "$2""#;

impl Job<'_> {
    fn restored(&self) -> &Backup {
        self.backup.expect("the command has read its backup")
    }

    /// Fails unless the backup is whole, and of this system. Returns its lineage.
    fn check_fit(&self, file: &Path) -> anyhow::Result<Option<String>> {
        let system = &self.operator.system;
        let manifest = &self.restored().manifest;
        let fits = match &manifest.system {
            Some(name) => *name == system.definition.name,
            None => Installation::planned(system).is_ok(),
        };
        ensure!(
            fits,
            UsageError(format!(
                "the backup is of `{}`, but the cluster runs `{}`; name the backup's system with --system",
                manifest.system.as_deref().unwrap_or("raft-node"),
                system.definition.name
            ))
        );
        let Some(disk) = inspect(self.restored(), file, &std::env::temp_dir())? else {
            ensure!(
                system.definition.backup.is_some(),
                UsageError("the system file has no `backup:`; name the one that made the backup with --system".into())
            );
            return Ok(manifest.lineage.clone());
        };
        if let Some(cluster) = Installation::planned(system)?
            .cluster
            .filter(|it| *it != disk.cluster)
        {
            bail!(UsageError(format!(
                "the backup is of a node with `--cluster {}`, but the system file has `--cluster \
                 {cluster}`; name the backup's system with --system",
                disk.cluster
            )));
        }
        Ok(disk.lineage)
    }

    /// Checks that the backup fits the system, and chooses its host: that of its node, or else another one.
    pub fn wish_to_restore(&self, file: &Path, nodes: &[String]) -> anyhow::Result<Wish> {
        let lineage = self.check_fit(file)?;
        let named = self.names(nodes)?;
        let record = self.operator.site.record.borrow();
        for line in origin(&self.restored().manifest, lineage.as_deref(), &record) {
            self.user.tell(Event::Note(&line));
        }
        let (id, all) = (
            self.restored().manifest.node,
            self.operator.site.identities.borrow(),
        );
        let is_chosen = |host: &String| named.is_empty() || named.contains(host);
        let own = all
            .iter()
            .find(|it| it.entry.id == id && it.standing == Standing::Deployed)
            .filter(|_| self.restored().manifest.bound_id().is_some());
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

    /// The system and the record of the restored cluster: those of the old one, from its hosts or else from the backup.
    async fn restored_cluster(
        &self,
        name: &str,
        seen: &Snapshot,
    ) -> anyhow::Result<(Supply, Record)> {
        let (operator, site) = (self.operator, self.operator.site);
        let mut node = operator.node(operator.host(name)).clone();
        let former_id = node.id;
        node.id = self.restored().manifest.bound_id().unwrap_or(former_id);
        let manifest = &self.restored().manifest;
        let old = site.record.borrow().clone();
        // The hosts have the latest settings, unless somebody has deployed another cluster there.
        let uses_hosts = site.is_operated()
            && (manifest.record.is_none() || descent::is_related(&old, manifest));
        let supply = self.supply(vec![node.clone()], name, seen).await?;

        let mut record = old.clone();
        record.revision += 1;
        record.start_anew(descent::ancestors_after(manifest));
        for entry in &mut record.nodes {
            (entry.is_member, entry.pending) = (false, None);
            // If the host gets another id, its former one must not claim the same name and addresses.
            if entry.id == former_id {
                entry.name.clear();
                entry.addresses = None;
            }
        }
        let supply = if let Some(supply) = supply.filter(|_| uses_hosts) {
            self.check_issuer()?;
            if self.target.is_named {
                record.system.text.clone_from(&supply.system.source.text);
            }
            supply
        } else {
            let predecessor = if uses_hosts {
                Some(&old)
            } else {
                manifest.record.as_deref()
            };
            let (supply, new) = self.new_cluster(vec![node.clone()], predecessor)?;
            record.system = new.system;
            record.authority_key = new.authority_key;
            record.protection = new.protection;
            for entry in &mut record.nodes {
                entry.parameters.clear();
                entry.system = None;
            }
            supply
        };
        record.put(Entry {
            parameters: supply.parameters.clone(),
            ..entry_of(&node)
        });
        Ok((supply, record))
    }

    /// Fails unless the backup can be restored on a node. Returns the objections that its tools have, if it has them already.
    pub(crate) async fn check_restore(
        &self,
        name: &str,
        seen: &Snapshot,
    ) -> anyhow::Result<Vec<String>> {
        let (supply, _) = self.restored_cluster(name, seen).await?;
        let system = &supply.system;
        if supply.donor.is_none() {
            system.prepare_machine(self.target.cluster.kind, &|step| {
                self.user.tell(Event::Note(step));
            })?;
        }
        self.check_supply(&supply, &[name.to_owned()]).await?;

        if !has_tools(&supply, name, seen) {
            return Ok(Vec::new());
        }
        self.check_tools(system, &system.nodes[0], &self.restored().manifest.version)
            .await
    }

    /// Creates a cluster with one node from the backup. The data of the old cluster is set aside, but only after the
    /// node's host has made a copy of the backup ready for use.
    pub async fn restore(
        &self,
        name: &str,
        others: &[String],
        now: &Snapshot,
        effects: &mut Effects,
    ) -> anyhow::Result<()> {
        let (supply, mut record) = self.restored_cluster(name, now).await?;
        let (system, deployment) = (&supply.system, self.deployment(&supply)?);
        let operator = Operator::new(self.operator.site, Arc::clone(system))?;
        let (host, node) = (operator.host(name), &system.nodes[0]);
        let (session, daemon) = (operator.session(host)?, &deployment.daemons()[name]);
        let founded = Founded::new(name, others, now);

        let restoring = async {
            let rehearsed = self.rehearse(&supply, &deployment, now).await;
            rehearsed.context("the backup cannot be restored, and no data was moved")?;

            operator.disable(&operator.hosts(&founded.joining)).await?;
            let mut holders = [&founded.joining[..], &[name.to_owned()]].concat();
            holders.retain(|holder| now.host(holder).has_data);
            self.set_data_aside(&holders, effects).await?;

            deployment.place(node).await?;
            self.load(system).await
        };
        record.lineage = staging::with_folder(session, Box::pin(restoring)).await?;

        record.set_programs(node.id, program_digests(session, system, node).await?);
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

    /// Unpacks the backup in the staging folder, and has the programs that will use it accept it.
    async fn rehearse(
        &self,
        supply: &Supply,
        deployment: &Deployment,
        now: &Snapshot,
    ) -> anyhow::Result<()> {
        let system = &supply.system;
        let node = &system.nodes[0];
        let session = self.operator.control.host(&node.name);
        let backup = self.restored();

        deployment.provide_programs(node).await?;
        if !has_tools(supply, &node.name, now) {
            let objections = self
                .check_tools(system, node, &backup.manifest.version)
                .await?;
            self.authorize(&objections).await?;
        }

        let unpack = async |folder: &str| {
            let call = Call::new(["tar", "-C", folder, "-xzf", "-"]).limit(TIMEOUT);
            anyhow::Ok(session.pipe_into(call, backup.archive()?).await?)
        };
        if let Some(commands) = self.commands(system) {
            unpack(staging::FOLDER).await?;
            return self
                .run_on_copy(system, node, "verify", &commands.verify)
                .await;
        }

        let staged = Installation {
            data: staged_data(),
            ..Installation::planned(system)?
        };
        session
            .change_file(&staged.data, FileChange::RenewFolder(0o700))
            .await?;
        unpack(&staged.data).await?;
        self.make_only_voter(system, node, &staged, now)
            .await
            .map(drop)
    }

    /// Fills the empty data folder of a system's only node from the staging folder. Returns the new lineage.
    async fn load(&self, system: &Arc<System>) -> anyhow::Result<Option<String>> {
        let node = &system.nodes[0];
        if let Some(commands) = self.commands(system) {
            self.run_on_copy(system, node, "restore", &commands.restore)
                .await?;
            return Ok(None);
        }

        let session = self.operator.control.host(&node.name);
        let data = Installation::planned(system)?.data;
        let moving = Call::script(MOVE_CONTENTS, [&staged_data(), &data]);
        session.run_with(moving.limit(TIMEOUT)).await?;
        Ok(read_lineage(session, &data).await)
    }

    /// The commands of the system file, unless the backup is a data folder of `ordeal-node`.
    fn commands<'s>(&self, system: &'s System) -> Option<&'s BackupDefinition> {
        let commands = system.definition.backup.as_ref();
        commands.filter(|_| self.restored().manifest.system.is_some())
    }
}

/// True if a node's host has the programs of the restored cluster before the restore begins.
fn has_tools(supply: &Supply, node: &str, seen: &Snapshot) -> bool {
    supply.donor.is_some() && seen.host(node).presence.is_deployed()
}

fn staged_data() -> String {
    format!("{}/{}", staging::FOLDER, staging::COPY)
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
    let own = match manifest.system {
        Some(_) if !record.nodes.is_empty() => Some(&record.cluster),
        _ => record.lineage.as_ref(),
    };
    match (lineage, own) {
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

#[cfg(test)]
mod tests {
    use super::*;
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
            record.start_anew(Vec::new());
            record.lineage = Some(lineage.into());
        }
        let warning = |lineage| origin(&manifest, Some(lineage), &record)[1..].concat();
        assert_eq!(["a", "b", "c"].map(warning), ["", "", ""]);
        assert!(warning("d").contains("is of another cluster"));
        assert!(warning(UNNAMED).contains("may be of another cluster"));
    }
}
