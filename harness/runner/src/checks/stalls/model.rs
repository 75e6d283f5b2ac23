//! The cluster over time, from the facts of a run: who votes, who runs on a working disk, and who reaches whom.
//!
//! The model only claims what is certain. A fault counts from before its installation until after its heal, and one whose
//! effect is a matter of degree, such as lost packets, leaves its time unknown.

use std::collections::BTreeSet;
use std::ops::Range;

use ordeal_nemesis::{Fault, Strain};
use ordeal_store::record::Membership;
use ordeal_store::verdict::{DaemonExit, FaultRecord};
use ordeal_system::System;

/// Nodes are given by their indexes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// The node does not run, or its disk does not work.
    Down(usize),
    /// Packets between the two are dropped, in at least one direction.
    Cut(usize, usize),
    /// Any node may be unable to serve.
    Unknown,
}

#[derive(Debug, Default)]
pub(super) struct ClusterModel {
    pub(super) obstacles: Vec<(Range<u64>, Obstacle)>,
    /// The voters from each time on, in order. The first time is 0.
    pub(super) voters: Vec<(u64, BTreeSet<usize>)>,
    /// The nodes that take no clients, but that the others may need, such as a coordinator.
    pub(super) supporting: BTreeSet<usize>,
}

pub(super) fn overlap(one: &Range<u64>, other: &Range<u64>) -> bool {
    one.start < other.end && other.start < one.end
}

impl ClusterModel {
    pub(super) fn new(
        system: &System,
        faults: &[FaultRecord],
        exits: &[DaemonExit],
        members: &[Membership],
    ) -> Self {
        let index = |name: &String| system.nodes.iter().position(|it| it.name == *name);
        let servers = system.servers();
        let founders = servers
            .iter()
            .copied()
            .filter(|at| !system.nodes[*at].joins);
        let mut model = ClusterModel {
            obstacles: Vec::new(),
            voters: vec![(0, founders.collect())],
            supporting: (0..system.nodes.len())
                .filter(|it| !servers.contains(it))
                .collect(),
        };
        // Without a fault, the system has no reason to change its members.
        if faults
            .iter()
            .any(|it| it.may_have_acted() && it.strain() == Strain::Membership)
        {
            let later = members
                .iter()
                .map(|it| (it.time, it.voters.iter().filter_map(index).collect()));
            model.voters.extend(later);
        }
        // A node is only known to run again once a fault has restarted it.
        let restarted_ns = |node: &String, since_ns: u64| {
            let restarts = faults.iter().filter(|it| {
                it.is_effective() && it.restarts_daemon() && it.targets.contains(node)
            });
            restarts
                .filter_map(|it| it.end_ns)
                .filter(|it| *it > since_ns)
                .min()
                .unwrap_or(u64::MAX)
        };
        for exit in exits {
            let period = exit.time_ns..restarted_ns(&exit.node, exit.time_ns);
            model
                .obstacles
                .extend(index(&exit.node).map(|it| (period, Obstacle::Down(it))));
        }
        for fault in faults.iter().filter(|it| it.may_have_acted()) {
            let end_ns = fault.end_ns.unwrap_or(u64::MAX);
            let mut add =
                |until_ns, obstacle| model.obstacles.push((fault.start_ns..until_ns, obstacle));
            let targets = fault.targets.iter().filter_map(|it| Some((it, index(it)?)));
            let needs_restart = system.definition.promises.restart_after_disk_error;
            match (fault.strain(), fault.fault()) {
                (Strain::Operator | Strain::Undeclared, _) => add(u64::MAX, Obstacle::Unknown),
                // A change of members may be left halfway, and a daemon may stop long after it was told to.
                _ if !fault.is_effective() && fault.chore().is_none() => {
                    add(u64::MAX, Obstacle::Unknown);
                }
                (Strain::Damage | Strain::FalseSync, _) => {
                    targets.for_each(|(_, at)| add(u64::MAX, Obstacle::Down(at)));
                }
                (Strain::Shortage, Some(Fault::Disk(_) | Fault::FullDisk(_))) if needs_restart => {
                    targets
                        .for_each(|(node, _)| add(restarted_ns(node, end_ns), Obstacle::Unknown));
                }
                (_, Some(Fault::Disk(_) | Fault::FullDisk(_))) => {
                    targets.for_each(|(_, at)| add(end_ns, Obstacle::Down(at)));
                }
                (_, Some(Fault::Partition(_))) => {
                    for (node, others) in &fault.grudge {
                        let pairs = others
                            .iter()
                            .filter_map(|other| index(node).zip(index(other)));
                        pairs.for_each(|(one, other)| add(end_ns, Obstacle::Cut(one, other)));
                    }
                }
                _ if FaultRecord::outage_of(&fault.kind).is_some() => {
                    targets.for_each(|(_, at)| add(end_ns, Obstacle::Down(at)));
                }
                _ => add(end_ns, Obstacle::Unknown),
            }
        }
        model
    }

