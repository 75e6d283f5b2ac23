//! `results.json`: the verdict on a run, and what it is based on.
//!
//! A run passes only if the checked properties held, the coverage goals were met, nothing depended on a [gap](gaps),
//! and the harness worked.
//! A violation is reported even if coverage is insufficient or the harness failed; anything
//! else that is missing makes the verdict unknown.
//!
//! [`faults`] is the one account of what each fault did, and [`excuses`] decides what it excuses. A record has facts
//! in fields. [`words`] turns them into sentences, and only [`former`] reads sentences: those of earlier releases.

mod assertions;
mod commands;
mod details;
pub mod excuses;
pub mod failure;
mod faults;
mod findings;
mod former;
mod gaps;
mod goals;
mod property;
mod raft_rules;
mod server_error;
mod stalls;
mod stored;
mod words;

use std::collections::BTreeMap;

use ordeal_checker::Verdict;
pub use ordeal_nemesis::{Call, Grudge, Loss, Matched, Outage, Source};
use ordeal_system::Outcome;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use assertions::{AssertionKind, AssertionRecord, AssertionResult, Evaluation};
pub use commands::CommandRecord;
pub use details::{Ground, Incident, NodeEvidence, Sighting};
pub use faults::{
    Behaviour, Excuse, FaultRecord, Leadership, Resumed, Settled, Trigger, TurnOutcome,
};
pub use gaps::{Gap, GapKind};
pub use goals::{Coverage, GoalKind};
pub use property::{Property, PropertyKind, Violation};
pub use raft_rules::RaftRule;
pub use server_error::ServerError;
pub use stalls::{OperationKind, OutageRecord, Promiser, Stall, StallDoubt, StallPromise};
pub use words::occasion;

/// The kind of fault that an operator's command is recorded as.
pub const BY_HAND: &str = "by hand";

/// The contents of `results.json`. Fields that were added later have defaults, so that old runs
/// can be opened.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Results {
    /// The version of this format. Added fields do not change it.
    #[serde(default = "crate::version::unnumbered")]
    pub format: u32,
    /// `valid`, `invalid` or `unknown`.
    #[schemars(with = "String")]
    pub verdict: Verdict,
    /// Exit code of `ordeal run`.
    pub exit_code: u8,
    /// One property per workload, followed by those that the harness observed itself.
    pub properties: Vec<Property>,
    /// The properties that could not be checked and do not affect the verdict, each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub not_checked: BTreeMap<String, String>,
    pub coverage: Vec<Coverage>,
    /// What Ordeal could not read or do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<Gap>,
    /// The assertions of daemons, clients and commands, the worst first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<AssertionRecord>,
    /// The outcomes of the playbook's `commands`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub commands: Vec<CommandRecord>,
    pub harness: Harness,
    pub figures: Figures,
    pub faults: Vec<FaultRecord>,
    /// The cause and time of an interruption.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interrupted: Option<String>,
    /// True if these are the results so far of a run in progress.
    #[serde(skip)]
    pub is_running: bool,
}

/// The name of the property that no daemon crashes.
pub const CRASHES: &str = "crashes";

/// The name of the property that every member serves again after the faults.
pub const RECOVERY: &str = "recovery";

/// The name of the property that nodes at the same position of the log have the same data.
pub const REPLICAS: &str = "replicas";

/// The name of the property that the nodes maintain Raft's invariants.
pub const INVARIANTS: &str = "invariants";

/// The name of the property that writes succeed as the playbook or the system file promises.
pub const AVAILABILITY: &str = "availability";

/// The name of the property that tells of a long stall which no promise covers.
pub const PROGRESS: &str = "progress";

/// The name of the property that no assertion of a daemon, a client or a command fails.
pub const ASSERTIONS: &str = "assertions";

/// The model of the properties that the playbook's commands pass, and the first word of their names.
pub const COMMAND: &str = "command";

