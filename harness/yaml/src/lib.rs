//! YAML as people type it: errors with positions, shorthands, and quantities with units.
//!
//! All text is read by [`source`]. `serde_yaml` only writes, and lends its [`Value`], whose maps keep their order.
//!
//! This crate is internal to `ordeal`: any release may change its API.

pub mod cursor;
pub mod layers;
mod reader;
pub mod scalar;
pub mod shorthand;
pub mod source;
#[cfg(test)]
mod tests;
mod tree;
pub mod units;

pub use serde_yaml::{Mapping, Value};

/// A type that asks for a newtype struct of this name is a word of a command. It is read from a list,
/// or from a single word, but never from text that a shell would split.
pub const WORD: &str = "ordeal::Word";

/// Reads a text that comes from no file.
pub fn parse<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, source::YamlError> {
    let (file, text) = ("YAML".into(), text.to_owned());
    source::Source { file, text }.parse()
}
