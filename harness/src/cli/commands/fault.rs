//! `ordeal fault`: injects a single fault.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail};
use clap::Args;
use clap::builder::PossibleValuesParser;
use futures::FutureExt;
use ordeal_control::Control;
use ordeal_control::cluster::{self, Cluster};
use ordeal_control::daemon::Daemon;
use ordeal_control::journal::Journal;
use ordeal_control::lock::{ClusterLock, Use};
use ordeal_control::signals;
use ordeal_control::stderr::note;
use ordeal_nemesis::{Aimed, Fault, Leaders, Nemesis, Strain};
use ordeal_operator::hosts::heal::MANUAL_JOURNALS;
use ordeal_operator::plan::{FaultImpact, objections_to_fault};
use ordeal_operator::record::history;
use ordeal_operator::steps::Steps;
use ordeal_operator::{Operator, gate};
use ordeal_system::{Members, Probes, System};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::cli::context::block_on;
use crate::cli::operate::{Target, with_record};
use crate::cli::{Context, Exit, UsageError};

/// Inject a fault for a limited time
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal fault partition majority --for 30s\n  \
    ordeal fault partition n2              separates n2 from all others\n  \
    ordeal fault partition '{shape: groups, groups: [[n1, n2], [n3, n4, n5]]}'\n  \
    ordeal fault kill n3 --for 10s\n  \
    ordeal fault kill leader --system etcd\n  \
    ordeal fault command slow-backup       a fault that the system file defines\n  \
    ordeal fault pause '[n1, n2]' --on inventory.yaml\n\n\
    Ctrl-C heals the fault immediately. If ordeal is killed, watchdogs on the nodes heal it after\n\
    a while; `ordeal heal` does so at once.")]
pub(super) struct FaultCommand {
    /// Kind of fault
    #[arg(value_parser = PossibleValuesParser::new(kinds()))]
    kind: String,

    /// Target and options, in the same format as in a playbook
    #[arg(default_value = "one", value_name = "WHAT")]
    what: String,

    /// Duration of the fault
    #[arg(long = "for", default_value = "30s", value_name = "SPAN")]
    lasts: humantime::Duration,

    /// System on the cluster: a name or a YAML file [default: the system deployed or selected with
    /// `ordeal use`, otherwise raft-node]
    #[arg(long)]
    system: Option<String>,

    /// Target daemon, if a node has several
    #[arg(long, value_name = "NAME")]
    daemon: Option<String>,

    /// Seed for random choices [default: random]
    #[arg(long)]
    seed: Option<u64>,

    /// Inject a fault that can lose the data or the quorum of a deployed cluster, after asking for its name
    #[arg(long)]
    force: bool,
}

/// The kinds of faults that work outside a run.
fn kinds() -> impl Iterator<Item = &'static str> {
    Fault::KINDS
        .iter()
        .copied()
        .filter(|kind| !Fault::needs_run(kind))
}

