//! The signature and the title of a violation, to decide whether another run fails in the same way.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use ordeal_checker::findings::Finding;
use ordeal_checker::{Report, Verdict};
use serde::{Deserialize, Serialize};

use super::{CRASHES, Incident, Property, PropertyKind, RECOVERY, Results, ServerError};

const CAUSAL: &str = "causal";
const STALE_READ: &str = "stale-read";

/// A violated property, and how it was violated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Failure {
    property: String,
    /// The name of the worst anomaly, if the checker's model names its anomalies.
    anomaly: Option<String>,
    /// The consistency levels that do not hold.
    broken: BTreeSet<String>,
    /// True if it breaks causal consistency, but begins with a stale read. A run that ends at its first stale read
    /// repeats it, although that run may not get so far.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_stale_read: bool,
    /// For a crash or a failed recovery: see [`Incident`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    behaviour: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_own_error: bool,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    former_errors: BTreeSet<String>,
    /// True if it only makes its run unknown.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_undecided: bool,
}

impl Failure {
    /// The first failure of a run. None if it is not invalid.
    pub fn of(results: &Results) -> Option<Failure> {
        Failure::all(results).into_iter().next()
    }

    /// One failure for each violation of a run.
    pub fn all(results: &Results) -> Vec<Failure> {
        let properties = results.properties.iter();
        let violated = properties.filter(|it| it.verdict == Verdict::Invalid && !it.is_symptom);
        violated.flat_map(Failure::of_property).collect()
    }

    /// The exits and the stalls of a run that no fault explains and the playbook does not allow, but that prove no bug.
    pub fn undecided(results: &Results) -> Vec<Failure> {
        let open = results
            .properties
            .iter()
            .filter(|it| it.kind == PropertyKind::Crashes && it.verdict != Verdict::Valid);
        let incidents = open.chain(results.stall()).flat_map(|property| {
            let incidents = Incident::undecided(&property.report).into_iter();
            incidents.map(move |it| (property, it))
        });
        let failures = incidents.map(|(property, incident)| Failure {
            property: property.name.clone(),
            anomaly: None,
            broken: BTreeSet::new(),
            is_stale_read: false,
            behaviour: Some(incident.behaviour),
            error: incident.error,
            is_own_error: incident.is_own_error,
            former_errors: incident.former_errors,
            is_undecided: true,
        });
        failures.collect()
    }

    pub fn is_undecided(&self) -> bool {
        self.is_undecided
    }

    pub fn verdict(&self) -> Verdict {
        if self.is_undecided {
            Verdict::Unknown
        } else {
            Verdict::Invalid
        }
    }

    /// The same failure under each other title that earlier releases give it.
    pub fn former(&self) -> impl Iterator<Item = Failure> {
        self.former_errors.iter().map(|error| Failure {
            error: Some(error.clone()),
            is_own_error: super::former::is_own_error(error),
            ..self.clone()
        })
    }

    /// In a history, the later anomalies are usually symptoms of the first.
    fn of_property(property: &Property) -> Vec<Failure> {
        let Property {
            name, kind, report, ..
        } = property;
        let broken = broken_levels(report);
        let is_stale_read = broken.contains(CAUSAL) && begins_with_stale_read(property);
        let first = Failure {
            property: name.clone(),
            anomaly: report.anomalies.first().map(|worst| worst.name.clone()),
            broken,
            is_stale_read,
            behaviour: None,
            error: None,
            is_own_error: false,
            former_errors: BTreeSet::new(),
            is_undecided: false,
        };
        let incidents = Incident::all(report).into_iter();
        let of_incidents = incidents.map(|it| Failure {
            behaviour: Some(it.behaviour),
            error: it.error,
            is_own_error: it.is_own_error,
            former_errors: it.former_errors,
            ..first.clone()
        });
        let are_independent = kind.has_independent_anomalies();
        let anomalies = report.anomalies.iter().filter(|_| are_independent);
        let of_anomalies = anomalies.map(|it| Failure {
            anomaly: Some(it.name.clone()),
            ..first.clone()
        });
        let all: Vec<Failure> = of_incidents.chain(of_anomalies).collect();
        if all.is_empty() { vec![first] } else { all }
    }

