//! Elle's other levels. Each lies between two [`Level`]s. Only the session guarantees have a check of
//! their own.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::anomaly::Guarantee;
use crate::blame;
use crate::history::Op;
use crate::level::is_same_name;
use crate::model::options::Level::{
    self, Causal, ConsistentView, ReadAtomic, ReadCommitted, ReadUncommitted, Serializable,
    SnapshotIsolation, StrictSerializable, StrongSessionSerializable, StrongSnapshotIsolation,
};
use crate::report::proof::Dependency;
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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NamedLevel {
    /// Empty if it is the same as `stronger`.
    names: &'static [&'static str],
    stronger: Level,
    weaker: Option<Level>,
    /// The anomalies that it forbids besides those of `weaker`.
    forbidden: &'static [&'static str],
    /// The ways in which a write must not reach a transaction that then misses it.
    paths: &'static [Path],
    /// True if it is the same as `stronger` for transactions of one step.
    is_of_objects: bool,
    pub(super) guarantee: Option<Guarantee>,
}

/// The kinds of the dependencies that lead from a write to a later transaction.
type Path = &'static [&'static str];

const OWN_WRITE: Path = &["process"];
const EARLIER_READ: Path = &["wr", "process"];
const LATER_WRITE: Path = &["process", "wr"];
const EFFECT: Path = &["wr", "wr"];
const EFFECT_IN_SESSION: Path = &["wr", "process", "wr"];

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
        paths: &[],
        is_of_objects: false,
        guarantee: None,
    }
}

const fn of_sessions(
    names: &'static [&'static str],
    guarantee: Guarantee,
    paths: &'static [Path],
) -> NamedLevel {
    NamedLevel {
        guarantee: Some(guarantee),
        ..below(names, Causal).seeing(paths)
    }
}

const fn of_objects(names: &'static [&'static str], stronger: Level) -> NamedLevel {
    NamedLevel {
        is_of_objects: true,
        ..below(names, stronger)
    }
}

#[rustfmt::skip]
const LEVELS: [NamedLevel; 21] = [
    between(&["monotonic-view", "PL-2L"], ReadCommitted, ConsistentView),
    between(&["monotonic-snapshot-read", "PL-MSR"], ReadCommitted, SnapshotIsolation),
    between(&["forward-consistent-view", "PL-FCV"], ConsistentView, SnapshotIsolation),
    between(&["update-serializable", "PL-3U"], ConsistentView, Serializable),
    between(&["causal-cerone"], ReadAtomic, Causal).seeing(&[EFFECT]),
    between(&["prefix", "prefix-consistency", "PC"], ReadAtomic, SnapshotIsolation).seeing(&[EFFECT]),
    // Both forbid exactly the cycles with fewer than two anti-dependencies.
    between(&["parallel-snapshot-isolation", "PSI"], ConsistentView, ConsistentView),
    between(&["update-atomic"], ReadAtomic, ConsistentView).forbidding(&["lost-update"]),
    between(&["ROLA"], ReadAtomic, ConsistentView).forbidding(&["lost-update"]),
    between(&["strong-session-read-uncommitted", "strong-session-PL-1"], ReadUncommitted, Causal)
        .forbidding(&["G0-process"]),
    between(&["strong-session-read-committed", "strong-session-PL-2"], ReadCommitted, Causal)
        .forbidding(&["G0-process", "G1c-process"]),
    between(&["strong-read-uncommitted", "strong-PL-1"], ReadUncommitted, StrongSnapshotIsolation)
        .forbidding(&["G0-process", "G0-realtime"]),
    between(&["strong-read-committed", "strong-PL-2"], ReadCommitted, StrongSnapshotIsolation)
        .forbidding(&["G0-process", "G0-realtime", "G1c-process", "G1c-realtime"]),
    // These are defined for single objects, so most anomalies of transactions do not refute them.
    of_objects(&["linearizable", "linearizability"], StrictSerializable),
    of_objects(&["sequential", "sequential-consistency", "SC"], StrongSessionSerializable),
    NamedLevel::REGULAR,
    of_sessions(&["PRAM"], Guarantee::Pram, &[OWN_WRITE, EARLIER_READ, LATER_WRITE]),
    of_sessions(&["writes-follow-reads", "WFR"], Guarantee::WritesFollowReads, &[EFFECT, EFFECT_IN_SESSION]),
    of_sessions(&["monotonic-reads", "MR"], Guarantee::MonotonicReads, &[EARLIER_READ]),
    of_sessions(&["monotonic-writes", "MW"], Guarantee::MonotonicWrites, &[LATER_WRITE]),
    of_sessions(&["read-your-writes", "RYW"], Guarantee::ReadYourWrites, &[OWN_WRITE]),
];

impl NamedLevel {
    /// Only registers have this level, with a check of their own.
    pub(crate) const REGULAR: Self = below(&["regular"], StrictSerializable);

