//! The account of a run's faults: one record for each turn, with one outcome and explicit excuses.
//!
//! Coverage, the checks of crashes, recovery and availability, and the hunt read nothing else about
//! what a fault did.

use std::collections::BTreeMap;

use ordeal_nemesis::{Fault, Grudge, Installed, Loss, Matched, Outage, Strain};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// One turn of a fault. Times are nanoseconds since the start of the run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Self")]
#[schemars(rename = "FaultRecord")]
pub struct FaultRecord {
    pub id: u64,
    /// Index of the playbook's fault entry. None for an operator's command.
    #[serde(default)]
    pub entry: Option<usize>,
    pub kind: String,
    pub targets: Vec<String>,
    pub start_ns: u64,
    /// None if the fault was not healed. Equal to the start if it was skipped or refused.
    pub end_ns: Option<u64>,
    /// All facts of the turn in a sentence. In memory, only a stored turn has it.
    #[serde(rename = "description")]
    pub(super) stored_description: String,
    /// What was done, such as `n1 killed`, or why nothing was.
    #[serde(default)]
    pub action: String,
    /// What the hosts reported about it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
    /// The event at which it struck.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger: Option<Trigger>,
    /// The nodes whose server went on, although the fault stopped their daemon.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub survivors: Vec<String>,
    /// For a partition: which nodes drop whose packets.
    #[serde(default, skip_serializing_if = "Grudge::is_empty")]
    pub grudge: Grudge,
    /// What became of the turn. None if the run did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    outcome: Option<TurnOutcome>,
    /// True if the outcome is `effective`.
    installed: bool,
    /// True if it was skipped because a search had no time left.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_left_out: bool,
    /// True if the fault was healed and verified.
    pub healed: bool,
    /// What is not held against the system because of this turn.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excuses: Vec<Excuse>,
    /// The fault as it was injected, for `ordeal replay`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settled: Option<Settled>,
    /// The fault of the playbook's entry. Only a run in progress has it.
    #[serde(skip)]
    pub planned: Option<Fault>,
    /// For each host, the last start whose process can have met the fault. Only a run in progress has it.
    #[serde(skip)]
    pub last_starts: BTreeMap<String, u64>,
    /// The number of the system's packets, messages or calls that the fault touched, if they are counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub affected: Option<u64>,
    /// The packets of other programs that it touched, if it touched none of the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unrelated_packets: Option<u64>,
    /// For a power cut: the files that lost most, as far as the hosts can tell.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<Loss>,
    /// How long the clients had to wait. None if the run did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resumed: Option<Resumed>,
    /// For a fault that was aimed at the leader, or that has deposed one: whether another node took over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leadership: Option<Leadership>,
    /// The group within which its targets were chosen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// For an entry with `recast`: the nodes of each part.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parts: BTreeMap<String, Vec<String>>,
}

/// The event on a node for which a fault has waited.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Trigger {
    pub node: String,
    /// The log line, the call or the message, or a log line and then a call. Empty for a status or an operation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub matched: Vec<Matched>,
    /// The playbook's condition, if `matched` does not show it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
}

impl Trigger {
    /// The call that was held while the fault struck.
    pub fn held_call(&self) -> Option<ordeal_nemesis::Call> {
        match self.matched.last()?.source {
            ordeal_nemesis::Source::Call(call) => Some(call),
            _ => None,
        }
    }
}

/// The time from the start of a fault until the end of the longest outage that it may have caused. Zero without one,
/// and None if it never ended.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Resumed {
    pub writes_ms: Option<f64>,
    pub reads_ms: Option<f64>,
}

impl Resumed {
    /// The longest times of some faults. None if none of them has any.
    pub fn longest<'a>(faults: impl IntoIterator<Item = &'a FaultRecord>) -> Option<Resumed> {
        let longer = |one: Option<f64>, other: Option<f64>| Some(one?.max(other?));
        let all = faults.into_iter().filter_map(|it| it.resumed);
        all.reduce(|one, other| Resumed {
            writes_ms: longer(one.writes_ms, other.writes_ms),
            reads_ms: longer(one.reads_ms, other.reads_ms),
        })
    }
}

