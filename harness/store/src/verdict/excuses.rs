//! What each turn of a fault excuses. Nothing is excused unless [`settle`] states it here.
//!
//! `docs/verdicts.md` has the resulting table, which a test holds against the checks.
//!
//! A fault that leaves the data intact only excuses the processes that met it, and never a later start.
//! A removed node is excused until the next attempt to add it begins. A lying disk counts as damage from the next power cut
//! of its node. A slow disk or a wrong clock casts no doubt on a panic within 5 s of a restart. While a
//! damaged member is down, other members that do not recover leave the verdict unknown.

use ordeal_checker::Verdict;
use ordeal_nemesis::{Fault, Strain};
use ordeal_system::Change;

use super::faults::Behaviour::{self, Exit, Outage, Panic, Segfault, StayDown};
use super::faults::{Excuse, FaultRecord, TurnOutcome};

/// How long a fault explains an exit after its effect is gone, and how long a daemon counts as
/// recovering after its start. Both the daemon and the harness need time to notice.
const GRACE_NS: u64 = 5_000_000_000;

/// How long the harness may need to notice an exit.
const NOTICE_NS: u64 = 1_000_000_000;

/// All that a node can do once it has no data, or is no member.
const ANY_END: &[Behaviour] = &[Exit, Panic, Segfault, StayDown];

/// States the excuses of all turns. `departed` has the nodes that are no members at the end.
pub fn settle(turns: &mut [FaultRecord], departed: &[String]) {
    for at in 0..turns.len() {
        turns[at].excuses = excuses(&turns[at], turns, departed);
    }
}

/// The turn that best explains a behaviour of a node at some moment between two times, and the verdict
/// that follows: valid if the excuse is certain, and otherwise unknown.
pub fn find<'a>(
    turns: &'a [FaultRecord],
    behaviour: Behaviour,
    node: &str,
    between_ns: (u64, u64),
) -> Option<(&'a FaultRecord, Verdict)> {
    find_for_process(turns, behaviour, (node, None), between_ns)
}

/// The same for one process of a node, if the number of its start is known.
pub fn find_for_process<'a>(
    turns: &'a [FaultRecord],
    behaviour: Behaviour,
    (node, start): (&str, Option<u64>),
    (from_ns, until_ns): (u64, u64),
) -> Option<(&'a FaultRecord, Verdict)> {
    let applies = |excuse: &Excuse| {
        let mut nodes = excuse.nodes.iter();
        excuse.behaviours.contains(&behaviour)
            && nodes.all(|nodes| nodes.iter().any(|it| it == node))
            && start
                .zip(excuse.last_start)
                .is_none_or(|(own, last)| own <= last)
            && excuse.overlaps(from_ns, until_ns)
    };
    let all = turns
        .iter()
        .flat_map(|turn| turn.excuses.iter().map(move |it| (turn, it)));
    let fitting = all.filter(|(_, excuse)| applies(excuse));
    let (turn, excuse) = fitting.max_by_key(|(turn, excuse)| (excuse.is_certain, turn.start_ns))?;
    // The excuse of a removal has no grace period: what came just after it belongs to the join.
    let may_be_later = turn.strain() == Strain::Membership
        && behaviour != Outage
        && excuse.until_ns.is_some_and(|end_ns| end_ns < until_ns);
    let is_certain = excuse.is_certain && !may_be_later;
    Some((
        turn,
        if is_certain {
            Verdict::Valid
        } else {
            Verdict::Unknown
        },
    ))
}

impl Excuse {
    fn new(behaviours: &[Behaviour], nodes: Option<&[String]>, period: (u64, Option<u64>)) -> Self {
        Self {
            behaviours: behaviours.to_vec(),
            nodes: nodes.map(<[String]>::to_vec),
            from_ns: period.0,
            until_ns: period.1,
            last_start: None,
            is_certain: true,
        }
    }

    /// One excuse for each node, limited to the processes that have met a turn.
    fn for_processes_of(self, turn: &FaultRecord) -> Vec<Self> {
        let Some(nodes) = &self.nodes else {
            return vec![self];
        };
        let for_node = |node: &String| Self {
            nodes: Some(vec![node.clone()]),
            last_start: turn.last_starts.get(node).copied(),
            ..self.clone()
        };
        nodes.iter().map(for_node).collect()
    }