    /// The other anomalies of its history, the worst first.
    pub fn later(&self, results: &Results) -> Vec<Failure> {
        let of_history = results
            .properties
            .iter()
            .filter(|it| self.is_of(it) && !it.is_observed() && !it.needs_no_clients());
        let mut seen = BTreeSet::from_iter(&self.anomaly);
        let anomalies = of_history
            .flat_map(|it| &it.report.anomalies)
            .filter(|it| seen.insert(&it.name));
        anomalies
            .map(|it| Failure {
                anomaly: Some(it.name.clone()),
                ..self.clone()
            })
            .collect()
    }

    /// Equal for the violations of one bug in one system. A server's error is the same bug whether or not the
    /// server starts again.
    pub fn signature(&self) -> String {
        let of_server = self.error.as_ref().or(self.behaviour.as_ref());
        of_server.cloned().unwrap_or_else(|| self.heading())
    }

    /// The signatures of the findings that it can belong to, the gravest first. A bug that breaks even causal
    /// consistency in some runs causes only stale reads in others.
    pub fn signatures(&self) -> Vec<String> {
        let mut graver = self.clone();
        graver.broken.insert(CAUSAL.into());
        let mut all = vec![graver.signature(), self.signature()];
        all.dedup();
        all
    }

    /// Like its [`Display`](fmt::Display), but with the symptom in this run if the model has no anomalies.
    pub fn title(&self, evidence: Option<&Property>) -> String {
        let is_unnamed = self.anomaly.is_none() && self.behaviour.is_none();
        let violations = evidence.filter(|_| is_unnamed).map(Property::violations);
        match violations.as_ref().and_then(|it| it.first()) {
            Some(first) if evidence.is_some_and(Property::is_observed) => first.name.clone(),
            Some(first) => self.heading_with(&format!("{} in", first.id)),
            None => self.to_string(),
        }
    }

    /// What a server did, with the numbers and paths that the signature masks: `crashes: page 7 is torn`. `log` has the
    /// lines of its evidence. None if it is no failure of a server.
    pub fn as_logged(&self, log: &str) -> Option<String> {
        let behaviour = self.behaviour.as_ref()?;
        let logged = self
            .error()
            .and_then(|title| ServerError::as_logged(log, title));
        Some(match logged.as_deref().or(self.error()) {
            Some(error) if self.is_own_error => format!("{behaviour}: {error}"),
            Some(status) => format!("{behaviour} ({status})"),
            None => behaviour.clone(),
        })
    }

    /// The checker's or the harness's finding that it stands for, in its [evidence](Self::evidence).
    pub fn finding_in(&self, evidence: &Property) -> Option<Finding> {
        let violations = evidence.violations().into_iter();
        violations.min_by_key(|it| Some(&*it.id) != self.anomaly())
    }

    pub fn anomaly(&self) -> Option<&str> {
        self.anomaly.as_deref()
    }

    /// The server's own error.
    pub fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// False if many bugs can have its signature, because it has no words of the server.
    pub fn is_specific(&self) -> bool {
        self.is_own_error
    }

    /// The anomaly and its property.
    pub fn heading(&self) -> String {
        match &self.anomaly {
            Some(anomaly) => format!("{anomaly} in {}", self.property),
            None => self.heading_with("a violation of"),
        }
    }

    fn heading_with(&self, start: &str) -> String {
        if self.broken.contains(CAUSAL) {
            format!("{start} {} (not even causal)", self.property)
        } else {
            format!("{start} {}", self.property)
        }
    }

    fn incident(&self, property: &Property) -> Option<Incident> {
        let incidents = if self.is_undecided {
            Incident::undecided(&property.report)
        } else {
            Incident::all(&property.report)
        };
        incidents
            .into_iter()
            .find(|it| Some(&it.behaviour) == self.behaviour.as_ref() && it.error == self.error)
    }

    /// The violated property of a run, reduced to this violation.
    pub fn evidence(&self, results: &Results) -> Option<Property> {
        let mut property = results.properties.iter().find(|it| self.is_of(it))?.clone();
        let worst = property.report.anomalies.first();
        let is_later = self
            .anomaly()
            .zip(worst)
            .is_some_and(|(own, worst)| own != worst.name);
        let explanation = if let Some(incident) = self.incident(&property) {
            property.evidence = vec![incident.evidence];
            incident.explanation
        } else if is_later || property.kind.has_independent_anomalies() {
            let anomalies = &mut property.report.anomalies;
            anomalies.retain(|it| Some(&it.name) == self.anomaly.as_ref());
            anomalies
                .iter()
                .flat_map(|it| it.explanation.clone())
                .collect()
        } else {
            Vec::new()
        };
        if let Some(reason) = explanation.first() {
            (property.reason, property.report.reason) = (reason.clone(), Some(reason.clone()));
            for anomaly in &mut property.report.anomalies {
                anomaly.explanation.clone_from(&explanation);
            }
            property.report.explanation = explanation;
        }
        Some(property)
    }

