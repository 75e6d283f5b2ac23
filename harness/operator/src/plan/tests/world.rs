//! A model of a Raft cluster on seven machines. It shares no code with the planner.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ordeal_system::Change;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IteratorRandom as _, SliceRandom as _};

use crate::plan::{Abilities, Presence};
use crate::record::Record;

pub(super) const MACHINES: usize = 7;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Trouble {
    #[default]
    None,
    /// The machine is off.
    Dead,
    NoSsh,
    /// The node works, but the operator gets no answer from it.
    Unreadable,
    /// It answers the operator, but does not reach its peers.
    CutOff,
    /// It works, but reports the members of an earlier time unless it leads.
    Stale,
}

/// Members, as numbers of machines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Members {
    pub(super) voters: BTreeSet<usize>,
    pub(super) learners: BTreeSet<usize>,
    pub(super) version: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Machine {
    pub(super) trouble: Trouble,
    pub(super) daemon: Presence,
    pub(super) id: Option<u64>,
    /// The number of acknowledged writes on its disk. None without data.
    pub(super) writes: Option<u64>,
    pub(super) has_lost_vote: bool,
    pub(super) view: Members,
    pub(super) record: Option<Record>,
}

#[derive(Debug)]
pub(super) struct World {
    pub(super) system: Abilities,
    pub(super) machines: Vec<Machine>,
    pub(super) members: Members,
    pub(super) leader: Option<usize>,
    pub(super) acknowledged: u64,
    /// The machine of every id that was ever used.
    pub(super) owners: BTreeMap<u64, usize>,
}

pub(super) fn addresses(machine: usize) -> [IpAddr; 2] {
    [IpAddr::from([192, 0, 2, machine as u8]); 2]
}

impl Members {
    pub(super) fn contains(&self, machine: usize) -> bool {
        self.voters.contains(&machine) || self.learners.contains(&machine)
    }
}

impl World {
    /// A cluster as an earlier release leaves it: without a record.
    pub(super) fn new(system: Abilities, random: &mut StdRng) -> Self {
        let mut founders: Vec<usize> = (0..MACHINES).collect();
        founders.shuffle(random);
        founders.truncate(random.random_range(1..=5));
        let members = Members {
            voters: founders.iter().copied().collect(),
            ..Members::default()
        };
        let mut machines = vec![
            Machine {
                daemon: Presence::Absent,
                ..Machine::default()
            };
            MACHINES
        ];
        let owners: BTreeMap<u64, usize> = (1..).zip(founders).collect();
        for (id, at) in &owners {
            let (daemon, view) = (Presence::Running, members.clone());
            machines[*at] = Machine {
                daemon,
                view,
                id: Some(*id),
                writes: Some(0),
                ..Machine::default()
            };
        }
        Self {
            system,
            machines,
            members,
            leader: None,
            acknowledged: 0,
            owners,
        }
    }

    /// True if members are known by their ids, and false if by their addresses.
    pub(super) fn uses_ids(&self) -> bool {
        !self.system.starts_when_added
    }

    pub(super) fn is_connected(&self, at: usize) -> bool {
        self.machines[at].daemon == Presence::Running
            && self.machines[at].trouble != Trouble::CutOff
    }

    pub(super) fn works(&self, at: usize) -> bool {
        self.is_connected(at) && !self.machines[at].has_lost_vote
    }

    pub(super) fn answers(&self, at: usize) -> bool {
        self.machines[at].daemon == Presence::Running
            && self.machines[at].trouble != Trouble::Unreadable
    }

    pub(super) fn has_ssh(&self, at: usize) -> bool {
        !matches!(self.machines[at].trouble, Trouble::Dead | Trouble::NoSsh)
    }

    pub(super) fn has_quorum(&self) -> bool {
        is_majority(&self.members.voters, |at| self.works(at))
    }

    /// True if a voter has every acknowledged write.
    pub(super) fn has_all_writes(&self) -> bool {
        self.members
            .voters
            .iter()
            .any(|at| self.machines[*at].writes == Some(self.acknowledged))
    }

