//! A cluster as its hosts describe it, and the upkeep of their record.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use futures::future::join_all;
use ordeal_control::Control;
use ordeal_control::cluster::{Cluster, Host};
use ordeal_store::exit::UsageError;
use ordeal_system::{ClusterTrust, Node, OpenHosts, System, check_parameters};
use ordeal_yaml::source::Source;

use super::identity::clusters::Origin;
use super::identity::{Identity, Standing};
use super::raft_node::{never_leads, protection};
use super::record::{Entry, Parameters, Protection, Record, Setup};
use super::target::setup_of;

const UNKNOWN: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::UNSPECIFIED); 2];

pub struct Site {
    /// The hosts with the ids and addresses of their nodes. Members that the inventory lacks are among them, but
    /// have no session.
    pub cluster: Cluster,
    pub control: Arc<Control>,
    /// The errors of the hosts that SSH does not reach.
    pub unreachable: Vec<String>,
    pub system: Arc<System>,
    pub(super) recipe: Recipe,
    /// The admin token of `ordeal-node`.
    pub(super) token: Option<String>,
    /// True for the cluster of a test run, which gets no record.
    pub(super) is_test: bool,
    /// The hosts of each operated cluster in the inventory.
    pub(super) clusters: Vec<Vec<String>>,
    /// The hosts with a node of another cluster.
    pub(super) origins: BTreeMap<String, Origin>,
    /// The nodes whose commands keep them from standing for election.
    pub(super) never_leading: RefCell<BTreeSet<String>>,
    /// The nodes that the record on the hosts does not know. Empty if there is no record.
    pub(super) unrecorded: BTreeSet<String>,
    /// The words that start each deployed node, when the command began.
    pub(super) commands: BTreeMap<String, Vec<String>>,
    pub(super) identities: RefCell<Vec<Identity>>,
    pub(super) record: RefCell<Record>,
    /// False while the record of a host differs from `record`.
    pub(super) is_saved: std::cell::Cell<bool>,
}

/// All that is needed to compile a cluster's system.
#[derive(Clone, Debug)]
pub(super) struct Recipe {
    pub(super) source: Source,
    pub(super) parameters: Parameters,
    pub(super) trust: Option<ClusterTrust>,
    pub(super) protection: Protection,
    pub(super) open_hosts: OpenHosts,
}

impl Recipe {
    /// The same cluster with a system from its record.
    pub(super) fn with(&self, setup: &Setup) -> Self {
        Self {
            source: Source {
                file: setup.file.clone(),
                text: setup.text.clone(),
            },
            parameters: setup.parameters.clone(),
            ..self.clone()
        }
    }

    pub(super) fn compile(
        &self,
        nodes: Vec<Node>,
        more: &Parameters,
    ) -> anyhow::Result<Arc<System>> {
        let mut parameters = self.parameters.clone();
        parameters.extend(more.clone());
        let mut system =
            ordeal_system::compile(&self.source, &parameters, nodes).map_err(UsageError::wrap)?;
        check_parameters(&system.definition, &parameters).map_err(|(_, why)| UsageError(why))?;
        // Earlier releases recorded the shipped system files without `backup.check`, `health.stored`, or these whole sections.
        let definition = &system.definition;
        let lacks_stored = definition
            .health
            .iter()
            .all(|health| health.stored.is_none());
        let lacks_check = definition
            .backup
            .iter()
            .any(|backup| backup.check.is_none());
        if (lacks_stored || lacks_check)
            && let Ok(present) =
                ordeal_system::find(&system.definition.name, std::path::Path::new("/"))
            && ordeal_system::shipped::is_edition_of(&self.source.file, &present.file)
            && present.text != self.source.text
            && let Ok(present) = ordeal_system::compile(&present, &parameters, system.nodes.clone())
        {
            system.definition.backup = present.definition.backup.or(system.definition.backup);
            match (&mut system.definition.health, present.definition.health) {
                (Some(own), Some(present)) => own.stored = present.stored,
                (own, present) => *own = own.take().or(present),
            }
        }
        system.include_backup_tools();
        if let Some(admin_token) = self.protection.admin_token() {
            system = protection::close(system, admin_token, &self.open_hosts)?;
        }
        if let (Some(tls), Some(trust)) = (&system.tls, &self.trust) {
            tls.use_cluster(trust);
        }
        Ok(Arc::new(system))
    }
}

impl Identity {
    pub(super) fn has_moved(&self) -> bool {
        self.standing == Standing::Deployed && self.addresses != self.entry.addresses
    }

    pub(super) fn to_host(&self, inventory: &Cluster) -> Host {
        let [address, peer] = self.addresses.unwrap_or(UNKNOWN);
        Host {
            name: self.host.clone(),
            id: self.entry.id,
            address,
            peer_address: (peer != address).then_some(peer),
            ..inventory
                .host(&self.host)
                .unwrap_or(&inventory.hosts[0])
                .clone()
        }
    }

    pub(super) fn to_node(&self, inventory: &Cluster) -> Node {
        let former = self.entry.addresses.filter(|_| self.has_moved());
        Node {
            own_name: Some(self.entry.name.clone()).filter(|name| !name.is_empty()),
            moved_from: former.map(|addresses| addresses.map(|it| it.to_string())),
            ..Node::on(&self.to_host(inventory), false)
        }
    }
}

