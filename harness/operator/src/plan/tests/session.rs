//! One command's connection to the model: what it sees through its inventory, and what its steps do.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_system::{Change, ChangeStep, Configuration};

use super::world::{MACHINES, Members, World, addresses};
use crate::daemons::Verb;
use crate::identity::{Claim, Identity, Listed, Mention, Standing, identify};
use crate::plan::{Commit, HostState, Presence, Snapshot, Step};
use crate::record::{Entry, Record, Setup};

/// The names and the machines of an inventory's lines.
pub(super) type Inventory = Vec<(String, usize)>;

pub(super) struct Session {
    /// By machine.
    pub(super) nodes: BTreeMap<usize, Identity>,
    record: Record,
}

/// How a step has ended.
#[derive(PartialEq, Eq)]
pub(super) enum Ending {
    Done,
    /// It has timed out, for a reason that the operator could not see.
    Failed,
}

impl Session {
    pub(super) fn open(world: &World, inventory: &Inventory) -> Self {
        let mention = |at: usize| Mention {
            id: world.machines[at].id.filter(|_| world.uses_ids()),
            name: None,
            addresses: Some(addresses(at)),
        };
        let listed = inventory.iter().zip(1..).map(|((name, at), position)| {
            let (machine, has_ssh) = (&world.machines[*at], world.has_ssh(*at));
            let mut node = mention(*at);
            node.id = node
                .id
                .or(machine.record.as_ref().map(|record| record.node));
            Listed {
                name: name.clone(),
                position,
                addresses: addresses(*at),
                interfaces: has_ssh.then(|| addresses(*at).into()),
                claim: (has_ssh && machine.id.is_some()).then(|| Claim {
                    record: machine.record.clone(),
                    node,
                    is_running: machine.daemon == Presence::Running,
                    ..Claim::default()
                }),
            }
        });
        let views = inventory
            .iter()
            .filter(|(_, at)| world.answers(*at))
            .map(|(_, at)| &world.machines[*at].view);
        let reported: BTreeSet<usize> = views
            .flat_map(|view| &view.voters | &view.learners)
            .collect();
        let reported: Vec<Mention> = reported.into_iter().map(mention).collect();
        let found = identify(&listed.collect::<Vec<_>>(), &reported, &[]);
        let mut record = found
            .record
            .unwrap_or_else(|| Record::new(Setup::default(), Vec::new()));
        (record.nodes, record.cluster) = (found.roster, "simulated".into());
        let machine =
            |node: &Identity| (0..MACHINES).find(|at| node.addresses == Some(addresses(*at)));
        let nodes = found
            .nodes
            .into_iter()
            .filter_map(|node| Some((machine(&node)?, node)));
        Self {
            nodes: nodes.collect(),
            record,
        }
    }

    /// The machine that SSH reaches under a name.
    fn host(&self, name: &str) -> usize {
        *self
            .nodes
            .iter()
            .find(|(_, it)| it.host == name)
            .expect("a known node")
            .0
    }

    /// The machine that the system takes a request about a node to mean.
    fn member(&self, world: &World, name: &str) -> Result<usize, String> {
        let at = self.host(name);
        if !world.uses_ids() {
            return Ok(at);
        }
        world
            .owners
            .get(&self.nodes[&at].entry.id)
            .copied()
            .ok_or_else(|| format!("{name} has the id of no node"))
    }

    /// The name under which the system's answers about a machine are counted.
    fn name(&self, world: &World, at: usize) -> String {
        let by_id = self
            .nodes
            .values()
            .find(|it| Some(it.entry.id) == world.machines[at].id);
        let node = if world.uses_ids() {
            by_id
        } else {
            self.nodes.get(&at)
        };
        node.map_or_else(|| format!("stranger-{at}"), |it| it.host.clone())
    }

    pub(super) fn snapshot(&self, world: &World) -> Snapshot {
        let hosts = self.nodes.iter().map(|(at, node)| {
            let presence = match node.standing {
                Standing::Unlisted => Presence::Unlisted,
                Standing::Unreachable => Presence::Unreachable,
                _ if !world.has_ssh(*at) => Presence::Unreachable,
                _ => world.machines[*at].daemon,
            };
            let state = HostState {
                id: node.entry.id,
                presence,
                has_data: presence.has_ssh() && world.machines[*at].writes.is_some(),
                responds: world.answers(*at),
                is_foreign: node.standing == Standing::Foreign,
                may_be_member: node.entry.is_member,
                pending: node.entry.pending,
                ..HostState::default()
            };
            (node.host.clone(), state)
        });
        let answering = || self.nodes.keys().copied().filter(|at| world.answers(*at));
        let those = |is_so: &dyn Fn(usize) -> bool| -> BTreeSet<String> {
            answering()
                .filter(|at| is_so(*at))
                .map(|at| self.nodes[&at].host.clone())
                .collect()
        };
        let names = |all: &BTreeSet<usize>| all.iter().map(|at| self.name(world, *at)).collect();
        let views = answering()
            .map(|at| &world.machines[at].view)
            .filter(|view| !view.voters.is_empty());
        let is_ready =
            |at| world.leader.is_some() && world.members.contains(at) && world.is_connected(at);
        let members = views.max_by_key(|view| view.version).map(|view| {
            let mut now = Configuration {
                voters: names(&view.voters),
                learners: names(&view.learners),
                reachable: those(&|_| true),
                wiped: those(&|at| view.contains(at) && world.machines[at].has_lost_vote),
                ..Configuration::default()
            };
            if now.has_quorum() {
                now.unready = those(&|at| view.voters.contains(&at) && !is_ready(at));
            }
            now
        });
        Snapshot {
            system: world.system.clone(),
            hosts: hosts.collect(),
            members,
            other_groups: Vec::new(),
            leader: world
                .leader
                .filter(|_| answering().any(is_ready))
                .map(|at| self.name(world, at)),
            lags: BTreeMap::new(),
            commit: match world.leader {
                Some(_) if world.system.proves_commits => Commit::Proven,
                _ => Commit::Unproven,
            },
            disks: None,
        }
    }

