//! Progress: a cluster that could serve takes writes.
//!
//! A *stall* is a time in which a majority of a group's voters ran on working disks and reached each other, clients asked
//! these nodes, and none of the group's writes succeeded.
//! A single key stalls if its writes fail while nothing is in the way of any node.
//! Time in which Ordeal could not reach the hosts, or it or the nodes waited for a processor, does not count.

mod doubts;
mod model;
mod search;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::ops::Range;
use std::time::Duration;

use ordeal_checker::Verdict;
use ordeal_control::names;
use ordeal_playbook::{Availability, While};
use ordeal_store::record::Membership;
use ordeal_store::verdict::{
    AVAILABILITY, DaemonExit, FaultRecord, Incident, NodeEvidence, PROGRESS, Property,
    PropertyKind, Stall, StallDoubt, Violation,
};
use ordeal_system::{Layout, System};

use crate::monitors::contact::{Contact, Contacts};
use crate::tally::silences::{Scope, Silence, Silences};
use crate::tally::{Access, Counts, KeyGroups};
use model::{ClusterModel, Obstacle, overlap};
use search::Quorum;

/// Without a promise, a stall of this length is reported. Elections usually take a few seconds.
const LONG: Duration = Duration::from_secs(10);

const STALLS_MAX: usize = 20;
const ERRORS_NAMED: usize = 3;

/// What a run has seen.
pub(crate) struct Facts<'a> {
    pub(crate) system: &'a System,
    pub(crate) faults: &'a [FaultRecord],
    pub(crate) exits: &'a [DaemonExit],
    pub(crate) members: &'a [Membership],
    pub(crate) layouts: &'a [(u64, Layout)],
    pub(crate) groups: &'a KeyGroups,
    pub(crate) contacts: &'a Contacts,
    pub(crate) silences: &'a Silences,
}

/// The stalls that are longer than the playbook or the system file allows, or else long. The earliest comes first.
pub(crate) fn find(facts: &Facts<'_>, promise: Option<&Availability>) -> Vec<Stall> {
    let Facts {
        system, silences, ..
    } = facts;
    let mut model = ClusterModel::new(system, facts.faults, facts.exits, facts.members);
    let blind = blind_periods(facts.contacts, facts.faults).into_iter();
    model
        .obstacles
        .extend(blind.map(|it| (it, Obstacle::Unknown)));
    let promises = &system.definition.promises;
    let usual = promises.available_within.map_or(LONG, |it| it.0);
    let limit_ns = |is_always_promised: bool| {
        let stated = promise.filter(|it| is_always_promised || it.during.is_some());
        stated.map_or(usual, |it| it.within.0).as_nanos() as u64
    };
    let stall_in = |within: &ClusterModel, silence: &Silence, quorum, limit_ns| {
        let longest =
            (silence.length_ns() > limit_ns).then(|| search::longest(within, silence, quorum));
        let (period, nodes) = longest
            .flatten()
            .filter(|(it, _)| it.end - it.start > limit_ns)?;
        Some(Stall {
            is_undisturbed: model.whole(&period).is_some(),
            ..facts.stall(silence, period, &Vec::from_iter(nodes))
        })
    };
    let during = promise.and_then(|it| it.during);
    let fails_over = during.map_or(promises.fails_over != Some(false), |it| {
        it == While::Majority
    });
    let quorum = |has_majority| {
        if has_majority {
            Quorum::Majority
        } else {
            Quorum::All
        }
    };
    let of_cluster = quorum(fails_over && !system.definition.is_sharded());
    let of_cluster = silences
        .cluster
        .writes
        .all()
        .filter_map(|it| stall_in(&model, it, of_cluster, limit_ns(false)));
    let mut stalls: Vec<Stall> = of_cluster.collect();
    // One group or key stands for the others that stall at the same time.
    let is_new = |stalls: &[Stall], found: &Stall| {
        let period = found.from_ns..found.until_ns;
        !stalls
            .iter()
            .any(|it| overlap(&(it.from_ns..it.until_ns), &period))
    };
    for (number, scope) in &silences.groups {
        let name = facts.groups.name(*number);
        let own = model.of_group(system, name, facts.layouts);
        for silence in scope.writes.all() {
            let undisturbed = stall_in(&model, silence, Quorum::All, limit_ns(true));
            let longest = stall_in(&own, silence, quorum(fails_over), limit_ns(false));
            // The older form of a promise covers only the first of these.
            let found = match promise {
                Some(promise) if promise.during.is_none() => undisturbed.or(longest),
                _ => longest,
            };
            let group = Some(name.to_owned());
            let found = found.filter(|it| is_new(&stalls, it));
            stalls.extend(found.map(|it| Stall { group, ..it }));
        }
    }
    for (key, silence) in silences.of_keys() {
        let Some(found) = stall_in(&model, silence, Quorum::All, limit_ns(true)) else {
            continue;
        };
        // If all writes have failed meanwhile, the key is not the cause.
        let period = found.from_ns..found.until_ns;
        let covers = |it: &Silence| 2 * shared_ns(&it.period, &period) > period.end - period.start;
        if is_new(&stalls, &found) && !silences.cluster.writes.all().any(covers) {
            let key = Some(key.to_owned());
            stalls.push(Stall { key, ..found });
        }
    }
    stalls.sort_by_key(|it| it.from_ns);
    stalls.truncate(STALLS_MAX);
    if stalls.is_empty() && during == Some(While::Majority) {
        stalls.extend(doubts::first(facts, &model, limit_ns(false)));
    }
    stalls
}

