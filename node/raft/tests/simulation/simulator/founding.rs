//! The life of a cluster that one node founds: it grows, the founder's disk is emptied, and later all nodes but one are
//! lost for good. Random faults strike in between.

use raft::{Change, MembershipChange, NodeId};

use super::cluster::Cluster;
use super::recover;
use super::setup::Setup;

const FOUNDER: NodeId = 1;
const STAGE_US: u64 = 3_000_000;
/// After this time, no earlier operation or message is in flight.
const DRAIN_US: u64 = 5_000_000;

/// What a caller of `raft` must not do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    EmptiedDiskFounds,
    /// Nodes join a recovered cluster with the data of the old one, as they could without lineages.
    OldDataJoins,
}

/// Panics if an invariant is violated, or if the cluster does not recover from a stage.
pub(crate) fn run(seed: u64, mistake: Option<Mistake>) {
    let cluster = &mut Cluster::new(seed, &|it: &mut Setup| (it.voters, it.learners) = (1, 0));
    cluster.run(STAGE_US);
    grow(cluster);
    empty_founder(cluster, mistake);
    inject_faults(cluster);
    grow(cluster);
    inject_faults(cluster);
    lose_majority(cluster, mistake);
    grow(cluster);
    inject_faults(cluster);
    recover(cluster);
}

fn inject_faults(cluster: &mut Cluster) {
    cluster.activate();
    cluster.run(cluster.now_us + STAGE_US);
}

/// Ends all faults, and makes every node a voter.
fn grow(cluster: &mut Cluster) {
    for _ in 0..100 {
        recover(cluster);
        cluster.run(cluster.now_us + DRAIN_US);
        let Some(leader) = cluster.random_leader() else {
            continue;
        };
        let members = cluster.process(leader).raft.configuration();
        let change = match cluster
            .nodes()
            .into_iter()
            .find(|id| !members.voters.contains(id))
        {
            None => return,
            Some(id) if members.is_member(id) => Change::Promote { id },
            Some(id) => Change::Join {
                id,
                context: cluster.context(id),
            },
        };
        cluster.change_membership(leader, &MembershipChange::one(change));
    }
    panic!("[progress] the cluster does not grow");
}

/// The founder starts with an empty disk while no peer can tell it about the cluster.
fn empty_founder(cluster: &mut Cluster, mistake: Option<Mistake>) {
    cluster.crash(FOUNDER);
    cluster.invariants.disk_lost(FOUNDER);
    let disk = &mut cluster.host_mut(FOUNDER).disk;
    disk.wipe();
    if mistake == Some(Mistake::EmptiedDiskFounds) {
        (disk.generation, disk.wiped) = (0, false);
    }
    isolate(cluster, FOUNDER);
    cluster.start(FOUNDER);
}

fn isolate(cluster: &mut Cluster, node: NodeId) {
    let others = cluster.others(node);
    cluster.network.cut(&[node], &others, true);
}

/// Recovers the cluster from a random node, which may lag, or have entries that were never committed.
fn lose_majority(cluster: &mut Cluster, mistake: Option<Mistake>) {
    cluster.active = false;
    // Twice, because restarts are still scheduled.
    for _ in 0..2 {
        for node in cluster.nodes() {
            isolate(cluster, node);
            cluster.crash(node);
        }
        cluster.run(cluster.now_us + DRAIN_US);
    }
    let survivor = cluster.random_node();
    cluster
        .invariants
        .recovered_from(&cluster.hosts[&survivor].disk);
    for host in cluster.hosts.values_mut() {
        let disk = &mut host.disk;
        if host.id == survivor {
            let (hard_state, entry) = raft::sole_voter(survivor, &disk.restore());
            disk.hard_state = hard_state;
            disk.log.append(&entry);
        } else if mistake != Some(Mistake::OldDataJoins) {
            disk.wipe();
        }
        // No other node has been a member of the new cluster.
        disk.wiped = false;
    }
}
