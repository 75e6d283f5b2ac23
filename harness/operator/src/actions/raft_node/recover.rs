//! Continues a cluster of `raft-node` with one survivor, after a majority is lost for good.

use std::time::Duration;

use ordeal_control::Call;
use ordeal_control::daemon::Daemon;
use ordeal_store::exit::Refused;
use ordeal_system::{Node, System};

use crate::actions::raft_node::founding::read_lineage;
use crate::job::{Effects, Event, Founded, Job};
use crate::plan::{Snapshot, command_line};
use crate::raft_node::survivors::{Disk, Survivors};
use crate::raft_node::{Installation, RaftNode, UNKNOWN_FLAG};
use crate::record::{Ancestor, Fork};

/// How long `ordeal-node` may take to read or change a data folder.
pub(crate) const DISK_TIMEOUT: Duration = Duration::from_secs(300);

impl Founded {
    pub(crate) fn new(voter: &str, others: &[String], now: &Snapshot) -> Self {
        let (joining, unreachable) = others
            .iter()
            .cloned()
            .partition(|it| now.host(it).presence.has_ssh());
        Self {
            voter: voter.to_owned(),
            joining,
            unreachable,
            ..Self::default()
        }
    }
}

impl Job<'_> {
    /// Makes the survivor of a lost majority the only voter. The data of the others is set aside.
    pub(crate) async fn recover(
        &self,
        name: &str,
        others: &[String],
        now: &Snapshot,
        effects: &mut Effects,
    ) -> anyhow::Result<()> {
        let (operator, site, host) = (self.operator, self.operator.site, self.operator.host(name));
        if now.host(name).has_moved {
            self.relocate(name).await?;
        }
        let daemon = operator.daemon(host).await?;
        let installation = Installation::of(&operator.system, &daemon)?;
        let mut founded = Founded::new(name, others, now);
        daemon.kill(operator.session(host)?).await?;
        founded.said = self
            .make_only_voter(&operator.system, operator.node(host), &installation, now)
            .await?;
        let own = now.disks.iter().filter_map(|disks| disks.disk(name));
        let last_indexes: Vec<(u64, u64)> = own.flat_map(Disk::last_indexes).collect();
        for (group, index) in &last_indexes {
            let end = format!("group {group}: the log of this node ends at index {index}");
            self.user.tell(Event::Note(&end));
        }
        for other in &founded.joining {
            Daemon::named(&daemon.name)
                .kill(operator.control.host(other))
                .await?;
        }
        let lineage = read_lineage(operator.session(host)?, &installation.data).await;
        site.edit_cluster(|record| {
            let mut ancestors = record.ancestors.clone();
            ancestors.extend(record.lineage.clone().map(|lineage| Ancestor {
                lineage,
                until: Fork::Log { last_indexes },
            }));
            record.start_anew(ancestors);
            record.lineage = lineage;
        });
        operator.start(host, &daemon, true).await?;
        // This comes last: if the survivor does not start, the others are still needed.
        let join = command_line("deploy --join", &founded.joining, false);
        let left = format!("{name} is the only voter; start no other node: {join} continues");
        self.steps.begin(format!("the recovery of {name}"), left);
        self.set_data_aside(&founded.joining, effects).await?;
        if let Some(disks) = &now.disks
            && let Some(own) = disks.disk(name)
        {
            founded
                .not_compared
                .extend(disks.not_compared(own).into_iter().map(|(name, _)| name));
        }
        effects.founded = founded;
        let addresses = site.identity(name).addresses;
        site.edit(name, |entry| entry.addresses = addresses);
        for node in site.recorded() {
            site.edit(&node, |entry| {
                (entry.is_member, entry.pending) = (node == name, None);
            });
        }
        site.save().await
    }

    /// Fails if a node runs an `ordeal-node` from before release 0.4. That sends no backups, and after a recovery it
    /// would issue the old cluster's sessions, fencing tokens and revisions again.
    pub(crate) async fn require_current_programs(&self, nodes: &[String]) -> anyhow::Result<()> {
        let operator = self.operator;
        if Installation::planned(&operator.system).is_err() {
            return Ok(());
        }
        for host in operator.hosts(nodes) {
            let program =
                Installation::of(&operator.system, &operator.daemon(host).await?)?.program;
            let probe = Call::new([&program, "recover", "--above", "0", "--help"]);
            let answer = operator.session(host)?.attempt(probe).await?;
            anyhow::ensure!(
                answer.code != Some(UNKNOWN_FLAG),
                Refused(format!(
                    "refused: the program on {} is too old for this; first run `ordeal cluster upgrade --binary FILE`, \
                     which also works on a cluster that is down",
                    host.name
                ))
            );
        }
        Ok(())
    }

    /// Makes a stopped node the only voter of its groups; returns the program's output.
    pub(crate) async fn make_only_voter(
        &self,
        system: &System,
        node: &Node,
        Installation { program, data, .. }: &Installation,
        now: &Snapshot,
    ) -> anyhow::Result<String> {
        let session = self.operator.control.host(&node.name);
        let member = RaftNode::new(system, node)?.member();
        let highest = now.disks.as_ref().and_then(Survivors::highest_index);
        let highest = highest.unwrap_or(0).to_string();
        let argv = [
            program, "recover", data, "--member", &member, "--yes", "--above", &highest,
        ];
        let output = session
            .run_with(Call::new(argv).limit(DISK_TIMEOUT))
            .await?;
        for warning in output.stderr.lines() {
            self.user
                .tell(Event::Note(&format!("{}: {warning}", node.name)));
        }
        Ok(output.stdout)
    }
}