/// True if the cluster, or one of its groups, has taken no write in a period that ends now, and could take one now.
pub(crate) fn is_under_way(
    system: &System,
    faults: &[FaultRecord],
    counts: &Counts,
    period: &Range<u64>,
) -> bool {
    let Counts {
        silences, groups, ..
    } = counts;
    let definition = &system.definition;
    // If even a timeout would have come by now, the clients have stopped asking.
    let patience = definition.client.timeout.0 + Duration::from_secs(1);
    let asked_ns = period.end.saturating_sub(patience.as_nanos() as u64);
    let is_silent = |scope: &Scope| scope.writes.is_silent_since(period.start, asked_ns);
    let (now, all) = (
        period.end..period.end + 1,
        (0..system.nodes.len()).collect(),
    );
    let could_serve = |model: &ClusterModel| model.majority(&now, &all).is_some();
    let model = ClusterModel::new(system, faults, &counts.exits, &counts.members);
    let layouts = [(0, groups.layout.clone())];
    let mut silent = silences.groups.iter().filter(|(_, it)| is_silent(it));
    (is_silent(&silences.cluster) && !definition.is_sharded() && could_serve(&model))
        || silent
            .any(|(number, _)| could_serve(&model.of_group(system, groups.name(*number), &layouts)))
}

fn shared_ns(one: &Range<u64>, other: &Range<u64>) -> u64 {
    one.end
        .min(other.end)
        .saturating_sub(one.start.max(other.start))
}

/// The periods in which Ordeal did not run, or could not reach a host that no fault had rebooted.
pub(crate) fn blind_periods(contacts: &Contacts, faults: &[FaultRecord]) -> Vec<Range<u64>> {
    let is_rebooting = |node: &String, period: &Range<u64>| {
        let mut reboots = faults
            .iter()
            .filter(|it| it.kind == "reboot" && it.targets.contains(node));
        reboots.any(|it| overlap(&(it.start_ns..it.end_ns.unwrap_or(u64::MAX)), period))
    };
    let blind = contacts.iter().filter(|(period, contact)| match contact {
        Contact::Suspended => true,
        Contact::Unreachable(nodes) => !nodes.iter().all(|it| is_rebooting(it, period)),
        Contact::Starved | Contact::Good { .. } => false,
    });
    let mut periods: Vec<Range<u64>> = Vec::new();
    for (period, _) in blind {
        match periods.last_mut() {
            Some(last) if period.start <= last.end => {
                *last = last.start.min(period.start)..period.end;
            }
            _ => periods.push(period.clone()),
        }
    }
    periods
}

impl Facts<'_> {
    fn stall(&self, silence: &Silence, period: Range<u64>, nodes: &[usize]) -> Stall {
        let (mut starved_ns, mut measured_ns, mut run_ms) = (0, 0, 0);
        for (during, contact) in self.contacts.iter().filter(|it| overlap(&it.0, &period)) {
            match contact {
                Contact::Starved => starved_ns += shared_ns(during, &period),
                Contact::Good { run_ms: by_node } => {
                    measured_ns += during.end - during.start;
                    run_ms += nodes.iter().map(|it| by_node[*it]).max().unwrap_or(0);
                }
                Contact::Suspended | Contact::Unreachable(_) => {}
            }
        }
        Stall {
            from_ns: period.start,
            until_ns: period.end,
            starved_ns,
            nodes: nodes
                .iter()
                .map(|it| self.system.nodes[*it].name.clone())
                .collect(),
            key: None,
            group: None,
            is_undisturbed: false,
            doubt: None,
            has_ended: !silence.is_open,
            errors: silence.errors.clone(),
            processor_share: (measured_ns > 0).then(|| run_ms as f64 * 1e6 / measured_ns as f64),
        }
    }
}

/// What a node has logged from a time on.
pub(crate) type Logs<'a> = &'a dyn Fn(&str, u64) -> Vec<String>;

/// True if a promise covers a stall. The older form covers the time without faults, in which groups and keys are judged.
pub(crate) fn is_promised(stall: &Stall, promise: Option<&Availability>) -> bool {
    let is_partial = stall.key.is_some() || stall.group.is_some();
    promise.is_some_and(|it| it.during.is_some() || (is_partial && stall.is_undisturbed))
}

