//! Arguments that several commands take.

use std::collections::BTreeMap;
use std::str::FromStr;

use clap::Args;
use ordeal_control::secrets::given::Origin;
use serde_json::Value;

#[derive(Debug, Args)]
pub(super) struct Set {
    /// Set a parameter of the playbook, or else of its system; system.NAME always means the system.
    /// NAME:file=PATH and NAME:env=VARIABLE read the value from there
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = parameter)]
    values: Vec<(String, String)>,
}

impl Set {
    /// If a name is repeated, the last value counts.
    pub(super) fn values(&self) -> BTreeMap<String, String> {
        self.values.iter().cloned().collect()
    }
}

/// Reads `NAME=VALUE`, `NAME:file=PATH` or `NAME:env=VARIABLE`.
pub(super) fn parameter(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    match Origin::of_setting(name, value) {
        Some((name, origin)) => Ok((name.to_owned(), origin.read()?)),
        None => Ok((name.to_owned(), value.to_owned())),
    }
}

/// Part `number` of `of`, counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Shard {
    pub(super) number: usize,
    pub(super) of: usize,
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        let parts = text.split_once('/');
        let parts = parts.and_then(|(number, of)| Some((number.parse().ok()?, of.parse().ok()?)));
        match parts {
            Some((number, of)) if (1..=of).contains(&number) => Ok(Shard { number, of }),
            _ => Err("expected I/N with 1 <= I <= N, such as 2/4".into()),
        }
    }
}

impl Shard {
    pub(super) fn select<T>(self, all: Vec<T>) -> Vec<T> {
        all.into_iter()
            .skip(self.number - 1)
            .step_by(self.of)
            .collect()
    }
}

/// A value as JSON, or else as a string.
pub(super) fn json_or_string(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| Value::String(text.to_owned()))
}

#[derive(Debug, clap::Args)]
pub(super) struct LabCount {
    /// The most labs that work side by side, while processors are idle [default: six for each, up to 24]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=32))]
    labs: Option<u8>,
}

impl From<&LabCount> for ordeal_launch::trials::Labs {
    fn from(count: &LabCount) -> Self {
        Self::up_to(count.labs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_are_numbered_from_one() {
        assert_eq!("2/4".parse(), Ok(Shard { number: 2, of: 4 }));
        for wrong in ["0/4", "5/4", "1/0", "2", "a/b", "-1/2"] {
            assert!(wrong.parse::<Shard>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn shards_partition_the_plan() {
        let runs: Vec<u32> = (0..10).collect();
        for of in 1..=12 {
            let shards = (1..=of).map(|number| Shard { number, of }.select(runs.clone()));
            let mut together: Vec<u32> = shards.flatten().collect();
            together.sort_unstable();
            assert_eq!(together, runs, "{of} shards");
        }
    }

    #[test]
    fn values_that_are_not_json_are_strings() {
        assert_eq!(json_or_string("5"), 5);
        assert_eq!(json_or_string("hello"), "hello");
        assert_eq!(json_or_string("null"), Value::Null);
    }
}
