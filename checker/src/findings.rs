//! What a check found, in one form for all models.
//!
//! Findings are derived from a [`Report`], so they are also available for one that was stored as
//! JSON.
//!
//! # Examples
//! ```
//! use ordeal_checker::findings::{Kind, Severity};
//! use ordeal_checker::history::{History, Op, Type};
//! use ordeal_checker::{Options, check};
//!
//! let history: History = [
//!     Op::new(0, Type::Invoke, "write", 1),
//!     Op::new(0, Type::Ok, "write", 1),
//!     Op::new(1, Type::Invoke, "read", ()),
//!     Op::new(1, Type::Ok, "read", ()),
//! ]
//! .into_iter()
//! .collect();
//! let finding = &check(&history, &Options::default()).findings()[0];
//! assert_eq!(finding.name, "stale read");
//! assert_eq!((finding.kind, finding.severity), (Kind::StaleRead, Severity::Violation));
//! assert_eq!(finding.operations.len(), 2);
//! ```

use std::collections::BTreeMap;

use serde::Serialize;

pub use crate::glossary::Kind;
use crate::glossary::{self, LOST_WRITE, NOT_LINEARIZABLE, POSSIBLE_LOSS, STALE_READ};
use crate::history::Op;
pub use crate::history::operation::{Moment, Operation};
use crate::level::{Level, LevelStatus};
#[doc(hidden)]
pub use crate::report::details::{
    Cause, Details, ErrorCount, Example, Place, Question, SuggestedInitial, UnknownOutcomes,
    WeakerGuarantees,
};
#[doc(hidden)]
pub use crate::report::proof::{
    AmbiguousRead, Certificate, Linearization, Refutation, ShownOperation, TransactionEvent,
};
pub use crate::report::proof::{Dependency, PartialOrder, Transaction};
use crate::report::{Anomaly, Report, Verdict};
use crate::sort::Sort;

/// A kind of anomaly that a check found, with one example.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// The name in the JSON of reports, such as `lost` or `G2-item`.
    pub id: String,
    /// The name that the field uses, such as `lost write` or `write skew (G2-item)`.
    pub name: String,
    /// Its family.
    pub kind: Kind,
    /// What it means for the verdict.
    pub severity: Severity,
    /// The number of occurrences.
    pub count: u64,
    /// True if there may be more occurrences.
    pub is_minimum: bool,
    /// True if it is one of [`Report::anomalies`].
    pub is_anomaly: bool,
    /// Explains the example step by step.
    pub explanation: Vec<String>,
    /// The ops of the example, as recorded.
    pub ops: Vec<Op>,
    /// The same ops in pairs, in the order in which they began.
    pub operations: Vec<Operation>,
    /// When the example was complete, in nanoseconds since the run began.
    pub time_ns: Option<u64>,
    /// The transactions of the example, if the model has isolation levels.
    pub transactions: Vec<Transaction>,
    /// The dependencies between them.
    pub dependencies: Vec<Dependency>,
    /// The longest legal orders of the operations, if the model is one of linearizability.
    pub orders: Vec<PartialOrder>,
}

/// What a finding means for the verdict. The worst is the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Severity {
    /// It makes the history invalid.
    Violation,
    /// The model allows it, but it suggests a loss of data.
    Doubt,
    /// The expected isolation level allows it, and a stronger one does not.
    Allowed,
    /// The model reports it, and allows it.
    Remark,
}

/// How stale the reads of registers were.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Staleness {
    /// The number of reads that returned a value that had certainly been replaced.
    pub reads: u64,
    /// The longest time since the replacement.
    pub longest_ms: u64,
    /// The largest number of versions that a read was behind.
    pub versions: u64,
    /// The number of stale reads and of reads of unwritten values, by the node that answered.
    pub by_node: BTreeMap<String, u64>,
}

impl Finding {
    /// An anomaly as a violation. [`Report::findings`] also knows whether it is one.
    pub fn of_anomaly(anomaly: &Anomaly) -> Finding {
        let (name, kind) = glossary::of_anomaly(anomaly);
        let last_op = anomaly.ops.iter().map(|op| op.time).max();
        Finding {
            id: anomaly.name.clone(),
            name,
            kind,
            severity: Severity::Violation,
            count: anomaly.count,
            is_minimum: anomaly.is_minimum,
            is_anomaly: true,
            explanation: anomaly.explanation.clone(),
            ops: anomaly.ops.clone(),
            operations: Operation::pair(&anomaly.ops),
            time_ns: last_op.or(anomaly.details.time_ns),
            transactions: anomaly.details.transactions.clone().unwrap_or_default(),
            dependencies: anomaly.details.steps.clone().unwrap_or_default(),
            orders: Vec::new(),
        }
    }

    /// True if it makes the history invalid.
    pub fn is_violation(&self) -> bool {
        self.severity == Severity::Violation
    }
}

