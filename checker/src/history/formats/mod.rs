//! One module for each file format. [`fields`], [`scan`], [`sessions`] and [`tuples`] are shared by
//! several formats.

pub(crate) mod blocks;
mod dbcop;
pub(super) mod edn;
mod etcd;
pub(crate) mod fields;
mod fressian;
pub(super) mod jepsen;
pub(super) mod json;
pub mod jsonl;
pub(super) mod polysi;
mod scan;
mod sessions;
pub(super) mod text;
pub(super) mod tuples;
