//! Asks the hosts which system they run, with which parameters, and who their nodes are.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::join_all;
use ordeal_agent::requests::facts::SurveyClusters;
use ordeal_agent::requests::files::Extent;
use ordeal_control::cluster::{Cluster, Kind};
use ordeal_control::stderr::note;
use ordeal_control::{Control, ControlError, secrets};
use ordeal_system::{ClusterTrust, Members, Node, OpenHosts, Probes, System};
use ordeal_yaml::source::Source;

use super::choice::{mark_choice, require_one_cluster};
use super::commands::Patterns;
use super::survey::{Installed, Survey};
use crate::identity::{Claim, Identified, Listed, Mention, Standing, clusters, identify};
use crate::raft_node::{self, Installation, protection, statuses};
use crate::record::{Parameters, Protection, Record};
use crate::site::{Recipe, Site};
use crate::target::{Target, find, setup_of};

/// By host.
type Surveys = BTreeMap<String, Survey>;

pub(crate) async fn discover(
    target: &Target,
    control: Arc<Control>,
    errors: &[ControlError],
) -> anyhow::Result<Site> {
    let inventory = &target.cluster;
    let (surveys, unreachable) = survey(&control, errors).await?;
    let (name, local) = choose_system(target, &surveys)?;
    let hosts = Hosts {
        inventory,
        control: &control,
        surveys: &surveys,
        system: &name,
    };
    let mut listed = hosts.listed();
    mark_choice(target, &mut listed)?;
    let mut found = identify(&listed, &[], &[]);
    let mut recipe = recipe(target, &name, local.as_deref(), found.record.as_ref())?;
    let nodes = |found: &Identified| found.nodes.iter().map(|it| it.to_node(inventory)).collect();
    let mut system = recipe.compile(nodes(&found), &Parameters::new())?;
    if listed
        .iter()
        .flat_map(|host| &host.claim)
        .any(|claim| claim.record.is_none())
    {
        let mut ports = hosts.recognise(&system, &mut listed).await;
        found = identify(&listed, &[], &[]);
        let first = hosts
            .deployed(&found)
            .into_iter()
            .find_map(|(host, _)| ports.remove(host));
        recipe
            .parameters
            .extend(first.filter(|_| found.record.is_none()).unwrap_or_default());
        system = recipe.compile(nodes(&found), &Parameters::new())?;
    }
    require_one_cluster(target, &listed)?;
    let begins_to_close = target.closes
        && recipe.protection.admin_token().is_none()
        && raft_node::is_raft_node(&system);
    if begins_to_close {
        recipe.protection = Protection::closed();
        system = recipe.compile(nodes(&found), &Parameters::new())?;
    }
    hosts.note_open(&recipe.open_hosts, &found);
    recipe.trust = hosts.trust(&system, &found, begins_to_close).await?;
    if let (Some(tls), Some(trust)) = (&system.tls, &recipe.trust) {
        tls.use_cluster(trust);
    }
    let (reported, founders) = hosts.members(&system, &found).await?;
    let earlier = std::mem::replace(&mut found, identify(&listed, &reported, &founders));
    if found.nodes != earlier.nodes {
        system = recipe.compile(nodes(&found), &Parameters::new())?;
    }

    let deployed = hosts.deployed(&found);
    let mut record = present_record(&found, &system, &recipe, local.is_some());
    record.lineage = hosts.lineage(&found);
    let is_current = |stored: &Record| {
        stored.nodes == record.nodes
            && stored.system == record.system
            && stored.lineage == record.lineage
            && stored.protection == record.protection
    };
    let commands = deployed
        .iter()
        .map(|(host, it)| ((*host).to_owned(), it.command.clone()));
    let commands = commands.collect();
    let is_saved = deployed
        .iter()
        .all(|(_, it)| it.record.as_ref().is_some_and(is_current));
    let is_test = found.record.is_none()
        && deployed
            .iter()
            .any(|(host, _)| hosts.is_test(host, &system));
    let token = hosts.token(&system, &found).await;
    let token = token.or_else(|| record.protection.admin_token().map(str::to_owned));
    Ok(Site {
        cluster: Cluster {
            hosts: found.nodes.iter().map(|it| it.to_host(inventory)).collect(),
            ..inventory.clone()
        },
        token,
        is_test: is_test || inventory.kind == Kind::Services,
        clusters: clusters::operated(&listed),
        origins: clusters::origins(&listed),
        never_leading: never_leading(&commands).into(),
        unrecorded: unrecorded(&found),
        commands,
        identities: found.nodes.into(),
        record: record.into(),
        is_saved: is_saved.into(),
        control,
        unreachable,
        system,
        recipe,
    })
}

