//! Progress: a cluster that could serve takes writes.
//!
//! A *stall* is a time in which a majority of a group's voters ran on working disks and reached each other, clients asked
//! these nodes, and none of the group's writes succeeded.
//! A single key stalls if its writes fail while nothing is in the way of any node.
//! Time in which Ordeal could not reach the hosts, or it or the nodes waited for a processor, does not count.
//!
//! The timeline of service has the times without writes, and the [`model`] says who could serve when. [`search`] finds what
//! both have in common, [`rules`] says how long that may last, and [`verdict`] what follows. A cluster that does take writes can
//! still have [`setbacks`].

mod doubts;
mod model;
mod rules;
mod search;
pub(crate) mod setbacks;
#[cfg(test)]
pub(super) mod tests;
mod verdict;

use std::ops::Range;
use std::time::Duration;

use ordeal_checker::Verdict;
use ordeal_playbook::{Availability, While};
use ordeal_store::record::Membership;
use ordeal_store::verdict::{
    Behaviour, DaemonExit, Excuse, FaultRecord, Promiser, PropertyKind, Results, Stall, StallDoubt,
};
use ordeal_system::{Layout, System};

use crate::monitors::contact::{Contact, Contacts};
use crate::tally::timeline::Silence;
use crate::tally::{Counts, KeyGroups, Timeline};
use model::{ClusterModel, overlap};
use rules::{Condition, Rule};
use search::Quorum;
pub(crate) use setbacks::Setback;
pub use verdict::Logs;
pub(crate) use verdict::properties;

const STALLS_MAX: usize = 20;

/// Between faults, any node will do. Clients may need this long to turn from one to the next.
const TURNING_NS_MAX: u64 = 5_000_000_000;

/// What a run has seen.
pub(crate) struct Facts<'a> {
    pub(crate) system: &'a System,
    pub(crate) faults: &'a [FaultRecord],
    pub(crate) exits: &'a [DaemonExit],
    pub(crate) members: &'a [Membership],
    pub(crate) layouts: &'a [(u64, Layout)],
    pub(crate) groups: &'a KeyGroups,
    pub(crate) contacts: &'a Contacts,
    pub(crate) timeline: &'a Timeline,
}

/// The stalls that are longer than a rule allows. The earliest comes first.
pub(crate) fn find(facts: &Facts<'_>, promise: Option<&Availability>) -> Vec<Stall> {
    let blind = blind_periods(facts.contacts, facts.faults);
    let model = ClusterModel::new(facts.system, facts.faults, facts.exits, facts.members)
        .unknown_in(&blind);

    let mut found = Vec::new();
    for rule in rules::of_run(facts.system, promise, facts.faults) {
        let finder = Finder {
            facts,
            model: &model,
            blind: &blind,
            rule,
        };
        found.extend(finder.stalls());
    }

    // One stall stands for the others at the same time. If one of them breaks a promise, it is that one.
    found.sort_by_key(|stall| stall.broken_promise().is_none());
    let mut stalls: Vec<Stall> = Vec::new();
    for stall in found {
        if stalls.len() < STALLS_MAX
            && !stalls
                .iter()
                .any(|it| overlap(&it.period(), &stall.period()))
        {
            stalls.push(stall);
        }
    }
    stalls.sort_by_key(|stall| stall.from_ns);
    stalls
}

/// True if an earlier release has noted a stall in these results, and let it pass.
pub fn has_unjudged_stall(results: &Results) -> bool {
    results
        .stall()
        .is_some_and(|property| property.verdict == Verdict::Valid)
}

/// Judges such a stall by the promise of the run's system file. No promise of the playbook has covered it.
pub fn judge_again(results: &mut Results, system: &System, logs: Logs<'_>) {
    let promise = rules::of_system(system, &results.faults).promise();
    for stall in &mut results.figures.stalls {
        stall.promise = promise;
    }

    let judged = properties(
        &results.figures.stalls,
        None,
        &Counts::default(),
        None,
        logs,
    );
    results.properties.retain(|stored| {
        let is_replaced =
            stored.verdict == Verdict::Valid && judged.iter().any(|it| it.kind == stored.kind);
        stored.kind != PropertyKind::Progress && !is_replaced
    });
    for property in judged {
        if results
            .properties
            .iter()
            .all(|stored| stored.kind != property.kind)
        {
            results.properties.push(property);
        }
    }
}

/// Finds the stalls under one rule.
struct Finder<'a> {
    facts: &'a Facts<'a>,
    model: &'a ClusterModel,
    /// The periods that count under no rule.
    blind: &'a [Range<u64>],
    rule: Rule<'a>,
}