/// What became of a turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum TurnOutcome {
    /// It was installed and verified, and touched the system.
    Effective,
    /// It was not attempted, or was refused before anything changed.
    Skipped,
    /// It was installed, but touched none of the system's packets, messages or calls.
    Idle,
    /// It may have had an effect, or a part of one.
    Uncertain,
    /// It stopped the daemon, but the server went on: the daemon is only its launcher.
    Missed,
}

/// Something that a node can do, and that a fault can excuse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Behaviour {
    /// Its writes fail.
    Outage,
    /// Its daemon exits without a sign of an error in the program.
    Exit,
    /// Its daemon ends itself with a panic, a failed assertion or an abort.
    Panic,
    /// Its daemon does what no program intends, such as an invalid access to memory.
    Segfault,
    /// It does not serve again after the faults.
    StayDown,
}

/// Behaviours of some nodes that a turn explains for some time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Excuse {
    pub behaviours: Vec<Behaviour>,
    /// None for all nodes.
    pub nodes: Option<Vec<String>>,
    pub from_ns: u64,
    /// None for the rest of the run.
    pub until_ns: Option<u64>,
    /// Processes with a later `start` on the node have not met the fault, and are not excused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_start: Option<u64>,
    /// False if the turn only may be the cause. The verdict is then unknown.
    pub is_certain: bool,
}

/// The leader at the start and at the end of a fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Leadership {
    pub before: String,
    /// One for each group of the system. Empty if no node reported a leader.
    pub after: Vec<String>,
    /// True if another node has taken its place.
    pub moved: bool,
    /// For how long both it and that node claimed to lead, if that is known and not brief.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contested_ns: Option<u64>,
}

/// An injected fault with all random choices resolved.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Settled {
    /// As in a playbook.
    #[schemars(with = "Value")]
    pub fault: Fault,
    /// Nanoseconds since the start of the fault phase.
    pub at_ns: u64,
    pub lasts_ns: u64,
    /// When a turn of the timetable began to wait for its event, like `at_ns`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_ns: Option<u64>,
    /// The nodes that were watched for its event, if they were chosen at random.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watched: Option<Vec<String>>,
}

impl FaultRecord {
    /// Its effect on the leadership, if two nodes claimed to lead for a while.
    pub fn contest(&self) -> Option<&Leadership> {
        let leadership = self.leadership.as_ref();
        leadership.filter(|it| it.moved && it.contested_ns.is_some())
    }

    /// The faults in the order in which reports number them: by time, and then those that never began.
    pub fn as_numbered(records: &[FaultRecord]) -> Vec<&FaultRecord> {
        let mut records = Vec::from_iter(records);
        // An operator's command that was refused is no fault, not even a missed one.
        records.retain(|it| it.is_effective() || it.kind != super::BY_HAND);
        records.sort_by_key(|it| {
            let never_began = it.start_ns == 0 && !it.has_struck();
            (never_began, it.start_ns)
        });
        records
    }

    /// A turn that has begun. Its outcome is uncertain until it is set.
    pub fn new(id: u64, kind: &str, start_ns: u64) -> FaultRecord {
        FaultRecord {
            id,
            entry: None,
            kind: kind.to_owned(),
            targets: Vec::new(),
            start_ns,
            end_ns: None,
            stored_description: String::new(),
            action: String::new(),
            remarks: Vec::new(),
            trigger: None,
            survivors: Vec::new(),
            grudge: Grudge::default(),
            outcome: Some(TurnOutcome::Uncertain),
            installed: false,
            is_left_out: false,
            healed: false,
            excuses: Vec::new(),
            settled: None,
            planned: None,
            last_starts: BTreeMap::new(),
            affected: None,
            unrelated_packets: None,
            losses: Vec::new(),
            resumed: None,
            leadership: None,
            group: None,
            parts: BTreeMap::new(),
        }
    }

    /// Notes that the fault was installed, and what it did.
    pub fn set_installed(&mut self, installed: &Installed) {
        self.set_outcome(TurnOutcome::Effective);
        self.action.clone_from(&installed.action);
        self.remarks.clone_from(&installed.remarks);
        self.losses.clone_from(&installed.losses);
        self.targets.clone_from(&installed.targets);
        self.grudge.clone_from(&installed.grudge);
    }

