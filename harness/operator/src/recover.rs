//! Continues a cluster of `raft-node` with one survivor, after a majority is lost for good.

use std::time::Duration;

use ordeal_control::Call;
use ordeal_control::daemon::Daemon;
use ordeal_system::{Node, System};

use super::Operator;
use super::founding::read_lineage;
use super::job::{Effects, Event, Founded, Job};
use super::plan::{Snapshot, command_line};
use super::raft_node::{Installation, RaftNode};

/// How long `ordeal-node` may take to read or change a data folder.
pub(super) const DISK_TIMEOUT: Duration = Duration::from_secs(300);

impl Founded {
    pub(super) fn new(voter: &str, others: &[String], now: &Snapshot) -> Self {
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
    pub(super) async fn recover(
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
        founded.said = make_only_voter(
            operator,
            &operator.system,
            operator.node(host),
            &installation,
        )
        .await?;
        // The rest is advice for those who run the node's command by hand.
        for line in founded
            .said
            .lines()
            .filter(|line| line.starts_with("group "))
        {
            self.user.tell(Event::Note(line));
        }
        for other in &founded.joining {
            Daemon::named(&daemon.name)
                .kill(operator.control.host(other))
                .await?;
        }
        let lineage = read_lineage(operator.session(host)?, &installation.data).await;
        site.edit_cluster(|record| {
            record.start_anew();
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
}

/// Makes a stopped node the only voter of its groups; returns the program's output.
pub(super) async fn make_only_voter(
    operator: &Operator<'_>,
    system: &System,
    node: &Node,
    Installation { program, data, .. }: &Installation,
) -> anyhow::Result<String> {
    let member = RaftNode::new(system, node)?.member();
    let argv = [program, "recover", data, "--member", &member, "--yes"];
    let call = Call::new(argv).limit(DISK_TIMEOUT);
    Ok(operator
        .control
        .host(&node.name)
        .run_with(call)
        .await?
        .stdout)
}
