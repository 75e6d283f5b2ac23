//! The conditions `after:` and `until:` of a playbook.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::future::OptionFuture;
use ordeal_nemesis::NemesisError;
use ordeal_playbook::{Cast, Until, When};
use ordeal_system::{Group, GroupRef, Layout, Members};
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
    group: Option<GroupRef>,
    /// The groups at the start, for `new-leader`.
    before: Vec<Group>,
    /// True once the event has happened.
    happened: watch::Receiver<bool>,
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.until.fmt(f)
    }
}

/// One group, or else all. Empty if that group does not exist, which the installation of the fault reports.
fn in_scope(layout: &Layout, wanted: Option<&GroupRef>) -> Vec<Group> {
    match wanted {
        Some(wanted) => layout.find(wanted).into_iter().flatten().cloned().collect(),
        None => layout.groups.clone(),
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

    /// Gives the parts to the nodes as they are now, within one group. Unless an entry names it, that is the group of the
    /// latest write, because others may have no keys. None if the group should have a leader, and no node reports one.
    pub(super) async fn cast(&self, wanted: Option<&GroupRef>) -> Option<Cast> {
        let Events {
            system,
            probes,
            tally,
            ..
        } = &self.events;
        let written = tally.read(|it| {
            it.groups
                .last_written()
                .map(|it| GroupRef::Named(it.into()))
        });
        let wanted = wanted.or(written.as_ref());
        let led = |layout: &Layout| {
            let mut groups = in_scope(layout, wanted).into_iter();
            groups.find(|it| it.leader.is_some())
        };
        let members = OptionFuture::from(self.members.as_ref().map(|it| it.configuration()));
        let (members, mut layout) = tokio::join!(members, probes.layout());
        if system.definition.has_leader() && system.servers().len() > 1 {
            let deadline = Instant::now() + ordeal_nemesis::LEADER_TIMEOUT;
            while led(&layout).is_none() && Instant::now() < deadline {
                tokio::time::sleep(POLL_INTERVAL).await;
                layout = probes.layout().await;
            }
            led(&layout)?;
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
        Some(match led(&layout) {
            Some(group) if layout.groups.len() > 1 => Cast::within(&group, &layout, &nodes, voters),
            group => Cast::new(&nodes, voters, group.and_then(|it| it.leader).as_ref()),
        })
    }

    /// The groups that a condition is about, as the nodes report them now.
    async fn groups(&self, wanted: Option<&GroupRef>) -> Vec<Group> {
        in_scope(&self.events.probes.layout().await, wanted)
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
        let before = match until {
            Until::NewLeader => self.groups(when.group.as_ref()).await,
            _ => Vec::new(),
        };
        let (happen, happened) = watch::channel(false);
        if until.is_event() {
            let events = self.events.clone();
            let watch = events.watch(&until, when, seed, false).await;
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
            group: when.group.clone(),
            before,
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
            Until::Leader | Until::NewLeader => {
                let is_as_before = |group: &Group| {
                    let mut before = condition.before.iter();
                    before.any(|earlier| {
                        earlier.name == group.name
                            && group
                                .claimants()
                                .all(|node| earlier.claimants().any(|it| it == node))
                    })
                };
                let now = self.groups(condition.group.as_ref()).await;
                now.iter()
                    .any(|it| it.leader.is_some() && !is_as_before(it))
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
