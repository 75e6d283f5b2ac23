//! Reads the runs of earlier releases, which stored some facts only as sentences.
//!
//! This is the only module that reads what Ordeal has written for people. Each function leaves a record alone if it has
//! its facts.

#[cfg(test)]
mod tests;

use std::sync::LazyLock;

use ordeal_checker::Report;
use ordeal_nemesis::{Call, Matched, Source};
use regex_lite::Regex;

use super::{
    Coverage, FaultRecord, GoalKind, Incident, NodeEvidence, Property, PropertyKind, Trigger,
};

macro_rules! pattern {
    ($text:expr) => {{
        static PATTERN: LazyLock<Regex> =
            LazyLock::new(|| Regex::new($text).expect("a valid pattern"));
        &*PATTERN
    }};
}

/// One event of a trigger. Its subject is quoted, except in release 0.1.
macro_rules! event {
    () => {
        r#"(logged|began to \w+|was in the middle of a write to) ("(?:[^"\\]|\\.)*"|[^\s;]+)"#
    };
}

pub(super) fn complete_fault(record: &mut FaultRecord) {
    if !record.action.is_empty() {
        return;
    }
    let description = record.stored_description.clone();
    if !record.is_effective() && record.affected.is_none() {
        record.action = description;
        return;
    }
    // A log line can have anything in it, so the trigger goes first.
    let moment = pattern!(concat!(
        r"; after (?<node>\S+) (?:had (?<had>[^;]*)|(?<events>(?:(?:, and then )?",
        event!(),
        r")+)(?: \((?<count>[^;]*)\))?)"
    ));
    record.trigger = moment.captures(&description).map(|found| {
        let part = |name| found.name(name).map(|it| it.as_str().to_owned());
        let mut matched = events(&part("events").unwrap_or_default());
        let mut condition = part("had").or(part("count"));
        if condition
            .take_if(|it| it == "a matching message in transit")
            .is_some()
        {
            let (source, subject) = (Source::Message, String::new());
            matched.push(Matched { source, subject });
        }
        Trigger {
            node: found["node"].to_owned(),
            matched,
            condition,
        }
    });
    let rest = moment.replace(&description, "");
    let has_field = pattern!(r"^(\w+ affected: \d|the leadership )");
    let losses: Vec<String> = record.losses_in_words().collect();
    let mut clauses = rest.split("; ").map(str::to_owned);
    record.action = clauses.next().unwrap_or_default();
    let remarks = clauses.filter(|it| !has_field.is_match(it) && !losses.contains(it));
    record.remarks = remarks.collect();
    let others = pattern!(r" of the system, (\d+) of other programs").captures(&rest);
    record.unrelated_packets = others.and_then(|it| it[1].parse().ok());
}

fn events(text: &str) -> Vec<Matched> {
    let events = pattern!(event!()).captures_iter(text).filter_map(|found| {
        let source = match &found[1] {
            "logged" => Source::Log,
            "was in the middle of a write to" => Source::MidWrite,
            "began to sync" => Source::Call(Call::Fsync),
            call => serde_json::from_value(call.strip_prefix("began to ")?.into()).ok()?,
        };
        // Rust's escapes are those of JSON, but for control characters.
        let unquoted = || found[2].trim_matches('"').to_owned();
        let subject = serde_json::from_str(&found[2]).unwrap_or_else(|_| unquoted());
        Some(Matched { source, subject })
    });
    events.collect()
}

pub(super) fn complete_goal(goal: &mut Coverage) {
    const BEGINNINGS: [(&str, GoalKind); 15] = [
        ("operations that succeeded", GoalKind::Successes),
        (
            "ok writes before the last fault",
            GoalKind::WriteBeforeFault,
        ),
        ("keys with ok final reads ", GoalKind::FinalReads),
        ("nodes that failed final reads ", GoalKind::FinalReads),
        ("successful responses with ", GoalKind::ReadableValues),
        ("contended ", GoalKind::Contention),
        ("faults that hit only ", GoalKind::ServerHit),
        ("faults that moved ", GoalKind::Failovers),
        ("recovery on every node", GoalKind::Limit),
        ("longest time without ", GoalKind::Limit),
        ("clock uncertainty", GoalKind::Limit),
        ("client restarts", GoalKind::Limit),
        ("share of ", GoalKind::Limit),
        ("the scene ", GoalKind::Scene),
        ("assertion", GoalKind::Assertion),
    ];
    if goal.kind != GoalKind::Other {
        return;
    }
    let name = &goal.name;
    goal.kind = if let Some((_, kind)) = BEGINNINGS.iter().find(|it| name.starts_with(it.0)) {
        *kind
    } else if name.contains("installed at least once") {
        GoalKind::FaultEntry
    } else if let Some(found) = pattern!(r"^ok (\S+) of the workload ").captures(name) {
        goal.operation = Some(found[1].to_owned());
        GoalKind::Operation
    } else if name.ends_with(" the faults") {
        GoalKind::Successes
    } else if name.ends_with(" installed") {
        GoalKind::FaultCount
    } else {
        GoalKind::Other
    };
}