/// What each host has of deployed clusters, and why the other hosts cannot be asked.
async fn survey(
    control: &Control,
    errors: &[ControlError],
) -> anyhow::Result<(Surveys, Vec<String>)> {
    let mut unreachable: Vec<String> = errors.iter().map(ToString::to_string).collect();
    let mut surveys = Surveys::new();
    let asking = control.sessions().map(|it| it.ask(SurveyClusters));
    let answers = join_all(asking).await;
    for (host, answer) in control.sessions().map(|it| it.name()).zip(answers) {
        match answer {
            Ok(traces) => drop(surveys.insert(host.to_owned(), Survey::of(host, traces)?)),
            Err(error) => unreachable.push(error.to_string()),
        }
    }
    Ok((surveys, unreachable))
}

/// The record as the hosts should have it now.
fn present_record(
    found: &Identified,
    system: &System,
    recipe: &Recipe,
    has_local_file: bool,
) -> Record {
    let mut record = found.record.clone().unwrap_or_else(|| {
        let mut setup = setup_of(system, &recipe.parameters);
        setup.is_assumed = true;
        Record::new(setup, Vec::new())
    });
    if record.system.is_assumed && has_local_file {
        record.system = setup_of(system, &recipe.parameters);
    }
    record.nodes.clone_from(&found.roster);
    record.protection = recipe.protection.clone();
    if let Some(trust) = &recipe.trust {
        record.authority_key.clone_from(&trust.authority_key);
    }
    record
}

fn never_leading(commands: &BTreeMap<String, Vec<String>>) -> BTreeSet<String> {
    let found = commands
        .iter()
        .filter(|(_, command)| raft_node::never_leads(command));
    found.map(|(host, _)| host.clone()).collect()
}

fn unrecorded(found: &Identified) -> BTreeSet<String> {
    let lacks = |id| {
        found
            .record
            .as_ref()
            .is_some_and(|record| record.entry(id).is_none())
    };
    let nodes = found.nodes.iter().filter(|node| lacks(node.entry.id));
    nodes.map(|node| node.host.clone()).collect()
}

/// The name of the system that the command is about, and the user's own file for it.
fn choose_system(
    target: &Target,
    surveys: &Surveys,
) -> anyhow::Result<(String, Option<Arc<System>>)> {
    let own = |system: Arc<System>| (system.definition.name.clone(), Some(system));
    if target.chooses_system() {
        return target.local().map(own);
    }
    let remembered = target
        .is_remembered()
        .then(|| target.local().ok())
        .flatten();
    // The number of running daemons, the latest deployment, and whether there is a record.
    let mut ranks: BTreeMap<&String, (usize, u64, bool)> = BTreeMap::new();
    for (name, it) in surveys.values().flat_map(|survey| &survey.systems) {
        let (running, time, is_recorded) = ranks.entry(name).or_default();
        *running += usize::from(it.is_running);
        *time = it.deployed_s.max(*time);
        *is_recorded |= it.record.is_some();
    }
    let best = ranks.iter().max_by_key(|(_, rank)| **rank);
    if let Some(system) = remembered {
        let runs = ranks
            .get(&system.definition.name)
            .is_some_and(|rank| rank.0 > 0);
        let is_replaced = best
            .is_some_and(|(name, rank)| **name != system.definition.name && (rank.0 > 0 || rank.2));
        if runs || !is_replaced {
            return Ok(own(system));
        }
    }
    match best {
        Some((name, rank)) if rank.2 || find(name).is_ok() => Ok(((*name).clone(), None)),
        other => {
            if let Some((name, _)) = other.filter(|(_, rank)| rank.0 > 0) {
                note(format_args!(
                    "the hosts run `{name}`; name its system file with --system"
                ));
            }
            target.local().map(own)
        }
    }
}

