//! Finds, reads and writes the files of a history, whatever their format and compression.

pub(super) mod reader;
pub mod segments;
mod several;
pub(super) mod writer;
