//! What a check has found besides its verdict, as data.
//!
//! The field `details` in the JSON of reports is a view of these types. Engines and callers use the types.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};
use serde_json::{Map, Value};

use super::proof::{
    Certificate, Dependency, PartialOrder, Refutation, ShownOperation, Transaction, present,
};
use super::{Anomaly, Verdict};
use crate::level::{Level, LevelStatus};

/// The facts of a report. Which of them it has depends on the model and the verdict.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self", default)]
#[non_exhaustive]
pub struct Details {
    /// The name of the level that was checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected: Option<String>,
    /// The verdict on each isolation level.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub levels: BTreeMap<Level, LevelStatus>,
    /// The violated levels that imply no other violated level.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weakest_violated: Option<Vec<Level>>,
    /// The strongest levels that are not known to be violated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strongest_possible: Option<Vec<Level>>,
    /// A few transactions that no order explains, if no anomaly is a short proof.
    #[serde(rename = "refused", skip_serializing_if = "Option::is_none")]
    pub refutation: Option<Refutation>,
    /// The number of acknowledged appends that are lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost_appends: Option<u64>,
    /// Why acknowledged writes may be lost, although the expected level holds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub possible_loss: Option<String>,
    /// Findings that are not among the anomalies, such as their common cause.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Anomaly>,
    /// True if the verdict is that of a session guarantee, and not of the level that implies it.
    #[serde(skip)]
    pub(crate) is_of_guarantee: bool,

    /// The object that the counterexample is about.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub key: Option<Value>,
    /// The kind of violation that the counterexample shows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The operations of a proof that an object is not linearizable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operations: Option<Vec<ShownOperation>>,
    /// Their longest legal orders.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partial_linearizations: Option<Vec<PartialOrder>>,
    /// Whether a second engine agrees with that proof. None if it did not finish.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirmed_by_second_engine: Option<bool>,
    /// What registers still guarantee, although they are not linearizable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weaker: Option<WeakerGuarantees>,
    /// The invocation to blame, until the reason names it.
    #[serde(skip)]
    pub(crate) culprit: Option<u64>,

    /// The proof of a valid verdict, if one was asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<Certificate>,
    /// What a history without a violation lacks to be valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_evidence: Option<String>,

    /// The open questions that keep the report from a verdict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub questions: Vec<Question>,
    /// The unknown fields that change the verdict as parts of the key.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub possible_keys: Vec<String>,
    /// For each reading that a mapping can state: that line of the mapping.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mapping_lines: Vec<Value>,
    /// An initial value that the first reads suggest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggested_initial: Option<SuggestedInitial>,
    /// The fields of the file that were not recognised.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignored_fields: Vec<String>,
    /// The operations of unknown outcome in the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unknown_outcomes: Option<UnknownOutcomes>,
    /// Where the ops of the proof are in the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lines: Option<Vec<Place>>,

    /// What the model has [counted](Details::count), the table of the model `stats`, and the notes of callers.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// The example of an anomaly.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self", default)]
#[non_exhaustive]
pub struct Example {
    /// Its transactions, if the model has isolation levels.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactions: Option<Vec<Transaction>>,
    /// The dependencies between them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub steps: Option<Vec<Dependency>>,
    /// True if no example has fewer transactions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub smallest: Option<bool>,
    /// The weakest levels that forbid it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub violates: Option<Vec<Level>>,
    /// For a user's check: true if later operations could explain it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_the_end: Option<bool>,
    /// For an aborted read: the write that had failed, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_write: Option<String>,
    /// The index of the invocation to blame, if that is not the last answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub culprit: Option<u64>,
    /// When it was seen, if it has no ops that say so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_ns: Option<u64>,
    /// The values in its message, by their names.
    #[serde(flatten)]
    pub values: Map<String, Value>,
}

/// The kind of violation that a counterexample shows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Cause {
    /// The name of the anomaly, such as `stale-read`.
    pub name: String,
    /// The number of such violations on the key, if they can be counted.
    pub count: Option<u64>,
    /// True if its sentence says how many later reads lack a value, which no prefix of the history shows.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub counts_later_reads: bool,
}

