//! The gaps of a run: what it could not read, know or undo, and what has depended on them.

use std::ops::Range;
use std::time::Duration;

use anyhow::Result;
use ordeal_agent::requests::logs::LogDefect;
use ordeal_playbook::{Availability, Cast, FaultEntry, Until};
use ordeal_store::verdict::{FaultRecord, Gap, GapKind};
use ordeal_system::{Deployment, GroupRef, ProbeError, ProbeFailure};

use super::plan::Plan;
use super::tally::{Counts, Period};

/// The file of a run with the whole outputs of failed chores and probes.
pub(crate) const OUTPUTS: &str = "failed-commands.txt";

pub(crate) fn of_probe(plan: &Plan, failure: &ProbeFailure) -> Gap {
    let ProbeFailure { path, node, error } = failure;
    let (kind, cause) = match error {
        ProbeError::Mistake(why) => (
            GapKind::WrongProbe,
            format!("it has not worked on any node; on {node}: {why}"),
        ),
        ProbeError::Unanswered(why) => (
            GapKind::UnansweredProbe,
            format!("no node has answered it; {node}: {why}"),
        ),
    };
    let subject = format!("the probe `{}`", path.join("."));
    let next_step = "correct it, and check it with `ordeal try`";
    Gap::new(kind, subject, cause, next_step)
        .at(&plan.system.error_at(path, String::new()))
        .needed_by(dependant(plan, path))
}

/// The part of a plan that needs a probe.
fn dependant(plan: &Plan, path: &[String]) -> Option<String> {
    let playbook = &plan.loaded.playbook;
    let waits_for = |entry: &FaultEntry, is_meant: &dyn Fn(&Until) -> bool| {
        entry.when.conditions().any(|(_, until)| is_meant(until))
    };
    let needs = |entry: &&FaultEntry| match path[0].as_str() {
        "groups" if path.len() > 1 => matches!(entry.when.group, Some(GroupRef::OfKey { .. })),
        "leader" | "groups" => {
            entry.when.group.is_some()
                || entry.fault.needs_leader()
                || entry
                    .when
                    .watch
                    .as_ref()
                    .is_some_and(ordeal_nemesis::Target::needs_leader)
                || (Cast::is_needed_by(entry) && plan.system.servers().len() > 1)
                || waits_for(entry, &|it| matches!(it, Until::Leader | Until::NewLeader))
        }
        "members" => entry.fault.changes_members(),
        "gauges" => waits_for(entry, &|until| match (until, path.get(2)) {
            (Until::Status(expression), Some(gauge)) => expression.contains(gauge),
            (until, _) => matches!(until, Until::Status(_)),
        }),
        _ => false,
    };
    let entry = playbook.faults.iter().find(needs);
    let fault = entry.map(|it| format!("the fault `{}`", it.fault.kind()));
    fault.or(promise_of(plan).filter(|_| path[0] == "groups"))
}

/// The playbook's promise of availability, as that which needs something.
pub(crate) fn promise_of(plan: &Plan) -> Option<String> {
    let promise = plan.loaded.playbook.expect.available.as_ref();
    promise.map(|_| "`expect.available`".into())
}

/// A file of the run that could not be written to its end.
pub(crate) fn of_file(name: &str, error: &std::io::Error) -> Gap {
    let next_step = "check the disk of the store, and run it again";
    Gap::new(
        GapKind::File,
        format!("the file {name}"),
        error.to_string(),
        next_step,
    )
}

/// The parts that have struck nodes of a system whose file does not say which of them leads.
pub(crate) fn of_parts(plan: &Plan, faults: &[FaultRecord]) -> Option<Gap> {
    let entries = &plan.loaded.playbook.faults.0;
    let mut struck = faults.iter().filter(|it| it.has_struck());
    let is_guess = !plan.system.definition.has_leader()
        && plan.system.servers().len() > 1
        && struck.any(|it| {
            it.entry
                .and_then(|at| entries.get(at))
                .is_some_and(Cast::is_needed_by)
        });
    is_guess.then(|| {
        let cause = "the system file has no `leader`, so the first voter took that part".into();
        let subject = format!("`{}`", Cast::LEADER);
        Gap::new(
            GapKind::Target,
            subject,
            cause,
            "add it, if the system has a leader",
        )
    })
}