    /// Changes a node's entry, and writes the record to the hosts.
    pub(super) fn edit(&mut self, world: &mut World, name: &str, change: impl FnOnce(&mut Entry)) {
        let at = self.host(name);
        let entry = &mut self.nodes.get_mut(&at).expect("it is known").entry;
        change(entry);
        self.record.put(entry.clone());
        self.record.revision += 1;
        for (at, node) in &self.nodes {
            if node.standing == Standing::Deployed && world.has_ssh(*at) {
                world.machines[*at].record.insert(self.record.clone()).node = node.entry.id;
            }
        }
    }

    /// Takes a step, and adds the machines that it acts on to `touched`. With `is_cut_short`, a node that was
    /// added is not started. An error is a broken rule.
    pub(super) fn take(
        &mut self,
        world: &mut World,
        step: &Step,
        is_cut_short: bool,
        touched: &mut BTreeSet<usize>,
    ) -> Result<Ending, String> {
        let hosts = match step {
            Step::Control(_, nodes)
            | Step::Wipe(nodes)
            | Step::SetAside(nodes)
            | Step::Install(nodes) => nodes.clone(),
            Step::Restart(_, node) | Step::Launch(node) | Step::Backup { node, .. } => {
                vec![node.clone()]
            }
            Step::HandOver(node) => {
                return world
                    .change(Change::Transfer, self.member(world, node)?)
                    .map(|()| Ending::Done);
            }
            Step::Change(ChangeStep::CatchUp(node)) => {
                return Ok(if world.is_connected(self.host(node)) {
                    Ending::Done
                } else {
                    Ending::Failed
                });
            }
            Step::Change(ChangeStep::Request {
                change,
                target,
                other,
            }) => {
                let at = self.member(world, target)?;
                touched.insert(at);
                // The systems only promote a learner that follows the leader.
                if matches!(change, Change::Promote | Change::Replace) && !world.is_connected(at) {
                    return Ok(Ending::Failed);
                }
                world.change(*change, at)?;
                if let Some(other) = other {
                    let old = self.member(world, other)?;
                    touched.insert(old);
                    // Both halves of a replacement are one change, which needs a quorum only before and after.
                    if !(world.members.voters.remove(&old) || world.members.learners.remove(&old)) {
                        return Err(format!("{other} is replaced, but is not a member"));
                    }
                    world.forget(old);
                }
                if matches!(change, Change::Add | Change::AddLearner)
                    && world.system.starts_when_added
                    && !is_cut_short
                {
                    world.machines[at].writes = Some(0);
                    world.start(at);
                }
                return Ok(Ending::Done);
            }
            _ => return Err("this step needs --force".into()),
        };
        for name in hosts {
            touched.insert(self.host(&name));
            self.act(world, step, &name)?;
        }
        Ok(Ending::Done)
    }

    fn act(&mut self, world: &mut World, step: &Step, name: &str) -> Result<(), String> {
        let at = self.host(name);
        if !world.has_ssh(at) || self.nodes[&at].standing == Standing::Unlisted {
            return Err(format!("SSH does not reach {name}"));
        }
        let (before, had_quorum) = (world.machines[at].daemon, world.has_quorum());
        match (step, before) {
            (Step::Control(Verb::Start, _), Presence::Stopped)
            | (Step::Control(Verb::Resume, _), Presence::Paused) => world.start(at),
            (Step::Control(Verb::Pause, _), Presence::Running) => {
                world.machines[at].daemon = Presence::Paused;
            }
            (Step::Control(Verb::Stop | Verb::Kill, _), _) => {
                world.machines[at].daemon = Presence::Stopped;
            }
            (Step::Restart(..), _) => {
                world.machines[at].daemon = Presence::Stopped;
                if had_quorum && !world.has_quorum() {
                    return Err(format!("the quorum is lost while {name} is down"));
                }
                world.start(at);
            }
            (Step::Wipe(_) | Step::SetAside(_) | Step::Install(_) | Step::Launch(_), _) => {
                let machine = &mut world.machines[at];
                if world.members.contains(at) && machine.writes.is_some() {
                    return Err(format!("the member {name} has lost its data"));
                }
                (machine.daemon, machine.writes, machine.view) =
                    (Presence::Stopped, None, Members::default());
                if matches!(step, Step::Launch(_)) {
                    machine.writes = Some(0);
                    world.start(at);
                } else if matches!(step, Step::Install(_)) {
                    self.install(world, at, name)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn install(&mut self, world: &mut World, at: usize, name: &str) -> Result<(), String> {
        let node = self.nodes.get_mut(&at).expect("it is known");
        node.standing = Standing::Deployed;
        let id = node.entry.id;
        if world.uses_ids() && *world.owners.entry(id).or_insert(at) != at {
            return Err(format!("the id {id} is given to a second node"));
        }
        (world.machines[at].id, world.machines[at].daemon) = (Some(id), Presence::Absent);
        self.edit(world, name, |_| ());
        if !world.system.starts_when_added {
            world.start(at);
        }
        Ok(())
    }
}
