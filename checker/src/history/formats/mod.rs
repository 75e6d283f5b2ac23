//! One module for each file format. [`binary`], [`fields`], [`scan`], [`sessions`] and [`tuples`] are
//! shared by several formats.

mod binary;
pub(super) mod bincode;
pub(crate) mod blocks;
pub(super) mod cobra;
mod dbcop;
pub(super) mod edn;
pub(super) mod etcd;
mod fields;
mod fressian;
pub(super) mod jepsen;
pub(super) mod json;
pub mod jsonl;
pub(super) mod jsonl_pieces;
pub(super) mod polysi;
mod scan;
mod sessions;
pub(super) mod table;
pub(super) mod text;
pub(super) mod tuples;
