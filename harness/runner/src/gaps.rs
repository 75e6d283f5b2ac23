//! The gaps of a run: the probes and the logs that it could not read, and what has depended on them.

use std::ops::Range;
use std::time::Duration;

use anyhow::Result;
use ordeal_injector::agent::logs::LogDefect;
use ordeal_playbook::{Availability, Cast, FaultEntry, Until};
use ordeal_store::verdict::{Gap, GapKind};
use ordeal_system::{Deployment, GroupRef, ProbeError, ProbeFailure};

use super::plan::Plan;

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
    let is_judged = path[0] == "groups" && playbook.expect.available.is_some();
    let fault = entry.map(|it| format!("the fault `{}`", it.fault.kind()));
    fault.or(is_judged.then(|| "`expect.available`".into()))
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
