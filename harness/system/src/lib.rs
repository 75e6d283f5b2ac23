//! Systems under test, their clients, and the workloads that run against them.
//!
//! The harness has no code for a particular system. A YAML file says how to install and start it,
//! how to check that it is ready, how to find the leader, and how to translate operations into
//! requests and responses into outcomes. [`Definition`] is the parsed file, and [`System`] is the
//! file compiled for a cluster. [`Deployment`] starts it, [`Probes`] observe it, [`Members`]
//! changes its membership, and [`Client`] sends the operations.
//!
//! This crate is internal to `ordeal`: any release may change its API.

pub mod archive;
pub mod child;
mod client;
mod compile;
mod definition;
mod deploy;
pub mod gate;
pub mod generator;
mod groups;
pub mod http;
mod members;
mod origin;
mod portable;
mod probe;
pub mod program;
mod roles;
mod run_as;
mod secrecy;
mod services;
pub mod shipped;
mod sources;
mod system;
mod template;
mod tls;
pub mod turns;
pub mod workload;

pub use client::answer::{
    Answer, Answerer, ClientFailure, Exchange, Outcome, Refusal, UNREADABLE_VALUE,
};
pub use client::program::{LocalProgram, Rendered, Turn};
pub use client::{Client, Connection, sdk};
pub use compile::{compile, has_parameter};
pub use definition::backup::BackupDefinition;
pub use definition::extends::{Bases, is_complete};
pub use definition::find::{find, portable_name};
pub use definition::parameters::check_parameters;
pub use definition::promises::{Promises, Scene};
pub use definition::{Argument, Definition};
pub use deploy::files::{NodeUpload, find_program};
pub use deploy::logs::LoggedError;
pub use deploy::startup::{DaemonExited, InitFailed};
pub use deploy::{Deployment, disk, injector};
pub use groups::{Group, GroupRef, GroupView, Layout};
pub use members::configuration::{Change, ChangeStep, Configuration, Join, quorum};
pub use members::{Members, Observation};
pub use probe::raft::{RaftProbe, RaftState};
pub use probe::status::StatusCondition;
pub use probe::{ProbeError, ProbeFailure, Probes};
pub use roles::nodes_needed;
pub use sources::agent::build_agent;
pub use system::{Node, Services, System};
pub use tls::cluster::ClusterTrust;
pub use tls::{OpenHosts, Tls, expiry as certificate_expiry};