    pub fn outcome(&self) -> TurnOutcome {
        match self.outcome {
            Some(outcome) => outcome,
            None if self.installed => TurnOutcome::Effective,
            None if self.end_ns == Some(self.start_ns) => TurnOutcome::Skipped,
            None if self.affected == Some(0) => TurnOutcome::Idle,
            None => TurnOutcome::Uncertain,
        }
    }

    pub fn set_outcome(&mut self, outcome: TurnOutcome) {
        self.outcome = Some(outcome);
        self.installed = outcome == TurnOutcome::Effective;
        if outcome == TurnOutcome::Skipped {
            self.end_ns = Some(self.start_ns);
        }
    }

    pub fn is_effective(&self) -> bool {
        self.outcome() == TurnOutcome::Effective
    }

    /// True if the fault was installed, or may have been, even without an effect.
    pub fn has_struck(&self) -> bool {
        self.outcome() != TurnOutcome::Skipped
    }

    /// True if the fault had an effect, or may have had one.
    pub fn may_have_acted(&self) -> bool {
        !matches!(self.outcome(), TurnOutcome::Skipped | TurnOutcome::Idle)
    }

    /// The fault with its options. None for an operator's command.
    pub fn fault(&self) -> Option<&Fault> {
        let settled = self.settled.as_ref().map(|it| &it.fault);
        settled.or(self.planned.as_ref())
    }

    /// The name of its chore, if it is one.
    pub fn chore(&self) -> Option<&str> {
        self.fault()?.chore_name()
    }

    pub fn strain(&self) -> Strain {
        let of_kind = || Fault::properties_of(&self.kind).strain;
        self.fault().map_or_else(of_kind, Fault::strain)
    }

    /// True if a key of a playbook names a kind of fault.
    pub fn is_kind(key: &str) -> bool {
        Fault::KINDS.contains(&key)
    }

    /// The reason why a node does not answer during a recorded kind of fault, if there is one.
    pub fn outage_of(kind: &str) -> Option<Outage> {
        Fault::properties_of(kind).outage
    }

    /// True if it acts on a node's process, disk, clock or membership, and not only on its speed or its network.
    pub fn changes_state(&self) -> bool {
        self.restarts_daemon()
            || self.strain() != Strain::Ordinary
            || self.fault().is_some_and(Fault::is_instant)
    }

    /// True if the fault ends the daemon's process, which then has to recover.
    pub fn restarts_daemon(&self) -> bool {
        matches!(
            Self::outage_of(&self.kind),
            Some(Outage::Down | Outage::Restart)
        )
    }
}

/// For tests, also those of other crates.
#[doc(hidden)]
impl FaultRecord {
    /// A turn of a fault on some nodes. The fault is written as in a playbook: `kill: one`.
    pub fn example(
        fault: &str,
        targets: &[&str],
        seconds: std::ops::Range<u64>,
        outcome: TurnOutcome,
    ) -> FaultRecord {
        let keys: Value = ordeal_yaml::parse(fault).expect(fault);
        let planned = (fault != super::BY_HAND).then(|| serde_json::from_value(keys).expect(fault));
        let kind = planned.as_ref().map_or(fault, |it: &Fault| it.kind());
        let mut record = FaultRecord {
            targets: targets.iter().map(ToString::to_string).collect(),
            end_ns: Some(seconds.end * 1_000_000_000),
            planned,
            ..FaultRecord::new(0, kind, seconds.start * 1_000_000_000)
        };
        record.set_outcome(outcome);
        record
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_record_that_was_stored_without_an_outcome_has_one() {
        for (installed, end_ns, affected, outcome) in [
            (true, Some(9), None, TurnOutcome::Effective),
            (false, Some(5), None, TurnOutcome::Skipped),
            (false, Some(9), Some(0), TurnOutcome::Idle),
            (false, None, None, TurnOutcome::Uncertain),
        ] {
            let stored = json!({
                "id": 0, "kind": "disk", "targets": [], "description": "", "healed": true,
                "start_ns": 5, "end_ns": end_ns, "installed": installed, "affected": affected,
            });
            let record: FaultRecord = serde_json::from_value(stored).unwrap();
            assert_eq!(record.outcome(), outcome);
        }
    }
}
