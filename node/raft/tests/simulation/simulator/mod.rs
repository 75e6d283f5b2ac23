//! A deterministic simulation of a whole cluster. One seed decides everything that happens in it.

pub(crate) mod bandwidth;
pub(crate) mod clients;
mod cluster;
mod disk;
mod event;
mod faults;
pub(crate) mod founding;
mod host;
mod invariants;
pub(crate) mod narrow_links;
mod network;
mod runtime;
pub(crate) mod setup;
pub(crate) mod state_machine;

use std::panic::{AssertUnwindSafe, catch_unwind};

use raft::{MembershipChange, NodeId};

use cluster::Cluster;
use network::Network;
use setup::Setup;
use state_machine::{Action, Command};

/// How long faults are injected.
const FAULTS_US: u64 = 10_000_000;
/// How long the cluster may take to recover.
const RECOVERY_US: u64 = 10_000_000;
/// Without pre-votes, recovery depends on luck: nodes that cannot win keep raising the term, and
/// the one that can only learns of it when it is refused.
const RECOVERY_WITHOUT_PRE_VOTE_US: u64 = 40_000_000;

/// Simulates a cluster that `adjust` may configure: first with faults, then without. Panics if an
/// invariant is violated or the cluster does not recover.
pub(crate) fn run(seed: u64, adjust: &dyn Fn(&mut Setup)) -> Cluster {
    let mut cluster = Cluster::new(seed, adjust);
    cluster.run(FAULTS_US);
    recover(&mut cluster);
    cluster
}

/// Like [`run`], but returns the message of a panic as an error.
pub(crate) fn try_run(seed: u64, adjust: &dyn Fn(&mut Setup)) -> Result<Cluster, String> {
    catch(|| run(seed, adjust))
}

/// Returns the message of a panic as an error.
pub(crate) fn catch<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| {
        let message = panic.downcast_ref::<String>().cloned();
        message
            .or_else(|| panic.downcast_ref::<&str>().map(ToString::to_string))
            .unwrap_or_default()
    })
}

/// Ends all faults and waits until the cluster has recovered: one leader, no joint configuration,
/// all wiped nodes replaced, and a new entry applied by all members.
fn recover(cluster: &mut Cluster) {
    cluster.active = false;
    cluster.network = Network::default();
    for node in cluster.nodes() {
        let host = cluster.host_mut(node);
        (host.paused_until_us, host.disk.full_until_us) = (0, 0);
        cluster.start(node);
    }
    let timeout_us = if cluster.setup.config.pre_vote {
        RECOVERY_US
    } else {
        RECOVERY_WITHOUT_PRE_VOTE_US
    };
    let end = cluster.now_us + timeout_us;
    let mut proposed = None;
    while cluster.now_us < end {
        cluster.run(cluster.now_us + 100_000);
        let Some(leader) = cluster.random_leader() else {
            continue;
        };
        if wiped_nodes_caught_up(cluster, leader) {
            cluster.replace_wiped();
        }
        let raft = &mut cluster.process_mut(leader).raft;
        if raft.configuration().is_joint() {
            cluster.change_membership(leader, &MembershipChange::LeaveJoint);
            continue;
        }
        let term = raft.term();
        if cluster.hosts.values().any(|host| host.disk.wiped) {
            continue;
        }
        match proposed {
            Some((proposed_in, index)) if proposed_in == term => {
                if all_applied(cluster, leader, index) {
                    return;
                }
            }
            Some(_) => proposed = None,
            None => {
                let command = Command {
                    attempt: 0,
                    request: None,
                    key: 0,
                    action: Action::Read,
                };
                let raft = &mut cluster.process_mut(leader).raft;
                proposed = raft.propose(command.encode(0)).ok();
                cluster.process_ready(leader);
            }
        }
    }
    panic!("[progress] no recovery: {}", describe(cluster));
}

/// True if all members that lost their disk have applied everything that is committed.
fn wiped_nodes_caught_up(cluster: &Cluster, leader: NodeId) -> bool {
    let leader = &cluster.process(leader).raft;
    let mut wiped = cluster.hosts.values().filter(|host| host.disk.wiped);
    wiped.all(|host| {
        !leader.configuration().is_member(host.id)
            || host.running().state_machine.applied >= leader.commit()
    })
}

/// True if all members have applied the entry and no membership change is in progress.
fn all_applied(cluster: &Cluster, leader: NodeId, index: u64) -> bool {
    let configuration = cluster.process(leader).raft.configuration();
    !configuration.is_joint()
        && configuration.joining.is_empty()
        && configuration
            .members()
            .all(|id| cluster.process(id).state_machine.applied >= index)
}

fn describe(cluster: &Cluster) -> String {
    let hosts = cluster.hosts.values().map(|host| {
        let process = host.running();
        let (status, applied) = (process.raft.status(), process.state_machine.applied);
        format!("\n  {status:?}, state machine at {applied}")
    });
    hosts.collect()
}
