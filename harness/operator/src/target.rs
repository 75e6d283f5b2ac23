//! The cluster that a command acts on, and the system that runs there.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context as _;
use ordeal_control::cluster::{self, Cluster, Host};
use ordeal_control::digest::sha256;
use ordeal_control::operator_log::{OperatorAction, Outcome};
use ordeal_control::{secrets, user_state};
use ordeal_store::exit::{Exit, UsageError};
use ordeal_system::{Node, System, check_parameters};
use ordeal_yaml::source::Source;
use serde_json::Value;

use super::backup_file::Backup;
use super::record::Setup;

/// The hosts that the user has named, and what the user says about their system. The hosts know better.
#[derive(Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent options of a command"
)]
pub struct Target {
    /// As the inventory has it.
    pub cluster: Cluster,
    /// A name or a file, as `--system` takes it.
    pub name: String,
    /// True if the command is about this system, whichever runs on the hosts.
    pub is_named: bool,
    pub parameters: BTreeMap<String, Value>,
    /// The Raft group that the command is about.
    pub group: Option<u64>,
    pub choice: ClusterChoice,
    /// True if a new cluster may be open to everybody who can reach it.
    pub is_insecure: bool,
    /// True if the command closes the cluster.
    pub closes: bool,
    /// True if the command waits for that of another operator, instead of being refused.
    pub waits: bool,
    /// The system file in the backup that is restored. It stands in for the one on this machine.
    restored: Option<Source>,
    local: OnceCell<Arc<System>>,
}

/// Which cluster a command is about, if the hosts belong to several.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterChoice {
    /// The command is refused.
    Only,
    /// The one with a node on this host.
    OnHost(String),
    /// The command is about the hosts, whichever clusters they belong to.
    Any,
}

impl Target {
    /// The system with this name, or else the remembered one, on a cluster.
    pub fn new(
        cluster: Cluster,
        system: Option<&str>,
        parameters: BTreeMap<String, Value>,
    ) -> Self {
        Self {
            name: system_of(&cluster, system),
            is_named: system.is_some(),
            parameters,
            group: None,
            choice: ClusterChoice::Only,
            is_insecure: false,
            closes: false,
            waits: false,
            restored: None,
            local: OnceCell::new(),
            cluster,
        }
    }

    pub(crate) fn is_remembered(&self) -> bool {
        !self.is_named && self.name != "raft-node"
    }

    /// Makes the system and the parameters in a backup those of the command, unless the user has named others.
    pub fn adopt(&mut self, backup: &Backup) -> anyhow::Result<()> {
        let Some(record) = &backup.manifest.record else {
            return Ok(());
        };
        let entry = record.entry(backup.manifest.node);
        let mut parameters = record.system.parameters.clone();
        parameters.extend(entry.into_iter().flat_map(|entry| entry.parameters.clone()));

        if self.is_named {
            let named = system_on(&self.name, &BTreeMap::new(), &self.cluster)?;
            parameters.retain(|name, _| named.parameters.contains_key(name));
        } else {
            self.restored = Some(Source {
                file: record.system.file.clone(),
                text: record.system.text.clone(),
            });
        }
        parameters.append(&mut self.parameters);
        self.parameters = parameters;
        Ok(())
    }

    /// True if the command is about the system of [`local`](Self::local), whichever runs on the hosts.
    pub fn chooses_system(&self) -> bool {
        self.is_named || self.restored.is_some()
    }

    /// The system file of [`local`](Self::local).
    pub(crate) fn source(&self) -> anyhow::Result<Source> {
        self.restored.clone().map_or_else(|| find(&self.name), Ok)
    }

    /// The system as the files on this machine describe it.
    pub fn local(&self) -> anyhow::Result<Arc<System>> {
        if let Some(system) = self.local.get() {
            return Ok(Arc::clone(system));
        }
        let mut system = compile(&self.source()?, &self.parameters, &self.cluster)?;
        system.include_backup_tools();
        let system = Arc::new(system);
        Ok(Arc::clone(self.local.get_or_init(|| system)))
    }
}

/// A system as the hosts record it.
pub(super) fn setup_of(system: &System, parameters: &BTreeMap<String, Value>) -> Setup {
    Setup {
        name: system.definition.name.clone(),
        file: system.source.file.to_string_lossy().into_owned().into(),
        text: system.source.text.clone(),
        parameters: parameters.clone(),
        is_assumed: false,
    }
}

