//! The result of a check, as data.

pub(crate) mod details;
pub(crate) mod proof;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::history::Op;
use details::{Details, Example};

/// The outcome of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The history satisfies the model.
    Valid,
    /// The history violates the model.
    Invalid,
    /// Neither could be shown.
    Unknown,
}

impl Verdict {
    /// The combined verdict of two parts: the worse one. Unknown is worse than valid.
    #[must_use]
    pub fn and(self, other: Verdict) -> Verdict {
        match (self, other) {
            (Verdict::Invalid, _) | (_, Verdict::Invalid) => Verdict::Invalid,
            (Verdict::Unknown, _) | (_, Verdict::Unknown) => Verdict::Unknown,
            _ => Verdict::Valid,
        }
    }

    /// `valid`, `invalid` or `unknown`.
    pub fn name(self) -> &'static str {
        match self {
            Verdict::Valid => "valid",
            Verdict::Invalid => "invalid",
            Verdict::Unknown => "unknown",
        }
    }
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The verdict.
    pub verdict: Verdict,
    /// The name of the model.
    pub model: String,
    /// The reason in one sentence, unless the verdict is valid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The keys that are not valid.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<KeyReport>,
    /// The anomalies found, by kind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<Anomaly>,
    /// Operations that the model does not understand. The verdict is never valid if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_understood: Vec<NotUnderstood>,
    /// A few ops that are invalid by themselves, if there are any to show.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub counterexample: Vec<Op>,
    /// Explains the verdict, one sentence or paragraph each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub explanation: Vec<String>,
    /// Remarks, such as oddities of the recording that were tolerated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Sizes and times.
    pub figures: Figures,
    /// What else was found. That depends on the model.
    #[serde(default, skip_serializing_if = "Details::is_empty")]
    pub details: Details,
}

/// The result for one key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KeyReport {
    /// The key. Null if the history has only one object.
    pub key: Value,
    /// The verdict on this key.
    pub verdict: Verdict,
    /// The reason in one sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// A kind of anomaly, with one example.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Anomaly {
    /// The name, such as `lost` or `G1c`.
    pub name: String,
    /// The number of occurrences.
    pub count: u64,
    /// True if there may be more occurrences.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_minimum: bool,
    /// Explains the example step by step.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub explanation: Vec<String>,
    /// The ops of the example.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ops: Vec<Op>,
    /// The example as data.
    #[serde(default, skip_serializing_if = "Example::is_empty")]
    pub details: Example,
}

/// Operations of one name that a model does not understand for the same reason.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NotUnderstood {
    /// The name of the operations.
    pub f: String,
    /// The number of such operations.
    pub count: u64,
    /// The index of the first one's invocation.
    pub first: u64,
    /// How the first one differs from the expected format.
    pub reason: String,
}

impl std::fmt::Display for NotUnderstood {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (count, first, reason) = (self.count, self.first, &self.reason);
        write!(out, "{count} × {:?} (first: op {first}), {reason}", self.f)
    }
}

/// Sizes and times of a check.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Figures {
    /// The number of operations.
    pub ops: u64,
    /// The number of keys.
    pub keys: u64,
    /// The duration of the check in milliseconds.
    pub elapsed_ms: f64,
    /// The peak memory of the check, without the history.
    pub memory_bytes: u64,
}

impl Report {
    /// A report with only a verdict.
    pub fn new(model: &str, verdict: Verdict) -> Self {
        Report {
            verdict,
            model: model.to_owned(),
            reason: None,
            keys: Vec::new(),
            anomalies: Vec::new(),
            not_understood: Vec::new(),
            counterexample: Vec::new(),
            explanation: Vec::new(),
            notes: Vec::new(),
            figures: Figures::default(),
            details: Details::default(),
        }
    }

    /// Withdraws a valid verdict, because something is missing from the history.
    pub(crate) fn lacks_evidence(&mut self, missing: &str) {
        self.verdict = Verdict::Unknown;
        self.reason = Some(format!("no evidence: {missing}"));
        self.details.missing_evidence = Some(missing.to_owned());
    }

    /// What the history lacks, if it has no violation but is unknown because too little happened.
    pub fn missing_evidence(&self) -> Option<&str> {
        self.details.missing_evidence.as_deref()
    }

    /// Replaces the verdict by unknown, and removes the evidence.
    pub(crate) fn without_verdict(mut self, reason: String) -> Self {
        self.verdict = Verdict::Unknown;
        self.reason = Some(reason);
        self.counterexample.clear();
        self.explanation.clear();
        self.keys.clear();
        self.anomalies.clear();
        self
    }

    /// A report without a verdict, and the reason.
    pub fn unknown(model: &str, reason: impl Into<String>) -> Self {
        Report {
            reason: Some(reason.into()),
            ..Self::new(model, Verdict::Unknown)
        }
    }
}
