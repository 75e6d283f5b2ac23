//! Errors of installing and healing faults. They are failures of the harness, never of the system
//! under test.

use ordeal_agent::requests::Rejection;
use ordeal_control::ControlError;
use ordeal_control::journal::JournalError;

use crate::Attempt;

#[derive(Debug, thiserror::Error)]
pub enum NemesisError {
    #[error("unknown node {name}, expected one of {nodes}")]
    UnknownNode { name: String, nodes: String },
    #[error("no node reported a leader")]
    NoLeader,
    /// Carries the target that matched no node.
    #[error("no node is available for `{0}`: it matches none, or other faults have stopped them")]
    NoTarget(String),
    #[error("this partition needs more than {nodes} nodes")]
    TooFew { nodes: usize },
    #[error("host {0}: no daemon was started by ordeal; deploy the system first")]
    NoDaemon(String),
    /// The host does not support the fault. The message says why, and what to do.
    #[error("host {host}: {reason}")]
    Unsupported { host: String, reason: String },
    /// Another fault or a stopped daemon is in the way.
    #[error("host {host}: {reason}")]
    Busy { host: String, reason: String },
    /// The watchdog healed the fault because it lost contact, the injector died, or the host went down.
    #[error("fault {id} disappeared from {hosts} before it was healed")]
    EndedEarly { id: u64, hosts: String },
    #[error(
        "the packet queue has overflowed and lost {0} packets; use a shorter delay, a higher rate or less load"
    )]
    Overflow(u64),
    /// A partition would cut off the harness, too.
    #[error(
        "host {0}: the control host's address is unknown or belongs to a node of the cluster; \
         run ordeal on a host outside the cluster"
    )]
    NoControlAddress(String),
    #[error("{install}; undoing the installed part failed, too: {heal}; run `ordeal heal`")]
    Stuck {
        install: Box<NemesisError>,
        heal: Box<NemesisError>,
    },
    #[error("invalid fault: {0}")]
    BadOptions(String),
    #[error(
        "the fault `{0}` is not possible in containers, because it would affect their host; use virtual machines"
    )]
    NotInContainers(&'static str),
    #[error("the reboot of {host} failed: {why}")]
    Reboot { host: String, why: String },
    #[error("upgrade failed: {0}")]
    Upgrade(String),
    #[error("no node reports the members; `members.view` should need no quorum")]
    MembersUnknown,
    #[error("membership change skipped as unsafe: {0}")]
    Unsafe(String),
    /// The system was asked for something, and may have done a part of it, or may still do it.
    #[error("{why}")]
    Indefinite {
        why: String,
        /// Always set when the error leaves this crate.
        attempt: Option<Box<Attempt>>,
    },
    #[error("there is no active fault with id {0}")]
    NoSuchFault(u64),
    #[error(transparent)]
    Control(ControlError),
    /// Without a journal entry, no fault is installed.
    #[error(transparent)]
    Journal(#[from] JournalError),
}

impl From<ControlError> for NemesisError {
    fn from(error: ControlError) -> Self {
        match error {
            ControlError::Rejected {
                host,
                why: Rejection::Unsupported(reason),
                ..
            } => Self::Unsupported { host, reason },
            ControlError::Rejected {
                host,
                why: Rejection::Busy(reason),
                ..
            } => Self::Busy { host, reason },
            error => Self::Control(error),
        }
    }
}

impl NemesisError {
    /// The fault that may have happened despite this error.
    pub fn attempt(&self) -> Option<&Attempt> {
        match self {
            Self::Indefinite { attempt, .. } => attempt.as_deref(),
            _ => None,
        }
    }

    /// True if the fault was not installed because of the cluster's current state, so that it may
    /// succeed later.
    pub fn is_only_bad_timing(&self) -> bool {
        matches!(
            self,
            Self::NoLeader
                | Self::NoTarget(_)
                | Self::Busy { .. }
                | Self::MembersUnknown
                | Self::Unsafe(_)
                | Self::Indefinite { .. }
        )
    }
}
