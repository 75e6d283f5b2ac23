//! Starts, stops, wipes and relocates nodes.

use std::net::IpAddr;

use futures::future::{join_all, try_join_all};
use ordeal_control::cluster::Host;
use ordeal_control::daemon::Daemon;

use crate::daemons::Verb;
use crate::job::{DaemonReport, Effects, Event, Job, SetAside};
use crate::plan::Snapshot;

impl Job<'_> {
    /// Performs an action on the daemons of some nodes.
    pub(crate) async fn control(
        &self,
        verb: Verb,
        nodes: &[String],
    ) -> anyhow::Result<Vec<DaemonReport>> {
        let acts = self.operator.hosts(nodes).into_iter().map(async |host| {
            let daemon = self.operator.daemon(host).await?;
            self.operator.act(verb, host, &daemon).await?;
            self.report(host, &daemon).await
        });
        join_all(acts).await.into_iter().collect()
    }

    /// Tells the user the state of a daemon.
    pub(crate) async fn report(
        &self,
        host: &Host,
        daemon: &Daemon,
    ) -> anyhow::Result<DaemonReport> {
        let report = DaemonReport {
            node: host.name.clone(),
            daemon: daemon.name.clone(),
            state: self.operator.state(host).await?,
        };
        self.user.tell(Event::Daemon(&report));
        Ok(report)
    }

    /// Fails if the data folders on a reachable host cannot be emptied.
    pub(crate) async fn check_data(&self, nodes: &[String], seen: &Snapshot) -> anyhow::Result<()> {
        let operator = self.operator;
        let reachable = nodes
            .iter()
            .filter(|node| seen.host(node).presence.has_ssh());
        let checks = reachable.map(|node| operator.system.check_data(operator.control.host(node)));
        try_join_all(checks).await.map(drop)
    }

    /// Kills nodes and deletes their data. Files that may be somebody else's are moved instead.
    pub(crate) async fn wipe(
        &self,
        nodes: &[String],
        now: &Snapshot,
        effects: &mut Effects,
    ) -> anyhow::Result<()> {
        let system = &self.operator.system;
        for host in self.operator.hosts(nodes) {
            let session = self.operator.session(host)?;
            Daemon::named(&system.definition.name).kill(session).await?;
            effects
                .set_aside
                .extend(SetAside::on(host, system.empty_data(session).await?));
            effects.nodes.push(host.name.clone());
        }
        let is_gone = |node: &String| nodes.contains(node) || now.lacks_data(node);
        if now.system.founds_once && now.started().iter().all(is_gone) {
            self.operator
                .site
                .edit_cluster(|record| record.is_wiped = true);
            self.operator.site.save().await?;
        }
        Ok(())
    }

    /// Like [`wipe`](Self::wipe), but deletes nothing.
    pub(crate) async fn shelve(
        &self,
        nodes: &[String],
        effects: &mut Effects,
    ) -> anyhow::Result<()> {
        let system = &self.operator.system;
        for host in self.operator.hosts(nodes) {
            let session = self.operator.session(host)?;
            Daemon::named(&system.definition.name).kill(session).await?;
            let places = system.set_data_aside(session).await?;
            effects.set_aside.extend(SetAside::on(host, places));
            effects.nodes.push(host.name.clone());
        }
        Ok(())
    }

    /// Disables nodes and moves their data away. The user learns the places at once, because a later step
    /// may fail.
    pub(crate) async fn set_data_aside(
        &self,
        nodes: &[String],
        effects: &mut Effects,
    ) -> anyhow::Result<()> {
        let (operator, hosts) = (self.operator, self.operator.hosts(nodes));
        operator.disable(&hosts).await?;
        for host in hosts {
            let places = operator
                .system
                .set_data_aside(operator.session(host)?)
                .await?;
            for kept in SetAside::on(host, places) {
                self.user.tell(Event::Note(&kept.to_string()));
                effects.set_aside.push(kept);
            }
        }
        Ok(())
    }

    /// Stops a node, and gives its command and its certificate the new addresses of its host.
    pub(crate) async fn relocate(&self, node: &str) -> anyhow::Result<()> {
        let (operator, host) = (self.operator, self.operator.host(node));
        // The command is all that knows the old addresses in the cluster of an earlier release.
        operator.site.save().await?;
        let (session, mut daemon) = (operator.session(host)?, operator.daemon(host).await?);
        let old = operator.site.identity(node).entry.addresses;
        let moves: Vec<_> = old
            .into_iter()
            .flatten()
            .zip([host.address, host.peer()])
            .collect();
        let of_roles = daemon.roles.iter_mut().flat_map(|role| &mut role.argv);
        for word in daemon.argv.iter_mut().chain(of_roles) {
            *word = with_addresses(word, &moves);
        }
        daemon.kill(session).await?;
        operator
            .system
            .write_certificate(session, operator.node(host))
            .await?;
        Ok(daemon.register(session).await?)
    }
}

/// Replaces the first address of each pair with the second, wherever it is a whole address.
fn with_addresses(word: &str, moves: &[(IpAddr, IpAddr)]) -> String {
    let pattern = regex_lite::Regex::new(r"[0-9]+(\.[0-9]+)+|[0-9a-f]*(:[0-9a-f]*){2,}");
    let replace = |found: &regex_lite::Captures<'_>| {
        let pair = moves.iter().find(|(old, _)| found[0].parse() == Ok(*old));
        pair.map_or_else(|| found[0].to_owned(), |(_, new)| new.to_string())
    };
    pattern
        .expect("the pattern is valid")
        .replace_all(word, replace)
        .into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_addresses_are_replaced() {
        let moves = [("192.0.2.1", "192.0.2.7"), ("fd77::1", "fd77::7")];
        let moves = moves.map(|(old, new)| (old.parse().unwrap(), new.parse().unwrap()));
        assert_eq!(
            with_addresses(
                "1=192.0.2.1:1,http://192.0.2.12:2,[fd77::1]:3,[fd77::1:2]:4",
                &moves
            ),
            "1=192.0.2.7:1,http://192.0.2.12:2,[fd77::7]:3,[fd77::1:2]:4"
        );
    }
}
