//! Sends the writes of the fault `ballast`. They are not recorded, and their keys belong to no workload.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ordeal_nemesis::Ballast;
use ordeal_system::generator::{self, Invocation};
use ordeal_system::{Client, Outcome, System};
use rand::distr::{Alphanumeric, SampleString};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};

/// Each has a connection of its own, and one write in flight.
const SENDERS_MAX: usize = 128;

/// A sender waits at least this long for an answer. Then it closes its connection, and sends its next write.
const PATIENCE_MIN: Duration = Duration::from_millis(100);

/// The senders stop when this is dropped.
pub(super) struct Sending {
    senders: JoinSet<()>,
    /// The writes that the system has not refused.
    taken: Arc<AtomicU64>,
}

impl Sending {
    pub(super) fn start(
        ballast: &Ballast,
        targets: &[String],
        system: &Arc<System>,
        seed: u64,
    ) -> Result<Sending, String> {
        // Only client programs have logs.
        let client = Client::new(system, Ballast::OPERATION, &BTreeMap::new(), Path::new(""))?;
        let client = Arc::new(client);
        let nodes = (0..system.nodes.len()).filter(|at| targets.contains(&system.nodes[*at].name));

        // Random text, because many systems compress their values.
        let mut random = generator::random(seed, "ballast", 0);
        let value: Arc<str> = Alphanumeric
            .sample_string(&mut random, ballast.bytes)
            .into();

        // Each sender has one write in a second, until there are too few senders for that.
        let count = (ballast.rate.0.ceil() as usize).clamp(1, SENDERS_MAX);
        let gap = Duration::from_secs_f64(1.0 / ballast.rate.0.max(1e-3));
        let (start, period) = (Instant::now(), gap * count as u32);

        let mut sending = Sending {
            senders: JoinSet::new(),
            taken: Arc::default(),
        };
        let keys = ballast.keys();
        for (number, node) in (0..count).zip(nodes.cycle()) {
            let (client, taken) = (Arc::clone(&client), Arc::clone(&sending.taken));
            let value = Arc::clone(&value);
            let mut turns = interval_at(start + gap * number as u32, period);
            turns.set_missed_tick_behavior(MissedTickBehavior::Skip);
            sending.senders.spawn(async move {
                let mut connection = client.connect(number, node);
                for key in (number..).step_by(count) {
                    turns.tick().await;
                    let write = Invocation {
                        key: Some(format!("ballast-{}", key % keys).into()),
                        ..Invocation::new(Ballast::OPERATION, &*value)
                    };
                    // It counts until it is refused, because the fault may end before its answer.
                    taken.fetch_add(1, Ordering::Relaxed);
                    let call = connection.call(number as u64, &write);
                    match timeout(period.max(PATIENCE_MIN), call).await {
                        Ok(answer) if answer.outcome == Outcome::Fail => {
                            taken.fetch_sub(1, Ordering::Relaxed);
                        }
                        Ok(_) => {}
                        Err(_abandoned) => connection = client.connect(number, node),
                    }
                }
            });
        }
        Ok(sending)
    }

    /// Returns the number of writes that the system has not refused.
    pub(super) async fn stop(mut self) -> u64 {
        self.senders.shutdown().await;
        self.taken.load(Ordering::Relaxed)
    }
}
