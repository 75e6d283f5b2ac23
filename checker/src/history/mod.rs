//! Recorded histories.
//!
//! An [`Op`] is one line of a recording. A [`History`] stores ops in columns, about 30 bytes each.
//! [`read_file`] and [`Writer`] handle files. [`History::calls`] pairs invocations with
//! completions.

pub(crate) mod ambiguity;
mod calls;
pub(crate) mod clock;
mod columns;
pub(crate) mod entry;
mod error;
mod files;
pub(crate) mod formats;
pub mod generate;
mod json;
pub(crate) mod mapping;
mod op;
pub(crate) mod operation;
pub(crate) mod order;
pub(crate) mod stated;
pub(crate) mod steps;
mod values;

pub(crate) use ambiguity::Subject;
pub use calls::{Call, Calls, Outcome};
pub(crate) use columns::{Extent, Marks, TimeUnit};
pub use columns::{History, Row};
use error::Unexpected;
pub use error::{HistoryError, ReadError};
pub use files::reader::{Format, ReadOptions, read, read_file};
#[doc(hidden)]
pub use files::reader::{open, read_parts};
#[doc(hidden)]
pub use files::segments;
pub use files::writer::{Writer, write};
#[doc(hidden)]
pub use formats::jsonl;
pub(crate) use json::Json;
#[doc(hidden)]
pub use mapping::Mapping;
pub(crate) use op::NODE_FIELDS;
pub use op::{Op, Process, Type};
pub use values::{ValueId, Values};
pub(crate) use values::{name, with_view};
