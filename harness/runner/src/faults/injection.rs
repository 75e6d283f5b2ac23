//! The nemesis of a run, and the account of what it did.

use std::sync::Arc;

use ordeal_control::journal::Journal;
use ordeal_nemesis::{Leaders, Nemesis};
use ordeal_store::verdict::FaultRecord;
use ordeal_system::{Configuration, Members, Probes};

use super::chain;
use super::conditions::Conditions;
use super::events::Events;
use super::launchers::Launchers;
use super::turns::Turns;
use crate::plan::Plan;
use crate::{Deployed, RunContext};

/// It outlives the phases of a run, so that faults are healed and reported even after a panic.
#[derive(Debug)]
pub(crate) struct Injection {
    nemesis: Arc<Nemesis>,
    pub(super) conditions: Conditions,
    launchers: Launchers,
    pub(crate) turns: Turns,
    /// Those of the final heal.
    errors: Vec<String>,
}

/// Finds the leaders, for faults with the target `leader`.
fn leaders(probes: &Arc<Probes>) -> Leaders {
    let probes = Arc::clone(probes);
    Arc::new(move || {
        let probes = Arc::clone(&probes);
        Box::pin(async move { probes.leaders().await })
    })
}

impl Injection {
    pub(crate) fn new(
        context: &RunContext<'_>,
        deployed: &Deployed,
        launchers: Launchers,
    ) -> anyhow::Result<Self> {
        let plan = context.plan;
        let Deployed {
            control,
            deployment,
            probes,
            tally,
            ..
        } = deployed.clone();
        let system = Arc::clone(&plan.system);
        let members = Members::new(system.clone(), probes.clone(), Some(deployment.clone()));
        let members = members.map_err(anyhow::Error::msg)?.map(Arc::new);
        let journal = Journal::create(context.folder.path(), &plan.hosts_of(context.cluster))?;
        let daemons = deployment.daemons().clone();
        let nemesis = Nemesis::new(control, journal, daemons, leaders(&probes))
            .with_deployment(deployment, Arc::clone(&probes))
            .with_members(members.clone(), plan.members_change());
        let nemesis = Arc::new(nemesis.with_system(&plan.system));
        let events = Events {
            nemesis: Arc::clone(&nemesis),
            system,
            probes,
            tally,
        };
        let conditions = Conditions::new(events, members);
        Ok(Injection {
            nemesis,
            turns: Turns::new(plan, conditions.clone()),
            conditions,
            launchers,
            errors: Vec::new(),
        })
    }

    /// Prepares the hosts, so that the first fault is not delayed.
    pub(crate) async fn prepare(&mut self, plan: &Plan) -> anyhow::Result<()> {
        self.nemesis.prepare().await?;
        for entry in plan.loaded.playbook.faults.iter() {
            self.nemesis.can(&entry.fault).await?;
        }
        self.launchers.survey(&self.nemesis).await?;
        self.turns.set_launchers(self.launchers.clone());
        Ok(())
    }

    /// The turns so far. Those of the entries with `from` come first.
    pub(crate) fn records(&self) -> Vec<FaultRecord> {
        self.turns.board().borrow().records.clone()
    }

    /// Ends all turns, and heals the faults that have no end in the history, as after an error.
    pub(crate) async fn heal_rest(&mut self) {
        self.turns.end().await;
        let failures = self
            .nemesis
            .heal_all()
            .await
            .into_iter()
            .filter_map(Result::err);
        self.errors
            .extend(failures.map(|error| chain("cannot heal all faults", &error)));
    }

    /// True if [`heal_rest`](Self::heal_rest) has left a fault.
    pub(crate) fn has_failed_to_heal(&self) -> bool {
        !self.errors.is_empty()
    }

    /// The kernel's ID of the last boot of a host that a fault has caused.
    pub(crate) async fn last_boot(&self, host: &str) -> Option<String> {
        self.nemesis.last_boot(host).await
    }

    /// Whom to ask for the members. None unless the plan or an operator may have changed them: the system
    /// must not drop a member on its own.
    pub(crate) fn changing_members(&self, context: &RunContext<'_>) -> Option<Arc<Members>> {
        let may_change = context.plan.members_change() || context.has_operator_actions();
        self.conditions.members.clone().filter(|_| may_change)
    }

    /// The members now. None if the system is [not asked](Self::changing_members), or does not answer.
    pub(crate) async fn configuration(&self, context: &RunContext<'_>) -> Option<Configuration> {
        self.changing_members(context)?.configuration().await
    }

    /// Returns the records of all faults, and the harness's errors. Call [`heal_rest`](Self::heal_rest) first.
    pub(crate) async fn close(self) -> (Vec<FaultRecord>, Vec<String>) {
        let (records, mut errors) = (self.records(), self.turns.board().borrow().errors.clone());
        errors.extend(self.errors);
        drop((self.conditions, self.turns));
        if let Ok(nemesis) = Arc::try_unwrap(self.nemesis) {
            nemesis.close().await;
        }
        (records, errors)
    }
}
