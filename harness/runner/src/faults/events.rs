//! Waits for events on single nodes. The injector observes log lines, calls and messages. The harness
//! observes statuses and the clients' operations.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use futures::future::{BoxFuture, select_all};
use ordeal_control::secrets;
use ordeal_nemesis::{Fault, Installed, LEADER_TIMEOUT, Nemesis, NemesisError, Target};
use ordeal_playbook::{Until, When};
use ordeal_store::verdict::Trigger;
use ordeal_system::{Group, GroupRef, Outcome, Probes, StatusCondition, System, generator};

use crate::tally::Tally;

#[derive(Debug, Clone)]
pub(super) struct Events {
    pub(super) nemesis: Arc<Nemesis>,
    pub(super) system: Arc<System>,
    pub(super) probes: Arc<Probes>,
    pub(super) tally: Arc<Tally>,
}

/// A wait for an event. It must be [ended](Events::end), because it may have frozen a daemon.
pub(super) struct Watch {
    pub(super) event: BoxFuture<'static, Result<Trigger, NemesisError>>,
    /// The watched nodes, if they were chosen at random.
    pub(super) drawn: Option<Vec<String>>,
    trigger: Option<u64>,
}

impl Events {
    /// Asks the nodes for the group that an entry names. If it `needs_leader`, an election may take a while.
    pub(super) async fn group(
        &self,
        wanted: Option<&GroupRef>,
        needs_leader: bool,
    ) -> Result<Option<Group>, NemesisError> {
        let Some(wanted) = wanted else {
            return Ok(None);
        };
        // A daemon may be frozen at its event, and would not answer.
        if !needs_leader
            && let Some(group) = self
                .tally
                .read(|it| it.groups.layout.find(wanted).ok()?.cloned())
        {
            return Ok(Some(group));
        }
        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            let layout = self.probes.layout().await;
            let is_late = Instant::now() >= deadline;
            // The nodes that answer now may not know all groups.
            let found = layout.find(wanted).or_else(|why| match wanted {
                GroupRef::Named(name)
                    if self.tally.read(|it| it.groups.reported.contains(name)) =>
                {
                    Ok(None)
                }
                _ => Err(NemesisError::BadOptions(why)),
            });
            match found? {
                Some(group) if is_late || !needs_leader || group.leader.is_some() => {
                    return Ok(Some(group.clone()));
                }
                None if is_late => return Err(NemesisError::NoTarget(wanted.to_string())),
                _ => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }

    /// Begins to watch the nodes in `watch`, or all. With `freeze`, the injector stops a daemon at its event.
    pub(super) async fn watch(
        &self,
        until: &Until,
        when: &When,
        seed: u64,
        freeze: bool,
    ) -> Result<Watch, NemesisError> {
        let nodes = when.watch.as_ref();
        let needs_leader = nodes.is_some_and(Target::needs_leader);
        let group = self.group(when.group.as_ref(), needs_leader).await?;
        let names = if let Some(target) = nodes {
            let mut random = generator::random(seed, "watch", 0);
            self.nemesis
                .choose(target, group.as_ref(), &mut random)
                .await?
        } else {
            let all = self.system.nodes.iter().map(|node| node.name.clone());
            all.filter(|node| group.iter().all(|it| it.has_node(node)))
                .collect()
        };
        let drawn = nodes.filter(|it| it.is_random()).map(|_| names.clone());
        let on_node = until.on_node(&self.system);
        let mut on_node = on_node.map_err(NemesisError::BadOptions)?.into_iter();
        if let Some(first) = on_node.next() {
            let then: Vec<_> = on_node.collect();
            let is_counted = first.skip > 0 || !then.is_empty();
            let count = match until {
                // The injector quotes the log line, which says more than its pattern.
                Until::Call(call) if is_counted => Some(call.after_log().to_string()),
                _ => None,
            };
            let trigger = ordeal_agent::Trigger {
                first,
                then,
                freeze,
            };
            let watch = self.arm(trigger, names, count).await?;
            return Ok(Watch { drawn, ..watch });
        }
        let (events, until) = (self.clone(), until.clone());
        let event = async move {
            let node = events
                .observe(&until, &names, group.map(|it| it.name))
                .await?;
            Ok(Trigger {
                node: events.system.nodes[node].name.clone(),
                matched: Vec::new(),
                condition: Some(until.to_string()),
            })
        };
        Ok(Watch {
            event: event.boxed(),
            drawn,
            trigger: None,
        })
    }

    /// Installs a fault. The target `there` stands for the node of its event.
    pub(super) async fn install(
        &self,
        fault: &Fault,
        event: Option<&Trigger>,
        group: Option<&Group>,
        seed: u64,
    ) -> Result<Installed, NemesisError> {
        let mut random = generator::random(seed, "targets", 0);
        let there = event.map(|it| it.node.clone());
        self.nemesis
            .install_at(fault, there, group, &mut random)
            .await
    }

    pub(super) async fn end(&self, watch: Watch) -> Result<(), NemesisError> {
        drop(watch.event);
        match watch.trigger {
            Some(id) => self.nemesis.heal(id).await.map(drop),
            None => Ok(()),
        }
    }

    /// `count` says which of several such events is meant.
    async fn arm(
        &self,
        trigger: ordeal_agent::Trigger,
        nodes: Vec<String>,
        count: Option<String>,
    ) -> Result<Watch, NemesisError> {
        let nemesis = Arc::clone(&self.nemesis);
        let id = nemesis.arm(trigger, nodes).await?;
        let event = async move {
            let (node, mut matched) = nemesis.fired(id).await?;
            // A secret cannot be recognised once a sentence has quoted it.
            for event in &mut matched {
                event.subject = secrets::mask_foreign(&event.subject).into_owned();
            }
            Ok(Trigger {
                node,
                matched,
                condition: count,
            })
        };
        Ok(Watch {
            event: event.boxed(),
            drawn: None,
            trigger: Some(id),
        })
    }

    /// Waits for a status or an operation, and returns the index of its node.
    async fn observe(
        &self,
        until: &Until,
        names: &[String],
        group: Option<String>,
    ) -> Result<usize, NemesisError> {
        let all = &self.system.nodes;
        let nodes: Vec<usize> = (0..all.len())
            .filter(|node| names.contains(&all[*node].name))
            .collect();
        let (f, outcome) = match until {
            Until::Ok(f) => (f, Outcome::Ok),
            Until::Fail(f) => (f, Outcome::Fail),
            Until::Info(f) => (f, Outcome::Info),
            Until::Writes(count) => {
                let writes = || self.tally.read(|it| it.writes_ok_in(group.as_deref()));
                let enough = writes().saturating_add(*count);
                while writes() < enough {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                return Ok(nodes[0]);
            }
            Until::Status(expression) => {
                let status = StatusCondition::new(&self.system, expression)
                    .map_err(NemesisError::BadOptions)?;
                let waiting: Vec<_> = nodes
                    .iter()
                    .map(|node| status.wait(&self.probes, &all[*node]).boxed())
                    .collect();
                return Ok(nodes[select_all(waiting).await.1]);
            }
            _ => unreachable!("the harness does not observe {until}"),
        };
        Ok(self.tally.next(f, outcome, nodes).await)
    }
}
