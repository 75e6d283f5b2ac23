//! What the hosts record about their cluster, so that an operator needs nothing but SSH.
//!
//! Each host has one file for each system, `/var/lib/ordeal/clusters/SYSTEM.json`. A host that was unreachable
//! keeps an old one, so readers merge them by [`revision`](Record::revision). The record never decides who
//! counts towards the quorum: only the nodes know that.

pub mod history;
pub mod view;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use ordeal_agent::requests::operated::SetRecord;
use ordeal_control::digest::sha256;
use ordeal_control::{ControlError, Session, secrets};
use ordeal_system::{Node, System};
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(super) const FOLDER: &str = "/var/lib/ordeal/clusters";
/// Format 2 adds the protection. A program that ignored it would open the cluster.
const FORMAT: u32 = 2;

pub type Parameters = BTreeMap<String, Value>;

/// The values of `--set`. The system converts a text to the type of its default, but a default of null has none.
pub fn typed(texts: &BTreeMap<String, String>) -> Parameters {
    let value = |name: &str, text: &String| match serde_json::from_str::<Value>(text) {
        // A version such as 3.10 must stay as it is.
        Ok(value) if !value.is_f64() && !secrets::is_literal(name, text) => value,
        _ => text.clone().into(),
    };
    texts
        .iter()
        .map(|(name, text)| (name.clone(), value(name, text)))
        .collect()
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    format: u32,
    /// A random name, which tells two clusters of one system apart.
    pub(super) cluster: String,
    /// The clusters that this one has replaced, by a recovery, a restore or a new deployment.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) supersedes: Vec<String>,
    /// The identity on the disks of `ordeal-node`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) lineage: Option<String>,
    /// The lineages that the cluster had before its recoveries and restores.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier_lineages: Vec<String>,
    /// True if `cluster wipe` has deleted the last copy of the data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_wiped: bool,
    /// Grows with every change.
    pub(super) revision: u64,
    /// The id of the node on this host.
    pub(super) node: u64,
    /// Every node that the cluster has ever had.
    pub(super) nodes: Vec<Entry>,
    pub(super) system: Setup,
    /// The key of the cluster's certificate authority, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) authority_key: Option<String>,
    #[serde(default)]
    pub(super) protection: Protection,
    /// The clusters whose data this one continues.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) ancestors: Vec<Ancestor>,
}

/// What Ordeal does to keep strangers out, beyond what the system file says.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Protection {
    /// Nothing: the cluster is in a lab, its file has TLS, or it has a record of format 1.
    #[default]
    Unstated,
    /// Nothing, because the user has said `--insecure`.
    Insecure,
    /// `ordeal-node` gets TLS and this token, unless its file has them.
    Closed { admin_token: String },
}

/// A cluster from which another one was restored or recovered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ancestor {
    /// As the manifests of its backups have it.
    pub(super) lineage: String,
    pub(super) until: Fork,
}

/// The end of the history that a cluster shares with its ancestor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fork {
    /// The time of the backup that was restored.
    Backup { taken: String },
    /// Each group, with the last index in the log of the survivor.
    Log { last_indexes: Vec<(u64, u64)> },
}

impl Protection {
    /// With a new token.
    pub(super) fn closed() -> Self {
        let admin_token = sha256(&rand::random::<[u8; 32]>());
        Self::Closed { admin_token }
    }

    pub(super) fn admin_token(&self) -> Option<&str> {
        match self {
            Self::Closed { admin_token } => Some(admin_token),
            Self::Unstated | Self::Insecure => None,
        }
    }

    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Unstated => "that of the system file",
            Self::Insecure => "none (--insecure)",
            Self::Closed { .. } => "TLS and an admin token",
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setup {
    pub(super) name: String,
    /// The system file on the machine that deployed it.
    pub(super) file: PathBuf,
    /// Its text, merged with the files that it extends.
    pub(super) text: String,
    /// The parameters that were set at the deployment.
    pub(super) parameters: Parameters,
    /// True if an earlier release deployed the cluster, and the file was only found by the daemon's name.
    pub(super) is_assumed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub(super) id: u64,
    /// The name that it was deployed with. Empty if that is unknown.
    pub(super) name: String,
    /// Its addresses for clients and for peers, as the cluster knows them.
    pub(super) addresses: Option<[IpAddr; 2]>,
    /// True if it was a member, or about to become one, when the record was written.
    pub(super) is_member: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) pending: Option<Pending>,
    /// The parameters that `cluster configure` has set.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) parameters: Parameters,
    /// The system that the node was set up with, if that is not the cluster's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) system: Option<Setup>,
    /// The programs that Ordeal has installed on it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) programs: Digests,
}