    /// Elects a leader if that is possible, and commits a write.
    pub(super) fn tick(&mut self, random: &mut StdRng) {
        let able = self
            .members
            .voters
            .iter()
            .copied()
            .filter(|at| self.works(*at) && self.has_quorum());
        let able: Vec<usize> = able.collect();
        self.leader = self
            .leader
            .filter(|at| able.contains(at))
            .or_else(|| able.into_iter().choose(random));
        let Some(leader) = self.leader else { return };
        self.acknowledged += 1;
        for at in 0..MACHINES {
            if self.members.contains(at) && self.is_connected(at) {
                let machine = &mut self.machines[at];
                machine.writes = Some(self.acknowledged);
                if machine.trouble != Trouble::Stale || at == leader {
                    machine.view = self.members.clone();
                }
            }
        }
    }

    /// Breaks or repairs something.
    pub(super) fn disturb(&mut self, random: &mut StdRng) {
        use Trouble::{CutOff, Dead, NoSsh, Stale, Unreadable};
        let machine = &mut self.machines[random.random_range(0..MACHINES)];
        let kind = random.random_range(0..14);
        if matches!(kind, 0 | 5 | 6) && machine.daemon.is_up() {
            machine.daemon = Presence::Stopped;
        }
        match kind {
            0..5 => machine.trouble = [Dead, NoSsh, Unreadable, CutOff, Stale][kind],
            5 => {}
            6 => (machine.writes, machine.view) = (None, Members::default()),
            7 => self.leader = None,
            8 => self
                .machines
                .iter_mut()
                .for_each(|it| it.trouble = Unreadable),
            _ => self
                .machines
                .iter_mut()
                .for_each(|it| it.trouble = Trouble::None),
        }
        self.tick(random);
    }

    pub(super) fn start(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        machine.has_lost_vote |= machine.writes.is_none() && self.members.contains(at);
        machine.writes.get_or_insert(0);
        machine.daemon = Presence::Running;
    }

    /// What becomes of a node that was removed.
    pub(super) fn forget(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        machine.has_lost_vote = false;
        if self.system.starts_when_added && machine.daemon.is_up() {
            machine.daemon = Presence::Stopped;
        }
    }

    /// Makes a change as the system would. An error if it would refuse.
    pub(super) fn change(&mut self, change: Change, at: usize) -> Result<(), String> {
        let is_healthy = self.members.voters.iter().all(|at| self.works(*at));
        let has_room = self
            .system
            .learners_max
            .is_none_or(|max| self.members.learners.len() < max);
        let may_add =
            !self.members.contains(at) && (is_healthy || !self.system.adds_only_when_healthy);
        let (has_quorum, works) = (self.has_quorum(), self.works(at));
        let Members {
            voters,
            learners,
            version,
        } = &mut self.members;
        *version += 1;
        let is_accepted = has_quorum
            && match change {
                Change::Add => may_add && voters.insert(at),
                Change::AddLearner => may_add && has_room && learners.insert(at),
                Change::Promote | Change::Replace => learners.remove(&at) && voters.insert(at),
                Change::Demote => voters.remove(&at) && learners.insert(at),
                Change::Remove => voters.remove(&at) || learners.remove(&at),
                Change::Transfer => works && voters.contains(&at),
                Change::Readmit => self.machines[at].has_lost_vote,
            };
        match change {
            Change::Transfer => self.leader = Some(at),
            Change::Remove => self.forget(at),
            Change::Readmit => self.machines[at].has_lost_vote = false,
            _ => {}
        }
        is_accepted
            .then_some(())
            .ok_or_else(|| format!("the system refuses {change:?} of machine {at}"))
    }
}

pub(super) fn is_majority(voters: &BTreeSet<usize>, counts: impl Fn(usize) -> bool) -> bool {
    2 * voters.iter().filter(|at| counts(**at)).count() > voters.len()
}
