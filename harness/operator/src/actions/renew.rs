//! Restarts a node, with a new program or new parameters. A node that does not work with them gets the old
//! ones back.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{bail, ensure};
use ordeal_control::cluster::Host;
use ordeal_control::daemon::Daemon;
use ordeal_store::exit::{Refused, UsageError};
use ordeal_system::{Deployment, Node, System};

use crate::actions::watch::Watch;
use crate::job::{DaemonReport, Job};
use crate::plan::{Renewal, Snapshot};
use crate::raft_node::{self, Installation, never_leads};
use crate::record::{Parameters, typed};

impl Job<'_> {
    pub(crate) async fn check_renewal(
        &self,
        renewal: &Renewal,
        node: &str,
        seen: &Snapshot,
    ) -> anyhow::Result<()> {
        let (operator, host) = (self.operator, self.operator.host(node));
        match renewal {
            Renewal::Nothing => Ok(()),
            Renewal::Credentials { .. } => self.check_credentials(host).await,
            Renewal::Program(_) => self
                .uploaded_program(host, &operator.daemon(host).await?)
                .map(drop),
            Renewal::Parameters(changes) => self.check_unrecorded_flags(
                node,
                &self.settings(node, &typed(changes), seen)?,
                seen,
            ),
        }
    }

    /// A flag that all members have and the record lacks is from a system file that an earlier release did not record.
    fn check_unrecorded_flags(
        &self,
        node: &str,
        systems: &[Arc<System>; 2],
        seen: &Snapshot,
    ) -> anyhow::Result<()> {
        let site = self.operator.site;
        let Some(command) = site.commands.get(node) else {
            return Ok(());
        };
        if !self.operator.is_raft_node || self.target.is_named {
            return Ok(());
        }
        let mut lost = raft_node::settings(command);
        for system in systems {
            let daemon = system.daemon_of(node_in(system, node))?;
            lost = &lost - &raft_node::settings(&daemon.argv);
        }
        for (_, other) in site
            .commands
            .iter()
            .filter(|(other, _)| seen.may_be_member(other))
        {
            lost = &lost & &raft_node::settings(other);
        }
        ensure!(
            lost.is_empty(),
            Refused(format!(
                "refused: the members run with `{}`, which the recorded system file lacks; name the file that they \
                 should have with --system",
                ordeal_control::names::join(&lost, " ")
            ))
        );
        Ok(())
    }

    /// Renews stopped nodes. There is no rollback: what they have may be why they are down.
    pub(crate) async fn provide(
        &self,
        renewal: &Renewal,
        nodes: &[String],
        now: &Snapshot,
    ) -> anyhow::Result<()> {
        for host in self.operator.hosts(nodes) {
            match renewal {
                Renewal::Nothing => {}
                Renewal::Credentials { accepts_tests } => {
                    self.provide_credentials(host, *accepts_tests).await?;
                }
                Renewal::Program(program) => self.provide_program(program, host).await?,
                Renewal::Parameters(changes) => {
                    let [old, new] = self.settings(&host.name, &typed(changes), now)?;
                    let daemon = new.daemon_of(node_in(&new, &host.name))?;
                    self.set_up(host, &daemon, &old, &new).await?;
                    self.record_settings(&host.name, typed(changes)).await?;
                }
            }
        }
        Ok(())
    }

    pub(crate) async fn renew(
        &self,
        renewal: &Renewal,
        node: &str,
        now: &Snapshot,
        watch: Watch,
    ) -> anyhow::Result<DaemonReport> {
        let (operator, host) = (self.operator, self.operator.host(node));
        let daemon = operator.daemon(host).await?;
        match renewal {
            Renewal::Nothing => self.restart_watched(host, &daemon, watch).await?,
            Renewal::Credentials { accepts_tests } => {
                self.renew_credentials(host, &daemon, *accepts_tests, watch)
                    .await?;
            }
            Renewal::Program(program) => self.upgrade(host, &daemon, program, watch).await?,
            Renewal::Parameters(changes) => {
                self.configure(host, &daemon, typed(changes), now, watch)
                    .await?;
            }
        }
        self.report(host, &daemon).await
    }

    /// Adds to a snapshot which nodes stand for election with new parameters. Mistakes in those are reported later.
    pub(crate) fn predict_candidates(
        &self,
        changes: &BTreeMap<String, String>,
        seen: &mut Snapshot,
    ) {
        for node in seen.nodes(|node, _| seen.system.founds_once && seen.is_member(node)) {
            let settings = self.settings(&node, &typed(changes), seen).ok();
            let daemon = settings.and_then(|[_, new]| new.daemon_of(new.node(&node)?).ok());
            seen.hosts.entry(node).or_default().may_lead_when_configured =
                daemon.map(|daemon| !never_leads(&daemon.argv));
        }
    }

    /// The parameter `prefer` of `raft-node` must be the name under which a node was deployed.
    pub(crate) fn check_preferred(
        &self,
        parameters: &Parameters,
        names: &[String],
    ) -> anyhow::Result<()> {
        let preferred = parameters
            .get("prefer")
            .filter(|it| !it.is_null() && *it != "");
        if let Some(preferred) =
            preferred.filter(|_| Installation::planned(&self.operator.system).is_ok())
        {
            ensure!(
                names.iter().any(|name| preferred == name),
                UsageError(format!(
                    "`prefer` is {preferred}, which is no node; expected one of {}",
                    names.join(", ")
                ))
            );
        }
        Ok(())
    }

    /// The system of a node before and after a change of its parameters or its file.
    fn settings(
        &self,
        node: &str,
        changes: &Parameters,
        seen: &Snapshot,
    ) -> anyhow::Result<[Arc<System>; 2]> {
        let site = self.operator.site;
        ensure!(
            !site.record.borrow().system.is_assumed,
            UsageError(
                "the hosts have no record of their system file; name it with --system".into()
            )
        );
        ensure!(
            site.recipe.protection.admin_token().is_none() || !self.operator.is_open(node),
            Refused(format!(
                "refused: {node} is not closed yet; run `ordeal cluster secure` first"
            ))
        );
        let names: Vec<String> = site
            .identities
            .borrow()
            .iter()
            .map(|it| it.entry.name.clone())
            .collect();
        self.check_preferred(changes, &names)?;
        let mut nodes = self.nodes_with(&[node.to_owned()], seen);
        for it in &mut nodes {
            it.joins = seen
                .members
                .as_ref()
                .is_some_and(|now| !now.voters.contains(&it.name))
                && !seen.host(&it.name).is_auxiliary;
        }
        let mut parameters = site.identity(node).entry.parameters;
        let old = site
            .recipe
            .with(&site.setup_of(node))
            .compile(nodes.clone(), &parameters)?;
        parameters.extend(changes.clone());
        let new = site.recipe.compile(nodes, &parameters)?;
        let fixed = |system: &Arc<System>| {
            let node = node_in(system, node);
            let places = (
                system.definition.data.clone(),
                system.installed_paths(node)?,
            );
            anyhow::Ok((
                places,
                system.ports(node)?,
                system.tls.is_some(),
                node.roles.clone(),
            ))
        };
        ensure!(
            fixed(&old)? == fixed(&new)?,
            UsageError("ports, programs, data folders, roles and TLS can only be set by `ordeal cluster deploy`; `ordeal cluster secure` gives the Raft node TLS".into())
        );
        Ok([old, new])
    }

    async fn configure(
        &self,
        host: &Host,
        daemon: &Daemon,
        changes: Parameters,
        now: &Snapshot,
        watch: Watch,
    ) -> anyhow::Result<()> {
        let name = &host.name;
        let [old, new] = self.settings(name, &changes, now)?;
        let switch = async |daemon: &Daemon, from, to| {
            let daemon = self.set_up(host, daemon, from, to).await?;
            self.restart_watched(host, &daemon, watch).await
        };
        let Err(why) = switch(&new.daemon_of(node_in(&new, name))?, &old, &new).await else {
            return self.record_settings(name, changes).await;
        };
        let why = format!("the new parameters do not work on {name}: {why:#}");
        match switch(daemon, &new, &old).await {
            Ok(()) => bail!("{why}\n{name} was rolled back to the old parameters"),
            Err(error) => {
                bail!("{why}\n{name} is down, and the old parameters fail, too: {error:#}")
            }
        }
    }

    /// Gives a node a command, and the files that differ between two systems. Returns the command as it is registered.
    async fn set_up(
        &self,
        host: &Host,
        daemon: &Daemon,
        from: &Arc<System>,
        to: &Arc<System>,
    ) -> anyhow::Result<Daemon> {
        let session = self.operator.session(host)?;
        let old = from.files_of(node_in(from, &host.name))?;
        let mut files = to.files_of(node_in(to, &host.name))?;
        // Other files stay as they are, because some systems rewrite them.
        files.retain(|file, text| old.get(file) != Some(text));
        for (file, text) in files {
            let write = to.rewrite_file(session, &file, text);
            Deployment::change_file(session, &file, write).await?;
        }
        let daemon = self.operator.as_member(daemon);
        daemon.register(session).await?;
        Ok(daemon)
    }

    async fn record_settings(&self, node: &str, changes: Parameters) -> anyhow::Result<()> {
        let site = self.operator.site;
        site.adopt_setup();
        site.note_setup(node);
        site.edit(node, |entry| entry.parameters.extend(changes));
        site.save().await
    }
}

fn node_in<'s>(system: &'s System, name: &str) -> &'s Node {
    system.node(name).expect("it was compiled for this node")
}
