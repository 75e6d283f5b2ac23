//! Recorded histories.
//!
//! An [`Op`] is one line of a recording. A [`History`] stores ops in columns, about 30 bytes each.
//! [`read_file`] and [`Writer`] handle files. [`History::calls`] pairs invocations with
//! completions.

pub(crate) mod blocks;
mod calls;
mod columns;
mod dbcop;
mod edn;
mod error;
mod etcd;
pub(crate) mod fields;
mod fressian;
pub mod generate;
mod jepsen;
mod json;
pub mod jsonl;
mod op;
mod order;
mod polysi;
mod scan;
pub mod segments;
mod sessions;
mod source;
mod text;
mod tuples;
mod values;
mod writer;

pub use calls::{Call, Calls, Outcome};
pub(crate) use columns::Extent;
pub use columns::{History, Row};
pub use error::{HistoryError, ReadError};
pub use op::{Op, Process, Type};
pub use source::{Format, ReadOptions, open, read, read_file, read_parts};
pub(crate) use values::name;
pub use values::{ValueId, Values};
pub use writer::{Writer, write};
