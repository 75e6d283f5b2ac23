//! What a user can wish for, the steps that grant a wish, and the reasons against a step.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use ordeal_store::exit::{Refused, UsageError};
use ordeal_system::{Change, ChangeStep};

use super::request::Request;
use crate::daemons::Verb;

/// A command that changes a cluster. An empty list of nodes stands for the command's default.
#[derive(Clone, Debug)]
pub enum Wish {
    Control(Verb, Vec<String>),
    Restart(Renewal, Vec<String>),
    Wipe(Vec<String>),
    Deploy {
        nodes: Vec<String>,
        join: bool,
    },
    Change(Request),
    /// Exactly these voters. Other learners stay.
    Voters {
        nodes: Vec<String>,
        retire: bool,
    },
    /// The new leader of each of some groups.
    Leaders(Vec<(usize, String)>),
    Backup {
        file: PathBuf,
        node: Option<String>,
    },
    /// `named` are the nodes of the new cluster, if the user has chosen them.
    Restore {
        file: PathBuf,
        node: String,
        named: Vec<String>,
    },
    Recover(String),
    ReplaceSecret,
    /// New certificates for all members, and whatever else the recorded protection needs.
    Credentials,
}

impl Wish {
    pub(crate) fn changes_members(&self) -> bool {
        matches!(self, Self::Change(_) | Self::Voters { .. })
    }
}

/// What a node gets with a restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Renewal {
    Nothing,
    Program(PathBuf),
    Parameters(BTreeMap<String, String>),
    /// A new certificate, and the flags that close the node.
    Credentials {
        /// True while other nodes may still have a certificate from the authority of tests.
        accepts_tests: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Acts on daemons, all at once.
    Control(Verb, Vec<String>),
    /// Ends when the node is ready again.
    Restart(Renewal, String),
    Wipe(Vec<String>),
    /// Takes the place of `Wipe` for former members, if no commit can prove their removal.
    SetAside(Vec<String>),
    /// Creates a new cluster.
    Found(Vec<String>),
    /// Creates a new cluster on stopped members that have no data.
    FoundAgain(Vec<String>),
    /// Gives stopped nodes another program, or other parameters.
    Provide(Renewal, Vec<String>),
    /// Gives nodes a new secret for their peers, without a restart.
    ReplaceSecret(Vec<String>),
    /// Installs the system for nodes that join, and starts them unless they start when they are added.
    Install(Vec<String>),
    /// Starts a member that was added, but never started.
    Launch(String),
    Change(ChangeStep),
    /// Gives all groups the members of the first, through this voter.
    AlignGroups(String),
    /// Makes this node the leader, because the leader is about to lose its vote.
    HandOver(String),
    Lead {
        group: usize,
        node: String,
    },
    /// Stops a node, and puts its host's new address into its command.
    Relocate(String),
    /// Tells the cluster a node's new address.
    Readdress(String),
    Backup {
        file: PathBuf,
        node: String,
    },
    /// `others` are the remaining nodes of the old cluster.
    Restore {
        node: String,
        others: Vec<String>,
    },
    Recover {
        node: String,
        others: Vec<String>,
    },
}

impl Step {
    pub(super) fn request(change: Change, node: &str) -> Self {
        Self::Change(ChangeStep::request(change, node))
    }

    /// The node that loses its vote or its membership.
    pub(crate) fn leaver(&self) -> Option<&String> {
        match self {
            Self::Change(ChangeStep::Request {
                change,
                target,
                other,
            }) => match change {
                Change::Demote | Change::Remove => Some(target),
                _ => other.as_ref(),
            },
            _ => None,
        }
    }

    /// The node that gains a vote or a membership.
    pub(crate) fn joiner(&self) -> Option<&String> {
        match self {
            Self::Change(ChangeStep::Request {
                change: Change::Add | Change::AddLearner | Change::Promote | Change::Replace,
                target,
                ..
            }) => Some(target),
            _ => None,
        }
    }

