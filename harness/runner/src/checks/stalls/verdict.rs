//! What the stalls of a run mean for its verdict, and the sentences about them.

use std::cmp::Reverse;
use std::time::Duration;

use ordeal_checker::Verdict;
use ordeal_control::names;
use ordeal_playbook::Availability;
use ordeal_store::verdict::{
    AVAILABILITY, Incident, NodeEvidence, OutageRecord, PROGRESS, Promiser, Property, PropertyKind,
    ServerError, Stall, StallDoubt, StallPromise, Violation,
};
use ordeal_yaml::units::Span;

use crate::tally::Counts;

const ERRORS_NAMED: usize = 3;
const NODES_QUOTED: usize = 3;
const LINES_SEARCHED: usize = 1_000;
const LINES_QUOTED: usize = 2;

/// What a node has logged from a time on.
pub type Logs<'a> = &'a dyn Fn(&str, u64) -> Vec<String>;

/// The properties `availability` and `progress`. A run has the first if its playbook makes a promise, or if a stall may break
/// that of the system file. It has the second if it has a stall that no promise covers.
///
/// `recovery` is the property of that name, if the cluster has had any problem after the faults.
pub(crate) fn properties(
    stalls: &[Stall],
    promise: Option<&Availability>,
    counts: &Counts,
    recovery: Option<&Property>,
    logs: Logs<'_>,
) -> Vec<Property> {
    // A stall that never ends is a failed recovery, and is not reported twice.
    let is_left_to_recovery = |stall: &Stall| {
        let Some(recovery) = recovery.filter(|_| !stall.has_ended) else {
            return false;
        };
        match stall.promise.map(|promise| promise.by) {
            None => true,
            Some(Promiser::System) => recovery.verdict == Verdict::Invalid || recovery.is_waived,
            Some(Promiser::Playbook) => false,
        }
    };
    let stalls: Vec<&Stall> = stalls
        .iter()
        .filter(|it| !is_left_to_recovery(it))
        .collect();

    // The other stalls are likely to have the same cause.
    if let Some((stall, broken)) = stalls
        .iter()
        .find_map(|it| Some((it, it.broken_promise()?)))
    {
        let mut property = violation(stall, broken, logs);
        property.is_symptom =
            !stall.has_ended && recovery.is_some_and(|it| it.verdict == Verdict::Invalid);
        return vec![property];
    }

    let availability = match stalls.iter().find(|stall| stall.promise.is_some()) {
        Some(stall) => Some(unproven(stall)),
        None => promise.map(|promise| kept(promise, counts)),
    };
    let unpromised = stalls.iter().find(|stall| {
        stall.promise.is_none() && 2 * stall.starved_ns < stall.until_ns - stall.from_ns
    });
    let progress = unpromised.map(|stall| progress(stall, logs));
    availability.into_iter().chain(progress).collect()
}

fn violation(stall: &Stall, promise: StallPromise, logs: Logs<'_>) -> Property {
    let within = Span(Duration::from_nanos(promise.within_ns));
    let description = match promise.by {
        Promiser::Playbook => format!("{}; at most {within} is promised", summary(stall)),
        Promiser::System => format!(
            "{}; the system file promises at most {within}",
            summary(stall)
        ),
    };
    let violation = Violation {
        name: "unavailable",
        description: description.clone(),
        nodes: Vec::new(),
        time_ns: stall.from_ns + promise.within_ns,
    };

    let mut property = Property::observed(AVAILABILITY, &[violation]);
    property.explain_with(vec![evidence(stall, description, logs)]);
    let report = &mut property.report;
    report.anomalies[0]
        .explanation
        .clone_from(&report.explanation);
    property
}

/// A stall that is longer than promised, but may have another cause than the system.
fn unproven(stall: &Stall) -> Property {
    let doubt = match stall.doubt {
        None => "the machine was overloaded for much of that time",
        Some(StallDoubt::NotAsked) => {
            "the clients did not keep asking each of these nodes; add clients or raise their `rate`"
        }
        Some(StallDoubt::GroupOfKey) => {
            "it is not known which nodes have that key; add or correct `groups.slot` in the system file"
        }
        Some(StallDoubt::Fault) => {
            "a manual step, or a fault whose effect is not known, may be the cause"
        }
    };

    let reason = format!("{}; but {doubt}", summary(stall));
    let mut property = Property::new(AVAILABILITY, Verdict::Unknown, Some(reason));
    property.is_due_to_load = stall.doubt.is_none();
    property
}

