//! The watchdogs on the hosts. If the heartbeats of a harness stop, they heal all its faults.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use ordeal_agent::requests::faults::{Heartbeat, Unwatch, Watch};
use ordeal_control::cluster::Kind;
use ordeal_control::{Control, ControlError, Session};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};
use tracing::warn;

use super::Boots;

/// The heartbeats within one timeout.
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
    patience: Duration,
    /// One task for each host, so that a slow host does not delay the others.
    heartbeats: JoinSet<()>,
}

impl Watchdogs {
    pub(crate) async fn start(
        control: Arc<Control>,
        tag: String,
        boots: &Arc<Boots>,
    ) -> Result<Self, ControlError> {
        let patience = heartbeat_timeout(control.kind()) * u32::from(control.polling_factor());
        let mut watchdogs = Self {
            control,
            tag,
            patience,
            heartbeats: JoinSet::new(),
        };
        try_join_all(
            watchdogs
                .control
                .sessions()
                .map(|session| watchdogs.start_on(session)),
        )
        .await?;
        for session in watchdogs.control.sessions().cloned() {
            watchdogs.heartbeats.spawn(send_heartbeats(
                session,
                Arc::clone(boots),
                watchdogs.tag.clone(),
                patience / HEARTBEATS,
            ));
        }
        Ok(watchdogs)
    }

    /// Starts the watchdog of one host. A reboot ends it.
    pub(crate) async fn start_on(&self, session: &Session) -> Result<(), ControlError> {
        session
            .ask(Watch {
                tag: self.tag.clone(),
                patience: self.patience,
            })
            .await
    }

    /// Those of the hosts that `still_have_faults` stay, and heal them.
    pub(crate) async fn stop(mut self, still_have_faults: &[String]) {
        self.heartbeats.shutdown().await;
        let healed = self
            .control
            .sessions()
            .filter(|it| !still_have_faults.contains(&it.host().name));
        let stopping = healed.map(async |session| {
            if let Err(error) = session
                .ask(Unwatch {
                    tag: self.tag.clone(),
                })
                .await
            {
                warn!(host = session.name(), %error, "failed to stop a watchdog; it will time out");
            }
        });
        join_all(stopping).await;
    }
}

async fn send_heartbeats(session: Arc<Session>, boots: Arc<Boots>, tag: String, period: Duration) {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The watchdog has only just started.
    ticks.reset();
    let mut has_failed = false;
    loop {
        ticks.tick().await;
        let _up = boots.of(session.name()).read().await;
        let sent = session.ask(Heartbeat { tag: tag.clone() }).await;
        if !std::mem::replace(&mut has_failed, sent.is_err())
            && let Err(error) = sent
        {
            warn!(host = session.name(), %error, "failed to send a heartbeat to a watchdog");
        }
    }
}