    /// The times at which anything changes.
    pub(super) fn changes(&self) -> impl Iterator<Item = u64> {
        let edges = self
            .obstacles
            .iter()
            .flat_map(|(period, _)| [period.start, period.end]);
        edges.chain(self.voters.iter().map(|it| it.0))
    }

    fn obstacles_in(&self, period: &Range<u64>) -> impl Iterator<Item = Obstacle> {
        self.obstacles
            .iter()
            .filter(move |it| overlap(&it.0, period))
            .map(|it| it.1)
    }

    fn configurations_in(
        &self,
        period: &Range<u64>,
    ) -> impl Iterator<Item = &BTreeSet<usize>> + Clone {
        let first = self
            .voters
            .iter()
            .rposition(|it| it.0 <= period.start)
            .unwrap_or(0);
        self.voters[first..]
            .iter()
            .take_while(move |it| it.0 < period.end)
            .map(|it| &it.1)
    }

    /// All voters, if nothing is in the way of any node throughout a period.
    pub(super) fn whole(&self, period: &Range<u64>) -> Option<BTreeSet<usize>> {
        let voters: BTreeSet<usize> = self.configurations_in(period).flatten().copied().collect();
        let matters = |node: &usize| voters.contains(node) || self.supporting.contains(node);
        let is_in_the_way = |obstacle| match obstacle {
            Obstacle::Down(node) => matters(&node),
            Obstacle::Cut(one, other) => matters(&one) && matters(&other),
            Obstacle::Unknown => true,
        };
        (!self.obstacles_in(period).any(is_in_the_way)).then(|| voters.clone())
    }

    /// A majority of the voters among `candidates` that run and reach each other throughout a period.
    pub(super) fn majority(
        &self,
        period: &Range<u64>,
        mut candidates: BTreeSet<usize>,
    ) -> Option<BTreeSet<usize>> {
        let configurations = self.configurations_in(period);
        candidates.retain(|node| configurations.clone().all(|it| it.contains(node)));
        let needed = configurations.map(|it| it.len() / 2 + 1).max()?;
        let supports = |node| self.supporting.contains(&node);
        let mut cuts = Vec::new();
        for obstacle in self.obstacles_in(period) {
            match obstacle {
                Obstacle::Unknown => return None,
                Obstacle::Down(node) if supports(node) => return None,
                Obstacle::Cut(one, other) if supports(one) && supports(other) => return None,
                Obstacle::Down(node) => _ = candidates.remove(&node),
                Obstacle::Cut(one, other) if supports(one) || supports(other) => {
                    candidates.retain(|it| ![one, other].contains(it));
                }
                Obstacle::Cut(one, other) => cuts.push([one, other]),
            }
        }
        connected(candidates, &cuts, needed)
    }
}

/// At least `needed` nodes without a cut between them. The node with the most cuts either goes, or all those that it is
/// cut off from do. Partitions cut many links of a node, so few branches stay large enough.
fn connected(
    nodes: BTreeSet<usize>,
    cuts: &[[usize; 2]],
    needed: usize,
) -> Option<BTreeSet<usize>> {
    if nodes.len() < needed {
        return None;
    }
    let cuts: Vec<[usize; 2]> = cuts
        .iter()
        .copied()
        .filter(|it| it.iter().all(|node| nodes.contains(node)))
        .collect();
    let mut counts = vec![0; nodes.last().map_or(0, |it| it + 1)];
    cuts.iter().flatten().for_each(|node| counts[*node] += 1);
    let Some(worst) = cuts.iter().flatten().copied().max_by_key(|it| counts[*it]) else {
        return Some(nodes);
    };
    let mut without_it = nodes.clone();
    without_it.remove(&worst);
    connected(without_it, &cuts, needed).or_else(|| {
        let mut with_it = nodes;
        for node in cuts
            .iter()
            .filter(|it| it.contains(&worst))
            .flatten()
            .filter(|it| **it != worst)
        {
            with_it.remove(node);
        }
        connected(with_it, &cuts, needed)
    })
}