impl Report {
    /// Everything that the check found, the most severe first. Lost writes come before other
    /// violations, which are often their symptoms. An invalid report has at least one violation.
    pub fn findings(&self) -> Vec<Finding> {
        let violations: Vec<&Anomaly> = self.violations().collect();
        let mut findings: Vec<Finding> = Vec::new();
        for anomaly in &self.anomalies {
            let severity = if violations.iter().any(|it| it.name == anomaly.name) {
                Severity::Violation
            } else if self.details.expected.is_some() {
                Severity::Allowed
            } else {
                Severity::Remark
            };
            findings.push(Finding {
                severity,
                ..Finding::of_anomaly(anomaly)
            });
        }

        let other_finding = |anomaly: &Anomaly| Finding {
            severity: match anomaly.name.as_str() {
                POSSIBLE_LOSS => Severity::Doubt,
                _ => Severity::Violation,
            },
            is_anomaly: false,
            ..Finding::of_anomaly(anomaly)
        };
        findings.extend(self.other_findings().iter().map(other_finding));

        let is_proven = !violations.is_empty() && self.details.refutation.is_none();
        if self.verdict == Verdict::Invalid && !is_proven {
            findings.push(Finding {
                orders: self
                    .details
                    .partial_linearizations
                    .clone()
                    .unwrap_or_default(),
                ..other_finding(&self.counterexample_as_anomaly())
            });
        }

        findings
            .retain(|it| it.is_anomaly || !it.is_violation() || self.verdict == Verdict::Invalid);
        findings.order_by(|it| (it.severity, it.kind != Kind::LostWrite));
        findings
    }

    /// The findings that are not anomalies, and those of which a report has only a trace.
    fn other_findings(&self) -> Vec<Anomaly> {
        let mut found: Vec<Anomaly> = self.details.findings.clone();
        let lost = self.details.lost_appends;
        let traces = [
            lost.map(|count| (LOST_WRITE, count, self.reason.as_deref())),
            self.possible_loss().map(|it| (POSSIBLE_LOSS, 1, Some(it))),
        ];
        for (name, count, text) in traces.into_iter().flatten() {
            if found.iter().all(|it| it.name != name) {
                found.push(Anomaly {
                    name: name.to_owned(),
                    count,
                    is_minimum: true,
                    explanation: text.map(str::to_owned).into_iter().collect(),
                    ops: Vec::new(),
                    details: Example::default(),
                });
            }
        }
        found
    }

    /// The violation that the counterexample proves.
    fn counterexample_as_anomaly(&self) -> Anomaly {
        let cause = self.details.cause.as_ref();
        let refutation = self.details.refutation.as_ref();
        let stale = self.staleness().map(|it| it.reads).filter(|&it| it > 0);
        let level = refutation.map(|it| it.level.name());
        let level = level.or(self.details.expected.as_deref());
        let name = match (cause, level) {
            (Some(cause), _) => cause.name.clone(),
            (None, Some(level)) => format!("not-{level}"),
            (None, None) if stale.is_some() => STALE_READ.to_owned(),
            (None, None) if self.keys.is_empty() => "violation".to_owned(),
            (None, None) => NOT_LINEARIZABLE.to_owned(),
        };
        let counted = stale.filter(|_| name == STALE_READ);
        let counted = counted.or(cause.and_then(|it| it.count));
        let invalid_keys = self.keys.iter().filter(|it| it.verdict == Verdict::Invalid);
        let covers_all_keys = name == STALE_READ || invalid_keys.count() <= 1;
        let mut explanation = self.explanation.clone();
        if explanation.is_empty() {
            explanation.extend(self.reason.clone());
        }
        Anomaly {
            name,
            count: counted.unwrap_or(1),
            is_minimum: counted.is_none() || !covers_all_keys,
            explanation,
            ops: self.counterexample.clone(),
            details: Example {
                transactions: refutation.map(|it| it.transactions.clone()),
                steps: refutation.map(|it| it.steps.clone()),
                ..Example::default()
            },
        }
    }

    /// Why acknowledged writes may be lost, although the expected isolation level holds.
    pub fn possible_loss(&self) -> Option<&str> {
        self.details.possible_loss.as_deref()
    }

    /// The isolation level that was checked. None for models without levels.
    pub fn expected_level(&self) -> Option<Level> {
        self.details.expected.as_ref()?.parse().ok()
    }

    /// All levels that are violated. For registers, only causal consistency is listed.
    pub fn violated_levels(&self) -> Vec<Level> {
        let causal = self.details.weaker.as_ref().map(|it| &it.causal);
        let is_violated = |level: &Level| {
            let of_registers = causal.filter(|_| *level == Level::Causal);
            self.details.levels.get(level).or(of_registers) == Some(&LevelStatus::Violated)
        };
        Level::ALL.into_iter().filter(is_violated).collect()
    }

    /// The violated levels that imply no other violated level.
    pub fn weakest_violated_levels(&self) -> Vec<Level> {
        self.details.weakest_violated.clone().unwrap_or_default()
    }

    /// How stale the reads were, if registers are not linearizable and the budget sufficed to tell.
    pub fn staleness(&self) -> Option<Staleness> {
        self.details.weaker.as_ref().map(|weaker| Staleness {
            reads: weaker.stale_reads,
            longest_ms: weaker.stale_max_ms,
            versions: weaker.versions_behind_max,
            by_node: weaker.wrong_reads_by_node.clone(),
        })
    }
}