    fn in_doubt(mut self) -> Self {
        self.is_certain = false;
        self
    }

    pub fn overlaps(&self, from_ns: u64, until_ns: u64) -> bool {
        self.from_ns <= until_ns && self.until_ns.is_none_or(|end_ns| from_ns <= end_ns)
    }
}

fn excuses(turn: &FaultRecord, all: &[FaultRecord], departed: &[String]) -> Vec<Excuse> {
    let mut excuses = match turn.outcome() {
        TurnOutcome::Skipped | TurnOutcome::Idle => return Vec::new(),
        TurnOutcome::Effective => of_effect(turn, all),
        TurnOutcome::Uncertain | TurnOutcome::Missed => {
            let possible = of_effect(turn, all).into_iter();
            possible.map(Excuse::in_doubt).collect()
        }
    };
    excuses.extend(of_removal(turn, all, departed));
    if turn.strain() == Strain::Operator && !departed.is_empty() {
        excuses.push(Excuse::new(ANY_END, Some(departed), (turn.start_ns, None)));
    }
    let is_halfway = turn.outcome() == TurnOutcome::Uncertain && turn.restarts_daemon();
    if turn.end_ns.is_none() || is_halfway {
        // The fault may still be there. A daemon that was told to stop can do so long after the heal.
        excuses.push(Excuse::new(&[StayDown], None, (turn.start_ns, None)).in_doubt());
    }
    excuses
}

/// The excuses of a turn, given that it had its effect.
fn of_effect(turn: &FaultRecord, all: &[FaultRecord]) -> Vec<Excuse> {
    // A fault whose installation failed has not reported its targets.
    let targets = Some(&turn.targets[..]).filter(|it| !it.is_empty());
    let during = (turn.start_ns, turn.end_ns.map(|end_ns| end_ns + GRACE_NS));
    let for_good = (turn.start_ns, None);
    let mut excuses = vec![Excuse::new(&[Outage], None, (turn.start_ns, turn.end_ns))];
    let exposed = |behaviours: &[Behaviour], period| {
        Excuse::new(behaviours, targets, period).for_processes_of(turn)
    };
    match turn.strain() {
        Strain::Ordinary => {}
        Strain::Timing => {
            excuses.extend(exposed(&[Exit], during));
            // A watchdog may abort the daemon, but hardly while it is starting.
            for node in &turn.targets {
                let periods = outside_recovery(during, node, all).into_iter();
                let node = Some(std::slice::from_ref(node));
                let doubts = periods.map(|it| Excuse::new(&[Panic], node, it).in_doubt());
                excuses.extend(doubts.flat_map(|it| it.for_processes_of(turn)));
            }
        }
        Strain::Shortage => {
            excuses.extend(exposed(&[Exit, Panic], during));
            // A process can keep an error for any time, such as until its next checkpoint.
            let later = exposed(&[Exit, Panic], for_good).into_iter();
            excuses.extend(
                later
                    .filter(|it| it.last_start.is_some())
                    .map(Excuse::in_doubt),
            );
        }
        Strain::FalseSync => {
            excuses.extend(exposed(&[Exit, Panic], during));
            for node in &turn.targets {
                let mut later = acting_on(node, all).filter(|it| it.start_ns >= turn.start_ns);
                let cut = later.find(|it| Fault::properties_of(&it.kind).discards_unsynced_writes);
                let node = Some(std::slice::from_ref(node));
                excuses.extend(cut.map(|cut| Excuse::new(ANY_END, node, (cut.start_ns, None))));
            }
        }
        Strain::Damage => excuses.push(Excuse::new(ANY_END, targets, for_good)),
        Strain::Undeclared => {
            excuses.extend(exposed(&[Exit, Panic, Segfault], during));
            excuses.push(Excuse::new(&[Segfault], targets, during).in_doubt());
            excuses.push(Excuse::new(&[Panic, StayDown], targets, for_good).in_doubt());
        }
        Strain::Membership => excuses.extend(of_failed_addition(turn, all)),
        Strain::Operator => excuses.extend([
            Excuse::new(&[Exit], None, during),
            Excuse::new(&[Outage, Panic, Segfault, StayDown], None, for_good).in_doubt(),
        ]),
    }
    excuses
}

