//! Creates a cluster, or starts nodes that join one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::future::try_join_all;
use ordeal_agent::requests::files::MeasureFiles;
use ordeal_control::cluster::Kind;
use ordeal_doctor::admit_system;
use ordeal_store::exit::{Refused, UsageError};
use ordeal_system::{ClusterTrust, Deployment, Node, OpenHosts, Probes, System};

use crate::Operator;
use crate::actions::raft_node::founding;
use crate::job::{Effects, Job};
use crate::plan::Snapshot;
use crate::raft_node::{is_raft_node, joining_only, token_file};
use crate::record::{Entry, Parameters, Protection, Record, program_digests};
use crate::site::Recipe;
use crate::target::{remember_system, setup_of};

/// How long a node that joins may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

/// A system for some nodes, and where its programs come from.
pub(crate) struct Supply {
    pub(crate) system: Arc<System>,
    /// The node whose programs are copied. None for those on this machine.
    pub(crate) donor: Option<String>,
    /// The donor's own parameters.
    pub(crate) parameters: Parameters,
}

impl Job<'_> {
    /// The system and the record of a new cluster, from the files on this machine. A restored one keeps the
    /// protection and the authority of its `predecessor`.
    pub(crate) fn new_cluster(
        &self,
        nodes: Vec<Node>,
        predecessor: Option<&Record>,
    ) -> anyhow::Result<(Supply, Record)> {
        let trust = match predecessor.and_then(|record| record.authority_key.as_deref()) {
            Some(key) => ClusterTrust::of_authority(key)?,
            None => ClusterTrust::generate()?,
        };
        let recipe = Recipe {
            source: self.target.source()?,
            parameters: self.target.parameters.clone(),
            trust: Some(trust),
            protection: self.protection(predecessor)?,
            open_hosts: OpenHosts::default(),
        };
        let system = recipe.compile(nodes, &Parameters::new())?;

        let mut record = Record::new(
            setup_of(&system, &recipe.parameters),
            system.nodes.iter().map(entry_of).collect(),
        );
        record.protection = recipe.protection;
        if !system.certificate_files().is_empty() {
            record.authority_key = recipe.trust.and_then(|trust| trust.authority_key);
        }
        let supply = Supply {
            system,
            donor: None,
            parameters: Parameters::new(),
        };
        Ok((supply, record))
    }

    /// Outside a lab, a new cluster is only open if the user says so.
    fn protection(&self, predecessor: Option<&Record>) -> anyhow::Result<Protection> {
        let system = self.local_system()?;
        let inherited = predecessor
            .map(|record| record.protection.clone())
            .unwrap_or_default();
        if self.target.is_insecure {
            Ok(Protection::Insecure)
        } else if inherited != Protection::Unstated || self.target.cluster.kind == Kind::Lab {
            Ok(inherited)
        } else if is_raft_node(&system) {
            Ok(Protection::closed())
        } else if system.tls.is_some() {
            Ok(Protection::Unstated)
        } else {
            bail!(Refused(format!(
                "refused: the system file of `{}` has no `tls`, so anybody who can reach these hosts could read and change \
                 the data; on a network that you trust, add --insecure",
                system.definition.name
            )))
        }
    }

    /// The user's own file for the cluster's system. A file from the hosts must not choose what is read or
    /// built on this machine.
    fn local_system(&self) -> anyhow::Result<Arc<System>> {
        let (local, name) = (self.target.local()?, &self.operator.system.definition.name);
        ensure!(
            local.definition.name == *name,
            UsageError(format!(
                "no reachable node has the programs of `{name}`; name its system file with --system"
            ))
        );
        Ok(local)
    }

    /// A new cluster numbers its nodes as the inventory does.
    fn founders(&self, nodes: &[String]) -> anyhow::Result<(Supply, Record)> {
        let hosts = nodes
            .iter()
            .filter_map(|node| self.target.cluster.host(node));
        self.new_cluster(hosts.map(|host| Node::on(host, false)).collect(), None)
    }

    pub(crate) async fn check_founders(&self, nodes: &[String]) -> anyhow::Result<()> {
        let hosts: Vec<String> = self
            .target
            .cluster
            .hosts
            .iter()
            .map(|it| it.name.clone())
            .collect();
        self.check_preferred(&self.target.parameters, &hosts)?;
        self.check_supply(&self.founders(nodes)?.0, nodes).await
    }

    pub(crate) async fn found(
        &self,
        nodes: &[String],
        now: &Snapshot,
        effects: &mut Effects,
    ) -> anyhow::Result<()> {
        let (control, (supply, mut record)) = (&self.operator.control, self.founders(nodes)?);
        let (system, mut deployment) = (&supply.system, self.deployment(&supply)?);
        if now.is_ended_by_deployment_on(nodes) {
            let old = self.operator.site.record.borrow();
            record.supersedes = old
                .supersedes
                .iter()
                .chain([&old.cluster])
                .cloned()
                .collect();
        }
        let probes =
            Probes::new(Arc::clone(system), Arc::clone(control)).map_err(anyhow::Error::msg)?;
        let started = async {
            deployment.install().await?;
            for node in &system.nodes {
                let programs = program_digests(control.host(&node.name), system, node).await?;
                record.set_programs(node.id, programs);
            }
            let daemons = deployment.daemons().clone();
            let formatting = daemons.iter().map(|(node, daemon)| {
                founding::format(control.host(node), system, daemon, &record.cluster)
            });
            if !try_join_all(formatting).await?.contains(&false) {
                record.lineage = Some(record.cluster.clone());
                deployment
                    .amend_daemons(|daemon| joining_only(system, daemon, Some(&record.cluster)));
            }
            try_join_all(
                system
                    .nodes
                    .iter()
                    .map(|it| record.write(control.host(&it.name), it.id)),
            )
            .await?;
            deployment.boot(&probes).await?;
            anyhow::Ok(())
        };
        let started = started.await;
        deployment.adopt_all().await;
        started?;
        effects.nodes = nodes.to_vec();
        effects.issues_certificates = record.authority_key.is_some();
        effects.digests = system.digests(control.kind(), &mut BTreeMap::new())?;
        remember_system(&self.target.cluster.selector, Some(&self.target.name))
    }

    /// The members, and some nodes that join them.
    pub(crate) fn nodes_with(&self, joining: &[String], seen: &Snapshot) -> Vec<Node> {
        let mut nodes = self.operator.site.nodes();
        nodes.retain_mut(|node| {
            let host = seen.host(&node.name);
            node.joins = joining.contains(&node.name);
            let belongs = seen.may_be_member(&node.name) || host.is_auxiliary && host.may_be_member;
            node.joins || belongs && node.has_known_address() && !host.is_foreign
        });
        nodes
    }

    /// The cluster's system among `nodes`, with the programs and parameters that a member runs now. The leader
    /// is preferred, because an upgrade reaches it last. None if no host has programs that fit `node`.
    pub(crate) async fn supply(
        &self,
        nodes: Vec<Node>,
        node: &str,
        seen: &Snapshot,
    ) -> anyhow::Result<Option<Supply>> {
        let (operator, site) = (self.operator, self.operator.site);
        let node_of = |name: &str| operator.node(operator.host(name));
        let paths = site.system.installed_paths(node_of(node))?;
        let mut donors = seen.nodes(|name, host| {
            let is_alike = site.system.installs_alike(node_of(name), node_of(node));
            seen.may_be_member(name) && host.presence.is_deployed() && !host.is_foreign && is_alike
        });
        donors.sort_by_key(|donor| !seen.leads(donor));
        for donor in donors {
            if operator
                .control
                .host(&donor)
                .ask(MeasureFiles {
                    paths: paths.clone(),
                })
                .await
                .is_ok_and(|sizes| sizes.iter().all(Option::is_some))
            {
                let parameters = site.identity(&donor).entry.parameters;
                let system = site.recipe.compile(nodes, &parameters)?;
                return Ok(Some(Supply {
                    system,
                    donor: Some(donor),
                    parameters,
                }));
            }
        }
        Ok(None)
    }

    async fn supply_for_joiner(
        &self,
        node: &str,
        all: &[String],
        seen: &Snapshot,
    ) -> anyhow::Result<Supply> {
        let nodes = self.nodes_with(all, seen);
        if let Some(supply) = self.supply(nodes.clone(), node, seen).await? {
            return Ok(supply);
        }
        let (local, parameters) = (self.local_system()?, Parameters::new());
        let recipe = Recipe {
            source: self.target.source()?,
            ..self.operator.site.recipe.clone()
        };
        let system = recipe.compile(nodes, &parameters)?;
        let files =
            |system: &System| system.digests(self.target.cluster.kind, &mut BTreeMap::new());
        let own = files(&local)?;
        ensure!(
            files(&system)?.keys().all(|file| own.contains_key(file)),
            "the cluster runs other programs than your system file names, and no reachable node has them"
        );
        Ok(Supply {
            system,
            donor: None,
            parameters,
        })
    }

    pub(crate) fn check_issuer(&self) -> anyhow::Result<()> {
        self.operator
            .site
            .recipe
            .trust
            .iter()
            .try_for_each(ClusterTrust::check_issuer)
    }

    pub(crate) async fn check_joiners(
        &self,
        nodes: &[String],
        seen: &Snapshot,
    ) -> anyhow::Result<()> {
        self.check_issuer()?;
        for node in nodes.chunks(1) {
            self.check_supply(&self.supply_for_joiner(&node[0], nodes, seen).await?, node)
                .await?;
        }
        Ok(())
    }

    /// Checks that a system can be installed on hosts, and changes nothing there.
    pub(crate) async fn check_supply(
        &self,
        supply: &Supply,
        nodes: &[String],
    ) -> anyhow::Result<()> {
        let (operator, system) = (self.operator, &supply.system);
        if supply.donor.is_none() {
            system.check_uploads(operator.control.kind())?;
        }
        let chosen = system
            .nodes
            .iter()
            .filter(|node| nodes.contains(&node.name));
        let checks = chosen.map(async |node| {
            let (session, definition) = (operator.control.host(&node.name), &system.definition);
            let is_written = |file: &str| {
                !definition.prepare.is_empty()
                    || definition
                        .files
                        .keys()
                        .chain(system.private_files.keys())
                        .chain(&definition.secret)
                        .any(|it| it == file)
                    || system
                        .installed_paths(node)
                        .is_ok_and(|all| all.iter().any(|it| file.starts_with(it)))
            };
            if let Some(file) =
                token_file(&system.daemon_of(node)?.argv).filter(|file| !is_written(file))
            {
                let found = session.file_size(file).await?.filter(|bytes| *bytes > 0);
                found.with_context(|| {
                    format!(
                        "{} has no admin token in {file}; put it there first",
                        node.name
                    )
                })?;
            }
            system
                .conflicts(session, node)
                .await?
                .require_none_refused(session)
        });
        try_join_all(checks).await?;
        admit_system(
            &operator.control,
            system,
            &operator.hosts(nodes),
            !self.dry_run,
        )
        .await
    }

    pub(crate) fn deployment(&self, supply: &Supply) -> anyhow::Result<Deployment> {
        let control = Arc::clone(&self.operator.control);
        Deployment::operated(Arc::clone(&supply.system), control, supply.donor.clone())
    }

    /// Deploys nodes that join. Their old data is set aside: it may have writes that the cluster has lost.
    pub(crate) async fn install(
        &self,
        nodes: &[String],
        now: &Snapshot,
        effects: &mut Effects,
    ) -> anyhow::Result<()> {
        let (operator, site) = (self.operator, self.operator.site);
        self.set_data_aside(nodes, effects).await?;
        for name in nodes {
            let supply = self.supply_for_joiner(name, nodes, now).await?;
            let addresses = site.identity(name).addresses;
            site.edit(name, |entry| {
                entry.parameters.clone_from(&supply.parameters);
                entry.is_member |= !now.system.has_members || now.host(name).is_auxiliary;
                if !now.is_member(name) {
                    entry.addresses = addresses;
                }
            });
            site.note_setup(name);
            site.enlist(name);
            site.save().await?;
            if let Some(members) = &operator.members {
                members.admit(name);
            }
            let (system, mut deployment) = (&supply.system, self.deployment(&supply)?);
            deployment.amend_daemons(|daemon| operator.as_member(daemon));
            site.note_command(name, &deployment.daemons()[name].argv);
            let node = system.node(name).expect("it was compiled for this node");
            let launched = deployment.launch(&[node]).await;
            deployment.adopt_all().await;
            launched?;
            self.record_programs(operator.host(name)).await?;
            if now.system.has_members
                && !system.starts_when_added()
                && let Err(why) = wait_responding(operator, name).await
            {
                return Err(deployment.with_logs(why, [node]).await);
            }
            for path in system.installed_paths(node)? {
                let digest = operator.control.host(name).file_digest(&path).await?;
                effects.digests.extend(digest.map(|digest| (path, digest)));
            }
            effects.nodes.push(name.clone());
            effects.next_commands.extend(now.commands_to_join(name));
        }
        Ok(())
    }
}

pub(crate) fn entry_of(node: &Node) -> Entry {
    let addresses = node
        .address
        .parse()
        .ok()
        .zip(node.peer_address.parse().ok());
    Entry::member(
        node.id,
        node.own_name.as_ref().unwrap_or(&node.name),
        addresses.map(Into::into),
    )
}

/// Waits until a node that joins responds. It is only ready once it is a member.
async fn wait_responding(operator: &Operator<'_>, node: &str) -> anyhow::Result<()> {
    let wait = async {
        while !operator.observe().await.responding.contains(node) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    if tokio::time::timeout(RESPONSE_TIMEOUT, wait).await.is_err() {
        bail!("{node} timed out after {RESPONSE_TIMEOUT:?} without responding");
    }
    Ok(())
}