/// What registers still guarantee, although they are not linearizable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct WeakerGuarantees {
    /// Sequential consistency.
    pub sequential: LevelStatus,
    /// Causal consistency.
    pub causal: LevelStatus,
    /// True if no read returned a value that had certainly been replaced, or that nobody wrote.
    pub regular_reads: bool,
    /// The number of reads that returned a value that had certainly been replaced.
    pub stale_reads: u64,
    /// The longest time since the replacement.
    pub stale_max_ms: u64,
    /// The largest number of versions that a read was behind.
    pub versions_behind_max: u64,
    /// The number of stale reads and of reads of unwritten values, by the node that answered.
    pub wrong_reads_by_node: BTreeMap<String, u64>,
}

/// A value in a file whose meaning is open.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Question {
    /// The field that has it.
    pub field: String,
    /// The value.
    pub value: String,
    /// The outcomes that it may stand for.
    pub outcomes: Vec<String>,
    /// The number of operations that have it.
    pub count: u64,
}

/// An initial value that the first reads suggest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SuggestedInitial {
    /// The value.
    pub value: Value,
    /// The verdict with it.
    pub verdict: Verdict,
}

/// The operations of unknown outcome in a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UnknownOutcomes {
    /// Their number.
    pub count: u64,
    /// Their most frequent errors.
    pub errors: Vec<ErrorCount>,
}

/// How many operations have an error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ErrorCount {
    /// Null for those that have none.
    pub error: Value,
    /// Their number.
    pub count: u64,
}

/// The place of an op in the user's files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Place {
    /// The index of the op.
    pub op: u64,
    /// Its file, if there are several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// Its line, from 1.
    pub line: u64,
}

impl Details {
    /// The number of something, such as `reads`. Zero if the model has not counted it.
    pub fn count(&self, name: &str) -> u64 {
        self.other.get(name).and_then(Value::as_u64).unwrap_or(0)
    }

    pub(crate) fn add_count(&mut self, name: &str, more: u64) {
        match self.other.get_mut(name) {
            Some(count) => *count = (count.as_u64().unwrap_or(0) + more).into(),
            None => drop(self.other.insert(name.to_owned(), more.into())),
        }
    }

    /// Adds the counts and the certificate of a report on other keys. All else belongs to one explanation.
    pub(crate) fn merge(&mut self, new: Details) {
        for (name, count) in &new.other {
            if let Some(count) = count.as_u64() {
                self.add_count(name, count);
            }
        }
        match (&mut self.certificate, new.certificate) {
            (Some(Certificate::Linearizations(known)), Some(Certificate::Linearizations(new))) => {
                known.extend(new);
            }
            (none @ None, new) => *none = new,
            // Transactions span keys, so their histories are not split.
            (Some(_), _) => {}
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Details::default()
    }
}

impl Example {
    /// One that has only the values of its message.
    pub fn with_values(values: Map<String, Value>) -> Example {
        Example {
            values,
            ..Example::default()
        }
    }

    /// True if a level forbids it.
    pub(crate) fn violates(&self, level: Level) -> bool {
        let mut weakest = self.violates.iter().flatten();
        weakest.any(|&other| level.implies(other))
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Example::default()
    }
}

// The fields are written through a `Value`, which sorts them by their names.

impl Serialize for Details {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let view = Details::serialize(self, serde_json::value::Serializer);
        view.map_err(ser::Error::custom)?.serialize(serializer)
    }
}

impl Serialize for Example {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let view = Example::serialize(self, serde_json::value::Serializer);
        view.map_err(ser::Error::custom)?.serialize(serializer)
    }
}

// The untyped fields share their names with the typed ones. A message may have a number of `transactions`, and `stats` has
// a field for each name of an operation. If a stored object does not fit the types, it is one of these, and stays untyped.

impl<'de> Deserialize<'de> for Details {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let fields = Option::<Map<String, Value>>::deserialize(deserializer)?.unwrap_or_default();
        Ok(Details::deserialize(&fields).unwrap_or_else(|_| Details {
            other: fields,
            ..Details::default()
        }))
    }
}

impl<'de> Deserialize<'de> for Example {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let fields = Option::<Map<String, Value>>::deserialize(deserializer)?.unwrap_or_default();
        Ok(Example::deserialize(&fields).unwrap_or_else(|_| Example::with_values(fields)))
    }
}
