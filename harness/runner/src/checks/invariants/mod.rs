//! Polls the Raft state of every node during a run, and checks the protocol's invariants.
//!
//! This detects a violation when it happens. Clients notice only if further faults turn it into
//! lost data.

mod rules;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join_all;
use ordeal_checker::Verdict;
use ordeal_control::names;
use ordeal_store::verdict::{INVARIANTS, Property};
use ordeal_system::{Probes, RaftProbe};
use tokio::task::JoinSet;

use crate::ending::{Cause, Ending};
use crate::monitors::lifecycle::{Monitor, Stop, stopped};
use crate::plan::Plan;
use crate::recorder::Recorder;
use rules::{Invariants, Sample};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Nodes with very many groups are asked less often.
const INTERVAL_PER_GROUP: Duration = Duration::from_millis(5);

#[derive(Default)]
struct Observed {
    invariants: Invariants,
    /// The errors of the nodes whose last answer could not be read.
    errors: BTreeMap<String, String>,
    /// The nodes that have reported the state of a group.
    sampled: BTreeSet<String>,
}

/// Polls the nodes until it is finished. Must be called before the first fault. Returns `None` if the
/// system has no Raft state.
pub(crate) async fn start(
    plan: &Plan,
    probes: &Arc<Probes>,
    recorder: &Arc<Recorder>,
    ending: &Ending,
) -> anyhow::Result<Option<Monitor<Property>>> {
    let observed = Arc::<Mutex<Observed>>::default();
    let mut pollers = Vec::new();
    for node in &plan.system.nodes {
        let Some(probe) = RaftProbe::new(probes, node).map_err(anyhow::Error::msg)? else {
            return Ok(None);
        };
        pollers.push(Poller {
            node: node.name.clone(),
            probe,
            recorder: Arc::clone(recorder),
            observed: Arc::clone(&observed),
            ending: plan.stop_on_violation.then(|| ending.clone()),
        });
    }
    join_all(pollers.iter_mut().map(Poller::poll)).await;
    let mut faults = plan.loaded.playbook.faults.iter();
    if faults.all(|entry| entry.fault.strain().keeps_synced_data()) {
        observed
            .lock()
            .expect("no holder panics")
            .invariants
            .trust_disks();
    }
    Ok(Some(Monitor::start(|stop| async move {
        let polling: JoinSet<()> = pollers.into_iter().map(|it| it.run(stop.clone())).collect();
        let nodes = polling.join_all().await.len();
        judge(&observed.lock().expect("no holder panics"), nodes)
    })))
}

fn judge(observed: &Observed, nodes: usize) -> Property {
    if observed.errors.len() == nodes
        && observed.invariants.violations.is_empty()
        && let Some((node, why)) = observed.errors.first_key_value()
    {
        let reason = format!(
            "cannot read the Raft state of any node: {node}: {why}; check `raft:` in the system file"
        );
        return Property::new(INVARIANTS, Verdict::Unknown, Some(reason));
    }
    if observed.sampled.is_empty() {
        let reason =
            "no node reported the state of a Raft group; check `raft.groups` in the system file";
        return Property::new(INVARIANTS, Verdict::Unknown, Some(reason.into()));
    }
    let mut property = Property::observed(INVARIANTS, &observed.invariants.violations);
    let nodes = observed.errors.keys();
    let unread = names::join(nodes.filter(|it| !observed.sampled.contains(*it)), ", ");
    if !unread.is_empty() {
        let cause = format!("the state of {unread} was never read");
        property.add_gap(cause, "check `raft:` with `ordeal try`");
    }
    property
}

struct Poller {
    node: String,
    probe: RaftProbe,
    recorder: Arc<Recorder>,
    observed: Arc<Mutex<Observed>>,
    /// Set if a violation ends the run.
    ending: Option<Ending>,
}

impl Poller {
    /// Asks once more at the end, so that even the briefest time after a restart is checked.
    async fn run(mut self, stop: Stop) {
        while !*stop.borrow() {
            let groups = self.poll().await;
            let pause = POLL_INTERVAL.max(INTERVAL_PER_GROUP * groups);
            let _ = tokio::time::timeout(pause, stopped(stop.clone())).await;
        }
        // The first question fails if a restart has closed the connection.
        if self.poll().await == 0 {
            self.poll().await;
        }
    }

    /// Checks one answer. Returns its number of groups.
    async fn poll(&mut self) -> u32 {
        let asked_ns = self.recorder.now_ns();
        let answer = self.probe.ask().await;
        let answered_ns = self.recorder.now_ns();
        let mut observed = self.observed.lock().expect("no holder panics");
        let states = match answer {
            Ok(states) => states,
            Err(why) => {
                observed.errors.entry(self.node.clone()).or_insert(why);
                return 0;
            }
        };
        observed.errors.remove(&self.node);
        let groups = states.len() as u32;
        if groups > 0 {
            observed.sampled.insert(self.node.clone());
        }
        for (group, state) in states.into_iter().enumerate() {
            let (node, connection) = (self.node.clone(), self.probe.connection());
            observed.invariants.check(
                group,
                Sample {
                    node,
                    connection,
                    asked_ns,
                    answered_ns,
                    state,
                },
            );
        }
        if let Some(violation) = observed.invariants.violations.first()
            && let Some(ending) = self.ending.take()
        {
            ending.add(Cause::Violation(violation.description.clone()));
        }
        groups
    }
}