    const fn forbidding(self, forbidden: &'static [&'static str]) -> Self {
        Self { forbidden, ..self }
    }

    const fn seeing(self, paths: &'static [Path]) -> Self {
        Self { paths, ..self }
    }

    /// Every level, by its usual name.
    pub fn all() -> impl Iterator<Item = Self> {
        Level::ALL.into_iter().map(Self::from).chain(LEVELS)
    }

    /// Its usual name.
    pub fn name(self) -> &'static str {
        self.names.first().copied().unwrap_or(self.stronger.name())
    }

    /// True if it is defined for the operations of single registers.
    pub(crate) fn suits_registers(self) -> bool {
        self.is_of_objects
            || self == Self::REGULAR
            || self.guarantee.is_some()
            || [Causal, StrictSerializable].map(Self::from).contains(&self)
    }

    /// The level to check the history at, before the report is passed to [`NamedLevel::judge`].
    pub fn to_check(self) -> Level {
        self.stronger
    }

    /// Turns a report for the level [`NamedLevel::to_check`] into one for this level. If only the
    /// stronger level is known to be violated, the verdict is unknown. A check does this itself after
    /// [`Options::set_level`](crate::Options::set_level), and then also decides session guarantees.
    #[must_use]
    pub fn judge(self, mut report: Report) -> Report {
        let stronger = self.stronger;
        let is_checked = report.expected_level() == Some(stronger);
        let Some(name) = self.names.first().filter(|_| is_checked) else {
            return report;
        };
        report.details.expected = Some((*name).to_owned());
        if std::mem::take(&mut report.details.is_of_guarantee) {
            return report;
        }
        if self.is_of_objects && matches!(&*report.model, "register" | "kv") {
            report.reason = report
                .reason
                .map(|it| it.replacen(stronger.name(), name, 1));
            return report;
        }
        if report.verdict != Verdict::Invalid {
            let note = format!("{name} was checked as {stronger}, which implies it");
            report.notes.push(note);
            return report;
        }
        report.details.findings.clear();
        report.details.refutation = None;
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
        blame::add(&mut report);
        report
    }

    fn forbids(self, anomaly: &Anomaly) -> bool {
        let has_one_step = |op: &Op| op.value.as_array().is_some_and(|steps| steps.len() == 1);
        let is_of_objects = !anomaly.ops.is_empty() && anomaly.ops.iter().all(has_one_step);
        self.forbidden.contains(&anomaly.name.as_str())
            || self
                .weaker
                .is_some_and(|level| anomaly.details.violates(level))
            || (self.is_of_objects && is_of_objects && anomaly.details.violates(self.stronger))
            || path_to_miss(anomaly).is_some_and(|path| self.paths.contains(&&path[..]))
            || (self.name() == "prefix" && is_fork(anomaly))
            || anomaly.name == "garbage-read"
    }
}

/// True for a cycle in which each transaction that missed a write had read from the one before it, as
/// in a long fork. No order of commits then has all snapshots as prefixes (Cerone et al., *Algebraic Laws
/// for Weak Consistency*, 2017).
fn is_fork(anomaly: &Anomaly) -> bool {
    let steps = anomaly.details.steps.as_deref().unwrap_or_default();
    let mut pairs = steps.iter().zip(steps.iter().cycle().skip(1));
    matches!(&*anomaly.name, "G-single" | "G-nonadjacent")
        && pairs.all(|(step, next)| next.kind != "rw" || step.kind == "wr")
}

/// If an anomaly is one transaction that missed a write: how that write had reached it.
fn path_to_miss(anomaly: &Anomaly) -> Option<Vec<&str>> {
    let mut steps: Vec<&Dependency> = anomaly.details.steps.as_ref()?.iter().collect();
    if anomaly.name.starts_with("G-single") {
        let miss = steps.iter().position(|step| step.kind == "rw")?;
        steps.rotate_left(miss);
        // It missed the later versions of that key too.
        let key = &steps.remove(0).key;
        let is_later = |step: &&&Dependency| step.kind == "ww" && step.key == *key;
        let later = steps.iter().take_while(is_later).count();
        steps.drain(..later);
    } else if anomaly.name != "causality-violation" {
        return None;
    }
    let mut path: Vec<&str> = steps.iter().map(|step| step.kind.as_str()).collect();
    path.dedup_by(|one, other| one == other && *one == "process");
    // A chain of reads of any length is one of causes and effects.
    if path.iter().all(|kind| *kind == "wr") {
        path.truncate(EFFECT.len());
    }
    Some(path)
}

impl FromStr for NamedLevel {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        if let Some(level) = LEVELS
            .iter()
            .find(|level| level.names.iter().any(|it| is_same_name(it, name)))
        {
            return Ok(*level);
        }
        let own = name.parse::<Level>().map(Self::from);
        own.map_err(|error| {
            let others = LEVELS.map(|level| level.names[0]).join(", ");
            format!("{error}; or of Elle's {others}")
        })
    }
}

impl From<Level> for NamedLevel {
    fn from(level: Level) -> Self {
        below(&[], level)
    }
}

impl fmt::Display for NamedLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Serialize for NamedLevel {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for NamedLevel {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(de::Error::custom)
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