/// The recorded system, unless the user names a file or has a better one.
fn recipe(
    target: &Target,
    name: &str,
    local: Option<&System>,
    record: Option<&Record>,
) -> anyhow::Result<Recipe> {
    let recorded = record.map(|record| &record.system);
    let source = match (local, recorded) {
        (Some(local), Some(it))
            if target.is_named || it.is_assumed || it.text == local.source.text =>
        {
            target.source()?
        }
        (_, Some(it)) => Source {
            file: it.file.clone(),
            text: it.text.clone(),
        },
        (Some(_), None) => target.source()?,
        (None, None) => find(name)?,
    };
    let mut parameters = recorded
        .map_or(&target.parameters, |it| &it.parameters)
        .clone();
    if let Some(local) = local {
        parameters.retain(|name, _| local.parameters.contains_key(name));
    }
    Ok(Recipe {
        source,
        parameters,
        trust: None,
        protection: record
            .map(|record| record.protection.clone())
            .unwrap_or_default(),
        open_hosts: OpenHosts::default(),
    })
}

/// The hosts' accounts of one system.
struct Hosts<'a> {
    inventory: &'a Cluster,
    control: &'a Arc<Control>,
    surveys: &'a Surveys,
    system: &'a str,
}

impl Hosts<'_> {
    fn installed(&self, host: &str) -> Option<&Installed> {
        self.surveys.get(host)?.systems.get(self.system)
    }

    fn is_test(&self, host: &str, system: &System) -> bool {
        system
            .definition
            .data
            .iter()
            .any(|folder| self.surveys[host].tested.contains(folder))
    }

    async fn read(&self, host: &str, file: &str) -> Option<String> {
        self.control
            .get(host)?
            .read_file(file, Extent::Whole)
            .await
            .ok()?
    }

    /// The hosts with a node of the cluster, beginning with the members that run.
    fn deployed<'f>(&self, found: &'f Identified) -> Vec<(&'f str, &Installed)> {
        let mut own: Vec<_> = found
            .nodes
            .iter()
            .filter(|it| it.standing == Standing::Deployed)
            .collect();
        own.sort_by_key(|it| !it.entry.is_member);
        let own = own
            .into_iter()
            .filter_map(|it| Some((&*it.host, self.installed(&it.host)?)));
        let mut own: Vec<_> = own.collect();
        own.sort_by_key(|(_, it)| !it.is_running);
        own
    }

    /// The lineage on the members' disks, or in the record if no disk has one. None if the disks disagree.
    fn lineage(&self, found: &Identified) -> Option<String> {
        let members = found
            .nodes
            .iter()
            .filter(|it| it.standing == Standing::Deployed && it.entry.is_member);
        let mut lineages = members.filter_map(|it| self.installed(&it.host)?.lineage.as_ref());
        let Some(first) = lineages.next() else {
            return found.record.as_ref()?.lineage.clone();
        };
        (first != raft_node::UNNAMED && lineages.all(|it| it == first)).then(|| first.clone())
    }

    fn listed(&self) -> Vec<Listed> {
        let listed = self.inventory.hosts.iter().map(|host| Listed {
            name: host.name.clone(),
            position: host.id,
            addresses: [host.address, host.peer()],
            interfaces: self.surveys.get(&host.name).map(|it| it.addresses.clone()),
            claim: self.installed(&host.name).map(|it| Claim {
                node: Mention {
                    id: it.disk_id.or(it.record.as_ref().map(|it| it.node)),
                    ..Mention::default()
                },
                record: it.record.clone(),
                is_running: it.is_running,
                // Until `recognise` knows the system's data folders.
                is_test: !self.surveys[&host.name].tested.is_empty(),
                deployed_s: it.deployed_s,
                lineage: it.lineage.clone(),
                is_named: false,
            }),
        });
        listed.collect()
    }

    /// Completes the claims of the hosts without a record. Returns the ports on each of them.
    async fn recognise(
        &self,
        system: &System,
        listed: &mut [Listed],
    ) -> BTreeMap<String, Parameters> {
        let (patterns, mut ports) = (Patterns::of(system).unwrap_or_default(), BTreeMap::new());
        for Listed { name, claim, .. } in listed {
            let (Some(claim), Some(installed @ Installed { record: None, .. })) =
                (claim, self.installed(name))
            else {
                continue;
            };
            let mut it = patterns.recognise(&installed.command);
            if let (None, Some(file)) = (it.id, &patterns.id_file) {
                it.id = self
                    .read(name, file)
                    .await
                    .and_then(|text| text.trim().parse().ok());
            }
            claim.node = Mention {
                id: claim.node.id.or(it.id),
                name: it.name,
                addresses: it.addresses,
            };
            claim.is_test = self.is_test(name, system);
            ports.insert(name.clone(), it.ports);
        }
        ports
    }

    /// A node is called as its command says, so that a cluster can be reached while it is being closed.
    fn note_open(&self, open_hosts: &OpenHosts, found: &Identified) {
        for (name, installed) in self.deployed(found) {
            if let Some(host) = self
                .inventory
                .host(name)
                .filter(|_| !installed.command.is_empty())
            {
                open_hosts.set(host.address, !protection::has_tls(&installed.command));
            }
        }
    }

    /// What the members trust, with a certificate that they accept. With `may_be_new`, a cluster that has no
    /// certificates gets an authority.
    async fn trust(
        &self,
        system: &Arc<System>,
        found: &Identified,
        may_be_new: bool,
    ) -> anyhow::Result<Option<ClusterTrust>> {
        let Ok([authorities_file, certificate_file, key_file]) =
            <[_; 3]>::try_from(system.certificate_files())
        else {
            return Ok(None);
        };
        let authority_key = found
            .record
            .as_ref()
            .and_then(|record| record.authority_key.as_deref());
        let mut trust = authority_key.map(ClusterTrust::of_authority).transpose()?;

        let is_node = raft_node::is_raft_node(system);
        for (host, installed) in self.deployed(found) {
            // The files beside an open node are left from another deployment.
            if is_node && !protection::has_tls(&installed.command) {
                continue;
            }
            let Some(authorities) = self.read(host, &authorities_file).await else {
                continue;
            };
            if let Some(own) = trust.take() {
                return Ok(Some(ClusterTrust { authorities, ..own }));
            }

            // Nodes call each other, so the certificate of one is also that of a client.
            let (certificate, key) = tokio::join!(
                self.read(host, &certificate_file),
                self.read(host, &key_file)
            );
            if let Some((certificate, key)) = certificate.zip(key) {
                return Ok(Some(ClusterTrust {
                    authorities,
                    certificate,
                    key,
                    authority_key: None,
                }));
            }
        }
        if trust.is_none() && may_be_new {
            trust = Some(ClusterTrust::generate()?);
        }
        Ok(trust)
    }

    async fn token(&self, system: &Arc<System>, found: &Identified) -> Option<String> {
        Installation::planned(system).ok()?;
        for (host, installed) in self.deployed(found) {
            if let Some(file) = raft_node::token_file(&installed.command)
                && let Some(text) = self.read(host, file).await
            {
                secrets::add(text.trim());
                return Some(text.trim().to_owned());
            }
        }
        None
    }

    /// The members that the nodes report, and the founders in their commands. If some nodes are known to
    /// run, the others are not asked: each would cost a timeout.
    async fn members(
        &self,
        system: &Arc<System>,
        found: &Identified,
    ) -> anyhow::Result<(Vec<Mention>, Vec<Mention>)> {
        let deployed = self.deployed(found);
        let runs = |node: &str| {
            deployed
                .iter()
                .any(|(host, it)| *host == node && it.is_running)
        };
        let any_runs = deployed.iter().any(|(_, it)| it.is_running);
        let asked = found
            .nodes
            .iter()
            .filter(|it| runs(&it.host) || !any_runs && it.standing != Standing::Foreign);
        let asked: Vec<&Node> = asked.filter_map(|it| system.node(&it.host)).collect();
        if Installation::planned(system).is_ok() {
            let mut statuses = statuses(system, asked).await;
            statuses.sort_by_key(|(_, it)| {
                std::cmp::Reverse(it.groups.first().map(|group| group.commit))
            });
            let members = statuses.iter().flat_map(|(_, status)| &status.members);
            let founders = deployed
                .iter()
                .flat_map(|(_, it)| raft_node::founders(&it.command));
            let mention = |it: &raft_node::Member| Mention {
                id: Some(it.id),
                name: None,
                addresses: it.addresses(),
            };
            return Ok((
                members.map(mention).collect(),
                founders.map(|it| mention(&it)).collect(),
            ));
        }
        let probes = Probes::new(Arc::clone(system), Arc::clone(self.control));
        let members =
            probes.and_then(|probes| Members::new(Arc::clone(system), Arc::new(probes), None));
        let mut reported = Vec::new();
        if let Some(members) = members.map_err(anyhow::Error::msg)? {
            reported.extend(
                members
                    .reported(&asked)
                    .await
                    .iter()
                    .map(|text| Mention::parse(text)),
            );
        }
        Ok((reported, Vec::new()))
    }
}