impl FaultCommand {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let cluster = cluster::open(&context.selector())?;
        let nodes: Vec<&str> = cluster
            .hosts
            .iter()
            .map(|host| host.name.as_str())
            .collect();
        let mut fault = self.fault(&nodes)?;
        fault.check_options().map_err(UsageError)?;
        if let Some(name) = fault
            .names()
            .into_iter()
            .find(|name| !nodes.contains(&name.as_str()))
        {
            let nodes = nodes.join(", ");
            return Err(UsageError(format!("unknown node {name}: expected one of {nodes}")).into());
        }
        cluster.enter()?;
        let target = Target::new(cluster.clone(), self.system.as_deref(), BTreeMap::new());
        let result = block_on(async {
            let site = target.connect().await?;
            fault.fill_defaults(&site.system);
            if matches!(fault, Fault::Command(_))
                && let Some(why) = fault.obstacle(&site.system)
            {
                return Err(UsageError(why).into());
            }
            let operator = target.operator(&site)?;
            let injecting = self.inject(&fault, &operator, &cluster, &context.store);
            with_record(&cluster, Box::pin(injecting)).await
        })?;
        context.print_if_json(&result)?;
        Ok(Exit::Valid)
    }

    fn fault(&self, nodes: &[&str]) -> anyhow::Result<Fault> {
        let mut what: Value = ordeal_yaml::parse(&self.what).map_err(|error| {
            UsageError(format!("{:?} is not YAML: {}", self.what, error.message))
        })?;
        if self.kind == "partition" {
            // `partition n2` separates n2 from the others.
            let named = what
                .as_array()
                .map_or(std::slice::from_ref(&what), Vec::as_slice);
            let named: Vec<&str> = named.iter().filter_map(Value::as_str).collect();
            if !named.is_empty() && named.iter().all(|name| nodes.contains(name)) {
                let others = nodes.iter().filter(|node| !named.contains(node));
                let others: Vec<&&str> = others.collect();
                what = json!({"shape": "groups", "groups": [named, others]});
            }
        }
        serde_json::from_value(json!({ &self.kind: what }))
            .map_err(|error| UsageError(format!("{} {}: {error}", self.kind, self.what)).into())
    }

    async fn inject(
        &self,
        fault: &Fault,
        operator: &Operator<'_>,
        cluster: &Cluster,
        store: &Path,
    ) -> anyhow::Result<Value> {
        let (control, unreachable) = Control::connect_responsive(cluster).await?;
        let control = Arc::new(control);
        let needed = fault.names();
        for error in unreachable {
            if error
                .host()
                .is_some_and(|host| needed.iter().any(|name| name == host))
            {
                return Err(error.into());
            }
            note(format_args!("left out: {error}"));
        }
        let _lock = ClusterLock::acquire(&control, Use::Intervene).await?;
        let daemons = self.daemons(&control).await?;
        let folder = journal_folder(store)?;
        let journal = Journal::create(&folder, cluster)?;
        let nemesis = Self::nemesis(&operator.system, Arc::clone(&control), journal, daemons)?;

        let seed = self.seed.unwrap_or_else(rand::random);
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let admitting = async {
            let aimed = nemesis.aim(fault, None, None, &mut rng).await?;
            let turn = self.admit(fault, &aimed, operator).await?;
            anyhow::Ok((aimed, turn))
        };
        let (aimed, turn) = match admitting.await {
            Ok(admitted) => admitted,
            Err(refusal) => {
                nemesis.close().await;
                remove_journal(&folder)?;
                return Err(refusal);
            }
        };

        let mut signals = signals::listen();
        let mut change = history::Change::begin();
        change.append(&control).await;
        let installed = nemesis.install_aimed(aimed).await?;
        drop(turn);

        let mut record = ordeal_store::verdict::FaultRecord::new(installed.id, installed.kind, 0);
        record.set_installed(&installed);
        let (kind, description) = (installed.kind, record.description());
        note(format_args!(
            "{kind}: {description}, for {} (Ctrl-C to heal now)",
            self.lasts
        ));
        tokio::select! {
            () = tokio::time::sleep(*self.lasts) => {}
            Some(_) = signals.recv() => {}
        }
        let healed = nemesis.heal(installed.id).await;
        nemesis.close().await;
        // After an error, `ordeal heal` needs the journal.
        healed?;
        remove_journal(&folder)?;

        change.steps.push(format!("{kind}: {description}"));
        change.outcome = Some("done".into());
        change.append(&control).await;
        let remains = if fault.strain() == Strain::Damage {
            "; the damaged data stays as it is"
        } else {
            ""
        };
        note(format_args!("{kind}: healed{remains}"));
        let nodes = installed.targets;
        Ok(json!({"kind": kind, "nodes": nodes, "description": description, "seed": seed}))
    }

    /// Lets a fault on a service pass the gate. Returns a lock that keeps other commands from taking a node
    /// away before the fault is in place.
    async fn admit(
        &self,
        fault: &Fault,
        aimed: &Aimed,
        operator: &Operator<'_>,
    ) -> anyhow::Result<Option<ClusterLock>> {
        if !operator.site.is_operated() {
            return Ok(None);
        }
        // A forced fault does not wait, so that it can strike in the middle of another command's step.
        let mut turn = None;
        if !self.force {
            turn = Some(Steps::default().turn(&operator.control, Use::Step).await?);
        }

        let seen = operator.settled_snapshot().await;
        let objections = objections_to_fault(&seen, &impact(fault, aimed));
        gate::authorize(operator.cluster, &objections, self.force).await?;
        Ok(turn)
    }

    /// Creates a nemesis for the cluster's system.
    fn nemesis(
        system: &Arc<System>,
        control: Arc<Control>,
        journal: Journal,
        daemons: BTreeMap<String, Daemon>,
    ) -> anyhow::Result<Nemesis> {
        let probes = Probes::new(Arc::clone(system), Arc::clone(&control));
        let probes = Arc::new(probes.map_err(anyhow::Error::msg)?);
        let members = Members::new(Arc::clone(system), Arc::clone(&probes), None)
            .map_err(anyhow::Error::msg)?;
        let members = members.map(Arc::new);
        let known = members.clone();
        let leaders: Leaders = Arc::new(move || {
            let (probes, members) = (Arc::clone(&probes), known.clone());
            async move {
                match members {
                    // Nodes that were removed may believe in other leaders.
                    Some(members) => members.observe().await.leaders,
                    None => probes.leaders().await,
                }
            }
            .boxed()
        });
        let nemesis = Nemesis::new(control, journal, daemons, leaders);
        Ok(nemesis.with_members(members, true).with_system(system))
    }

    /// The daemon of each node. With several daemons, `--daemon` must select one.
    async fn daemons(&self, control: &Control) -> anyhow::Result<BTreeMap<String, Daemon>> {
        let mut daemons = BTreeMap::new();
        for session in control.sessions() {
            let mut known = Daemon::list(session).await?;
            if let Some(name) = &self.daemon {
                known.retain(|daemon| daemon.name == *name);
            }
            if known.len() > 1 {
                let names: Vec<&str> = known.iter().map(|daemon| daemon.name.as_str()).collect();
                let names = names.join(", ");
                bail!(
                    "{} has several daemons: {names}; select one with --daemon",
                    session.name()
                );
            }
            if let Some(daemon) = known.pop() {
                daemons.insert(session.name().to_owned(), daemon);
            }
        }
        Ok(daemons)
    }
}

fn impact(fault: &Fault, aimed: &Aimed) -> FaultImpact {
    let cut_links: Vec<(String, String)> = aimed
        .grudge()
        .iter()
        .flat_map(|(node, peers)| peers.iter().map(move |peer| (node.clone(), peer.clone())))
        .collect();
    // The targets of a partition are the nodes on all its sides, and they keep working.
    let down = if cut_links.is_empty() {
        aimed.targets().to_vec()
    } else {
        Vec::new()
    };
    FaultImpact {
        down,
        cut_links,
        destroys_data: !fault.strain().keeps_synced_data(),
    }
}

fn remove_journal(folder: &Path) -> anyhow::Result<()> {
    std::fs::remove_dir_all(folder).context("cannot remove the journal")
}

fn journal_folder(store: &Path) -> anyhow::Result<PathBuf> {
    let folder = store.join(MANUAL_JOURNALS);
    std::fs::create_dir_all(&folder)
        .with_context(|| format!("cannot create {}", folder.display()))?;
    let created = tempfile::Builder::new()
        .prefix("fault-")
        .tempdir_in(&folder);
    Ok(created
        .context("cannot create a folder for the journal")?
        .keep())
}
