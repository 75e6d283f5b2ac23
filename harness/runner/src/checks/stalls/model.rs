//! The cluster over time, from the facts of a run: who votes, who runs on a working disk, and who reaches whom.
//!
//! The model only claims what is certain. A fault counts from before its installation until after its heal, and one whose
//! effect is a matter of degree, such as lost packets, leaves its time unknown.

use std::collections::BTreeSet;
use std::ops::Range;

use ordeal_nemesis::{Fault, Strain};
use ordeal_store::record::Membership;
use ordeal_store::verdict::{DaemonExit, FaultRecord};
use ordeal_system::{Layout, System};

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

/// A group can serve if a quorum of its nodes and a majority of its electors, if it has any, reach each other.
#[derive(Debug, Clone, Default)]
pub(super) struct Voters {
    pub(super) nodes: BTreeSet<usize>,
    /// None for a majority.
    pub(super) quorum: Option<usize>,
    pub(super) electors: BTreeSet<usize>,
}

impl FromIterator<usize> for Voters {
    fn from_iter<T: IntoIterator<Item = usize>>(nodes: T) -> Voters {
        Voters {
            nodes: nodes.into_iter().collect(),
            ..Voters::default()
        }
    }
}

/// The nodes that belong to a set throughout a period, and how many of them are enough at any time.
struct Majority {
    nodes: BTreeSet<usize>,
    needed: usize,
}

impl Majority {
    /// Each set comes with the number of its nodes that are needed, unless that is a majority.
    fn of<'a>(
        sets: impl Iterator<Item = (&'a BTreeSet<usize>, Option<usize>)>,
    ) -> Option<Majority> {
        let each = sets.map(|(set, quorum)| Majority {
            nodes: set.clone(),
            needed: quorum.unwrap_or(set.len() / 2 + usize::from(!set.is_empty())),
        });
        each.reduce(|one, other| Majority {
            nodes: &one.nodes & &other.nodes,
            needed: one.needed.max(other.needed),
        })
    }

    fn is_among(&self, nodes: &BTreeSet<usize>) -> bool {
        self.nodes.intersection(nodes).count() >= self.needed
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct ClusterModel {
    pub(super) obstacles: Vec<(Range<u64>, Obstacle)>,
    /// The voters from each time on, in order. The first also hold before their time.
    pub(super) voters: Vec<(u64, Voters)>,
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
                // A change of members or a migration may be left halfway, and a daemon may stop long after it was told to.
                _ if !fault.is_effective()
                    && (fault.chore().is_none() || system.definition.is_sharded()) =>
                {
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

    /// A cluster in which nothing ever happens.
    pub(super) fn undisturbed(node_count: usize) -> Self {
        ClusterModel {
            voters: vec![(0, (0..node_count).collect())],
            ..ClusterModel::default()
        }
    }

    /// The same cluster, with further periods in which it may be unable to serve.
    pub(super) fn unknown_in(mut self, periods: &[Range<u64>]) -> Self {
        let obstacles = periods
            .iter()
            .map(|period| (period.clone(), Obstacle::Unknown));
        self.obstacles.extend(obstacles);
        self
    }

    /// The same cluster with the voters of one group, as its nodes have reported them.
    pub(super) fn of_group(&self, system: &System, name: &str, layouts: &[(u64, Layout)]) -> Self {
        let indexes = |names: &[String]| {
            let all = 0..system.nodes.len();
            all.filter(|at| names.contains(&system.nodes[*at].name))
                .collect()
        };
        let reported = layouts.iter().filter_map(|(time_ns, layout)| {
            let group = layout.named(name).filter(|it| !it.nodes.is_empty())?;
            let voters = Voters {
                nodes: indexes(&group.nodes),
                quorum: group.quorum,
                electors: indexes(&group.electors),
            };
            Some((*time_ns, voters))
        });
        let voters = reported.collect::<Vec<_>>();
        ClusterModel {
            voters: if voters.is_empty() {
                self.voters.clone()
            } else {
                voters
            },
            ..self.clone()
        }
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

    fn configurations_in(&self, period: &Range<u64>) -> impl Iterator<Item = &Voters> + Clone {
        let first = self
            .voters
            .iter()
            .rposition(|it| it.0 <= period.start)
            .unwrap_or(0);
        let later = self.voters[first + 1..].iter();
        let later = later.take_while(move |it| it.0 < period.end);
        self.voters
            .get(first)
            .into_iter()
            .chain(later)
            .map(|it| &it.1)
    }

    /// All voters, if nothing is in the way of any node throughout a period.
    pub(super) fn whole(&self, period: &Range<u64>) -> Option<BTreeSet<usize>> {
        let voters: BTreeSet<usize> = self
            .configurations_in(period)
            .flat_map(|it| &it.nodes)
            .copied()
            .collect();
        let matters = |node: &usize| voters.contains(node) || self.supporting.contains(node);
        let is_in_the_way = |obstacle| match obstacle {
            Obstacle::Down(node) => matters(&node),
            Obstacle::Cut(one, other) => matters(&one) && matters(&other),
            Obstacle::Unknown => true,
        };
        (!self.obstacles_in(period).any(is_in_the_way)).then(|| voters.clone())
    }

    /// A majority of the voters among those that were `asked`, and of the electors, that run and reach each other
    /// throughout a period.
    pub(super) fn majority(
        &self,
        period: &Range<u64>,
        asked: &BTreeSet<usize>,
    ) -> Option<BTreeSet<usize>> {
        let configurations = self.configurations_in(period);
        let mut voters = Majority::of(configurations.clone().map(|it| (&it.nodes, it.quorum)))?;
        voters.nodes = &voters.nodes & asked;
        voters.needed = voters.needed.max(1);
        let electors = Majority::of(configurations.map(|it| (&it.electors, None)))?;
        let mut candidates = &voters.nodes | &electors.nodes;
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
        connected(candidates, &cuts, &|it| {
            voters.is_among(it) && electors.is_among(it)
        })
    }
}

/// Enough nodes without a cut between them. The node with the most cuts either goes, or all those that it is
/// cut off from do. Partitions cut many links of a node, so few branches stay large enough.
fn connected(
    nodes: BTreeSet<usize>,
    cuts: &[[usize; 2]],
    are_enough: &dyn Fn(&BTreeSet<usize>) -> bool,
) -> Option<BTreeSet<usize>> {
    if !are_enough(&nodes) {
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
    connected(without_it, &cuts, are_enough).or_else(|| {
        let mut with_it = nodes;
        for node in cuts
            .iter()
            .filter(|it| it.contains(&worst))
            .flatten()
            .filter(|it| **it != worst)
        {
            with_it.remove(node);
        }
        connected(with_it, &cuts, are_enough)
    })
}
