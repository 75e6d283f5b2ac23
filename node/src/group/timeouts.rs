//! Adaptive timeouts: on slow links, heartbeats are sent less often and elections wait longer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use raft::NodeId;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{AddressBook, PeerRequest};
use crate::config::Times;
use crate::transport::Transport;

const MEASURE_INTERVAL: Duration = Duration::from_secs(1);
/// A peer that takes longer to respond counts as unreachable, not as slow.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const HEARTBEATS_PER_ELECTION_TIMEOUT: u32 = 10;
/// Each measurement has a weight of `1 / SMOOTHING` in the moving average.
const SMOOTHING: u32 = 8;

/// Heartbeat interval and range of election timeouts, in ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ticks {
    pub(super) heartbeat: u32,
    pub(super) election_min: u32,
    pub(super) election_max: u32,
}

impl Ticks {
    /// One heartbeat per round trip and ten per election timeout, but neither less than configured.
    /// The heartbeat interval is at most half of the configured election timeout, since a peer
    /// whose own links are fast still uses that one.
    pub(super) fn for_round_trip(round_trip: Duration, times: &Times) -> Ticks {
        let tick = Duration::from_millis(times.tick_ms).as_nanos();
        let round_trip = u32::try_from(round_trip.as_nanos().div_ceil(tick)).unwrap_or(u32::MAX);
        let (min, max) = (times.heartbeat_ticks, times.election_ticks / 2);
        let heartbeat = round_trip.clamp(min, max.max(min));
        let election_min = times
            .election_ticks
            .max(HEARTBEATS_PER_ELECTION_TIMEOUT * heartbeat);
        Ticks {
            heartbeat,
            election_min,
            election_max: 2 * election_min,
        }
    }
}

/// Publishes the average round trip to the slowest peer, until the receiver is dropped.
pub(super) async fn measure_round_trips(
    own: NodeId,
    transport: Arc<Transport>,
    addresses: Arc<AddressBook>,
    slowest: watch::Sender<Duration>,
) {
    let mut averages: BTreeMap<NodeId, Duration> = BTreeMap::new();
    while !slowest.is_closed() {
        let peers = addresses.all();
        averages.retain(|peer, _| peers.contains_key(peer));
        let mut measurements = JoinSet::new();
        for peer in peers.into_keys().filter(|peer| *peer != own) {
            let transport = Arc::clone(&transport);
            measurements.spawn(async move { Some((peer, round_trip(&transport, peer).await?)) });
        }
        for (peer, measured) in measurements.join_all().await.into_iter().flatten() {
            let average = averages.entry(peer).or_insert(measured);
            *average = (*average * (SMOOTHING - 1) + measured) / SMOOTHING;
        }
        slowest.send_replace(averages.values().max().copied().unwrap_or_default());
        tokio::time::sleep(MEASURE_INTERVAL).await;
    }
}

async fn round_trip(transport: &Transport, peer: NodeId) -> Option<Duration> {
    let request = PeerRequest::GetIncarnation.encode(0);
    let sent = Instant::now();
    transport
        .request(peer, &request, RESPONSE_TIMEOUT)
        .await
        .ok()?;
    Some(sent.elapsed())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::TimeoutMode;

    #[test]
    fn slow_links_increase_the_timeouts_within_bounds() {
        let times = Times {
            tick_ms: 10,
            heartbeat_ticks: 5,
            election_ticks: 50,
            timeouts: TimeoutMode::Auto,
            lease_drift_percent: 10,
            timeout_ms: 5_000,
        };
        let ticks = |round_trip_ms| {
            let ticks = Ticks::for_round_trip(Duration::from_millis(round_trip_ms), &times);
            (ticks.heartbeat, ticks.election_min, ticks.election_max)
        };
        assert_eq!(ticks(0), (5, 50, 100));
        assert_eq!(ticks(50), (5, 50, 100));
        assert_eq!(ticks(101), (11, 110, 220));
        assert_eq!(ticks(2_000), (25, 250, 500));
    }
}