/// Finds the step of the explanation that tells each attempt to order the operations.
fn complete_orders(report: &mut Report) {
    let Some(orders) = &mut report.details.partial_linearizations else {
        return;
    };
    if orders.iter().any(|it| it.step.is_some()) {
        return;
    }
    let steps = report.explanation.iter().enumerate();
    let told = steps.filter(|(_, step)| step.ends_with("must take effect, but cannot."));
    for (order, (position, _)) in orders.iter_mut().zip(told) {
        order.step = Some(position);
    }
}

pub(super) fn complete_property(property: &mut Property) {
    complete_orders(&mut property.report);
    if property.kind != PropertyKind::Workload || property.workload.is_some() {
        return;
    }
    property.kind = PropertyKind::of(&property.name, &property.report);
    if property.kind == PropertyKind::Workload {
        let name = property.name.trim_start_matches("workload ");
        let model = &property.report.model;
        let (workload, check) = name.split_once(": ").unwrap_or((name, model));
        property.is_of_earlier_release = true;
        property.workload = Some(workload.to_owned());
        property.level = (check != model).then(|| check.to_owned());
    }
    let mut notes = property.report.notes.iter();
    property.is_waived = notes.any(|it| it.starts_with("waived by the playbook"));
    property.evidence = match property.kind {
        PropertyKind::Crashes | PropertyKind::Recovery => {
            let mut all = evidence(&property.report.explanation);
            all.sort_by_key(|it| !it.sentences.contains(&property.reason));
            if all.is_empty() && !property.reason.is_empty() {
                all.push(NodeEvidence::on(&subject(&property.reason)));
            }
            all
        }
        PropertyKind::Replicas | PropertyKind::Invariants => {
            let first = property.reason.split("; ").next().unwrap_or_default();
            let pattern = pattern!(r"^(\S+) and (\S+) have different|(\S+) at [\d.]+ s");
            let found: Vec<_> = pattern.captures_iter(first).collect();
            let groups = found.iter().flat_map(|it| it.iter().skip(1).flatten());
            let mut cited: Vec<String> = groups.map(|it| it.as_str().to_owned()).collect();
            cited.dedup();
            Vec::from_iter((!cited.is_empty()).then(|| NodeEvidence::on(&cited)))
        }
        _ => Vec::new(),
    };
}

/// Each sentence of an explanation, with the log lines that follow it.
fn evidence(steps: &[String]) -> Vec<NodeEvidence> {
    let mut all: Vec<NodeEvidence> = Vec::new();
    for step in steps {
        match (step.strip_prefix("log: "), all.last_mut()) {
            (Some(line), Some(last)) => last.log.push(line.to_owned()),
            (None, Some(last)) if step.starts_with("calls to the disk have failed") => {
                last.sentences.push(step.clone());
            }
            _ => all.push(NodeEvidence {
                nodes: subject(step),
                sentences: vec![step.clone()],
                log: Vec::new(),
            }),
        }
    }
    all
}

/// The node that a sentence about a crash or a recovery begins with.
fn subject(sentence: &str) -> Vec<String> {
    let start = pattern!(
        r"^(?:\S+ on |the kernel of )?([^\s@]+)(?:@\S+)? (?:exited|reported|logged|killed|keeps|does|did|is|was|has|cannot) "
    );
    Vec::from_iter(start.captures(sentence).map(|it| it[1].to_owned()))
}

pub(super) fn complete_incident(incident: &mut Incident) {
    if incident.evidence == NodeEvidence::default() {
        let first = evidence(&incident.explanation).into_iter().next();
        incident.evidence = first.unwrap_or_default();
        incident.is_own_error = incident.error.as_deref().is_some_and(is_own_error);
    }
}

/// False for the title that an exit without an error in the log has got.
pub(super) fn is_own_error(title: &str) -> bool {
    !title.starts_with("killed by ") && !title.starts_with("exit code ")
}