impl Finder<'_> {
    /// Those of the cluster come first, then those of groups, then those of keys.
    fn stalls(&self) -> Vec<Stall> {
        let Rule {
            limit_ns,
            condition,
            promiser,
        } = self.rule;
        let mut stalls = self.of_cluster();
        stalls.extend(self.of_groups());
        stalls.extend(self.of_keys());

        // A playbook with this promise is a test of it, and must not pass if its clients could not tell.
        let is_tested =
            promiser == Some(Promiser::Playbook) && condition == Condition::While(While::Majority);
        if stalls.is_empty() && is_tested {
            stalls.extend(doubts::first(self.facts, self.model, limit_ns));
        }

        for stall in &mut stalls {
            stall.promise = self.rule.promise();
        }
        stalls
    }

    fn of_cluster(&self) -> Vec<Stall> {
        let silences = self.facts.timeline.silences(None, self.rule.limit_ns);
        // The majority of a sharded cluster means nothing.
        let is_sharded = self.facts.system.definition.is_sharded();
        let stall_in = |silence| match self.rule.condition {
            Condition::BetweenFaults { despite } => self.between_faults(silence, despite),
            Condition::While(While::Majority) if !is_sharded => {
                self.stall_in(silence, self.model, Quorum::Majority)
            }
            Condition::While(_) => self.stall_in(silence, self.model, Quorum::All),
        };
        silences.iter().filter_map(stall_in).collect()
    }

    fn of_groups(&self) -> Vec<Stall> {
        let Facts {
            system,
            layouts,
            groups,
            timeline,
            ..
        } = self.facts;
        let mut stalls = Vec::new();
        for number in timeline.groups() {
            let name = groups.name(number);
            for silence in timeline.silences(Some(number), self.rule.limit_ns) {
                let own = self.model.of_group(system, name, layouts);
                let stall = match self.rule.condition {
                    Condition::BetweenFaults { .. } => {
                        self.stall_in(&silence, self.model, Quorum::All)
                    }
                    Condition::While(While::Majority) => {
                        self.stall_in(&silence, &own, Quorum::Majority)
                    }
                    Condition::While(While::All) => self.stall_in(&silence, &own, Quorum::All),
                };
                let group = Some(name.to_owned());
                stalls.extend(stall.map(|stall| Stall { group, ..stall }));
            }
        }
        stalls
    }

    fn of_keys(&self) -> Vec<Stall> {
        let timeline = self.facts.timeline;
        let mut stalls = Vec::new();
        for (key, silence) in timeline.silences_of_keys() {
            let Some(stall) = self.stall_in(&silence, self.model, Quorum::All) else {
                continue;
            };

            // If all writes have failed for most of that time, the key is not the cause.
            let half_ns = (stall.until_ns - stall.from_ns) / 2;
            let of_cluster = timeline.silences(None, half_ns);
            if !of_cluster
                .iter()
                .any(|it| shared_ns(&it.period, &stall.period()) > half_ns)
            {
                stalls.push(Stall {
                    key: Some(key),
                    ..stall
                });
            }
        }
        stalls
    }

    /// The longest part of a silence in which the nodes of a model could serve, if the rule does not allow it.
    fn stall_in(&self, silence: &Silence, model: &ClusterModel, quorum: Quorum) -> Option<Stall> {
        let (period, nodes) = search::longest(model, silence, quorum)?;
        (period.end - period.start > self.rule.limit_ns).then(|| Stall {
            is_undisturbed: self.model.whole(&period).is_some(),
            ..self.facts.stall(silence, period, &Vec::from_iter(nodes))
        })
    }

    /// The same for a promise that holds whenever no fault excuses an outage, whatever the state of the nodes.
    fn between_faults(&self, silence: &Silence, despite: &[String]) -> Option<Stall> {
        let node_count = self.facts.system.nodes.len();
        let silence = silence.as_if_all_were_asked(node_count, TURNING_NS_MAX);
        let stall_unless = |is_excuse: fn(&Excuse) -> bool| {
            let faults = self
                .facts
                .faults
                .iter()
                .filter(|it| !despite.contains(&it.kind));
            let excuses = faults.flat_map(|fault| &fault.excuses);
            let periods: Vec<Range<u64>> = excuses
                .filter(|excuse| {
                    excuse.behaviours.contains(&Behaviour::Outage) && is_excuse(excuse)
                })
                .map(|excuse| excuse.from_ns..excuse.until_ns.unwrap_or(u64::MAX))
                .collect();
            let model = ClusterModel::undisturbed(node_count)
                .unknown_in(self.blind)
                .unknown_in(&periods);
            self.stall_in(&silence, &model, Quorum::All)
        };

        let stall = stall_unless(|_| true).or_else(|| {
            let stall = stall_unless(|excuse| excuse.is_certain)?;
            Some(Stall {
                doubt: Some(StallDoubt::Fault),
                ..stall
            })
        })?;
        // It is not known which nodes could serve.
        Some(Stall {
            nodes: Vec::new(),
            processor_share: None,
            ..stall
        })
    }
}

/// True if the cluster, or one of its groups, has taken no write in a period that ends now, and could take one now.
pub(crate) fn is_under_way(
    system: &System,
    faults: &[FaultRecord],
    counts: &Counts,
    period: &Range<u64>,
) -> bool {
    let Counts {
        timeline, groups, ..
    } = counts;

    // If even a timeout would have come by now, the clients have stopped asking.
    let patience = system.definition.client.timeout.0 + Duration::from_secs(1);
    let asked_ns = period.end.saturating_sub(patience.as_nanos() as u64);
    let is_silent = |group| {
        let written_ns = timeline.last_write_ns(group);
        let ended_ns = timeline
            .current_silence(group)
            .map_or(written_ns, |it| it.end);
        written_ns < period.start && ended_ns > asked_ns
    };

    let now = period.end..period.end + 1;
    let all = (0..system.nodes.len()).collect();
    let could_serve = |model: &ClusterModel| model.majority(&now, &all).is_some();
    let model = ClusterModel::new(system, faults, &counts.exits, &counts.members);
    let layouts = [(0, groups.layout.clone())];
    let of_group = |number| model.of_group(system, groups.name(number), &layouts);

    (is_silent(None) && !system.definition.is_sharded() && could_serve(&model))
        || timeline
            .groups()
            .any(|number| is_silent(Some(number)) && could_serve(&of_group(number)))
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
            promise: None,
            has_ended: !silence.is_open,
            errors: silence.errors.clone(),
            processor_share: (measured_ns > 0).then(|| run_ms as f64 * 1e6 / measured_ns as f64),
        }
    }
}