    /// The nodes whose data is deleted.
    pub(super) fn deletes(&self) -> Vec<String> {
        match self {
            Self::Wipe(nodes) | Self::Found(nodes) => nodes.clone(),
            _ => Vec::new(),
        }
    }

    /// The nodes whose data is set aside.
    pub fn sets_aside(&self) -> Vec<String> {
        match self {
            Self::Install(nodes) | Self::SetAside(nodes) | Self::Recover { others: nodes, .. } => {
                nodes.clone()
            }
            Self::Restore { node, others, .. } => {
                [node].into_iter().chain(others).cloned().collect()
            }
            _ => Vec::new(),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Control(verb, nodes) => write!(f, "{} {}", verb.name(), nodes.join(", ")),
            Self::Restart(Renewal::Nothing, node) => write!(f, "restart {node}"),
            Self::Restart(Renewal::Program(_), node) => write!(f, "upgrade {node}"),
            Self::Restart(Renewal::Parameters(_), node) => write!(f, "configure {node}"),
            Self::Restart(Renewal::Credentials { .. }, node) => {
                write!(f, "restart {node} with new credentials")
            }
            Self::Provide(Renewal::Credentials { .. }, nodes) => {
                write!(f, "give {} new credentials", nodes.join(", "))
            }
            Self::Wipe(nodes) => write!(f, "wipe {}", nodes.join(", ")),
            Self::SetAside(nodes) => write!(f, "retire {}", nodes.join(", ")),
            Self::ReplaceSecret(nodes) => write!(f, "replace the secret on {}", nodes.join(", ")),
            Self::Provide(Renewal::Parameters(_), nodes) => {
                write!(f, "configure {}", nodes.join(", "))
            }
            Self::Provide(_, nodes) => write!(f, "install the program on {}", nodes.join(", ")),
            Self::Found(nodes) | Self::FoundAgain(nodes) => {
                write!(f, "create a cluster on {}", nodes.join(", "))
            }
            Self::Install(nodes) => write!(f, "deploy {}", nodes.join(", ")),
            Self::Launch(node) => write!(f, "start {node}"),
            Self::Change(step) => step.fmt(f),
            Self::AlignGroups(_) => write!(f, "give all groups the same members"),
            Self::HandOver(node) => write!(f, "transfer leadership to {node}"),
            Self::Lead { group, node } => write!(f, "transfer group {group} to {node}"),
            Self::Relocate(node) => write!(f, "give {node} its new address"),
            Self::Readdress(node) => write!(f, "announce the new address of {node}"),
            Self::Backup { node, .. } => write!(f, "copy the data of {node} while it serves"),
            Self::Restore { node, .. } => write!(f, "restore the backup on {node}"),
            Self::Recover { node, .. } => write!(f, "make {node} the only voter"),
        }
    }
}

/// The kinds of risks. `--force` accepts each for the steps at which the plan has found it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hazard {
    Quorum,
    Data,
    /// A second cluster may form, or another one is affected.
    Split,
    /// A node that joins does not respond.
    Silent,
    /// Another operator could act at the same time.
    Unlocked,
}

impl Hazard {
    /// True if it concerns the whole cluster, so that one mention is enough.
    pub(super) fn is_general(self) -> bool {
        matches!(self, Self::Quorum | Self::Unlocked)
    }
}

/// A reason against a step that `--force` overrides.
pub(super) type Risk = (Hazard, String);

/// A reason against a wish that nothing overrides. The variants differ in their exit codes.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Refusal {
    /// The system cannot do this in any state.
    #[error("{0}")]
    Unsupported(String),
    /// The cluster's state does not allow it.
    #[error("{0}")]
    Impossible(String),
    /// A host or an answer is missing.
    #[error("{0}")]
    Unavailable(String),
}

impl Refusal {
    pub(crate) fn into_error(self) -> anyhow::Error {
        match self {
            Self::Unsupported(why) => UsageError(why).into(),
            Self::Impossible(why) => Refused(format!("refused: {why}")).into(),
            Self::Unavailable(why) => anyhow::anyhow!("nothing was changed: {why}"),
        }
    }
}