/// A daemon that exited without being stopped by the harness.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DaemonExit {
    pub node: String,
    /// The role of the daemon, if the system has roles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The number of the process's start, among those of all daemons on its node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<u64>,
    /// Nanoseconds since the start of the run.
    pub time_ns: u64,
    /// The exit code, or 128 plus the number of the signal.
    pub code: u8,
    /// The last lines of its log.
    pub log: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ServerError>,
}

/// The health of the harness.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Harness {
    pub ok: bool,
    pub errors: Vec<String>,
}

/// Measurements of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Figures {
    pub ops: u64,
    pub ok: u64,
    pub fail: u64,
    pub info: u64,
    /// Operations per second, without the final reads.
    pub rate: f64,
    /// How long the clients worked, without the final reads.
    pub seconds: f64,
    pub functions: BTreeMap<String, Outcomes>,
    pub errors: BTreeMap<String, u64>,
    /// How often a client program ended and had to be restarted.
    pub client_restarts: u64,
    /// The share of `ok` transactions that overlapped with another, on a key that one of them wrote.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contention: Option<f64>,
    /// Daemons that exited on their own.
    pub daemon_exits: Vec<DaemonExit>,
    /// Latencies of `ok` operations, by function. With a `rate`, they count from the time at which an
    /// operation was due, so they include its wait for a client that was busy.
    pub latency: BTreeMap<String, Latency>,
    /// The times from request to answer of the same operations, as reports show them.
    pub response_time: BTreeMap<String, Latency>,
    pub gauges: GaugeSeries,
    /// The length of the longest outage. Every report shows this one. Zero if none has lasted for 100 ms.
    pub longest_outage_ms: f64,
    /// That outage. None if there was none, or the run did not store it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_outage: Option<OutageRecord>,
    /// The longest time in which no client asked anything, if that is more than a second. Nothing is known about it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_unasked_ms: Option<f64>,
    /// The longest outage of writes. None if the run did not store it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_write_outage_ms: Option<f64>,
    /// The same for reads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_read_outage_ms: Option<f64>,
    /// The long times in which the cluster could have taken writes, and did not.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub stalls: Vec<Stall>,
    /// Time from the final heal until clients of every node succeeded again.
    pub recovery_ms: Option<f64>,
    /// The figures at the top of the run's report. None if the run did not store them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headline: Option<Headline>,
}

impl Figures {
    /// The length of the longest outage. None if a longer one may be hidden in a time in which no client asked, and for a run that
    /// has stored no figures.
    pub fn known_outage_ms(&self) -> Option<f64> {
        let may_be_longer = self
            .longest_unasked_ms
            .is_some_and(|ms| ms > self.longest_outage_ms);
        (self.ops > 0 && !may_be_longer).then_some(self.longest_outage_ms)
    }
}

/// The figures over all operations that a report begins with.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Headline {
    /// Answered operations per second, without the final reads.
    pub throughput: f64,
    /// Of `ok` operations, from request to answer.
    pub p99_ms: f64,
    /// The same as `longest_outage_ms`, except in runs of earlier releases. Reports do not show it.
    pub outage_ms: f64,
}

/// Number of operations by outcome.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Outcomes {
    pub ok: u64,
    pub fail: u64,
    pub info: u64,
}

impl Outcomes {
    pub fn total(self) -> u64 {
        self.ok + self.fail + self.info
    }

    pub fn count(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Ok => self.ok += 1,
            Outcome::Fail => self.fail += 1,
            Outcome::Info => self.info += 1,
        }
    }

    pub fn add(&mut self, other: Outcomes) {
        self.ok += other.ok;
        self.fail += other.fail;
        self.info += other.info;
    }
}

/// Latency quantiles.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Latency {
    pub p50_ms: f64,
    pub p90_ms: f64,
    pub p99_ms: f64,
    pub p999_ms: f64,
    pub max_ms: f64,
}