    /// The nodes that have failed in a run. Empty if only the history shows the failure.
    pub fn nodes(&self, results: &Results) -> Vec<String> {
        let evidence = self.evidence(results);
        evidence.iter().flat_map(Property::nodes).cloned().collect()
    }

    pub fn property(&self) -> &str {
        &self.property
    }

    /// True if a run has the same failure, whatever else went wrong.
    pub fn is_in(&self, results: &Results) -> bool {
        self.as_in(results).is_some()
    }

    /// The form that it has in a run: the same error can be a crash in one, and a failed start in another.
    pub fn as_in(&self, results: &Results) -> Option<Failure> {
        if results.properties.iter().any(|it| self.is_of(it)) {
            return Some(self.clone());
        }
        let signature = self.signature();
        Failure::all(results)
            .into_iter()
            .find(|it| it.signature() == signature || it.former_errors.contains(&signature))
    }

    /// True if a server has crashed or does not recover. Otherwise its data is wrong.
    pub fn is_outage(&self) -> bool {
        [CRASHES, RECOVERY].contains(&self.property())
            && self.anomaly.as_deref() != Some("lost-data")
    }

    /// True if this is how a property failed: it has the same anomaly, and every level that was
    /// violated before is still violated.
    pub fn is_of(&self, property: &Property) -> bool {
        let mut anomalies = property.report.anomalies.iter();
        let has = |name: &String| anomalies.any(|anomaly| anomaly.name == *name);
        (property.verdict == Verdict::Invalid
            || (self.is_undecided
                && (property.verdict == Verdict::Unknown
                    || property.kind == PropertyKind::Progress)))
            && property.name == self.property
            && self.anomaly.as_ref().is_none_or(has)
            && (self.behaviour.is_none() || self.incident(property).is_some())
            && (broken_levels(&property.report).is_superset(&self.broken)
                || self.is_stale_read && begins_with_stale_read(property))
    }

    /// The time from the start of a run until its history proved the failure.
    pub fn proven_after(&self, results: &Results) -> Option<Duration> {
        let property = results.properties.iter().find(|it| self.is_of(it))?;
        if let Some(incident) = self.incident(property) {
            return incident.time_ns.map(Duration::from_nanos);
        }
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
        match (&self.behaviour, &self.error) {
            (Some(behaviour), Some(error)) => write!(f, "{behaviour}: {error}"),
            (Some(behaviour), None) => f.write_str(behaviour),
            (None, _) => f.write_str(&self.heading()),
        }
    }
}

/// The levels that the checker found violated. For registers, these are the guarantees that could
/// still hold: causal consistency separates lost writes from stale reads.
fn begins_with_stale_read(property: &Property) -> bool {
    let is_first = || {
        property
            .violations()
            .first()
            .is_some_and(|it| it.id == STALE_READ)
    };
    property.report.anomalies.is_empty() && is_first()
}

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
    fn a_run_that_ends_at_its_first_stale_read_repeats_one_that_went_on() {
        let run = |ops: &[(u32, &str, u32)]| {
            let mut history = History::new();
            for &(process, f, value) in ops {
                let argument = if f == "read" {
                    Value::Null
                } else {
                    json!(value)
                };
                history.push(&Op::new(process, Type::Invoke, f, argument));
                history.push(&Op::new(process, Type::Ok, f, json!(value)));
            }
            let report = check(&history, &Options::new(models::register::MODEL));
            let property = Property::from_report("register", report);
            Results::unfinished(false).with_properties(vec![property])
        };
        let ops = [
            (0, "write", 1),
            (0, "write", 2),
            (1, "read", 1),
            (1, "read", 2),
            (1, "read", 1),
            (1, "read", 2),
        ];
        let failure = Failure::of(&run(&ops)).expect("invalid");
        assert!(
            failure.to_string().ends_with("(not even causal)"),
            "{failure}"
        );
        assert!(failure.is_in(&run(&ops[..3])) && !failure.is_in(&run(&ops[..2])));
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