/// The attempts to add a node after a turn.
fn additions<'a>(
    node: &'a String,
    turn: &'a FaultRecord,
    all: &'a [FaultRecord],
) -> impl Iterator<Item = &'a FaultRecord> {
    let later = all.iter().filter(|it| it.start_ns > turn.start_ns);
    later.filter(move |it| it.has_struck() && added_by(it) == Some(node))
}

fn of_removal(turn: &FaultRecord, all: &[FaultRecord], departed: &[String]) -> Vec<Excuse> {
    let Some(node) = removed_by(turn) else {
        return Vec::new();
    };
    let joins_ns = additions(node, turn, all).map(|it| it.start_ns).min();
    // Only a node that has left can be added. So both show that a removal took effect, even if it seemed to fail.
    if !turn.is_effective() && joins_ns.is_none() && !departed.contains(node) {
        return Vec::new();
    }
    let node = Some(std::slice::from_ref(node));
    let mut excuses = vec![Excuse::new(ANY_END, node, (turn.start_ns, joins_ns))];
    let noticed_ns = turn.end_ns.map(|it| it + NOTICE_NS);
    if let Some(joins_ns) = joins_ns.filter(|it| Some(*it) < noticed_ns) {
        excuses.push(Excuse::new(&[Exit, Panic], node, (joins_ns, noticed_ns)).in_doubt());
    }
    excuses
}

/// A node whose addition failed halfway can be a member that was never started.
fn of_failed_addition(turn: &FaultRecord, all: &[FaultRecord]) -> Option<Excuse> {
    let node = added_by(turn).filter(|_| !turn.is_effective())?;
    let has_joined = additions(node, turn, all).any(FaultRecord::is_effective);
    let node = Some(std::slice::from_ref(node));
    (!has_joined).then(|| Excuse::new(&[StayDown], node, (turn.start_ns, None)))
}

/// The effective turns on a node, in order.
fn acting_on<'a>(node: &String, all: &'a [FaultRecord]) -> impl Iterator<Item = &'a FaultRecord> {
    all.iter()
        .filter(move |it| it.is_effective() && it.targets.contains(node))
}

/// The parts of a period in which a node is neither down nor recovering.
fn outside_recovery(
    (mut from_ns, until_ns): (u64, Option<u64>),
    node: &String,
    all: &[FaultRecord],
) -> Vec<(u64, Option<u64>)> {
    let mut restarts: Vec<_> = acting_on(node, all)
        .filter(|it| it.restarts_daemon())
        .collect();
    restarts.sort_by_key(|it| it.start_ns);
    let (mut parts, last_ns) = (Vec::new(), until_ns.unwrap_or(u64::MAX));
    for restart in restarts {
        parts.push((from_ns, Some(restart.start_ns.min(last_ns))));
        from_ns = from_ns.max(restart.end_ns.map_or(u64::MAX, |end_ns| end_ns + GRACE_NS));
    }
    parts.push((from_ns, until_ns));
    parts.retain(|(from_ns, until_ns)| *from_ns < until_ns.unwrap_or(u64::MAX));
    parts
}

fn change_of(turn: &FaultRecord) -> Option<Change> {
    match turn.fault()? {
        Fault::Membership(membership) => Some(membership.change),
        _ => None,
    }
}

fn removed_by(turn: &FaultRecord) -> Option<&String> {
    match change_of(turn)? {
        Change::Remove | Change::Replace => turn.targets.first(),
        _ => None,
    }
}

/// The node that a turn was to add to the cluster.
pub fn added_by(turn: &FaultRecord) -> Option<&String> {
    match change_of(turn)? {
        Change::Add | Change::AddLearner | Change::Replace => turn.targets.last(),
        _ => None,
    }
}