impl Site {
    /// Panics if the cluster has no such host.
    pub(super) fn identity(&self, node: &str) -> Identity {
        let identities = self.identities.borrow();
        identities
            .iter()
            .find(|it| it.host == node)
            .expect("a host of the cluster")
            .clone()
    }

    /// True if a host has a node of another cluster.
    pub fn is_foreign(&self, node: &str) -> bool {
        self.identity(node).standing == Standing::Foreign
    }

    /// The nodes of all hosts, for compiling the system.
    pub(super) fn nodes(&self) -> Vec<Node> {
        self.identities
            .borrow()
            .iter()
            .map(|it| it.to_node(&self.cluster))
            .collect()
    }

    /// The system as one Raft group sees it.
    pub(super) fn group(&self, group: u64) -> anyhow::Result<Arc<System>> {
        self.recipe
            .compile(self.nodes(), &[("group".into(), group.into())].into())
    }

    /// Changes a node's entry in the record, which reserves its id for good. See [`save`](Self::save).
    pub(super) fn edit(&self, node: &str, change: impl FnOnce(&mut Entry)) {
        let mut record = self.record.borrow_mut();
        if let Some(Identity { entry, .. }) = self
            .identities
            .borrow_mut()
            .iter_mut()
            .find(|it| it.host == node)
        {
            change(entry);
            if record.entry(entry.id) != Some(entry) {
                record.put(entry.clone());
                self.is_saved.set(false);
            }
        }
    }

    /// Changes what the record says about the whole cluster. See [`save`](Self::save).
    pub(super) fn edit_cluster(&self, change: impl FnOnce(&mut Record)) {
        change(&mut self.record.borrow_mut());
        self.is_saved.set(false);
    }

    /// The system that this command uses, as the hosts would record it.
    fn setup(&self) -> Setup {
        setup_of(&self.system, &self.recipe.parameters)
    }

    /// The system that a node was set up with.
    pub(super) fn setup_of(&self, node: &str) -> Setup {
        let own = self.identity(node).entry.system;
        own.unwrap_or_else(|| self.record.borrow().system.clone())
    }

    /// Records that a node was set up with the system that this command uses. See [`save`](Self::save).
    pub(super) fn note_setup(&self, node: &str) {
        let setup = self.setup();
        let differs = setup.text != self.record.borrow().system.text;
        self.edit(node, |entry| entry.system = differs.then_some(setup));
    }

    /// Makes the system that this command uses the cluster's. The record keeps what each node has until then.
    pub(super) fn adopt_setup(&self) {
        let setup = self.setup();
        if setup.text == self.record.borrow().system.text {
            return;
        }
        for node in self.recorded() {
            let own = Some(self.setup_of(&node)).filter(|own| own.text != setup.text);
            let is_deployed =
                self.identity(&node).entry.is_member || self.commands.contains_key(&node);
            self.edit(&node, |entry| entry.system = own.filter(|_| is_deployed));
        }
        self.edit_cluster(|record| record.system = setup);
    }

    /// Notes the command that a node has from now on.
    pub(super) fn note_command(&self, node: &str, command: &[String]) {
        let mut never_leading = self.never_leading.borrow_mut();
        never_leading.remove(node);
        never_leading.extend(never_leads(command).then(|| node.to_owned()));
        if let Some(host) = self.cluster.host(node) {
            self.recipe
                .open_hosts
                .set(host.address, !protection::has_tls(command));
        }
    }

    /// True for a cluster that an operator has deployed.
    pub fn is_operated(&self) -> bool {
        !self.is_test && !self.clusters.is_empty()
    }

    /// True if a deployed cluster accepts the certificates that test runs leave on other hosts.
    pub(super) fn accepts_tests(&self) -> bool {
        self.is_operated()
            && self
                .recipe
                .trust
                .as_ref()
                .is_some_and(ClusterTrust::accepts_tests)
    }

    /// The hosts whose nodes are in the record.
    pub(super) fn recorded(&self) -> Vec<String> {
        let (identities, record) = (self.identities.borrow(), self.record.borrow());
        let known = identities
            .iter()
            .filter(|it| record.entry(it.entry.id).is_some());
        known.map(|it| it.host.clone()).collect()
    }

    /// Makes a host one of those that keep the record.
    pub(super) fn enlist(&self, node: &str) {
        for identity in self
            .identities
            .borrow_mut()
            .iter_mut()
            .filter(|it| it.host == node)
        {
            identity.standing = Standing::Deployed;
        }
        self.is_saved.set(false);
    }

    /// Writes the record to the cluster's hosts, if it has changed. Most of them must take it: a host with a
    /// broken disk must not prevent its own removal.
    pub(super) async fn save(&self) -> anyhow::Result<()> {
        if self.is_test || self.is_saved.get() {
            return Ok(());
        }
        self.record.borrow_mut().revision += 1;
        let (record, mut hosts) = (
            self.record.borrow().clone(),
            self.identities.borrow().clone(),
        );
        hosts.retain(|it| it.standing == Standing::Deployed);
        let writes = hosts
            .iter()
            .map(|it| record.write(self.control.host(&it.host), it.entry.id));
        let errors: Vec<_> = join_all(writes)
            .await
            .into_iter()
            .filter_map(Result::err)
            .collect();
        for error in &errors {
            anyhow::ensure!(
                2 * errors.len() <= hosts.len(),
                "cannot write the cluster's record: {error}"
            );
            tracing::warn!("cannot write the cluster's record: {error}");
        }
        self.is_saved.set(true);
        Ok(())
    }
}
