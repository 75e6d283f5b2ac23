//! What is observed during a run, apart from its history.

use std::time::Instant;

use anyhow::Result;
use ordeal_playbook::Expect;
use ordeal_store::verdict::{FaultRecord, Gap, GaugeSeries, Property, Stall, excuses};
use ordeal_system::Layout;

use super::checks::{crashes, recovery, resumption, stalls};
use super::faults::effects;
use super::monitors::advances::Advances;
use super::monitors::contact::Contacts;
use super::plan::Plan;
use super::tally::Counts;
use super::{assertions, commands};

#[derive(Debug, Default)]
pub(super) struct Observations {
    pub(super) errors: Vec<String>,
    pub(super) gaps: Vec<Gap>,
    /// True once the system has come up.
    pub(super) has_been_ready: bool,
    /// The clients did not work, so their history proves nothing about the system.
    pub(super) clients_failed: bool,
    /// Something outside the plan that happened to the nodes. They are not to blame for anything then.
    pub(super) disturbance: Option<String>,
    pub(super) faults: Vec<FaultRecord>,
    /// The nodes that the system does not count as members at the end.
    pub(super) departed: Vec<String>,
    pub(super) gauges: GaugeSeries,
    pub(super) advances: Advances,
    /// The groups from each time on.
    pub(super) layouts: Vec<(u64, Layout)>,
    pub(super) contacts: Contacts,
    pub(super) stalls: Vec<Stall>,
    pub(super) setbacks: Vec<stalls::Setback>,
    pub(super) crashes: crashes::Evidence,
    /// None if the run ended early.
    pub(super) recovery: Option<recovery::Observed>,
    /// The comparison of the nodes' data, if there was one.
    pub(super) replicas: Option<Property>,
    pub(super) invariants: Option<Property>,
    pub(super) assertions: Option<assertions::Judged>,
    pub(super) commands: commands::Judged,
    /// Time 0 of the history.
    pub(super) began: Option<Instant>,
}

impl Observations {
    /// Collects an error, so that the run can go on.
    pub(super) fn collect<T>(&mut self, result: Result<T>) -> Option<T> {
        result
            .map_err(|error| self.errors.push(format!("{error:#}")))
            .ok()
    }

    /// Adds what is only known when the run is over: the excuses, the stalls, and the data that cannot be read.
    pub(super) fn settle(&mut self, plan: &Plan, counts: &Counts) {
        excuses::settle(&mut self.faults, &self.departed);
        effects::record_failovers(&mut self.faults, &self.layouts);
        self.settle_progress(plan, counts);
        self.gaps.extend(super::gaps::of_parts(plan, &self.faults));
        self.gaps.extend(super::gaps::of_outcomes(plan, counts));
        self.gaps
            .extend(super::gaps::of_bypassed_nodes(plan, counts));
        if let Some(observed) = &mut self.recovery {
            for unread in counts.readback.unread() {
                let workload = plan.loaded.playbook.workloads[unread.workload].kind.name();
                if observed
                    .problems
                    .iter()
                    .all(|it| it.node.is_none() || it.node != unread.node)
                {
                    observed
                        .problems
                        .push(recovery::Problem::of_unread(&unread, workload));
                }
            }
        }
    }

    fn settle_progress(&mut self, plan: &Plan, counts: &Counts) {
        resumption::record(&mut self.faults, &counts.timeline);

        let facts = stalls::Facts {
            system: &plan.system,
            faults: &self.faults,
            exits: &self.crashes.exits,
            members: &counts.members,
            layouts: &self.layouts,
            groups: &counts.groups,
            contacts: &self.contacts,
            timeline: &counts.timeline,
        };
        let promise = plan.loaded.playbook.expect.available.as_ref();
        self.stalls = stalls::find(&facts, promise);
        self.setbacks = stalls::setbacks::find(&facts, &self.advances);
        let blind = stalls::blind_periods(&self.contacts, &self.faults);
        self.gaps.extend(super::gaps::of_contact(&blind, promise));
    }

    /// The reason why the history proves nothing about the system, if there is one.
    pub(super) fn why_unreliable(&self) -> Option<String> {
        let of_clients = self
            .clients_failed
            .then(|| "the clients did not work".into());
        self.disturbance.clone().or(of_clients)
    }

    /// The properties that do not depend on the history.
    pub(super) fn properties(
        &self,
        expect: &Expect,
        counts: &Counts,
        logs: stalls::Logs<'_>,
    ) -> Vec<Property> {
        let mut properties = self.commands.properties.clone();
        properties.extend(self.assertions.iter().map(|it| it.property.clone()));
        properties.push(crashes::judge(expect.crashes, &self.crashes, &self.faults));
        properties.extend(self.invariants.clone());
        properties.extend(self.replicas.clone());

        let observed = self.recovery.as_ref();
        let recovery =
            observed.map(|it| recovery::judge(expect.unrecovered, it, &self.crashes, &self.faults));
        let has_problems = observed.is_some_and(|it| !it.problems.is_empty());
        let troubled = recovery.as_ref().filter(|_| has_problems);
        let promise = expect.available.as_ref();
        properties.extend(stalls::properties(
            &self.stalls,
            promise,
            counts,
            troubled,
            logs,
        ));
        // A cluster that does not recover has a better account of the same trouble.
        if troubled.is_none() {
            stalls::setbacks::add_to(&mut properties, &self.setbacks, logs);
        }
        properties.extend(recovery);
        properties
    }
}
