//! Clusters without faults, on whose links an entry or a snapshot takes many election timeouts.

use raft::{Index, NodeId};

use super::bandwidth::Bandwidth;
use super::cluster::Cluster;
use super::network::Network;
use super::state_machine::{Action, Command};

const SECOND_US: u64 = 1_000_000;
const BYTES_PER_SECOND: u64 = 20_000;

/// A deliberate mistake of the runtime around `raft`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    HeartbeatsBehindEntries,
    /// The log is compacted without regard to [`raft::Raft::first_needed`].
    NeededEntriesCompacted,
}

/// Three voters, of which a follower is down.
struct Start {
    cluster: Cluster,
    leader: NodeId,
    follower: NodeId,
}

fn start(seed: u64, mistake: Option<Mistake>) -> Start {
    let mut cluster = Cluster::new(seed, &|setup| {
        setup.voters = 3;
        setup.learners = 0;
        setup.config.pre_vote = true;
        setup.config.pipelining = true;
        setup.config.uncommitted_max_bytes = 1 << 20;
        setup.snapshot_interval = 10;
        setup.keeps_needed_entries = mistake != Some(Mistake::NeededEntriesCompacted);
        setup.bandwidth = Some(Bandwidth {
            bytes_per_second: BYTES_PER_SECOND,
            snapshot_bytes: 3 * BYTES_PER_SECOND,
            has_one_queue: mistake == Some(Mistake::HeartbeatsBehindEntries),
        });
    });
    cluster.active = false;
    cluster.network = Network::in_order();
    cluster.run(5 * SECOND_US);

    let leader = cluster.random_leader().expect("[progress] no leader");
    let follower = leader % 3 + 1;
    cluster.crash(follower);
    cluster.run(cluster.now_us + 2 * SECOND_US);
    Start {
        cluster,
        leader,
        follower,
    }
}

/// Proposes a command of about this size, and lets some time pass.
fn write(cluster: &mut Cluster, leader: NodeId, bytes: u64, pause_us: u64) -> Index {
    let command = Command {
        attempt: 0,
        request: None,
        key: 0,
        action: Action::Read,
    };
    let proposed = cluster
        .process_mut(leader)
        .raft
        .propose(command.encode(bytes as usize));
    let (_, index) = proposed.expect("[the leader stays]");
    cluster.process_ready(leader);
    cluster.run(cluster.now_us + pause_us);
    index
}

/// Writes entries that take two seconds for a link, while a follower returns.
pub(crate) fn write_large_entries(seed: u64, mistake: Option<Mistake>) {
    const ENTRIES: u64 = 4;
    const ENTRY_BYTES: u64 = 2 * BYTES_PER_SECOND;
    let Start {
        mut cluster,
        leader,
        follower,
    } = start(seed, mistake);
    let term = cluster.process(leader).raft.term();

    let mut last = 0;
    for _ in 0..ENTRIES {
        last = write(&mut cluster, leader, ENTRY_BYTES, 3 * SECOND_US);
        cluster.start(follower);
    }
    cluster.run(cluster.now_us + 10 * SECOND_US);

    for node in 1..=3 {
        let process = cluster.process(node);
        assert!(
            process.raft.term() == term,
            "[the leader stays] {node} has a new term"
        );
        assert!(
            process.state_machine.applied >= last,
            "[progress] {node} lags"
        );
    }
    // Each of two followers needs every entry. One copy was lost while a follower was down.
    let sent = cluster.queues.entry_bytes / ENTRY_BYTES;
    assert!(
        sent <= 2 * ENTRIES + 1,
        "[late entries are not sent again] {sent} were sent"
    );
}

/// Writes small entries, while a follower gets a snapshot that outlasts many newer ones.
pub(crate) fn catch_up_during_writes(seed: u64, mistake: Option<Mistake>) {
    const PAUSE_US: u64 = SECOND_US / 10;
    let Start {
        mut cluster,
        leader,
        follower,
    } = start(seed, mistake);
    for _ in 0..50 {
        write(&mut cluster, leader, 10, PAUSE_US);
    }

    cluster.start(follower);
    for _ in 0..300 {
        let index = write(&mut cluster, leader, 10, PAUSE_US);
        if cluster.process(follower).state_machine.applied + 3 >= index {
            return;
        }
    }
    panic!("[followers catch up] {follower} still lags");
}
