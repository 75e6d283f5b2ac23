//! A replicated key-value node: many Raft groups that share one log and one set of connections.
//!
//! ```text
//! main ─► cli ─► server ─► http ─► router ─► group ─┬─► raft            the protocol, without I/O
//!                                                   ├─► storage         log and snapshots
//!                                                   ├─► transport       connections to peers
//!                                                   └─► state_machine   keys, leases, sessions
//! ```
//!
//! `storage`, `transport` and `state_machine` do not depend on each other. All modules may use
//! `config`, `encoding`, `lineage`, `diagnostics` and `bugs`. `cli` also has the commands that work
//! on a stopped node's data, one of which uses [`recovery`]. [`group`] describes the path of a command.
//! [`membership`] sits between `http` and `router`, and carries a change of members through all groups.

mod bugs;
pub mod cli;
mod config;
mod diagnostics;
mod encoding;
mod group;
mod http;
mod lineage;
mod membership;
mod recovery;
mod router;
mod server;
mod state_machine;
mod storage;
mod transport;
