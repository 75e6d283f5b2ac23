//! What is observed during a run, apart from its history.

use std::time::Instant;

use anyhow::Result;
use ordeal_checker::Verdict;
use ordeal_playbook::Expect;
use ordeal_store::verdict::{FaultRecord, Gap, GaugeSeries, Property, Resumed, Stall, excuses};
use ordeal_system::Layout;

use super::checks::{availability, crashes, recovery, stalls};
use super::faults::effects;
use super::monitors::contact::Contacts;
use super::plan::Plan;
use super::tally::{Access, Counts};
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
    /// The groups from each time on.
    pub(super) layouts: Vec<(u64, Layout)>,
    pub(super) contacts: Contacts,
    pub(super) stalls: Vec<Stall>,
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
        let silences = &counts.silences;
        for fault in self.faults.iter_mut().filter(|it| it.is_effective()) {
            let period = fault.start_ns..fault.end_ns.unwrap_or(u64::MAX);
            fault.resumed = Some(Resumed {
                writes_ms: silences.resumed_after_ms(Access::Write, &period),
                reads_ms: silences.resumed_after_ms(Access::Read, &period),
            });
        }
        let facts = stalls::Facts {
            system: &plan.system,
            faults: &self.faults,
            exits: &self.crashes.exits,
            members: &counts.members,
            layouts: &self.layouts,
            groups: &counts.groups,
            contacts: &self.contacts,
            silences,
        };
        let promise = plan.loaded.playbook.expect.available.as_ref();
        self.stalls = stalls::find(&facts, promise);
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
        let promise = expect.available.as_ref();
        let (promised, mut others): (Vec<&Stall>, _) = self
            .stalls
            .iter()
            .partition(|it| stalls::is_promised(it, promise));
        if let Some(promise) = promise {
            let between_faults = promise.during.is_none().then(|| {
                let blind = stalls::blind_periods(&self.contacts, &self.faults);
                availability::judge(promise, &counts.writes, &self.faults, &blind)
            });
            let mut property = match between_faults {
                Some(violated) if violated.verdict == Verdict::Invalid => {
                    others.clear();
                    violated
                }
                Some(property) if promised.is_empty() => property,
                _ => stalls::judge(promise, &promised, logs),
            };
            let note = stalls::note_on_outage(promise, &counts.silences);
            let is_valid = property.verdict == Verdict::Valid;
            property.report.notes.extend(note.filter(|_| is_valid));
            properties.push(property);
        }
        // The property `recovery` tells of a cluster that never serves again.
        let has_recovered = self
            .recovery
            .as_ref()
            .is_none_or(|it| it.problems.is_empty());
        others.retain(|it| it.has_ended || has_recovered);
        properties.extend(stalls::report(&others, logs));
        let judge = |it| recovery::judge(expect.unrecovered, it, &self.crashes, &self.faults);
        properties.extend(self.recovery.as_ref().map(judge));
        properties
    }
}