/// The operations that mostly ended without an outcome on the healthy system. The checker can conclude little from them.
pub(crate) fn of_outcomes(plan: &Plan, counts: &Counts) -> Vec<Gap> {
    const OPERATIONS_MIN: u64 = 20;
    let mut gaps = Vec::new();
    for (at, load) in plan.loaded.playbook.workloads.iter().enumerate() {
        for f in load.kind.needs(load) {
            let before = counts.sum(|period, workload, name| {
                period == Period::Before && workload == at && name == f
            });
            let (info, total) = (before.info, before.total());
            if total >= OPERATIONS_MIN && info * 2 > total {
                gaps.push(Gap::new(
                    GapKind::Check,
                    format!("`{f}` of the workload {}", load.kind.name()),
                    format!("{info} of {total} ended with `info` before the first fault"),
                    "if the system has refused them, record that as `fail`; `ordeal try` shows its answers",
                ));
            }
        }
    }
    gaps
}

/// The members that were not read at the end, because their clients have turned to other nodes.
pub(crate) fn of_bypassed_nodes(plan: &Plan, counts: &Counts) -> Vec<Gap> {
    let mut gaps = Vec::new();
    for (workload, load) in plan.loaded.playbook.workloads.iter().enumerate() {
        let bypassed = counts.readback.nodes_bypassed(workload);
        let nodes =
            ordeal_control::names::join(bypassed.map(|at| &plan.system.nodes[at].name), ", ");
        if !nodes.is_empty() {
            gaps.push(Gap::new(
                GapKind::Check,
                format!("the final reads of the workload {}", load.kind.name()),
                format!("other nodes answered in the place of {nodes}, whose data was not read"),
                "if each node can serve reads, let the client stay with the node that it is given",
            ));
        }
    }
    gaps
}

/// The faults that may still be installed, because the last attempt to heal them has failed.
pub(crate) fn of_unhealed(faults: &[FaultRecord]) -> impl Iterator<Item = Gap> {
    let unhealed = faults
        .iter()
        .filter(|it| it.has_struck() && it.end_ns.is_none());
    unhealed.map(|fault| {
        let subject = format!("the fault `{}`", fault.kind);
        let cause = format!(
            "it may be left on {}",
            ordeal_control::names::join(&fault.targets, ", ")
        );
        Gap::new(GapKind::Cleanup, subject, cause, "run `ordeal heal`")
    })
}

/// The daemons, after the attempt to stop them has failed.
pub(crate) fn of_unstopped(plan: &Plan) -> Gap {
    let subject = format!("the daemons of {}", plan.system.definition.name);
    let next_step = "run `ordeal cluster stop --force`";
    Gap::new(
        GapKind::Cleanup,
        subject,
        "they may still run".into(),
        next_step,
    )
}

/// The longest period in which Ordeal did not run or could not reach a host, unless it is brief.
pub(crate) fn of_contact(blind: &[Range<u64>], promise: Option<&Availability>) -> Option<Gap> {
    const BRIEF: Duration = Duration::from_secs(5);
    let period = blind.iter().max_by_key(|it| it.end - it.start)?;
    let length = Duration::from_nanos(period.end - period.start);
    let could_hide = promise.is_some_and(|it| length > it.within.0);
    let [from, until] = [period.start, period.end].map(|it| it as f64 / 1e9);
    let gap = Gap::new(
        GapKind::Contact,
        format!("the time from {from:.1} s to {until:.1} s"),
        "it was suspended, or could not reach a host".into(),
        "check this machine and its network, and run it again",
    );
    (could_hide || length > BRIEF)
        .then(|| gap.needed_by(could_hide.then(|| "`expect.available`".into())))
}

/// An entry of `other_logs` that has matched nothing. A log of errors is empty in a sound run, so no property needs it.
pub(crate) fn of_unwritten_log(pattern: &str) -> Gap {
    Gap::new(
        GapKind::Log,
        format!("the log {pattern}"),
        "no node has written to such a file".into(),
        "check `other_logs` in the system file",
    )
}

/// A panic is only seen in the log, unless the daemon exits.
pub(crate) async fn of_logs(deployment: &Deployment) -> Result<Vec<Gap>> {
    let defects = deployment.defective_logs().await?;
    let gaps = defects.into_iter().map(|(name, path, defect)| {
        let (cause, next_step) = match defect {
            LogDefect::Missing => (
                format!("{path} was deleted or renamed while the daemon ran"),
                "give `daemon.log` a file that nothing rotates",
            ),
            LogDefect::DiskFull => (
                format!("the disk of {path} is full, so its end may be lost"),
                "free that disk, or let the server log less",
            ),
        };
        Gap::new(GapKind::Log, format!("the log of {name}"), cause, next_step)
            .at(&deployment
                .system()
                .error_at(&["daemon", "log"], String::new()))
            .needed_by(Some("the search for crashes".into()))
    });
    Ok(gaps.collect())
}

#[cfg(test)]
mod tests {
    use ordeal_yaml::source::Source;

    use super::*;

