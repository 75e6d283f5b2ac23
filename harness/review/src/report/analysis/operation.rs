//! An operation as the page shows it: an invocation together with its completion.

use std::borrow::Cow;

use ordeal_checker::history::{Op, Process, Type};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use serde_json::value::RawValue;

use super::transaction::Transaction;
use crate::report::text::{clip, seconds};

const NAME_BYTES_MAX: usize = 60;
const VALUE_BYTES_MAX: usize = 300;
const KEYS_MAX: usize = 50;

/// Errors of conditional operations whose condition was false: another value, a lock that is held.
/// The system worked as it should, so the report counts them as answered.
pub(crate) const CONDITION_ERRORS: [&str; 2] = ["mismatch", "held"];

/// A line of a history. Keys and values are JSON text, or empty for null.
#[derive(Deserialize)]
pub(crate) struct Line<'a> {
    #[serde(default)]
    pub index: u64,
    pub time: u64,
    pub process: Process,
    #[serde(rename = "type")]
    pub type_: Type,
    #[serde(borrow)]
    pub f: Cow<'a, str>,
    #[serde(borrow, default, deserialize_with = "unparsed")]
    pub key: Cow<'a, str>,
    #[serde(borrow, default, deserialize_with = "unparsed")]
    pub value: Cow<'a, str>,
    pub error: Option<String>,
    pub node: Option<String>,
}

fn unparsed<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Cow<'de, str>, D::Error> {
    let value = Option::<&RawValue>::deserialize(deserializer)?;
    Ok(value.map_or("", RawValue::get).into())
}

impl<'a> Line<'a> {
    pub(crate) fn from_op(op: &'a Op) -> Self {
        let json = |value: &Value| match value {
            Value::Null => Cow::default(),
            _ => value.to_string().into(),
        };
        Line {
            index: op.index,
            time: op.time,
            process: op.process,
            type_: op.type_,
            f: op.f.as_str().into(),
            key: json(&op.key),
            value: json(&op.value),
            error: op.error.clone(),
            node: op.node.clone(),
        }
    }

    fn transaction(&self) -> Option<Transaction> {
        (self.f == "txn").then(|| Transaction::new(&self.value))?
    }
}

#[derive(Debug)]
pub(crate) struct Operation {
    index: u64,
    pub start_ns: u64,
    /// None if it never completed.
    pub end_ns: Option<u64>,
    process: Process,
    pub node: String,
    pub f: String,
    key: String,
    argument: String,
    result: String,
    pub outcome: Type,
    pub error: String,
    /// The keys of a transaction. Its argument and its result are then its steps in words.
    keys: Option<Vec<String>>,
}

impl Operation {
    /// An operation whose outcome is not known yet.
    pub(crate) fn invoke(line: &Line<'_>) -> Self {
        let key = line.key.trim_matches('"');
        let transaction = line.transaction();
        let keys = transaction.as_ref().map(|it| {
            let keys = it.keys.iter().take(KEYS_MAX);
            keys.map(|key| clip(key, NAME_BYTES_MAX)).collect()
        });
        Self {
            index: line.index,
            start_ns: line.time,
            end_ns: None,
            process: line.process,
            node: clip(line.node.as_deref().unwrap_or_default(), NAME_BYTES_MAX),
            f: clip(&line.f, NAME_BYTES_MAX),
            key: clip(key, NAME_BYTES_MAX),
            argument: value(line, transaction.as_ref()),
            result: String::new(),
            outcome: Type::Info,
            error: String::new(),
            keys,
        }
    }

    pub(crate) fn complete(&mut self, line: &Line<'_>) {
        self.end_ns = Some(line.time);
        self.outcome = line.type_;
        self.result = value(line, line.transaction().as_ref());
        self.error = clip(line.error.as_deref().unwrap_or_default(), VALUE_BYTES_MAX);
        // A client that follows the leader can get its answer from a different node.
        if let Some(node) = &line.node {
            self.node = clip(node, NAME_BYTES_MAX);
        }
    }

    pub(crate) fn sample(&self) -> Sample<'_> {
        Sample {
            start_ns: self.start_ns,
            end_ns: self.end_ns,
            outcome: self.outcome,
            f: self.f.as_str().into(),
            node: self.node.as_str().into(),
            error: self.error.as_str().into(),
        }
    }
}

/// What the charts and tables need of an operation.
pub(crate) struct Sample<'a> {
    pub start_ns: u64,
    /// None if it never completed.
    pub end_ns: Option<u64>,
    pub outcome: Type,
    pub f: Cow<'a, str>,
    pub node: Cow<'a, str>,
    pub error: Cow<'a, str>,
}

impl Sample<'_> {
    /// With its texts as short as those of an [`Operation`].
    pub(crate) fn clipped(mut self) -> Self {
        for (text, bytes_max) in [
            (&mut self.f, NAME_BYTES_MAX),
            (&mut self.node, NAME_BYTES_MAX),
            (&mut self.error, VALUE_BYTES_MAX),
        ] {
            if text.len() > bytes_max {
                *text = clip(text, bytes_max).into();
            }
        }
        self
    }

    /// True if the operation succeeded, or if only its condition was false.
    pub(crate) fn is_answered(&self) -> bool {
        match self.outcome {
            Type::Fail => CONDITION_ERRORS.contains(&&*self.error),
            outcome => outcome == Type::Ok,
        }
    }

    pub(crate) fn latency_us(&self) -> u64 {
        self.end_ns.unwrap_or(0).saturating_sub(self.start_ns) / 1_000
    }
}

fn value(line: &Line<'_>, transaction: Option<&Transaction>) -> String {
    let text = transaction.map_or(&*line.value, |it| &it.words);
    clip(text, VALUE_BYTES_MAX)
}

/// A list, which takes half the space of an object. `toOperation` in `data.js` reads it.
impl Serialize for Operation {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let row = (
            seconds(self.start_ns),
            self.end_ns.map(seconds),
            self.index,
            self.process,
            &self.node,
            &self.f,
            &self.key,
            &self.argument,
            &self.result,
            self.outcome,
            &self.error,
            &self.keys,
        );
        row.serialize(serializer)
    }
}