/// A system, compiled for all hosts of a cluster.
pub fn system_on(
    system: &str,
    parameters: &BTreeMap<String, Value>,
    cluster: &Cluster,
) -> anyhow::Result<Arc<System>> {
    compile(&find(system)?, parameters, cluster).map(Arc::new)
}

pub(super) fn find(system: &str) -> anyhow::Result<Source> {
    let here = std::env::current_dir().context("cannot find the current folder")?;
    Ok(ordeal_system::find(system, &here).map_err(UsageError)?)
}

fn compile(
    source: &Source,
    parameters: &BTreeMap<String, Value>,
    cluster: &Cluster,
) -> anyhow::Result<System> {
    let nodes = cluster.hosts.iter().map(|host| Node::on(host, false));
    let compiled =
        ordeal_system::compile(source, parameters, nodes.collect()).map_err(UsageError::wrap)?;
    check_parameters(&compiled.definition, parameters).map_err(|(_, why)| UsageError(why))?;
    Ok(compiled)
}

/// The system on a cluster: the one that was named, else the remembered one, else `raft-node`.
pub fn system_of(cluster: &Cluster, named: Option<&str>) -> String {
    let remembered = || fs::read_to_string(system_state_file(&cluster.selector)?).ok();
    let system = named.map(str::to_owned).or_else(remembered);
    system.unwrap_or_else(|| "raft-node".into())
}

/// Remembers which system runs on a cluster, or forgets it.
pub fn remember_system(selector: &str, system: Option<&str>) -> anyhow::Result<()> {
    let Some(file) = system_state_file(selector) else {
        return Ok(());
    };
    let done = match system {
        None | Some("raft-node") => fs::remove_file(&file),
        Some(system) => {
            // Its file must be found from any folder. Built-in systems have none.
            let path = fs::canonicalize(find(system)?.file).ok();
            let system = path.map_or_else(|| system.to_owned(), |path| path.display().to_string());
            fs::create_dir_all(file.parent().unwrap_or(&file))
                .and_then(|()| fs::write(&file, system))
        }
    };
    match done {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("cannot write {}", file.display()))
        }
        _ => Ok(()),
    }
}

/// A selector that means the same cluster in any folder: an inventory gets its absolute path.
pub fn absolute(selector: &str) -> PathBuf {
    cluster::absolute_selector(selector).into()
}

/// The file that names the system of a cluster.
fn system_state_file(selector: &str) -> Option<PathBuf> {
    let name = &sha256(absolute(selector).as_os_str().as_encoded_bytes())[..16];
    Some(user_state::folder()?.join("systems").join(name))
}

/// Executes a command and records it in the run that is in progress, if there is one.
pub async fn with_record<T>(
    cluster: &Cluster,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let is_refusal = |error: &_| matches!(Exit::of_error(error), Exit::Invalid | Exit::Usage);
    record(cluster, work, is_refusal).await
}

/// Like [`with_record`]. `is_refusal` is true for an error after which nothing has changed.
pub(super) async fn record<T>(
    cluster: &Cluster,
    work: impl Future<Output = anyhow::Result<T>>,
    is_refusal: impl Fn(&anyhow::Error) -> bool,
) -> anyhow::Result<T> {
    let failed = "cannot record the command in the current run";
    let action = OperatorAction::begin(cluster, &secrets::typed_arguments()).context(failed)?;
    let done = work.await;
    let outcome = match &done {
        Ok(_) => Outcome::Done,
        Err(error) if is_refusal(error) => Outcome::Refused(format!("{error:#}")),
        Err(error) => Outcome::Failed(format!("{error:#}")),
    };
    action.end(outcome).context(failed)?;
    done
}

/// The host with the name or number that the user gave.
pub fn host<'a>(cluster: &'a Cluster, node: &str) -> anyhow::Result<&'a Host> {
    let hosts = &cluster.hosts;
    let found = cluster
        .host(node)
        .or_else(|| hosts.iter().find(|host| host.id.to_string() == node));
    found.ok_or_else(|| {
        let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
        let (cluster, names) = (&cluster.name, names.join(", "));
        UsageError(format!(
            "cluster {cluster} has no node {node}; expected one of {names}"
        ))
        .into()
    })
}

/// The hosts with these names or numbers.
pub fn hosts<'a>(cluster: &'a Cluster, nodes: &[String]) -> anyhow::Result<Vec<&'a Host>> {
    let mut hosts: Vec<&Host> = Vec::new();
    for node in nodes {
        let named = host(cluster, node)?;
        if !hosts.iter().any(|known| known.id == named.id) {
            hosts.push(named);
        }
    }
    Ok(hosts)
}