    #[test]
    fn a_leader_that_was_guessed_and_a_fault_that_was_not_healed_are_listed() {
        use ordeal_store::verdict::TurnOutcome;
        let mut turns = [FaultRecord::example(
            "kill: one",
            &["n1"],
            1..3,
            TurnOutcome::Effective,
        )];
        turns[0].entry = Some(0);
        for (target, has_leader, is_guess) in [
            ("the-leader", false, true),
            ("the-leader", true, false),
            ("n1", false, false),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let without = if has_leader {
                ""
            } else {
                ", leader: null, groups: null, members: null, health: null"
            };
            std::fs::write(
                folder.path().join("s.yaml"),
                format!("{{extends: raft-node{without}}}"),
            )
            .unwrap();
            let text = format!(
                "{{name: x, system: ./s.yaml, workloads: [{{kind: register}}], faults: [{{kill: {target}, at: 1s}}]}}"
            );
            let file = folder.path().join("x.yaml");
            let plan = Plan::of(ordeal_playbook::parse(Source { file, text }).unwrap(), 1).unwrap();
            assert_eq!(
                of_parts(&plan, &turns).is_some(),
                is_guess,
                "{target} {has_leader}"
            );
        }
        assert_eq!(of_unhealed(&turns).count(), 0);
        turns[0].end_ns = None;
        let left: Vec<Gap> = of_unhealed(&turns).collect();
        assert_eq!(left[0].cause, "it may be left on n1");
    }

    #[test]
    fn writes_that_mostly_have_no_outcome_before_any_fault_are_listed() {
        use ordeal_checker::history::{Process, Type};
        use ordeal_system::Outcome;

        use crate::recorder::Line;
        use crate::tally::{Access, Measurement, Tally};

        let text = "{name: x, system: raft-node, workloads: [{kind: register}]}".into();
        let file = "x.yaml".into();
        let plan = Plan::of(ordeal_playbook::parse(Source { file, text }).unwrap(), 1).unwrap();
        for (period, info, total, is_listed) in [
            (Period::Before, 21, 40, true),
            (Period::Before, 20, 40, false),
            (Period::Before, 10, 10, false),
            (Period::During, 40, 40, false),
        ] {
            let (tally, value) = (Tally::new(1, []), 1.into());
            tally.enter(period);
            for at in 0..total {
                let outcome = if at < info {
                    Outcome::Info
                } else {
                    Outcome::Ok
                };
                let line = Line::of(Process::Client(0), Type::Ok, "write", &value);
                tally.count(
                    at,
                    line,
                    Measurement::example(Access::Write, outcome, 0, at),
                );
            }
            let gaps = of_outcomes(&plan, &tally.counts());
            assert_eq!(!gaps.is_empty(), is_listed, "{period:?}: {info} of {total}");
            assert!(!gaps.iter().any(Gap::is_decisive));
        }
    }

    #[test]
    fn a_failed_probe_decides_only_if_a_fault_needs_it() {
        for (fault, probe, is_needed) in [
            ("kill: one, at: 1s", "leader", false),
            ("kill: leader, at: 1s", "leader", true),
            ("partition: leader, at: 1s", "leader", true),
            ("kill: the-follower, from: recovery", "leader", true),
            ("kill: one, at: 1s, until: new-leader", "leader", true),
            (
                "kill: there, at: 1s, after: {log: x}, watch: followers",
                "leader",
                true,
            ),
            ("kill: leader, at: 1s", "version", false),
            (
                "kill: one, at: 1s, after: {status: gauges.term > 1}",
                "gauges",
                true,
            ),
            (
                "kill: one, at: 1s, after: {status: gauges.term > 1}",
                "gauges answers term",
                true,
            ),
            (
                "kill: one, at: 1s, after: {status: gauges.term > 1}",
                "gauges answers commit",
                false,
            ),
        ] {
            let text = format!(
                "name: x\nsystem: raft-node\nworkloads: [{{kind: register}}]\nfaults: [{{{fault}}}]"
            );
            let file = "x.yaml".into();
            let plan = Plan::of(ordeal_playbook::parse(Source { file, text }).unwrap(), 1).unwrap();
            let failure = ProbeFailure {
                path: probe.split(' ').map(str::to_owned).collect(),
                node: "n1".into(),
                error: ProbeError::Mistake("wrong".into()),
            };
            let gap = of_probe(&plan, &failure);
            assert_eq!(gap.is_decisive(), is_needed, "{fault}: {probe}");
            let file = std::fs::read_to_string(gap.file.unwrap()).unwrap();
            let line = file.lines().nth(gap.line.unwrap() - 1).unwrap();
            assert!(
                line.contains(&format!("{}:", failure.path.last().unwrap())),
                "{line}"
            );
        }
    }
}