/// SHA-256 digests by path.
pub(super) type Digests = BTreeMap<String, String>;

/// Reads the uploaded files that a node's commands name.
pub(super) async fn program_digests(
    session: &Session,
    system: &Arc<System>,
    node: &Node,
) -> anyhow::Result<Digests> {
    let daemon = system.daemon_of(node)?;
    let mut digests = Digests::new();
    for upload in system.uploads(node)? {
        if daemon
            .parts()
            .iter()
            .any(|(_, part)| part.argv.contains(&upload.to))
        {
            let digest = session.file_digest(&upload.to).await?;
            digests.extend(digest.map(|digest| (upload.to, digest)));
        }
    }
    Ok(digests)
}

/// The part of a node in a change of members that has not ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pending {
    Joining,
    Leaving,
    /// It leaves, and its data is then deleted.
    Retiring,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum RecordError {
    #[error("has format {0}; use a newer ordeal")]
    Newer(u32),
    #[error("is damaged: {0}")]
    Damaged(#[from] serde_json::Error),
}

impl Entry {
    pub(super) fn member(id: u64, name: &str, addresses: Option<[IpAddr; 2]>) -> Self {
        Self {
            id,
            name: name.to_owned(),
            addresses,
            is_member: true,
            pending: None,
            parameters: Parameters::new(),
            system: None,
            programs: Digests::new(),
        }
    }
}

/// It has the form of a lineage.
fn random_name() -> String {
    format!("{:016x}", rand::random_range(1..=u64::MAX))
}

impl Record {
    pub(super) fn new(system: Setup, nodes: Vec<Entry>) -> Self {
        Self {
            format: FORMAT,
            cluster: random_name(),
            supersedes: Vec::new(),
            lineage: None,
            earlier_lineages: Vec::new(),
            is_wiped: false,
            revision: 0,
            node: 0,
            nodes,
            system,
            authority_key: None,
            protection: Protection::Unstated,
            ancestors: Vec::new(),
        }
    }

    /// Makes this the record of a new cluster that replaces the present one, and has the data of these ancestors.
    pub(super) fn start_anew(&mut self, ancestors: Vec<Ancestor>) {
        self.ancestors = ancestors;
        let old = std::mem::replace(&mut self.cluster, random_name());
        self.supersedes.push(old);
        self.earlier_lineages.extend(self.lineage.take());
        self.is_wiped = false;
    }

    /// True if these hosts have run the cluster with this lineage, or one that continues it.
    pub(super) fn has_had_lineage(&self, lineage: &str) -> bool {
        // A cluster is founded with its name as its lineage.
        let mut known = self
            .lineage
            .iter()
            .chain(&self.earlier_lineages)
            .chain(&self.supersedes)
            .chain([&self.cluster]);
        known.any(|own| own == lineage)
    }

    pub(super) fn parse(text: &[u8]) -> Result<Self, RecordError> {
        #[derive(Deserialize)]
        struct Head {
            format: u32,
        }
        match serde_json::from_slice(text)? {
            Head { format } if format > FORMAT => Err(RecordError::Newer(format)),
            _ => Ok(serde_json::from_slice(text)?),
        }
    }

    /// True if the node on this record's host is a member of a cluster that has data.
    pub(super) fn needs_this_host(&self) -> bool {
        !self.is_wiped && self.entry(self.node).is_none_or(|entry| entry.is_member)
    }

    pub(super) fn entry(&self, id: u64) -> Option<&Entry> {
        self.nodes.iter().find(|entry| entry.id == id)
    }

    pub(super) fn put(&mut self, entry: Entry) {
        self.nodes.retain(|other| other.id != entry.id);
        self.nodes.push(entry);
        self.nodes.sort_by_key(|entry| entry.id);
    }

    pub(super) fn set_programs(&mut self, id: u64, programs: Digests) {
        if let Some(entry) = self.nodes.iter_mut().find(|entry| entry.id == id) {
            entry.programs = programs;
        }
    }

    /// Writes the record to the host of the node with this id.
    pub(super) async fn write(&self, session: &Session, node: u64) -> Result<(), ControlError> {
        let own = Self {
            format: FORMAT,
            node,
            ..self.clone()
        };
        let text = serde_json::to_string_pretty(&own).expect("a record is plain data");
        session
            .ask(SetRecord {
                system: self.system.name.clone(),
                record: Some(text),
            })
            .await
    }
}
