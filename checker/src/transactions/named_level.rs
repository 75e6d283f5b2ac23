//! Elle's levels that have no check of their own. Each lies between two levels that have one.

use std::str::FromStr;

use super::report::violates;
use crate::model::options::Level::{
    self, Causal, ConsistentView, ReadAtomic, ReadCommitted, ReadUncommitted, Serializable,
    SnapshotIsolation, StrictSerializable, StrongSessionSerializable, StrongSnapshotIsolation,
};
use crate::report::{Anomaly, Report, Verdict};

/// An isolation level by any of the names that Elle knows.
///
/// # Examples
/// ```
/// use ordeal_checker::transactions::{Level, NamedLevel};
///
/// let prefix: NamedLevel = "prefix".parse()?;
/// assert_eq!(prefix.to_check(), Level::SnapshotIsolation);
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Copy, Debug)]
pub struct NamedLevel {
    /// Empty if it is the same as `stronger`.
    names: &'static [&'static str],
    stronger: Level,
    weaker: Option<Level>,
    /// The anomalies that it forbids besides those of `weaker`.
    forbidden: &'static [&'static str],
}

const fn between(names: &'static [&'static str], weaker: Level, stronger: Level) -> NamedLevel {
    NamedLevel {
        weaker: Some(weaker),
        ..below(names, stronger)
    }
}

const fn below(names: &'static [&'static str], stronger: Level) -> NamedLevel {
    NamedLevel {
        names,
        stronger,
        weaker: None,
        forbidden: &[],
    }
}

#[rustfmt::skip]
const LEVELS: [NamedLevel; 19] = [
    between(&["monotonic-view", "PL-2L"], ReadCommitted, ConsistentView),
    between(&["monotonic-snapshot-read", "PL-MSR"], ReadCommitted, SnapshotIsolation),
    between(&["forward-consistent-view", "PL-FCV"], ConsistentView, SnapshotIsolation),
    between(&["update-serializable", "PL-3U"], ConsistentView, Serializable),
    between(&["causal-cerone"], ReadAtomic, Causal),
    between(&["prefix"], ReadAtomic, SnapshotIsolation),
    between(&["parallel-snapshot-isolation"], ReadAtomic, SnapshotIsolation)
        .forbidding(&["lost-update"]),
    between(&["ROLA"], ReadAtomic, ConsistentView).forbidding(&["lost-update"]),
    between(&["strong-session-read-uncommitted", "strong-session-PL-1"], ReadUncommitted, Causal)
        .forbidding(&["G0-process"]),
    between(&["strong-session-read-committed", "strong-session-PL-2"], ReadCommitted, Causal)
        .forbidding(&["G0-process", "G1c-process"]),
    between(&["strong-read-uncommitted", "strong-PL-1"], ReadUncommitted, StrongSnapshotIsolation)
        .forbidding(&["G0-process", "G0-realtime"]),
    between(&["strong-read-committed", "strong-PL-2"], ReadCommitted, StrongSnapshotIsolation)
        .forbidding(&["G0-process", "G0-realtime", "G1c-process", "G1c-realtime"]),
    // These are defined for single objects, so no anomaly of transactions refutes them.
    below(&["linearizable"], StrictSerializable),
    below(&["sequential"], StrongSessionSerializable),
    below(&["PRAM"], Causal),
    below(&["writes-follow-reads"], Causal),
    below(&["monotonic-reads"], Causal),
    below(&["monotonic-writes"], Causal),
    below(&["read-your-writes"], Causal),
];

impl NamedLevel {
    const fn forbidding(self, forbidden: &'static [&'static str]) -> Self {
        Self { forbidden, ..self }
    }

    /// The level to check the history at, before the report is passed to [`NamedLevel::judge`].
    pub fn to_check(self) -> Level {
        self.stronger
    }

    /// Turns a report for the level [`NamedLevel::to_check`] into one for this level. If only the
    /// stronger level is known to be violated, the verdict is unknown.
    #[must_use]
    pub fn judge(self, mut report: Report) -> Report {
        let stronger = self.stronger;
        let is_checked = report.expected_level() == Some(stronger);
        let Some(name) = self.names.first().filter(|_| is_checked) else {
            return report;
        };
        report.details["expected"] = (*name).into();
        if report.verdict != Verdict::Invalid {
            let note = format!("{name} was checked as {stronger}, which implies it");
            report.notes.push(note);
            return report;
        }
        if let Some(details) = report.details.as_object_mut() {
            details.retain(|field, _| !["findings", "refused"].contains(&field.as_str()));
        }
        report.anomalies.retain(|anomaly| self.forbids(anomaly));
        let Some(worst) = report.anomalies.first() else {
            return report.without_verdict(format!(
                "no violation of {name} was found, but it is only proven through {stronger}, \
                 which is violated"
            ));
        };
        report.counterexample.clone_from(&worst.ops);
        report.explanation.clone_from(&worst.explanation);
        report.reason = Some(format!("not {name}, which forbids {}", worst.name));
        report
    }

    fn forbids(self, anomaly: &Anomaly) -> bool {
        self.forbidden.contains(&anomaly.name.as_str())
            || self.weaker.is_some_and(|level| violates(anomaly, level))
    }
}

impl FromStr for NamedLevel {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        if let Some(level) = LEVELS.iter().find(|level| level.names.contains(&name)) {
            return Ok(*level);
        }
        let own = name.parse().map(|level| below(&[], level));
        own.map_err(|error| {
            let others = LEVELS.map(|level| level.names[0]).join(", ");
            format!("{error}; or of Elle's {others}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::generate::{Anomaly, Isolation, Object, Recipe, generate};
    use crate::{Options, check, models};

    fn verdict(name: &str, anomaly: Option<&'static str>) -> Verdict {
        let level: NamedLevel = name.parse().unwrap();
        let history = generate(&Recipe {
            object: Object::ListAppend(Isolation::StrictSerializable),
            operations: 200,
            clients: 5,
            keys: 5,
            unknown: 0.0,
            values: None,
            cas: 0.0,
            anomaly: anomaly.map(Anomaly::Planted),
            contention: 1.0,
            seed: 1,
        });
        let mut options = Options::new(models::list_append::MODEL);
        options.transactions.level = level.to_check();
        level.judge(check(&history, &options)).verdict
    }

    #[test]
    fn a_stronger_level_proves_each_and_a_weaker_one_refutes_it() {
        for level in LEVELS {
            let name = level.names[level.names.len() - 1];
            assert!(level.weaker.is_none_or(|it| level.stronger.implies(it)));
            assert_eq!(verdict(name, None), Verdict::Valid, "{name}");
            let refuted = level.weaker.map_or(Verdict::Unknown, |_| Verdict::Invalid);
            assert_eq!(verdict(name, Some("G0")), refuted, "{name}");
        }
    }

    #[test]
    fn an_anomaly_between_the_two_levels_decides_only_if_the_level_forbids_it() {
        assert_eq!(verdict("PL-3U", Some("G2-item")), Verdict::Unknown);
        assert_eq!(verdict("PL-3", Some("G2-item")), Verdict::Invalid);
        assert_eq!(verdict("prefix", Some("lost-update")), Verdict::Unknown);
        assert_eq!(verdict("ROLA", Some("lost-update")), Verdict::Invalid);
    }
}