/// Gauges reported by the nodes, by gauge and node.
pub type GaugeSeries = BTreeMap<String, BTreeMap<String, GaugeSummary>>;

/// The values of one gauge of one node over a run.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GaugeSummary {
    pub first: f64,
    pub last: f64,
    pub max: f64,
}

impl Results {
    /// Derives the verdict from its parts.
    pub fn new(
        mut properties: Vec<Property>,
        coverage: Vec<Coverage>,
        errors: Vec<String>,
        figures: Figures,
        faults: Vec<FaultRecord>,
        interrupted: Option<String>,
    ) -> Results {
        let gaps = properties.iter_mut().flat_map(|it| it.gaps.drain(..));
        let gaps = gaps.collect();
        Results {
            format: crate::version::FORMAT,
            verdict: Verdict::Unknown,
            exit_code: 0,
            properties,
            not_checked: BTreeMap::new(),
            coverage,
            gaps: Vec::new(),
            assertions: Vec::new(),
            commands: Vec::new(),
            harness: Harness { ok: false, errors },
            figures,
            faults,
            interrupted,
            is_running: false,
        }
        .with_gaps(gaps)
    }

    /// The results of a run that has not written any: it is still running, or the harness was killed. They
    /// are never valid.
    pub fn unfinished(is_running: bool) -> Results {
        let why = if is_running {
            "the run is still in progress"
        } else {
            "the harness was killed"
        };
        let why = Some(why.to_owned());
        Results {
            is_running,
            ..Results::new(vec![], vec![], vec![], Figures::default(), vec![], why)
        }
    }

    /// The same results with another failure of the harness.
    #[must_use]
    pub fn with_error(mut self, error: String) -> Results {
        self.harness.errors.push(error);
        self.decided()
    }

    /// A gap in a check also becomes a note of its property, or an entry of `not_checked` if there is no such property.
    #[must_use]
    pub fn with_gaps(mut self, gaps: Vec<Gap>) -> Results {
        for gap in &gaps {
            let Some(name) = &gap.property else { continue };
            match self.properties.iter_mut().find(|it| it.name == *name) {
                Some(property) => property.report.notes.push(gap.cause.clone()),
                None => _ = self.not_checked.insert(name.clone(), gap.cause.clone()),
            }
        }
        self.gaps.extend(gaps);
        self.decided()
    }

    /// The property of a long stall that no promise covers.
    pub fn stall(&self) -> Option<&Property> {
        self.properties
            .iter()
            .find(|it| it.kind == PropertyKind::Progress)
    }

    /// The gaps that no property tells of.
    pub fn other_gaps(&self) -> impl Iterator<Item = &Gap> {
        self.gaps.iter().filter(|it| it.property.is_none())
    }

    /// The first gap that keeps the run from being valid.
    pub fn decisive_gap(&self) -> Option<&Gap> {
        self.gaps.iter().find(|it| it.is_decisive())
    }

    /// Derives the verdict again, after a change of its parts.
    fn decided(mut self) -> Results {
        self.format = crate::version::FORMAT;
        self.harness.ok = self.harness.errors.is_empty();
        let is_complete = self.interrupted.is_none()
            && self.missed_goals().next().is_none()
            && self.decisive_gap().is_none();
        (self.verdict, self.exit_code) = decide(&self.properties, is_complete, self.harness.ok);
        self
    }

    /// The first property with a verdict.
    pub fn first(&self, verdict: Verdict) -> Option<&Property> {
        self.properties.iter().find(|it| it.verdict == verdict)
    }

    pub fn missed_goals(&self) -> impl Iterator<Item = &Coverage> {
        self.coverage.iter().filter(|goal| !goal.met)
    }

    /// True if the run is only unknown because a fault did not strike.
    pub fn lacks_only_faults(&self) -> bool {
        self.verdict == Verdict::Unknown
            && self.harness.ok
            && self.interrupted.is_none()
            && self.decisive_gap().is_none()
            && self.figures.ok > 0
            && self
                .properties
                .iter()
                .all(|it| it.verdict == Verdict::Valid)
            && self.missed_goals().all(Coverage::is_about_a_fault)
    }