/// The property of a promise. `stalls` are those that it covers.
pub(crate) fn judge(promise: &Availability, stalls: &[&Stall], logs: Logs<'_>) -> Property {
    let is_proven = |it: &&&Stall| {
        it.doubt.is_none() && u128::from(it.counted_ns()) > promise.within.0.as_nanos()
    };
    let Some(stall) = stalls.iter().find(is_proven) else {
        let reason = stalls.first().map(|it| {
            let doubt = match it.doubt {
                None => "the machine was overloaded for much of that time",
                Some(StallDoubt::NotAsked) => {
                    "the clients did not keep asking each of these nodes; add clients or raise their `rate`"
                }
                Some(StallDoubt::GroupOfKey) => {
                    "it is not known which nodes have that key; add or correct `groups.slot` in the system file"
                }
            };
            format!("{}; but {doubt}", summary(it))
        });
        let mut property = Property::new(
            AVAILABILITY,
            if reason.is_some() {
                Verdict::Unknown
            } else {
                Verdict::Valid
            },
            reason,
        );
        property.is_due_to_load = stalls.iter().any(|it| it.doubt.is_none());
        return property;
    };
    let description = format!("{}; at most {} is promised", summary(stall), promise.within);
    let violation = Violation {
        name: "unavailable",
        description: description.clone(),
        nodes: Vec::new(),
        time_ns: stall.from_ns + promise.within.0.as_nanos() as u64,
    };
    let mut property = Property::observed(AVAILABILITY, &[violation]);
    property.explain_with(vec![evidence(stall, description, logs)]);
    property.report.anomalies[0]
        .explanation
        .clone_from(&property.report.explanation);
    property
}

/// Says why a promise holds although writes have stopped for longer than it allows.
pub(crate) fn note_on_outage(promise: &Availability, silences: &Silences) -> Option<String> {
    let seconds = silences.longest_ms(Access::Write) / 1e3;
    (promise.during.is_some() && seconds > promise.within.0.as_secs_f64()).then(|| {
        format!(
            "writes stopped for {seconds:.1} s, which the promise does not cover: for at most {} of that time, enough nodes \
             were asked and known to be connected",
            promise.within
        )
    })
}

/// The property that tells of stalls which nothing forbids. It holds, and has an incident for the findings.
pub(crate) fn report(stalls: &[&Stall], logs: Logs<'_>) -> Option<Property> {
    let stall = stalls
        .iter()
        .find(|it| 2 * it.starved_ns < it.until_ns - it.from_ns)?;
    let mut property = Property::new(PROGRESS, Verdict::Valid, Some(summary(stall)));
    property.kind = PropertyKind::Progress;
    let evidence = evidence(stall, summary(stall), logs);
    let incident = Incident {
        behaviour: match (&stall.key, &stall.group) {
            (Some(_), _) => "takes no writes of a key although all nodes run".into(),
            (None, Some(_)) => "takes no writes in a group although it could".into(),
            (None, None) => "takes no writes although it could".into(),
        },
        error: None,
        is_own_error: false,
        former_errors: [].into(),
        time_ns: Some(stall.from_ns.midpoint(stall.until_ns)),
        explanation: evidence.steps(),
        evidence: evidence.clone(),
    };
    Incident::note_undecided_in(vec![incident], &mut property.report);
    property.explain_with(vec![evidence]);
    let advice = "to make a stall invalid, add `expect: {available: {within: 10s, while: majority}}`; if the system \
        does not fail over by design, add `promises: {fails_over: false}` to its file";
    property.report.notes.push(advice.into());
    Some(property)
}

fn summary(stall: &Stall) -> String {
    let [from, until] = [stall.from_ns, stall.until_ns].map(|it| it as f64 / 1e9);
    let scope = match (&stall.key, &stall.group) {
        (Some(key), _) => format!(" of the key {key:?}"),
        (None, Some(group)) => format!(" of the group {group}"),
        (None, None) => String::new(),
    };
    let state = match &stall.nodes[..] {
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
    const NODES_QUOTED: usize = 3;
    const LINES_QUOTED: usize = 2;
    let mut errors = Vec::from_iter(&stall.errors);
    errors.sort_by_key(|(_, count)| Reverse(**count));
    let errors = errors
        .iter()
        .take(ERRORS_NAMED)
        .map(|(error, count)| format!("{error:?} ×{count}"));
    let errors = errors.collect::<Vec<_>>().join(", ");
    let mut sentences = vec![summary];
    sentences.extend(
        (!errors.is_empty())
            .then(|| format!("until a write succeeded, the clients were told {errors}")),
    );
    sentences.extend(stall.processor_share.map(|share| {
        format!("the busiest of these nodes used {:.0}% of a processor, and none had to wait for one", 100.0 * share)
    }).filter(|_| stall.starved_ns == 0));
    sentences.extend((stall.starved_ns > 0).then(|| {
        format!(
            "for {:.1} s of that time the machine was overloaded, which does not count",
            stall.starved_ns as f64 / 1e9
        )
    }));
    let quoted = stall.nodes.iter().take(NODES_QUOTED).flat_map(|node| {
        let lines = logs(node, stall.from_ns).into_iter().take(LINES_QUOTED);
        lines.map(move |line| format!("{node}: {line:.300}"))
    });
    NodeEvidence {
        nodes: stall.nodes.clone(),
        sentences,
        log: quoted.collect(),
    }
}
