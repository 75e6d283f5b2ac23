//! The watchdogs on the hosts. If the heartbeats of a harness stop, they heal all its faults.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use ordeal_control::cluster::Kind;
use ordeal_control::{Call, Control, ControlError, Session};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};
use tracing::warn;

use super::reply::Reply;
use super::{Agent, Boots, PATH};

/// The heartbeats within one timeout. Each is a command, which can take a second of a slow host's processor.
const HEARTBEATS: u32 = 5;

/// How long a watchdog waits for a heartbeat before it heals. Remote hosts may be slower to reach.
fn heartbeat_timeout(kind: Kind) -> Duration {
    Duration::from_secs(match kind {
        Kind::Lab => 10,
        Kind::Inventory | Kind::Containers | Kind::Services => 40,
    })
}

/// The watchdogs on all hosts, and the tasks that send them heartbeats.
#[derive(Debug)]
pub(crate) struct Watchdogs {
    control: Arc<Control>,
    tag: String,
    /// How long they wait for a heartbeat.
    seconds: String,
    /// One task for each host, so that a slow host does not delay the others.
    heartbeats: JoinSet<()>,
}

impl Watchdogs {
    /// Deploys the agent to all hosts and starts the watchdogs. Also returns the replies of each host,
    /// which describe its addresses.
    pub(crate) async fn start(
        control: Arc<Control>,
        tag: String,
        boots: &Arc<Boots>,
    ) -> Result<(Self, Vec<Vec<Reply>>), ControlError> {
        let factor = u32::from(control.polling_factor());
        let timeout = heartbeat_timeout(control.kind()) * factor;
        let seconds = timeout.as_secs().to_string();
        let replies = try_join_all(control.sessions().map(async |session| {
            let agent = Agent::deploy(session, &tag).await?;
            agent.call(&["watch", &tag, &seconds]).await
        }))
        .await?;
        let heartbeats = control
            .sessions()
            .map(|session| {
                send_heartbeats(
                    Arc::clone(session),
                    Arc::clone(boots),
                    tag.clone(),
                    (timeout / HEARTBEATS, timeout / 2),
                )
            })
            .collect();
        let watchdogs = Self {
            control,
            tag,
            seconds,
            heartbeats,
        };
        Ok((watchdogs, replies))
    }

    /// Starts the watchdog of a host that has rebooted, and has the agent again.
    pub(crate) async fn restart(&self, agent: Agent<'_>) -> Result<(), ControlError> {
        agent
            .call(&["watch", &self.tag, &self.seconds])
            .await
            .map(drop)
    }

    pub(crate) async fn stop(mut self) {
        self.heartbeats.shutdown().await;
        let stopping = self.control.sessions().map(async |session| {
            let agent = Agent {
                session,
                tag: &self.tag,
            };
            if let Err(error) = agent.call(&["unwatch", agent.tag]).await {
                warn!(host = session.name(), %error, "failed to stop a watchdog; it will time out");
            }
        });
        join_all(stopping).await;
    }
}

async fn send_heartbeats(
    session: Arc<Session>,
    boots: Arc<Boots>,
    tag: String,
    (period, limit): (Duration, Duration),
) {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The watchdog has only just started.
    ticks.reset();
    for number in 1_u64.. {
        ticks.tick().await;
        let _up = boots.of(session.name()).read().await;
        let number = number.to_string();
        let call = Call::new(["sh", PATH, "refresh", &tag, &number]).limit(limit);
        if let Err(error) = session.run_with(call).await {
            warn!(host = session.name(), %error, "failed to send a heartbeat to a watchdog");
        }
    }
}