/// A playbook's promise that no stall has broken.
fn kept(promise: &Availability, counts: &Counts) -> Property {
    if promise.during.is_none() && !counts.service().has_taken_a_write() {
        let reason = "no write succeeded at the end of the run, but an outage is not proven; increase `time.after`";
        return Property::new(AVAILABILITY, Verdict::Unknown, Some(reason.into()));
    }

    // A reader who sees a longer outage in the figures needs to know why the promise holds.
    let mut property = Property::new(AVAILABILITY, Verdict::Valid, None);
    let outages = counts.timeline.outages().into_iter();
    let longest = outages
        .filter(OutageRecord::is_of_writes)
        .map(|it| it.length())
        .max();
    if let Some(length) = longest.filter(|it| promise.during.is_some() && *it > promise.within.0) {
        property.report.notes.push(format!(
            "writes stopped for {:.1} s, which the promise does not cover: for at most {} of that time, enough nodes \
             were asked and known to be connected",
            length.as_secs_f64(),
            promise.within
        ));
    }
    property
}

/// A long stall that no promise covers. It has an incident for the findings.
fn progress(stall: &Stall, logs: Logs<'_>) -> Property {
    let evidence = evidence(stall, summary(stall), logs);
    let behaviour = match (&stall.key, &stall.group) {
        (Some(_), _) => "takes no writes of a key although all nodes run",
        (None, Some(_)) => "takes no writes in a group although it could",
        (None, None) => "takes no writes although it could",
    };
    let incident = Incident {
        behaviour: behaviour.into(),
        error: None,
        is_own_error: false,
        former_errors: [].into(),
        time_ns: Some(stall.from_ns.midpoint(stall.until_ns)),
        explanation: evidence.steps(),
        evidence: evidence.clone(),
    };

    let mut property = Property::new(PROGRESS, Verdict::Unknown, Some(summary(stall)));
    property.kind = PropertyKind::Progress;
    Incident::note_undecided_in(vec![incident], &mut property.report);
    property.explain_with(vec![evidence]);
    let advice = "no promise covers this; state how long the system may take no writes with `promises.available_within` in \
        its file, or add `fails_over: false` there if it does not fail over by design";
    property.report.notes.push(advice.into());
    property
}

fn summary(stall: &Stall) -> String {
    let from = stall.from_ns as f64 / 1e9;
    let until = stall.until_ns as f64 / 1e9;
    let scope = match (&stall.key, &stall.group) {
        (Some(key), _) => format!(" of the key {key:?}"),
        (None, Some(group)) => format!(" of the group {group}"),
        (None, None) => String::new(),
    };
    let state = match &stall.nodes[..] {
        [] => "the playbook promises writes in that time".to_owned(),
        [only] => format!("{only} was running"),
        nodes => format!(
            "{} were running and reached each other",
            names::join(nodes, ", ")
        ),
    };
    format!(
        "no write{scope} succeeded for at least {:.1} s, from {from:.1} s to {until:.1} s, although {state}",
        until - from
    )
}

fn evidence(stall: &Stall, summary: String, logs: Logs<'_>) -> NodeEvidence {
    let mut sentences = vec![summary];

    let mut errors = Vec::from_iter(&stall.errors);
    errors.sort_by_key(|(_, count)| Reverse(**count));
    errors.truncate(ERRORS_NAMED);
    if !errors.is_empty() {
        let errors = errors
            .iter()
            .map(|(error, count)| format!("{error:?} ×{count}"));
        let errors = errors.collect::<Vec<_>>().join(", ");
        sentences.push(format!(
            "until a write succeeded, the clients were told {errors}"
        ));
    }

    if stall.starved_ns > 0 {
        let seconds = stall.starved_ns as f64 / 1e9;
        sentences.push(format!(
            "for {seconds:.1} s of that time the machine was overloaded, which does not count"
        ));
    } else if let Some(share) = stall.processor_share {
        let percent = 100.0 * share;
        sentences.push(format!(
            "the busiest of these nodes used {percent:.0}% of a processor, and none had to wait for one"
        ));
    }

    NodeEvidence {
        nodes: stall.nodes.clone(),
        sentences,
        log: quote(&stall.nodes, stall.from_ns, logs),
    }
}

/// A few lines that the first of some nodes have logged from a time on.
pub(super) fn quote(nodes: &[String], from_ns: u64, logs: Logs<'_>) -> Vec<String> {
    let quoted = nodes.iter().take(NODES_QUOTED).flat_map(|node| {
        // Errors say more than the routine lines that come before them.
        let lines = logs(node, from_ns).into_iter().take(LINES_SEARCHED);
        let (errors, others): (Vec<_>, Vec<_>) = lines.partition(|it| ServerError::is_in(it));
        let lines = errors.into_iter().chain(others).take(LINES_QUOTED);
        lines.map(move |line| format!("{node}: {line:.300}"))
    });
    quoted.collect()
}