    /// The main reason why the run is not valid.
    pub fn reason(&self) -> Option<String> {
        let property = self.first(Verdict::Invalid);
        let property = property.or_else(|| self.first(Verdict::Unknown));
        let goal = self.missed_goals().next();
        property
            .map(|it| format!("{}: {}", it.name, it.reason))
            .or_else(|| self.harness.errors.first().cloned())
            .or_else(|| self.interrupted.clone())
            .or_else(|| self.decisive_gap().map(Gap::to_string))
            .or_else(|| goal.map(|it| format!("goal not met: {}", it.name)))
    }

    /// The same run with a new check of its history.
    #[must_use]
    pub fn with_properties(mut self, properties: Vec<Property>) -> Results {
        self.properties.retain(Property::is_observed);
        self.properties.splice(..0, properties);
        self.decided()
    }
}

/// `is_complete` is true if the run had its full time, met its coverage goals, and has no decisive gap.
fn decide(properties: &[Property], is_complete: bool, harness_ok: bool) -> (Verdict, u8) {
    let verdicts = properties.iter().map(|property| property.verdict);
    match verdicts.reduce(Verdict::and).unwrap_or(Verdict::Unknown) {
        Verdict::Invalid => (Verdict::Invalid, 1),
        _ if !harness_ok => (Verdict::Unknown, 3),
        Verdict::Valid if is_complete => (Verdict::Valid, 0),
        _ => (Verdict::Unknown, 2),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn property(verdict: Verdict) -> Property {
        Property::new("register", verdict, None)
    }

    #[test]
    fn a_violation_comes_before_an_undecided_property() {
        let properties = [Verdict::Unknown, Verdict::Invalid]
            .map(|verdict| Property::new("set", verdict, Some(verdict.name().into())));
        let results = Results::unfinished(false).with_properties(properties.into());
        assert_eq!(results.reason().unwrap(), "set: invalid");
    }

    #[test]
    fn notes_and_unchecked_properties_are_views_of_the_gaps() {
        let mut partial = property(Verdict::Valid);
        partial.add_gap("n2 was never read".into(), "");
        let results = Results::new(
            vec![partial],
            vec![],
            vec![],
            Figures::default(),
            vec![],
            None,
        )
        .with_gaps(vec![Gap::of_check(REPLICAS, "n2 lags".into(), "")]);
        assert_eq!(results.gaps.len(), 2);
        assert_eq!(results.properties[0].report.notes, ["n2 was never read"]);
        assert_eq!(
            results.not_checked,
            [(REPLICAS.into(), "n2 lags".into())].into()
        );
        assert_eq!(results.exit_code, 0);
    }

    #[test]
    fn a_run_passes_only_if_properties_coverage_and_harness_do() {
        use Verdict::{Invalid, Unknown, Valid};
        let table = [
            (Valid, true, true, (Valid, 0)),
            (Valid, false, true, (Unknown, 2)),
            (Valid, true, false, (Unknown, 3)),
            (Unknown, true, true, (Unknown, 2)),
            (Unknown, true, false, (Unknown, 3)),
            (Invalid, true, true, (Invalid, 1)),
            (Invalid, false, false, (Invalid, 1)),
        ];
        for (verdict, is_complete, ok, expected) in table {
            let decided = decide(&[property(Valid), property(verdict)], is_complete, ok);
            assert_eq!(decided, expected, "{verdict:?} {is_complete} {ok}");
        }
        assert_eq!(
            decide(&[], true, true),
            (Unknown, 2),
            "a run that checked nothing"
        );
        let interrupted = Results::unfinished(false).with_properties(vec![property(Valid)]);
        assert_eq!((interrupted.verdict, interrupted.exit_code), (Unknown, 2));
    }
}
