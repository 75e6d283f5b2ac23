//! Transactions: finds the isolation levels that a history satisfies, and the anomalies in it.
//!
//! A history contains the writes of each transaction and the results of its reads. If a value is
//! written to a key only once, a read identifies the write that it observed. An [`analysis`]
//! takes these steps:
//!
//! 1. [`table::load`] parses the transactions.
//! 2. It infers the order of each key's versions ([`version_order`]). Reads of lists show it; for
//!    registers a part of it is known ([`detectors::rw_register`]).
//! 3. It builds the [`graph`] of dependencies: *ww* (write dependency), *wr* (read dependency),
//!    *rw* (anti-dependency), the order within each process, and real time.
//! 4. It finds the cycles ([`graph::components`], [`graph::cycle_search`]). A history is
//!    serializable if and only if some version order leaves no cycle; the shape of a cycle shows
//!    which weaker levels it violates ([`anomaly`]).
//! 5. It checks levels weaker than snapshot isolation ([`detectors`]), and
//!    searches for an order where the versions' order or a read's source is unknown
//!    ([`proof::order_search`], [`solver`]).
//! 6. [`report`] explains the result.
//!
//! Predicate reads become reads of registers ([`table::steps::shadows`], [`analysis::phantoms`]).
//!
//! Lists take a shortcut: [`proof::serial_order`] sorts the transactions without a graph, which
//! suffices if they are strictly serializable.
//!
//! The method is that of Adya (*Weak Consistency*, 1999) and Elle (Kingsbury and Alvaro, VLDB
//! 2020).
//!
//! **Limits.** If a value is written twice to the same key, a read of it may be ambiguous. Only the
//! search handles such reads, and only for registers. Reads of transactions that did not commit are
//! ignored.
#![doc = include_str!("method.md")]

mod analysis;
mod anomaly;
mod detectors;
mod graph;
mod named_level;
mod proof;
#[cfg(test)]
mod reference;
mod report;
mod rows;
mod solver;
mod table;
mod version_order;

pub use crate::level::{Level, LevelStatus};
pub use crate::model::options::{Assume, Expect};
pub(crate) use analysis::analyze;
pub(crate) use analysis::evaluate::Goal;
pub use named_level::NamedLevel;
pub(crate) use report::check;
pub(crate) use report::timeouts::check_objects;
pub(crate) use table::{Data, Header, OpKind, ParsedOp, Status, Table, Token};
