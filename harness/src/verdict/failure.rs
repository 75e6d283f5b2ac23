//! The kind of a failure, to decide whether another run fails in the same way.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use ordeal_checker::{Report, Verdict};
use serde::{Deserialize, Serialize};

use super::{Property, Results};

/// A violated property, and how it was violated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    property: String,
    /// The name of the worst anomaly, if the checker's model names its anomalies.
    anomaly: Option<String>,
    /// The consistency levels that do not hold.
    broken: BTreeSet<String>,
}

impl Failure {
    /// The first failure of a run. None if it is not invalid.
    pub fn of(results: &Results) -> Option<Failure> {
        results.first(Verdict::Invalid).map(Failure::new)
    }

    /// One failure for each violated property of a run.
    pub fn all(results: &Results) -> Vec<Failure> {
        let properties = results.properties.iter();
        let violated = properties.filter(|it| it.verdict == Verdict::Invalid);
        violated.map(Failure::new).collect()
    }

    fn new(Property { name, report, .. }: &Property) -> Failure {
        Failure {
            property: name.clone(),
            anomaly: report.anomalies.first().map(|worst| worst.name.clone()),
            broken: broken_levels(report),
        }
    }

    pub(crate) fn property(&self) -> &str {
        &self.property
    }

    /// True if a run has the same failure, whatever else went wrong.
    pub fn is_in(&self, results: &Results) -> bool {
        results.properties.iter().any(|it| self.is_of(it))
    }

    /// True if this is how a property failed: it has the same anomaly, and every level that was
    /// violated before is still violated.
    pub fn is_of(&self, property: &Property) -> bool {
        let mut anomalies = property.report.anomalies.iter();
        let has = |name: &String| anomalies.any(|anomaly| anomaly.name == *name);
        property.verdict == Verdict::Invalid
            && property.name == self.property
            && self.anomaly.as_ref().is_none_or(has)
            && broken_levels(&property.report).is_superset(&self.broken)
    }

    /// The time from the start of a run until its history proved the failure.
    pub fn proven_after(&self, results: &Results) -> Option<Duration> {
        let property = results.properties.iter().find(|it| self.is_of(it))?;
        let findings = property.findings();
        let mut findings = findings.iter();
        let end = match &self.anomaly {
            Some(anomaly) => findings.find(|finding| finding.id == *anomaly)?.time_ns?,
            None => findings.find_map(|finding| finding.time_ns)?,
        };
        Some(Duration::from_nanos(end))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.anomaly {
            Some(anomaly) => write!(f, "{anomaly} in {}", self.property),
            None if self.broken.contains("causal") => {
                write!(f, "a violation of {} (not even causal)", self.property)
            }
            None => write!(f, "a violation of {}", self.property),
        }
    }
}

/// The levels that the checker found violated. For registers, these are the guarantees that could
/// still hold: causal consistency separates lost writes from stale reads.
fn broken_levels(report: &Report) -> BTreeSet<String> {
    let levels = report.violated_levels().into_iter();
    levels.map(|level| level.name().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use ordeal_checker::history::{History, Op, Type};
    use ordeal_checker::{Options, check, models};
    use serde_json::{Value, json};

    use super::*;

    /// The results of transactions on lists, which ran all at once or one after the other.
    fn results(overlapping: bool, txns: &[Value]) -> Results {
        let mut history = History::new();
        let invoke =
            |process: usize| Op::new(process as u32, Type::Invoke, "txn", unread(&txns[process]));
        let complete =
            |process: usize| Op::new(process as u32, Type::Ok, "txn", txns[process].clone());
        let numbers = 0..txns.len();
        if overlapping {
            numbers.clone().for_each(|it| history.push(&invoke(it)));
            numbers.for_each(|it| history.push(&complete(it)));
        } else {
            for number in numbers {
                history.push(&invoke(number));
                history.push(&complete(number));
            }
        }
        let report = check(&history, &Options::new(models::list_append::MODEL));
        let property = Property::from_report("append: strict-serializable", report);
        Results::unfinished(false).with_properties(vec![property])
    }

    /// A transaction as it was invoked, without the results of its reads.
    fn unread(txn: &Value) -> Value {
        let mut txn = txn.clone();
        for step in txn.as_array_mut().unwrap() {
            if step[0] == "r" {
                step[2] = Value::Null;
            }
        }
        txn
    }

    #[test]
    fn a_write_skew_is_not_the_same_failure_as_a_lost_write() {
        // The second transaction misses an acknowledged append.
        let lost = results(
            false,
            &[
                json!([["append", "x", 1]]),
                json!([["r", "x", []], ["append", "y", 1]]),
                json!([["r", "x", [1]]]),
            ],
        );
        let skew = results(
            true,
            &[
                json!([["r", "x", []], ["append", "y", 1]]),
                json!([["r", "y", []], ["append", "x", 1]]),
                json!([["r", "x", [1]], ["r", "y", [1]]]),
            ],
        );
        let [of_lost, of_skew] = [&lost, &skew].map(|it| Failure::of(it).expect("invalid"));
        assert_eq!(
            of_skew.to_string(),
            "G2-item in append: strict-serializable"
        );
        assert!(of_lost.is_in(&lost) && of_skew.is_in(&skew));
        assert!(!of_lost.is_in(&skew) && !of_skew.is_in(&lost));
    }
}
