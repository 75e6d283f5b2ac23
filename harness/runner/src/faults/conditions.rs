//! The conditions `after:` and `until:` of a playbook.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::future::OptionFuture;
use ordeal_nemesis::NemesisError;
use ordeal_playbook::{Cast, Until, When};
use ordeal_system::Members;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::events::Events;

/// How often a fault checks its condition.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Checks conditions on the running system.
#[derive(Debug, Clone)]
pub(super) struct Conditions {
    pub(super) events: Events,
    pub(super) members: Option<Arc<Members>>,
    /// The tasks that wait for events. Each ends with its event, or when its condition is dropped.
    watching: Arc<Mutex<JoinSet<Result<(), NemesisError>>>>,
}

/// A condition that a fault or an operator waits for.
#[derive(Debug, Clone)]
pub(super) struct Condition {
    until: Until,
    /// The leader at the start, for `new-leader`.
    old_leader: Option<String>,
    /// True once the event has happened.
    happened: watch::Receiver<bool>,
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.until.fmt(f)
    }
}

impl Conditions {
    pub(super) fn new(events: Events, members: Option<Arc<Members>>) -> Conditions {
        Conditions {
            events,
            members,
            watching: Arc::default(),
        }
    }

    /// Gives the parts to the nodes as they are now. None if the system should have a leader, and reports none.
    pub(super) async fn cast(&self) -> Option<Cast> {
        let Events { system, probes, .. } = &self.events;
        let members = OptionFuture::from(self.members.as_ref().map(|it| it.configuration()));
        let (members, mut leader) = tokio::join!(members, probes.leader());
        if system.definition.leader.is_some() && system.servers().len() > 1 {
            let deadline = Instant::now() + ordeal_nemesis::LEADER_TIMEOUT;
            while leader.is_none() && Instant::now() < deadline {
                tokio::time::sleep(POLL_INTERVAL).await;
                leader = probes.leader().await;
            }
            leader.as_ref()?;
        }
        let nodes: Vec<String> = system.nodes.iter().map(|it| it.name.clone()).collect();
        let mut voters: Vec<String> = system
            .servers()
            .iter()
            .map(|at| nodes[*at].clone())
            .collect();
        if let Some(now) = members.flatten() {
            voters.retain(|it| now.voters.contains(it));
        }
        let voters = if voters.is_empty() { &nodes } else { &voters };
        Some(Cast::new(&nodes, voters, leader.as_ref()))
    }

    /// Starts waiting for the `until:` of a fault.
    pub(super) async fn until(&self, when: &When, seed: u64) -> Option<Condition> {
        self.start(when.until.as_ref(), when, seed).await
    }

    /// Starts waiting for a condition.
    pub(super) async fn start(
        &self,
        until: Option<&Until>,
        when: &When,
        seed: u64,
    ) -> Option<Condition> {
        let until = until?.clone();
        let old_leader = match until {
            Until::NewLeader => self.events.probes.leader().await,
            _ => None,
        };
        let (happen, happened) = watch::channel(false);
        if until.is_event() {
            let events = self.events.clone();
            let watch = events.watch(&until, when.watch.as_ref(), seed, false).await;
            let waiting = async move {
                let mut watch = watch?;
                let result = tokio::select! {
                    event = &mut watch.event => event.map(|_| happen.send_modify(|it| *it = true)),
                    () = happen.closed() => Ok(()),
                };
                result.and(events.end(watch).await)
            };
            self.watching
                .lock()
                .expect("no holder panics")
                .spawn(waiting);
        }
        Some(Condition {
            until,
            old_leader,
            happened,
        })
    }

    /// Waits until no event is watched any more, and returns the failures. All conditions must have been
    /// dropped.
    pub(super) async fn finish(&self) -> Vec<NemesisError> {
        let watching = std::mem::take(&mut *self.watching.lock().expect("no holder panics"));
        let errors = watching
            .join_all()
            .await
            .into_iter()
            .filter_map(Result::err);
        errors.filter(|error| !error.is_only_bad_timing()).collect()
    }

    pub(super) async fn is_met(&self, condition: &Condition) -> bool {
        match &condition.until {
            Until::Leader => self.events.probes.leader().await.is_some(),
            Until::NewLeader => {
                let leader = self.events.probes.leader().await;
                leader.is_some() && leader != condition.old_leader
            }
            Until::Ready => self.events.probes.all_ready().await,
            Until::Voters(count) => {
                let Some(members) = &self.members else {
                    return false;
                };
                let now = members.configuration().await;
                now.is_some_and(|now| !now.changing && now.voters.len() == *count)
            }
            Until::CaughtUp(node) => match &self.members {
                Some(members) => members.has_caught_up(node).await,
                None => false,
            },
            _ => *condition.happened.borrow(),
        }
    }
}
